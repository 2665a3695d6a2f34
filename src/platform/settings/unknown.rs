//! Reports all unknown configuration keys at once, each with the closest known name.

use std::path::Path;

use config::{Value, ValueKind};

use super::{BAD_CONFIG, DEFAULTS};
use errors::Fault;

/// The sections whose keys the user names.
const OPEN_SECTIONS: [&str; 2] = ["env", "notifications"];

/// Returns an error for each section or key of the merged configuration that the default configuration does not have,
/// suggesting the closest known name. Keys in [`OPEN_SECTIONS`] are not checked.
pub(super) fn faults(merged: &config::Config, file: Option<&Path>) -> Vec<Fault> {
    let known: toml::Table = toml::from_str(DEFAULTS).unwrap_or_default();
    let mut faults = Vec::new();
    for (section, value) in sections(merged) {
        let Some(table) = known.get(&section).and_then(toml::Value::as_table) else {
            faults.push(fault(&section, known.keys(), file));
            continue;
        };
        if let (ValueKind::Table(keys), false) = (&value.kind, OPEN_SECTIONS.contains(&section.as_str())) {
            let unknown = keys.keys().filter(|key| !table.contains_key(*key));
            faults.extend(
                unknown.map(|key| fault(&format!("{section}.{key}"), table.keys().map(|k| format!("{section}.{k}")), file)),
            );
        }
    }
    faults
}

/// Removes unknown sections and keys from `values`.
pub(super) fn remove_unknown(mut values: Value) -> Value {
    let known: toml::Table = toml::from_str(DEFAULTS).unwrap_or_default();
    if let ValueKind::Table(sections) = &mut values.kind {
        sections.retain(|section, _| known.contains_key(section));
        for (section, value) in sections.iter_mut().filter(|(section, _)| !OPEN_SECTIONS.contains(&section.as_str())) {
            if let (ValueKind::Table(keys), Some(table)) = (&mut value.kind, known.get(section).and_then(toml::Value::as_table)) {
                keys.retain(|key, _| table.contains_key(key));
            }
        }
    }
    values
}

fn sections(merged: &config::Config) -> Vec<(String, Value)> {
    match merged.cache.clone().kind {
        ValueKind::Table(table) => {
            let mut sections: Vec<_> = table.into_iter().collect();
            sections.sort_by(|a, b| a.0.cmp(&b.0));
            sections
        }
        _ => Vec::new(),
    }
}

fn fault(key: &str, known: impl Iterator<Item = impl AsRef<str>>, file: Option<&Path>) -> Fault {
    let fault = Fault::new(BAD_CONFIG, format!("unknown key `{key}`")).suggest_closest(
        key,
        known,
        "config/civilhub.toml lists every key",
    );
    match file {
        Some(path) => fault.in_file(path.display().to_string()),
        None => fault,
    }
}
