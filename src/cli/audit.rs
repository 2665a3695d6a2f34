//! Audit log entries written by CLI commands.

use serde_json::json;

use super::{control::user, output};
use db::Store;
use errors::Fault;
use identity::index::IdentityKeys;
use ledger::{Entry, Kind, chain};
use model::clock;
use settings::{Config, keys::Keys};
use telemetry::log::redact_numbers;

/// A description of the unmasked data that a command is about to show.
pub(super) struct DataAccess<'a> {
    /// The kind of data, named as in the console, such as `citizen`.
    pub(super) kind: &'a str,
    /// Person keys, or the name of a report, event or queue. Each gets its own audit log entry.
    pub(super) subjects: &'a [&'a str],
    pub(super) system: &'a str,
    pub(super) dataset: &'a str,
    pub(super) reason: &'a str,
}

/// Logs that the current OS user views unmasked personal data, with one audit log entry per ID in `access.subjects`. The
/// entries use the same hash chain and format as the console's. Callers must show nothing unless this succeeds.
pub(super) async fn record_access(store: &Store, keys: &Keys, access: &DataAccess<'_>) -> Result<(), Fault> {
    let body = json!({ "what": access.kind, "by": user(), "role": "command", "reason": redact_numbers(access.reason) });
    let entry = |subject: &&str| Entry {
        kind: Kind::Seen,
        event_id: (*subject).to_owned(),
        system: access.system.to_owned(),
        bookdate: clock::iso_date(clock::today()),
        dataset: access.dataset.to_owned(),
        body: body.clone(),
    };
    let entries: Vec<Entry> = access.subjects.iter().map(entry).collect();
    let mut tx = store.begin().await.map_err(|error| error.fault())?;
    Box::pin(chain::append_shared(&keys.ledger, &mut tx, "console", &entries)).await.map_err(|error| error.fault())?;
    tx.commit().await.map_err(|error| error.fault())
}

/// Prefixes a reason with the user name, as the console does. A blank reason stays blank, so that decisions that require a
/// reason still reject it.
pub(super) fn with_user(reason: &str) -> String {
    if reason.trim().is_empty() { reason.to_owned() } else { format!("{}: {reason}", user()) }
}

/// Loads the hub's keys for a command that needs them only to sign its audit log entry. Returns `None` if the key file is
/// unreadable or belongs to another database, because such a command also works without keys.
pub(super) async fn keys(config: &Config, store: &Store) -> Result<Option<Keys>, Fault> {
    let Ok(keys) = Keys::load(&config.key_file()) else { return Ok(None) };
    let verified = IdentityKeys::of(&keys).verify_against(store).await;
    match verified {
        Ok(()) => Ok(Some(keys)),
        Err(db::Error::Incompatible(_)) => Ok(None),
        Err(error) => Err(error.fault()),
    }
}

/// Prints a warning that the audit log does not record the command's change, if `keys` is `None` because no signing keys could
/// be loaded.
pub(super) fn warn_if_unaudited(keys: Option<&Keys>) {
    if keys.is_none() {
        output::print_stderr(format_args!(
            "warning: the key file is unreadable or belongs to another hub, so the ledger does not record who made this change"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn access_is_logged_per_person_with_numbers_redacted() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let access =
            DataAccess { kind: "review", subjects: &["a", "b"], system: "s", dataset: "person", reason: "13800001111 asked" };
        record_access(&store, &Keys::dry_run(), &access).await.unwrap();
        let sql = "SELECT event_id, body FROM ledger WHERE chain = 'console' AND kind = 'seen' ORDER BY seq";
        let rows = store.read(sql, &[]).await.unwrap();
        assert_eq!(rows.iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["a", "b"]);
        assert!(rows[0].str(1).contains("*** asked"));
    }
}
