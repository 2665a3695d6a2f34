//! Reports what a reread would find. It only reads the source and the database, and publishes, moves and stores nothing.

use std::{hash::BuildHasher, sync::Arc};

use rustc_hash::{FxBuildHasher, FxHashSet};
use serde::Serialize;

use super::{
    classified::{Item, Missing, RereadAction},
    missed_updates::MissedUpdates,
    reader::Reader,
    request::{INVALID_REQUEST, RereadRequest, objects},
    run::start_position,
    sources::options_of,
    unread::Unread,
};
use crate::{
    repository::{
        polling,
        rereads::{self, MissingIds},
    },
    row_mapper::RowMapper,
    spec::AdapterSpec,
};
use db::{Error, Store};
use errors::{Code, Fault};
use settings::keys::Keys;
use sources::{Position, Source, SourceContext, parse_time_millis};

/// A source could not be scanned to the end.
pub const SCAN_FAILED: Code = Code::new(3581);

/// Rows per read.
const BATCH: usize = 1024;
/// The most missing records to check again, in case they were in transit.
const MAX_RECHECKED: usize = 10_000;

/// How one object of a source compares with what the hub has stored.
#[derive(Debug, Clone, Default, Serialize)]
pub struct DryRunReport {
    pub object: String,
    pub rows: u64,
    /// Records that are new or differ from the hub's version.
    pub changed: u64,
    /// Dead letters whose rows now map successfully.
    pub mended: u64,
    /// Rejected rows.
    pub refused: u64,
    /// Records and rejected rows that never arrived, and updates that polling missed.
    pub missing: u64,
    /// The pages returned far fewer rows than the server's total.
    #[serde(skip)]
    pub is_below_total: bool,
    #[serde(skip)]
    suspects: Vec<Missing>,
}

/// Scans a source system without changing anything, and reports for each source object (table or file pattern) how many records
/// a reread would find changed, missing or rejected.
///
/// # Errors
/// The request is not valid for this system, or the source or the database could not be read.
pub async fn look(
    spec: &Arc<AdapterSpec>,
    request: &RereadRequest,
    store: &Store,
    keys: &Keys,
    context: &SourceContext,
) -> Result<Vec<DryRunReport>, Vec<Fault>> {
    let objects = objects(spec, request).map_err(|fault| vec![fault])?;
    let scope = sources::RereadScope {
        since: request.since.as_deref().and_then(parse_time_millis),
        file: request.file.clone(),
        dry_run: true,
    };
    let sources = sources::open_for_reread(&spec.slug, &spec.source, &options_of(spec), context, &scope)?;
    let mut reader = Reader::new(Arc::clone(spec), store.clone(), keys.clone(), "look", request.deliver);
    let mut reports = Vec::new();
    for (object, mut source) in sources.into_iter().filter(|(object, _)| objects.contains(object)) {
        let poll_position =
            polling::load_position(store, spec.slug.as_str(), &object).await.map_err(|error| vec![error.fault()])?;
        let start = start_position(Some(source.as_ref()), request.since.as_deref().unwrap_or_default(), &poll_position);
        let position = start.map_err(|reason| vec![Fault::new(INVALID_REQUEST, reason)])?;
        let report = scan_object(&mut reader, object, source.as_mut(), position, &poll_position).await;
        reports.push(report.map_err(|fault| vec![fault])?);
    }
    Ok(reports)
}

async fn scan_object(
    reader: &mut Reader,
    object: String,
    source: &mut dyn Source,
    mut position: Position,
    poll_position: &Position,
) -> Result<DryRunReport, Fault> {
    let failed = |text: String| Fault::new(SCAN_FAILED, format!("cannot scan `{object}`")).hint(text);
    let (mut report, mut mapper) = (DryRunReport::default(), RowMapper::new(Arc::clone(&reader.spec), &reader.keys));
    let (mut missed_updates, mut reached) = (MissedUpdates::default(), None);
    // Several rows may resolve one dead letter: the versions of an object, or the rows of a file that was rejected as a whole.
    let mut closed: FxHashSet<u64> = FxHashSet::default();
    loop {
        let batch = source.read(&position, BATCH).await.map_err(|error| failed(error.to_string()))?;
        if let Some(fault) = Unread::default().with(batch.skipped_file.as_deref()).fault() {
            return Err(failed(fault.message));
        }
        let mut parts = reader.read(&mut mapper, &object, &batch).await.map_err(|error| failed(error.to_string()))?;
        // Only available after the first read, when a table detects the type of its watermark.
        let reached = *reached.get_or_insert_with(|| source.reached(poll_position).unwrap_or(i64::MIN));
        let missed = |item: &Item| {
            let row = &batch.rows[item.row];
            missed_updates.check(&reader.spec, item, row, source.watermark_of(row)?, reached)
        };
        parts.missing.extend(parts.items.iter().filter_map(missed));
        report.rows += (batch.rows.len() + batch.bad.len()) as u64;
        report.is_below_total |= batch.is_below_total;
        report.refused += (parts.rejected.len() + batch.bad.len()) as u64;
        closed.extend(parts.resolved.iter().chain(&parts.replaced).map(|id| id_hash(id)));
        report.missing += parts.missing.len() as u64;
        let room = MAX_RECHECKED.saturating_sub(report.suspects.len());
        report.suspects.extend(parts.missing.into_iter().take(room));
        report.changed += parts.items.iter().filter(|item| item.action == RereadAction::Deliver).count() as u64;
        position = batch.next;
        if !batch.more {
            report.missing += missed_updates.reverted_count();
            return Ok(DryRunReport { object, mended: closed.len() as u64, ..report });
        }
    }
}

/// Hashes a dead letter ID, so that distinct IDs can be counted without storing them. A prefix would not do, because
/// IDs share prefixes.
fn id_hash(id: &str) -> u64 {
    FxBuildHasher.hash_one(id)
}

impl DryRunReport {
    /// Checks again whether the records reported as missing have reached the hub, because they may have been in transit, and
    /// lowers the `missing` count accordingly.
    ///
    /// # Errors
    /// The database failed.
    pub async fn recheck_missing(&mut self, store: &Store) -> Result<(), Error> {
        let ids: Vec<_> = self.suspects.iter().map(|suspect| MissingIds { id: &suspect.id, object: &suspect.object }).collect();
        let still_missing = rereads::still_missing(store, &ids).await?;
        let found = self.suspects.iter().filter(|suspect| !still_missing.contains(&suspect.id)).count();
        self.suspects.retain(|suspect| still_missing.contains(&suspect.id));
        self.missing -= found as u64;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::event::objects_of;

    #[test]
    fn ids_with_a_common_prefix_have_distinct_hashes() {
        let objects = (0..5_000).flat_map(|key| objects_of("/systems/tekun", "person/v1", &key.to_string()));
        assert_eq!(objects.map(|object| id_hash(&object)).collect::<FxHashSet<_>>().len(), 10_000);
    }
}
