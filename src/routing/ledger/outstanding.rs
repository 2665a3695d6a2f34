//! Counts the outstanding deliveries per receiver. Dispatching increments the count and settling decrements it. A queue that
//! was purged or restored from a backup is detected because it holds fewer messages.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use db::{Arg, Error, Store, Tx};

/// Adds to receivers' outstanding counts, in the transaction that counts the same deliveries for reconciliation.
///
/// # Errors
/// The database failed.
pub async fn add<S: AsRef<str> + Sync>(tx: &mut Tx, changes: &[(S, i64)]) -> Result<(), Error> {
    let mut sums: BTreeMap<&str, i64> = BTreeMap::new();
    for (subscription, messages) in changes {
        *sums.entry(subscription.as_ref()).or_default() += messages;
    }
    sums.retain(|_, messages| *messages != 0);
    if sums.is_empty() {
        return Ok(());
    }
    let rows: Value = sums.iter().map(|(subscription, messages)| json!([subscription, messages])).collect();
    let sql = "INSERT INTO owed (subscription, messages) SELECT value ->> 0, CAST(value ->> 1 AS BIGINT) FROM {rows}";
    tx.put(sql, [(&rows).into()]).await
}

/// Merges each receiver's rows into one.
///
/// Negative totals of `quiet` receivers, which have nothing in flight, are reset. They come from deliveries sent before
/// counting began, and would hide lost ones.
///
/// # Errors
/// The database failed.
pub async fn merge_rows(store: &Store, quiet: &[&String]) -> Result<(), Error> {
    let quiet = Arg::rows(quiet);
    let mut tx = store.begin().await?;
    let rows = tx.read("DELETE FROM owed RETURNING subscription, messages", &[]).await?;
    let rows: Vec<(String, i64)> = rows.iter().map(|row| (row.text(0), row.int(1))).collect();
    add(&mut tx, &rows).await?;
    tx.execute("DELETE FROM owed WHERE messages < 0 AND subscription IN (SELECT value ->> 0 FROM {rows})", &[quiet]).await?;
    tx.commit().await
}

/// Returns the receivers with outstanding deliveries.
///
/// # Errors
/// The database failed.
pub async fn receivers(store: &Store) -> Result<Vec<String>, Error> {
    let rows = store.read("SELECT subscription FROM owed GROUP BY subscription HAVING SUM(messages) > 0", &[]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// Returns whether there are more open records than outstanding deliveries, which means that an older release sent some
/// without counting them.
///
/// # Errors
/// The database failed.
pub async fn some_are_uncounted(store: &Store) -> Result<bool, Error> {
    let sql = "SELECT (SELECT COALESCE(CAST(SUM(records) AS BIGINT), 0) FROM tally WHERE what = 'open'), \
               (SELECT COALESCE(CAST(SUM(total) AS BIGINT), 0) FROM (SELECT SUM(messages) AS total FROM owed GROUP BY subscription) AS sums \
               WHERE total > 0)";
    Ok(store.read(sql, &[]).await?.first().is_some_and(|row| row.int(0) > row.int(1)))
}
