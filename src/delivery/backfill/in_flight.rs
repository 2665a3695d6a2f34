//! Tracks the batch that a backfill job published last. A queue may be purged, so the job advances only after the routers
//! have recorded the whole batch. Until then, any process that continues the job can republish it.

use std::time::{Duration, Instant};

use super::{
    BackfillJob, rekey,
    repository::{self, JobState, JobStep},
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
        if !batch.sent.is_empty() && !crate::foreign::ledger::are_all_routed(&self.store, &batch.sent).await? {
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
            repository::record_gap(&self.store, &batch.job.id).await?;
        }
        if !rekey::unmoved_objects(&self.store, &batch.job.partner, &batch.moving).await?.is_empty() {
            tracing::warn!(partner = %batch.job.partner, "some records did not move to opaque keys; the move will end as stopped");
            repository::record_gap(&self.store, &batch.job.id).await?;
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
        let is_reported = crate::foreign::db::has_record_queue_report(&self.store, clock::millis() - MAX_DEPTH_AGE_MS).await?;
        Ok(is_reported && books::waiting(&self.store).await? == 0)
    }

    /// Adds a batch to the job's progress. Returns false if another process has advanced the job in the meantime.
    pub(super) async fn count(&self, batch: &InFlightBatch) -> Result<bool, Error> {
        let [seen, sent] = [batch.scanned, batch.sent.len()].map(|records| i64::try_from(records).unwrap_or(i64::MAX));
        let (pack, slot) = batch.buffer.resume_position();
        self.advance(&batch.job, &JobStep { pack, slot, seen, sent, state: JobState::Open }).await
    }

    /// Returns whether all these records were delivered or dead-lettered.
    pub(super) async fn are_settled(&self, sent: &[Occurrence]) -> Result<bool, Error> {
        Ok(sent.is_empty() || crate::foreign::ledger::are_all_settled(&self.store, sent).await?)
    }
}

/// Returns `Busy` while a job has waited less than [`STALL_TIMEOUT`] for its batch, and then `Idle`, so that other jobs can run.
pub(super) fn step_while_waiting(since: Instant) -> StepOutcome {
    if since.elapsed() < STALL_TIMEOUT { StepOutcome::Busy } else { StepOutcome::Idle }
}
