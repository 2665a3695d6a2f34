//! Audit log entries for logins, logouts and rejected logins. They have their own hash chain. The audit page shows the newest
//! rows of each chain, and logins would otherwise crowd out data accesses and decisions.

use serde_json::json;

use db::Store;
use errors::Fault;
use ledger::{Entry, Kind, chain};
use model::clock;
use settings::keys::Keys;

pub(super) const CHAIN: &str = "login";
/// The `system` value of ledger entries about accounts and logins.
pub(super) const SYSTEM: &str = "console";
/// Maximum number of rejected logins logged per account and day. All unknown names share one quota. Anyone can cause these
/// entries, and the ledger is never pruned.
const MAX_REJECTIONS_PER_DAY: i64 = 20;

/// Outcomes that record how a session began or ended.
pub(super) const ENTERED: &str = "entered";
pub(super) const BY_PROVIDER: &str = "entered-by-provider";
pub(super) const LOGGED_OUT: &str = "left";
/// Outcomes of a rejected login:
/// - `WRONG`: the password or code was wrong.
/// - `LOCKED`: it was wrong for the fifth time, which locked the account.
/// - `BARRED`: the account was already locked or disabled.
/// - `UNKNOWN`: the account does not exist.
/// - `NOT_ACCEPTED`: the OIDC token was rejected or mapped to no account.
pub(super) const WRONG: &str = "wrong";
pub(super) const LOCKED: &str = "locked";
pub(super) const BARRED: &str = "barred";
pub(super) const UNKNOWN: &str = "unknown";
pub(super) const NOT_ACCEPTED: &str = "not-accepted";

/// Writes a login or logout to the audit log.
pub(super) async fn record_session(store: &Store, keys: &Keys, name: &str, outcome: &str) -> Result<(), Fault> {
    let day = clock::iso_date(clock::today());
    write(store, keys, entry(format!("login {day}"), day, name, outcome)).await.map_err(|error| error.fault())
}

/// Writes a rejected login to the audit log. `name` must be an existing account's name or empty, because other input in the
/// name field is often a password.
pub(super) async fn record_rejection(store: &Store, keys: &Keys, name: &str, outcome: &str) -> Result<(), Fault> {
    record_rejection_on(store, keys, clock::iso_date(clock::today()), name, outcome).await.map_err(|error| error.fault())
}

async fn record_rejection_on(store: &Store, keys: &Keys, day: String, name: &str, outcome: &str) -> Result<(), db::Error> {
    let id = format!("refused {day} {name}");
    let count = ledger::repository::chains::count_entries_of_event(store, &id).await?;
    if count >= MAX_REJECTIONS_PER_DAY {
        return Ok(());
    }
    let mut row = entry(id, day, name, outcome);
    if count + 1 == MAX_REJECTIONS_PER_DAY {
        row.body["last"] = true.into();
    }
    write(store, keys, row).await
}

fn entry(event_id: String, bookdate: String, name: &str, outcome: &str) -> Entry {
    let body = json!({ "by": name, "outcome": outcome });
    Entry { kind: Kind::Login, event_id, system: SYSTEM.to_owned(), bookdate, dataset: "account".to_owned(), body }
}

async fn write(store: &Store, keys: &Keys, entry: Entry) -> Result<(), db::Error> {
    let mut tx = store.begin().await?;
    chain::append_shared(&keys.ledger, &mut tx, CHAIN, &[entry]).await?;
    tx.commit().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn rejected_logins_are_capped_per_account_and_day() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        for _ in 0..=MAX_REJECTIONS_PER_DAY {
            record_rejection_on(&store, &keys, "2017-07-03".to_owned(), "", UNKNOWN).await.unwrap();
        }
        record_rejection_on(&store, &keys, "2017-07-03".to_owned(), "li.wei", WRONG).await.unwrap();
        record_rejection_on(&store, &keys, "2017-07-04".to_owned(), "", UNKNOWN).await.unwrap();
        let rows = store.read("SELECT body FROM ledger ORDER BY seq", &[]).await.unwrap();
        assert_eq!((rows.len(), rows.iter().position(|row| row.str(0).contains("last"))), (22, Some(19)));
    }
}
