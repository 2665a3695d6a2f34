//! Lists the effective settings with the layer that each comes from. Secrets are redacted.

use std::{collections::BTreeMap, fmt, path::Path};

use config::{File, FileFormat, Value, ValueKind};
use serde::Serialize;

use super::{
    DEFAULTS, config_error,
    layers::{environment, layer_of, merged},
    unknown,
};
use errors::Fault;
pub use urls::redact::{HIDDEN, without_secrets};

/// The layer a value comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Origin {
    Default,
    File,
    Environment,
    Flag,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Default => "default",
            Self::File => "file",
            Self::Environment => "environment",
            Self::Flag => "flag",
        })
    }
}

/// The effective value of one setting, and its origin.
#[derive(Debug, Clone, Serialize)]
pub struct Entry {
    /// The dotted key, such as `bus.url`.
    pub key: String,
    /// As JSON, or [`HIDDEN`] where it is a secret.
    pub value: serde_json::Value,
    pub origin: Origin,
    /// The path of the file, the name of the variable or of the flag.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

/// Returns every effective setting with its redacted value and its origin (default, file, environment or flag), sorted by key.
/// `file` is the configuration file, and `data` is the `--data` flag.
pub fn entries(file: Option<&Path>, data: Option<&Path>) -> Result<Vec<Entry>, Vec<Fault>> {
    let merged = merged(file)?;
    let faults = unknown::faults(&merged, file);
    if !faults.is_empty() {
        return Err(faults);
    }
    let layer = |source: config::ConfigBuilder<config::builder::DefaultState>| {
        source.build().map(|layer| flatten_settings(&layer.cache)).map_err(|error| vec![config_error(&error.to_string(), file)])
    };
    let of_file = match file {
        Some(path) => layer(config::Config::builder().add_source(layer_of(path).map_err(|fault| vec![fault])?))?,
        None => BTreeMap::new(),
    };
    let of_environment = layer(config::Config::builder().add_source(environment()))?;
    let of_defaults = layer(config::Config::builder().add_source(File::from_str(DEFAULTS, FileFormat::Toml)))?;
    let origin = |key: &str| {
        if key == "hub.data" && data.is_some() {
            (Origin::Flag, Some("--data".to_owned()))
        } else if of_environment.contains_key(key) {
            (Origin::Environment, Some(variable(key)))
        } else if of_file.contains_key(key) {
            (Origin::File, file.map(|path| path.display().to_string()))
        } else {
            debug_assert!(of_defaults.contains_key(key), "{key}");
            (Origin::Default, None)
        }
    };
    let values = flatten_settings(&merged.cache).into_iter().map(|(key, value)| {
        let (origin, from) = origin(&key);
        let value = match (origin, data) {
            (Origin::Flag, Some(data)) => data.display().to_string().into(),
            _ => shown(&key, typed(value, of_defaults.get(&key))),
        };
        Entry { key, value, origin, from }
    });
    Ok(values.collect())
}

/// Returns the name of the environment variable that sets `key`.
fn variable(key: &str) -> String {
    format!("CIVILHUB__{}", key.to_uppercase().replace('.', "__"))
}

/// Flattens nested tables into a map from `section.key` to value.
pub(super) fn flatten_settings(value: &Value) -> BTreeMap<String, serde_json::Value> {
    let mut found = BTreeMap::new();
    walk("", value, &mut found);
    found
}

fn walk(key: &str, value: &Value, found: &mut BTreeMap<String, serde_json::Value>) {
    if let ValueKind::Table(table) = &value.kind {
        for (name, inner) in table {
            let key = if key.is_empty() { name.clone() } else { format!("{key}.{name}") };
            walk(&key, inner, found);
        }
    } else {
        found.insert(key.to_owned(), json(value));
    }
}

fn json(value: &Value) -> serde_json::Value {
    match &value.kind {
        ValueKind::Nil | ValueKind::Table(_) => serde_json::Value::Null,
        ValueKind::Boolean(flag) => (*flag).into(),
        ValueKind::I64(number) => (*number).into(),
        ValueKind::U64(number) => (*number).into(),
        ValueKind::Float(number) => (*number).into(),
        ValueKind::Array(values) => values.iter().map(json).collect(),
        other => other.to_string().into(),
    }
}

/// Converts a string from an environment variable to a number if the setting's default is a number.
fn typed(value: serde_json::Value, default: Option<&serde_json::Value>) -> serde_json::Value {
    let text = value.as_str().filter(|_| default.is_some_and(serde_json::Value::is_number));
    text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or(value)
}

/// Redacts a value for display. Hides `[env]` values and settings named like a secret entirely, and removes credentials from
/// URLs.
fn shown(key: &str, value: serde_json::Value) -> serde_json::Value {
    let secret = |name: &str| ["password", "passwd", "secret", "token"].iter().any(|word| name.contains(word));
    let empty = value.as_str().is_some_and(str::is_empty);
    // A webhook may have its token in the path.
    let is_webhook = key.starts_with("notifications.") && key.ends_with(".url");
    if !empty && (is_webhook || key.starts_with("env.") || secret(&key.to_lowercase())) {
        return HIDDEN.into();
    }
    match value {
        serde_json::Value::String(text) => without_secrets(&text).into(),
        serde_json::Value::Array(values) => values.into_iter().map(|value| shown(key, value)).collect(),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redacts_passwords_in_lists() {
        assert_eq!(
            shown("http.hosts", serde_json::json!(["a", "http://u:p@h"])),
            serde_json::json!(["a", "http://u:(hidden)@h"])
        );
    }

    #[test]
    fn numeric_variables_are_shown_as_numbers() {
        assert_eq!(typed("4".into(), Some(&2.into())), 4);
        assert_eq!(typed("4".into(), Some(&"".into())), "4");
        assert_eq!(typed("four".into(), Some(&2.into())), "four");
    }

    #[test]
    fn reports_the_origin_of_each_value() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("hub.toml");
        std::fs::write(&path, "[bus]\nkind = \"rabbitmq\"\nurl = \"amqp://u:p@h/v\"\n[env]\nBANK_SECRET = \"s\"").unwrap();
        let entries = entries(Some(&path), Some(Path::new("/d"))).unwrap();
        let of = |key: &str| entries.iter().find(|entry| entry.key == key).unwrap();
        assert_eq!((of("bus.url").origin, of("bus.url").value.as_str()), (Origin::File, Some("amqp://u:(hidden)@h/v")));
        assert_eq!((of("env.BANK_SECRET").value.as_str(), of("bus.prefetch").origin), (Some(HIDDEN), Origin::Default));
        assert_eq!((of("hub.data").value.as_str(), of("hub.data").origin), (Some("/d"), Origin::Flag));
        assert!(!serde_json::to_string(&entries).unwrap().contains(":p@"));
    }
}
