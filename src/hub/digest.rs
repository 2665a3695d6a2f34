//! Digests of what a process has read at its start. Files change beside a process that runs, and it goes on with what it has
//! read: a digest tells the two apart. It is keyed, and tells nothing of the files to who reads the store.

use std::{collections::BTreeMap, fs, path::Path};

use base::{
    config::{Config, keys::Keys},
    domain::keyed_hash::KeyedHash,
};
pub use store::process::KEYS;
use store::process::{digest, digest_of, hash_of_plans};

/// Parts of the configuration with their digests. Left out is what may differ from process to process: addresses, secrets,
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
            let content = base::written::bytes(&path).unwrap_or_default();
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
}
