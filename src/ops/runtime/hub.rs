//! Hub startup. Errors in the configuration, schemas, adapters and partners are reported together, before anything runs.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::Duration,
};

use super::{
    catalog::{AT_START, HubDefinitions, SecretsPolicy, digest, policies::Policies, select_adapters},
    former_prefix::FormerFiles,
    sandbox_banks::Sandbox,
    subjects,
    upgrade::{self, StepContext},
};
use adapter::spec::{self, AdapterSpec, CompileMode};
use bus::{
    Bus, PRIORITY, Queue, Topology,
    embedded::reopening::ReopeningBus,
    metered::{MeteredBus, SettledCounts},
    packing::PackingBus,
    rabbit::{RabbitBus, RabbitOptions},
};
use db::{Store, process::Process};
use errors::Fault;
use files::permissions;
use identity::{
    index::{IdentityKeys, StoreIndex, keys::WRONG_KEY},
    linkage::Model,
};
use ledger::books::RecentBooks;
use model::{agreements::Agreements, china::keyed_hash::KeyedHash, clock, schema::SchemaRegistry};
use poison::probe::{PROBE_TIMEOUT, ProbeCommand};
use settings::{BusKind, Config, keys::Keys, sqlite};

/// The resources shared by all roles: configuration, keys, database, bus and definitions.
pub struct Hub {
    pub config: Config,
    pub keys: Keys,
    pub store: Store,
    pub bus: Arc<dyn Bus>,
    /// Counters of the messages consumed from each queue, for the queue monitor.
    pub departures: Arc<SettledCounts>,
    /// Cached recent reconciliation totals for pages. The queue monitor keeps them current.
    pub recent: RecentBooks,
    pub registry: Arc<SchemaRegistry>,
    pub agreements: Arc<Agreements>,
    pub adapters: Vec<Arc<AdapterSpec>>,
    /// Systems that should be read but whose adapters failed to load.
    pub failed_adapters: Vec<String>,
    pub policies: Arc<Policies>,
    pub index: Arc<StoreIndex>,
    pub child: Option<ProbeCommand>,
    /// The heartbeat record that describes this process to others.
    pub process: Process,
    /// The configuration file, if there is one.
    pub file: Option<PathBuf>,
    /// The sandbox controls for simulated events. Only `partner sandbox` sets them.
    pub sandbox: OnceLock<Sandbox>,
    /// The secret of the link that opens the console without a login. Only `civilhub demo` sets it.
    pub demo_token: OnceLock<String>,
}

impl Hub {
    /// Starts a hub: loads its keys and definitions, opens and migrates the database, connects to the bus and declares its
    /// queues. `file` is the configuration file that `config` came from, if any.
    pub fn open(config: Config, file: Option<&Path>) -> impl Future<Output = Result<Arc<Self>, Vec<Fault>>> {
        Self::open_with(config, file, AT_START)
    }

    /// Like [`Self::open`], with `compile` choosing when mapping scripts are compiled. A role that maps rows compiles them at
    /// once, so that an adapter with a broken script is skipped and reported at startup.
    pub async fn open_with(mut config: Config, file: Option<&Path>, compile: CompileMode) -> Result<Arc<Self>, Vec<Fault>> {
        permissions::secure_data_dir(&config.hub.data, &config.inbox())
            .map_err(|error| vec![permissions::data_dir_error(&config.hub.data, &error)])?;
        if let Some(fault) = sqlite::file(&config.store_url()).and_then(|file| permissions::check_sqlite_access(&file)) {
            return Err(vec![fault]);
        }
        let keys = Box::pin(load_hub_keys(&config)).await.map_err(|fault| vec![fault])?;
        let former = FormerFiles::read(&config);
        let mut definitions = HubDefinitions::load_with(&config, &keys, SecretsPolicy::Required, compile)?;
        let left_out = left_out(&config, &definitions.adapters);
        let systems: Vec<String> = config.hub.systems.iter().filter(|name| !left_out.contains(name)).cloned().collect();
        // An empty list would select every adapter, so handle "all named systems failed" separately.
        let none = systems.is_empty() && !config.hub.systems.is_empty();
        definitions.adapters = if none { Vec::new() } else { select_adapters(definitions.adapters, &systems, file)? };
        let faults = auth::oidc::faults(&config);
        if !faults.is_empty() {
            return Err(faults);
        }
        let archive = crate::archive(&config).map_err(|fault| vec![fault])?;
        let store = Store::open_with(&config.store_url(), config.store.connections).await;
        let store = store.map_err(|error| vec![error.fault()])?.with_archive(archive);
        store.migrate().await.map_err(|error| vec![error.fault()])?;
        Box::pin(former.store_prefixes(&config, &store)).await.map_err(|error| vec![error.fault()])?;
        // Use the settings before they are adjusted below, because the doctor compares them with the file.
        let mut process = current_process(&config, &keys);
        let existing_partitions = partitions(&store).await.map_err(|error| vec![error.fault()])?;
        if existing_partitions > config.bus.partitions {
            tracing::warn!(
                partition = existing_partitions,
                "`bus.partitions` is lower than the number of partitions on the bus, so all existing partitions are served"
            );
            config.bus.partitions = existing_partitions;
        }
        let departures = Arc::new(SettledCounts::default());
        let policies = Arc::new(Policies::load(&config).map_err(|fault| vec![fault])?);
        let index = policies.index(&store, &keys).map_err(|fault| vec![fault])?;
        // Check the keys before opening the bus, where a wrong key file would look like a different hub.
        index.check_keys().await.map_err(|error| vec![error.fault()])?;
        let context = StepContext { config: &config, keys: &keys, store: &store, definitions: &definitions, index: &index };
        upgrade::run(context).await.map_err(|error| vec![error.fault()])?;
        let schemes =
            Box::pin(subjects::sync(&store, &keys, &definitions.agreements)).await.map_err(|error| vec![error.fault()])?;
        backfill::rekey::announce(&mut process, &schemes);
        let topology = Topology { partitions: config.bus.partitions, subscriptions: Vec::new() };
        let bus = Box::pin(open_bus(&config, &keys, &topology)).await.map_err(|fault| vec![fault])?;
        let bus: Arc<dyn Bus> = Arc::new(MeteredBus::new(bus, Arc::clone(&departures)));
        bus.declare(&topology).await.map_err(|error| vec![error.fault()])?;
        upgrade::run_with_bus(context, bus.as_ref()).await.map_err(|error| vec![error.fault()])?;
        let child = child(&config, file);
        Ok(Arc::new(Self {
            recent: RecentBooks::default(),
            registry: Arc::new(definitions.registry),
            agreements: Arc::new(definitions.agreements.with_schemes(schemes)),
            adapters: definitions.adapters,
            failed_adapters: left_out,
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
            demo_token: OnceLock::new(),
        }))
    }
}

/// Builds the heartbeat record that describes this process to others. Its role is filled in later.
fn current_process(config: &Config, keys: &Keys) -> Process {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned();
    let (pid, started_at) = (std::process::id(), clock::millis());
    Process {
        id: format!("{host}-{pid}-{started_at}-{:04x}", rand::random::<u16>()),
        host,
        pid: pid.into(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        expects: config.hub.roles.clone(),
        plans: digest::config_digests(config, keys),
        started_at,
        ..Process::default()
    }
}

/// Returns the names of the source systems whose adapter failed to load: those in `hub.systems` (all, if it is empty) that have
/// an adapter folder but are not in `loaded`.
fn left_out(config: &Config, loaded: &[Arc<AdapterSpec>]) -> Vec<String> {
    let (folder, mut names) = (&config.paths.adapters, config.hub.systems.clone());
    if names.is_empty() {
        let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
        names.extend(entries.map(|entry| entry.file_name().to_string_lossy().into_owned()));
        names.sort();
    }
    names.retain(|name| loaded.iter().all(|spec| spec.slug.as_str() != name) && spec::is_adapter(&folder.join(name)));
    names
}

/// Loads the hub's keys, and generates them only for a new database. Keys generated for an existing database could be
/// mistaken for the real ones and overwrite the good backup.
///
/// # Errors
/// The key file cannot be read or created, or it is missing and the database was created with one or cannot be queried.
pub async fn load_hub_keys(config: &Config) -> Result<Keys, Fault> {
    let file = config.key_file();
    if !file.exists() && has_keys(&config.store_url()).await.map_err(|error| error.fault())? {
        // Another process of a new hub may have created both the database and the key file meanwhile.
        return Keys::load(&file).map_err(|load_error| {
            if !matches!(file.try_exists(), Ok(false)) {
                return load_error;
            }
            let fault = Fault::new(WRONG_KEY, "the key file is missing, but the database was created with one");
            fault.in_file(file.display().to_string()).hint("restore it from a backup, or set `keys.file`")
        });
    }
    Keys::load_or_create(&file, config.keys.suite)
}

/// Returns whether the database at `url` is already bound to a key file, that is, stores a check value of the HMAC key. Does
/// not create a database.
async fn has_keys(url: &str) -> Result<bool, db::Error> {
    if sqlite::file(url).is_some_and(|file| !files::text_file::may_be_file(&file)) {
        return Ok(false);
    }
    let store = Store::open(url).await?;
    let is_bound = identity::repository::persons::has_hmac_check(&store).await;
    store.close().await;
    is_bound
}

impl Hub {
    /// Returns a hub with a new configuration, schemas, agreements and adapters that shares this one's database, bus,
    /// policies and person index.
    pub fn with_definitions(
        &self,
        config: Config,
        registry: Arc<SchemaRegistry>,
        agreements: Arc<Agreements>,
        adapters: Vec<Arc<AdapterSpec>>,
    ) -> Self {
        Self {
            config,
            recent: self.recent.clone(),
            registry,
            agreements,
            adapters,
            failed_adapters: self.failed_adapters.clone(),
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
            demo_token: OnceLock::new(),
        }
    }

    /// Returns this hub with another handle to the same database, such as one that is fenced by a lease.
    #[must_use]
    pub fn with_store(&self, store: Store) -> Self {
        let (registry, agreements) = (Arc::clone(&self.registry), Arc::clone(&self.agreements));
        Self { store, ..self.with_definitions(self.config.clone(), registry, agreements, self.adapters.clone()) }
    }
}

/// Creates the person index, which matches records to persons, for CLI commands that open no full hub. It uses the matching
/// model in the policies folder.
///
/// # Errors
/// The matching model does not fit the linking rules.
pub fn person_index(config: &Config, store: &Store, keys: &Keys) -> Result<StoreIndex, Fault> {
    StoreIndex::with_model(store.clone(), IdentityKeys::of(keys), &Model::of_hub(&config.paths.policies)?)
}

/// Returns the highest partition count that any hub on this database has used. The bus keeps those queues and continues to
/// fill them.
async fn partitions(store: &Store) -> Result<u16, db::Error> {
    let queues = db::repository::record_queue_names(store).await?;
    let count = |name: &str| match Queue::parse(name) {
        Some(Queue::Records(number)) if number != PRIORITY => Some(number + 1),
        _ => None,
    };
    Ok(queues.iter().filter_map(|name| count(name)).max().unwrap_or_default())
}

async fn open_bus(config: &Config, keys: &Keys, topology: &Topology) -> Result<Arc<dyn Bus>, Fault> {
    Ok(match config.bus.kind {
        BusKind::Embedded => ReopeningBus::open(&config.bus_dir()).map_err(|error| error.fault())?,
        BusKind::Rabbitmq => {
            let mut options = RabbitOptions::new(&config.bus.url);
            options.prefix = config.bus.prefix.clone();
            options.confirm_timeout = config.bus.confirm_timeout;
            options.connect_timeout = Duration::from_secs(10);
            let bus = RabbitBus::connect(options).await.map_err(|error| error.fault())?;
            // Identify the hub by the HMAC key, the only key that never changes for a database.
            bus.claim(&KeyedHash::new(&keys.hmac).hex("bus")[..16], topology).await?;
            Box::pin(bus.leave_hash_ring(topology)).await.map_err(|error| error.fault())?;
            Arc::new(PackingBus::new(bus))
        }
    })
}

/// Builds the command that runs this binary as a child process to test suspected poison messages. The child gets the same
/// configuration through file, flag and environment. Returns `None` if the binary's path is unknown.
fn child(config: &Config, file: Option<&Path>) -> Option<ProbeCommand> {
    let program = std::env::current_exe().ok()?;
    let mut arguments = vec!["probe".to_owned(), "--data".to_owned(), config.hub.data.display().to_string()];
    if let Some(file) = file {
        arguments.extend(["--config".to_owned(), file.display().to_string()]);
    }
    Some(ProbeCommand { program, arguments, limit: PROBE_TIMEOUT })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An empty `hub.systems` selects all adapters, so their failures must be reported too.
    #[test]
    fn a_failed_adapter_is_reported_even_if_hub_systems_is_empty() {
        let mut config = Config::load(None, None).unwrap();
        config.paths.adapters = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../adapters");
        let loaded = [Arc::new(AdapterSpec::load(&config.paths.adapters.join("funeral")).unwrap())];
        config.hub.systems.clear();
        let all = left_out(&config, &loaded);
        assert!(all.iter().any(|name| name == "tekun") && all.iter().all(|name| name != "funeral"), "{all:?}");
        config.hub.systems = ["funeral", "nobody", "tekun"].map(str::to_owned).to_vec();
        assert_eq!(left_out(&config, &loaded), ["tekun"]);
    }
}
