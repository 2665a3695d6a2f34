//! Updates review tasks after a split or an undone merge, so that each task refers to the right two persons again.

use super::Change;
use crate::index::StoreIndex;
use crate::repository;
use db::{Error, Tx};
use errors::Fault;
use model::event::PersonKey;

impl StoreIndex {
    /// Copies reviewers' "different persons" marks from `kept` to `revived`, after a split has separated the two again. Only
    /// marks made while `merge` had joined them are copied. `kept` retains its marks, because the reviewer saw the records of
    /// both persons.
    pub(super) async fn restore_rejections(
        &self,
        tx: &mut Tx,
        merge: &str,
        kept: &PersonKey,
        revived: &PersonKey,
    ) -> Result<(), Fault> {
        let rejected = repository::persons_rejected_during_merge(tx, merge).await.map_err(|error| error.fault())?;
        for key in rejected {
            let (other, _) = self.lock_person(tx, &key).await?;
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

/// Reopens the review tasks whose answer caused the merge `change`, which is being undone, and restores their records' earlier
/// attributes.
///
/// Tasks that the merge closed as a side effect are reopened too. If the merge did not come from a review answer, they are
/// marked as rejected instead.
pub(super) async fn reopen_answered(tx: &mut Tx, change: &Change) -> Result<(), Error> {
    repository::undo_review_sides(tx, &change.id, &change.other_key).await?;
    let answered = repository::reopen_answered_tasks(tx, &change.id).await?;
    // If the merge was a review answer, nobody decided the other tasks that it closed. Otherwise the undo answers them.
    if !answered.is_empty() {
        repository::reopen_auto_closed(tx, &change.id, change.at).await?;
    }
    repository::reject_auto_closed(tx, &change.id, change.at).await?;
    for task in answered {
        repository::revert_statement(tx, &task.record_id, &task.statement_id, change.at).await?;
    }
    Ok(())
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
        repository::restore_review_sides(&mut tx, "b-a", "A", "B").await.unwrap();
        let sides = tx.read("SELECT person_key FROM review_item ORDER BY id", &[]).await.unwrap();
        assert_eq!(sides.iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["B", "A", "A"]);
    }
}
