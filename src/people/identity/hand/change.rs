//! The merges and splits that persons have been through, and which of them rest on one another.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::{Value, json};

use crate::identity::StoreIndex;
use base::{
    envelope::PersonKey,
    error::{Code, Fault},
};
use store::{Arg, Error, Row, Tx};

/// There is no such merge or split that could be taken back.
pub const NO_CHANGE: Code = Code::new(5020);

/// A merge or a split, by a human or by evidence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Change {
    pub id: String,
    /// `person.merged` or `person.split`.
    pub kind: String,
    /// Kept its key.
    pub person_key: PersonKey,
    /// Was retired, or went its own way.
    pub other_key: PersonKey,
    /// The decision, or the record that showed it.
    pub event_id: String,
    pub at: i64,
    /// The change that took this one back; empty while it stands.
    pub undone: String,
    /// The change that this one took back.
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

    /// Whether it can be taken back as a whole: a record that found its own person by itself is split off by hand.
    pub fn can_be_undone(&self) -> bool {
        self.undone.is_empty() && !self.id.starts_with("moved:")
    }
}

pub(super) const COLUMNS: &str = "e.id, e.kind, e.person_key, e.other_key, e.event_id, e.at, e.undone, e.undoes";
/// The ids of changes that speak of one of the keys in the rows.
const ABOUT: &str = "(SELECT i.id FROM identity_event i WHERE i.person_key IN (SELECT value ->> 0 FROM {rows}) \
     UNION SELECT i.id FROM identity_event i WHERE i.other_key IN (SELECT value ->> 0 FROM {rows}))";
/// Decisions of humans that stand: what took something back, and what was taken back, cancel one another.
const BY_HAND: &str = "e.undone = '' AND e.undoes = '' AND (e.id LIKE 'split:%' OR e.kind = 'person.merged' \
     AND EXISTS (SELECT 1 FROM person_redirect r WHERE r.old_key = e.other_key AND r.reason = 'hand'))";
/// The records that the first merge of two keys since a time moved.
const JOINED: &str = "SELECT m.id FROM identity_moved m WHERE m.kind = 'record' AND m.change = (SELECT e.id FROM identity_event e \
     WHERE e.other_key = $2 AND COALESCE(e.person_key = $1 AND e.kind = 'person.merged' AND e.at >= $3, FALSE) ORDER BY e.at LIMIT 1)";

impl StoreIndex {
    /// The merges and splits of a person under all its keys, the newest first.
    ///
    /// # Errors
    /// The store failed.
    pub async fn changes(&self, key: &PersonKey) -> Result<Vec<Change>, Error> {
        let key = self.current(key).await?;
        let old = self.store.read("SELECT old_key FROM person_redirect WHERE new_key = $1", &[key.as_str().into()]).await?;
        let keys = rows(old.iter().map(|row| row.text(0)).chain([key.as_str().to_owned()]));
        let sql = format!("SELECT {COLUMNS} FROM identity_event e WHERE e.id IN {ABOUT} ORDER BY e.at DESC, e.id");
        Ok(self.store.read(&sql, &[keys]).await?.iter().map(Change::of).collect())
    }

    /// One merge or split.
    ///
    /// # Errors
    /// There is none of this id, or the store failed.
    pub async fn change(&self, id: &str) -> Result<Change, Fault> {
        let sql = format!("SELECT {COLUMNS} FROM identity_event e WHERE e.id = $1");
        let rows = self.store.read(&sql, &[id.into()]).await.map_err(|error| error.fault())?;
        rows.first().map(Change::of).ok_or_else(no_change)
    }

    /// The ids of the records that came with the other key: by this merge, or by the one that ended this split. None where no merge
    /// has noted them.
    ///
    /// # Errors
    /// The store failed.
    pub async fn joined_records(&self, change: &Change) -> Result<BTreeSet<String>, Error> {
        let args = [Arg::from(change.person_key.as_str()), Arg::from(change.other_key.as_str()), Arg::Int(change.at)];
        Ok(self.store.read(JOINED, &args).await?.iter().map(|row| row.text(0)).collect())
    }

    /// Decisions of humans that rest on a change and are taken back before it, the newest first.
    ///
    /// # Errors
    /// The store failed.
    pub async fn resting_on(&self, change: &Change) -> Result<Vec<Change>, Error> {
        let (one, other) = (self.current(&change.person_key).await?, self.current(&change.other_key).await?);
        let mut tx = self.store.begin().await?;
        later(&mut tx, (&one, &other), change.at).await
    }
}

/// Decisions of humans about two persons that were made later and stand, the newest first.
pub(super) async fn later(tx: &mut Tx, (one, other): (&PersonKey, &PersonKey), at: i64) -> Result<Vec<Change>, Error> {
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
    Fault::new(NO_CHANGE, "there is no such merge or split").hint("`civilhub identity changes KEY` shows those of a person")
}
