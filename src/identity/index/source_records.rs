//! [`StoredRecords`]: looks up which source records of a batch are already stored, with their persons and attributes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    match_context::{MatchContext, Statement},
    memory_index::seq_index,
    standard::{NormalisedQuery, RawAttributes},
};
use db::{Arg, Error, Row, Store, Tx};
use model::event::PersonKey;

/// Selects the stored source records, plus one row with the decision counter at the time of the read. Input rows: record ID
/// and current statement ID.
///
/// Most records are unchanged and cost one lookup. The stored statement is read only for changed records.
const SELECT_RECORDS: &str = "SELECT '' AS reference, CAST(turn AS TEXT) AS person, '' AS remarks, '' AS other FROM identity_turn \
     WHERE name = 'index' UNION ALL \
     SELECT s.reference_id, s.person_key, s.remarks, \
     CASE WHEN s.said_id = value ->> 1 THEN '' ELSE (SELECT w.said_id || ' ' || w.sealed FROM statement w WHERE w.said_id = s.said_id) END \
     FROM {rows} JOIN source_record s ON s.reference_id = value ->> 0";
const SELECT_PERSON_SEQS: &str = "SELECT p.person_key, p.seq FROM {rows} JOIN person p ON p.person_key = value ->> 0";

/// Record IDs, each with one query that names it. Sorted in database index order, so that each index page is read once.
type QueriesByRecord<'a> = BTreeMap<&'a str, &'a NormalisedQuery>;

/// A source record as stored in the person index.
#[derive(Clone)]
pub(super) struct StoredRecord {
    pub(super) key: PersonKey,
    pub(super) remarks: String,
    /// The stored attributes. `None` if an older hub version stored the record.
    pub(super) said: Option<Arc<RawAttributes>>,
    pub(super) said_id: String,
}

/// The stored source records of a batch, with the decision counter at the time they were read.
#[derive(Default)]
pub(super) struct StoredRecords {
    pub(super) turn: i64,
    pub(super) by_reference: FxHashMap<String, StoredRecord>,
}

impl StoredRecords {
    /// Reads the stored records of the queries without taking a lock.
    pub(super) async fn read(store: &Store, lore: &MatchContext, asked: &[&NormalisedQuery]) -> Result<Self, Error> {
        let references = references(asked);
        let mut files = Self::of(&store.read(SELECT_RECORDS, &[rows(&references)]).await?, &references, lore)?;
        if let Some(names) = files.other_names(asked) {
            files.add(Self::of(&store.read(SELECT_RECORDS, &[rows(&names)]).await?, &names, lore)?);
        }
        Ok(files)
    }

    /// Reads the stored records of the queries inside the decision transaction.
    pub(super) async fn read_again(tx: &mut Tx, lore: &MatchContext, asked: &[&NormalisedQuery]) -> Result<Self, Error> {
        let references = references(asked);
        let mut files = Self::of(&tx.read(SELECT_RECORDS, &[rows(&references)]).await?, &references, lore)?;
        if let Some(names) = files.other_names(asked) {
            files.add(Self::of(&tx.read(SELECT_RECORDS, &[rows(&names)]).await?, &names, lore)?);
        }
        Ok(files)
    }

    /// Returns the sequence numbers of the persons that these records are linked to.
    pub(super) async fn persons(&self, tx: &mut Tx) -> Result<FxHashMap<PersonKey, u32>, Error> {
        let keys: BTreeSet<&PersonKey> = self.by_reference.values().map(|on_file| &on_file.key).collect();
        let rows = if keys.is_empty() { Vec::new() } else { tx.read(SELECT_PERSON_SEQS, &[Arg::rows(keys)]).await? };
        Ok(rows.iter().map(|row| (row.str(0).into(), seq_index(row.int(1)))).collect())
    }

    /// Returns whether the query's record is stored with exactly the same name.
    pub(super) fn has_name_of(&self, asked: &NormalisedQuery) -> bool {
        let mut said = asked.ids().into_iter().filter_map(|id| self.by_reference.get(id)?.said.as_ref());
        said.any(|said| said.name == asked.said.name)
    }

    /// Drops all records except those of the `open` queries, so that one new record does not load the persons of thousands.
    pub(super) fn retain_for_queries(&mut self, open: &[&NormalisedQuery]) {
        let ids: FxHashSet<&str> = open.iter().flat_map(|asked| asked.ids()).collect();
        self.by_reference.retain(|id, _| ids.contains(id.as_str()));
    }

    /// Returns the reference-and-name IDs that must be looked up too. These belong to queries with a known reference whose
    /// attributes differ from the stored ones or from another query of the batch.
    fn other_names<'a>(&self, asked: &[&'a NormalisedQuery]) -> Option<QueriesByRecord<'a>> {
        let (mut first, mut turning) = (FxHashMap::default(), FxHashSet::default());
        for asked in asked {
            if *first.entry(&asked.reference_id).or_insert(&asked.said_id) != &asked.said_id {
                turning.insert(&asked.reference_id);
            }
        }
        let has_other = |asked: &&&NormalisedQuery| {
            let on_file = self.by_reference.get(&asked.reference_id).filter(|_| asked.said.name.is_some());
            let is_other = |on_file: &StoredRecord| !on_file.said.as_ref().is_some_and(|said| said.covers(&asked.said));
            on_file.is_some_and(|on_file| is_other(on_file) || turning.contains(&asked.reference_id))
        };
        let names: QueriesByRecord<'a> = asked.iter().filter(has_other).map(|asked| (asked.named_id.as_str(), *asked)).collect();
        (!names.is_empty()).then_some(names)
    }

    /// Adds more records but keeps the earlier decision counter, so that all are read again if a decision was made in
    /// between.
    fn add(&mut self, more: Self) {
        self.by_reference.extend(more.by_reference);
    }

    fn of(rows: &[Row], wanted: &QueriesByRecord<'_>, lore: &MatchContext) -> Result<Self, Error> {
        let mut files = Self::default();
        files.by_reference.reserve(rows.len());
        for row in rows {
            let Some(asked) = wanted.get(row.str(0)) else {
                // No decision has the number 0, so the default makes the caller read everything again.
                files.turn = row.str(1).parse().unwrap_or_default();
                continue;
            };
            let (said_id, said) = match row.optional_str(3).map(|other| other.split_once(' ')) {
                Some(Some((id, sealed))) => (id.to_owned(), Some(Arc::new(lore.unseal(sealed)?))),
                Some(None) => (asked.said_id.clone(), Some(Arc::clone(&asked.said))),
                None => (String::new(), None),
            };
            files.by_reference.insert(row.text(0), StoredRecord { key: row.str(1).into(), remarks: row.text(2), said, said_id });
        }
        Ok(files)
    }
}

/// Returns the stored statements of the given record IDs. Unknown records are omitted.
pub(super) async fn words(
    store: &Store,
    lore: &MatchContext,
    ids: &[String],
) -> Result<FxHashMap<String, Arc<Statement>>, Error> {
    let mut words = FxHashMap::default();
    if ids.is_empty() {
        return Ok(words);
    }
    let wanted = Arg::rows(ids.iter().map(|id| (id, "")));
    for row in store.read(SELECT_RECORDS, &[wanted]).await? {
        if let Some((id, sealed)) = row.optional_str(3).and_then(|other| other.split_once(' ')) {
            words.insert(row.text(0), lore.statement(id, &Arc::new(lore.unseal(sealed)?)));
        }
    }
    Ok(words)
}

fn references<'a>(asked: &[&'a NormalisedQuery]) -> QueriesByRecord<'a> {
    asked.iter().map(|asked| (asked.reference_id.as_str(), *asked)).collect()
}

fn rows(wanted: &QueriesByRecord<'_>) -> Arg {
    Arg::rows(wanted.iter().map(|(id, asked)| (id, &asked.said_id)))
}
