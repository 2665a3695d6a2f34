//! Merges and splits: their history and outbox, the log of what each one moved, the notes about late records, and the reads
//! that follow events through them.

use serde_json::{Value, json};

use super::access::{FromRow, Reader, Retirement, all, execute_merges, execute_rows, first};
use db::{Arg, Error, Row, Rows, Store, Tx};
use model::event::PersonKey;

const COLUMNS: &str = "e.id, e.kind, e.person_key, e.other_key, e.event_id, e.at, e.undone, e.undoes";
/// Subquery for the IDs of the changes that involve one of the given keys.
const ABOUT: &str = "(SELECT i.id FROM identity_event i WHERE i.person_key IN (SELECT value ->> 0 FROM {rows}) \
         UNION SELECT i.id FROM identity_event i WHERE i.other_key IN (SELECT value ->> 0 FROM {rows}))";
/// Condition for manual changes that are in effect. An undo and the change that it undid cancel out.
const BY_HAND: &str = "e.undone = '' AND e.undoes = '' AND (e.id LIKE 'split:%' OR e.kind = 'person.merged' \
         AND EXISTS (SELECT 1 FROM person_redirect r WHERE r.old_key = e.other_key AND r.reason = 'hand'))";

result_rows! {
    /// A manual or automatic merge or split.
    #[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
    pub struct Change {
        id: String,
        /// `person.merged` or `person.split`.
        kind: String,
        /// The person who kept their key.
        person_key: PersonKey,
        /// The key that was retired by the merge, or split off.
        other_key: PersonKey,
        /// ID of the manual decision, or of the event that triggered the change.
        event_id: String,
        at: i64,
        /// ID of the change that undid this one. Empty while this one is in effect.
        undone: String,
        /// ID of the change that this one undid.
        undoes: String,
    }

    /// A merge or split from the outbox. Every receiver that holds an affected key must be notified of it.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct IdentityEvent {
        id: String,
        kind: String,
        person_key: PersonKey,
        other_key: PersonKey,
        /// ID of the triggering event or the manual decision.
        event_id: String,
        at: i64,
    }

    /// A merge or split with the size of its log.
    pub(crate) struct LoggedChange {
        change: Change,
        /// 0 for a change of format 1.
        revision: i64,
        log_entries: i64,
    }

    /// The ID, time and decision counter of a merge.
    #[derive(Default)]
    pub(crate) struct Merge {
        id: String,
        at: i64,
        /// 0 for a merge of format 1.
        revision: i64,
    }

    /// An ID number that a merge moved.
    pub(crate) struct MergedNumber {
        hash: String,
        /// 1 if a reviewer assigned the number.
        awarded: i64,
    }

    /// An ID number that came with a retired key.
    pub(crate) struct RetiredKeyNumber {
        key: String,
        number: MergedNumber,
    }

    /// A source record that came with a retired key.
    pub(crate) struct RetiredKeyRecord {
        key: String,
        record_id: String,
    }

    /// A change to publish again, under the ID of its note.
    pub(crate) struct Republication {
        event: IdentityEvent,
        /// ID of the original change.
        change: String,
    }

    /// A note that a person's events must be reassigned.
    pub(crate) struct LateNote {
        person_key: String,
        /// ID of the event or decision that caused the change.
        event_id: String,
    }

    /// An event that is filed under a person.
    pub(crate) struct FiledEvent {
        person_key: String,
        event_id: String,
        /// The space-separated record marks.
        marks: String,
    }

    /// An event that was sent under one of a person's keys.
    pub(crate) struct SentEvent {
        event_id: String,
        person_key: String,
        /// The record marks. Empty if the event has moved to another person.
        marks: String,
    }

    /// An event that a split moved.
    pub(crate) struct SplitEvent {
        split_id: String,
        /// Empty in the entry that only marks the list as present.
        event_id: String,
        kept_key: String,
    }

    /// A person key in an event.
    pub(crate) struct KeyInEvent {
        key: String,
        event_id: String,
    }

    /// What has become of a person key in an event.
    pub(crate) struct KeyStatus {
        key: String,
        event_id: String,
        current_key: String,
        filing: Filing,
    }

    /// The last row of a ledger chain whose deliveries carried the stored event ID.
    pub(crate) struct StoredIdsEnd {
        chain: String,
        seq: i64,
    }
}

input_rows! {
    /// A person key in an event, to look up.
    #[derive(PartialEq, Eq, Hash)]
    pub(crate) struct EventKey<'a> {
        key: &'a str,
        event: &'a str,
    }

    /// A person key in an event, with the key that would replace it.
    pub(crate) struct KeyReplacement<'a> {
        mention: EventKey<'a>,
        current_key: &'a str,
    }

    /// An entry of a merge's log.
    pub(crate) struct MergeLogEntry<'a> {
        change: &'a str,
        /// `record`, `number`, `person` or `other`.
        kind: &'a str,
        id: &'a str,
    }
}

/// Whether an event is filed under a person key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Filing {
    Filed,
    /// The event was sent under the key, and has moved to another person since.
    Moved,
    Never,
}

impl FromRow for Filing {
    fn read(row: &Row, column: &mut usize) -> Self {
        match String::read(row, column).as_str() {
            "there" => Self::Filed,
            "left" => Self::Moved,
            _ => Self::Never,
        }
    }
}

fn json_keys(keys: &[String]) -> Arg {
    Arg::from(&keys.iter().map(|key| json!([key])).collect::<Value>())
}

/// Returns a merge or split by ID.
pub(crate) async fn change(reader: Reader<'_>, id: &str) -> Result<Option<Change>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM identity_event e WHERE e.id = $1");
    reader.read(&sql, &[id.into()]).await.map(first)
}

/// Returns the person merges and splits that involve one of these person keys, newest first.
pub(crate) async fn changes_of_keys(store: &Store, keys: &[String]) -> Result<Vec<Change>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM identity_event e WHERE e.id IN {ABOUT} ORDER BY e.at DESC, e.id");
    store.read(&sql, &[json_keys(keys)]).await.map(all)
}

/// Returns the manual merges and splits that involve one of these person keys, were made after `at` and have not been undone.
/// Newest first.
pub(crate) async fn manual_changes_after(tx: &mut Tx, keys: &[String], at: i64) -> Result<Vec<Change>, Error> {
    let sql = format!(
        "SELECT {COLUMNS} FROM identity_event e WHERE e.id IN {ABOUT} AND e.at > $2 AND {BY_HAND} ORDER BY e.at DESC, e.id"
    );
    tx.read(&sql, &[json_keys(keys), at.into()]).await.map(all)
}

/// Returns the keys of the persons who were merged with or split from one of these person keys.
pub(crate) async fn related_keys(store: &Store, keys: &[String]) -> Result<Vec<String>, Error> {
    let sql = "SELECT i.other_key FROM identity_event i WHERE i.person_key IN (SELECT value ->> 0 FROM {rows}) \
         UNION SELECT i.person_key FROM identity_event i WHERE i.other_key IN (SELECT value ->> 0 FROM {rows})";
    store.read(sql, &[Arg::rows(keys)]).await.map(all)
}

/// Returns the latest merge in which the person key `retired` was replaced by another, or an empty default if there is none.
pub(crate) async fn last_merge(tx: &mut Tx, retired: &str) -> Result<Merge, Error> {
    let sql = "SELECT id, at, turn FROM identity_event WHERE other_key = $1 AND COALESCE(kind = 'person.merged', FALSE) \
         ORDER BY at DESC LIMIT 1";
    Ok(first(tx.read(sql, &[retired.into()]).await?).unwrap_or_default())
}

/// Returns two timestamps: that of the latest unpublished merge or split before `unpublished_before`, and that of the latest
/// published one before `published_before`. Each is 0 if there is none.
pub(crate) async fn latest_change_times(tx: &mut Tx, unpublished_before: i64, published_before: i64) -> Result<Vec<i64>, Error> {
    let sql = "SELECT COALESCE(MAX(at), 0) FROM identity_event WHERE published = 0 AND at < $1 \
         UNION ALL SELECT COALESCE(MAX(at), 0) FROM identity_event WHERE published = 1 AND at < $2";
    tx.read(sql, &[unpublished_before.into(), published_before.into()]).await.map(all)
}

/// Adds a `person.merged` event for each merge to the outbox.
pub(crate) async fn insert_merges(tx: &mut Tx, merges: &[Retirement<'_>]) -> Result<(), Error> {
    let sql = "INSERT INTO identity_event (id, kind, person_key, other_key, event_id, at, published, turn) \
         SELECT value ->> 'id', 'person.merged', value ->> 'new', value ->> 'old', value ->> 'e', CAST(value ->> 'at' AS BIGINT), 0, \
         (SELECT turn FROM identity_turn WHERE name = 'index') FROM {rows}";
    execute_merges(tx, sql, merges).await
}

/// Adds a `person.split` event to the outbox. `kept` and `new` are the two resulting person keys, and `event_id` is the event
/// or manual decision that caused the split.
pub(crate) async fn insert_split(tx: &mut Tx, id: &str, kept: &str, new: &str, event_id: &str, at: i64) -> Result<(), Error> {
    let sql = "INSERT INTO identity_event (id, kind, person_key, other_key, event_id, at, published, turn) \
         VALUES ($1, 'person.split', $2, $3, $4, $5, 0, (SELECT turn FROM identity_turn WHERE name = 'index'))";
    tx.execute(sql, &[id.into(), kept.into(), new.into(), event_id.into(), at.into()]).await.map(drop)
}

/// Marks the merge or split `id` as undone by the merge or split `undo`.
pub(crate) async fn set_undone(tx: &mut Tx, id: &str, undo: &str) -> Result<(), Error> {
    let sql = "UPDATE identity_event SET undone = $2 WHERE id = $1";
    tx.execute(sql, &[id.into(), undo.into()]).await.map(drop)
}

/// Marks the merge or split `id` as the reversal of the merge or split `undone`.
pub(crate) async fn set_undoes(tx: &mut Tx, id: &str, undone: &str) -> Result<(), Error> {
    let sql = "UPDATE identity_event SET undoes = $2 WHERE id = $1";
    tx.execute(sql, &[id.into(), undone.into()]).await.map(drop)
}

/// Stores which source records, ID numbers and open review tasks these person merges are about to move, so that the merges can
/// be undone.
pub(crate) async fn log_merges(tx: &mut Tx, merges: &[Retirement<'_>]) -> Result<(), Error> {
    let sql = "INSERT INTO identity_moved (change, kind, id) \
         SELECT value ->> 'id', 'record', s.reference_id FROM {rows} CROSS JOIN source_record s WHERE s.person_key = value ->> 'old' \
         UNION ALL SELECT value ->> 'id', 'number', i.number_hash FROM {rows} CROSS JOIN person_identifier i \
         WHERE i.person_key = value ->> 'old' AND COALESCE(i.active = 1, FALSE) \
         UNION ALL SELECT value ->> 'id', 'person', r.id FROM {rows} CROSS JOIN review_item r \
         WHERE r.person_key = value ->> 'old' AND COALESCE(r.state = 'open', FALSE) \
         UNION ALL SELECT value ->> 'id', 'other', r.id FROM {rows} CROSS JOIN review_item r \
         WHERE r.other_key = value ->> 'old' AND COALESCE(r.state = 'open', FALSE)";
    execute_merges(tx, sql, merges).await
}

/// Backfills the log of which source records, ID numbers and review tasks earlier merges moved, which an undo needs.
pub(crate) async fn insert_merge_log(tx: &mut Tx, entries: &[MergeLogEntry<'_>]) -> Result<(), Error> {
    let sql = "INSERT INTO identity_moved (change, kind, id) SELECT value ->> 0, value ->> 1, value ->> 2 FROM {rows}";
    execute_rows(tx, sql, entries.iter().collect(), &[]).await
}

/// Stores the IDs of the events that the person split `split` moves to the other person.
pub(crate) async fn log_split_events(tx: &mut Tx, events: Rows, split: &str) -> Result<(), Error> {
    let sql = "INSERT INTO identity_moved (change, kind, id) SELECT $2, 'event', value ->> 0 FROM {rows}";
    execute_rows(tx, sql, events, &[split.into()]).await
}

/// Logs the households that a split created, each as `"<new key> <original key>"`, so that an undo can merge them back.
pub(crate) async fn log_split_households(tx: &mut Tx, created: &[String], split: &str) -> Result<(), Error> {
    let sql = "INSERT INTO identity_moved (change, kind, id) SELECT $2, 'household', value ->> 0 FROM {rows}";
    execute_rows(tx, sql, created.iter().collect(), &[split.into()]).await
}

/// Returns the households that a person split created, each as `"<new key> <original key>"`.
pub(crate) async fn split_households(tx: &mut Tx, split: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT id FROM identity_moved WHERE change = $1 AND kind = 'household'";
    tx.read(sql, &[split.into()]).await.map(all)
}

/// Returns the IDs of the source records that the merge with this ID moved to the surviving person.
pub(crate) async fn merged_records(tx: &mut Tx, merge: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT id FROM identity_moved WHERE change = $1 AND kind = 'record'";
    tx.read(sql, &[merge.into()]).await.map(all)
}

/// Returns the IDs of the source records moved by the first merge of person `retired` into `kept` at or after the time `since`.
pub(crate) async fn joined_records(
    store: &Store,
    kept: &PersonKey,
    retired: &PersonKey,
    since: i64,
) -> Result<Vec<String>, Error> {
    let sql = "SELECT m.id FROM identity_moved m WHERE m.kind = 'record' AND m.change = (SELECT e.id FROM identity_event e \
         WHERE e.other_key = $2 AND COALESCE(e.person_key = $1 AND e.kind = 'person.merged' AND e.at >= $3, FALSE) ORDER BY e.at LIMIT 1)";
    store.read(sql, &[kept.as_str().into(), retired.as_str().into(), since.into()]).await.map(all)
}

/// For each person who was merged into `key`, returns their retired key with the source records that its last merge moved.
pub(crate) async fn records_by_retired_key(tx: &mut Tx, key: &PersonKey) -> Result<Vec<RetiredKeyRecord>, Error> {
    let sql = "SELECT r.old_key, m.id FROM person_redirect r CROSS JOIN identity_moved m WHERE r.new_key = $1 \
         AND m.change = (SELECT e.id FROM identity_event e WHERE e.other_key = r.old_key AND COALESCE(e.kind = 'person.merged', FALSE) \
         ORDER BY e.at DESC LIMIT 1) AND m.kind = 'record'";
    tx.read(sql, &[key.as_str().into()]).await.map(all)
}

/// Returns the hashes of the resident ID numbers that the merge with this ID moved and that `holder` still holds.
pub(crate) async fn merged_numbers(tx: &mut Tx, merge: &str, holder: &PersonKey) -> Result<Vec<MergedNumber>, Error> {
    let sql = "SELECT i.number_hash, i.awarded FROM identity_moved m CROSS JOIN person_identifier i \
         WHERE m.change = $1 AND m.kind = 'number' AND i.number_hash = m.id AND i.active = 1 AND i.person_key = $2";
    tx.read(sql, &[merge.into(), holder.as_str().into()]).await.map(all)
}

/// For each person who was merged into `holder`, returns their retired key with the ID numbers that its last merge moved and
/// that `holder` still holds. Latest merge first.
pub(crate) async fn numbers_by_retired_key(tx: &mut Tx, holder: &PersonKey) -> Result<Vec<RetiredKeyNumber>, Error> {
    let sql = "SELECT r.old_key, i.number_hash, i.awarded FROM person_redirect r CROSS JOIN identity_moved m \
         CROSS JOIN person_identifier i WHERE r.new_key = $1 AND m.change = (SELECT e.id FROM identity_event e \
         WHERE e.other_key = r.old_key AND COALESCE(e.kind = 'person.merged', FALSE) ORDER BY e.at DESC LIMIT 1) \
         AND m.kind = 'number' AND i.number_hash = m.id AND i.active = 1 AND i.person_key = $1 ORDER BY r.at DESC, r.old_key";
    tx.read(sql, &[holder.as_str().into()]).await.map(all)
}

/// Returns the merges that retired one of these person keys and the splits that split one off, oldest first. Each comes with
/// the number of items, such as source records and ID numbers, that it logged as moved.
pub(crate) async fn logged_changes(tx: &mut Tx, keys: &[String]) -> Result<Vec<LoggedChange>, Error> {
    let sql = format!(
        "SELECT {COLUMNS}, e.turn, (SELECT COUNT(*) FROM identity_moved m WHERE m.change = e.id) FROM identity_event e \
         WHERE e.other_key IN (SELECT value ->> 0 FROM {{rows}}) ORDER BY e.at, e.id"
    );
    tx.read(&sql, &[Arg::rows(keys)]).await.map(all)
}

/// Returns the current keys of the persons who were merged under database format 1 and have no log yet of what that merge
/// moved.
pub(crate) async fn persons_with_unlogged_merges(store: &Store) -> Result<Vec<PersonKey>, Error> {
    let sql = "SELECT DISTINCT COALESCE(r.new_key, e.other_key) FROM identity_event e \
         LEFT JOIN person_redirect r ON r.old_key = e.other_key WHERE e.turn = 0 AND e.kind = 'person.merged' \
         AND NOT EXISTS (SELECT 1 FROM identity_moved m WHERE m.change = e.id)";
    store.read(sql, &[]).await.map(all)
}

/// A split that supervision has not processed yet.
pub struct UnsupervisedSplit {
    pub id: String,
    pub person_key: String,
    pub other_key: String,
}

/// Lists up to `limit` person splits that the supervision (fraud detection) rules have not processed yet.
///
/// # Errors
/// The database failed.
pub async fn unsupervised_splits(store: &Store, limit: i64) -> Result<Vec<UnsupervisedSplit>, Error> {
    let sql = "SELECT id, person_key, other_key FROM identity_event WHERE looked = 0 AND kind = 'person.split' LIMIT $1";
    let rows = store.read(sql, &[limit.into()]).await?;
    Ok(rows.iter().map(|row| UnsupervisedSplit { id: row.text(0), person_key: row.text(1), other_key: row.text(2) }).collect())
}

/// Marks person splits as processed by the supervision (fraud detection) rules. On PostgreSQL, skips splits that are being
/// published, because the publisher locks the same rows in a different order. They are processed again later.
///
/// # Errors
/// The database failed.
pub async fn mark_splits_supervised(tx: &mut Tx, splits: &[UnsupervisedSplit]) -> Result<(), Error> {
    const SKIP_LOCKED: &str =
        " AND EXISTS (SELECT 1 FROM identity_event e WHERE e.id = value ->> 0 FOR NO KEY UPDATE SKIP LOCKED)";
    let sql = "UPDATE identity_event SET looked = 1 FROM {rows} WHERE identity_event.id = value ->> 0";
    let skip_locked = if tx.backend() == db::Backend::Postgres { SKIP_LOCKED } else { "" };
    tx.execute(&format!("{sql}{skip_locked}"), &[Arg::rows(splits.iter().map(|split| &split.id))]).await?;
    Ok(())
}

/// Returns the oldest unpublished merges and splits.
///
/// # Errors
/// The database failed.
pub async fn unpublished_events(store: &Store, limit: i64) -> Result<Vec<IdentityEvent>, Error> {
    let sql =
        "SELECT id, kind, person_key, other_key, event_id, at FROM identity_event WHERE published = 0 ORDER BY at, id LIMIT $1";
    store.read(sql, &[limit.into()]).await.map(all)
}

/// Returns the person index revision (count of identity decisions) of the oldest merge or split still in the outbox, or `None`
/// if all are published.
pub(crate) async fn first_unpublished_revision(store: &Store) -> Result<Option<i64>, Error> {
    let sql = "SELECT turn FROM identity_event WHERE published = 0 ORDER BY at LIMIT 1";
    store.read(sql, &[]).await.map(first)
}

/// Selects one change for [`has_pending_changes`].
pub(crate) const PENDING_CHANGE: &str =
    "SELECT id FROM identity_event WHERE published = 0 UNION ALL SELECT id FROM identity_late LIMIT 1";

/// Returns whether a person merge or split is still unpublished, or must still be applied to events that were stored
/// concurrently with it.
pub(crate) async fn has_pending_changes(store: &Store) -> Result<bool, Error> {
    Ok(!store.read(PENDING_CHANGE, &[]).await?.is_empty())
}

/// Marks the merges and splits with these IDs as published in the outbox, and returns how many of them were unpublished.
pub(crate) async fn mark_events_published(tx: &mut Tx, ids: Rows) -> Result<u64, Error> {
    let sql = "UPDATE identity_event SET published = 1 FROM {rows} \
         WHERE identity_event.id = value ->> 0 AND COALESCE(published = 0, FALSE)";
    tx.execute(sql, &[ids.into()]).await
}

/// Queues a follow-up task in `identity_late` for each merge or split of `persons` that is newer than the person index
/// `revision`. The task applies that change to events that were stored concurrently with it.
///
/// All tasks get the time of the latest merge or split of any person. `suffix` makes the task IDs unique.
pub(crate) async fn note_changes(tx: &mut Tx, persons: Rows, revision: i64, suffix: &str) -> Result<(), Error> {
    let sql = "WITH since AS (SELECT id, at, kind, person_key, other_key FROM identity_event WHERE turn > $2), \
         changed AS (SELECT id, at, kind, CASE WHEN kind = 'person.split' THEN person_key ELSE other_key END AS k FROM since) \
         INSERT INTO identity_late (id, change, at, person_key, led_to, step) \
         SELECT c.id || $3, c.id, (SELECT MAX(at) FROM changed), c.k, COALESCE(r.new_key, ''), \
            CASE WHEN c.kind = 'person.split' OR r.new_key IS NULL THEN 'follow' ELSE 'tell' END \
         FROM changed c LEFT JOIN person_redirect r ON r.old_key = c.k WHERE c.k IN (SELECT value ->> 0 FROM {rows}) ON CONFLICT DO NOTHING";
    tx.put(sql, [persons.into(), revision.into(), suffix.into()]).await
}

/// Queues person splits to be published again if they restored one of the keys in `persons` after an unpublished merge had
/// retired it. `published` is the last published revision of the person index. `suffix` makes the task IDs unique.
///
/// If that merge is published after the records now being stored, it moves them to the other person. The original split lists
/// them only if they were already committed.
pub(crate) async fn note_revivals(tx: &mut Tx, persons: Rows, published: i64, suffix: &str) -> Result<(), Error> {
    let sql = "INSERT INTO identity_late (id, change, at, person_key, led_to, step) \
         SELECT s.id || ':back' || $3, s.id, (SELECT MAX(at) FROM identity_event WHERE turn > $2) + 1, s.other_key, s.person_key, 'tell' \
         FROM identity_event s WHERE s.turn > $2 AND s.kind = 'person.split' AND (s.other_key || '') IN (SELECT value ->> 0 FROM {rows}) \
         AND EXISTS (SELECT 1 FROM identity_event m WHERE m.other_key = s.other_key AND m.kind = 'person.merged' AND m.turn + 0 > $2) \
         AND NOT EXISTS (SELECT 1 FROM person_redirect r WHERE r.old_key = s.other_key) ON CONFLICT DO NOTHING";
    tx.put(sql, [persons.into(), published.into(), suffix.into()]).await
}

/// Queues a follow-up task that reassigns the events of `person` once more after the split with ID `split`. This is needed
/// because the split's transaction does not see records that another batch commits concurrently, nor does that batch see the
/// split.
pub(crate) async fn note_split(tx: &mut Tx, split: &str, at: i64, person: &str) -> Result<(), Error> {
    let sql = "INSERT INTO identity_late (id, change, at, person_key, led_to, step) VALUES ($1, $1, $2, $3, '', 'follow')";
    tx.execute(sql, &[split.into(), at.into(), person.into()]).await.map(drop)
}

/// Returns the IDs of up to `limit` of the oldest queued tasks for reassigning a person's events after a merge or split.
pub(crate) async fn due_note_ids(store: &Store, limit: i64) -> Result<Vec<String>, Error> {
    let sql = "SELECT id FROM identity_late WHERE step = 'follow' ORDER BY at LIMIT $1";
    store.read(sql, &[limit.into()]).await.map(all)
}

/// Returns the queued task `id` for reassigning a person's events after a merge or split, with that person's current key.
/// `None` if the task no longer exists.
pub(crate) async fn late_note(tx: &mut Tx, id: &str) -> Result<Option<LateNote>, Error> {
    let sql = "SELECT COALESCE(r.new_key, l.person_key), e.event_id FROM identity_late l JOIN identity_event e ON e.id = l.change \
         LEFT JOIN person_redirect r ON r.old_key = l.person_key WHERE l.id = $1";
    tx.read(sql, &[id.into()]).await.map(first)
}

/// Deletes a completed task from `identity_late`, the queue of follow-up work after merges and splits.
pub(crate) async fn delete_note(tx: &mut Tx, id: &str) -> Result<(), Error> {
    let sql = "DELETE FROM identity_late WHERE id = $1";
    tx.execute(sql, &[id.into()]).await.map(drop)
}

/// Moves a follow-up task for a merge or split to the end of its queue, by setting its time to `now`.
pub(crate) async fn postpone_note(store: &Store, id: &str, now: i64) -> Result<(), Error> {
    let sql = "UPDATE identity_late SET at = $2 WHERE id = $1";
    store.write(sql, &[id.into(), now.into()]).await.map(drop)
}

/// Returns up to `limit` of the oldest merges and splits that must be published again, because events with the old person keys
/// were stored concurrently.
pub(crate) async fn republications(store: &Store, limit: i64) -> Result<Vec<Republication>, Error> {
    let sql = "SELECT l.id, e.kind, l.led_to, l.person_key, e.event_id, l.at, e.id \
         FROM identity_late l CROSS JOIN identity_event e WHERE e.id = l.change AND l.step = 'tell' ORDER BY l.at, l.id LIMIT $1";
    store.read(sql, &[limit.into()]).await.map(all)
}

/// Marks the follow-up tasks `ids`, which republish a person merge or split, as sent. Returns how many were still unsent. The
/// tasks stay queued for their next step, which reassigns the affected persons' events.
pub(crate) async fn mark_notes_published(tx: &mut Tx, ids: Rows) -> Result<u64, Error> {
    let sql = "UPDATE identity_late SET step = 'follow' WHERE step = 'tell' AND id IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[ids.into()]).await
}

/// For each (person key, event ID), returns which source records link that event to that person, as prefixes of the record IDs.
/// Also finds events stored under keys that were merged into the person.
pub(crate) async fn filed_mentions(store: &Store, mentions: &[EventKey<'_>]) -> Result<Vec<FiledEvent>, Error> {
    let sql = "SELECT value ->> 0, e.event_id, e.records FROM {rows} CROSS JOIN person_event e \
         WHERE e.person_key = value ->> 0 AND e.event_id = value ->> 1 \
         UNION ALL SELECT value ->> 0, e.event_id, e.records FROM {rows} CROSS JOIN person_redirect r CROSS JOIN person_event e \
         WHERE r.new_key = value ->> 0 AND e.person_key = r.old_key AND e.event_id = value ->> 1";
    store.read(sql, &[Arg::rows(mentions)]).await.map(all)
}

/// For each (person key, event ID), returns the person's current key after any merge, and whether the event is stored under the
/// given key, has moved away from it, or never was there.
pub(crate) async fn key_statuses(store: &Store, mentions: &[EventKey<'_>]) -> Result<Vec<KeyStatus>, Error> {
    let sql = "SELECT value ->> 0, value ->> 1, \
            COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = value ->> 0), value ->> 0), \
            COALESCE((SELECT CASE WHEN e.records = '' THEN 'left' ELSE 'there' END FROM person_event e \
                WHERE e.person_key = value ->> 0 AND e.event_id = value ->> 1), '') FROM {rows}";
    store.read(sql, &[Arg::rows(mentions)]).await.map(all)
}

/// Returns the (person key, event ID) pairs in `replacements` whose key must not be replaced with the current one. A
/// replacement is unsafe if the current key was once merged away, and no later split moved this event back to it.
///
/// A receiver that learns of that merge only now would move the event to a namesake, and no split would move it back.
pub(crate) async fn unsafe_replacements(store: &Store, replacements: &[KeyReplacement<'_>]) -> Result<Vec<KeyInEvent>, Error> {
    let sql = "SELECT value ->> 0, value ->> 1 FROM {rows} CROSS JOIN identity_event m \
         WHERE m.other_key = value ->> 2 AND COALESCE(m.kind = 'person.merged', FALSE) AND NOT EXISTS ( \
            SELECT 1 FROM identity_event s CROSS JOIN identity_moved l WHERE s.other_key = m.other_key AND s.person_key = m.person_key \
            AND s.at >= m.at AND l.change = s.id AND l.kind = 'event' AND l.id = value ->> 1)";
    store.read(sql, &[Arg::rows(replacements)]).await.map(all)
}

/// Returns the events stored under these person keys or under keys merged into them, each with the ID prefixes of the source
/// records that currently tie it to that person.
pub(crate) async fn sent_events(store: &Store, keys: Rows) -> Result<Vec<SentEvent>, Error> {
    let sql = "WITH names AS (SELECT value ->> 0 AS p, value ->> 0 AS k FROM {rows} \
            UNION SELECT r.new_key, r.old_key FROM {rows} CROSS JOIN person_redirect r WHERE r.new_key = value ->> 0) \
         SELECT e.event_id, n.p, e.records FROM names n CROSS JOIN person_event e WHERE e.person_key = n.k";
    store.read(sql, &[keys.into()]).await.map(all)
}

/// Returns the events that each of `splits` moved to the separated person. Splits from database format 1 have no such log, so
/// it returns the events that changed the moved source records instead. A republished split gives no rows, because it carries
/// the ID of its follow-up task.
pub(crate) async fn split_events(store: &Store, splits: &[&IdentityEvent]) -> Result<Vec<SplitEvent>, Error> {
    let sql = "SELECT m.change, m.id, value ->> 2 FROM {rows} CROSS JOIN identity_moved m WHERE m.change = value ->> 0 AND m.kind = 'event' \
         UNION SELECT value ->> 0, h.event_id, value ->> 2 FROM {rows} CROSS JOIN source_record s CROSS JOIN said h WHERE s.person_key = value ->> 1 \
         AND h.reference_id = s.reference_id AND NOT EXISTS (SELECT 1 FROM identity_moved m WHERE m.change = value ->> 0) \
         AND EXISTS (SELECT 1 FROM identity_event e WHERE e.id = value ->> 0)";
    store.read(sql, &[Arg::rows(splits.iter().map(|split| (&split.id, &split.other_key, &split.person_key)))]).await.map(all)
}

/// Returns the cutoff between two event ID schemes in each hash chain of the audit log, as a sequence number. Up to and
/// including that row, receivers were sent the event ID that the hub stores. Later deliveries have event IDs of their own.
pub(crate) async fn stored_ids_ends(store: &Store) -> Result<Vec<StoredIdsEnd>, Error> {
    let sql = "SELECT chain, seq FROM stored_ids_until";
    store.read(sql, &[]).await.map(all)
}
