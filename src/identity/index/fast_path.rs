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
use db::{Arg, Error, Store};

/// Selects the record marks by which events mention persons, under current or retired keys. Input rows: person key and event
/// ID.
const SELECT_MENTIONS: &str = "SELECT value ->> 0, e.event_id, e.records FROM {rows} CROSS JOIN person_event e \
     WHERE e.person_key = value ->> 0 AND e.event_id = value ->> 1 \
     UNION ALL SELECT value ->> 0, e.event_id, e.records FROM {rows} CROSS JOIN person_redirect r CROSS JOIN person_event e \
     WHERE r.new_key = value ->> 0 AND e.person_key = r.old_key AND e.event_id = value ->> 1";

/// The normalised queries of a batch, with the resolutions found so far.
pub(super) struct PartialResolutions {
    asked: Vec<NormalisedQuery>,
    found: Vec<Option<Resolution>>,
    /// The stored records of the unresolved queries.
    pub(super) files: StoredRecords,
}

impl PartialResolutions {
    /// Returns the queries that are still unresolved.
    pub(super) fn open(&self) -> Vec<&NormalisedQuery> {
        open(&self.asked, &self.found)
    }

    /// Resolves the queries of replayed events to the person under whom the event and its record are filed.
    ///
    /// The record may have been corrected since, and a fresh match would send its old ID number to the current holder.
    /// `judged` has the fresh results for the unresolved queries. They apply to all other events, and supply the remarks that
    /// no record stores.
    pub(super) async fn resolve_replayed(&mut self, store: &Store, judged: Vec<Resolution>) -> Result<(), Error> {
        let files = &self.files;
        let filed = |asked: &NormalisedQuery| asked.ids().map(|id| files.by_reference.get_key_value(id));
        let mut wanted = FxHashSet::default();
        for asked in open(&self.asked, &self.found) {
            wanted.extend(filed(asked).into_iter().flatten().map(|(_, on_file)| (on_file.key.as_str(), asked.event.as_str())));
        }
        let rows = if wanted.is_empty() { Vec::new() } else { store.read(SELECT_MENTIONS, &[Arg::rows(wanted)]).await? };
        let mut spoken: FxHashMap<(&str, &str), Vec<&str>> = FxHashMap::default();
        for row in &rows {
            spoken.entry((row.str(0), row.str(1))).or_default().extend(row.str(2).split_whitespace());
        }
        let mut judged = judged.into_iter();
        for (asked, found) in self.asked.iter().zip(&mut self.found).filter(|(_, found)| found.is_none()) {
            // Try the record with this exact name first, because several persons may share the reference.
            let kept = filed(asked).into_iter().rev().flatten().find_map(|(id, on_file)| {
                let record = RecordMark::of(id).among(spoken.get(&(on_file.key.as_str(), asked.event.as_str()))?)?;
                Some(answer(asked, on_file, record))
            });
            *found = match (kept, judged.next()) {
                (Some(kept), Some(judged)) if kept.key == judged.key => Some(Resolution { remarks: judged.remarks, ..kept }),
                (kept, judged) => kept.or(judged),
            };
        }
        Ok(())
    }

    /// Returns all resolutions in query order, filling the unresolved positions from `rest`.
    pub(super) fn into_resolutions(self, rest: Vec<Resolution>) -> Vec<Resolution> {
        let mut rest = rest.into_iter();
        self.found.into_iter().filter_map(|found| found.or_else(|| rest.next())).collect()
    }
}

impl StoreIndex {
    pub(super) async fn resolve_unchanged(&self, batch: &[PersonQuery]) -> Result<PartialResolutions, Error> {
        self.keys_checked.get_or_try_init(|| self.check_keys()).await?;
        let clock = self.timings.clock();
        let mut asked: Vec<NormalisedQuery> = batch.iter().map(|query| NormalisedQuery::of(query, &self.lore.keys)).collect();
        let clock = self.timings.lap(Phase::Standard, clock);
        let mut files = StoredRecords::read(&self.store, &self.lore, &asked.iter().collect::<Vec<_>>()).await?;
        let kept = list_positions::kept((&self.store, &self.lore), batch, &asked, &files).await?;
        if !kept.is_empty() {
            for (at, standard) in kept {
                asked[at] = standard;
            }
            files = StoredRecords::read(&self.store, &self.lore, &asked.iter().collect::<Vec<_>>()).await?;
        }
        let mut found: Vec<Option<Resolution>> = asked.iter().map(|asked| stored_resolution(&files, asked)).collect();
        unresolve_related(&asked, &mut found);
        files.retain_for_queries(&open(&asked, &found));
        self.timings.lap(Phase::Known, clock);
        Ok(PartialResolutions { asked, found, files })
    }
}

fn open<'a>(asked: &'a [NormalisedQuery], found: &[Option<Resolution>]) -> Vec<&'a NormalisedQuery> {
    asked.iter().zip(found).filter(|(_, found)| found.is_none()).map(|(asked, _)| asked).collect()
}

/// If any version of a record in the batch is unresolved, marks all its versions as unresolved so that they are decided in
/// order.
fn unresolve_related(asked: &[NormalisedQuery], found: &mut [Option<Resolution>]) {
    let open: FxHashSet<&str> = open(asked, found).into_iter().map(|asked| asked.reference_id.as_str()).collect();
    for (asked, found) in asked.iter().zip(found) {
        if open.contains(asked.reference_id.as_str()) {
            *found = None;
        }
    }
}

/// Returns the resolution of a query whose stored record already contains all its attributes.
fn stored_resolution(files: &StoredRecords, asked: &NormalisedQuery) -> Option<Resolution> {
    let mut filed = asked.ids().into_iter().filter_map(|id| files.by_reference.get_key_value(id));
    let (id, on_file) = filed.find(|(_, on_file)| on_file.said.as_ref().is_some_and(|said| said.covers(&asked.said)))?;
    Some(answer(asked, on_file, RecordMark::of(id)))
}

fn answer(asked: &NormalisedQuery, on_file: &StoredRecord, record: RecordMark) -> Resolution {
    let evidence = if asked.evidence().is_some() { Evidence::Number } else { Evidence::Reference };
    let remarks = load::remarks(&on_file.remarks).map(remark::quality).chain(remark::on_number(asked)).collect();
    Resolution { key: on_file.key.clone(), record, evidence, created: false, remarks }
}
