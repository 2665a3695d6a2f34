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
use crate::repository::{self, Reader};
use db::{Error, Store};
use model::event::PersonKey;

/// Record IDs, each with one query that names it. Sorted in database index order, so that each index page is read once.
type QueriesByRecord<'a> = BTreeMap<&'a str, &'a NormalisedQuery>;

/// A source record as stored in the person index.
#[derive(Clone)]
pub(super) struct StoredRecord {
    pub(super) key: PersonKey,
    pub(super) remarks: String,
    /// The stored attributes. `None` if the record was stored in format 1 without a statement.
    pub(super) attributes: Option<Arc<RawAttributes>>,
    pub(super) statement_id: String,
}

/// The stored source records of a batch, with the decision counter at the time they were read.
#[derive(Default)]
pub(super) struct StoredRecords {
    pub(super) revision: i64,
    pub(super) by_reference: FxHashMap<String, StoredRecord>,
}

impl StoredRecords {
    /// Reads the source records that the person match queries refer to, with their linked persons and attributes. Records that
    /// are not stored yet are omitted.
    pub(super) async fn read(mut db: Reader<'_>, context: &MatchContext, queries: &[&NormalisedQuery]) -> Result<Self, Error> {
        let references = references(queries);
        let mut stored = Self::look_up(db.by_ref(), &references, context).await?;
        if let Some(names) = stored.other_names(queries) {
            stored.add(Self::look_up(db, &names, context).await?);
        }
        Ok(stored)
    }

    /// Maps the key of each person that these source records are linked to, to that person's position in the in-memory person
    /// index.
    pub(super) async fn persons(&self, db: Reader<'_>) -> Result<FxHashMap<PersonKey, u32>, Error> {
        let keys: BTreeSet<&PersonKey> = self.by_reference.values().map(|stored| &stored.key).collect();
        let rows = if keys.is_empty() { Vec::new() } else { repository::person_seqs(db, keys.into_iter().collect()).await? };
        Ok(rows.into_iter().map(|person| (person.key, seq_index(person.seq))).collect())
    }

    /// Returns whether the source record that `query` refers to is already stored with exactly the same person name.
    pub(super) fn has_name_of(&self, query: &NormalisedQuery) -> bool {
        let mut attributes = query.ids().into_iter().filter_map(|id| self.by_reference.get(id)?.attributes.as_ref());
        attributes.any(|attributes| attributes.name == query.attributes.name)
    }

    /// Keeps only the source records of `open`, the match queries that still need a decision, so that one new record does not
    /// load the persons of thousands.
    pub(super) fn retain_for_queries(&mut self, open: &[&NormalisedQuery]) {
        let ids: FxHashSet<&str> = open.iter().flat_map(|query| query.ids()).collect();
        self.by_reference.retain(|id, _| ids.contains(id.as_str()));
    }

    /// Returns the queries that need a second lookup, keyed by the record ID derived from source reference plus person name, or
    /// `None` if there are none.
    ///
    /// A query needs it if its reference is stored but may be shared by several persons: its attributes differ from the stored
    /// ones, or from another query with that reference.
    fn other_names<'a>(&self, query: &[&'a NormalisedQuery]) -> Option<QueriesByRecord<'a>> {
        let (mut first, mut changing) = (FxHashMap::default(), FxHashSet::default());
        for query in query {
            if *first.entry(&query.reference_id).or_insert(&query.statement_id) != &query.statement_id {
                changing.insert(&query.reference_id);
            }
        }
        let has_other = |query: &&&NormalisedQuery| {
            let stored = self.by_reference.get(&query.reference_id).filter(|_| query.attributes.name.is_some());
            let is_other = |stored: &StoredRecord| {
                !stored.attributes.as_ref().is_some_and(|attributes| attributes.covers(&query.attributes))
            };
            stored.is_some_and(|stored| is_other(stored) || changing.contains(&query.reference_id))
        };
        let names: QueriesByRecord<'a> = query.iter().filter(has_other).map(|query| (query.named_id.as_str(), *query)).collect();
        (!names.is_empty()).then_some(names)
    }

    /// Adds the source records of a second lookup but keeps the database revision of the first, so that all are read again if
    /// an identity decision was made in between.
    fn add(&mut self, more: Self) {
        self.by_reference.extend(more.by_reference);
    }

    async fn look_up(reader: Reader<'_>, wanted: &QueriesByRecord<'_>, context: &MatchContext) -> Result<Self, Error> {
        let lookups: Vec<_> =
            wanted.iter().map(|(id, query)| repository::RecordLookup { id, statement_id: &query.statement_id }).collect();
        let found = repository::look_up_records(reader, &lookups).await?;
        let mut stored = Self { revision: found.revision(), ..Self::default() };
        stored.by_reference.reserve(found.count());
        for record in found.records() {
            let Some(query) = wanted.get(record.id) else { continue };
            let (statement_id, attributes) = match record.statement {
                repository::FoundStatement::Other { id, sealed } => (id.to_owned(), Some(Arc::new(context.unseal(sealed)?))),
                repository::FoundStatement::Expected => (query.statement_id.clone(), Some(Arc::clone(&query.attributes))),
                repository::FoundStatement::Missing => (String::new(), None),
            };
            let (key, remarks) = (record.person_key.into(), record.remarks.to_owned());
            stored.by_reference.insert(record.id.to_owned(), StoredRecord { key, remarks, attributes, statement_id });
        }
        Ok(stored)
    }
}

/// Returns the stored person attributes of the source records `ids`, parsed for comparison and keyed by record ID. Unknown
/// records are omitted.
pub(super) async fn statements(
    store: &Store,
    context: &MatchContext,
    ids: &[String],
) -> Result<FxHashMap<String, Arc<Statement>>, Error> {
    let mut statements = FxHashMap::default();
    if ids.is_empty() {
        return Ok(statements);
    }
    let wanted: Vec<_> = ids.iter().map(|id| repository::RecordLookup { id, statement_id: "" }).collect();
    let found = repository::look_up_records(Reader::Store(store), &wanted).await?;
    for record in found.records() {
        if let repository::FoundStatement::Other { id, sealed } = record.statement {
            statements.insert(record.id.to_owned(), context.statement(id, &Arc::new(context.unseal(sealed)?)));
        }
    }
    Ok(statements)
}

fn references<'a>(query: &[&'a NormalisedQuery]) -> QueriesByRecord<'a> {
    query.iter().map(|query| (query.reference_id.as_str(), *query)).collect()
}
