//! Who came in, went out or was refused, for the audit log. It has a chain of its own: the page reads the newest rows of each, and
//! logins would push looks and decisions out of them.

use serde_json::json;

use base::{clock, config::keys::Keys, error::Fault};
use store::{
    Store,
    ledger::{Entry, Kind, chain},
};

pub(super) const CHAIN: &str = "login";
/// The system that rows about accounts and logins are of.
pub(super) const SYSTEM: &str = "console";
/// Refusals of one account that are written on one day, and of all who have none: anybody can cause them, and the ledger is for ever.
const MOST_REFUSED: i64 = 20;

/// How a session began or ended.
pub(super) const ENTERED: &str = "entered";
pub(super) const BY_PROVIDER: &str = "entered-by-provider";
pub(super) const LEFT: &str = "left";
/// Why there is none: password or code were wrong; for the fifth time; the account is locked or closed; there is no such account; the
/// provider's token was not accepted, or gave no account.
pub(super) const WRONG: &str = "wrong";
pub(super) const LOCKED: &str = "locked";
pub(super) const BARRED: &str = "barred";
pub(super) const UNKNOWN: &str = "unknown";
pub(super) const NOT_ACCEPTED: &str = "not-accepted";

/// Writes down that a session has begun or ended.
pub(super) async fn note(store: &Store, keys: &Keys, name: &str, outcome: &str) -> Result<(), Fault> {
    let day = clock::iso_date(clock::today());
    write(store, keys, entry(format!("login {day}"), day, name, outcome)).await.map_err(|error| error.fault())
}

/// Writes down a refusal. `name` is that of an account, or empty: what else is typed there is often a password.
pub(super) async fn refused(store: &Store, keys: &Keys, name: &str, outcome: &str) -> Result<(), Fault> {
    refused_on(store, keys, clock::iso_date(clock::today()), (name, outcome)).await.map_err(|error| error.fault())
}

async fn refused_on(store: &Store, keys: &Keys, day: String, (name, outcome): (&str, &str)) -> Result<(), store::Error> {
    let id = format!("refused {day} {name}");
    let rows = store.read("SELECT COUNT(*) FROM ledger WHERE event_id = $1", &[id.as_str().into()]).await?;
    let before = rows.first().map_or(0, |row| row.int(0));
    if before >= MOST_REFUSED {
        return Ok(());
    }
    let mut row = entry(id, day, name, outcome);
    if before + 1 == MOST_REFUSED {
        row.body["last"] = true.into();
    }
    write(store, keys, row).await
}

fn entry(event_id: String, bookdate: String, name: &str, outcome: &str) -> Entry {
    let body = json!({ "by": name, "outcome": outcome });
    Entry { kind: Kind::Login, event_id, system: SYSTEM.to_owned(), bookdate, dataset: "account".to_owned(), body }
}

async fn write(store: &Store, keys: &Keys, entry: Entry) -> Result<(), store::Error> {
    let mut tx = store.begin().await?;
    chain::note(&keys.ledger, &mut tx, CHAIN, &[entry]).await?;
    tx.commit().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn strangers_fill_so_many_rows_a_day_and_hide_no_other_account() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        for _ in 0..=MOST_REFUSED {
            refused_on(&store, &keys, "2017-07-03".to_owned(), ("", UNKNOWN)).await.unwrap();
        }
        refused_on(&store, &keys, "2017-07-03".to_owned(), ("li.wei", WRONG)).await.unwrap();
        refused_on(&store, &keys, "2017-07-04".to_owned(), ("", UNKNOWN)).await.unwrap();
        let rows = store.read("SELECT body FROM ledger ORDER BY seq", &[]).await.unwrap();
        assert_eq!((rows.len(), rows.iter().position(|row| row.str(0).contains("last"))), (22, Some(19)));
    }
}
