//! Deletes the arrival and receipt rows of records whose ledger entries are archived.
//!
//! These rows exist to detect duplicates. A record's rows are deleted together, because with a receipt but no arrival it
//! would be sent again and never counted as delivered. Rows of dead-lettered or in-flight records are kept.

use std::collections::{BTreeMap, BTreeSet};

use tokio_util::sync::CancellationToken;

use crate::{
    Kind,
    repository::{archive, arrival, books, chains, receipts},
    row::LedgerRow,
};
use db::{Error, Store};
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

/// Returns the records that the router received in `lines`, except those that it dead-lettered. A replay has the same occurrence
/// and a later entry of its own, and only that entry lists the deliveries whose receipts must be deleted.
fn routed_records(lines: &[LedgerRow]) -> Vec<ReceivedRecord> {
    let is_dead_lettered =
        |index: usize| lines.get(index + 1).is_some_and(|next| next.is(Kind::Parked) || next.is(Kind::Rejected));
    let routed = lines.iter().enumerate().filter(|(index, line)| line.is(Kind::Received) && !is_dead_lettered(*index));
    routed.filter_map(|(_, line)| ReceivedRecord::of(line)).collect()
}

/// Deletes the per-record reconciliation rows (`arrival`) and delivery receipts of records that were delivered before `before`
/// (Unix milliseconds) and whose ledger entries are archived. Returns the number of records purged.
///
/// # Errors
/// The database or the archive failed. Completed deletes remain, and the rest is done next time. An unreadable part holds
/// back only its own records.
pub async fn forget(store: &Store, before: i64, cancel: &CancellationToken) -> Result<i64, Error> {
    let before = before.min(chains::archived_until(store).await?);
    let (mut purged, mut read_error) = (0, None);
    for part in archive::parts_to_purge(store, before).await? {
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
        let records = routed_records(&lines);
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
        archive::set_awaited(store, &part, awaited.unwrap_or(DONE)).await?;
    }
    read_error.map_or(Ok(purged), Err)
}

/// Returns the deliveries of these records whose receipt is not older than `before`, as a map from delivery id to receipt time
/// (Unix milliseconds).
async fn recent_receipts(store: &Store, records: &[ReceivedRecord], before: i64) -> Result<BTreeMap<String, i64>, Error> {
    let deliveries: Vec<&str> = records.iter().flat_map(|record| &record.deliveries).map(DeliveryId::as_str).collect();
    Ok(receipts::times(store, &deliveries).await?.into_iter().filter(|(_, at)| *at >= before).collect())
}

async fn is_unsettled(store: &Store, records: &[ReceivedRecord]) -> Result<bool, Error> {
    arrival::any_open(store, records.iter().map(|record| &record.occurrence).collect()).await
}

async fn remove(store: &Store, records: &[&ReceivedRecord], before: i64) -> Result<i64, Error> {
    let mut tx = store.begin().await?;
    // Check the day, because a purged record that has arrived again since is recent.
    let occurrences = records.iter().map(|record| &record.occurrence).collect();
    let (mut deleted, mut counts) = (BTreeSet::new(), BTreeMap::new());
    for settled in arrival::delete_settled(&mut tx, occurrences, clock::day_of(before)).await? {
        deleted.insert(settled.occurrence);
        *counts.entry([settled.bookdate, settled.system, settled.outcome]).or_default() += 1;
    }
    let deliveries =
        records.iter().filter(|record| deleted.contains(record.occurrence.as_str())).flat_map(|record| &record.deliveries);
    receipts::delete(&mut tx, deliveries.collect()).await?;
    // If the record is pushed again, the router counts it again, so its source must too.
    arrival::delete_counted_pushes(&mut tx, &deleted).await?;
    books::add_purged(&mut tx, &counts).await?;
    tx.commit().await?;
    Ok(counts.values().sum())
}
