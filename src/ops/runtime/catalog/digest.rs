//! Digests of what a process has read at its start. Files change beside a process that runs, and it goes on with what it has
//! read: a digest tells the two apart. It is keyed, and tells nothing of the files to who reads the store.

use std::{collections::BTreeMap, fs, path::Path};

use bus::rabbit::vhost;
pub use db::process::KEYS;
use db::process::{digest, digest_of, hash_of_plans};
use model::china::keyed_hash::KeyedHash;
use settings::{BusKind, Config, keys::Keys};

/// Parts of the configuration with their digests. Left out is what may differ from process to process: servers, secrets,
/// folders, logs.
pub fn plans(config: &Config, keys: &Keys) -> BTreeMap<String, String> {
    let hash = hash_of_plans(keys);
    let (bus, paths) = (&config.bus, &config.paths);
    let settings = format!(
        "{:?} {:?} {} {} {:?} {:?}",
        config.hub.roles, bus.kind, bus.prefix, bus.partitions, config.router, config.exchange
    );
    let folders = [
        ("adapters", &paths.adapters),
        ("schemas", &paths.schemas),
        ("partners", &paths.partners),
        ("policies", &paths.policies),
        ("rules", &paths.rules),
        ("workdays", &paths.workdays),
    ];
    let mut plans = BTreeMap::from([("settings".to_owned(), digest(&hash, &settings)), (KEYS.to_owned(), digest_of(keys))]);
    // A part of its own: a process of an earlier version has none, and is not told for that.
    if let Some(name) = vhost(&bus.url).filter(|_| bus.kind == BusKind::Rabbitmq) {
        plans.insert("vhosts".to_owned(), digest(&hash, &name));
    }
    for (name, folder) in folders {
        let mut text = String::new();
        files(folder, "", &hash, &mut text);
        plans.insert(name.to_owned(), digest(&hash, &text));
    }
    plans
}

/// Adds a line for each file that a hub reads: samples and examples are for developers, names with a dot for volumes.
fn files(folder: &Path, below: &str, hash: &KeyedHash, text: &mut String) {
    let Ok(entries) = fs::read_dir(folder) else { return };
    let mut names: Vec<String> = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect();
    names.sort();
    for name in names.iter().filter(|name| !name.starts_with('.') && !matches!(name.as_str(), "samples" | "examples")) {
        let (path, name) = (folder.join(name), format!("{below}/{name}"));
        if path.is_dir() {
            files(&path, &name, hash, text);
        } else if !name.ends_with(".md") {
            let content = files::text_file::bytes(&path).unwrap_or_default();
            text.push_str(&format!("{name} {}\n", hash.hex(&String::from_utf8_lossy(&content))));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_partner_changes_the_digest_of_partners_alone() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = Config::load(None, None).unwrap();
        config.paths.partners = dir.path().to_owned();
        let look = || plans(&config, &Keys::dry_run());
        fs::write(dir.path().join("bank.toml"), "valid_to = \"2027-12-31\"").unwrap();
        let before = look();
        assert_eq!(before, look());
        fs::write(dir.path().join("bank.toml"), "valid_to = \"2026-12-31\"").unwrap();
        let after = look();
        let changed: Vec<&str> = before.keys().filter(|part| before[*part] != after[*part]).map(String::as_str).collect();
        assert_eq!(changed, ["partners"]);
    }

    /// A role that was not restarted stayed on the former vhost: nothing was delivered, and the doctor found all well.
    #[test]
    fn of_the_address_of_the_broker_only_the_vhost_counts() {
        let mut config = Config::load(None, None).unwrap();
        config.bus.kind = BusKind::Rabbitmq;
        let mut look = |address: &str| {
            config.bus.url = address.to_owned();
            plans(&config, &Keys::dry_run())
        };
        let first = look("amqp://hub:secret@a:5672,b:5672/%2f");
        assert_eq!(first, look("amqps://router:other@b:5671,a:5671/%2F?cacertfile=/etc/ca.pem"));
        assert_eq!(first, look("amqp://hub:secret@a"));
        assert_ne!(first, look("amqp://hub:secret@a:5672,b:5672/civilhub"));
        assert_ne!(look("amqp://a/civilhub"), look("amqp://a/%2fcivilhub"));
        assert_eq!(look("amqp://a/civil@hub"), look("amqp://a/civil%40hub"));
        assert!(!look("no address").contains_key("vhosts"), "that is no fault of a process");
    }
}
