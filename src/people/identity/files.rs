//! [`Files`]: which records of a batch are on file, whose they are, and what they said.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    hot::place,
    lore::{Lore, Statement},
    standard::{Said, Standard},
};
use base::envelope::PersonKey;
use store::{Arg, Error, Row, Store, Tx};

/// Records that are on file, and in the first row how many decisions there were when they were read. Rows: a record and what it says
/// now. Most say what they said before, and cost one look-up: only of the others the statement is read.
const ON_FILE: &str = "SELECT '' AS reference, CAST(turn AS TEXT) AS person, '' AS remarks, '' AS other FROM identity_turn \
     WHERE name = 'index' UNION ALL \
     SELECT s.reference_id, s.person_key, s.remarks, \
     CASE WHEN s.said_id = value ->> 1 THEN '' ELSE (SELECT w.said_id || ' ' || w.sealed FROM statement w WHERE w.said_id = s.said_id) END \
     FROM {rows} JOIN source_record s ON s.reference_id = value ->> 0";
const PLACES: &str = "SELECT p.person_key, p.seq FROM {rows} JOIN person p ON p.person_key = value ->> 0";

/// Records, each with one of the queries that name it. In the order of the index: a page of it is read once.
type Wanted<'a> = BTreeMap<&'a str, &'a Standard>;

/// A record that is on file.
#[derive(Clone)]
pub(super) struct OnFile {
    pub(super) key: PersonKey,
    pub(super) remarks: String,
    /// Nothing when it was filed by an older version of the hub.
    pub(super) said: Option<Arc<Said>>,
    pub(super) said_id: String,
}

/// Records that are on file, as of a decision.
#[derive(Default)]
pub(super) struct Files {
    pub(super) turn: i64,
    pub(super) by_reference: FxHashMap<String, OnFile>,
}

impl Files {
    /// Reads what is on file; nobody is waited for.
    pub(super) async fn read(store: &Store, lore: &Lore, asked: &[&Standard]) -> Result<Self, Error> {
        let references = references(asked);
        let mut files = Self::of(&store.read(ON_FILE, &[rows(&references)]).await?, &references, lore)?;
        if let Some(names) = files.other_names(asked) {
            files.add(Self::of(&store.read(ON_FILE, &[rows(&names)]).await?, &names, lore)?);
        }
        Ok(files)
    }

    /// The same inside a decision.
    pub(super) async fn read_again(tx: &mut Tx, lore: &Lore, asked: &[&Standard]) -> Result<Self, Error> {
        let references = references(asked);
        let mut files = Self::of(&tx.read(ON_FILE, &[rows(&references)]).await?, &references, lore)?;
        if let Some(names) = files.other_names(asked) {
            files.add(Self::of(&tx.read(ON_FILE, &[rows(&names)]).await?, &names, lore)?);
        }
        Ok(files)
    }

    /// The places of their persons.
    pub(super) async fn persons(&self, tx: &mut Tx) -> Result<FxHashMap<PersonKey, u32>, Error> {
        let keys: BTreeSet<&PersonKey> = self.by_reference.values().map(|on_file| &on_file.key).collect();
        let rows = if keys.is_empty() { Vec::new() } else { tx.read(PLACES, &[Arg::rows(keys)]).await? };
        Ok(rows.iter().map(|row| (row.str(0).into(), place(row.int(1)))).collect())
    }

    /// Whether the record is on file under this very name.
    pub(super) fn has_name_of(&self, asked: &Standard) -> bool {
        let mut said = asked.ids().into_iter().filter_map(|id| self.by_reference.get(id)?.said.as_ref());
        said.any(|said| said.name == asked.said.name)
    }

    /// Forgets all records but those that are still to be decided: one new record does not bring in the persons of thousands.
    pub(super) fn keep_those_of(&mut self, open: &[&Standard]) {
        let ids: FxHashSet<&str> = open.iter().flat_map(|asked| asked.ids()).collect();
        self.by_reference.retain(|id, _| ids.contains(id.as_str()));
    }

    /// What may be filed by reference and name: of a reference that is on file, whatever says something else than it, or comes in one
    /// batch with something else.
    fn other_names<'a>(&self, asked: &[&'a Standard]) -> Option<Wanted<'a>> {
        let (mut first, mut turning) = (FxHashMap::default(), FxHashSet::default());
        for asked in asked {
            if *first.entry(&asked.reference_id).or_insert(&asked.said_id) != &asked.said_id {
                turning.insert(&asked.reference_id);
            }
        }
        let has_other = |asked: &&&Standard| {
            let on_file = self.by_reference.get(&asked.reference_id).filter(|_| asked.said.name.is_some());
            let is_other = |on_file: &OnFile| !on_file.said.as_ref().is_some_and(|said| said.covers(&asked.said));
            on_file.is_some_and(|on_file| is_other(on_file) || turning.contains(&asked.reference_id))
        };
        let names: Wanted<'a> = asked.iter().filter(has_other).map(|asked| (asked.named_id.as_str(), *asked)).collect();
        (!names.is_empty()).then_some(names)
    }

    /// They are as of the earlier decision: if there was another since, they are read again.
    fn add(&mut self, more: Self) {
        self.by_reference.extend(more.by_reference);
    }

    fn of(rows: &[Row], wanted: &Wanted<'_>, lore: &Lore) -> Result<Self, Error> {
        let mut files = Self::default();
        files.by_reference.reserve(rows.len());
        for row in rows {
            let Some(asked) = wanted.get(row.str(0)) else {
                // No decision has the number 0: all would be read again.
                files.turn = row.str(1).parse().unwrap_or_default();
                continue;
            };
            let (said_id, said) = match row.optional_str(3).map(|other| other.split_once(' ')) {
                Some(Some((id, sealed))) => (id.to_owned(), Some(Arc::new(lore.unseal(sealed)?))),
                Some(None) => (asked.said_id.clone(), Some(Arc::clone(&asked.said))),
                None => (String::new(), None),
            };
            files.by_reference.insert(row.text(0), OnFile { key: row.str(1).into(), remarks: row.text(2), said, said_id });
        }
        Ok(files)
    }
}

/// What the records of these ids say, as far as they are on file.
pub(super) async fn words(store: &Store, lore: &Lore, ids: &[String]) -> Result<FxHashMap<String, Arc<Statement>>, Error> {
    let mut words = FxHashMap::default();
    if ids.is_empty() {
        return Ok(words);
    }
    let wanted = Arg::rows(ids.iter().map(|id| (id, "")));
    for row in store.read(ON_FILE, &[wanted]).await? {
        if let Some((id, sealed)) = row.optional_str(3).and_then(|other| other.split_once(' ')) {
            words.insert(row.text(0), lore.statement(id, &Arc::new(lore.unseal(sealed)?)));
        }
    }
    Ok(words)
}

fn references<'a>(asked: &[&'a Standard]) -> Wanted<'a> {
    asked.iter().map(|asked| (asked.reference_id.as_str(), *asked)).collect()
}

fn rows(wanted: &Wanted<'_>) -> Arg {
    Arg::rows(wanted.iter().map(|(id, asked)| (id, &asked.said_id)))
}
