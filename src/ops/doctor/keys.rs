//! Checks that the key file exists, is not world-accessible, is valid, and matches the database.

use std::{os::unix::fs::PermissionsExt, path::Path};

use super::{Category::Keys, Check, Finding, history::query_database};
use control::reseal::NOT_ROTATED;
use errors::Code;
use identity::index::{IdentityKeys, keys::WRONG_KEY};
use settings::{BusKind, Config, Suite, keys};

/// The key file is missing.
pub const NO_KEYS: Code = Code::new(8241);
/// The key file can be read by everyone on the machine.
pub const OPEN_KEYS: Code = Code::new(8242);

pub(super) fn check(config: &Config, pre: bool) -> Check {
    let (path, is_configured) = (config.key_file(), !config.keys.file.as_os_str().is_empty());
    let shared = config.bus.kind == BusKind::Rabbitmq;
    let suite = config.keys.suite;
    Check::local(Keys, "the key file", move || inspect(&path, suite, is_configured, shared, pre))
}

/// Returns the check that the key file holds the keys with which the database was written. An unreadable key file is reported
/// by another check.
pub(super) fn matches_database(config: &Config) -> Check {
    let (path, url) = (config.key_file(), config.store_url());
    Check::with_database(Keys, "the database's keys", async move {
        let Ok(keys) = keys::Keys::load(&path) else { return Ok(Vec::new()) };
        let keys = IdentityKeys::of(&keys);
        match query_database(&url, |store| async move { keys.verify_against(&store).await }).await {
            Err(db::Error::Incompatible(fault)) if fault.code == WRONG_KEY => Ok(vec![Finding::fault(Keys, &fault)]),
            fits => fits.map(|()| Vec::new()),
        }
    })
}

fn inspect(path: &Path, suite: Suite, is_configured: bool, shared: bool, pre: bool) -> Finding {
    let shown = path.display();
    let Ok(meta) = path.metadata() else { return missing(path, is_configured, shared, pre) };
    if meta.permissions().mode() & 0o007 != 0 {
        let message = format!(
            "every user on this machine can access the key file `{shown}` (mode {:o})",
            meta.permissions().mode() & 0o777
        );
        return Finding::fail(
            Keys,
            OPEN_KEYS,
            message,
            format!("chmod 600 {shown}. Anyone who has read it can decrypt stored data, so consider rotating the keys"),
        );
    }
    match keys::Keys::load(path) {
        Ok(keys) if keys.previous.is_some() => Finding::warn(
            Keys,
            NOT_ROTATED,
            format!("the key rotation in `{shown}` is not finished: the old keys still decrypt the database and sign its ledger"),
            "restart all processes, then run `civilhub keys rotate --finish`",
        ),
        Ok(keys) if (suite, keys.encryption.suite()) == (Suite::Sm4, Suite::Aes) => Finding::warn(
            Keys,
            NOT_ROTATED,
            format!("`keys.suite` is sm4, but `{shown}` has an AES key"),
            "the setting applies only to a new key file: run `civilhub keys rotate --suite sm4`",
        ),
        Ok(keys) => {
            let wrapping = if keys.wrapping.is_some() { ", wrapped by a PKCS#11 device" } else { "" };
            Finding::ok(Keys, format!("`{shown}` contains valid keys ({}{wrapping})", keys.encryption.suite()))
        }
        Err(fault) => Finding::fault(Keys, &fault),
    }
}

fn missing(path: &Path, is_configured: bool, shared: bool, pre: bool) -> Finding {
    let message = format!("there is no key file `{}`", path.display());
    if !pre || is_configured {
        let hint = "restore it from a backup, or mount it: new keys cannot decrypt existing data. A hub that has never run \
             creates its own";
        return Finding::fail(Keys, NO_KEYS, message, hint);
    }
    if shared {
        let hint = "all processes must share one key file: create it once (the first start does) and mount it with `keys.file`";
        return Finding::warn(Keys, NO_KEYS, message, hint);
    }
    Finding::ok(Keys, format!("{message} yet, and the first start creates it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_an_unfinished_key_rotation() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.toml");
        let old = keys::Keys::load_or_create(&path, Suite::Aes).unwrap();
        assert_ne!(inspect(&path, Suite::Aes, false, false, false).code, NOT_ROTATED);
        old.next().unwrap().replace(&path).unwrap();
        assert_eq!(inspect(&path, Suite::Aes, false, false, false).code, NOT_ROTATED);
    }

    /// A moved, damaged or read-only database is reported by the database check.
    #[tokio::test]
    async fn a_database_that_does_not_open_is_not_a_key_error() {
        let dir = tempfile::tempdir().unwrap();
        let config = Config::load(None, Some(dir.path())).unwrap();
        keys::Keys::load_or_create(&config.key_file(), Suite::Aes).unwrap();
        for file in ["hub.db", "hub.db.moved"] {
            std::fs::write(dir.path().join(file), "").unwrap();
        }
        let found = matches_database(&config).run().await.findings;
        assert!(found.len() == 1 && found[0].code == crate::CHECK_INCOMPLETE, "{found:?}");
    }
}
