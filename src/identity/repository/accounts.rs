//! The table `person_account`: the beneficiaries and payees of each bank account.

use super::access::{Reader, all, execute_rows};
use db::{Error, Rows, Store, Tx};
use model::event::PersonKey;

result_rows! {
    /// A person who is named with an account, under their current key.
    #[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
    pub(crate) struct AccountPerson {
        account: String,
        person: PersonKey,
        role: String,
    }
}

/// Returns those of `entries`, which are (account, person key, role), that are not stored.
pub(crate) async fn unknown_account_persons(store: &Store, entries: Rows) -> Result<Vec<AccountPerson>, Error> {
    let sql = "SELECT g.account, g.person, g.role FROM (SELECT value ->> 0 AS account, value ->> 1 AS person, value ->> 2 AS role FROM {rows}) g \
         WHERE NOT EXISTS (SELECT 1 FROM person_account a WHERE a.account = g.account AND a.person_key = g.person AND a.role = g.role)";
    store.read(sql, &[entries.into()]).await.map(all)
}

/// Stores `entries`, which are (account, person key, role), unless they exist.
pub(crate) async fn insert_account_persons(tx: &mut Tx, entries: Rows) -> Result<(), Error> {
    let sql = "INSERT INTO person_account (account, person_key, role) SELECT value ->> 0, value ->> 1, value ->> 2 FROM {rows} \
         WHERE true ON CONFLICT DO NOTHING";
    execute_rows(tx, sql, entries, &[]).await
}

/// Returns the persons of those `accounts` that have at most `limit` entries.
pub(crate) async fn persons_of_accounts(reader: Reader<'_>, accounts: Rows, limit: i64) -> Result<Vec<AccountPerson>, Error> {
    let sql = "WITH n AS MATERIALIZED (SELECT g.account FROM (SELECT value ->> 0 AS account FROM {rows}) g \
         WHERE (SELECT 1 FROM person_account c WHERE c.account = g.account LIMIT 1 OFFSET $2) IS NULL) \
         SELECT DISTINCT a.account, COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = a.person_key), a.person_key), a.role \
         FROM n CROSS JOIN person_account a WHERE a.account = n.account";
    reader.read(sql, &[accounts.into(), limit.into()]).await.map(all)
}

/// Returns the entries of the persons with these keys.
pub(crate) async fn accounts_of_persons(store: &Store, keys: Rows) -> Result<Vec<AccountPerson>, Error> {
    let sql = "SELECT a.account, a.person_key, a.role FROM {rows} CROSS JOIN person_account a WHERE a.person_key = value ->> 0";
    store.read(sql, &[keys.into()]).await.map(all)
}
