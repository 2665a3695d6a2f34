//! An answer is about the persons who were shown. Merges and splits give an open question other sides, while its page stays open.

use std::collections::BTreeSet;

use super::answer::DECIDED;
use crate::identity::{StoreIndex, turn};
use base::{
    envelope::unlike_numbers,
    error::Fault,
    sha::{framed, sha256},
};
use store::{Row, Tx};

/// The records of both sides of a question, if it is open; and their merges with one another, for an undo brings the same records back.
pub(super) const SHOWN: &str = "SELECT r.said_id, s.person_key, s.reference_id FROM review_item r CROSS JOIN source_record s \
     WHERE r.id = $1 AND COALESCE(r.state = 'open', FALSE) AND s.person_key IN (r.person_key, r.other_key) \
     UNION ALL SELECT r.said_id, e.person_key, e.id FROM review_item r CROSS JOIN identity_event e \
     WHERE r.id = $1 AND COALESCE(r.state = 'open', FALSE) AND e.person_key IN (r.person_key, r.other_key) \
     AND COALESCE(e.other_key IN (r.person_key, r.other_key), FALSE)";

/// Of the rows of [`SHOWN`].
pub(super) fn of(rows: &[Row]) -> String {
    let records: BTreeSet<[&str; 3]> = rows.iter().map(|row| [0, 1, 2].map(|column| row.str(column))).collect();
    unlike_numbers(&sha256(&framed(&[], records.into_iter().flatten())))
}

impl StoreIndex {
    /// Keeps the persons of a question as they are until the transaction ends.
    ///
    /// # Errors
    /// It has other sides than the `stamp` stands for, or was decided since, or the store failed.
    pub async fn hold_as_shown(&self, tx: &mut Tx, id: &str, stamp: &str) -> Result<(), Fault> {
        turn::hold_to_change(tx).await.map_err(|error| error.fault())?;
        let rows = tx.read(SHOWN, &[id.into()]).await.map_err(|error| error.fault())?;
        if of(&rows) == stamp {
            return Ok(());
        }
        // Some answers may replace an earlier one, but only for who has seen that.
        if rows.is_empty() {
            return Err(Fault::new(DECIDED, "the review was decided since it was shown").hint("look at it again"));
        }
        Err(Fault::new(store::TAKEN, "the persons of the question have changed since it was shown").hint("look at it again"))
    }
}
