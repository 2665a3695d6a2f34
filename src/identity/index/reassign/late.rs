//! Records that a merge or a split has overtaken: they had their keys before it, and were kept after it.
//!
//! A router may wait for the bus for hours in between. It notes such changes with its batch; a merge is then told once more, and
//! what is filed under the key is followed once more. A split is told once more where the merge before it may have come behind the batch.
//!
//! Nothing is noted of a try that died between its copies and its commit. Its copies are the ones that receivers keep, so a merge that
//! may lie between two tries is told once more too.

use std::collections::BTreeSet;

use super::{RecordMark, events, reassign_and_announce};
use crate::index::{IdentityKeys, decision_lock};
use db::{Arg, Error, Rows, Store, Tx};
use model::clock;

/// Notes that are followed in one go.
const MOST: i64 = 100;

/// A note has the time of the last change before it. The released version, which runs beside this one during an upgrade, writes no
/// turn: its changes are found by the clock. `published` says nothing here; the index begins with it.
const NOTE: &str = "WITH since AS (SELECT id, at, kind, person_key, other_key FROM identity_event WHERE turn > $2 \
        UNION ALL SELECT id, at, kind, person_key, other_key FROM identity_event WHERE published IN (0, 1) AND at >= $4 AND turn + 0 = 0), \
     changed AS (SELECT id, at, kind, CASE WHEN kind = 'person.split' THEN person_key ELSE other_key END AS k FROM since) \
     INSERT INTO identity_late (id, change, at, person_key, led_to, step) \
     SELECT c.id || $3, c.id, (SELECT MAX(at) FROM changed), c.k, COALESCE(r.new_key, ''), \
        CASE WHEN c.kind = 'person.split' OR r.new_key IS NULL THEN 'follow' ELSE 'tell' END \
     FROM changed c LEFT JOIN person_redirect r ON r.old_key = c.k WHERE c.k IN (SELECT value ->> 0 FROM {rows}) ON CONFLICT DO NOTHING";
/// Splits that have brought back a key of the batch, after a merge that was not told yet. Told behind these records, the merge would
/// move them to the other person, and the split would not list them unless they were kept by then.
const BACK: &str = "INSERT INTO identity_late (id, change, at, person_key, led_to, step) \
     SELECT s.id || ':back' || $3, s.id, (SELECT MAX(at) FROM identity_event WHERE turn > $2) + 1, s.other_key, s.person_key, 'tell' \
     FROM identity_event s WHERE s.turn > $2 AND s.kind = 'person.split' AND (s.other_key || '') IN (SELECT value ->> 0 FROM {rows}) \
     AND EXISTS (SELECT 1 FROM identity_event m WHERE m.other_key = s.other_key AND m.kind = 'person.merged' AND m.turn + 0 > $2) \
     AND NOT EXISTS (SELECT 1 FROM person_redirect r WHERE r.old_key = s.other_key) ON CONFLICT DO NOTHING";
/// The merges that have brought a record to its person since some time. Rows: person, event, mark of the record, and that time.
const BETWEEN: &str = "SELECT r.old_key, value ->> 1, e.turn, e.event_id FROM {rows} CROSS JOIN person_redirect r CROSS JOIN identity_event e \
     WHERE r.new_key = value ->> 0 AND e.other_key = r.old_key \
     AND COALESCE(e.kind = 'person.merged' AND e.turn > 0 AND e.at >= CAST(value ->> 3 AS BIGINT), FALSE) \
     AND EXISTS (SELECT 1 FROM identity_moved m WHERE m.change = e.id AND m.kind = 'record' AND substr(m.id, 1, length(value ->> 2)) = value ->> 2)";
/// Without records: the event was sent under that key, and speaks of it no more.
const SENT_UNDER: &str = "INSERT INTO person_event (person_key, event_id, records) SELECT value ->> 0, value ->> 1, '' FROM {rows} \
     WHERE true ON CONFLICT DO NOTHING";
const UNTOLD: &str = "SELECT turn FROM identity_event WHERE published = 0 ORDER BY at LIMIT 1";
const AGAIN: &str = "INSERT INTO identity_late (id, change, at, person_key, led_to, step) VALUES ($1, $1, $2, $3, '', 'follow')";
const NOTED: &str = "SELECT id FROM identity_late WHERE step = 'follow' ORDER BY at LIMIT $1";
const ABOUT: &str = "SELECT COALESCE(r.new_key, l.person_key), e.event_id FROM identity_late l JOIN identity_event e ON e.id = l.change \
     LEFT JOIN person_redirect r ON r.old_key = l.person_key WHERE l.id = $1";
const DONE: &str = "DELETE FROM identity_late WHERE id = $1";
const PUT_LAST: &str = "UPDATE identity_late SET at = $2 WHERE id = $1";
/// Changes to be told once more, as rows of the outbox, and their own ids.
pub(crate) const MERGES: &str = "SELECT l.id, e.kind, l.led_to, l.person_key, e.event_id, l.at, e.id \
     FROM identity_late l CROSS JOIN identity_event e WHERE e.id = l.change AND l.step = 'tell' ORDER BY l.at, l.id LIMIT $1";
pub(crate) const TOLD: &str =
    "UPDATE identity_late SET step = 'follow' WHERE step = 'tell' AND id IN (SELECT value ->> 0 FROM {rows})";

/// When a router asked for the persons of a batch.
#[derive(Debug, Clone, Copy)]
pub struct Asked {
    /// How many decisions the index had made: clocks of two machines cannot say what came first.
    turn: i64,
    /// How many of them the receivers had heard of.
    told: i64,
    at: i64,
}

impl Asked {
    /// To be taken before the question.
    ///
    /// # Errors
    /// The store failed.
    pub async fn now(store: &Store) -> Result<Self, Error> {
        let turn = decision_lock::current_revision(store).await?;
        // The released version writes no turn.
        let untold = store.read(UNTOLD, &[]).await?.first().map(|row| row.int(0)).filter(|untold| *untold > 0);
        Ok(Self { turn, told: untold.map_or(turn, |untold| turn.min(untold - 1)), at: clock::millis() })
    }
}

/// Notes what has happened to these persons since they were asked for. Call it last in the transaction that keeps their records.
///
/// # Errors
/// The store failed.
pub async fn note(tx: &mut Tx, persons: Rows, asked: Asked) -> Result<(), Error> {
    if persons.is_empty() {
        return Ok(());
    }
    let batch = format!(":{}:{}", asked.turn, clock::now().unix_timestamp_nanos());
    tx.put(BACK, [persons.clone().into(), asked.told.into(), batch.as_str().into()]).await?;
    tx.put(NOTE, [persons.into(), asked.turn.into(), batch.into(), (asked.at - decision_lock::CLOCK_SKEW_MS).into()]).await
}

/// What an event that comes again says of one person.
pub struct Again<'a> {
    pub person: &'a str,
    pub event: &'a str,
    pub record: RecordMark,
    /// No try was made before this time.
    pub since: i64,
}

/// Notes the merges by which an earlier try may have sent these events under other keys.
///
/// # Errors
/// The store failed.
pub async fn note_again(tx: &mut Tx, again: &[Again<'_>], asked: Asked) -> Result<(), Error> {
    if again.is_empty() {
        return Ok(());
    }
    let rows =
        Arg::rows(again.iter().map(|one| (one.person, one.event, one.record.as_str(), one.since - decision_lock::CLOCK_SKEW_MS)));
    let mut merges = tx.read(BETWEEN, &[rows]).await?;
    // What the earlier try itself has merged was in its keys.
    let own: BTreeSet<&str> = again.iter().map(|one| one.event).collect();
    merges.retain(|merge| merge.int(2) > asked.turn || !own.contains(merge.str(3)));
    let Some(first) = merges.iter().map(|merge| merge.int(2)).min() else { return Ok(()) };
    tx.put(SENT_UNDER, [Arg::rows(merges.iter().map(|merge| (merge.str(0), merge.str(1))))]).await?;
    note(tx, merges.iter().map(|merge| merge.str(0)).collect(), Asked { turn: first - 1, ..asked }).await
}

/// Each split has a note of its own: a batch that is kept at this very moment neither sees it nor is seen by it.
pub(super) async fn look_again(tx: &mut Tx, change: &str, person: &str, at: i64) -> Result<(), Error> {
    tx.execute(AGAIN, &[change.into(), at.into(), person.into()]).await.map(|_| ())
}

/// Works off the oldest notes. One whose facts cannot be opened goes to the end of the line, and stops only itself.
pub(crate) async fn follow(store: &Store, keys: &IdentityKeys) -> Result<(), Error> {
    let mut result = Ok(());
    for note in store.read(NOTED, &[MOST.into()]).await? {
        match follow_one(store, keys, note.str(0)).await {
            unfit @ Err(Error::Unfit(_)) => {
                store.write(PUT_LAST, &[note.str(0).into(), clock::millis().into()]).await?;
                result = unfit;
            }
            other => other?,
        }
    }
    result
}

async fn follow_one(store: &Store, keys: &IdentityKeys, id: &str) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    decision_lock::lock(&mut tx).await?;
    // None, if another router was quicker.
    for note in tx.read(ABOUT, &[id.into()]).await? {
        let owners = events::other_owners(&mut tx, note.str(0)).await?;
        if !owners.is_empty() {
            decision_lock::lock_and_increment(&mut tx).await?;
        }
        if owners.len() > 1 {
            let persons: Rows = owners.iter().map(String::as_str).chain([note.str(0)]).collect();
            versions::facts::lock_for_persons(&mut tx, persons).await?;
        }
        for owner in owners {
            reassign_and_announce(&mut tx, keys, [note.str(0), &owner], note.str(1)).await?;
        }
    }
    tx.execute(DONE, &[id.into()]).await?;
    tx.commit().await
}
