//! Finds the records that a complete full load deletes or sets back to an older state.

use crate::ingest::Ingestor;
use db::Error;
use model::{
    clock,
    event::version::{Cause, Provenance, Version},
};
use sources::{
    load,
    repository::loads::{self, DifferingKey, EndedLoad, KeyCounts, LoadKind},
};

/// Keys per query, and thus per transaction.
const BATCH: i64 = 512;

/// A key in which the load wins against what was known.
pub(super) struct Difference {
    pub key: DifferingKey,
    /// The version with which the load deletes the record. A reverted record takes only its `replaces_until`.
    pub version: Version,
}

/// The numbers of a load's differences.
#[derive(Default)]
pub(super) struct Totals {
    pub keys: KeyCounts,
    pub reverted: i64,
    /// The vanished keys that have only ever been in a late file.
    pub from_late_files: i64,
}

/// A cursor over the differences of one load.
pub(super) struct Differences<'a> {
    load: &'a EndedLoad,
    has_deltas: bool,
    after: String,
}

impl<'a> Differences<'a> {
    pub fn new(ingestor: &Ingestor, load: &'a EndedLoad) -> Self {
        let objects = ingestor.spec.objects.iter().map(|object| (object.name.as_str(), &object.options));
        Self { load, has_deltas: load::has_deltas(&load.keys, objects), after: String::new() }
    }

    /// Returns the next batch, which may be empty, or `None` at the end.
    pub async fn next(&mut self, ingestor: &Ingestor) -> Result<Option<Vec<Difference>>, Error> {
        let compared = self.load.compared(ingestor.spec.slug.as_str());
        let keys = loads::differing_keys(&ingestor.shared.store, compared, &self.after, BATCH).await?;
        let Some(last) = keys.last() else { return Ok(None) };
        self.after.clone_from(&last.id);
        let now = clock::millis();
        let difference = |key: DifferingKey| {
            let version = self.version_against(&key, compared.sequence);
            // A reverted key has the position of its own row, which lies after the start of the load.
            let is_later = version.is_read_after(&key.version)
                || key.reverted.is_some() && version.provenance.rank.order(key.version.provenance.rank).is_none();
            (is_later && version.supersedes(&key.version, now)).then_some(Difference { key, version })
        };
        Ok(Some(keys.into_iter().filter_map(difference).collect()))
    }

    pub async fn count(mut self, ingestor: &Ingestor) -> Result<Totals, Error> {
        let mut totals = Totals::default();
        totals.keys.known = loads::count_known(&ingestor.shared.store, self.load.compared(ingestor.spec.slug.as_str())).await?;
        while let Some(differences) = self.next(ingestor).await? {
            for Difference { key, .. } in differences {
                totals.reverted += i64::from(key.reverted.is_some());
                totals.keys.vanished += i64::from(key.reverted.is_none());
                totals.from_late_files += i64::from(key.is_from_late_file);
            }
        }
        Ok(totals)
    }

    /// Returns the version that the load has for one key. `time` is the sequence of the load's newest record.
    ///
    /// A file is normally only as new as that record, because it may have been exported long before its name says. It spares
    /// keys of the same time too, unless it corrects their file. But if its rows have times of their own and no delta can be
    /// ahead of it, then it replaces everything that an earlier file of its list had.
    fn version_against(&self, key: &DifferingKey, time: i64) -> Version {
        let (load, known) = (self.load, &key.version);
        let is_same_name = load.order.rank.is_same_name(known.provenance.rank);
        let follows = is_same_name || load.order.rank.order(known.provenance.rank).is_some();
        let is_current =
            load.kind == LoadKind::Scan || load.newest.is_none() || follows && !self.has_deltas && !load.has_one_time;
        let replaces_until = if is_current { time.max(known.source_time) } else { time.saturating_sub(i64::from(!is_same_name)) };
        let (position, rank) = (load.order.position, load.order.rank);
        let provenance =
            Provenance { position, rank, cause: Cause::Absent, replaces_until: Some(replaces_until), redeliver: false };
        Version { source_time: time, provenance }
    }
}
