//! Builds a validated [`Config`] from the layers, or reports all configuration errors.

use std::{path::Path, time::Duration};

use super::{BAD_CONFIG, BusKind, Config, ROLES, SYSTEM, config_error, layers::merged, origin, sqlite, unknown};
use crate::ignored_tls;
use errors::{Fault, without_value};
use model::china::{additions, workday};
use urls::{multi_host, redact::has_password};

const DAY: Duration = Duration::from_secs(86_400);

/// Formats a deserialization error without the offending string, which could be a URL with a password. Numbers are not secret
/// and are shown.
fn redacted_message(error: &config::ConfigError) -> String {
    let message = error.to_string();
    if message.starts_with("invalid type: string") { without_value(&message) } else { message }
}

/// Settings that may contain a password, besides `*.url` and `[env]`. Some only look like one, such as the group in `Reset
/// Password=viewer`.
const WITH_PASSWORD: [&str; 5] = ["retention.archive", "oidc.issuer", "oidc.console", "oidc.client_secret", "oidc.roles"];

/// Returns an error for each URL with a password in a setting that should not have one. It would be displayed, or become a
/// directory or queue name.
fn misplaced_passwords(values: &config::Value, file: Option<&Path>) -> Vec<Fault> {
    let may_have_password = |key: &str| key.ends_with(".url") || key.starts_with("env.") || WITH_PASSWORD.contains(&key);
    let contains_password = |value: &serde_json::Value| {
        value.as_array().into_iter().flatten().chain([value]).filter_map(serde_json::Value::as_str).any(has_password)
    };
    // A string given in place of a section is reported later as a type error.
    let misplaced = origin::flatten_settings(values)
        .into_iter()
        .filter(|(key, value)| key.contains('.') && !may_have_password(key) && contains_password(value));
    misplaced
        .map(|(key, _)| {
            config_error(&format!("`{key}` contains a URL with a password, which is not allowed in this setting"), file)
        })
        .collect()
}

impl Config {
    /// Loads and validates the configuration from the defaults, the optional `file` and the `CIVILHUB__` variables. `data` is
    /// the `--data` flag, which overrides `hub.data`. Unknown keys are errors.
    pub fn load(file: Option<&Path>, data: Option<&Path>) -> Result<Self, Vec<Fault>> {
        let merged = merged(file)?;
        let faults = unknown::faults(&merged, file);
        if faults.is_empty() { Self::read(merged.cache, file, data) } else { Err(faults) }
    }

    /// Loads the configuration while ignoring unknown keys, to diagnose a hub that cannot start. Returns it together with all
    /// errors. The configuration is `None` if there are errors other than unknown keys.
    pub fn load_known(file: Option<&Path>, data: Option<&Path>) -> (Option<Self>, Vec<Fault>) {
        let merged = match merged(file) {
            Ok(merged) => merged,
            Err(faults) => return (None, faults),
        };
        let mut faults = unknown::faults(&merged, file);
        match Self::read(unknown::remove_unknown(merged.cache), file, data) {
            Ok(config) => (Some(config), faults),
            Err(more) => {
                faults.extend(more);
                (None, faults)
            }
        }
    }

    pub(super) fn read(values: config::Value, file: Option<&Path>, data: Option<&Path>) -> Result<Self, Vec<Fault>> {
        let faults = misplaced_passwords(&values, file);
        if !faults.is_empty() {
            return Err(faults);
        }
        let mut config: Self = values.try_deserialize().map_err(|error| vec![config_error(&redacted_message(&error), file)])?;
        if let Some(data) = data {
            config.hub.data = data.to_owned();
        }
        config.paths.fall_back_to(Path::new(SYSTEM), !Path::new(".").exists());
        let mut faults = config.validate_values(file);
        faults.extend(config.misplaced_store());
        faults.extend(ignored_tls::check("`store.url`", &config.store.url));
        if config.bus.kind == BusKind::Rabbitmq {
            faults.extend(ignored_tls::check("`bus.url`", &config.bus.url));
        }
        faults.extend(workday::load(&config.paths.workdays).err().into_iter().flatten());
        faults.extend(additions::load_code_lists(&config.paths.codes).err().into_iter().flatten());
        faults.extend(additions::load(&config.paths.policies).err().into_iter().flatten());
        if faults.is_empty() { Ok(config) } else { Err(faults) }
    }

    /// Returns errors for values that have the right type but with which the hub could not work.
    fn validate_values(&self, file: Option<&Path>) -> Vec<Fault> {
        let is_under_a_day = |time: Option<Duration>| time.is_some_and(|time| time < DAY);
        let has_unknown_role = self.hub.roles.iter().any(|role| !ROLES.contains(&role.as_str()));
        // Only a shell expands `~`. Such a path is still accepted if the hub may already have its keys there.
        let is_bad_data_path = (self.hub.data.as_os_str().is_empty() || self.hub.data.starts_with("~")) && !self.may_have_keys();
        let archive = &self.retention.archive;
        let rules = [
            (is_bad_data_path, "hub.data", "a folder path without a leading `~` (use `.` for the working directory)"),
            (has_unknown_role, "hub.roles", "adapters, router, supervision, deliver, exchange, api"),
            // The database URL is a string, so a non-UTF-8 path would point to a different directory.
            (self.store.url.is_empty() && self.hub.data.to_str().is_none(), "hub.data", "a path in UTF-8"),
            // This URL appears in every event sent to partners, including any password in it.
            (
                !self.http.url.is_empty() && !multi_host::is_origin(&self.http.url),
                "http.url",
                "a URL like https://hub.example.gov.cn, without user or path (the hub cannot be served under a path prefix)",
            ),
            (self.bus.partitions == 0, "bus.partitions", "1 or more"),
            (self.bus.publishers.iter().any(|binding| !binding.contains(':')), "bus.publishers", "items like `<user>:<system>`"),
            (self.bus.prefetch == 0, "bus.prefetch", "1 or more"),
            (self.bus.confirm_timeout.is_zero(), "bus.confirm_timeout", "a duration above zero, such as 30s"),
            (self.bus.kind == BusKind::Rabbitmq && self.bus.url.is_empty(), "bus.url", "amqp://user:password@host:5672/vhost"),
            // With fewer, two long statements could block the process's heartbeat.
            (self.store.connections < 4, "store.connections", "4 or more"),
            (self.lake.batch == 0, "lake.batch", "1 or more"),
            (self.router.batch == 0, "router.batch", "1 or more"),
            (is_under_a_day(self.retention.ledger), "retention.ledger", "1d or longer, or empty"),
            (
                archive.contains("://") && !archive.starts_with("s3://"),
                "retention.archive",
                "s3://bucket/folder, or a persistent folder that all processes share",
            ),
            (is_under_a_day(self.retention.dead_letters), "retention.dead_letters", "1d or longer, or empty"),
            (is_under_a_day(self.retention.files), "retention.files", "1d or longer, or empty"),
            (is_under_a_day(self.retention.lake_versions), "retention.lake_versions", "1d or longer, or empty"),
            (self.exchange.detail_days == 0, "exchange.detail_days", "at least 1"),
            (!(1..=250).contains(&self.exchange.dispute_workdays), "exchange.dispute_workdays", "1 to 250"),
            (!(0.0..=1.0).contains(&self.traces.share), "traces.share", "0 to 1"),
        ];
        let is_invalid = rules.into_iter().filter(|(is_invalid, ..)| *is_invalid);
        is_invalid
            .map(|(_, key, expected)| config_error(&format!("`{key}` has an invalid value"), file).expected(expected))
            .collect()
    }

    /// Returns whether the hub may have run before with these settings, judged by whether its key file exists. Always true if
    /// `keys.file` is set, because such a file is usually mounted and gives no evidence either way.
    fn may_have_keys(&self) -> bool {
        !self.keys.file.as_os_str().is_empty() || self.key_file().exists()
    }

    /// Returns an error if version 0.1 created the SQLite database outside the data directory. The hub would otherwise
    /// start with an empty database but its old keys and bus.
    fn misplaced_store(&self) -> Option<Fault> {
        let old_path = sqlite::misplaced(&self.hub.data.join("hub.db")).filter(|_| self.store.url.is_empty())?;
        let message = format!("the data folder has no database: an earlier version created it at `{}`", old_path.display());
        let hint = "stop the hub and move the database and its `-wal` file into the data folder. If it belongs to another hub, \
             write the data folder path without `..` and `%`";
        Some(Fault::new(BAD_CONFIG, message).hint(hint))
    }
}
