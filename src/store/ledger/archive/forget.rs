//! Forgetting arrivals and receipts of records whose proof lies in the archive.
//!
//! They are there to know a repeat. All of one record goes at once, or nothing: with its receipt and without its arrival it would be
//! sent again and never counted as delivered. What is set aside or still on its way stays.

use std::collections::{BTreeMap, BTreeSet};

use tokio_util::sync::CancellationToken;

use super::{COLUMNS, Part, found};
use crate::{
    Arg, Error, Store, Tx,
    ledger::{Kind, line::Line},
};
use base::{
    clock,
    envelope::{DeliveryId, Occurrence},
};

/// Records of one transaction: others write meanwhile.
const PAGE: usize = 1_000;
/// In `awaited` of a part that has nothing more to forget.
const DONE: i64 = i64::MAX;

/// A record as a router counted it.
struct Counted {
    occurrence: Occurrence,
    deliveries: Vec<DeliveryId>,
}

impl Counted {
    fn of(line: &Line) -> Option<Self> {
        let said = line.said();
        let occurrence = Occurrence::from(said["occurrence"].as_str()?);
        let receivers = said["to"].as_array()?.iter().filter_map(|to| to[0].as_str());
        let deliveries = receivers.map(|to| DeliveryId::derive(&occurrence, &to.into())).collect();
        Some(Self { occurrence, deliveries })
    }
}

/// Forgets the records that arrived and were delivered before a moment. Answers how many.
///
/// # Errors
/// The store or the archive failed; what is forgotten stays so, and the rest goes next time. A part that cannot be read holds back its
/// own records only.
pub async fn forget(store: &Store, before: i64, cancel: &CancellationToken) -> Result<i64, Error> {
    let before = before.min(archived_until(store).await?);
    let sql = format!(
        "SELECT {COLUMNS} FROM ledger_part p WHERE p.chain LIKE 'router.%' AND p.until < $1 AND p.awaited < $1 ORDER BY p.until"
    );
    let (mut forgotten, mut unread) = (0, None);
    for part in found(store, &sql, &[before.into()]).await? {
        // An archive that is away as a whole takes its time over each part.
        if cancel.is_cancelled() {
            return Ok(forgotten);
        }
        let lines = match part.lines(store).await {
            Ok(lines) => lines,
            Err(error) => {
                unread = unread.or(Some(error));
                continue;
            }
        };
        let records: Vec<Counted> = lines.iter().filter(|line| line.is(Kind::Received)).filter_map(Counted::of).collect();
        drop(lines);
        let mut awaited = None;
        for page in records.chunks(PAGE) {
            if cancel.is_cancelled() {
                return Ok(forgotten);
            }
            let young = young(store, page, before).await?;
            // What is set aside may be delivered yet, and its receipt is younger than today.
            let unsettled = is_unsettled(store, page).await?.then(clock::millis);
            awaited = awaited.max(young.values().copied().max()).max(unsettled);
            let is_old = |record: &&Counted| !record.deliveries.iter().any(|delivery| young.contains_key(delivery.as_str()));
            forgotten += remove(store, &page.iter().filter(is_old).collect::<Vec<_>>(), before).await?;
        }
        note(store, &part, awaited.unwrap_or(DONE)).await?;
    }
    unread.map_or(Ok(forgotten), Err)
}

/// Before this moment the archive has all that lanes have proven: a bill of such a day is made from it.
async fn archived_until(store: &Store) -> Result<i64, Error> {
    let sql = "SELECT (SELECT at FROM ledger l WHERE l.chain = h.chain ORDER BY l.chain, l.seq LIMIT 1) \
               FROM ledger_head h WHERE h.chain LIKE 'deliver.%'";
    Ok(store.read(sql, &[]).await?.iter().map(|row| row.int(0)).filter(|at| *at > 0).min().unwrap_or(i64::MAX))
}

/// Receipts of these records that are not old yet, with their times.
async fn young(store: &Store, records: &[Counted], before: i64) -> Result<BTreeMap<String, i64>, Error> {
    let deliveries = Arg::rows(records.iter().flat_map(|record| &record.deliveries));
    let sql = "SELECT delivery_id, at FROM receipt WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})";
    let rows = store.read(sql, &[deliveries]).await?;
    Ok(rows.iter().filter(|row| row.int(1) >= before).map(|row| (row.text(0), row.int(1))).collect())
}

async fn is_unsettled(store: &Store, records: &[Counted]) -> Result<bool, Error> {
    let sql = "SELECT occurrence FROM arrival WHERE occurrence IN (SELECT value ->> 0 FROM {rows}) AND COALESCE(open > 0, FALSE)";
    Ok(!store.read(sql, &[Arg::rows(records.iter().map(|record| &record.occurrence))]).await?.is_empty())
}

async fn remove(store: &Store, records: &[&Counted], before: i64) -> Result<i64, Error> {
    let mut tx = store.begin().await?;
    // By its day: one that was forgotten and has come again since is a young one.
    let sql = "DELETE FROM arrival WHERE occurrence IN (SELECT value ->> 0 FROM {rows}) AND bookdate <= $2 \
               AND state IN ('dispatched', 'duplicate', 'superseded') AND open = 0 AND parked = 0 \
               RETURNING occurrence, bookdate, system, CASE WHEN state = 'dispatched' THEN 'delivered' ELSE state END";
    let asked = Arg::rows(records.iter().map(|record| &record.occurrence));
    let (mut gone, mut counts) = (BTreeSet::new(), BTreeMap::new());
    for row in tx.read(sql, &[asked, clock::day_of(before).into()]).await? {
        gone.insert(row.text(0));
        *counts.entry([row.text(1), row.text(2), row.text(3)]).or_default() += 1;
    }
    let theirs = records.iter().filter(|record| gone.contains(record.occurrence.as_str())).flat_map(|record| &record.deliveries);
    let sql = "DELETE FROM receipt WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})";
    tx.put(sql, [Arg::rows(theirs)]).await?;
    // If it is pushed again the router counts it again, and so must its source.
    let sql = "DELETE FROM push_counted WHERE occurrence IN (SELECT value ->> 0 FROM {rows})";
    tx.put(sql, [Arg::rows(&gone)]).await?;
    count(&mut tx, &counts).await?;
    tx.commit().await?;
    Ok(counts.values().sum())
}

/// Keeps for the books how many there were, by day, system and fate.
async fn count(tx: &mut Tx, counts: &BTreeMap<[String; 3], i64>) -> Result<(), Error> {
    let sql = "INSERT INTO tally_past (bookdate, system, what, records) \
               SELECT value ->> 0, value ->> 1, value ->> 2, CAST(value ->> 3 AS BIGINT) FROM {rows} WHERE true \
               ON CONFLICT (bookdate, system, what) DO UPDATE SET records = tally_past.records + excluded.records";
    tx.put(sql, [Arg::rows(counts.iter().map(|([day, system, what], records)| (day, system, what, records)))]).await
}

async fn note(store: &Store, part: &Part, awaited: i64) -> Result<(), Error> {
    let sql = "UPDATE ledger_part SET awaited = $3 WHERE chain = $1 AND first = $2";
    store.write(sql, &[part.chain.as_str().into(), part.first.into(), awaited.into()]).await.map(|_| ())
}
