//! How many deliveries each receiver is still to get. Who sends one adds it, who ends one takes it off. So a queue that was purged, or
//! came back from an older copy, is found out: it holds fewer.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::{Arg, Error, Store, Tx};

/// Adds to what receivers are still to get; part of the transaction that counts the same deliveries in the books.
///
/// # Errors
/// The store failed.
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

/// Makes one row of those of each receiver. Who is `quiet`, with nothing on its way, is not owed less than nothing: deliveries from before they
/// were counted leave such a number, behind which as many lost ones would hide.
///
/// # Errors
/// The store failed.
pub async fn sum_up(store: &Store, quiet: &[&String]) -> Result<(), Error> {
    let quiet = Arg::rows(quiet);
    let mut tx = store.begin().await?;
    let rows = tx.read("DELETE FROM owed RETURNING subscription, messages", &[]).await?;
    let rows: Vec<(String, i64)> = rows.iter().map(|row| (row.text(0), row.int(1))).collect();
    add(&mut tx, &rows).await?;
    tx.execute("DELETE FROM owed WHERE messages < 0 AND subscription IN (SELECT value ->> 0 FROM {rows})", &[quiet]).await?;
    tx.commit().await
}

/// Who is still to get something.
///
/// # Errors
/// The store failed.
pub async fn receivers(store: &Store) -> Result<Vec<String>, Error> {
    let rows = store.read("SELECT subscription FROM owed GROUP BY subscription HAVING SUM(messages) > 0", &[]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// Whether more records are open than deliveries are owed: then some were sent by a version that did not count them.
///
/// # Errors
/// The store failed.
pub async fn some_are_uncounted(store: &Store) -> Result<bool, Error> {
    let sql = "SELECT (SELECT COALESCE(CAST(SUM(records) AS BIGINT), 0) FROM tally WHERE what = 'open'), \
               (SELECT COALESCE(CAST(SUM(total) AS BIGINT), 0) FROM (SELECT SUM(messages) AS total FROM owed GROUP BY subscription) AS sums \
               WHERE total > 0)";
    Ok(store.read(sql, &[]).await?.first().is_some_and(|row| row.int(0) > row.int(1)))
}
