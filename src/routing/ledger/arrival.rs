//! The per-record counters of open and parked deliveries, on which reconciliation is based. The router and the lanes update
//! them in any order.
//!
//! All writers lock the rows in the order of their occurrences, to avoid deadlocks on PostgreSQL.

use std::collections::BTreeMap;

use serde_json::Value;

use db::{Arg, Error, Tx};
use model::event::Event;

/// An event with the amounts to add to its open and parked delivery counters.
pub type Change<'a, R = Value> = (&'a Event<R>, (i64, i64));

/// Adds to the counters of open and parked deliveries. Call it once per transaction.
///
/// The router publishes before it commits, so a record's row may not exist yet. It is then created here, and the router adds
/// its own counts later.
pub async fn add<R: Sync>(tx: &mut Tx, changes: &[Change<'_, R>]) -> Result<(), Error> {
    // Sort and sum per record, because an upsert must not touch a row twice.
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
