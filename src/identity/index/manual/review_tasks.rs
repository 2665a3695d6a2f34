//! Updates review tasks after a split or an undone merge, so that each task refers to the right two persons again.

use super::change::Change;
use crate::index::StoreIndex;
use db::{Arg, Error, Tx};
use errors::Fault;
use model::event::PersonKey;

const PERSON: &str = "UPDATE review_item SET person_key = $2 WHERE id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind = 'person')";
const OTHER: &str = "UPDATE review_item SET other_key = $2 WHERE id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind = 'other')";
/// Resolves both keys of the tasks through redirects. The side that kept its key may since have been merged into an older
/// one.
const CURRENT: &str = "UPDATE review_item SET \
     person_key = COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = person_key), person_key), \
     other_key = COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = other_key), other_key) \
     WHERE id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind <> 'record')";
/// Marks the tasks that the merge closed automatically as rejected, because the undo answers them.
const REJECT_AUTO_CLOSED: &str = "UPDATE review_item SET decision = 'rejected' WHERE decision = 'joined' AND closed_at = $2 \
     AND id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind <> 'record')";
/// Reopens those tasks instead if the merge was a review answer. Nobody decided the other tasks that it closed.
const REOPEN_AUTO_CLOSED: &str = "UPDATE review_item SET state = 'open', decision = '', closed_at = 0 \
     WHERE decision = 'joined' AND closed_at = $2 AND person_key <> other_key \
     AND id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind <> 'record')";
/// Reopens the tasks that were answered with the merge. An answer that assigned an ID number to one of two persons merged
/// nobody and stays.
const REOPEN_ANSWERED: &str = "UPDATE review_item SET state = 'open', decision = '', note = '', closed_at = 0 \
     WHERE (decision = 'accepted' OR decision = 'corrected' AND reason <> 'number-held-by-other-name') \
     AND person_key <> other_key \
     AND id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind <> 'record') RETURNING reference_id, said_id";
/// Restores the statement that a record had before the answer accepted a new one.
const RESTORE_STATEMENT: &str = "UPDATE source_record SET said_id = COALESCE((SELECT h.said_id FROM said h \
     WHERE h.reference_id = $1 AND h.at < $3 ORDER BY h.at DESC, h.said_id DESC LIMIT 1), said_id) \
     WHERE reference_id = $1 AND said_id = $2";
const DELETE_HISTORY: &str = "DELETE FROM said WHERE reference_id = $1 AND said_id = $2 AND at >= $3 \
     AND EXISTS (SELECT 1 FROM said h WHERE h.reference_id = $1 AND h.at < $3)";

/// Moves open tasks to the person who now owns their record. Both sides move if the record contradicts its own person.
const MOVE_WITH_RECORDS: &str = "UPDATE review_item SET person_key = CASE WHEN person_key = $1 THEN $2 ELSE person_key END, \
     other_key = CASE WHEN other_key = $1 THEN $2 ELSE other_key END \
     WHERE id IN (SELECT id FROM review_item WHERE person_key = $1 UNION SELECT id FROM review_item WHERE other_key = $1) \
     AND closed_at = 0 AND $2 NOT IN (person_key, other_key) \
     AND reference_id IN (SELECT s.reference_id FROM source_record s WHERE s.person_key = $2)";

/// Selects the opposite person of each task that a merge took from a key and that a reviewer answered without merging.
const SELECT_REJECTED: &str = "SELECT CASE WHEN m.kind = 'person' THEN q.other_key ELSE q.person_key END FROM identity_moved m \
     CROSS JOIN review_item q WHERE m.change = $1 AND m.kind IN ('person', 'other') AND q.id = m.id \
     AND q.decision IN ('rejected', 'corrected')";

impl StoreIndex {
    /// Marks a revived key as different from the persons that reviewers rejected for it while it was retired.
    ///
    /// Those answers were filed under the kept key. That key keeps its marks too, because the reviewer saw the records of
    /// both.
    pub(super) async fn restore_rejections(
        &self,
        tx: &mut Tx,
        merge: &str,
        kept: &PersonKey,
        revived: &PersonKey,
    ) -> Result<(), Fault> {
        let rows = tx.read(SELECT_REJECTED, &[merge.into()]).await.map_err(|error| error.fault())?;
        for row in rows {
            let (other, _) = self.lock_person(tx, &PersonKey::from(row.text(0))).await?;
            if other == *kept || other == *revived {
                continue;
            }
            if self.cannot_link_reasons(tx, kept, &other).await?.iter().any(|reason| reason == "review") {
                self.mark_different(tx, revived, &other, "review").await?;
            }
        }
        Ok(())
    }
}

/// Gives a key revived by a split back its side of the open review tasks that its merge had taken over.
///
/// Tasks about a single person are excluded, because they move with their record. So are the sides of a third person who
/// stays: a side that came with an earlier merge, or one without which the task's record would belong to neither person.
pub(super) async fn restore_review_sides(tx: &mut Tx, merge: &str, kept: &str, revived: &str) -> Result<(), Error> {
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

/// Moves open review tasks along with the records that raised them. Otherwise accepting a task would merge a person it was
/// never about.
pub(super) async fn move_with_records(tx: &mut Tx, kept: &str, new: &str) -> Result<(), Error> {
    tx.execute(MOVE_WITH_RECORDS, &[kept.into(), new.into()]).await.map(|_| ())
}

/// Reopens the review tasks that a reviewer answered with this merge.
pub(super) async fn reopen_answered(tx: &mut Tx, change: &Change) -> Result<(), Error> {
    let (id, at) = (Arg::from(change.id.as_str()), Arg::Int(change.at));
    let back = [id.clone(), Arg::from(change.other_key.as_str())];
    tx.execute(PERSON, &back).await?;
    tx.execute(OTHER, &back).await?;
    tx.execute(CURRENT, &back[..1]).await?;
    let when = [id, at];
    let answered = tx.read(REOPEN_ANSWERED, &when[..1]).await?;
    if !answered.is_empty() {
        tx.execute(REOPEN_AUTO_CLOSED, &when).await?;
    }
    tx.execute(REJECT_AUTO_CLOSED, &when).await?;
    for row in answered {
        revert_statement(tx, row.str(0), row.str(1), change.at).await?;
    }
    Ok(())
}

/// Reverts a record to the statement it had before a review answer at time `at` accepted `statement`.
pub(super) async fn revert_statement(tx: &mut Tx, record: &str, statement: &str, at: i64) -> Result<(), Error> {
    let args = [Arg::from(record), Arg::from(statement), Arg::Int(at)];
    tx.execute(RESTORE_STATEMENT, &args).await?;
    tx.execute(DELETE_HISTORY, &args).await.map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// C was merged into B, and B into A. When B is split off, the review tasks about C must stay with A.
    #[tokio::test]
    async fn review_tasks_about_a_third_person_stay_after_a_split() {
        let folder = tempfile::tempdir().unwrap();
        let store = db::Store::scratch(folder.path()).await.unwrap();
        let mut tx = store.begin().await.unwrap();
        for sql in [
            "INSERT INTO identity_event (id, kind, person_key, other_key, event_id, at, published) \
             VALUES ('c-b', 'person.merged', 'B', 'C', '', 1, 1), ('b-a', 'person.merged', 'A', 'B', '', 2, 1)",
            "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ('C', 'A', 'hand', '', 1)",
            "INSERT INTO source_record (reference_id, system, reference, person_key, evidence, event_id, linked_at) \
             VALUES ('c', 'c', '1', 'A', '', '', 0)",
            "INSERT INTO review_item (id, reference_id, person_key, other_key, reason, state, system, event_id, evidence, \
             decision, opened_at, closed_at) SELECT column1, column2, 'A', 'X', '', 'open', '', '', '', '', 0, 0 \
             FROM (VALUES ('about b', 'x'), ('about c', 'x'), ('raised by c', 'c'))",
            "INSERT INTO identity_moved (change, kind, id) SELECT 'b-a', 'person', id FROM review_item \
             UNION ALL SELECT 'c-b', 'person', 'about c'",
        ] {
            tx.execute(sql, &[]).await.unwrap();
        }
        restore_review_sides(&mut tx, "b-a", "A", "B").await.unwrap();
        let sides = tx.read("SELECT person_key FROM review_item ORDER BY id", &[]).await.unwrap();
        assert_eq!(sides.iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["B", "A", "A"]);
    }
}
