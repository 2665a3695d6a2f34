//! Tracks the batch that a backfill job published last. A queue may be purged, so the job advances only after the routers
//! have recorded the whole batch. Until then, any process that continues the job can republish it.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{
    BackfillJob, rekey,
    sender::{BackfillSender, StepOutcome},
    throttle::{JobProgress, RecordBuffer},
};
use db::Error;
use ledger::books;
use model::{clock, event::Occurrence};

/// How long other jobs wait for a job whose batch makes no progress.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of times a batch is republished. A message that a router cannot read is recorded under another id, so it
/// would otherwise be missed forever.
pub(super) const MAX_RESENDS: u8 = 3;
/// Maximum age, in milliseconds, of the queue depths used to judge a stalled batch.
const MAX_DEPTH_AGE_MS: i64 = 3_000;

/// Finds an occurrence that is not routed yet. A message that the broker dead-lettered counts as handled, although no router
/// recorded it.
const UNROUTED: &str = "SELECT value ->> 0 FROM {rows} LEFT JOIN arrival ON occurrence = value ->> 0 \
                        WHERE occurrence IS NULL OR state = 'early' AND parked = 0 LIMIT 1";
/// Finds an occurrence with open deliveries. Missing `arrival` rows are not awaited, because dead letter replay and retention
/// both delete them.
const UNSETTLED: &str =
    "SELECT value ->> 0 FROM {rows} CROSS JOIN arrival WHERE occurrence = value ->> 0 AND open > parked LIMIT 1";
const RECENT_DEPTH: &str = "SELECT queue FROM queue_depth WHERE queue LIKE 'records.%' AND at > $1 LIMIT 1";

/// A backfill batch that is published but not yet counted in the job's progress.
pub(super) struct InFlightBatch {
    /// The job as it was before this batch.
    pub(super) job: BackfillJob,
    /// The buffered records that follow this batch.
    pub(super) buffer: RecordBuffer,
    /// The number of latest versions scanned. `sent` lists those that were published.
    pub(super) scanned: usize,
    pub(super) sent: Vec<Occurrence>,
    /// The ids of the objects that this batch moves to opaque keys.
    pub(super) moving: Vec<String>,
    pub(super) began: Instant,
}

impl BackfillSender {
    /// Advances the job once the routers have processed the batch. If the batch is dropped here, it is read again from the
    /// job's saved position.
    pub(super) async fn await_routing(&self, batch: InFlightBatch, progress: &mut JobProgress) -> Result<StepOutcome, Error> {
        if !self.has_none(UNROUTED, &batch.sent).await? {
            let step = step_while_waiting(batch.began);
            if step == StepOutcome::Busy || !self.are_queues_empty().await? {
                progress.unrouted = Some(batch);
                return Ok(step);
            }
            if progress.resends < MAX_RESENDS {
                tracing::warn!(partner = %batch.job.partner, "backfill records are missing from all queues, sending them again");
                progress.resends += 1;
                return Ok(StepOutcome::Continue);
            }
            tracing::warn!(partner = %batch.job.partner, "backfill records never arrived, the job continues and will end as stopped");
            self.record_gap(&batch.job).await?;
        }
        if !rekey::unmoved_objects(&self.store, &batch.job.partner, &batch.moving).await?.is_empty() {
            tracing::warn!(partner = %batch.job.partner, "some records did not move to opaque keys; the move will end as stopped");
            self.record_gap(&batch.job).await?;
        }
        let advanced = self.count(&batch).await?;
        progress.resends = 0;
        progress.own_position = advanced.then_some(batch.buffer.resume_position());
        progress.buffer = advanced.then_some(batch.buffer);
        progress.undelivered = (!batch.sent.is_empty()).then_some((batch.began, batch.sent));
        Ok(StepOutcome::Continue)
    }

    /// Returns whether recent queue depths show empty queues. Stale depths count as not empty, because a broker too busy to
    /// report them needs no more records.
    async fn are_queues_empty(&self) -> Result<bool, Error> {
        let counted = self.store.read(RECENT_DEPTH, &[(clock::millis() - MAX_DEPTH_AGE_MS).into()]).await?;
        Ok(!counted.is_empty() && books::waiting(&self.store).await? == 0)
    }

    /// Adds a batch to the job's progress. Returns false if another process has advanced the job in the meantime.
    pub(super) async fn count(&self, batch: &InFlightBatch) -> Result<bool, Error> {
        let counts = [batch.scanned, batch.sent.len()].map(|records| i64::try_from(records).unwrap_or(i64::MAX));
        self.advance(&batch.job, batch.buffer.resume_position(), counts, "open").await
    }

    /// Returns whether all these records were delivered or dead-lettered.
    pub(super) async fn are_settled(&self, sent: &[Occurrence]) -> Result<bool, Error> {
        self.has_none(UNSETTLED, sent).await
    }

    async fn has_none(&self, sql: &str, sent: &[Occurrence]) -> Result<bool, Error> {
        if sent.is_empty() {
            return Ok(true);
        }
        let rows: Value = sent.iter().map(|occurrence| json!([occurrence])).collect();
        Ok(self.store.read(sql, &[(&rows).into()]).await?.is_empty())
    }
}

/// Returns `Busy` while a job has waited less than [`STALL_TIMEOUT`] for its batch, and then `Idle`, so that other jobs can run.
pub(super) fn step_while_waiting(since: Instant) -> StepOutcome {
    if since.elapsed() < STALL_TIMEOUT { StepOutcome::Busy } else { StepOutcome::Idle }
}
