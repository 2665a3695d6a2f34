//! Raises the sequence of records that are newer than their object's latest version although their time is older.
//!
//! The router, the lake and partners order by sequence, so such a record gets the sequence that it needs. Its time is unchanged.
//! There are two cases:
//!
//! - The record takes its time from the hub's clock and describes the current state, and the latest version was read while that
//!   clock was ahead.
//! - The record is in a full file and has reappeared with its old time, after an earlier full file lacked its key.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;
use time::{Duration, OffsetDateTime};

use crate::{
    event::EventMaker,
    spec::{AdapterSpec, FileNameCache},
};
use db::{Error, Store};
use errors::{Code, Fault};
use mapping::{MapRuntime, Mapped, Row};
use model::{
    china::keyed_hash::KeyedHash,
    clock,
    event::{Event, EventId, Op},
};
use sources::{
    Batch,
    load::{self, reappeared},
};
use versions::repository::objects::{LatestSequence, latest_sequences};

/// A row belongs to a source object (table or file pattern) that the adapter does not have.
const UNKNOWN_OBJECT: Code = Code::new(3040);

/// How far overrides may have moved a version past the start of its day, at one millisecond each.
const MAX_OVERRIDE_DRIFT_MS: i64 = 60_000;

/// The index of a row in its batch, and of an output among that row's outputs.
pub(crate) type OutputIndex = (usize, usize);

/// A batch to map, with its adapter and clock.
pub(crate) struct BatchInput<'a> {
    pub spec: &'a AdapterSpec,
    pub hash: &'a KeyedHash,
    pub batch: &'a Batch,
    /// The time that its mapping scripts see.
    pub now: OffsetDateTime,
}

/// The sequences (version numbers) that replace those computed by the mapping script, by row and output index. Nearly always
/// empty.
#[derive(Default)]
pub(crate) struct SequenceOverrides(FxHashMap<OutputIndex, i64>);

/// The ids that a row's outputs had before their sequences were overridden. Occurrences are derived from these, so that they are
/// the same after a crash, whatever the router has received since.
#[derive(Default)]
pub(crate) struct OriginalIds(Vec<(usize, EventId)>);

impl OriginalIds {
    pub fn id(&self, output: usize) -> Option<&EventId> {
        self.0.iter().find(|(index, _)| *index == output).map(|(_, id)| id)
    }
}

impl SequenceOverrides {
    /// Runs the mapping script on `row`, which is at index `number` in its batch. If these overrides have a raised sequence
    /// (version number) for a mapped record, it replaces the record's own. Returns the mapped records, and the event ids that
    /// the changed ones would otherwise have had.
    pub fn map(
        &self,
        spec: &AdapterSpec,
        maker: &EventMaker,
        runtime: &mut MapRuntime,
        name: &mut FileNameCache,
        number: usize,
        row: &Row,
    ) -> Result<(Vec<Mapped>, OriginalIds), Vec<Fault>> {
        let Some(mapper) = spec.mapper(&row.object) else {
            let fault = Fault::new(UNKNOWN_OBJECT, format!("the adapter has no object `{}`", row.object));
            return Err(vec![fault.hint("add it to adapter.toml")]);
        };
        let mut outputs = spec.apply_counter(name, row, mapper.run(runtime, row)?)?;
        let mut original_ids = OriginalIds::default();
        for output in &mut outputs {
            if let Some(sequence) = self.0.get(&(number, output.index)) {
                original_ids.0.push((output.index, maker.make(output.clone(), row, "").id));
                output.sequence = *sequence;
            }
        }
        Ok((outputs, original_ids))
    }
}

impl BatchInput<'_> {
    /// Maps the batch with `map`, and maps it again if any record needs a higher sequence to supersede its stored latest
    /// version. `records` extracts the events from the result of `map`.
    ///
    /// # Errors
    /// The database failed, or a mapping script does not compile. The rows are not rejected for that, and stay in their source.
    pub async fn map_with_overrides<T>(
        &self,
        store: &Store,
        mut map: impl FnMut(&SequenceOverrides) -> T,
        records: fn(&T) -> Vec<(OutputIndex, &Event)>,
    ) -> Result<T, Error> {
        let objects = self.batch.rows.chunk_by(|one, next| one.object == next.object);
        let programs = objects.filter_map(|rows| self.spec.mapper(&rows[0].object));
        if let Some(fault) = programs.filter_map(|program| program.ensure_compiled().err()).flatten().next() {
            return Err(Error::Incompatible(Box::new(fault)));
        }
        let mapped = map(&SequenceOverrides::default());
        let overrides = self.find_overrides(store, &records(&mapped)).await?;
        Ok(if overrides.0.is_empty() { mapped } else { map(&overrides) })
    }

    /// Finds the `records` that would wrongly count as stale, and returns a higher sequence (version number) for each. Such a
    /// record is newer than its stored latest version despite an older time, because the hub's clock was once ahead or a
    /// deleted key has reappeared.
    async fn find_overrides(&self, store: &Store, records: &[(OutputIndex, &Event)]) -> Result<SequenceOverrides, Error> {
        let deletions = reappeared::deletions(store, &self.spec.slug, self.batch.load.as_ref()).await?;
        let reads_clock = self.spec.objects.iter().any(|object| object.mapper.reads_clock());
        // Most scripts that read the clock do so only for files without a day.
        let recent = self.millis() - 2 * clock::DAY_MS;
        let mut candidates = Vec::new();
        for (position, event) in records {
            if (reads_clock && event.sequence > recent) || deletions.last().is_some_and(|newest| event.sequence <= *newest) {
                candidates.push((event.object_id(), *position, event.sequence));
            }
        }
        if candidates.is_empty() {
            return Ok(SequenceOverrides::default());
        }
        let objects: BTreeSet<&str> = candidates.iter().map(|(object, ..)| object.as_str()).collect();
        let versions = latest_sequences(store, &Vec::from_iter(objects)).await?.into_iter().collect();
        Ok(self.choose_overrides(&candidates, &versions, &deletions))
    }

    fn millis(&self) -> i64 {
        self.now.unix_timestamp() * 1_000
    }

    /// Whether a stored version's `sequence` (Unix milliseconds) lies between the first read of the file being reread and now,
    /// so that the version really is later than the file. Returns `false` outside a reread.
    fn is_after_first_read(&self, sequence: i64) -> bool {
        self.batch.first_read.is_some_and(|first| first.at < sequence && sequence <= clock::millis())
    }

    fn choose_overrides(
        &self,
        candidates: &[(String, OutputIndex, i64)],
        versions: &FxHashMap<String, LatestSequence>,
        deletions: &BTreeSet<i64>,
    ) -> SequenceOverrides {
        // A file may have several versions of a key. Of two with the same sequence the later wins, and it may be a deletion.
        let mut newest: FxHashMap<&str, (i64, OutputIndex)> = FxHashMap::default();
        for (object, position, sequence) in candidates {
            let known = newest.entry(object.as_str()).or_insert((*sequence, *position));
            *known = (*known).max((*sequence, *position));
        }
        // Scripts do not declare where a time comes from. If it is a day later when mapped a day later, it comes from the clock.
        let mut tomorrow = MapRuntime::new(self.hash, self.now + Duration::DAY);
        let mut overrides = SequenceOverrides::default();
        for (object, position, sequence) in candidates {
            let Some(last) = versions.get(object).filter(|last| last.sequence > *sequence) else { continue };
            let is_load_deletion = last.is_deletion && deletions.contains(&last.sequence);
            let is_ahead = clock_was_ahead(last.sequence, *sequence, self.millis()) && !self.is_after_first_read(last.sequence);
            if !is_load_deletion && !is_ahead {
                continue;
            }
            let Some(output) = self.output(&mut tomorrow, *position) else { continue };
            if is_ahead && output.sequence.checked_sub(*sequence) == Some(clock::DAY_MS) {
                overrides.0.insert(*position, last.sequence.saturating_add(1));
            } else if is_load_deletion
                && newest.get(object.as_str()) == Some(&(*sequence, *position))
                && self.may_have_reappeared(&output)
            {
                // Of two versions with the same sequence the later wins, and anything newer than the deletion stays newer.
                overrides.0.insert(*position, last.sequence);
            }
        }
        overrides
    }

    fn output(&self, runtime: &mut MapRuntime, (row, index): OutputIndex) -> Option<Mapped> {
        let row = self.batch.rows.get(row)?;
        let outputs = self.spec.mapper(&row.object)?.run(runtime, row).ok()?;
        outputs.into_iter().find(|output| output.index == index)
    }

    /// Whether a mapped record may be one that a full load deleted and that has now reappeared. Returns `false` if a source
    /// object without the `load` option also feeds the dataset, because the deletion may come from there.
    fn may_have_reappeared(&self, output: &Mapped) -> bool {
        let mut producers = self.spec.objects.iter().filter(|object| object.datasets.contains(&output.dataset));
        output.op == Op::Upsert && output.is_ordered_by_time() && producers.all(|object| load::has_options(&object.options))
    }
}

/// Returns whether a stored version's sequence `last` exceeds a new record's `sequence` only because the hub's clock was once
/// ahead. That is so if `last` is in the future, or less than a minute above `sequence`, as earlier overrides leave it.
///
/// Otherwise the stored version really is newer. For example, a file dated `%today` and read at noon may have been written at
/// night, before a version from this morning.
fn clock_was_ahead(last: i64, sequence: i64, now: i64) -> bool {
    last > now || last.saturating_sub(sequence) < MAX_OVERRIDE_DRIFT_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file dated `%today` must not undo a deletion from that morning.
    #[test]
    fn only_a_future_dated_version_is_overridden() {
        let (today, noon) = (clock::DAY_MS, clock::DAY_MS + clock::DAY_MS / 2);
        let lasts = [today + clock::DAY_MS, today + 2, today + clock::DAY_MS / 3];
        assert_eq!(lasts.map(|last| clock_was_ahead(last, today, noon)), [true, true, false]);
    }
}
