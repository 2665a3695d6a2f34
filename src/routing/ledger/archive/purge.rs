//! Deletes the arrival and receipt rows of records whose ledger entries are archived.
//!
//! These rows exist to detect duplicates. A record's rows are deleted together, because with a receipt but no arrival it
//! would be sent again and never counted as delivered. Rows of dead-lettered or in-flight records are kept.

use std::collections::{BTreeMap, BTreeSet};

use tokio_util::sync::CancellationToken;

use super::{COLUMNS, Part, query_parts};
use crate::{Kind, line::LedgerRow};
use db::{Arg, Error, Store, Tx};
use model::{
    clock,
    event::{DeliveryId, Occurrence},
};

/// The number of records per transaction, so that other writers are not blocked.
const PAGE: usize = 1_000;
/// The `awaited` value of a part whose records have all been purged.
const DONE: i64 = i64::MAX;

/// A record that the router received, with the ids of its deliveries.
struct ReceivedRecord {
    occurrence: Occurrence,
    deliveries: Vec<DeliveryId>,
}

impl ReceivedRecord {
    fn of(line: &LedgerRow) -> Option<Self> {
        let body = line.body_json();
        let occurrence = Occurrence::from(body["occurrence"].as_str()?);
        let receivers = body["to"].as_array()?.iter().filter_map(|to| to[0].as_str());
        let deliveries = receivers.map(|to| DeliveryId::derive(&occurrence, &to.into())).collect();
        Some(Self { occurrence, deliveries })
    }
}

/// Deletes the arrivals and receipts of records that were delivered before `before`. Returns the number of records.
///
/// # Errors
/// The database or the archive failed. Completed deletes remain, and the rest is done next time. An unreadable part holds
/// back only its own records.
pub async fn forget(store: &Store, before: i64, cancel: &CancellationToken) -> Result<i64, Error> {
    let before = before.min(archived_until(store).await?);
    let sql = format!(
        "SELECT {COLUMNS} FROM ledger_part p WHERE p.chain LIKE 'router.%' AND p.until < $1 AND p.awaited < $1 ORDER BY p.until"
    );
    let (mut purged, mut read_error) = (0, None);
    for part in query_parts(store, &sql, &[before.into()]).await? {
        // Check for cancellation here, because an unavailable archive is slow to fail for each part.
        if cancel.is_cancelled() {
            return Ok(purged);
        }
        let lines = match part.lines(store).await {
            Ok(lines) => lines,
            Err(error) => {
                read_error = read_error.or(Some(error));
                continue;
            }
        };
        let records: Vec<ReceivedRecord> =
            lines.iter().filter(|line| line.is(Kind::Received)).filter_map(ReceivedRecord::of).collect();
        drop(lines);
        let mut awaited = None;
        for page in records.chunks(PAGE) {
            if cancel.is_cancelled() {
                return Ok(purged);
            }
            let recent = recent_receipts(store, page, before).await?;
            // A dead-lettered record may still be delivered, and its receipt will be later than now.
            let unsettled = is_unsettled(store, page).await?.then(clock::millis);
            awaited = awaited.max(recent.values().copied().max()).max(unsettled);
            let is_old =
                |record: &&ReceivedRecord| !record.deliveries.iter().any(|delivery| recent.contains_key(delivery.as_str()));
            purged += remove(store, &page.iter().filter(is_old).collect::<Vec<_>>(), before).await?;
        }
        set_awaited(store, &part, awaited.unwrap_or(DONE)).await?;
    }
    read_error.map_or(Ok(purged), Err)
}

/// Returns the time before which all delivery chains are fully archived. Receipt reports for earlier days are built from the
/// archive.
async fn archived_until(store: &Store) -> Result<i64, Error> {
    let sql = "SELECT (SELECT at FROM ledger l WHERE l.chain = h.chain ORDER BY l.chain, l.seq LIMIT 1) \
               FROM ledger_head h WHERE h.chain LIKE 'deliver.%'";
    Ok(store.read(sql, &[]).await?.iter().map(|row| row.int(0)).filter(|at| *at > 0).min().unwrap_or(i64::MAX))
}

/// Returns these records' receipts that are not older than `before`, with their times.
async fn recent_receipts(store: &Store, records: &[ReceivedRecord], before: i64) -> Result<BTreeMap<String, i64>, Error> {
    let deliveries = Arg::rows(records.iter().flat_map(|record| &record.deliveries));
    let sql = "SELECT delivery_id, at FROM receipt WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})";
    let rows = store.read(sql, &[deliveries]).await?;
    Ok(rows.iter().filter(|row| row.int(1) >= before).map(|row| (row.text(0), row.int(1))).collect())
}

async fn is_unsettled(store: &Store, records: &[ReceivedRecord]) -> Result<bool, Error> {
    let sql = "SELECT occurrence FROM arrival WHERE occurrence IN (SELECT value ->> 0 FROM {rows}) AND COALESCE(open > 0, FALSE)";
    Ok(!store.read(sql, &[Arg::rows(records.iter().map(|record| &record.occurrence))]).await?.is_empty())
}

async fn remove(store: &Store, records: &[&ReceivedRecord], before: i64) -> Result<i64, Error> {
    let mut tx = store.begin().await?;
    // Check the day, because a purged record that has arrived again since is recent.
    let sql = "DELETE FROM arrival WHERE occurrence IN (SELECT value ->> 0 FROM {rows}) AND bookdate <= $2 \
               AND state IN ('dispatched', 'duplicate', 'superseded') AND open = 0 AND parked = 0 \
               RETURNING occurrence, bookdate, system, CASE WHEN state = 'dispatched' THEN 'delivered' ELSE state END";
    let occurrences = Arg::rows(records.iter().map(|record| &record.occurrence));
    let (mut deleted, mut counts) = (BTreeSet::new(), BTreeMap::new());
    for row in tx.read(sql, &[occurrences, clock::day_of(before).into()]).await? {
        deleted.insert(row.text(0));
        *counts.entry([row.text(1), row.text(2), row.text(3)]).or_default() += 1;
    }
    let deliveries =
        records.iter().filter(|record| deleted.contains(record.occurrence.as_str())).flat_map(|record| &record.deliveries);
    let sql = "DELETE FROM receipt WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})";
    tx.put(sql, [Arg::rows(deliveries)]).await?;
    // If the record is pushed again, the router counts it again, so its source must too.
    let sql = "DELETE FROM push_counted WHERE occurrence IN (SELECT value ->> 0 FROM {rows})";
    tx.put(sql, [Arg::rows(&deleted)]).await?;
    count(&mut tx, &counts).await?;
    tx.commit().await?;
    Ok(counts.values().sum())
}

/// Adds the purged records to the reconciliation totals, by day, system and outcome.
async fn count(tx: &mut Tx, counts: &BTreeMap<[String; 3], i64>) -> Result<(), Error> {
    let sql = "INSERT INTO tally_past (bookdate, system, what, records) \
               SELECT value ->> 0, value ->> 1, value ->> 2, CAST(value ->> 3 AS BIGINT) FROM {rows} WHERE true \
               ON CONFLICT (bookdate, system, what) DO UPDATE SET records = tally_past.records + excluded.records";
    tx.put(sql, [Arg::rows(counts.iter().map(|([day, system, what], records)| (day, system, what, records)))]).await
}

async fn set_awaited(store: &Store, part: &Part, awaited: i64) -> Result<(), Error> {
    let sql = "UPDATE ledger_part SET awaited = $3 WHERE chain = $1 AND first = $2";
    store.write(sql, &[part.chain.as_str().into(), part.first.into(), awaited.into()]).await.map(|_| ())
}
