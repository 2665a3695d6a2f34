//! Checks that the key file exists, is not world-accessible, is valid, and matches the database.

use std::{os::unix::fs::PermissionsExt, path::Path};

use super::{Category::Keys, Check, Finding, history::query_database};
use control::reseal::NOT_ROTATED;
use errors::Code;
use identity::index::{IdentityKeys, keys::WRONG_KEY};
use settings::{BusKind, Config, keys};

/// The key file is missing.
pub const NO_KEYS: Code = Code::new(8241);
/// The key file can be read by everyone on the machine.
pub const OPEN_KEYS: Code = Code::new(8242);

pub(super) fn check(config: &Config, pre: bool) -> Check {
    let (path, given) = (config.key_file(), !config.keys.file.as_os_str().is_empty());
    let shared = config.bus.kind == BusKind::Rabbitmq;
    Check::local(Keys, "the key file", move || inspect(&path, given, shared, pre))
}

/// Returns the check that the keys match the database. An unreadable key file is reported by another check.
pub(super) fn matches_database(config: &Config) -> Check {
    let (path, url) = (config.key_file(), config.store_url());
    Check::with_database(Keys, "the keys of the store", async move {
        let Ok(keys) = keys::Keys::load(&path) else { return Ok(Vec::new()) };
        let keys = IdentityKeys::of(&keys);
        match query_database(&url, |store| async move { keys.verify_against(&store).await }).await {
            Err(db::Error::Unfit(fault)) if fault.code == WRONG_KEY => Ok(vec![Finding::fault(Keys, &fault)]),
            fits => fits.map(|()| Vec::new()),
        }
    })
}

fn inspect(path: &Path, given: bool, shared: bool, pre: bool) -> Finding {
    let shown = path.display();
    let Ok(meta) = path.metadata() else { return missing(path, given, shared, pre) };
    if meta.permissions().mode() & 0o007 != 0 {
        let message =
            format!("everyone on the machine can use the key file `{shown}` (mode {:o})", meta.permissions().mode() & 0o777);
        return Finding::fail(
            Keys,
            OPEN_KEYS,
            message,
            format!("chmod 600 {shown}; who read it could open sealed data: consider new keys"),
        );
    }
    match keys::Keys::load(path) {
        Ok(keys) if keys.before.is_some() => Finding::warn(
            Keys,
            NOT_ROTATED,
            format!("the change of the keys in `{shown}` is not finished: those before still open the store and sign its ledger"),
            "start all processes again, then `civilhub keys rotate --finish`",
        ),
        Ok(_) => Finding::ok(Keys, format!("`{shown}` holds keys of a hub")),
        Err(fault) => Finding::fault(Keys, &fault),
    }
}

fn missing(path: &Path, given: bool, shared: bool, pre: bool) -> Finding {
    let message = format!("there is no key file `{}`", path.display());
    if !pre || given {
        let hint = "restore it from its copy, or mount it: a fresh one cannot open what is already sealed. A hub that has never run makes its own";
        return Finding::fail(Keys, NO_KEYS, message, hint);
    }
    if shared {
        let hint = "several processes must share one: make it once (the first start does) and mount it with `keys.file`";
        return Finding::warn(Keys, NO_KEYS, message, hint);
    }
    Finding::ok(Keys, format!("{message}; the first start makes it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_that_is_not_finished_is_told() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.toml");
        let old = keys::Keys::load_or_create(&path).unwrap();
        assert_ne!(inspect(&path, false, false, false).code, NOT_ROTATED);
        old.next().unwrap().replace(&path).unwrap();
        assert_eq!(inspect(&path, false, false, false).code, NOT_ROTATED);
    }

    /// A store that had moved, was damaged or could not be written to was told a second time, as a fault of the keys.
    #[tokio::test]
    async fn a_store_that_does_not_open_is_no_fault_of_the_keys() {
        let dir = tempfile::tempdir().unwrap();
        let config = Config::load(None, Some(dir.path())).unwrap();
        keys::Keys::load_or_create(&config.key_file()).unwrap();
        for file in ["hub.db", "hub.db.moved"] {
            std::fs::write(dir.path().join(file), "").unwrap();
        }
        let found = matches_database(&config).run().await.findings;
        assert!(found.len() == 1 && found[0].code == crate::CHECK_INCOMPLETE, "{found:?}");
    }
}
