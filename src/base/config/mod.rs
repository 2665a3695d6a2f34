//! Configuration in layers: the embedded `config/civilhub.toml`, a file, `CIVILHUB__` variables, flags.

pub mod keys;
pub mod origin;
mod retention;
pub mod sqlite;
mod unknown;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

use config::{Environment, File, FileFormat};
use secrecy::SecretString;
use serde::Deserialize;

pub use retention::Retention;

use crate::{
    clock,
    domain::workday,
    error::{Code, Fault},
};

/// A configuration file or variable cannot be read, or has an unknown key or a value of the wrong kind.
pub const BAD_CONFIG: Code = Code::new(1001);

/// The reference page of all keys, and the lowest layer.
pub const DEFAULTS: &str = include_str!("../../../config/civilhub.toml");

/// Where a machine keeps the configuration of its hub: `civilhub.toml`, and folders that the working folder does not have.
pub const SYSTEM: &str = "/etc/civilhub";

/// What a process may do beside doing everything.
pub const ROLES: [&str; 5] = ["adapters", "router", "deliver", "exchange", "api"];

const DAY: Duration = Duration::from_secs(86_400);

/// The whole configuration; `config/civilhub.toml` describes each key.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    pub hub: Hub,
    pub bus: Bus,
    pub store: Store,
    pub lake: Lake,
    pub http: Http,
    pub console: Console,
    pub tls: Tls,
    pub paths: Paths,
    pub keys: KeyFile,
    pub router: Router,
    pub exchange: Exchange,
    pub settlement: Settlement,
    pub retention: Retention,
    pub log: Log,
    pub traces: Traces,
    pub oidc: Oidc,
    #[serde(default)]
    pub env: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hub {
    pub data: PathBuf,
    #[serde(deserialize_with = "names")]
    pub systems: Vec<String>,
    #[serde(deserialize_with = "names")]
    pub partners: Vec<String>,
    #[serde(deserialize_with = "names")]
    pub roles: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BusKind {
    Embedded,
    Rabbitmq,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bus {
    pub kind: BusKind,
    pub url: String,
    pub prefix: String,
    pub partitions: u16,
    pub prefetch: u16,
    #[serde(deserialize_with = "duration")]
    pub confirm_timeout: Duration,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Store {
    pub url: String,
    pub connections: u16,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lake {
    pub url: String,
    pub batch: usize,
    /// None: the hub chooses.
    #[serde(deserialize_with = "duration_if_any")]
    pub linger: Option<Duration>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Http {
    pub listen: String,
    #[serde(deserialize_with = "names")]
    pub hosts: Vec<String>,
    pub url: String,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Console {
    pub separate_duties: bool,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tls {
    pub listen: String,
    pub certificate: PathBuf,
    pub key: PathBuf,
    pub client_ca: PathBuf,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Paths {
    pub adapters: PathBuf,
    pub schemas: PathBuf,
    pub partners: PathBuf,
    pub policies: PathBuf,
    pub rules: PathBuf,
    pub workdays: PathBuf,
    pub inbox: PathBuf,
}

impl Paths {
    /// Takes from this folder what is left at its default and is not in the working folder.
    ///
    /// In a working folder that `is_shut`, as that of root after `sudo -u`, a policy would be unreadable, which is a fault; in this
    /// folder it is missing at worst, and the built-in one holds.
    fn look_in(&mut self, folder: &Path, is_shut: bool) {
        let defaults = [
            (&mut self.adapters, "adapters"),
            (&mut self.schemas, "schemas"),
            (&mut self.partners, "config/partners"),
            (&mut self.policies, "config/policies"),
            (&mut self.rules, "config/rules"),
            (&mut self.workdays, "config/workdays"),
        ];
        for (path, default) in defaults {
            let there = folder.join(default.trim_start_matches("config/"));
            let is_better = there.is_dir() || is_shut && default == "config/policies";
            if path.as_path() == Path::new(default) && !path.exists() && is_better {
                *path = there;
            }
        }
    }
}

/// The configuration file that holds when none is named: that of the working folder, then that of the machine.
pub fn found() -> Option<PathBuf> {
    [Path::new("civilhub.toml").to_owned(), Path::new(SYSTEM).join("civilhub.toml")].into_iter().find(|file| file.is_file())
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyFile {
    pub file: PathBuf,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Exchange {
    pub detail_days: u16,
    pub dispute_workdays: u16,
}

/// The window of medical assistance.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settlement {
    /// 0: no limit.
    pub bill_days: u16,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Router {
    pub batch: usize,
    #[serde(deserialize_with = "duration")]
    pub linger: Duration,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Log {
    pub level: String,
    pub format: String,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Traces {
    pub url: String,
    pub share: f64,
}

/// Login to the console by a provider of OpenID Connect.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Oidc {
    pub issuer: String,
    pub client_id: String,
    pub client_secret: SecretString,
    pub console: String,
    #[serde(deserialize_with = "names")]
    pub allow: Vec<String>,
    pub ca_file: PathBuf,
    pub name_claim: String,
    pub role_claim: String,
    pub division_claim: String,
    #[serde(deserialize_with = "names")]
    pub scopes: Vec<String>,
    #[serde(deserialize_with = "names")]
    pub roles: Vec<String>,
}

impl Config {
    /// Reads all layers. `data` is the `--data` flag.
    pub fn load(file: Option<&Path>, data: Option<&Path>) -> Result<Self, Vec<Fault>> {
        let merged = merged(file)?;
        let faults = unknown::faults(&merged, file);
        if faults.is_empty() { Self::read(merged.cache, file, data) } else { Err(faults) }
    }

    /// What can be read of layers with unknown keys: those are left out, and their faults come beside it. For looking at a
    /// hub that cannot start.
    pub fn load_known(file: Option<&Path>, data: Option<&Path>) -> (Option<Self>, Vec<Fault>) {
        let merged = match merged(file) {
            Ok(merged) => merged,
            Err(faults) => return (None, faults),
        };
        let mut faults = unknown::faults(&merged, file);
        match Self::read(unknown::without(merged.cache), file, data) {
            Ok(config) => (Some(config), faults),
            Err(more) => {
                faults.extend(more);
                (None, faults)
            }
        }
    }

    fn read(values: config::Value, file: Option<&Path>, data: Option<&Path>) -> Result<Self, Vec<Fault>> {
        let mut config: Self = values.try_deserialize().map_err(|error| vec![bad(&error.to_string(), file)])?;
        if let Some(data) = data {
            config.hub.data = data.to_owned();
        }
        config.paths.look_in(Path::new(SYSTEM), !Path::new(".").exists());
        let mut faults = config.senseless(file);
        faults.extend(config.misplaced_store());
        faults.extend(workday::load(&config.paths.workdays).err().into_iter().flatten());
        if faults.is_empty() { Ok(config) } else { Err(faults) }
    }

    /// Values of the right kind with which a hub would stand still.
    fn senseless(&self, file: Option<&Path>) -> Vec<Fault> {
        let brief = |time: Option<Duration>| time.is_some_and(|time| time < DAY);
        let strange = self.hub.roles.iter().any(|role| !ROLES.contains(&role.as_str()));
        let is_spread = self.bus.kind == BusKind::Rabbitmq && self.retention.ledger.is_some();
        let rules = [
            (strange, "hub.roles", "adapters, router, deliver, exchange, api"),
            (self.bus.partitions == 0, "bus.partitions", "1 or more"),
            (self.bus.prefetch == 0, "bus.prefetch", "1 or more"),
            (self.bus.confirm_timeout.is_zero(), "bus.confirm_timeout", "longer than nothing, such as 30s"),
            (self.bus.kind == BusKind::Rabbitmq && self.bus.url.is_empty(), "bus.url", "amqp://user:password@host:5672/vhost"),
            // With fewer, two long statements would keep a process from saying that it lives.
            (self.store.connections < 4, "store.connections", "4 or more"),
            (self.lake.batch == 0, "lake.batch", "1 or more"),
            (self.router.batch == 0, "router.batch", "1 or more"),
            (brief(self.retention.ledger), "retention.ledger", "1d or longer, or nothing"),
            // The folder of one process may be that of a pod, and gone with it.
            (
                is_spread && self.retention.archive.is_empty(),
                "retention.archive",
                "s3://bucket/folder, or a lasting folder that all processes share",
            ),
            (brief(self.retention.dead_letters), "retention.dead_letters", "1d or longer, or nothing"),
            (brief(self.retention.files), "retention.files", "1d or longer, or nothing"),
            (brief(self.retention.lake_versions), "retention.lake_versions", "1d or longer, or nothing"),
            (self.exchange.detail_days == 0, "exchange.detail_days", "at least 1"),
            (!(1..=250).contains(&self.exchange.dispute_workdays), "exchange.dispute_workdays", "1 to 250"),
            (!(0.0..=1.0).contains(&self.traces.share), "traces.share", "0 to 1"),
        ];
        let wrong = rules.into_iter().filter(|(wrong, ..)| *wrong);
        wrong.map(|(_, key, expected)| bad(&format!("`{key}` does not make sense"), file).expected(expected)).collect()
    }

    /// A hub would begin anew beside its old keys and bus.
    fn misplaced_store(&self) -> Option<Fault> {
        let there = sqlite::misplaced(&self.hub.data.join("hub.db")).filter(|_| self.store.url.is_empty())?;
        let what = format!("the data folder has no store: an earlier version put it at `{}`", there.display());
        let hint = "stop the hub and move it into the data folder, with its `-wal` file; if it is another hub's, name the data folder without `..` and `%`";
        Some(Fault::new(BAD_CONFIG, what).hint(hint))
    }

    /// URL of the store, with the default filled in.
    pub fn store_url(&self) -> String {
        if self.store.url.is_empty() { sqlite::url(&self.hub.data.join("hub.db")) } else { self.store.url.clone() }
    }

    /// Folder or URL of the lake, with the default filled in.
    pub fn lake_url(&self) -> String {
        if self.lake.url.is_empty() { self.hub.data.join("lake").display().to_string() } else { self.lake.url.clone() }
    }

    /// Folder or URL of the archive, with the default filled in.
    pub fn archive_url(&self) -> String {
        let Retention { archive, .. } = &self.retention;
        if archive.is_empty() { self.hub.data.join("archive").display().to_string() } else { archive.clone() }
    }

    /// Makes them the settings of a hub that has all it keeps in one folder, and shares nothing with the one that they were meant for.
    pub fn keep_apart(&mut self, folder: &Path) {
        (self.hub.data, self.bus.kind) = (folder.to_owned(), BusKind::Embedded);
        for address in [&mut self.store.url, &mut self.lake.url, &mut self.retention.archive, &mut self.tls.listen] {
            address.clear();
        }
        (self.keys.file, self.paths.inbox) = (PathBuf::new(), PathBuf::new());
    }

    /// See [`variable`].
    pub fn variable(&self, name: &str) -> Option<String> {
        variable(&self.env, name)
    }

    /// Address below which partners find the schemas of their events.
    pub fn schemas_url(&self) -> String {
        let Http { listen, hosts, url } = &self.http;
        let own = match hosts.first() {
            _ if !url.is_empty() => url.trim_end_matches('/').to_owned(),
            Some(host) => format!("https://{host}"),
            None => format!("http://{listen}"),
        };
        format!("{own}/v1/schemas")
    }

    pub fn inbox(&self) -> PathBuf {
        if self.paths.inbox.as_os_str().is_empty() { self.hub.data.join("inbox") } else { self.paths.inbox.clone() }
    }

    pub fn bus_dir(&self) -> PathBuf {
        self.hub.data.join("bus")
    }

    pub fn key_file(&self) -> PathBuf {
        if self.keys.file.as_os_str().is_empty() { self.hub.data.join("keys.toml") } else { self.keys.file.clone() }
    }
}

/// A value that files name and do not have: of `[env]`, else of the environment.
pub fn variable(env: &BTreeMap<String, String>, name: &str) -> Option<String> {
    // `CIVILHUB__ENV__NAME` arrives in lower case, and lies over the file.
    env.get(&name.to_lowercase()).or_else(|| env.get(name)).cloned().or_else(|| std::env::var(name).ok())
}

/// All layers but the flags, one over the other.
fn merged(file: Option<&Path>) -> Result<config::Config, Vec<Fault>> {
    let own = file.map(layer_of).transpose().map_err(|fault| vec![fault])?.unwrap_or_default();
    let over = |defaults: &[&str]| {
        let defaults: Vec<_> = defaults.iter().map(|text| File::from_str(text, FileFormat::Toml)).collect();
        let layers = config::Config::builder().add_source(defaults).add_source(own.clone()).add_source(environment());
        layers.build().map_err(|error| vec![bad(&error.to_string(), file)])
    };
    over(&[DEFAULTS, &following(&over(&[])?)])
}

/// Defaults that follow from what is set: while a router works on one batch, the bus hands it the next.
fn following(own: &config::Config) -> String {
    let number = |key: &str| own.get::<u64>(key).ok();
    match (number("router.batch"), number("bus.prefetch")) {
        (Some(batch), None) => format!("bus.prefetch = {}", batch.saturating_mul(2).clamp(1, u16::MAX.into())),
        (None, Some(prefetch)) => format!("router.batch = {}", (prefetch / 2).max(1)),
        _ => String::new(),
    }
}

/// What a file sets. Faults of the syntax by their place: the library's own text quotes the line, which may hold a password.
fn layer_of(path: &Path) -> Result<Vec<Box<dyn config::Source + Send + Sync>>, Fault> {
    let text = match crate::written::read(path) {
        Ok(text) => text,
        Err(error) if path.is_file() => return Err(bad(&error.to_string(), Some(path))),
        // The library tries the name with `.toml`, and tells if there is none.
        Err(_) => return Ok(vec![Box::new(File::from(path).format(FileFormat::Toml))]),
    };
    let Err(error) = toml::from_str::<toml::Table>(&text) else {
        return Ok(vec![Box::new(File::from_str(&text, FileFormat::Toml))]);
    };
    let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
    Err(bad(&format!("not TOML: {}", error.message()), Some(path)).at_row(before.matches('\n').count() as u64 + 1))
}

/// Values stay texts, and become numbers where a key wants one: parsed early, a secret `0123` would lose its zero.
fn environment() -> Environment {
    Environment::with_prefix("CIVILHUB").prefix_separator("__").separator("__")
}

fn bad(message: &str, file: Option<&Path>) -> Fault {
    let fault = Fault::new(BAD_CONFIG, message).hint("config/civilhub.toml lists every key with its default");
    match file {
        Some(path) => fault.in_file(path.display().to_string()),
        None => fault,
    }
}

/// A list of names, or one text with commas between them, as an environment variable has it.
fn names<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Names {
        List(Vec<String>),
        Text(String),
    }
    let split = |text: &str| text.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect();
    Ok(match Names::deserialize(deserializer)? {
        Names::List(list) => list,
        Names::Text(text) => split(&text),
    })
}

fn duration<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    as_duration(&String::deserialize(deserializer)?)
}

/// None for an empty text.
fn duration_if_any<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    let text = String::deserialize(deserializer)?;
    (!text.trim().is_empty()).then(|| as_duration(&text)).transpose()
}

fn as_duration<E: serde::de::Error>(text: &str) -> Result<Duration, E> {
    clock::duration(text).ok_or_else(|| E::custom(format!("`{text}` is not a duration such as 500ms, 20s, 5m or 400d")))
}

#[cfg(test)]
mod tests;
