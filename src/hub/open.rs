//! Opening the hub: every fault of configuration, schemas, adapters and partners at once, before anything runs.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::Duration,
};

use super::{alive, policies::Policies, retention, sandbox::Sandbox, tables};
use adapter::spec::{self, AdapterSpec, Compiled};
use base::{
    config::{BAD_CONFIG, BusKind, Config, keys::Keys, sqlite},
    domain::codes::CodeLists,
    error::Fault,
    govern::{Agreements, Known, kept::Kept, keys::GovernKeys},
    private,
    schema::SchemaRegistry,
};
use bus::{
    Bus, PRIORITY, Queue, Topology,
    embedded::lasting::Lasting,
    rabbit::{RabbitBus, RabbitOptions},
    watched::{Departures, Watched},
};
use people::identity::{IdentityKeys, StoreIndex, keys::WRONG_KEY, link::Model};
use pipeline::attempt::probe::{Child, TIME_LIMIT};
use store::{Store, process::Process};

/// Everything the roles work with.
pub struct Hub {
    pub config: Config,
    pub keys: Keys,
    pub store: Store,
    pub bus: Arc<dyn Bus>,
    /// What has left the queues, for the watch.
    pub departures: Arc<Departures>,
    pub registry: Arc<SchemaRegistry>,
    pub agreements: Arc<Agreements>,
    pub adapters: Vec<Arc<AdapterSpec>>,
    pub policies: Arc<Policies>,
    pub index: Arc<StoreIndex>,
    pub child: Option<Child>,
    /// This process, as it shows itself to the others.
    pub process: Process,
    /// The configuration file, if there is one.
    pub file: Option<PathBuf>,
    /// Set by `partner sandbox` alone: what may be made to happen here.
    pub sandbox: OnceLock<Sandbox>,
}

/// Whether the partners of `hub.partners` must have their addresses and secrets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Secrets {
    /// For a hub that runs.
    Required,
    /// For looking at the configuration off line.
    Optional,
}

/// The parts that need no store and no bus.
pub struct Plans {
    pub registry: SchemaRegistry,
    pub agreements: Agreements,
    pub adapters: Vec<Arc<AdapterSpec>>,
}

impl Plans {
    /// Reads schemas, partners and adapters; every fault of all of them. A hub that begins to run leaves out what is not in order.
    pub fn load(config: &Config, keys: &Keys, secrets: Secrets) -> Result<Self, Vec<Fault>> {
        Self::load_with(config, keys, secrets, Compiled::AtOnce)
    }

    /// The same; who maps no row need not wait for the programs of the adapters, and then learns nothing of their faults.
    pub fn load_with(config: &Config, keys: &Keys, secrets: Secrets, when: Compiled) -> Result<Self, Vec<Fault>> {
        Self::read(config, keys, secrets, secrets == Secrets::Required, when)
    }

    /// Schemas and partners alone, for commands about receivers: they neither wait for adapters nor fail with them.
    pub fn of_partners(config: &Config, keys: &Keys) -> Result<Self, Vec<Fault>> {
        let registry = registry(config)?;
        let agreements = agreements(config, keys, Secrets::Optional, &registry)?;
        Ok(Self { registry, agreements, adapters: Vec::new() })
    }

    /// What changed under a running hub: with one fault it goes on with what it has.
    pub fn changed(config: &Config, keys: &Keys) -> Result<Self, Vec<Fault>> {
        Self::read(config, keys, Secrets::Required, false, Compiled::AtOnce)
    }

    fn read(config: &Config, keys: &Keys, secrets: Secrets, leaves_out: bool, when: Compiled) -> Result<Self, Vec<Fault>> {
        let mut faults = Vec::new();
        let registry = registry(config).map_err(|found| faults.extend(found)).ok();
        let agreements = registry.as_ref().and_then(|registry| {
            let kept = (secrets == Secrets::Required).then(|| Kept::in_data(&config.hub.data));
            let read = good_agreements(config, keys, secrets, registry, kept.as_ref()).and_then(|(agreements, faults)| {
                match (leaves_out, faults.is_empty()) {
                    (true, _) => Ok(keep_away(agreements, &faults)),
                    (false, true) => Ok(agreements),
                    (false, false) => Err(faults),
                }
            });
            read.map_err(|found| faults.extend(found)).ok()
        });
        let systems = if leaves_out { &config.hub.systems[..] } else { &[] };
        let (mut adapters, mut found) = spec::load_named(&config.paths.adapters, systems, when);
        if let Some(registry) = &registry {
            adapters.retain(|spec| {
                let wrong = tables::version_faults(spec, registry);
                let is_good = wrong.is_empty();
                found.extend(wrong);
                is_good
            });
        }
        if leaves_out && !adapters.is_empty() {
            // In a hub that runs an unfinished adapter stops nobody but itself.
            found.iter().for_each(|fault| tracing::error!(reason = %fault, "an adapter is left out"));
        } else {
            faults.extend(found);
        }
        match (registry, agreements) {
            (Some(registry), Some(agreements)) if faults.is_empty() => {
                Ok(Self { registry, agreements, adapters: adapters.into_iter().map(Arc::new).collect() })
            }
            _ => Err(faults),
        }
    }
}

/// A bad file concerns its own partner, and nobody else: what it said when it was last good goes on holding.
fn keep_away(agreements: Agreements, faults: &[Fault]) -> Agreements {
    for fault in faults {
        tracing::error!(error = %fault, "a partner file has a fault: its last good version holds, or the partner is away if there was none");
    }
    if agreements.partners().is_empty() {
        tracing::warn!("no partner has an agreement, so nothing leaves the hub: `civilhub init` writes examples");
    }
    agreements
}

/// The schemas, checked against the code lists of the program.
pub fn registry(config: &Config) -> Result<SchemaRegistry, Vec<Fault>> {
    let codes = |list: &str, code: &str| {
        CodeLists::embedded().get(list).map(|list| list.find(code).is_some_and(|entry| entry.code == code))
    };
    SchemaRegistry::load(&config.paths.schemas, Arc::new(codes))
}

/// The adapters of the systems that the configuration names; all of them if it names none.
pub fn connected(
    adapters: Vec<Arc<AdapterSpec>>,
    systems: &[String],
    file: Option<&Path>,
) -> Result<Vec<Arc<AdapterSpec>>, Vec<Fault>> {
    let known = |name: &str| adapters.iter().any(|spec| spec.slug.as_str() == name);
    let unknown = systems.iter().filter(|name| !known(name));
    let faults: Vec<Fault> = unknown.map(|name| no_such_system(name, &adapters, file)).collect();
    if !faults.is_empty() {
        return Err(faults);
    }
    let named = |spec: &Arc<AdapterSpec>| systems.is_empty() || systems.iter().any(|name| spec.slug.as_str() == name);
    Ok(adapters.into_iter().filter(named).collect())
}

fn no_such_system(name: &str, adapters: &[Arc<AdapterSpec>], file: Option<&Path>) -> Fault {
    let fault = Fault::new(BAD_CONFIG, format!("`hub.systems` names `{name}`, which has no adapter"));
    let fault = match file {
        Some(file) => fault.in_file(file.display().to_string()),
        None => fault,
    };
    fault.meant(name, adapters.iter().map(|spec| spec.slug.as_str()), "`civilhub adapter list` shows the adapters")
}

impl Hub {
    /// Opens and migrates the store, connects the bus and declares its queues.
    pub fn open(config: Config, file: Option<&Path>) -> impl Future<Output = Result<Arc<Self>, Vec<Fault>>> {
        Self::open_with(config, file, Compiled::AtOnce)
    }

    /// The same for any role. One that maps rows compiles at once: an adapter with a broken program must be left out, or it would
    /// refuse every row.
    pub async fn open_with(mut config: Config, file: Option<&Path>, when: Compiled) -> Result<Arc<Self>, Vec<Fault>> {
        private::keep(&config.hub.data, &config.inbox()).map_err(|error| vec![private::unusable(&config.hub.data, &error)])?;
        if let Some(fault) = sqlite::file(&config.store_url()).and_then(|file| private::barred(&file)) {
            return Err(vec![fault]);
        }
        let keys = Box::pin(own_keys(&config)).await.map_err(|fault| vec![fault])?;
        let mut plans = Plans::load_with(&config, &keys, Secrets::Required, when)?;
        let left_out = |name: &String| {
            let loaded = plans.adapters.iter().any(|spec| spec.slug.as_str() == name);
            !loaded && spec::is_adapter(&config.paths.adapters.join(name))
        };
        let systems: Vec<String> = config.hub.systems.iter().filter(|name| !left_out(name)).cloned().collect();
        // No name at all means every adapter.
        let none = systems.is_empty() && !config.hub.systems.is_empty();
        plans.adapters = if none { Vec::new() } else { connected(plans.adapters, &systems, file)? };
        let faults = crate::oidc::faults(&config);
        if !faults.is_empty() {
            return Err(faults);
        }
        let archive = retention::archive(&config).map_err(|fault| vec![fault])?;
        let store = Store::open_with(&config.store_url(), config.store.connections).await;
        let store = store.map_err(|error| vec![error.fault()])?.with_archive(archive);
        store.migrate().await.map_err(|error| vec![error.fault()])?;
        let there = partitions(&store).await.map_err(|error| vec![error.fault()])?;
        if there > config.bus.partitions {
            tracing::warn!(partition = there, "`bus.partitions` is less than the bus has: all of them are served");
            config.bus.partitions = there;
        }
        let departures = Arc::new(Departures::default());
        let bus = open_bus(&config).await.map_err(|error| vec![error.fault()])?;
        let bus: Arc<dyn Bus> = Arc::new(Watched::new(bus, Arc::clone(&departures)));
        let topology = Topology { partitions: config.bus.partitions, subscriptions: plans.agreements.subscriptions() };
        bus.declare(&topology).await.map_err(|error| vec![error.fault()])?;
        let policies = Arc::new(Policies::load(&config).map_err(|fault| vec![fault])?);
        let index = policies.index(&store, &keys).map_err(|fault| vec![fault])?;
        index.check_keys().await.map_err(|error| vec![error.fault()])?;
        let (child, process) = (child(&config, file), alive::this(&config, &keys));
        Ok(Arc::new(Self {
            registry: Arc::new(plans.registry),
            agreements: Arc::new(plans.agreements),
            adapters: plans.adapters,
            config,
            keys,
            store,
            bus,
            departures,
            policies,
            index: Arc::new(index),
            child,
            process,
            file: file.map(Path::to_owned),
            sandbox: OnceLock::new(),
        }))
    }
}

/// The keys of a hub; fresh ones for a new store alone. Beside an old one they would be taken for its own, and copied over the good copy.
///
/// # Errors
/// The key file cannot be read or made, or is missing and the store was made with one or cannot be asked.
pub async fn own_keys(config: &Config) -> Result<Keys, Fault> {
    let file = config.key_file();
    if matches!(file.try_exists(), Ok(false)) && has_keys(&config.store_url()).await.map_err(|error| error.fault())? {
        // Another process of a new hub may have made both meanwhile.
        return Keys::load(&file).map_err(|_| {
            let fault = Fault::new(WRONG_KEY, "there is no key file, and the store was made with one");
            fault.in_file(file.display().to_string()).hint("restore it from its copy, or give `keys.file`")
        });
    }
    Keys::load_or_create(&file)
}

/// Whether a hub has settled its keys in the store; none is made for the question.
async fn has_keys(url: &str) -> Result<bool, store::Error> {
    if sqlite::file(url).is_some_and(|file| !file.is_file()) {
        return Ok(false);
    }
    let store = Store::open(url).await?;
    let rows = store.read_if_there("identity_key_check", "SELECT name FROM identity_key_check WHERE name = 'hmac'", &[]).await;
    store.close().await;
    Ok(!rows?.is_empty())
}

impl Hub {
    /// The same store, bus, policies and person index with other plans.
    pub fn with(
        &self,
        config: Config,
        registry: Arc<SchemaRegistry>,
        agreements: Arc<Agreements>,
        adapters: Vec<Arc<AdapterSpec>>,
    ) -> Self {
        Self {
            config,
            registry,
            agreements,
            adapters,
            keys: self.keys.clone(),
            store: self.store.clone(),
            bus: Arc::clone(&self.bus),
            departures: Arc::clone(&self.departures),
            policies: Arc::clone(&self.policies),
            index: Arc::clone(&self.index),
            child: self.child.clone(),
            process: self.process.clone(),
            file: self.file.clone(),
            sandbox: OnceLock::new(),
        }
    }
}

/// The person index of a hub, for commands.
///
/// # Errors
/// Its model does not fit the rules.
pub fn person_index(config: &Config, store: &Store, keys: &Keys) -> Result<StoreIndex, Fault> {
    StoreIndex::with_model(store.clone(), IdentityKeys::of(keys), &Model::of_hub(&config.paths.policies)?)
}

pub fn agreements(config: &Config, keys: &Keys, secrets: Secrets, registry: &SchemaRegistry) -> Result<Agreements, Vec<Fault>> {
    let (agreements, faults) = good_agreements(config, keys, secrets, registry, None)?;
    if faults.is_empty() { Ok(agreements) } else { Err(faults) }
}

/// The agreements of the partners whose files are good, and the faults of the others.
///
/// # Errors
/// The folder cannot be read, or a partner that `hub.partners` names is not among the good ones.
pub fn good_agreements(
    config: &Config,
    keys: &Keys,
    secrets: Secrets,
    registry: &SchemaRegistry,
    kept: Option<&Kept>,
) -> Result<(Agreements, Vec<Fault>), Vec<Fault>> {
    let env = config.env.clone();
    let govern = GovernKeys::new(keys.derive("govern")).with_lookup(move |name| base::config::variable(&env, name));
    let fields = |dataset: &str| {
        let schema = registry.latest(&dataset.into())?;
        let pointers = schema.fields.iter().map(|field| field.pointer.trim_start_matches('/'));
        Some(pointers.map(|pointer| pointer.replace("/*/", ".").replace('/', ".")).collect())
    };
    let required = match secrets {
        Secrets::Required => config.hub.partners.iter().map(String::as_str).collect(),
        Secrets::Optional => Vec::new(),
    };
    let datasets = registry.newest().map(|schema| schema.dataset.as_str()).collect();
    let known = Known { datasets, fields: &fields, required, schemas: config.schemas_url() };
    let (agreements, faults) = Agreements::load_good(&config.paths.partners, &govern, &known, kept);
    if !config.paths.partners.is_dir() {
        return Err(faults);
    }
    let missing: Vec<&String> = config.hub.partners.iter().filter(|name| agreements.partner(name).is_none()).collect();
    match (missing.first(), faults.is_empty()) {
        (None, _) => Ok((agreements, faults)),
        // Its file may be one of those with faults: then they say more.
        (Some(_), false) => Err(faults),
        (Some(_), true) => Err(missing.into_iter().map(|name| no_such_partner(name, &agreements)).collect()),
    }
}

fn no_such_partner(name: &str, agreements: &Agreements) -> Fault {
    let known = agreements.partners().iter().map(|partner| partner.slug.as_str());
    Fault::new(BAD_CONFIG, format!("`hub.partners` names `{name}`, which has no partner file")).meant(
        name,
        known,
        "`civilhub partner list` shows the partners",
    )
}

/// How many partitions the hubs of this store have had. A bus keeps them, and goes on filling them.
async fn partitions(store: &Store) -> Result<u16, store::Error> {
    let rows = store.read("SELECT queue FROM queue_depth WHERE queue LIKE 'records.%'", &[]).await?;
    let count = |name: &str| match Queue::parse(name) {
        Some(Queue::Records(number)) if number != PRIORITY => Some(number + 1),
        _ => None,
    };
    Ok(rows.iter().filter_map(|row| count(&row.text(0))).max().unwrap_or_default())
}

async fn open_bus(config: &Config) -> Result<Arc<dyn Bus>, bus::Error> {
    Ok(match config.bus.kind {
        BusKind::Embedded => Lasting::open(&config.bus_dir())?,
        BusKind::Rabbitmq => {
            let mut options = RabbitOptions::new(&config.bus.url);
            options.prefix = config.bus.prefix.clone();
            options.confirm_timeout = config.bus.confirm_timeout;
            options.connect_timeout = Duration::from_secs(10);
            RabbitBus::connect(options).await?
        }
    })
}

/// This program again, for trying suspects; the same configuration reaches it by file, flag and environment.
fn child(config: &Config, file: Option<&Path>) -> Option<Child> {
    let program = std::env::current_exe().ok()?;
    let mut arguments = vec!["probe".to_owned(), "--data".to_owned(), config.hub.data.display().to_string()];
    if let Some(file) = file {
        arguments.extend(["--config".to_owned(), file.display().to_string()]);
    }
    Some(Child { program, arguments, limit: TIME_LIMIT })
}
