//! Ingests batches of rows: maps them, publishes them to the bus, and only then commits the source position.
//!
//! Delivery is at-least-once. After a crash between the publisher confirm and the commit, the batch is published again with
//! the same ids and occurrences, and the router deduplicates it.

use std::sync::Arc;

use serde_json::Value;
use time::OffsetDateTime;
use tokio_util::sync::CancellationToken;

pub use super::concurrency_limit::BatchLimiter;
use super::{
    publish::{publish_records, to_ordered_message, to_ordered_messages},
    row_dead_letters,
    row_mapper::RowMapper,
    source_status::ObservedColumns,
    spec::{AdapterSpec, SourceKind},
};
use bus::{
    Bus,
    send::{Ordered, Rounds},
};
use control::ControlView;
use db::{Error, Store};
use dead_letters::{DeadLetter, State};
use errors::Fault;
use ledger::{chain::Chain, repository::arrival};
use mapping::Row;
use model::{clock, event::Event};
use settings::keys::Keys;
use sources::{BadRow, Batch, NO_ROWS, Position, load::key_store};
use telemetry::{
    export::{self, SpanTiming},
    record,
    stage::{Stage, StageSpan},
    trace::{self, Trace},
};

mod commit;

pub(crate) use commit::{count_new_occurrences, has_overlapping_object, insert_new_occurrences, rejection_entry};

/// The connections, keys and limits shared by all source objects of all adapters.
#[derive(Clone)]
pub struct AdapterContext {
    pub bus: Arc<dyn Bus>,
    pub store: Store,
    pub keys: Keys,
    pub cancel: CancellationToken,
    /// Runtime commands from operators, such as pause and poll now.
    pub control: ControlView,
    pub limiter: BatchLimiter,
}

/// Maps and publishes the rows of one system, and records its position, reconciliation counts and ledger entries.
pub struct Ingestor {
    pub(super) spec: Arc<AdapterSpec>,
    pub(super) mapper: RowMapper,
    pub(super) chain: Chain,
    pub(super) shared: AdapterContext,
    /// The timing of the read that produced the next batch, for tracing.
    pub(super) read_timing: Option<SpanTiming>,
    pub(super) columns: ObservedColumns,
}

/// A batch after mapping: its events, bus messages and dead letters.
#[derive(Default)]
struct MappedBatch {
    /// The reconciliation day of the whole batch. It is fixed at mapping time, because the bus may be unavailable past
    /// midnight.
    bookdate: String,
    trace: Trace,
    /// The events without their records, which are only kept in `messages`.
    events: Vec<Event>,
    /// How many of the events an earlier batch has already counted.
    repeats: usize,
    messages: Vec<Ordered>,
    rounds: Rounds,
    dead_letters: Vec<DeadLetter>,

    /// Keys of a full load or a delta.
    batch_keys: key_store::BatchKeys,
}

impl MappedBatch {
    /// Adds an event to the batch, serializes it at once and drops its JSON payload. A JSON tree takes several times the memory
    /// of its bytes, and the next record can reuse the freed memory while it is still in the CPU cache.
    fn add(&mut self, mut event: Event) {
        self.trace.stamp(&mut event);
        self.messages.push(to_ordered_message(&event, &mut self.rounds));
        event.data.record = Value::Null;
        self.events.push(event);
    }
}

impl Ingestor {
    /// Creates the ingestor for a source system and opens its hash chain in the audit log. `writer` names the chain, of which
    /// there is one per source object (table or file pattern).
    pub async fn new(spec: Arc<AdapterSpec>, writer: &str, shared: AdapterContext) -> Result<Self, Error> {
        let chain =
            Chain::open(&shared.store, &format!("adapter.{}.{writer}", spec.slug), Arc::clone(&shared.keys.ledger)).await?;
        let mapper = RowMapper::new(Arc::clone(&spec), &shared.keys);
        Ok(Self { mapper, chain, spec, shared, read_timing: None, columns: ObservedColumns::default() })
    }

    /// Maps a batch of source rows and publishes the records. Once the bus has confirmed all of them, commits the read
    /// position, dead letters and reconciliation counts. Returns `false` if cancelled before that.
    ///
    /// `from` is the source object (table or file pattern) and the position from which the batch was read. It is `None` for
    /// pushed rows.
    pub async fn ingest_batch(&mut self, batch: &Batch, from: Option<(&str, &Position)>) -> Result<bool, Error> {
        let read = self.read_timing.take().unwrap_or_else(SpanTiming::begin);
        let map = SpanTiming::begin();
        let mut mapped =
            StageSpan::new(Stage::Map).system(&self.spec.slug).records(batch.rows.len()).scope(|| self.map(batch))?;
        let map = map.end();
        if batch.may_repeat {
            let occurrences: Vec<&str> = mapped.events.iter().map(|event| event.occurrence.as_str()).collect();
            mapped.repeats = arrival::with_arrival(&self.shared.store, &occurrences).await?.len();
        }
        self.record_metrics(batch, &mapped);
        self.columns.observe_rows(&batch.rows);
        // Only warn. The element may be a summary, and a dead letter would block the full load of an empty file.
        if let (SourceKind::File, Some((object, _))) = (self.spec.kind, from)
            && batch.seem_renamed > 0
        {
            let (system, files) = (&self.spec.slug, batch.seem_renamed);
            tracing::warn!(%system, object, code = %NO_ROWS, files, "a file has no rows, but an element of another name looks like one");
        }
        let publish = SpanTiming::begin();
        if !self.send(std::mem::take(&mut mapped.messages)).await? {
            return Ok(false);
        }
        export::mapped(&self.spec.slug, batch.rows.len(), &mapped.events, read, map, publish.end());
        let result = self.commit(&mapped, batch, from).await;
        match result {
            Ok(()) => self.chain.committed(),
            Err(_) => {
                self.columns = ObservedColumns::default();
                self.chain.reload(&self.shared.store).await?;
            }
        }
        result.map(|()| true)
    }

    /// Publishes events that were not mapped from a source row, such as the deletions of a full load. Returns `false` if
    /// cancelled first.
    pub(super) async fn publish(&self, mut events: Vec<Event>) -> Result<bool, Error> {
        trace::stamp(&mut events);
        let messages = to_ordered_messages(self.shared.bus.as_ref(), &events);
        self.send(messages).await
    }

    async fn send(&self, messages: Vec<Ordered>) -> Result<bool, Error> {
        let records = messages.len();
        let AdapterContext { bus, store, keys, cancel, .. } = &self.shared;
        let sent = publish_records(bus.as_ref(), store, keys, messages, cancel).await?;
        if sent {
            record::records_published(&self.spec.slug, records);
        }
        Ok(sent)
    }

    fn record_metrics(&self, batch: &Batch, mapped: &MappedBatch) {
        record::rows_read(&self.spec.slug, batch.rows.len() + batch.bad.len());
        record::rows_refused(&self.spec.slug, Stage::Map, mapped.dead_letters.len() - batch.bad.len());
        record::rows_refused(&self.spec.slug, Stage::Decode, batch.bad.len());
        record::rows_passed_over(&self.spec.slug, batch.skipped_rows);
    }

    fn map(&mut self, batch: &Batch) -> Result<MappedBatch, Error> {
        let now = self.mapper.begin(batch)?;
        let bookdate = clock::iso_date(now.date());
        let rounds = Rounds::on(self.shared.bus.as_ref(), batch.rows.len());
        let mut mapped = MappedBatch { bookdate: bookdate.clone(), rounds, ..MappedBatch::default() };
        for (index, row) in batch.rows.iter().enumerate() {
            let outputs = self.mapper.map(batch, index);
            if batch.load.is_some() {
                let key = self.spec.object(&row.object).map_or(&[][..], |object| &object.key);
                match &outputs {
                    Ok(outputs) => mapped.batch_keys.mapped(&self.mapper.hash, key, (index, row), outputs),
                    Err(faults) => mapped.batch_keys.rejected(&self.mapper.hash, key, &row.data, faults),
                }
            }
            match outputs {
                Ok(outputs) => outputs.into_iter().for_each(|output| mapped.add(self.mapper.event(output, row, &bookdate))),
                Err(faults) => {
                    // A reread of the dead letter takes this as the row's position.
                    let ordinal = Some(self.mapper.order(batch, index).position).filter(|position| *position > 0);
                    mapped.dead_letters.push(DeadLetter { ordinal, ..self.mapping_dead_letter(row, faults, now, &bookdate) });
                }
            }
        }
        mapped.dead_letters.extend(batch.bad.iter().map(|bad| self.decode_dead_letter(bad, &bookdate)));
        Ok(mapped)
    }

    /// Builds the dead letter for a row that the mapping script rejected at time `now`. A file row is retried by reading the
    /// file again. Any other row is retried from the body of this dead letter.
    pub(super) fn mapping_dead_letter(&self, row: &Row, faults: Vec<Fault>, now: OffsetDateTime, bookdate: &str) -> DeadLetter {
        let bad = BadRow { object: row.object.clone(), origin: row.origin.clone(), faults, raw: String::new() };
        let body = match self.spec.object(&row.object) {
            Some(object) if self.spec.kind != SourceKind::File => {
                let mapped_at = object.mapper.reads_clock().then(|| clock::millis_of(now));
                row_dead_letters::dead_letter_body(row, object.mapper.used_header_values(row), mapped_at)
            }
            _ => row.data.to_string().into_bytes(),
        };
        DeadLetter { body, stage: "map".to_owned(), ..self.decode_dead_letter(&bad, bookdate) }
    }

    /// Builds the dead letter for a row that could not be decoded. Its id is derived from the row's origin, so reading the
    /// row again creates no duplicate.
    pub(super) fn decode_dead_letter(&self, bad: &BadRow, bookdate: &str) -> DeadLetter {
        let id = row_dead_letters::dead_letter_id(&self.spec.slug, &bad.object, &bad.origin);
        DeadLetter {
            id: id.clone(),
            state: State::Rejected,
            stage: "decode".to_owned(),
            subscription: String::new(),
            partition_key: id.clone(),
            event_id: id.clone(),
            occurrence: id,
            system: self.spec.slug.as_str().to_owned(),
            bookdate: bookdate.to_owned(),
            dataset: bad.object.clone(),
            division: String::new(),
            faults: bad.faults.clone(),
            body: bad.raw.clone().into_bytes(),
            ordinal: None,
        }
    }
}
