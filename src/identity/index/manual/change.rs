//! The history of merges and splits, and the dependencies between them.

use std::collections::BTreeSet;

use super::Change;
use crate::index::StoreIndex;
use crate::repository::{self, Reader};
use db::{Error, Tx};
use errors::{Code, Fault};
use model::event::PersonKey;

/// Error code: there is no such merge or split to undo.
pub const NO_CHANGE: Code = Code::new(5020);

impl Change {
    pub fn is_merge(&self) -> bool {
        self.kind == "person.merged"
    }

    /// Returns whether this merge or split can be undone. False if it is already undone, or if it is the automatic move of a
    /// source record, which needs a manual split instead.
    pub fn can_be_undone(&self) -> bool {
        self.undone.is_empty() && !self.id.starts_with("moved:")
    }
}

impl StoreIndex {
    /// Returns the merges and splits of a person under all their keys, newest first.
    ///
    /// # Errors
    /// The database failed.
    pub async fn changes(&self, key: &PersonKey) -> Result<Vec<Change>, Error> {
        let key = self.current(key).await?;
        let mut keys = repository::retired_keys(&self.store, &key).await?;
        keys.push(key.as_str().to_owned());
        repository::changes_of_keys(&self.store, &keys).await
    }

    /// Loads a merge or split by ID.
    ///
    /// # Errors
    /// The ID is unknown, or the database failed.
    pub async fn change(&self, id: &str) -> Result<Change, Fault> {
        repository::change(Reader::Store(&self.store), id).await.map_err(|error| error.fault())?.ok_or_else(no_change)
    }

    /// Returns the IDs of the source records that a merge moved from `change.other_key` to the surviving person. The merge is
    /// `change` itself or, for a split, the merge that reversed it. Empty if no merge logged the records.
    ///
    /// # Errors
    /// The database failed.
    pub async fn joined_records(&self, change: &Change) -> Result<BTreeSet<String>, Error> {
        Ok(repository::joined_records(&self.store, &change.person_key, &change.other_key, change.at).await?.into_iter().collect())
    }

    /// Returns the later manual decisions that depend on a change and must be undone first, newest first.
    ///
    /// # Errors
    /// The database failed.
    pub async fn dependent_changes(&self, change: &Change) -> Result<Vec<Change>, Error> {
        let (one, other) = (self.current(&change.person_key).await?, self.current(&change.other_key).await?);
        let mut tx = self.store.begin().await?;
        later_decisions(&mut tx, &one, &other, change.at).await
    }
}

/// Returns the manual decisions about either person that were made after `at` and are still in effect, newest first.
pub(super) async fn later_decisions(tx: &mut Tx, one: &PersonKey, other: &PersonKey, at: i64) -> Result<Vec<Change>, Error> {
    let mut keys = repository::retired_keys_of_pair(tx, one, other).await?;
    keys.extend([one, other].map(|key| key.as_str().to_owned()));
    repository::manual_changes_after(tx, &keys, at).await
}

pub(super) fn no_change() -> Fault {
    Fault::new(NO_CHANGE, "there is no such merge or split")
        .hint("`civilhub identity changes KEY` lists a person's merges and splits")
}
