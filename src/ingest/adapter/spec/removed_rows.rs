//! Polling a table never shows a removed row, so every table is a full load unless its adapter opts out.

use toml::Value;

use super::ObjectSpec;

/// Sets `load = "full"` on each object of an SQL source that has no `load`. `load = "delta"` opts out.
pub(super) fn default_to_full_load(objects: &mut [ObjectSpec]) {
    let is_delta = |object: &ObjectSpec| object.options.get("load").and_then(Value::as_str) == Some("delta");
    for index in 0..objects.len() {
        if objects[index].options.contains_key("load") {
            continue;
        }
        // A row that moves from a table to its archive is not removed, so the tables of one dataset share their keys.
        let shares_dataset = |other: &&ObjectSpec| other.datasets.iter().any(|dataset| objects[index].datasets.contains(dataset));
        let sibling = objects.iter().filter(|other| other.options.contains_key("load") && !is_delta(other)).find(shares_dataset);
        let keys = sibling.map(|other| other.options.get("keys").cloned().unwrap_or_else(|| other.name.as_str().into()));
        let options = &mut objects[index].options;
        options.insert("load".to_owned(), "full".into());
        if let Some(keys) = keys {
            options.entry("keys").or_insert(keys);
        }
    }
    for object in objects.iter_mut().filter(|object| is_delta(object)) {
        object.options.retain(|name, _| !["load", "keys", "max_drop"].contains(&name));
    }
}
