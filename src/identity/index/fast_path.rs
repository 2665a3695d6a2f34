//! [`PartialResolutions`]: the fast path for unchanged records, which resolve to their stored persons without a comparison or a lock.
//!
//! The database is queried every time, because another router or a reviewer may have just merged or split a person.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    Evidence, PersonQuery, Resolution, StoreIndex, list_positions, load,
    reassign::RecordMark,
    remark,
    source_records::{StoredRecord, StoredRecords},
    standard::NormalisedQuery,
    timings::Phase,
};
use crate::repository::{self, Reader};
use db::{Error, Store};

/// The normalised queries of a batch, with the resolutions found so far.
pub(super) struct PartialResolutions {
    queries: Vec<NormalisedQuery>,
    found: Vec<Option<Resolution>>,
    /// The stored records of the unresolved queries.
    pub(super) stored: StoredRecords,
}

impl PartialResolutions {
    /// Returns the person queries of this batch that have no person assigned yet.
    pub(super) fn unresolved(&self) -> Vec<&NormalisedQuery> {
        unresolved_queries(&self.queries, &self.found)
    }

    /// Assigns a person to each unresolved query in this batch. `matched` has freshly matched results for those queries, in
    /// order.
    ///
    /// A query from a replayed event instead keeps the person under whom that event and its record are stored. The record may
    /// have been corrected since, and a fresh match would give the event to whoever now holds its old ID number. If both
    /// results name the same person, the fresh remarks are used, because records do not store them all.
    pub(super) async fn resolve_replayed(&mut self, store: &Store, matched: Vec<Resolution>) -> Result<(), Error> {
        let stored = &self.stored;
        let filed = |query: &NormalisedQuery| query.ids().map(|id| stored.by_reference.get_key_value(id));
        let mut wanted = FxHashSet::default();
        for query in unresolved_queries(&self.queries, &self.found) {
            let event = query.event.as_str();
            wanted.extend(
                filed(query).into_iter().flatten().map(|(_, entry)| repository::EventKey { key: entry.key.as_str(), event }),
            );
        }
        let wanted = Vec::from_iter(wanted);
        let rows = if wanted.is_empty() { Vec::new() } else { repository::filed_mentions(store, &wanted).await? };
        let mut marks: FxHashMap<(&str, &str), Vec<&str>> = FxHashMap::default();
        for row in &rows {
            marks.entry((row.person_key.as_str(), row.event_id.as_str())).or_default().extend(row.marks.split_whitespace());
        }
        let mut matched = matched.into_iter();
        for (query, found) in self.queries.iter().zip(&mut self.found).filter(|(_, found)| found.is_none()) {
            // Try the record with this exact name first, because several persons may share the reference.
            let recorded = filed(query).into_iter().rev().flatten().find_map(|(id, entry)| {
                let record = RecordMark::of(id).among(marks.get(&(entry.key.as_str(), query.event.as_str()))?)?;
                Some(to_resolution(query, entry, record))
            });
            *found = match (recorded, matched.next()) {
                (Some(recorded), Some(matched)) if recorded.key == matched.key => {
                    Some(Resolution { remarks: matched.remarks, ..recorded })
                }
                (recorded, matched) => recorded.or(matched),
            };
        }
        Ok(())
    }

    /// Returns the person resolutions of the whole batch in query order. `rest` supplies, in order, the results for the queries
    /// that were still unresolved.
    pub(super) fn into_resolutions(self, rest: Vec<Resolution>) -> Vec<Resolution> {
        let mut rest = rest.into_iter();
        self.found.into_iter().filter_map(|found| found.or_else(|| rest.next())).collect()
    }
}

impl StoreIndex {
    pub(super) async fn resolve_unchanged(&self, batch: &[PersonQuery]) -> Result<PartialResolutions, Error> {
        self.keys_checked.get_or_try_init(|| self.check_keys()).await?;
        let clock = self.timings.clock();
        let mut normalised: Vec<NormalisedQuery> =
            batch.iter().map(|query| NormalisedQuery::of(query, &self.context.keys)).collect();
        let clock = self.timings.lap(Phase::Normalise, clock);
        let mut stored =
            StoredRecords::read(Reader::Store(&self.store), &self.context, &normalised.iter().collect::<Vec<_>>()).await?;
        let kept = list_positions::filed_positions(&self.store, &self.context, batch, &normalised, &stored).await?;
        if !kept.is_empty() {
            for (at, replacement) in kept {
                normalised[at] = replacement;
            }
            stored =
                StoredRecords::read(Reader::Store(&self.store), &self.context, &normalised.iter().collect::<Vec<_>>()).await?;
        }
        let mut found: Vec<Option<Resolution>> =
            normalised.iter().map(|normalised| stored_resolution(&stored, normalised)).collect();
        unresolve_related(&normalised, &mut found);
        stored.retain_for_queries(&unresolved_queries(&normalised, &found));
        self.timings.lap(Phase::Lookup, clock);
        Ok(PartialResolutions { queries: normalised, found, stored })
    }
}

fn unresolved_queries<'a>(normalised: &'a [NormalisedQuery], found: &[Option<Resolution>]) -> Vec<&'a NormalisedQuery> {
    normalised.iter().zip(found).filter(|(_, found)| found.is_none()).map(|(normalised, _)| normalised).collect()
}

/// If any query about a source record is unresolved (`None` in `found`), clears the results of all queries with the same source
/// reference, so that the record's versions are decided in order.
fn unresolve_related(normalised: &[NormalisedQuery], found: &mut [Option<Resolution>]) {
    let unresolved: FxHashSet<&str> =
        unresolved_queries(normalised, found).into_iter().map(|normalised| normalised.reference_id.as_str()).collect();
    for (normalised, found) in normalised.iter().zip(found) {
        if unresolved.contains(normalised.reference_id.as_str()) {
            *found = None;
        }
    }
}

/// Returns the stored person of a query whose source record is already stored with all the query's attributes. Returns `None`
/// if the record is new or changed, and so needs matching.
fn stored_resolution(stored: &StoredRecords, query: &NormalisedQuery) -> Option<Resolution> {
    let mut filed = query.ids().into_iter().filter_map(|id| stored.by_reference.get_key_value(id));
    let (id, entry) =
        filed.find(|(_, entry)| entry.attributes.as_ref().is_some_and(|attributes| attributes.covers(&query.attributes)))?;
    Some(to_resolution(query, entry, RecordMark::of(id)))
}

fn to_resolution(query: &NormalisedQuery, entry: &StoredRecord, record: RecordMark) -> Resolution {
    let evidence = if query.evidence().is_some() { Evidence::Number } else { Evidence::Reference };
    let remarks = load::remarks(&entry.remarks).map(remark::quality).chain(remark::on_number(query)).collect();
    Resolution { key: entry.key.clone(), record, evidence, created: false, remarks }
}
