//! Review tasks, and the marks that two persons are different (cannot-link constraints).

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    access::{Reader, Retirement, all, execute_json_rows, execute_merges, first},
    changes::Change,
};
use db::{Arg, Error, Rows, Store, Tx};
use model::event::PersonKey;

const COLUMNS: &str = "id, reason, state, person_key, other_key, system, event_id, tenths, fields, model, decision, note, opened_at, \
         postponed_at, closed_at, reference_id, said_id";
/// SQL expression for [`RankedReview::stake`], selected after [`COLUMNS`].
const STAKE: &str = "(SELECT COUNT(DISTINCT l.object_id) FROM fact_link l JOIN fact f ON f.object_id = l.object_id AND f.deleted = 0 \
         WHERE l.kind = 'person' AND l.gone = 0 AND l.value IN (SELECT review_item.person_key UNION ALL SELECT review_item.other_key \
         UNION ALL SELECT d.old_key FROM person_redirect d WHERE d.new_key IN (review_item.person_key, review_item.other_key)) \
         AND f.dataset IN ('assistance-case', 'assistance-payment', 'medical-settlement', 'welfare-entitlement'))";
/// Subquery for all keys of person `$1`.
const NAMES: &str =
    "(SELECT person_key FROM person WHERE person_key = $1 UNION SELECT old_key FROM person_redirect WHERE new_key = $1)";
/// Subquery for all keys of person `$2`.
const OTHER_NAMES: &str =
    "(SELECT person_key FROM person WHERE person_key = $2 UNION SELECT old_key FROM person_redirect WHERE new_key = $2)";

result_rows! {
    /// A review task as stored.
    pub(crate) struct StoredReview {
        id: String,
        reason: String,
        state: String,
        person_key: PersonKey,
        other_key: PersonKey,
        system: String,
        event_id: String,
        tenths: i64,
        /// The compared fields as JSON.
        fields: String,
        model: String,
        decision: String,
        note: String,
        opened_at: i64,
        postponed_at: i64,
        closed_at: i64,
        record_id: String,
        statement_id: String,
    }

    /// A review task with what is at stake.
    pub(crate) struct RankedReview {
        task: StoredReview,
        /// Number of benefits, payments and cases of the two persons.
        stake: i64,
    }

    /// A review task with its encrypted statement. Its stake is not computed.
    pub(crate) struct ReviewWithStatement {
        review: RankedReview,
        sealed: String,
    }

    /// An open review task.
    pub(crate) struct OpenTask {
        id: String,
        reason: String,
        person_key: String,
        other_key: String,
        /// The compared fields as JSON. `[]` if the task has no score.
        fields: String,
    }

    /// An open review task with the stored and the pending statement of its record.
    pub(crate) struct RelatedTask {
        id: String,
        event_id: String,
        stored_sealed: String,
        pending_sealed: String,
        reason: String,
        fields: String,
        record_id: String,
        stored_statement_id: String,
    }

    /// An open or closed review task, with the facts that show which merges took it over.
    pub(crate) struct PastTask {
        id: String,
        reason: String,
        person_key: String,
        other_key: String,
        opened_at: i64,
        closed_at: i64,
        decision: String,
        event_id: String,
        statement_id: String,
        sealed: Option<String>,
    }

    /// A source record or a change that the page of a review task shows.
    pub(crate) struct ShownItem {
        statement_id: String,
        person_key: String,
        id: String,
    }

    /// The record and statement of a review task that was reopened.
    pub(crate) struct ReopenedTask {
        record_id: String,
        statement_id: String,
    }

    /// The other person of a review task.
    pub(crate) struct ReviewedPerson {
        key: String,
        /// `first` or `second`: this person's side in the task.
        side: String,
        decision: String,
    }

    /// A statement that a reviewer ruled out for a record.
    pub(crate) struct RejectedStatement {
        task_id: String,
        number_hash: String,
        statement_id: String,
        sealed: String,
    }

    /// The current keys of two persons who are marked as different.
    pub(crate) struct CannotLink {
        one: String,
        other: String,
    }
}

input_rows! {
    /// A known record that gives a new ID number, with the ID of the review task that this raises.
    pub(crate) struct NumberChange<'a> {
        task_id: &'a str,
        number_hash: &'a str,
        person: &'a str,
        record_id: &'a str,
    }
}

/// A review task to insert.
pub(crate) struct NewReview {
    pub id: String,
    pub reason: String,
    pub person_key: String,
    pub other_key: String,
    pub system: String,
    pub event_id: String,
    /// The evidence as JSON.
    pub evidence: String,
    pub tenths: i64,
    /// The compared fields as JSON. `[]` if the task has no score.
    pub fields: String,
    pub model: String,
    pub record_id: String,
    pub statement_id: String,
}

/// The order in which candidates for a list of review tasks are taken.
#[derive(Clone, Copy)]
pub(crate) enum ReviewOrder {
    HighestScore,
    Oldest,
}

/// Selects review tasks for a list. An empty string matches every value.
pub(crate) struct ReviewFilter<'a> {
    pub state: &'a str,
    pub reason: &'a str,
    /// A prefix of the division code.
    pub division: &'a str,
    pub order: ReviewOrder,
    /// Number of matching tasks that are ranked by stake.
    pub candidates: i64,
    pub limit: i64,
}

/// Returns up to `filter.limit` identity review tasks that match `filter`, ranked by impact. Tasks that affect more benefits,
/// payments and cases come first, and postponed tasks last. Only the first `filter.candidates` tasks in `filter.order` are
/// ranked.
pub(crate) async fn ranked_reviews(store: &Store, filter: &ReviewFilter<'_>) -> Result<Vec<RankedReview>, Error> {
    let order = match filter.order {
        ReviewOrder::HighestScore => "postponed_at, tenths DESC, opened_at",
        ReviewOrder::Oldest => "opened_at",
    };
    let sql = format!(
        "SELECT {COLUMNS}, {STAKE} AS stake FROM (SELECT * FROM review_item WHERE (state = $1 OR $1 = '') AND (reason = $2 OR $2 = '') \
         AND substr(division, 1, length($3)) = $3 ORDER BY {order}, id LIMIT $4) AS review_item \
         ORDER BY postponed_at, stake DESC, tenths DESC, opened_at, id LIMIT $5"
    );
    let args = [filter.state.into(), filter.reason.into(), filter.division.into(), filter.candidates.into(), filter.limit.into()];
    store.read(&sql, &args).await.map(all)
}

/// Returns a review task by ID.
pub(crate) async fn review(reader: Reader<'_>, id: &str) -> Result<Option<RankedReview>, Error> {
    let sql = format!("SELECT {COLUMNS}, {STAKE} FROM review_item WHERE id = $1");
    reader.read(&sql, &[id.into()]).await.map(first)
}

/// Returns the open review tasks that concern only person `key`, because one of their own source records contradicts them. Each
/// comes with the encrypted attributes under review.
pub(crate) async fn open_reviews_about_one(tx: &mut Tx, key: &PersonKey) -> Result<Vec<ReviewWithStatement>, Error> {
    let sql = format!(
        "SELECT {COLUMNS}, CAST(0 AS BIGINT), (SELECT t.sealed FROM statement t WHERE t.said_id = review_item.said_id) \
         FROM review_item WHERE person_key = $1 AND other_key = $1 AND closed_at = 0"
    );
    tx.read(&sql, &[key.as_str().into()]).await.map(all)
}

/// Returns the open identity review tasks that involve any of these person keys.
pub(crate) async fn open_tasks(reader: Reader<'_>, keys: Rows) -> Result<Vec<OpenTask>, Error> {
    let sql = "SELECT r.id, r.reason, r.person_key, r.other_key, r.fields FROM {rows} CROSS JOIN review_item r \
         WHERE r.person_key = value ->> 0 AND COALESCE(r.closed_at = 0, FALSE) \
         UNION SELECT r.id, r.reason, r.person_key, r.other_key, r.fields FROM {rows} CROSS JOIN review_item r \
         WHERE r.other_key = value ->> 0 AND COALESCE(r.closed_at = 0, FALSE)";
    reader.read(sql, &[keys.into()]).await.map(all)
}

/// Returns the IDs of the open tasks about a person, oldest first.
pub(crate) async fn open_task_ids(store: &Store, key: &PersonKey) -> Result<Vec<String>, Error> {
    let sql = "SELECT id FROM review_item WHERE state = 'open' AND (person_key = $1 OR other_key = $1) ORDER BY opened_at, id";
    store.read(sql, &[key.as_str().into()]).await.map(all)
}

/// Returns the open review tasks that an answer to task `id` may settle. These are the task itself, and its two persons' other
/// tasks that have this `reason` and no match score.
///
/// If task `id` has a match score, it compares two persons. It is then included only while its source record is the first
/// person's only record.
pub(crate) async fn related_tasks(store: &Store, id: &str, reason: &str) -> Result<Vec<RelatedTask>, Error> {
    let sql = "SELECT r.id, r.event_id, f.sealed, w.sealed, r.reason, r.fields, r.reference_id, f.said_id \
         FROM review_item a CROSS JOIN review_item r CROSS JOIN statement w CROSS JOIN source_record s CROSS JOIN statement f \
         WHERE a.id = $1 AND r.person_key IN (a.person_key, a.other_key) AND r.closed_at = 0 \
         AND w.said_id = r.said_id AND s.reference_id = r.reference_id AND f.said_id = s.said_id \
         AND CASE WHEN r.fields = '[]' THEN r.id = a.id OR r.reason = $2 ELSE r.id = a.id AND s.person_key = r.person_key \
         AND NOT EXISTS (SELECT 1 FROM source_record o WHERE o.person_key = s.person_key AND o.reference_id <> s.reference_id) END";
    store.read(sql, &[id.into(), reason.into()]).await.map(all)
}

/// Returns the open and closed tasks about the given person keys.
pub(crate) async fn past_tasks(tx: &mut Tx, keys: &[String]) -> Result<Vec<PastTask>, Error> {
    let sql = "SELECT q.id, q.reason, q.person_key, q.other_key, q.opened_at, q.closed_at, q.decision, q.event_id, q.said_id, \
         (SELECT t.sealed FROM statement t WHERE t.said_id = q.said_id) FROM review_item q \
         WHERE q.id IN (SELECT id FROM review_item WHERE person_key IN (SELECT value ->> 0 FROM {rows}) \
         UNION SELECT id FROM review_item WHERE other_key IN (SELECT value ->> 0 FROM {rows}))";
    tx.read(sql, &[Arg::rows(keys)]).await.map(all)
}

/// Returns the state behind an open review task, so that the caller can detect changes since a reviewer saw it: the source
/// records of both persons, and the merges and splits between them. Those changes are included because an undo restores the
/// same records. Empty if the task is closed.
pub(crate) async fn shown_items(reader: Reader<'_>, task_id: &str) -> Result<Vec<ShownItem>, Error> {
    let sql = "SELECT r.said_id, s.person_key, s.reference_id FROM review_item r CROSS JOIN source_record s \
         WHERE r.id = $1 AND COALESCE(r.state = 'open', FALSE) AND s.person_key IN (r.person_key, r.other_key) \
         UNION ALL SELECT r.said_id, e.person_key, e.id FROM review_item r CROSS JOIN identity_event e \
         WHERE r.id = $1 AND COALESCE(r.state = 'open', FALSE) AND e.person_key IN (r.person_key, r.other_key) \
         AND COALESCE(e.other_key IN (r.person_key, r.other_key), FALSE)";
    reader.read(sql, &[task_id.into()]).await.map(all)
}

/// Returns the review tasks in `task_ids` whose two persons a reviewer marked as different, under any of their keys. Such a
/// task only asks which of them owns an ID number. A mark made by undoing a merge counts only for tasks opened since, so a
/// reopened task counts as it did before the merge.
///
/// Each pair of keys uses a counting subquery, because PostgreSQL turns `EXISTS` into a join of every decision with every task.
/// The sides are `MATERIALIZED`, or SQLite rescans the input rows for each.
pub(crate) async fn tasks_marked_different(store: &Store, task_ids: Rows) -> Result<Vec<String>, Error> {
    let sql = "WITH doubt AS MATERIALIZED (SELECT r.id, r.opened_at, r.person_key, r.other_key \
         FROM {rows} CROSS JOIN review_item r WHERE r.id = value ->> 0), \
         side AS MATERIALIZED (SELECT id, opened_at, person_key AS k FROM doubt UNION ALL SELECT id, opened_at, other_key FROM doubt \
         UNION ALL SELECT q.id, q.opened_at, d.old_key FROM doubt q CROSS JOIN person_redirect d \
         WHERE d.new_key IN (q.person_key, q.other_key)) \
         SELECT a.id FROM side a JOIN side b ON b.id = a.id AND b.k <> a.k \
         WHERE 0 < (SELECT COUNT(*) FROM cannot_link c WHERE c.one_key = a.k AND c.other_key = b.k AND c.lifted_at = 0 \
         AND (c.reason IN ('review', 'split') OR c.reason = 'undone' AND c.at <= a.opened_at))";
    store.read(sql, &[task_ids.into()]).await.map(all)
}

/// Returns the person keys in `keys` that have more than `max` open review tasks. It is one query, because PostgreSQL would
/// otherwise scan all tasks once per person.
pub(crate) async fn persons_with_many_tasks(store: &Store, keys: Rows, max: i64) -> Result<Vec<String>, Error> {
    let sql = "SELECT k FROM (SELECT r.person_key AS k FROM {rows} CROSS JOIN review_item r \
         WHERE r.person_key = value ->> 0 AND COALESCE(r.closed_at = 0, FALSE) \
         UNION ALL SELECT r.other_key FROM {rows} CROSS JOIN review_item r \
         WHERE r.other_key = value ->> 0 AND COALESCE(r.closed_at = 0, FALSE)) q GROUP BY k HAVING COUNT(*) > $2";
    store.read(sql, &[keys.into(), max.into()]).await.map(all)
}

/// Returns the other person of every open or closed review task that involves person `key` and was opened for `reason`, with
/// the task's decision.
pub(crate) async fn reviewed_with(tx: &mut Tx, key: &PersonKey, reason: &str) -> Result<Vec<ReviewedPerson>, Error> {
    let sql = "SELECT COALESCE(d.new_key, q.person_key), 'first', q.decision FROM review_item q \
         LEFT JOIN person_redirect d ON d.old_key = q.person_key \
         WHERE q.other_key IN (SELECT $1 UNION SELECT old_key FROM person_redirect WHERE new_key = $1) AND q.reason = $2 \
         UNION SELECT COALESCE(d.new_key, q.other_key), 'second', q.decision FROM review_item q \
         LEFT JOIN person_redirect d ON d.old_key = q.other_key \
         WHERE q.person_key IN (SELECT $1 UNION SELECT old_key FROM person_redirect WHERE new_key = $1) AND q.reason = $2";
    tx.read(sql, &[key.as_str().into(), reason.into()]).await.map(all)
}

/// Returns `holder` and the persons who dispute an ID number with them, as positions in the in-memory person index. A disputant
/// holds no ID number, and has an open or closed review task against `holder` for `reason`.
pub(crate) async fn disputant_seqs(tx: &mut Tx, holder: &PersonKey, reason: &str) -> Result<Vec<i64>, Error> {
    let sql = "SELECT seq FROM person WHERE person_key IN (SELECT $1 UNION SELECT COALESCE(d.new_key, q.person_key) FROM review_item q \
         LEFT JOIN person_redirect d ON d.old_key = q.person_key \
         WHERE q.other_key IN (SELECT $1 UNION SELECT old_key FROM person_redirect WHERE new_key = $1) AND q.reason = $2 \
         AND NOT EXISTS (SELECT 1 FROM person_identifier i WHERE i.person_key = COALESCE(d.new_key, q.person_key) AND i.active = 1))";
    tx.read(sql, &[holder.as_str().into(), reason.into()]).await.map(all)
}

/// Returns the IDs in `ids` of the review tasks that a reviewer rejected.
pub(crate) async fn rejected_task_ids(reader: Reader<'_>, ids: Rows) -> Result<Vec<String>, Error> {
    let sql = "SELECT r.id FROM {rows} CROSS JOIN review_item r WHERE r.id = value ->> 0 AND r.decision = 'rejected'";
    reader.read(sql, &[ids.into()]).await.map(all)
}

/// For source records that changed their ID number, returns the encrypted versions of their attributes that reviewers have
/// ruled out:
///
/// - those of rejected tasks about a new ID number, because format 1 gave such tasks different IDs
/// - a record's earlier statements, if a reviewer corrected an ID number of its person
pub(crate) async fn rejected_statements(
    reader: Reader<'_>,
    changes: &[NumberChange<'_>],
) -> Result<Vec<RejectedStatement>, Error> {
    let rejected = "SELECT value ->> 0, value ->> 1, s.said_id, s.sealed FROM {rows} CROSS JOIN review_item r \
         CROSS JOIN statement s WHERE r.other_key = value ->> 2 AND s.said_id = r.said_id AND COALESCE(r.reference_id = value ->> 3 \
         AND r.reason = 'two-valid-numbers' AND r.fields = '[]' AND r.decision = 'rejected', FALSE)";
    let corrected = "SELECT value ->> 0, value ->> 1, s.said_id, s.sealed FROM {rows} CROSS JOIN said h CROSS JOIN statement s \
         WHERE h.reference_id = value ->> 3 AND s.said_id = h.said_id AND (EXISTS (SELECT 1 FROM review_item r WHERE r.person_key = value ->> 2 \
            AND COALESCE(r.decision = 'corrected', FALSE)) OR EXISTS (SELECT 1 FROM review_item r WHERE r.other_key = value ->> 2 \
            AND COALESCE(r.decision = 'corrected', FALSE)))";
    reader.read(&format!("{rejected} UNION {corrected}"), &[Arg::rows(changes)]).await.map(all)
}

/// Returns the persons whom reviewers declared different from the person absorbed by `merge`: the other person of each review
/// task that the merge took over and that was answered without merging.
pub(crate) async fn persons_rejected_during_merge(tx: &mut Tx, merge: &str) -> Result<Vec<PersonKey>, Error> {
    let sql = "SELECT CASE WHEN m.kind = 'person' THEN q.other_key ELSE q.person_key END FROM identity_moved m \
         CROSS JOIN review_item q WHERE m.change = $1 AND m.kind IN ('person', 'other') AND q.id = m.id \
         AND q.decision IN ('rejected', 'corrected')";
    tx.read(sql, &[merge.into()]).await.map(all)
}

/// Inserts identity review tasks, skipping IDs that already exist. A closed task is reopened instead in two cases. Either it
/// was closed as `corrected` and the record has changed its ID number back, or it was closed automatically as `parted` and a
/// record again gives an ID number that someone with another name holds.
pub(crate) async fn insert_reviews(tx: &mut Tx, reviews: &[NewReview], now: i64) -> Result<(), Error> {
    let sql = "INSERT INTO review_item (id, reason, state, person_key, other_key, system, event_id, evidence, decision, \
         opened_at, closed_at, tenths, fields, model, reference_id, said_id) \
         SELECT value ->> 'id', value ->> 'r', 'open', value ->> 'k', value ->> 'o', value ->> 's', value ->> 'e', value ->> 'v', '', $2, 0, \
         CAST(value ->> 't' AS BIGINT), value ->> 'f', value ->> 'm', value ->> 'ref', value ->> 'i' FROM {rows} WHERE 1 = 1 \
         ON CONFLICT (id) DO UPDATE SET state = 'open', decision = '', note = '', closed_at = 0, opened_at = excluded.opened_at, \
         person_key = excluded.person_key, other_key = excluded.other_key, event_id = excluded.event_id, said_id = excluded.said_id, \
         system = excluded.system, reference_id = excluded.reference_id, division = '?' \
         WHERE review_item.decision = 'corrected' \
         OR review_item.decision = 'parted' AND excluded.reason = 'number-held-by-other-name' AND excluded.fields <> '[]'";
    let row = |new: &NewReview| {
        json!({"id": new.id, "r": new.reason, "k": new.person_key, "o": new.other_key, "s": new.system, "e": new.event_id,
            "v": new.evidence, "t": new.tenths.to_string(), "f": new.fields, "m": new.model, "ref": new.record_id,
            "i": new.statement_id})
    };
    execute_json_rows(tx, sql, reviews.iter().map(row).collect(), "id", &[now.into()]).await
}

/// Closes an identity review task, storing the reviewer's decision and note.
pub(crate) async fn close_review(tx: &mut Tx, id: &str, decision: &str, note: &str, now: i64) -> Result<(), Error> {
    let sql = "UPDATE review_item SET state = 'closed', decision = $2, note = $3, closed_at = $4 WHERE id = $1";
    tx.execute(sql, &[id.into(), decision.into(), note.into(), now.into()]).await.map(drop)
}

/// Moves an identity review task to the end of the queue, and stores the reviewer's note.
pub(crate) async fn postpone_review(tx: &mut Tx, id: &str, now: i64, note: &str) -> Result<(), Error> {
    let sql = "UPDATE review_item SET postponed_at = $2, note = $3 WHERE id = $1";
    tx.execute(sql, &[id.into(), now.into(), note.into()]).await.map(drop)
}

/// Sets the two persons that an identity review task compares.
pub(crate) async fn set_review_persons(tx: &mut Tx, id: &str, person: &PersonKey, other: &PersonKey) -> Result<(), Error> {
    let sql = "UPDATE review_item SET person_key = $2, other_key = $3 WHERE id = $1";
    tx.execute(sql, &[id.into(), person.as_str().into(), other.as_str().into()]).await.map(drop)
}

/// Closes these review tasks automatically with the decision `parted` (the two persons are different). Postponed tasks are left
/// to the reviewer who postponed them.
pub(crate) async fn close_tasks_as_parted(tx: &mut Tx, ids: Rows, now: i64) -> Result<(), Error> {
    let sql = "UPDATE review_item SET state = 'closed', decision = 'parted', closed_at = $2 FROM {rows} \
         WHERE review_item.id = value ->> 0 AND postponed_at = 0";
    tx.execute(sql, &[ids.into(), now.into()]).await.map(drop)
}

/// Closes the open review tasks for `reason` between two persons with the decision `parted` (they are different). Postponed
/// tasks are left to the reviewer who postponed them.
pub(crate) async fn close_pair_as_parted(
    tx: &mut Tx,
    one: &PersonKey,
    other: &PersonKey,
    reason: &str,
    now: i64,
) -> Result<(), Error> {
    let sql = "UPDATE review_item SET state = 'closed', decision = 'parted', closed_at = $4 \
         WHERE person_key IN ($1, $2) AND other_key IN ($1, $2) AND person_key <> other_key AND reason = $3 \
         AND closed_at = 0 AND postponed_at = 0";
    tx.execute(sql, &[one.as_str().into(), other.as_str().into(), reason.into(), now.into()]).await.map(drop)
}

/// Closes the open review tasks for `reason` between two persons with the decision `joined` (they were merged). Only tasks
/// opened at or after `since` are closed.
pub(crate) async fn close_pair_as_joined(
    tx: &mut Tx,
    one: &PersonKey,
    other: &PersonKey,
    reason: &str,
    since: i64,
    now: i64,
) -> Result<(), Error> {
    let sql = "UPDATE review_item SET state = 'closed', decision = 'joined', closed_at = $5 \
         WHERE person_key IN ($1, $2) AND other_key IN ($1, $2) AND person_key <> other_key AND reason = $3 \
         AND closed_at = 0 AND opened_at >= $4";
    tx.execute(sql, &[one.as_str().into(), other.as_str().into(), reason.into(), since.into(), now.into()]).await.map(drop)
}

/// Cleans up after an ID number correction is undone. If someone with another name held the new number, the correction opened a
/// review task, which this function closes as `parted` (different persons). While that task is open, the death of one person
/// counts for the other.
///
/// `task` identifies the corrected record. Returns the key of the other person of each closed task.
pub(crate) async fn close_claim_review(
    tx: &mut Tx,
    person: &PersonKey,
    task: &ReopenedTask,
    reason: &str,
    now: i64,
) -> Result<Vec<String>, Error> {
    let sql = "UPDATE review_item SET state = 'closed', decision = 'parted', closed_at = $5 \
         WHERE person_key = $1 AND reference_id = $2 AND said_id = $3 AND reason = $4 AND closed_at = 0 RETURNING other_key";
    tx.read(
        sql,
        &[person.as_str().into(), task.record_id.as_str().into(), task.statement_id.as_str().into(), reason.into(), now.into()],
    )
    .await
    .map(all)
}

/// Reopens the review task whose answer corrected an ID number and caused `split`, without causing a merge. The task's source
/// record must belong to `person` and still have the reviewed attributes. Returns the reopened tasks.
pub(crate) async fn reopen_correction(tx: &mut Tx, split: &Change, person: &PersonKey) -> Result<Vec<ReopenedTask>, Error> {
    let sql = "UPDATE review_item SET state = 'open', decision = '', note = '', closed_at = 0, person_key = $5, other_key = $5 \
         WHERE person_key IN ($1, $2) AND other_key = person_key AND decision = 'corrected' AND event_id = $3 AND closed_at >= $4 \
         AND EXISTS (SELECT 1 FROM source_record s WHERE s.reference_id = review_item.reference_id \
         AND s.said_id = review_item.said_id AND s.person_key = $5) RETURNING reference_id, said_id";
    tx.read(
        sql,
        &[
            split.person_key.as_str().into(),
            split.other_key.as_str().into(),
            split.event_id.as_str().into(),
            split.at.into(),
            person.as_str().into(),
        ],
    )
    .await
    .map(all)
}

/// For each merge, replaces the merged person's key with the surviving person's in all open review tasks.
pub(crate) async fn merge_review_sides(tx: &mut Tx, merges: &[Retirement<'_>]) -> Result<(), Error> {
    let statements = [
        "UPDATE review_item SET person_key = value ->> 'new' FROM {rows} \
         WHERE person_key = value ->> 'old' AND COALESCE(state = 'open', FALSE)",
        "UPDATE review_item SET other_key = value ->> 'new' FROM {rows} \
         WHERE other_key = value ->> 'old' AND COALESCE(state = 'open', FALSE)",
    ];
    for sql in statements {
        execute_merges(tx, sql, merges).await?;
    }
    Ok(())
}

/// Closes the review tasks that person merges have made pointless, because both sides are now one person. It scans all tasks of
/// a surviving person, so pass one merge per survivor.
pub(crate) async fn close_joined_reviews(tx: &mut Tx, merges: &[Retirement<'_>]) -> Result<(), Error> {
    let sql = "UPDATE review_item SET state = 'closed', decision = 'joined', closed_at = CAST(value ->> 'at' AS BIGINT) FROM {rows} \
         WHERE COALESCE(state = 'open', FALSE) AND person_key = value ->> 'new' AND other_key = value ->> 'new' \
         AND (reason IN ('uncertain-match', 'ambiguous') OR value ->> 'why' = 'evidence' AND fields <> '[]')";
    execute_json_rows(tx, sql, merges.iter().map(Retirement::json).collect(), "new", &[]).await
}

/// When `merge` is undone, puts the person key `revived` back into all review tasks in which the merge had replaced it.
///
/// It then updates both keys of those tasks to the current ones, because the other person may since have been merged into an
/// older one.
pub(crate) async fn undo_review_sides(tx: &mut Tx, merge: &str, revived: &PersonKey) -> Result<(), Error> {
    let person = "UPDATE review_item SET person_key = $2 WHERE id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind = 'person')";
    let other = "UPDATE review_item SET other_key = $2 WHERE id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind = 'other')";
    let resolve = "UPDATE review_item SET \
         person_key = COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = person_key), person_key), \
         other_key = COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = other_key), other_key) \
         WHERE id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind <> 'record')";
    let args = [Arg::from(merge), Arg::from(revived.as_str())];
    tx.execute(person, &args).await?;
    tx.execute(other, &args).await?;
    tx.execute(resolve, &args[..1]).await.map(drop)
}

/// Reopens the review tasks whose answer caused the merge with this ID, and returns them. A task whose answer only assigned an
/// ID number to one of two persons stays closed, because it merged nobody.
pub(crate) async fn reopen_answered_tasks(tx: &mut Tx, merge: &str) -> Result<Vec<ReopenedTask>, Error> {
    let sql = "UPDATE review_item SET state = 'open', decision = '', note = '', closed_at = 0 \
         WHERE (decision = 'accepted' OR decision = 'corrected' AND reason <> 'number-held-by-other-name') \
         AND person_key <> other_key \
         AND id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind <> 'record') RETURNING reference_id, said_id";
    tx.read(sql, &[merge.into()]).await.map(all)
}

/// Reopens the review tasks that `merge`, made at time `at`, had closed automatically.
pub(crate) async fn reopen_auto_closed(tx: &mut Tx, merge: &str, at: i64) -> Result<(), Error> {
    let sql = "UPDATE review_item SET state = 'open', decision = '', closed_at = 0 \
         WHERE decision = 'joined' AND closed_at = $2 AND person_key <> other_key \
         AND id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind <> 'record')";
    tx.execute(sql, &[merge.into(), at.into()]).await.map(drop)
}

/// Changes the decision to `rejected` on the review tasks that `merge`, made at time `at`, had closed automatically.
pub(crate) async fn reject_auto_closed(tx: &mut Tx, merge: &str, at: i64) -> Result<(), Error> {
    let sql = "UPDATE review_item SET decision = 'rejected' WHERE decision = 'joined' AND closed_at = $2 \
         AND id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind <> 'record')";
    tx.execute(sql, &[merge.into(), at.into()]).await.map(drop)
}

/// After a split, moves open review tasks from person `kept` to `new` if `new` now owns their source record. Both sides of a
/// task move if it concerns only one person.
///
/// Otherwise accepting a task would merge a person it was never about.
pub(crate) async fn move_tasks_with_records(tx: &mut Tx, kept: &str, new: &str) -> Result<(), Error> {
    let sql = "UPDATE review_item SET person_key = CASE WHEN person_key = $1 THEN $2 ELSE person_key END, \
         other_key = CASE WHEN other_key = $1 THEN $2 ELSE other_key END \
         WHERE id IN (SELECT id FROM review_item WHERE person_key = $1 UNION SELECT id FROM review_item WHERE other_key = $1) \
         AND closed_at = 0 AND $2 NOT IN (person_key, other_key) \
         AND reference_id IN (SELECT s.reference_id FROM source_record s WHERE s.person_key = $2)";
    tx.execute(sql, &[kept.into(), new.into()]).await.map(drop)
}

/// Reverts the effect of `merge` on open review tasks, after a split has restored the person key `revived`. Where the merge had
/// replaced that key with `kept`, it is put back.
///
/// Tasks about a single person are skipped, because they move with their source record. A task also keeps `kept` if it really
/// refers to a third person who stays there: the key came with an earlier merge, or the task's record would otherwise belong to
/// neither of its persons.
pub(crate) async fn restore_review_sides(tx: &mut Tx, merge: &str, kept: &str, revived: &str) -> Result<(), Error> {
    for (side, opposite) in [("person", "other"), ("other", "person")] {
        let sql = format!(
            "UPDATE review_item SET {side}_key = $3 WHERE closed_at = 0 AND {side}_key = $2 \
         AND id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind = '{side}' \
         EXCEPT SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind = '{opposite}' \
         EXCEPT SELECT m.id FROM person_redirect r CROSS JOIN identity_event e CROSS JOIN identity_moved m \
         WHERE r.new_key = $2 AND r.at < (SELECT at FROM identity_event WHERE id = $1) \
         AND e.other_key = r.old_key AND e.at = r.at AND m.change = e.id AND m.kind = '{side}') \
         AND ({opposite}_key = $2 OR reference_id NOT IN (SELECT s.reference_id FROM source_record s WHERE s.person_key = $2))"
        );
        tx.execute(&sql, &[merge.into(), kept.into(), revived.into()]).await?;
    }
    Ok(())
}

/// Returns an SQL condition on `cannot_link` that matches persons `$1` and `$2` under any of their keys, in either order.
fn pair() -> String {
    format!("((one_key IN {NAMES} AND other_key IN {OTHER_NAMES}) OR (one_key IN {OTHER_NAMES} AND other_key IN {NAMES}))")
}

/// Returns the pairs of persons marked as different, by their current keys. A pair is found if its first key is a current or
/// retired key of one of the persons in `keys`.
pub(crate) async fn cannot_links(reader: Reader<'_>, keys: Rows) -> Result<Vec<CannotLink>, Error> {
    let sql = "SELECT n.p, COALESCE((SELECT d.new_key FROM person_redirect d WHERE d.old_key = l.other_key), l.other_key) \
         FROM (SELECT value ->> 0 AS p, value ->> 0 AS k FROM {rows} \
            UNION SELECT r.new_key, r.old_key FROM {rows} CROSS JOIN person_redirect r WHERE r.new_key = value ->> 0) n \
         CROSS JOIN cannot_link l WHERE l.one_key = n.k AND COALESCE(l.lifted_at = 0, FALSE)";
    reader.read(sql, &[keys.into()]).await.map(all)
}

/// Returns the current keys of the persons who are marked as different from any of `keys`.
pub(crate) async fn marked_different_from(store: &Store, keys: &[&PersonKey]) -> Result<Vec<PersonKey>, Error> {
    let sql = "SELECT DISTINCT COALESCE(r.new_key, o.k) FROM (\
         SELECT other_key AS k FROM cannot_link JOIN {rows} ON one_key = value ->> 'k' WHERE lifted_at = 0 \
         UNION SELECT one_key FROM cannot_link JOIN {rows} ON other_key = value ->> 'k' WHERE lifted_at = 0) AS o \
         LEFT JOIN person_redirect r ON r.old_key = o.k ORDER BY 1";
    let rows: Value = keys.iter().map(|key| json!({"k": key})).collect();
    store.read(sql, &[Arg::from(&rows)]).await.map(all)
}

/// Returns the reasons why two persons are marked as different. Empty if they are not.
pub(crate) async fn cannot_link_reasons(tx: &mut Tx, one: &PersonKey, other: &PersonKey) -> Result<Vec<String>, Error> {
    let sql = format!("SELECT reason FROM cannot_link WHERE lifted_at = 0 AND {}", pair());
    tx.read(&sql, &[one.as_str().into(), other.as_str().into()]).await.map(all)
}

/// Returns the reason of a manual "different persons" mark between two persons that a merge overrode at or before `at`, or
/// `None` if there was none.
pub(crate) async fn overruled_reason(tx: &mut Tx, one: &PersonKey, other: &PersonKey, at: i64) -> Result<Option<String>, Error> {
    let sql = format!(
        "SELECT reason FROM cannot_link WHERE lifted_at BETWEEN 1 AND $3 AND reason IN ('review', 'split') AND {}",
        pair()
    );
    tx.read(&sql, &[one.as_str().into(), other.as_str().into(), at.into()]).await.map(first)
}

/// Returns the reasons of the manual "different persons" marks between two persons, except the mark between the two keys of
/// `split`.
pub(crate) async fn other_manual_marks(
    tx: &mut Tx,
    one: &PersonKey,
    other: &PersonKey,
    split: &Change,
) -> Result<Vec<String>, Error> {
    let sql = format!(
        "SELECT reason FROM cannot_link WHERE lifted_at = 0 AND reason IN ('review', 'split', '{UNDONE}') AND {} \
         AND NOT (one_key IN ($3, $4) AND other_key IN ($3, $4))",
        pair()
    );
    tx.read(
        &sql,
        &[one.as_str().into(), other.as_str().into(), split.person_key.as_str().into(), split.other_key.as_str().into()],
    )
    .await
    .map(all)
}

/// Marks two persons as different, so that they are never merged automatically. The key `one` must sort before `other`.
pub(crate) async fn upsert_cannot_link(
    tx: &mut Tx,
    one: &PersonKey,
    other: &PersonKey,
    reason: &str,
    now: i64,
) -> Result<(), Error> {
    let sql = "INSERT INTO cannot_link (one_key, other_key, reason, at, lifted_at) VALUES ($1, $2, $3, $4, 0) \
         ON CONFLICT (one_key, other_key) DO UPDATE SET reason = excluded.reason, at = excluded.at, lifted_at = 0";
    tx.execute(sql, &[one.as_str().into(), other.as_str().into(), reason.into(), now.into()]).await.map(drop)
}

/// Cancels the "different persons" marks between two persons, under any of their current or retired keys.
pub(crate) async fn lift_cannot_links(tx: &mut Tx, one: &PersonKey, other: &PersonKey, now: i64) -> Result<(), Error> {
    let sql = format!("UPDATE cannot_link SET lifted_at = $3 WHERE lifted_at = 0 AND {}", pair());
    tx.execute(&sql, &[one.as_str().into(), other.as_str().into(), now.into()]).await.map(drop)
}

/// Reopens a task that was answered with "different persons", and deletes the mark that the answer set.
pub(crate) async fn reopen_rejected_review(tx: &mut Tx, id: &str, one: &PersonKey, other: &PersonKey) -> Result<(), Error> {
    let sql = "UPDATE review_item SET state = 'open', decision = '', note = '', closed_at = 0 WHERE id = $1";
    tx.execute(sql, &[id.into()]).await?;
    let sql = format!("DELETE FROM cannot_link WHERE reason = 'review' AND {}", pair());
    tx.execute(&sql, &[one.as_str().into(), other.as_str().into()]).await.map(drop)
}

/// The `cannot_link` reason for two persons whose merge was undone.
pub(crate) const UNDONE: &str = "undone";

/// A review task whose division is not known yet.
pub struct UnassignedReview {
    pub id: String,
    pub event_id: String,
}

/// Returns the next `limit` identity review tasks after the ID `after` that are not yet assigned to an administrative division.
///
/// # Errors
/// The database failed.
pub async fn reviews_without_division(store: &Store, after: &str, limit: i64) -> Result<Vec<UnassignedReview>, Error> {
    let sql = "SELECT id, event_id FROM review_item WHERE division = '?' AND id > $1 ORDER BY id LIMIT $2";
    let rows = store.read(sql, &[after.into(), limit.into()]).await?;
    Ok(rows.iter().map(|row| UnassignedReview { id: row.text(0), event_id: row.text(1) }).collect())
}

/// Sets the division of each review task whose event is in `divisions`, which is keyed by event ID.
/// The update also checks the event, because a reopened task may refer to another record by then.
///
/// # Errors
/// The database failed.
pub async fn assign_review_divisions(
    store: &Store,
    items: &[UnassignedReview],
    divisions: &BTreeMap<String, String>,
) -> Result<(), Error> {
    let rows = items.iter().filter_map(|item| Some((item.id.as_str(), item.event_id.as_str(), divisions.get(&item.event_id)?)));
    let sql =
        "UPDATE review_item SET division = value ->> 2 FROM {rows} WHERE review_item.id = value ->> 0 AND event_id = value ->> 1";
    store.write(sql, &[Arg::rows(rows)]).await.map(drop)
}

/// Counts the open identity review tasks by administrative division code.
///
/// # Errors
/// The database failed.
pub async fn open_reviews_by_division(store: &Store) -> Result<BTreeMap<String, i64>, Error> {
    let sql = "SELECT division, COUNT(*) FROM review_item WHERE state = 'open' GROUP BY division";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// The open review tasks that were opened on one day.
pub struct ReviewsOfDay {
    pub first_opened_at: i64,
    pub count: i64,
}

/// Counts the open identity review tasks of an administrative division (a code prefix) by the day, in China time, on which they
/// were opened.
///
/// # Errors
/// The database failed.
pub async fn open_reviews_by_day(store: &Store, division: &str) -> Result<Vec<ReviewsOfDay>, Error> {
    let sql = "SELECT MIN(opened_at), COUNT(*) FROM review_item WHERE state = 'open' AND substr(division, 1, length($1)) = $1 \
               GROUP BY (opened_at + 28800000) / 86400000";
    let rows = store.read(sql, &[division.into()]).await?;
    Ok(rows.iter().map(|row| ReviewsOfDay { first_opened_at: row.int(0), count: row.int(1) }).collect())
}
