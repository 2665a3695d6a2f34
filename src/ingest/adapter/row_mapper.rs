//! [`RowMapper`] maps the rows of a batch to records, and gives each record its provenance. Polls, pushes and rereads share it.

use std::sync::Arc;

use time::OffsetDateTime;

use crate::{
    event::EventMaker,
    spec::{AdapterSpec, FileNameCache},
};
use db::Error;
use errors::{Code, Fault};
use mapping::{MapRuntime, Mapped, Row};
use model::{
    china::keyed_hash::KeyedHash,
    clock,
    event::{
        Event,
        version::{self, Cause, Provenance, Rank},
    },
};
use settings::keys::Keys;
use sources::{Batch, ReadOrder, load::Load};

/// A row belongs to a source object (table or file pattern) that the adapter does not have.
const UNKNOWN_OBJECT: Code = Code::new(3040);

/// One record of a row, with the data that orders it against other versions.
pub(crate) type Output = (Mapped, Provenance);

/// Runs the mapping scripts of one system.
pub(crate) struct RowMapper {
    spec: Arc<AdapterSpec>,
    pub maker: EventMaker,
    pub hash: KeyedHash,
    runtime: MapRuntime,
    file_name: FileNameCache,
    /// The position of the current batch's first row, if its source gives no read order.
    first_position: i64,
    /// The time that the current batch's scripts see, in RFC 3339, and whether any of them reads it.
    now: String,
    reads_clock: bool,
}

impl RowMapper {
    pub fn new(spec: Arc<AdapterSpec>, keys: &Keys) -> Self {
        let (hash, maker) = (KeyedHash::new(&keys.hmac), EventMaker::from_keys(spec.slug.clone(), keys));
        let runtime = MapRuntime::new(&hash, clock::now());
        Self {
            spec,
            maker,
            hash,
            runtime,
            file_name: FileNameCache::default(),
            first_position: 0,
            now: String::new(),
            reads_clock: false,
        }
    }

    /// Prepares the mapping of `batch`, and returns the time that its scripts see.
    ///
    /// # Errors
    /// A mapping script does not compile. The rows are not rejected for that, and stay in their source.
    pub fn begin(&mut self, batch: &Batch) -> Result<OffsetDateTime, Error> {
        let now = batch.clock();
        self.runtime.set_clock(now);
        (self.first_position, self.now, self.reads_clock) =
            (version::reserve_positions(batch.rows.len()), clock::rfc3339(now), false);
        for rows in batch.rows.chunk_by(|one, next| one.object == next.object) {
            let Some(script) = self.spec.mapper(&rows[0].object) else { continue };
            if let Some(fault) = script.ensure_compiled().err().into_iter().flatten().next() {
                return Err(Error::Incompatible(Box::new(fault)));
            }
            self.reads_clock |= script.reads_clock();
        }
        Ok(now)
    }

    /// Returns the read order of the row at `index`.
    pub fn order(&self, batch: &Batch, index: usize) -> ReadOrder {
        batch.order.get(index).copied().unwrap_or_else(|| {
            // The origin of a polled row ends with a fingerprint of its content.
            let row = batch.rows[index].origin.rsplit_once('/').filter(|_| !self.spec.kind.is_sent());
            let position = self.first_position + i64::try_from(index).unwrap_or_default();
            ReadOrder { position, rank: row.map(|(row, _)| Rank::of_row(row)).unwrap_or_default() }
        })
    }

    /// Maps the row at `index`.
    pub fn map(&mut self, batch: &Batch, index: usize) -> Result<Vec<Output>, Vec<Fault>> {
        let row = &batch.rows[index];
        let Some(script) = self.spec.mapper(&row.object) else {
            let fault = Fault::new(UNKNOWN_OBJECT, format!("the adapter has no object `{}`", row.object));
            return Err(vec![fault.hint("add it to adapter.toml")]);
        };
        let outputs = self.spec.apply_counter(&mut self.file_name, row, script.run(&mut self.runtime, row)?)?;
        let ReadOrder { position, rank } = self.order(batch, index);
        let cause = if batch.load.as_ref().is_some_and(Load::is_snapshot) { Cause::Snapshot } else { Cause::Source };
        let with_provenance = |output: Mapped| {
            let cause = if self.is_dated_by_clock(row, &output) { Cause::Clock } else { cause };
            // A time in the future shows a wrong clock, and not a wrong name.
            let is_evidence = cause != Cause::Clock && output.occurred_at <= self.now;
            let rank = if is_evidence { rank.unless_contradicted_by(&output.occurred_at) } else { rank };
            (output, Provenance { position, rank, cause, ..Provenance::default() })
        };
        Ok(outputs.into_iter().map(with_provenance).collect())
    }

    /// Returns whether the record's time is `%read_at` or the start of `%today`.
    fn is_dated_by_clock(&self, row: &Row, output: &Mapped) -> bool {
        if !self.reads_clock {
            return false;
        }
        // A row from a dead letter carries the clock of its first read.
        let clock = row.meta["read_at"].as_str().unwrap_or(&self.now);
        let is_today = output.occurred_at.get(..10) == clock.get(..10) && output.occurred_at.ends_with("T00:00:00+08:00");
        (is_today || output.occurred_at.get(..19) == clock.get(..19)) && output.is_ordered_by_time()
    }

    /// Builds the event of a mapped record. `bookdate` is its reconciliation day.
    pub fn event(&self, (mapped, provenance): Output, row: &Row, bookdate: &str) -> Event {
        Event { provenance: Some(provenance), ..self.maker.make(mapped, row, bookdate) }
    }

    /// Maps a row of the current batch again, and returns the event of one of its records, without a reconciliation day.
    pub fn event_at(&mut self, batch: &Batch, (row, output): (usize, usize)) -> Option<Event> {
        let output = self.map(batch, row).ok()?.into_iter().find(|(mapped, _)| mapped.index == output)?;
        Some(self.event(output, &batch.rows[row], ""))
    }
}
