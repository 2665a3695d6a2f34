//! Writes the decisions of one batch to the database. Each SQL statement is one round trip, and rows are sorted so that locks
//! are always taken in the same order.

mod review_task;
mod rows;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{
    batch::Batch,
    batch_types::Move,
    decision_lock::{lock_and_increment, next_timestamp},
    match_context::MatchContext,
    reassign,
    remark::OTHER_NAME,
    review_dedup::deduplicate,
    zero_numbers,
};
use db::{Arg, Error, Rows, Tx};
use rows::{claims, history_rows, links, moved, names, number_remark_rows, numbers, persons, retired, review_row, statements};

pub(super) use review_task::NewReviewTask;
pub(super) use rows::{golden_rows, retired_row, review_id};

const ADD_PERSONS: &str = "INSERT INTO person (person_key, state, profile, version, created_at, seq, turn) \
     SELECT value ->> 0, 'active', value ->> 1, 1, $2, CAST(value ->> 2 AS BIGINT), \
     (SELECT turn FROM identity_turn WHERE name = 'index') FROM {rows}";
pub(super) const CHANGE_PERSONS: &str = "UPDATE person SET version = version + 1, profile = value ->> 1, \
     turn = (SELECT turn FROM identity_turn WHERE name = 'index') FROM {rows} WHERE person_key = value ->> 0";
const ADD_NUMBERS: &str = "INSERT INTO person_identifier (number_hash, person_key, number, class, active, event_id, since) \
     SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, 1, value ->> 4, $2 FROM {rows} \
     WHERE 1 = 1 ON CONFLICT DO NOTHING";
pub(super) const ADD_STATEMENTS: &str = "INSERT INTO statement (said_id, sealed) SELECT value ->> 0, value ->> 1 FROM {rows} WHERE 1 = 1 \
     ON CONFLICT DO NOTHING";
const ADD_LINKS: &str = "INSERT INTO source_record \
     (reference_id, system, reference, person_key, evidence, event_id, linked_at, said_id, said_at, remarks, first_key) \
     SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 4, value ->> 5, $2, value ->> 6, $2, \
     value ->> 7, value ->> 3 FROM {rows}";
const CHANGE_LINKS: &str = "UPDATE source_record SET person_key = value ->> 3, said_id = value ->> 6, said_at = $2, \
     remarks = value ->> 7 FROM {rows} WHERE reference_id = value ->> 0";
const PIN: &str = "UPDATE source_record SET pinned = 1 FROM {rows} WHERE person_key = value ->> 0 AND said_id = value ->> 1";
const SET_NUMBER_REMARK: &str = "UPDATE source_record SET remarks = TRIM(REPLACE(REPLACE(remarks, $2, '') || ' ' || (value ->> 2), '  ', ' ')) \
     FROM {rows} WHERE person_key = value ->> 0 AND said_id = value ->> 1";
pub(super) const TRANSFER_NUMBERS: &str = "UPDATE person_identifier SET person_key = value ->> 1, awarded = 0 FROM {rows} WHERE number_hash = value ->> 0 AND active = 1";
const ADD_HISTORY: &str = "INSERT INTO said (reference_id, said_id, event_id, at) SELECT value ->> 0, value ->> 1, value ->> 2, \
     CAST(value ->> 3 AS BIGINT) FROM {rows} WHERE 1 = 1 ON CONFLICT DO NOTHING";
const COUNT_NAMES: &str = "INSERT INTO name_count (hash, records, turn) \
     SELECT CAST(value ->> 0 AS BIGINT), CAST(value ->> 1 AS BIGINT), (SELECT turn FROM identity_turn WHERE name = 'index') \
     FROM {rows} WHERE 1 = 1 \
     ON CONFLICT (hash) DO UPDATE SET records = name_count.records + excluded.records, turn = excluded.turn";
const ADD_SURNAMES: &str = "INSERT INTO number_giver (number_hash, surname) SELECT value ->> 0, value ->> 1 FROM {rows} WHERE 1 = 1 ON CONFLICT DO NOTHING";
/// The SQL statements of a merge. Each input row has the `old` and the `new` key. The first statement logs everything that
/// moves, so that the merge can be undone.
const RETIRE: [&str; 9] = [
    "INSERT INTO identity_moved (change, kind, id) \
     SELECT value ->> 'id', 'record', s.reference_id FROM {rows} CROSS JOIN source_record s WHERE s.person_key = value ->> 'old' \
     UNION ALL SELECT value ->> 'id', 'number', i.number_hash FROM {rows} CROSS JOIN person_identifier i \
     WHERE i.person_key = value ->> 'old' AND COALESCE(i.active = 1, FALSE) \
     UNION ALL SELECT value ->> 'id', 'person', r.id FROM {rows} CROSS JOIN review_item r \
     WHERE r.person_key = value ->> 'old' AND COALESCE(r.state = 'open', FALSE) \
     UNION ALL SELECT value ->> 'id', 'other', r.id FROM {rows} CROSS JOIN review_item r \
     WHERE r.other_key = value ->> 'old' AND COALESCE(r.state = 'open', FALSE)",
    "UPDATE person_identifier SET person_key = value ->> 'new' FROM {rows} WHERE person_key = value ->> 'old'",
    "UPDATE source_record SET person_key = value ->> 'new' FROM {rows} WHERE person_key = value ->> 'old'",
    "UPDATE person_redirect SET new_key = value ->> 'new' FROM {rows} WHERE new_key = value ->> 'old'",
    "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) \
     SELECT value ->> 'old', value ->> 'new', value ->> 'why', value ->> 'e', CAST(value ->> 'at' AS BIGINT) FROM {rows}",
    "UPDATE person SET state = 'merged', version = version + 1, turn = (SELECT turn FROM identity_turn WHERE name = 'index') \
     FROM {rows} WHERE person_key = value ->> 'old'",
    "UPDATE review_item SET person_key = value ->> 'new' FROM {rows} \
     WHERE person_key = value ->> 'old' AND COALESCE(state = 'open', FALSE)",
    "UPDATE review_item SET other_key = value ->> 'new' FROM {rows} \
     WHERE other_key = value ->> 'old' AND COALESCE(state = 'open', FALSE)",
    "INSERT INTO identity_event (id, kind, person_key, other_key, event_id, at, published, turn) \
     SELECT value ->> 'id', 'person.merged', value ->> 'new', value ->> 'old', value ->> 'e', CAST(value ->> 'at' AS BIGINT), 0, \
     (SELECT turn FROM identity_turn WHERE name = 'index') FROM {rows}",
];
/// Closes the review tasks that a merge has answered. It scans all tasks of a surviving person, so pass one row per survivor.
const CLOSE_JOINED_REVIEWS: &str = "UPDATE review_item SET state = 'closed', decision = 'joined', closed_at = CAST(value ->> 'at' AS BIGINT) FROM {rows} \
     WHERE COALESCE(state = 'open', FALSE) AND person_key = value ->> 'new' AND other_key = value ->> 'new' \
     AND (reason IN ('uncertain-match', 'ambiguous') OR value ->> 'why' = 'evidence' AND fields <> '[]')";
/// Moves a statement's records to another person. Receivers of the old key are notified as for a manual split.
const MOVE: [&str; 2] = [
    "UPDATE source_record SET person_key = value ->> 'new' FROM {rows} WHERE person_key = value ->> 'old' AND said_id = value ->> 'i'",
    "INSERT INTO statement_moved (said_id, person_key, turn) SELECT value ->> 'i', value ->> 'old', \
     (SELECT turn FROM identity_turn WHERE name = 'index') FROM {rows} WHERE 1 = 1 ON CONFLICT DO NOTHING",
];
/// Inserts review tasks idempotently. Two kinds of closed task are reopened: a corrected one, whose record has changed its
/// number back, and an automatically closed claim to an ID number that is made again.
pub(super) const ADD_REVIEWS: &str = "INSERT INTO review_item (id, reason, state, person_key, other_key, system, event_id, evidence, decision, \
     opened_at, closed_at, tenths, fields, model, reference_id, said_id) \
     SELECT value ->> 'id', value ->> 'r', 'open', value ->> 'k', value ->> 'o', value ->> 's', value ->> 'e', value ->> 'v', '', $2, 0, \
     CAST(value ->> 't' AS BIGINT), value ->> 'f', value ->> 'm', value ->> 'ref', value ->> 'i' FROM {rows} WHERE 1 = 1 \
     ON CONFLICT (id) DO UPDATE SET state = 'open', decision = '', note = '', closed_at = 0, opened_at = excluded.opened_at, \
     person_key = excluded.person_key, other_key = excluded.other_key, event_id = excluded.event_id, said_id = excluded.said_id, \
     system = excluded.system, reference_id = excluded.reference_id, division = '?' \
     WHERE review_item.decision = 'corrected' \
     OR review_item.decision = 'parted' AND excluded.reason = 'number-held-by-other-name' AND excluded.fields <> '[]'";

/// Writes a batch and increments the decision counter. Does not commit.
pub(super) async fn write(tx: &mut Tx, batch: &mut Batch<'_>, context: &MatchContext) -> Result<(), Error> {
    assign_sequence_numbers(batch);
    lock_and_increment(tx).await?;
    let now = [Arg::Int(batch.now)];
    execute_rows(tx, ADD_PERSONS, persons(batch, context, true)?, &now).await?;
    execute_rows(tx, CHANGE_PERSONS, persons(batch, context, false)?, &[]).await?;
    execute_rows(tx, zero_numbers::CLAIM, claims(batch, context), &[]).await?;
    execute_rows(tx, ADD_STATEMENTS, statements(batch, context)?, &[]).await?;
    execute_rows(tx, ADD_LINKS, links(batch, false), &now).await?;
    execute_rows(tx, ADD_HISTORY, history_rows(batch), &[]).await?;
    execute_rows(tx, COUNT_NAMES, names(batch), &[]).await?;
    execute_rows(tx, ADD_SURNAMES, batch.surnames.new.iter().collect(), &[]).await?;
    // Write merges first, because a person who lost a record may have been merged before or after that.
    if !batch.merges.is_empty() {
        let at = next_timestamp(tx).await?;
        retire(tx, retired(batch, at)).await?;
    }
    for statement in MOVE {
        execute_json_rows(tx, statement, moved(batch), "i", &[]).await?;
    }
    execute_rows(tx, CHANGE_LINKS, links(batch, true), &now).await?;
    execute_rows(
        tx,
        PIN,
        batch.pins.iter().map(|(person, statement_id)| (&batch.person(*person).key, statement_id)).collect(),
        &[],
    )
    .await?;
    execute_rows(tx, SET_NUMBER_REMARK, number_remark_rows(batch), &[OTHER_NAME.into()]).await?;
    execute_rows(tx, ADD_NUMBERS, numbers(batch, context)?, &now).await?;
    let transfers: BTreeMap<_, _> = batch.transfers.iter().map(|(number, [_, to])| (number, &batch.person(*to).key)).collect();
    execute_rows(tx, TRANSFER_NUMBERS, transfers.into_iter().collect(), &[]).await?;
    let (pending, parted) = deduplicate(tx, batch).await?;
    reassign_moved_records(tx, batch, context, &parted).await?;
    let reviews = pending.into_iter().map(|review| review_row(batch, review, context));
    let mut ids = BTreeSet::new();
    let reviews = reviews.filter(|row| ids.insert(row["id"].to_string())).collect();
    execute_json_rows(tx, ADD_REVIEWS, reviews, "id", &now).await?;
    Ok(())
}

/// Reassigns the events and facts of moved records, and reruns the supervision rules for the `parted` persons, who turned out
/// to be different.
async fn reassign_moved_records(tx: &mut Tx, batch: &Batch<'_>, context: &MatchContext, parted: &[String]) -> Result<(), Error> {
    let direction = |moved: &Move<'_>| [moved.from, moved.to].map(|person| batch.person(person).key.as_str());
    let directions: BTreeMap<_, _> =
        batch.moves_of_stored_persons().map(|moved| (direction(moved), moved.assertion.event.as_str())).collect();
    if !directions.is_empty() {
        let persons: Rows = directions.keys().flatten().copied().chain(parted.iter().map(String::as_str)).collect();
        versions::facts::lock_for_persons(tx, persons).await?;
    }
    for (direction, event_id) in directions {
        reassign::reassign_and_announce(tx, &context.keys, direction, event_id).await?;
    }
    versions::facts::mark_due(tx, parted.iter().collect()).await
}

/// Writes merges from rows built by [`retired_row`], and closes the review tasks that they answer.
pub(super) async fn retire(tx: &mut Tx, mut rows: Vec<Value>) -> Result<(), Error> {
    for statement in RETIRE {
        execute_json_rows(tx, statement, rows.clone(), "old", &[]).await?;
    }
    let mut survivors = BTreeSet::new();
    rows.retain(|row| survivors.insert((row["new"].to_string(), row["why"].to_string())));
    execute_json_rows(tx, CLOSE_JOINED_REVIEWS, rows, "new", &[]).await.map(drop)
}

/// Executes one SQL statement over already sorted rows. Does nothing if there are none.
pub(super) async fn execute_rows(tx: &mut Tx, statement: &str, rows: Rows, more: &[Arg]) -> Result<(), Error> {
    if rows.is_empty() {
        return Ok(());
    }
    let args: Vec<Arg> = [rows.into()].into_iter().chain(more.iter().cloned()).collect();
    tx.execute(statement, &args).await.map(|_| ())
}

/// Executes one SQL statement over a few JSON object rows, sorted by the field `by`. Returns the number of affected rows.
/// Does nothing if there are none.
pub(super) async fn execute_json_rows(
    tx: &mut Tx,
    statement: &str,
    mut rows: Vec<Value>,
    by: &str,
    more: &[Arg],
) -> Result<u64, Error> {
    if rows.is_empty() {
        return Ok(0);
    }
    rows.sort_by(|one, other| one[by].as_str().cmp(&other[by].as_str()));
    let args: Vec<Arg> = [Arg::Text(Value::from(rows).to_string())].into_iter().chain(more.iter().cloned()).collect();
    tx.execute(statement, &args).await
}

/// Assigns sequence numbers to the new persons that were not merged within the batch.
fn assign_sequence_numbers(batch: &mut Batch<'_>) {
    for person in 0..batch.states.len() {
        let is_root = u32::try_from(person).is_ok_and(|person| batch.root(person) == person);
        if is_root && batch.states[person].is_new {
            batch.last += 1;
            batch.states[person].seq = batch.last;
        }
    }
}
