//! The history of merges and splits, and the dependencies between them.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::{Value, json};

use crate::index::StoreIndex;
use db::{Arg, Error, Row, Tx};
use errors::{Code, Fault};
use model::event::PersonKey;

/// Error code: there is no such merge or split to undo.
pub const NO_CHANGE: Code = Code::new(5020);

/// A manual or automatic merge or split.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Change {
    pub id: String,
    /// `person.merged` or `person.split`.
    pub kind: String,
    /// The person who kept their key.
    pub person_key: PersonKey,
    /// The key that was retired by the merge, or split off.
    pub other_key: PersonKey,
    /// ID of the manual decision, or of the event that triggered the change.
    pub event_id: String,
    pub at: i64,
    /// ID of the change that undid this one. Empty while this one is in effect.
    pub undone: String,
    /// ID of the change that this one undid.
    pub undoes: String,
}

impl Change {
    pub(super) fn of(row: &Row) -> Self {
        Self {
            id: row.text(0),
            kind: row.text(1),
            person_key: row.text(2).into(),
            other_key: row.text(3).into(),
            event_id: row.text(4),
            at: row.int(5),
            undone: row.text(6),
            undoes: row.text(7),
        }
    }

    pub fn is_merge(&self) -> bool {
        self.kind == "person.merged"
    }

    /// Returns whether the change can be undone. An automatic move of a record cannot, and needs a manual split instead.
    pub fn can_be_undone(&self) -> bool {
        self.undone.is_empty() && !self.id.starts_with("moved:")
    }
}

pub(super) const COLUMNS: &str = "e.id, e.kind, e.person_key, e.other_key, e.event_id, e.at, e.undone, e.undoes";
/// Subquery for the IDs of the changes that involve one of the given keys.
const ABOUT: &str = "(SELECT i.id FROM identity_event i WHERE i.person_key IN (SELECT value ->> 0 FROM {rows}) \
     UNION SELECT i.id FROM identity_event i WHERE i.other_key IN (SELECT value ->> 0 FROM {rows}))";
/// Condition for manual changes that are in effect. An undo and the change that it undid cancel out.
const BY_HAND: &str = "e.undone = '' AND e.undoes = '' AND (e.id LIKE 'split:%' OR e.kind = 'person.merged' \
     AND EXISTS (SELECT 1 FROM person_redirect r WHERE r.old_key = e.other_key AND r.reason = 'hand'))";
/// Selects the records moved by the first merge of two keys at or after a given time.
const SELECT_JOINED_RECORDS: &str = "SELECT m.id FROM identity_moved m WHERE m.kind = 'record' AND m.change = (SELECT e.id FROM identity_event e \
     WHERE e.other_key = $2 AND COALESCE(e.person_key = $1 AND e.kind = 'person.merged' AND e.at >= $3, FALSE) ORDER BY e.at LIMIT 1)";

impl StoreIndex {
    /// Returns the merges and splits of a person under all their keys, newest first.
    ///
    /// # Errors
    /// The database failed.
    pub async fn changes(&self, key: &PersonKey) -> Result<Vec<Change>, Error> {
        let key = self.current(key).await?;
        let old = self.store.read("SELECT old_key FROM person_redirect WHERE new_key = $1", &[key.as_str().into()]).await?;
        let keys = rows(old.iter().map(|row| row.text(0)).chain([key.as_str().to_owned()]));
        let sql = format!("SELECT {COLUMNS} FROM identity_event e WHERE e.id IN {ABOUT} ORDER BY e.at DESC, e.id");
        Ok(self.store.read(&sql, &[keys]).await?.iter().map(Change::of).collect())
    }

    /// Loads a merge or split by ID.
    ///
    /// # Errors
    /// The ID is unknown, or the database failed.
    pub async fn change(&self, id: &str) -> Result<Change, Fault> {
        let sql = format!("SELECT {COLUMNS} FROM identity_event e WHERE e.id = $1");
        let rows = self.store.read(&sql, &[id.into()]).await.map_err(|error| error.fault())?;
        rows.first().map(Change::of).ok_or_else(no_change)
    }

    /// Returns the IDs of the records that came with `other_key`, through this merge or through the merge that ended this
    /// split. Empty if no merge logged them.
    ///
    /// # Errors
    /// The database failed.
    pub async fn joined_records(&self, change: &Change) -> Result<BTreeSet<String>, Error> {
        let args = [Arg::from(change.person_key.as_str()), Arg::from(change.other_key.as_str()), Arg::Int(change.at)];
        Ok(self.store.read(SELECT_JOINED_RECORDS, &args).await?.iter().map(|row| row.text(0)).collect())
    }

    /// Returns the later manual decisions that depend on a change and must be undone first, newest first.
    ///
    /// # Errors
    /// The database failed.
    pub async fn dependent_changes(&self, change: &Change) -> Result<Vec<Change>, Error> {
        let (one, other) = (self.current(&change.person_key).await?, self.current(&change.other_key).await?);
        let mut tx = self.store.begin().await?;
        later_decisions(&mut tx, (&one, &other), change.at).await
    }
}

/// Returns the manual decisions about either person that were made after `at` and are still in effect, newest first.
pub(super) async fn later_decisions(tx: &mut Tx, (one, other): (&PersonKey, &PersonKey), at: i64) -> Result<Vec<Change>, Error> {
    let both = [Arg::from(one.as_str()), Arg::from(other.as_str())];
    let old = tx.read("SELECT old_key FROM person_redirect WHERE new_key = $1 OR new_key = $2", &both).await?;
    let keys = rows(old.iter().map(|row| row.text(0)).chain([one, other].map(|key| key.as_str().to_owned())));
    let sql = format!(
        "SELECT {COLUMNS} FROM identity_event e WHERE e.id IN {ABOUT} AND e.at > $2 AND {BY_HAND} ORDER BY e.at DESC, e.id"
    );
    Ok(tx.read(&sql, &[keys, at.into()]).await?.iter().map(Change::of).collect())
}

fn rows(keys: impl Iterator<Item = String>) -> Arg {
    Arg::from(&Value::Array(keys.map(|key| json!([key])).collect()))
}

pub(super) fn no_change() -> Fault {
    Fault::new(NO_CHANGE, "there is no such merge or split")
        .hint("`civilhub identity changes KEY` lists a person's merges and splits")
}
