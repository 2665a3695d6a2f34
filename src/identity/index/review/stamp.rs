//! Optimistic concurrency check for review answers. An answer applies to the persons that were shown, but merges and splits
//! can change a task's sides while its page is open.

use std::collections::BTreeSet;

use super::decision::DECIDED;
use crate::{
    index::StoreIndex,
    repository::{self, Reader},
};
use crypto::sha::{framed, sha256};
use db::Tx;
use errors::Fault;
use model::event::unlike_numbers;

/// Hashes the persons and source records shown on a review task's page. The answer carries this fingerprint, so that concurrent
/// changes are detected.
pub(super) fn of(rows: &[repository::ShownItem]) -> String {
    let records: BTreeSet<[&str; 3]> =
        rows.iter().map(|row| [&row.statement_id, &row.person_key, &row.id].map(String::as_str)).collect();
    unlike_numbers(&sha256(&framed(&[], records.into_iter().flatten())))
}

impl StoreIndex {
    /// Takes the identity decision lock until the transaction ends, and checks that review task `id` is unchanged since the
    /// reviewer saw it. `stamp` is the fingerprint of the page that was shown.
    ///
    /// # Errors
    /// The task's persons have changed, the task was decided meanwhile, or the database failed.
    pub async fn lock_if_unchanged(&self, tx: &mut Tx, id: &str, stamp: &str) -> Result<(), Fault> {
        repository::lock_and_increment(tx).await.map_err(|error| error.fault())?;
        let rows = repository::shown_items(Reader::Tx(tx), id).await.map_err(|error| error.fault())?;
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
