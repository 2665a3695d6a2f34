//! Digests of the configuration that a process loaded at startup. A running process keeps what it loaded when files change, and
//! comparing digests detects that. The digests are keyed, so they reveal nothing about the files to a reader of the database.

use std::{collections::BTreeMap, fs, path::Path};

use bus::rabbit::vhost;
pub use db::process::KEYS;
use db::process::{digest, digest_of, hash_of_plans};
use model::china::keyed_hash::KeyedHash;
use settings::{BusKind, Config, keys::Keys};

/// Returns a keyed digest for each part of the configuration, such as `settings` or `adapters`, by part name. Settings that may
/// differ between processes are excluded: servers, secrets, folder paths and logging.
pub fn config_digests(config: &Config, keys: &Keys) -> BTreeMap<String, String> {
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
    let mut digests = BTreeMap::from([("settings".to_owned(), digest(&hash, &settings)), (KEYS.to_owned(), digest_of(keys))]);
    // Of the broker's URL, only the vhost must be the same in all processes.
    if let Some(name) = vhost(&bus.url).filter(|_| bus.kind == BusKind::Rabbitmq) {
        digests.insert("vhosts".to_owned(), digest(&hash, &name));
    }
    for (name, folder) in folders {
        let mut text = String::new();
        append_file_hashes(folder, "", &hash, &mut text);
        digests.insert(name.to_owned(), digest(&hash, &text));
    }
    digests
}

/// Appends a line `<prefix>/<path> <keyed hash>` to `text` for each file under `folder`, recursively and sorted. Skips
/// Markdown, samples and examples, which are for developers, and dot files, which belong to volume mounts.
fn append_file_hashes(folder: &Path, prefix: &str, hash: &KeyedHash, text: &mut String) {
    let Ok(entries) = fs::read_dir(folder) else { return };
    let mut names: Vec<String> = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect();
    names.sort();
    for name in names.iter().filter(|name| !name.starts_with('.') && !matches!(name.as_str(), "samples" | "examples")) {
        let (path, name) = (folder.join(name), format!("{prefix}/{name}"));
        if path.is_dir() {
            append_file_hashes(&path, &name, hash, text);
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
    fn a_changed_partner_changes_only_the_partners_digest() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = Config::load(None, None).unwrap();
        config.paths.partners = dir.path().to_owned();
        let digests = || config_digests(&config, &Keys::dry_run());
        fs::write(dir.path().join("bank.toml"), "valid_to = \"2027-12-31\"").unwrap();
        let before = digests();
        assert_eq!(before, digests());
        fs::write(dir.path().join("bank.toml"), "valid_to = \"2026-12-31\"").unwrap();
        let after = digests();
        let changed: Vec<&str> = before.keys().filter(|part| before[*part] != after[*part]).map(String::as_str).collect();
        assert_eq!(changed, ["partners"]);
    }

    /// The doctor must notice a process that was not restarted and is still on the old vhost.
    #[test]
    fn only_the_vhost_of_the_broker_url_affects_the_digest() {
        let mut config = Config::load(None, None).unwrap();
        config.bus.kind = BusKind::Rabbitmq;
        let mut digests = |url: &str| {
            config.bus.url = url.to_owned();
            config_digests(&config, &Keys::dry_run())
        };
        let first = digests("amqp://hub:secret@a:5672,b:5672/%2f");
        assert_eq!(first, digests("amqps://router:other@b:5671,a:5671/%2F?cacertfile=/etc/ca.pem"));
        assert_eq!(first, digests("amqp://hub:secret@a"));
        assert_ne!(first, digests("amqp://hub:secret@a:5672,b:5672/civilhub"));
        assert_ne!(digests("amqp://a/civilhub"), digests("amqp://a/%2fcivilhub"));
        assert_eq!(digests("amqp://a/civil@hub"), digests("amqp://a/civil%40hub"));
        assert!(!digests("no address").contains_key("vhosts"), "an invalid URL has no vhost digest");
    }
}
