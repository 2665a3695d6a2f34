//! The tables of `civilhub.toml`, a struct for each.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use secrecy::SecretString;
use serde::Deserialize;

use super::values::{duration, duration_if_any, names};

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
    #[serde(deserialize_with = "names")]
    pub publishers: Vec<String>,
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
    /// How long to wait for a lake batch to fill. `None` lets the hub choose.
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
    pub url: String,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tls {
    pub listen: String,
    pub certificate: PathBuf,
    pub key: PathBuf,
    pub client_ca: PathBuf,
    /// Whether the TLS listener serves only partners. Status, probes, metrics and the console then stay on `http.listen`.
    pub partners_only: bool,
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
    pub codes: PathBuf,
    pub inbox: PathBuf,
    pub manual: PathBuf,
    /// The user's folders that add to the built-in files, each after the merged folder that has replaced it above.
    #[serde(skip)]
    pub overlays: Vec<(PathBuf, PathBuf)>,
}

impl Paths {
    /// Returns the user's own folder behind `folder`. It differs from `folder` only for an overlay.
    pub fn own<'a>(&'a self, folder: &'a Path) -> &'a Path {
        self.overlays.iter().find(|(merged, _)| merged == folder).map_or(folder, |(_, own)| own)
    }

    /// Redirects `[paths]` settings to `folder`, for example `config/partners` to `<folder>/partners`. A setting changes only
    /// if it has its default value, that path is missing, and the replacement exists.
    ///
    /// If `is_cwd_inaccessible`, as after `sudo -u`, the policy path moves even if the replacement is missing. Reading a policy
    /// in the working directory would fail, whereas a missing policy falls back to the built-in one.
    pub(super) fn fall_back_to(&mut self, folder: &Path, is_cwd_inaccessible: bool) {
        let defaults = [
            (&mut self.adapters, "adapters"),
            (&mut self.schemas, "schemas"),
            (&mut self.partners, "config/partners"),
            (&mut self.policies, "config/policies"),
            (&mut self.rules, "config/rules"),
            (&mut self.workdays, "config/workdays"),
            (&mut self.codes, "config/codes"),
        ];
        for (path, default) in defaults {
            let fallback = folder.join(default.trim_start_matches("config/"));
            let use_fallback = files::text_file::may_be_folder(&fallback) || is_cwd_inaccessible && default == "config/policies";
            if path.as_path() == Path::new(default) && files::text_file::is_missing(path) && use_fallback {
                *path = fallback;
            }
        }
    }
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyFile {
    pub file: PathBuf,
    /// The cipher of a key file that the first start generates.
    pub suite: crypto::cipher::Suite,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Exchange {
    pub detail_days: u16,
    pub dispute_workdays: u16,
}

/// Settings of the settlement API for medical assistance.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settlement {
    /// The time limit for bills, in days. 0 means no limit.
    pub bill_days: u16,
    /// Set by a demo or a sandbox, never by a file. The example policy then applies, and no opening balances are required.
    #[serde(skip)]
    pub is_trial: bool,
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

/// The syslog server to which the audit log is forwarded.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Syslog {
    pub url: String,
    pub ca_file: PathBuf,
    pub records: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NotificationKind {
    DingTalk,
    WeCom,
    Webhook,
}

/// A chat robot or webhook that is notified of alerts and deadlines.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Notification {
    pub kind: NotificationKind,
    /// It contains the robot's access token.
    pub url: SecretString,
    pub secret: Option<SecretString>,
    #[serde(default)]
    pub division: String,
    #[serde(default, deserialize_with = "duration_if_any")]
    pub interval: Option<Duration>,
    #[serde(default, deserialize_with = "names")]
    pub allow: Vec<String>,
    pub ca_file: Option<PathBuf>,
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
    /// The division of all users if there is no `division_claim`.
    pub division: String,
    #[serde(deserialize_with = "names")]
    pub scopes: Vec<String>,
    #[serde(deserialize_with = "names")]
    pub roles: Vec<String>,
}
