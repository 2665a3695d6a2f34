//! Optimistic concurrency check for review answers. An answer applies to the persons that were shown, but merges and splits
//! can change a task's sides while its page is open.

use std::collections::BTreeSet;

use super::answer::DECIDED;
use crate::index::{StoreIndex, decision_lock};
use crypto::sha::{framed, sha256};
use db::{Row, Tx};
use errors::Fault;
use model::event::unlike_numbers;

/// Selects the records of both sides of an open task. Also selects the merges and splits between them, because an undo
/// restores the same records.
pub(super) const SHOWN: &str = "SELECT r.said_id, s.person_key, s.reference_id FROM review_item r CROSS JOIN source_record s \
     WHERE r.id = $1 AND COALESCE(r.state = 'open', FALSE) AND s.person_key IN (r.person_key, r.other_key) \
     UNION ALL SELECT r.said_id, e.person_key, e.id FROM review_item r CROSS JOIN identity_event e \
     WHERE r.id = $1 AND COALESCE(r.state = 'open', FALSE) AND e.person_key IN (r.person_key, r.other_key) \
     AND COALESCE(e.other_key IN (r.person_key, r.other_key), FALSE)";

/// Computes the stamp from the rows of [`SHOWN`].
pub(super) fn of(rows: &[Row]) -> String {
    let records: BTreeSet<[&str; 3]> = rows.iter().map(|row| [0, 1, 2].map(|column| row.str(column))).collect();
    unlike_numbers(&sha256(&framed(&[], records.into_iter().flatten())))
}

impl StoreIndex {
    /// Takes the decision lock until the transaction ends, and checks that the task still matches `stamp`.
    ///
    /// # Errors
    /// The task's persons have changed, the task was decided meanwhile, or the database failed.
    pub async fn lock_if_unchanged(&self, tx: &mut Tx, id: &str, stamp: &str) -> Result<(), Fault> {
        decision_lock::lock_and_increment(tx).await.map_err(|error| error.fault())?;
        let rows = tx.read(SHOWN, &[id.into()]).await.map_err(|error| error.fault())?;
        if of(&rows) == stamp {
            return Ok(());
        }
        // Some answers may replace an earlier one, but only if the reviewer has seen it.
        if rows.is_empty() {
            return Err(Fault::new(DECIDED, "the review task was decided after it was shown").hint("reload it and check again"));
        }
        Err(Fault::new(db::WRITE_CONFLICT, "the persons of the review task changed after it was shown")
            .hint("reload it and check again"))
    }
}
