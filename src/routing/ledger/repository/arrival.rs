//! The per-record counters of open and parked deliveries, on which reconciliation is based. The router and the lanes update
//! them in any order.
//!
//! All writers lock the rows in the order of their occurrences, to avoid deadlocks on PostgreSQL.
//!
//! This file owns `arrival` and the other tables with rows for each record: `push_counted` and `person_event`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::checked;
use db::{Arg, Error, Rows, Store, Tx};
use model::event::{Event, Occurrence};

/// An event with the amounts to add to its open and parked delivery counters.
pub type Change<'a, R = Value> = (&'a Event<R>, (i64, i64));

/// Adds each change's `(open, parked)` amounts to its record's reconciliation counters of unfinished and dead-lettered
/// deliveries. Call it once per transaction.
///
/// A record's row may not exist, for example if a router of version 0.2 published its deliveries and stopped before its commit.
/// The row is then created here, and the router adds its own counts later.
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

/// The router's decision about a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// The record was sent to this number of receivers.
    Dispatched(usize),
    /// The router parked the record, which counts as one open and parked delivery.
    Parked,
    Duplicate,
    Rejected,
    Superseded,
}

/// Stores each record's routing outcome and its number of open deliveries in the reconciliation table `arrival`. It adds to
/// existing counters instead of setting them, because a delivery worker may already have counted its delivery.
pub async fn count_routed(tx: &mut Tx, records: &[(&Event, Outcome)]) -> Result<(), Error> {
    let mut rows: Vec<_> = records
        .iter()
        .map(|(event, outcome)| {
            let (state, open, parked) = match *outcome {
                Outcome::Dispatched(copies) => ("dispatched", copies, 0_usize),
                Outcome::Parked => ("dispatched", 1, 1),
                Outcome::Rejected => ("rejected", 0, 0),
                Outcome::Superseded => ("superseded", 0, 0),
                Outcome::Duplicate => ("duplicate", 0, 0),
            };
            (&event.occurrence, event.account(), &event.bookdate, state, open, parked)
        })
        .collect();
    rows.sort_unstable();
    let sql = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) \
         SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, CAST(value ->> 4 AS BIGINT), CAST(value ->> 5 AS BIGINT) FROM {rows} WHERE true \
         ON CONFLICT (occurrence) DO UPDATE SET state = excluded.state, open = arrival.open + excluded.open, parked = arrival.parked + excluded.parked";
    tx.put(sql, [Arg::rows(rows)]).await
}

/// Returns whether a delivery worker has counted a delivery of this `occurrence` (one appearance of a record at its source)
/// while the router has not yet committed its own count.
pub async fn is_early(store: &Store, occurrence: &str) -> Result<bool, Error> {
    let sql = "SELECT open FROM arrival WHERE occurrence = $1 AND state = 'early'";
    Ok(!store.read(sql, &[occurrence.into()]).await?.is_empty())
}

/// Returns whether the routing outcome of this `occurrence` (one appearance of a record at its source) is already stored in the
/// reconciliation table `arrival`.
pub async fn is_counted(tx: &mut Tx, occurrence: &str) -> Result<bool, Error> {
    let sql = "SELECT occurrence FROM arrival WHERE occurrence = $1 AND state <> 'early'";
    Ok(!tx.read(sql, &[occurrence.into()]).await?.is_empty())
}

/// Copies data in the person-to-event index from the event `like` to the event `event_id`. For each of `persons` (the hub's
/// person IDs), it copies the list of source records that link the event to that person. A person is skipped unless both events
/// are indexed under them.
pub async fn copy_source_records(tx: &mut Tx, persons: &[impl db::Cells], event_id: &str, like: &str) -> Result<(), Error> {
    let sql = "UPDATE person_event SET records = COALESCE((SELECT w.records FROM person_event w \
               WHERE w.person_key = person_event.person_key AND w.event_id = $3), records) \
               WHERE event_id = $2 AND person_key IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Arg::rows(persons), event_id.into(), like.into()]).await.map(drop)
}

/// Notes that this `occurrence` of a record pushed by a source system is included in the source's reconciliation total, so that
/// a repeated push is not counted twice. Returns false if it already was.
pub async fn mark_push_counted(tx: &mut Tx, occurrence: &Occurrence) -> Result<bool, Error> {
    let sql = "INSERT INTO push_counted (occurrence, at) SELECT value ->> 0, $2 FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    Ok(tx.execute(sql, &[json!([[occurrence]]).to_string().into(), model::clock::millis().into()]).await? > 0)
}

/// Adds events that the hub published itself to the reconciliation table `arrival` as dispatched, each with one open delivery
/// per receiver (the `usize`). They must be unique and sorted by occurrence ID.
pub(crate) async fn count_internal(tx: &mut Tx, events: &[(&Event, usize)]) -> Result<(), Error> {
    let rows: Value = events
        .iter()
        .map(|(event, receivers)| json!([event.occurrence, event.system().as_str(), event.bookdate, receivers]))
        .collect();
    let sql = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) \
               SELECT value ->> 0, value ->> 1, value ->> 2, 'dispatched', CAST(value ->> 3 AS BIGINT), 0 FROM {rows} WHERE true \
               ON CONFLICT (occurrence) DO UPDATE SET state = excluded.state, open = arrival.open + excluded.open";
    tx.execute(sql, &[(&rows).into()]).await.map(drop)
}

/// Adds events to the reconciliation table `arrival` as rejected, unless they already have a row there. Returns the occurrence
/// IDs of the added events.
pub async fn count_rejected(tx: &mut Tx, events: &[Event]) -> Result<Vec<String>, Error> {
    let mut rows: Vec<_> = events.iter().map(|event| (&event.occurrence, event.account(), &event.bookdate)).collect();
    rows.sort_unstable();
    let sql = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) \
               SELECT value ->> 0, value ->> 1, value ->> 2, 'rejected', 0, 0 FROM {rows} WHERE true ON CONFLICT DO NOTHING RETURNING occurrence";
    Ok(tx.read(sql, &[Arg::rows(rows)]).await?.iter().map(|row| row.text(0)).collect())
}

/// Adjusts each record's reconciliation counter of parked deliveries by `sign` (1 or -1) times its number in `dead_letters`, a
/// map from occurrence ID to dead letter count.
pub async fn add_parked(tx: &mut Tx, dead_letters: &BTreeMap<&str, i64>, sign: i64) -> Result<(), Error> {
    let sql = "UPDATE arrival SET parked = parked + $2 * CAST(value ->> 1 AS BIGINT) FROM {rows} WHERE occurrence = value ->> 0";
    tx.execute(sql, &[Arg::rows(dead_letters), sign.into()]).await.map(drop)
}

/// Removes the router's earlier dead letter from the counters of replayed records, and keeps what the lanes have counted. Each
/// dead letter counts as one open and parked delivery, so both counters drop by the number that are no longer parked.
pub async fn recount_parked(tx: &mut Tx, occurrences: &[&str]) -> Result<(), Error> {
    let parked =
        "(SELECT COUNT(*) FROM dead WHERE dead.occurrence = arrival.occurrence AND COALESCE(dead.state = 'parked', FALSE))";
    let sql = format!(
        "UPDATE arrival SET open = open - parked + {parked}, parked = {parked} WHERE occurrence IN (SELECT value ->> 0 FROM {{rows}})"
    );
    tx.execute(&sql, &[Arg::rows(occurrences)]).await.map(drop)
}

/// Marks records as rejected in the reconciliation after their dead letters were discarded. `dead_letters` maps each record's
/// occurrence ID to its number of discarded dead letters. If the record has parked (dead-lettered) deliveries, that number is
/// subtracted from both its unfinished and its parked deliveries.
pub async fn reject_discarded(tx: &mut Tx, dead_letters: &BTreeMap<&str, i64>) -> Result<(), Error> {
    let sql = "UPDATE arrival SET state = 'rejected', \
                    open = CASE WHEN parked > 0 THEN open - CAST(value ->> 1 AS BIGINT) ELSE open END, \
                    parked = CASE WHEN parked > 0 THEN parked - CAST(value ->> 1 AS BIGINT) ELSE 0 END \
                    FROM {rows} WHERE occurrence = value ->> 0";
    tx.execute(sql, &[Arg::rows(dead_letters)]).await.map(drop)
}

/// Deletes the reconciliation rows (`arrival`) of these occurrence IDs (appearances of records at their source), whatever their
/// state.
pub async fn delete(tx: &mut Tx, occurrences: &[&str]) -> Result<(), Error> {
    let rows: Value = occurrences.iter().map(|occurrence| json!([occurrence])).collect();
    tx.execute("DELETE FROM arrival WHERE occurrence IN (SELECT value ->> 0 FROM {rows})", &[(&rows).into()]).await.map(drop)
}

/// Returns whether any record with one of these occurrence IDs has an unfinished delivery, whether in flight or parked.
pub(crate) async fn any_open(store: &Store, occurrences: Vec<&Occurrence>) -> Result<bool, Error> {
    let sql = "SELECT occurrence FROM arrival WHERE occurrence IN (SELECT value ->> 0 FROM {rows}) AND COALESCE(open > 0, FALSE)";
    Ok(!store.read(sql, &[Arg::rows(occurrences)]).await?.is_empty())
}

/// Returns the day (`yyyy-mm-dd`) under which reconciliation counts this `occurrence` (one appearance of a record at its
/// source), or `None` if it has no row.
pub(crate) async fn bookdate(store: &Store, occurrence: &str) -> Result<Option<String>, Error> {
    let rows = checked::read(store, "t", "SELECT bookdate FROM arrival WHERE occurrence = $1", &[occurrence.into()]).await?;
    Ok(rows.first().map(|row| row.text(0)))
}

/// A record that was purged after all its deliveries had ended.
pub(crate) struct SettledRecord {
    pub occurrence: String,
    pub bookdate: String,
    pub system: String,
    /// The reconciliation column that counts it.
    pub outcome: String,
}

/// Deletes and returns the reconciliation rows of the `occurrences` (appearances of records) that were fully delivered,
/// duplicate or superseded, and were counted on `last_day` or earlier. Rejected records and those with unfinished deliveries
/// stay.
pub(crate) async fn delete_settled(
    tx: &mut Tx,
    occurrences: Vec<&Occurrence>,
    last_day: String,
) -> Result<Vec<SettledRecord>, Error> {
    let sql = "DELETE FROM arrival WHERE occurrence IN (SELECT value ->> 0 FROM {rows}) AND bookdate <= $2 \
               AND state IN ('dispatched', 'duplicate', 'superseded') AND open = 0 AND parked = 0 \
               RETURNING occurrence, bookdate, system, CASE WHEN state = 'dispatched' THEN 'delivered' ELSE state END";
    let rows = tx.read(sql, &[Arg::rows(occurrences), last_day.into()]).await?;
    Ok(rows
        .iter()
        .map(|row| SettledRecord { occurrence: row.text(0), bookdate: row.text(1), system: row.text(2), outcome: row.text(3) })
        .collect())
}

/// Deletes the `push_counted` rows of these occurrence IDs, so that a source system that pushes the same records again has them
/// counted again.
pub(crate) async fn delete_counted_pushes(tx: &mut Tx, occurrences: &BTreeSet<String>) -> Result<(), Error> {
    tx.put("DELETE FROM push_counted WHERE occurrence IN (SELECT value ->> 0 FROM {rows})", [Arg::rows(occurrences)]).await
}

/// Indexes events under persons, given `(person key, event ID)` pairs, where a person key is the hub's ID of a person. Returns
/// the event IDs of the pairs that were new. Rows are inserted in sorted order, so that two batches cannot deadlock.
///
/// # Errors
/// The database failed.
pub async fn link_new_person_events(tx: &mut Tx, links: &BTreeSet<(String, String)>) -> Result<Vec<String>, Error> {
    let sql = "INSERT INTO person_event (person_key, event_id) SELECT value ->> 0, value ->> 1 FROM {rows} WHERE true \
               ORDER BY 1 ON CONFLICT DO NOTHING RETURNING event_id";
    Ok(tx.read(sql, &[Arg::rows(links)]).await?.iter().map(|row| row.text(0)).collect())
}

/// Notes in `push_counted` that these occurrence IDs of pushed records are included in their source's reconciliation total.
/// Each `i64` is the time of counting. Returns the IDs that were not noted before.
pub async fn insert_counted(tx: &mut Tx, occurrences: &[(&Occurrence, i64)]) -> Result<Vec<String>, Error> {
    let sql = "INSERT INTO push_counted (occurrence, at) SELECT value ->> 0, CAST(value ->> 1 AS BIGINT) FROM {rows} WHERE true \
           ON CONFLICT DO NOTHING RETURNING occurrence";
    Ok(tx.read(sql, &[Arg::rows(occurrences)]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns the occurrence IDs (appearances of records at their source) among `occurrences` that have a row in the
/// reconciliation table `arrival`, in any state.
pub async fn with_arrival(store: &Store, occurrences: &[&str]) -> Result<Vec<String>, Error> {
    let sql = "SELECT occurrence FROM arrival WHERE occurrence IN (SELECT value ->> 0 FROM {rows})";
    let rows: Value = occurrences.iter().map(|occurrence| json!([occurrence])).collect();
    Ok(store.read(sql, &[(&rows).into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Deletes the rows of these occurrence IDs from the reconciliation table `arrival` if their state is `rejected`. Returns the
/// reconciliation day of each deleted row.
pub async fn delete_rejected_arrivals(tx: &mut Tx, occurrences: &[&str]) -> Result<Vec<String>, Error> {
    let sql = "DELETE FROM arrival WHERE occurrence IN (SELECT value ->> 0 FROM {rows}) \
           AND COALESCE(state = 'rejected', FALSE) RETURNING bookdate";
    let rows: Value = occurrences.iter().map(|occurrence| json!([occurrence])).collect();
    Ok(tx.read(sql, &[(&rows).into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns whether the routers have committed an outcome for all these `occurrences` (appearances of records at their source).
/// A message that the broker dead-lettered counts as handled, although no router saw it.
pub async fn are_all_routed(store: &Store, occurrences: &[Occurrence]) -> Result<bool, Error> {
    let sql = "SELECT value ->> 0 FROM {rows} LEFT JOIN arrival ON occurrence = value ->> 0 \
                    WHERE occurrence IS NULL OR state = 'early' AND parked = 0 LIMIT 1";
    let rows: Value = occurrences.iter().map(|occurrence| json!([occurrence])).collect();
    Ok(store.read(sql, &[(&rows).into()]).await?.is_empty())
}

/// Returns whether none of these `occurrences` (appearances of records at their source) has a delivery in flight. Parked
/// deliveries do not count. An occurrence without an `arrival` row counts as settled, because retention deletes the rows of
/// settled records.
pub async fn are_all_settled(store: &Store, occurrences: &[Occurrence]) -> Result<bool, Error> {
    let sql = "SELECT value ->> 0 FROM {rows} CROSS JOIN arrival WHERE occurrence = value ->> 0 AND open > parked LIMIT 1";
    let rows: Value = occurrences.iter().map(|occurrence| json!([occurrence])).collect();
    Ok(store.read(sql, &[(&rows).into()]).await?.is_empty())
}

/// Indexes events under the persons they name, given `(person key, event id)` pairs with the hub's person IDs as sent to
/// partners. Empty keys and existing pairs are skipped.
pub async fn name_persons(tx: &mut Tx, mut named: BTreeSet<(&str, &str)>) -> Result<(), Error> {
    named.retain(|(person, _)| !person.is_empty());
    if named.is_empty() {
        return Ok(());
    }
    let sql = "INSERT INTO person_event (person_key, event_id) SELECT value ->> 0, value ->> 1 FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    tx.put(sql, [Arg::rows(named)]).await
}

/// An event that names a person.
pub(crate) struct Mention {
    pub event_id: String,
    pub person_key: String,
}

/// Returns the events that currently refer to the persons with these keys (the hub's person IDs), each with the matching key.
pub(crate) async fn mentions_of_persons(store: &Store, person_keys: &[String]) -> Result<Vec<Mention>, Error> {
    let sql =
        "SELECT e.event_id, e.person_key FROM {rows} JOIN person_event e ON e.person_key = value ->> 0 WHERE e.records <> ''";
    let rows = checked::require_intact("person_event", checked::read(store, "tt", sql, &[Arg::rows(person_keys)]).await?)?;
    Ok(rows.iter().map(|row| Mention { event_id: row.text(0), person_key: row.text(1) }).collect())
}

/// An event that is filed under a person key.
pub struct PersonEvent {
    pub person_key: String,
    pub event_id: String,
    /// The space-separated marks of the source records behind the mention.
    pub marks: String,
}

/// An event's mention of a person, to store.
pub struct MarkedMention<'a> {
    pub person: &'a str,
    pub event: &'a str,
    /// The space-separated marks of the source records behind the mention. Empty if the event has moved to another person.
    pub marks: String,
}

/// Adds each of `mentions` to the person-to-event index. If the pair of person and event already exists, only its `marks` are
/// replaced. These identify the source records that link the event to the person. `mentions` must be sorted.
///
/// # Errors
/// The database failed.
pub async fn upsert_mentions(tx: &mut Tx, mentions: &[MarkedMention<'_>]) -> Result<(), Error> {
    if mentions.is_empty() {
        return Ok(());
    }
    let sql = "INSERT INTO person_event (person_key, event_id, records) SELECT value ->> 0, value ->> 1, value ->> 2 FROM {rows} \
         WHERE true ON CONFLICT (person_key, event_id) DO UPDATE SET records = excluded.records \
         WHERE person_event.records <> excluded.records";
    tx.put(sql, [Arg::rows(mentions.iter().map(|mention| (mention.person, mention.event, &mention.marks)))]).await
}

/// Returns the events that still refer to the persons in `keys` (one hub person ID per row), each with the marks that identify
/// the source records behind the mention.
///
/// # Errors
/// The database failed.
pub async fn events_of_persons(tx: &mut Tx, keys: Rows) -> Result<Vec<PersonEvent>, Error> {
    let sql = "SELECT e.person_key, e.event_id, e.records FROM {rows} CROSS JOIN person_event e \
         WHERE e.person_key = value ->> 0 AND e.records <> ''";
    let rows = tx.read(sql, &[keys.into()]).await?;
    Ok(rows.iter().map(|row| PersonEvent { person_key: row.text(0), event_id: row.text(1), marks: row.text(2) }).collect())
}

/// Returns the IDs of all events that were ever indexed under the person `key` (the hub's ID of a person), including events
/// that have since moved to another person.
///
/// # Errors
/// The database failed.
pub async fn event_ids_of(tx: &mut Tx, key: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT event_id FROM person_event WHERE person_key = $1";
    Ok(tx.read(sql, &[key.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns the IDs of the events that currently refer to any of the persons. `person_keys` is a JSON array of one-element
/// arrays, each with the hub's ID of a person.
///
/// # Errors
/// The database failed.
pub async fn events_with_records_of_persons(store: &Store, person_keys: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT event_id FROM person_event WHERE records <> '' AND person_key IN (SELECT value ->> 0 FROM {rows})";
    let rows = store.read(sql, &[person_keys.into()]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}
