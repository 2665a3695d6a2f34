//! What is still open of a record: the counts behind the books. Router and lanes add to them in whatever order they come.
//!
//! Everybody takes the rows in the order of their occurrences: lanes and router that count the same records at once would else wait for
//! one another until PostgreSQL ends one of them.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{Arg, Error, Tx};
use base::envelope::Event;

/// What is added to the counts of a record: open and parked deliveries.
pub type Change<'a, R = Value> = (&'a Event<R>, (i64, i64));

/// Adds to the counts of open and parked deliveries, once for a transaction. The router may not have counted the record yet,
/// since it publishes before it commits: the row is then made here, and the router adds its own numbers to it.
pub async fn add<R: Sync>(tx: &mut Tx, changes: &[Change<'_, R>]) -> Result<(), Error> {
    // In order, and each record once: a statement may not touch a row twice.
    let mut sums: BTreeMap<&str, (&Event<R>, i64, i64)> = BTreeMap::new();
    for (event, (open, parked)) in changes {
        let sum = sums.entry(event.occurrence.as_str()).or_insert((event, 0, 0));
        (sum.1, sum.2) = (sum.1 + open, sum.2 + parked);
    }
    if sums.is_empty() {
        return Ok(());
    }
    let rows =
        sums.into_iter().map(|(occurrence, (event, open, parked))| (occurrence, event.account(), &event.bookdate, open, parked));
    let rows = Arg::rows(rows);
    tx.put(
        "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) \
         SELECT value ->> 0, value ->> 1, value ->> 2, 'early', CAST(value ->> 3 AS BIGINT), CAST(value ->> 4 AS BIGINT) FROM {rows} WHERE true \
         ON CONFLICT (occurrence) DO UPDATE SET open = arrival.open + excluded.open, parked = arrival.parked + excluded.parked",
        [rows],
    )
    .await
}
