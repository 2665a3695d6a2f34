//! Checks the other inputs of startup: log and trace settings, the matching model, rules, the assistance policy and the
//! archive.

use std::path::Path;

use url::Url;

use super::{Category::Configuration, Check, Finding, misnamed};
use errors::Fault;
use identity::linkage::Model;
use settings::{BAD_CONFIG, BusKind, Config};
use settlement::policy::Policy;
use supervision::rule;
use telemetry::{export, log};
use urls::multi_host;

/// Returns the errors that would keep a hub from starting and can be found offline without secrets.
pub fn startup_errors(config: &Config) -> Vec<Fault> {
    [log::config_error(&config.log), export::config_error(&config.traces), Model::of_hub(&config.paths.policies).err()]
        .into_iter()
        .flatten()
        .collect()
}

/// Returns errors for URLs and listen addresses that are syntactically invalid. Values are never quoted, because they may
/// contain passwords.
pub fn malformed_addresses(config: &Config) -> Vec<Fault> {
    let is_node = |url: &String| Url::parse(url).is_ok_and(|url| matches!(url.scheme(), "amqp" | "amqps"));
    let is_broker = |url: &str| !multi_host::has_bare_password(url) && multi_host::split_hosts(url).iter().all(is_node);
    let has_port = |address: &str| address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let (bus, tls) = (&config.bus, &config.tls.listen);
    let rules = [
        (is_store(&config.store_url()), "store.url", "sqlite:///path/hub.db or postgres://user:password@host/db"),
        (bus.kind == BusKind::Embedded || is_broker(&bus.url), "bus.url", "amqp://user:password@host:5672/vhost"),
        (has_port(&config.http.listen), "http.listen", "127.0.0.1:8080"),
        (tls.is_empty() || has_port(tls), "tls.listen", "0.0.0.0:8443"),
    ];
    let fault = |(_, key, form): (bool, &str, &str)| {
        let fault = Fault::new(BAD_CONFIG, format!("`{key}` is not a valid address")).expected(form);
        if key.ends_with(".url") { fault.hint(multi_host::ENCODE_PASSWORD) } else { fault }
    };
    rules.into_iter().filter(|(is_good, ..)| !*is_good).map(fault).collect()
}

/// Returns whether a URL has a form that the hub can open as its database: SQLite or PostgreSQL. The database library itself
/// accepts more, such as other databases and leading spaces.
pub(super) fn is_store(url: &str) -> bool {
    ["sqlite:", "postgres:", "postgresql:"].iter().any(|scheme| url.starts_with(scheme)) && !multi_host::has_bare_password(url)
}

/// Returns warnings for configured URLs and paths that do not point where they seem to, such as `s3:/lake`, which is taken as a
/// folder name. A hub can run with them.
pub fn misleading(config: &Config) -> Vec<Fault> {
    // `minio:9000/lake` and `s3:/lake` would be treated as folder names.
    let has_scheme = |address: &str| address.split('/').next().is_some_and(|first| first.contains(':'));
    let rules = [
        ("lake.url", &config.lake.url, &["s3://", "file://"][..]),
        ("retention.archive", &config.retention.archive, &["s3://"][..]),
    ];
    let mut faults = Vec::from_iter(export::check_url_scheme(&config.traces));
    for (key, address, schemes) in rules {
        if has_scheme(address) && !schemes.iter().any(|scheme| address.starts_with(*scheme)) {
            let fault = Fault::new(BAD_CONFIG, format!("`{key}` looks like a URL, but is not an object store URL"));
            let fault = fault.expected("a folder, or `s3://<bucket>/<folder>`");
            faults.push(fault.hint(
                "if data was written to a folder of that name, move it. If you mean that folder, start the path with `./`",
            ));
        }
    }
    faults.extend(suspicious_paths(config));
    faults
}

/// Warns about paths that start with `~`, which only a shell expands, and about missing custom folders, for which the
/// built-in files are used instead.
fn suspicious_paths(config: &Config) -> Vec<Fault> {
    let paths = &config.paths;
    let written = [
        ("paths.inbox", paths.inbox.as_path()),
        ("keys.file", &config.keys.file),
        ("lake.url", Path::new(&config.lake.url)),
        ("retention.archive", Path::new(&config.retention.archive)),
    ];
    let at_home = written.into_iter().filter(|(_, path)| path.starts_with("~")).map(|(key, _)| {
        let fault = Fault::new(BAD_CONFIG, format!("`{key}` points into a folder that is literally named `~`"));
        fault.hint("use the full path, and move that folder's contents there")
    });
    let custom = [("rules", &paths.rules), ("policies", &paths.policies), ("workdays", &paths.workdays)];
    let missing =
        custom.into_iter().filter(|(name, path)| **path != Path::new("config").join(name) && files::text_file::is_missing(path));
    let missing = missing.map(|(name, _)| {
        Fault::new(BAD_CONFIG, format!("`paths.{name}` is not an existing folder, so the built-in {name} are used"))
            .hint("correct it, or remove the setting")
    });
    at_home.chain(missing).collect()
}

/// Returns the configuration errors with which a hub still starts, but without its supervision (fraud detection) rules, medical
/// settlement or OIDC login.
pub fn degrading_errors(config: &Config) -> Vec<Fault> {
    let mut faults = rule::load(&config.paths.rules).err().unwrap_or_default();
    faults.extend(Policy::load(&config.paths.policies.join("medical-aid.json")).err());
    faults.extend(auth::oidc::login_blocking_errors(&config.oidc));
    faults.extend(notifications::settings_errors(config));
    faults
}

pub(super) fn check(config: &Config) -> Check {
    let config = config.clone();
    Check::local(Configuration, "the startup configuration", move || {
        // Open only S3 archives, because opening a local one would create its folder.
        let archive = config.archive_url().starts_with("s3:").then(|| runtime::archive(&config).err()).flatten();
        let fail = |fault: Fault| Finding::fault(Configuration, &fault);
        let non_fatal = [degrading_errors(&config), misleading(&config), misnamed(&config)].concat();
        let warnings = non_fatal.iter().map(|fault| Finding::warn_from(Configuration, fault));
        startup_errors(&config).into_iter().chain(archive).map(fail).chain(warnings).collect::<Vec<_>>()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With such URLs, spans are dropped and the lake is written to a folder named `minio:9000`.
    #[test]
    fn misleading_urls_cause_warnings_and_not_errors() {
        let mut config = Config::load(None, None).unwrap();
        for (traces, lake, archive, warnings) in [
            ("http://collector:4318", "s3://lake/a", "s3://archive", 0),
            ("https://collector", "file:///lake", "./a:b", 0),
            ("collector:4318", "minio:9000/lake", "minio:9000/archive", 3),
            ("grpc://collector:4317", "oss://lake", "s3:/archive", 3),
        ] {
            (config.traces.url, config.lake.url) = (traces.to_owned(), lake.to_owned());
            config.retention.archive = archive.to_owned();
            assert_eq!(misleading(&config).len(), warnings, "{traces}");
            assert_eq!(export::config_error(&config.traces), None);
        }
    }

    /// A misspelt rules path enables the built-in rules, and `~/inbox` creates a folder named `~`.
    #[test]
    fn warns_about_missing_folders_and_tilde_paths() {
        let mut config = Config::load(None, None).unwrap();
        config.paths.policies = "../../../config/policies".into();
        assert!(misleading(&config).is_empty());
        (config.paths.rules, config.paths.inbox) = ("config/rulse".into(), "~/inbox".into());
        let messages: Vec<String> = misleading(&config).into_iter().map(|fault| fault.message).collect();
        assert!(
            messages.len() == 2 && messages[0].contains("paths.inbox") && messages[1].contains("paths.rules"),
            "{messages:?}"
        );
    }

    #[test]
    fn malformed_addresses_are_reported_without_their_values() {
        let mut config = Config::load(None, None).unwrap();
        config.bus.kind = BusKind::Rabbitmq;
        for (store, bus, listen, faults) in [
            ("", "amqps://u:geheim%23@a:5671,b:5671/%2f", "[::]:8080", 0),
            ("postgresql://u:geheim@a,b/hub", "amqp://a", "localhost:0", 0),
            ("postgres://u:geheim#1@a/hub", "amqp://u:geheim#1@a/v", "8080", 4),
            (" postgres://u:geheim@a/hub", "a:5672", "127.0.0.1：8080", 4),
            ("jdbc:postgresql://a/hub?password=geheim", "amqp://a", "127.0.0.1:8080", 1),
        ] {
            (config.store.url, config.bus.url) = (store.to_owned(), bus.to_owned());
            (config.http.listen, config.tls.listen) = (listen.to_owned(), listen.to_owned());
            let found = malformed_addresses(&config);
            assert_eq!(found.len(), faults, "{store}: {found:?}");
            assert!(found.iter().all(|fault| !fault.to_string().contains("geheim")));
        }
    }
}
