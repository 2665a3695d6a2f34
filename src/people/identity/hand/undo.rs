//! Taking back merges and splits.
//!
//! The newest decision goes first: one on which a later decision of a human rests is refused, and the later ones are named. What
//! came by itself since, new records and merges by evidence, goes with the part that it speaks of.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::{Value, json};

use super::{
    NOTHING_LEFT, Why,
    part::{Cut, Filed, redirects},
    questions,
};
use crate::identity::{StoreIndex, standard::Said, turn};
use base::{
    envelope::PersonKey,
    error::{Code, Fault},
};
use store::{Arg, Error, Row, Tx};

/// There is no such merge or split that could be taken back.
pub const NO_CHANGE: Code = Code::new(5020);
/// It has been taken back.
pub const TAKEN_BACK: Code = Code::new(5021);
/// Later decisions about the same persons rest on it.
pub const RESTS_ON_IT: Code = Code::new(5022);

/// Why two persons are told apart whose merge was taken back.
pub(super) const UNDONE: &str = "undone";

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
    fn of(row: &Row) -> Self {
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

/// What taking back did.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Undone {
    /// The merge or split that was taken back.
    pub undone: String,
    /// What it was: `person.merged` or `person.split`.
    pub kind: String,
    pub person_key: PersonKey,
    /// Has its records back, or leads to the other one again.
    pub other_key: PersonKey,
    /// Records that went with the other key.
    pub records: usize,
    /// Names what was done, which may be taken back too.
    pub change: String,
}

const COLUMNS: &str = "e.id, e.kind, e.person_key, e.other_key, e.event_id, e.at, e.undone, e.undoes";
/// The ids of changes that speak of one of the keys in the rows.
const ABOUT: &str = "(SELECT i.id FROM identity_event i WHERE i.person_key IN (SELECT value ->> 0 FROM {rows}) \
     UNION SELECT i.id FROM identity_event i WHERE i.other_key IN (SELECT value ->> 0 FROM {rows}))";
/// Decisions of humans that stand: what took something back, and what was taken back, cancel one another.
const BY_HAND: &str = "e.undone = '' AND e.undoes = '' AND (e.id LIKE 'split:%' OR e.kind = 'person.merged' \
     AND EXISTS (SELECT 1 FROM person_redirect r WHERE r.old_key = e.other_key AND r.reason = 'hand'))";
/// The last column says whether the merge ($2) moved the record.
const RECORDS: &str = "SELECT s.reference_id, s.system || '/' || s.reference, s.first_key, s.linked_at, t.sealed, \
     (SELECT COUNT(*) FROM identity_moved m WHERE m.change = $2 AND m.kind = 'record' AND m.id = s.reference_id) \
     FROM source_record s LEFT JOIN statement t ON t.said_id = s.said_id WHERE s.person_key = $1 ORDER BY s.reference_id";

type Parts = (Vec<Filed>, Vec<Filed>);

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

    /// Decisions of humans that rest on a change and are taken back before it, the newest first.
    ///
    /// # Errors
    /// The store failed.
    pub async fn resting_on(&self, change: &Change) -> Result<Vec<Change>, Error> {
        let (one, other) = (self.current(&change.person_key).await?, self.current(&change.other_key).await?);
        let mut tx = self.store.begin().await?;
        later(&mut tx, (&one, &other), change.at).await
    }

    /// Takes a merge or a split back. Persons whose merge was taken back are told apart; the question that a human had answered
    /// by it is open again.
    ///
    /// # Errors
    /// There is none of this id, it was taken back, a later decision rests on it, nothing is left on one side, or the store
    /// failed.
    pub async fn undo(&self, tx: &mut Tx, id: &str, why: &Why) -> Result<Undone, Fault> {
        let failed = |error: Error| error.fault();
        turn::hold_to_change(tx).await.map_err(failed)?;
        let sql = format!("SELECT {COLUMNS} FROM identity_event e WHERE e.id = $1");
        let found = tx.read(&sql, &[id.into()]).await.map_err(failed)?;
        let change = found.first().map(Change::of).ok_or_else(no_change)?;
        if !change.undone.is_empty() {
            return Err(taken_back());
        }
        if !change.can_be_undone() {
            let fault = Fault::new(NO_CHANGE, "a record found its own person here; nobody decided it");
            return Err(fault.hint("`civilhub identity split` takes a record away from a person"));
        }
        let (one, other) = (self.held(tx, &change.person_key).await?.0, self.held(tx, &change.other_key).await?.0);
        let later = later(tx, (&one, &other), change.at).await.map_err(failed)?;
        if !later.is_empty() {
            return Err(rests_on_it(&later));
        }
        let undone = match (change.is_merge(), one == other) {
            (true, true) => self.unmerge(tx, &change, one, why).await?,
            (false, false) => self.unsplit(tx, &change, (&one, &other), why).await?,
            _ => return Err(taken_back()),
        };
        let sql = "UPDATE identity_event SET undone = $2 WHERE id = $1";
        tx.execute(sql, &[id.into(), undone.change.as_str().into()]).await.map_err(failed)?;
        // What takes an undoing back is a decision like any other.
        if change.undoes.is_empty() {
            let sql = "UPDATE identity_event SET undoes = $2 WHERE id = $1";
            tx.execute(sql, &[undone.change.as_str().into(), id.into()]).await.map_err(failed)?;
        }
        Ok(undone)
    }

    async fn unsplit(
        &self,
        tx: &mut Tx,
        change: &Change,
        (one, other): (&PersonKey, &PersonKey),
        why: &Why,
    ) -> Result<Undone, Fault> {
        let merged = self.merge(tx, one, other, &Why { event: why.event.clone(), despite: true }).await?;
        let sql = "SELECT id FROM identity_moved WHERE change = $1 AND kind = 'record'";
        let records = tx.read(sql, &[merged.change.as_str().into()]).await.map_err(|error| error.fault())?.len();
        let (undone, kind) = (change.id.clone(), change.kind.clone());
        Ok(Undone { undone, kind, person_key: merged.person_key, other_key: merged.retired_key, records, change: merged.change })
    }

    async fn unmerge(&self, tx: &mut Tx, change: &Change, key: PersonKey, why: &Why) -> Result<Undone, Fault> {
        let failed = |error: Error| error.fault();
        let (moved, stay) = self.sides(tx, change, &key).await.map_err(failed)?;
        if moved.is_empty() || stay.is_empty() {
            let fault = Fault::new(NOTHING_LEFT, "the records of one of the two have gone elsewhere since");
            return Err(fault.hint("`civilhub citizen KEY` shows whose they are"));
        }
        let old = change.other_key.clone();
        let redirects = redirects(tx, &key).await.map_err(failed)?;
        self.revive(tx, old.as_str()).await.map_err(failed)?;
        let cut = Cut { key: &key, new: &old, moved: &moved, stay: &stay, redirects: &redirects };
        let done = self.cut(tx, &cut, why).await.map_err(failed)?;
        questions::open_again(tx, change).await.map_err(failed)?;
        questions::follow(tx, key.as_str(), old.as_str()).await.map_err(failed)?;
        self.tell_apart(tx, &key, &old, UNDONE).await?;
        self.rebuild(tx, &[&key, &old]).await?;
        let (undone, kind, records) = (change.id.clone(), change.kind.clone(), moved.len());
        Ok(Undone { undone, kind, person_key: key, other_key: old, records, change: done })
    }

    /// The records that go with the retired key, and the others.
    async fn sides(&self, tx: &mut Tx, change: &Change, key: &PersonKey) -> Result<Parts, Error> {
        let found = tx.read(RECORDS, &[key.as_str().into(), change.id.as_str().into()]).await?;
        // Merges of before they were noted are known by the keys that their records had.
        let noted = found.iter().any(|row| row.int(5) > 0);
        let below = if noted { BTreeSet::new() } else { below(tx, change).await? };
        let sql = "SELECT old_key FROM person_redirect WHERE new_key = $1 AND at > $2";
        let joined = tx.read(sql, &[key.as_str().into(), change.at.into()]).await?;
        let joined: BTreeSet<String> = joined.iter().map(|row| row.text(0)).collect();
        let (mut moved, mut stay, mut since) = (Vec::new(), Vec::new(), Vec::new());
        for row in &found {
            let filed = Filed { id: row.text(0), name: row.text(1), first_key: row.text(2) };
            let said = match row.optional_text(4) {
                Some(sealed) => self.lore.unseal(&sealed)?,
                None => Said::default(),
            };
            let went = row.int(5) > 0 || below.contains(&filed.first_key);
            let came_since = row.int(3) > change.at || joined.contains(&filed.first_key);
            match (went, came_since) {
                (true, _) => moved.push((filed, said)),
                (false, true) => since.push((filed, said)),
                (false, false) => stay.push((filed, said)),
            }
        }
        let (with_moved, with_stay): (Vec<_>, Vec<_>) = since.into_iter().partition(|(_, said)| speaks_of(said, &moved, &stay));
        let filed = |part: Vec<(Filed, Said)>| part.into_iter().map(|(filed, _)| filed);
        Ok((filed(moved).chain(filed(with_moved)).collect(), filed(stay).chain(filed(with_stay)).collect()))
    }

    /// Whether the two are told apart only because their merge was taken back.
    pub(in crate::identity) async fn is_undone(&self, tx: &mut Tx, one: &PersonKey, other: &PersonKey) -> Result<bool, Fault> {
        let reasons = self.reasons_apart(tx, one, other).await?;
        Ok(!reasons.is_empty() && reasons.iter().all(|reason| reason == UNDONE))
    }
}

/// Whether a record speaks of the first part: it alone gives the record's number, or else its name.
fn speaks_of(said: &Said, one: &[(Filed, Said)], other: &[(Filed, Said)]) -> bool {
    for field in ["id_number", "name"] {
        let Some(value) = said.get(field) else { continue };
        let gives = |part: &[(Filed, Said)]| part.iter().any(|(_, said)| said.get(field) == Some(value));
        let (one, other) = (gives(one), gives(other));
        if one != other {
            return one;
        }
    }
    false
}

/// The keys that led to a retired one when it retired, and itself.
async fn below(tx: &mut Tx, change: &Change) -> Result<BTreeSet<String>, Error> {
    let sql = "SELECT other_key FROM identity_event WHERE kind = 'person.merged' AND person_key = $1 AND at <= $2";
    let (mut below, mut open) = (BTreeSet::new(), vec![change.other_key.as_str().to_owned()]);
    while let Some(key) = open.pop() {
        if below.insert(key.clone()) {
            open.extend(tx.read(sql, &[key.into(), change.at.into()]).await?.iter().map(|row| row.text(0)));
        }
    }
    Ok(below)
}

/// Decisions of humans about two persons that were made later and stand, the newest first.
async fn later(tx: &mut Tx, (one, other): (&PersonKey, &PersonKey), at: i64) -> Result<Vec<Change>, Error> {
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

fn no_change() -> Fault {
    Fault::new(NO_CHANGE, "there is no such merge or split").hint("`civilhub identity changes KEY` shows those of a person")
}

fn taken_back() -> Fault {
    Fault::new(TAKEN_BACK, "this has been taken back").hint("`civilhub identity changes KEY` shows by what")
}

fn rests_on_it(later: &[Change]) -> Fault {
    let names: Vec<String> = later.iter().map(|change| format!("`{}`", change.id)).collect();
    Fault::new(RESTS_ON_IT, format!("later decisions about the same persons rest on it: {}", names.join(", ")))
        .hint("take those back first, the newest before the others")
}
