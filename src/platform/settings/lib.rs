//! Configuration in layers: the embedded `config/civilhub.toml`, a file, `CIVILHUB__` variables, flags.

pub mod ignored_tls;
pub mod keys;
mod layers;
mod load;
pub mod origin;
pub mod resources;
mod retention;
mod sections;
pub mod sqlite;
mod unknown;
mod values;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

use serde::Deserialize;

pub use crypto::cipher::Suite;
pub use layers::default_file;
pub use retention::Retention;
pub use sections::{
    Bus, BusKind, Console, Exchange, Http, Hub, KeyFile, Lake, Log, Notification, NotificationKind, Oidc, Paths, Router,
    Settlement, Store, Syslog, Tls, Traces,
};

use errors::{Code, Fault};

/// A configuration file or variable cannot be read, or has an unknown key or a value of the wrong kind.
pub const BAD_CONFIG: Code = Code::new(1001);

/// The embedded default configuration. It is the lowest layer and also documents every key.
pub const DEFAULTS: &str = include_str!("../../../config/civilhub.toml");

/// The system configuration directory. It holds `civilhub.toml` and the directories that are missing from the working
/// directory.
pub const SYSTEM: &str = "/etc/civilhub";

/// The entry of `http.hosts` that accepts requests signed for any host.
pub const ANY_HOST: &str = "*";

/// The roles that a process can be restricted to. By default it runs all of them.
pub const ROLES: [&str; 6] = ["adapters", "router", "supervision", "deliver", "exchange", "api"];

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
    pub syslog: Syslog,
    #[serde(default)]
    pub notifications: BTreeMap<String, Notification>,
    #[serde(default)]
    pub env: BTreeMap<String, String>,
}

impl Config {
    /// Returns the database URL, by default a SQLite file in the data directory.
    pub fn store_url(&self) -> String {
        if self.store.url.is_empty() { sqlite::url(&self.hub.data.join("hub.db")) } else { self.store.url.clone() }
    }

    /// Returns the folder or URL of the data lake: `lake.url`, or by default `lake` in the data directory.
    pub fn lake_url(&self) -> String {
        if self.lake.url.is_empty() { self.hub.data.join("lake").display().to_string() } else { self.lake.url.clone() }
    }

    /// Returns the folder or URL of the audit ledger's archive: `retention.archive`, or by default `archive` in the data
    /// directory.
    pub fn archive_url(&self) -> String {
        let Retention { archive, .. } = &self.retention;
        if archive.is_empty() { self.hub.data.join("archive").display().to_string() } else { archive.clone() }
    }

    /// The age at which ledger rows move to the archive, or `None` if they stay in the database.
    ///
    /// On RabbitMQ they stay until `retention.archive` names a shared location. The data folder of one process may belong to a
    /// pod and disappear with it.
    pub fn archive_after(&self) -> Option<Duration> {
        self.retention.ledger.filter(|_| self.bus.kind == BusKind::Embedded || !self.retention.archive.is_empty())
    }

    /// Rewrites the settings so that the hub keeps all its state in `folder` and shares nothing with the originally
    /// configured hub.
    pub fn isolate_in(&mut self, folder: &Path) {
        (self.hub.data, self.bus.kind) = (folder.to_owned(), BusKind::Embedded);
        for address in
            [&mut self.store.url, &mut self.lake.url, &mut self.retention.archive, &mut self.tls.listen, &mut self.syslog.url]
        {
            address.clear();
        }
        self.notifications.clear();
        (self.keys.file, self.paths.inbox) = (PathBuf::new(), PathBuf::new());
    }

    /// Returns the value of a variable that a configuration file refers to, from the `[env]` section or else the process
    /// environment. Returns `None` if neither sets it.
    pub fn variable(&self, name: &str) -> Option<String> {
        variable(&self.env, name)
    }

    /// Returns the base URL under which partners fetch event schemas.
    pub fn schemas_url(&self) -> String {
        let Http { listen, hosts, url } = &self.http;
        let base_url = match hosts.iter().find(|host| *host != ANY_HOST) {
            _ if !url.is_empty() => url.trim_end_matches('/').to_owned(),
            Some(host) => format!("https://{host}"),
            None => format!("http://{listen}"),
        };
        format!("{base_url}/v1/schemas")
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

/// Resolves a variable that a configuration file refers to: from the `[env]` section, or else from the process environment.
pub fn variable(env: &BTreeMap<String, String>, name: &str) -> Option<String> {
    // `CIVILHUB__ENV__NAME` arrives in lower case and overrides the file.
    env.get(&name.to_lowercase()).or_else(|| env.get(name)).cloned().or_else(|| std::env::var(name).ok())
}

fn config_error(message: &str, file: Option<&Path>) -> Fault {
    let fault = Fault::new(BAD_CONFIG, message).hint("config/civilhub.toml lists every key with its default");
    match file {
        Some(path) => fault.in_file(path.display().to_string()),
        None => fault,
    }
}

#[cfg(test)]
mod tests;
