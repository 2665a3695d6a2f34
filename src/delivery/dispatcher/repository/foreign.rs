//! Statements on other crates' tables.

use db::{Arg, Error, Store, Tx};
use rustc_hash::FxHashSet;

pub(crate) async fn insert_receipts(tx: &mut Tx, rows: Arg, subscription: &str, at: i64) -> Result<(), Error> {
    let sql = "INSERT INTO receipt (delivery_id, subscription, at, receipt) SELECT value ->> 0, $2, $3, value ->> 1 FROM {rows}";
    tx.put(sql, [rows, subscription.into(), at.into()]).await
}

pub(crate) async fn with_code(store: &Store, ids: String, code: &str) -> Result<FxHashSet<String>, Error> {
    let rows = store.read("SELECT id, faults FROM dead WHERE id IN (SELECT value ->> 0 FROM {rows})", &[ids.into()]).await?;
    Ok(rows.iter().filter(|row| row.str(1).contains(code)).map(|row| row.text(0)).collect())
}
