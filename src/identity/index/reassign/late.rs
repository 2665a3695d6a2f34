//! Handles late records: those that got their person keys before a merge or split, but were committed after it.
//!
//! A router may wait hours for the bus in between. It writes a note for each such change with its batch. A noted merge is
//! published again, and the events filed under the key are reassigned again. A split is published again if the merge before it
//! may have been published after the batch.
//!
//! An attempt that crashed between publishing its copies and committing leaves no note. Receivers keep those copies, so a merge
//! that may have happened between two attempts is published again too.

use std::collections::BTreeSet;

use super::{RecordMark, events, reassign_and_announce};
use crate::index::{IdentityKeys, decision_lock};
use db::{Arg, Error, Rows, Store, Tx};
use model::clock;

/// Maximum number of notes processed in one pass.
const MAX_NOTES_PER_PASS: i64 = 100;

/// Inserts a note for each change since the lookup, with the time of the last change before it.
///
/// The released version, which runs alongside during an upgrade, writes no revision (`turn`), so its changes are found by time.
/// The condition on `published` only lets the query use the index.
const NOTE_CHANGES: &str = "WITH since AS (SELECT id, at, kind, person_key, other_key FROM identity_event WHERE turn > $2 \
        UNION ALL SELECT id, at, kind, person_key, other_key FROM identity_event WHERE published IN (0, 1) AND at >= $4 AND turn + 0 = 0), \
     changed AS (SELECT id, at, kind, CASE WHEN kind = 'person.split' THEN person_key ELSE other_key END AS k FROM since) \
     INSERT INTO identity_late (id, change, at, person_key, led_to, step) \
     SELECT c.id || $3, c.id, (SELECT MAX(at) FROM changed), c.k, COALESCE(r.new_key, ''), \
        CASE WHEN c.kind = 'person.split' OR r.new_key IS NULL THEN 'follow' ELSE 'tell' END \
     FROM changed c LEFT JOIN person_redirect r ON r.old_key = c.k WHERE c.k IN (SELECT value ->> 0 FROM {rows}) ON CONFLICT DO NOTHING";
/// Inserts a note for each split that revived a key of the batch after a merge that was not published yet.
///
/// If that merge is published after these records, it moves them to the other person. The split lists them only if they were
/// already committed.
const NOTE_REVIVALS: &str = "INSERT INTO identity_late (id, change, at, person_key, led_to, step) \
     SELECT s.id || ':back' || $3, s.id, (SELECT MAX(at) FROM identity_event WHERE turn > $2) + 1, s.other_key, s.person_key, 'tell' \
     FROM identity_event s WHERE s.turn > $2 AND s.kind = 'person.split' AND (s.other_key || '') IN (SELECT value ->> 0 FROM {rows}) \
     AND EXISTS (SELECT 1 FROM identity_event m WHERE m.other_key = s.other_key AND m.kind = 'person.merged' AND m.turn + 0 > $2) \
     AND NOT EXISTS (SELECT 1 FROM person_redirect r WHERE r.old_key = s.other_key) ON CONFLICT DO NOTHING";
/// Selects the merges that brought a record to its person since a given time. Input rows: person, event, record mark and that
/// time.
const SELECT_MERGES_SINCE: &str = "SELECT r.old_key, value ->> 1, e.turn, e.event_id FROM {rows} CROSS JOIN person_redirect r CROSS JOIN identity_event e \
     WHERE r.new_key = value ->> 0 AND e.other_key = r.old_key \
     AND COALESCE(e.kind = 'person.merged' AND e.turn > 0 AND e.at >= CAST(value ->> 3 AS BIGINT), FALSE) \
     AND EXISTS (SELECT 1 FROM identity_moved m WHERE m.change = e.id AND m.kind = 'record' AND substr(m.id, 1, length(value ->> 2)) = value ->> 2)";
/// Files an event under a key without records: it was sent under that key, but no longer refers to it.
const SENT_UNDER: &str = "INSERT INTO person_event (person_key, event_id, records) SELECT value ->> 0, value ->> 1, '' FROM {rows} \
     WHERE true ON CONFLICT DO NOTHING";
const FIRST_UNPUBLISHED: &str = "SELECT turn FROM identity_event WHERE published = 0 ORDER BY at LIMIT 1";
const NOTE_SPLIT: &str =
    "INSERT INTO identity_late (id, change, at, person_key, led_to, step) VALUES ($1, $1, $2, $3, '', 'follow')";
const SELECT_NOTES: &str = "SELECT id FROM identity_late WHERE step = 'follow' ORDER BY at LIMIT $1";
const SELECT_NOTE: &str = "SELECT COALESCE(r.new_key, l.person_key), e.event_id FROM identity_late l JOIN identity_event e ON e.id = l.change \
     LEFT JOIN person_redirect r ON r.old_key = l.person_key WHERE l.id = $1";
const DELETE_NOTE: &str = "DELETE FROM identity_late WHERE id = $1";
const POSTPONE_NOTE: &str = "UPDATE identity_late SET at = $2 WHERE id = $1";
/// Selects the changes to publish again, as outbox rows followed by the ID of the original change.
pub(crate) const SELECT_REPUBLISH: &str = "SELECT l.id, e.kind, l.led_to, l.person_key, e.event_id, l.at, e.id \
     FROM identity_late l CROSS JOIN identity_event e WHERE e.id = l.change AND l.step = 'tell' ORDER BY l.at, l.id LIMIT $1";
pub(crate) const MARK_PUBLISHED: &str =
    "UPDATE identity_late SET step = 'follow' WHERE step = 'tell' AND id IN (SELECT value ->> 0 FROM {rows})";

/// The point at which a router looked up the persons of a batch.
#[derive(Debug, Clone, Copy)]
pub struct LookupPoint {
    /// The decision counter. It orders changes, which the clocks of two machines cannot.
    revision: i64,
    /// The decision counter up to which all changes were published.
    published: i64,
    at: i64,
}

impl LookupPoint {
    /// Reads the current point. Call it before the lookup.
    ///
    /// # Errors
    /// The database failed.
    pub async fn now(store: &Store) -> Result<Self, Error> {
        let revision = decision_lock::current_revision(store).await?;
        // The released version writes no revision.
        let unpublished =
            store.read(FIRST_UNPUBLISHED, &[]).await?.first().map(|row| row.int(0)).filter(|unpublished| *unpublished > 0);
        Ok(Self {
            revision,
            published: unpublished.map_or(revision, |unpublished| revision.min(unpublished - 1)),
            at: clock::millis(),
        })
    }
}

/// Notes the changes to these persons since the lookup. Call it last in the transaction that stores their records.
///
/// # Errors
/// The database failed.
pub async fn note(tx: &mut Tx, persons: Rows, lookup: LookupPoint) -> Result<(), Error> {
    if persons.is_empty() {
        return Ok(());
    }
    let batch = format!(":{}:{}", lookup.revision, clock::now().unix_timestamp_nanos());
    tx.put(NOTE_REVIVALS, [persons.clone().into(), lookup.published.into(), batch.as_str().into()]).await?;
    tx.put(
        NOTE_CHANGES,
        [persons.into(), lookup.revision.into(), batch.into(), (lookup.at - decision_lock::CLOCK_SKEW_MS).into()],
    )
    .await
}

/// A redelivered event's mention of one person.
pub struct RetriedMention<'a> {
    pub person: &'a str,
    pub event: &'a str,
    pub record: RecordMark,
    /// No attempt was made before this time.
    pub since: i64,
}

/// Notes the merges because of which an earlier attempt may have sent these events under other keys.
///
/// # Errors
/// The database failed.
pub async fn note_retried(tx: &mut Tx, mentions: &[RetriedMention<'_>], lookup: LookupPoint) -> Result<(), Error> {
    if mentions.is_empty() {
        return Ok(());
    }
    let rows = Arg::rows(
        mentions.iter().map(|one| (one.person, one.event, one.record.as_str(), one.since - decision_lock::CLOCK_SKEW_MS)),
    );
    let mut merges = tx.read(SELECT_MERGES_SINCE, &[rows]).await?;
    // Merges that the earlier attempt made itself were already reflected in its keys.
    let events: BTreeSet<&str> = mentions.iter().map(|one| one.event).collect();
    merges.retain(|merge| merge.int(2) > lookup.revision || !events.contains(merge.str(3)));
    let Some(first) = merges.iter().map(|merge| merge.int(2)).min() else { return Ok(()) };
    tx.put(SENT_UNDER, [Arg::rows(merges.iter().map(|merge| (merge.str(0), merge.str(1))))]).await?;
    note(tx, merges.iter().map(|merge| merge.str(0)).collect(), LookupPoint { revision: first - 1, ..lookup }).await
}

/// Writes a note for a split, so that it is reassigned again later. A batch that commits concurrently and the split cannot see
/// each other.
pub(super) async fn note_split(tx: &mut Tx, change: &str, person: &str, at: i64) -> Result<(), Error> {
    tx.execute(NOTE_SPLIT, &[change.into(), at.into(), person.into()]).await.map(|_| ())
}

/// Processes the oldest notes. A note whose facts cannot be decrypted goes to the end of the queue, so that it blocks no others.
pub(crate) async fn process_notes(store: &Store, keys: &IdentityKeys) -> Result<(), Error> {
    let mut result = Ok(());
    for note in store.read(SELECT_NOTES, &[MAX_NOTES_PER_PASS.into()]).await? {
        match process_note(store, keys, note.str(0)).await {
            unreadable @ Err(Error::Incompatible(_)) => {
                store.write(POSTPONE_NOTE, &[note.str(0).into(), clock::millis().into()]).await?;
                result = unreadable;
            }
            other => other?,
        }
    }
    result
}

async fn process_note(store: &Store, keys: &IdentityKeys, id: &str) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    decision_lock::lock(&mut tx).await?;
    // No row is returned if another router has already processed the note.
    for note in tx.read(SELECT_NOTE, &[id.into()]).await? {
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
    tx.execute(DELETE_NOTE, &[id.into()]).await?;
    tx.commit().await
}
