//! The read position of a backfill job in this process, and the adaptive size of its batches.

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

use super::BackfillJob;
use db::{Error, Store};
use model::event::{Event, Occurrence};
use settings::keys::Keys;
use versions::latest;

/// Minimum (`MIN_BATCH`) and maximum (`MAX_BATCH`) batch size while live records are flowing.
const MIN_BATCH: usize = 4;
const MAX_BATCH: usize = 256;
/// Batch size when there is no live traffic, large enough to fill a batch of the lake, which otherwise waits for more.
pub(super) const IDLE_BATCH: usize = 4_096;
/// Extra latency that counts as negligible.
const NEGLIGIBLE_DELAY: Duration = Duration::from_millis(10);

/// A buffer of records that were decrypted from their packs (stored groups of latest record versions) but not yet sent. The
/// router drops any that become stale while buffered.
pub(super) struct RecordBuffer {
    /// The buffered records with their pack and slot.
    pub(super) records: VecDeque<(i64, i64, Event)>,
    /// The last pack that was read. `slot` is the slot at which to start in the next pack.
    last: i64,
    slot: i64,
}

impl RecordBuffer {
    /// Creates an empty buffer that starts reading stored records at the backfill job's saved position.
    pub(super) fn at(job: &BackfillJob) -> Self {
        Self { records: VecDeque::new(), last: job.pack - i64::from(job.slot > 0), slot: job.slot }
    }

    /// Reads packs (stored groups of latest record versions) until `size` records are buffered or the pack numbered `end` has
    /// been read. Returns `false` if it skipped a damaged pack, which it marks as damaged in the database.
    pub(super) async fn fill(&mut self, store: &Store, keys: &Keys, size: usize, end: i64) -> Result<bool, Error> {
        let mut is_complete = true;
        while self.records.len() < size {
            let Some((pack, events)) = latest::next(store, keys, self.last, end).await? else { break };
            let begin = std::mem::take(&mut self.slot);
            if events.is_none() {
                latest::mark_damaged(store, pack).await?;
                is_complete = false;
            }
            self.records
                .extend(events.into_iter().flatten().filter(|(slot, _)| *slot >= begin).map(|(slot, event)| (pack, slot, event)));
            self.last = pack;
        }
        Ok(is_complete)
    }

    pub(super) fn take(&mut self, size: usize) -> Vec<Event> {
        self.records.drain(..size.min(self.records.len())).map(|(_, _, event)| event).collect()
    }

    /// Returns the `(pack, slot)` position at which the backfill resumes. A pack is a stored group of latest record versions,
    /// and `slot` is the position of the first unsent record in it. `(7, 3)` resumes at slot 3 of pack 7, but `(7, 0)` resumes
    /// after pack 7.
    pub(super) fn resume_position(&self) -> (i64, i64) {
        match self.records.front() {
            Some((pack, 0, _)) => (pack - 1, 0),
            Some((pack, slot, _)) => (*pack, *slot),
            None => (self.last, 0),
        }
    }
}

/// A backfill batch that is published but not yet counted in the job's progress. A queue may be purged, so the job advances only
/// after the routers have recorded the whole batch. Until then, any process that continues the job can republish it.
pub(super) struct InFlightBatch {
    /// The job as it was before this batch.
    pub(super) job: BackfillJob,
    /// The buffered records that follow this batch.
    pub(super) buffer: RecordBuffer,
    /// The number of latest versions scanned. `sent` lists those that were published.
    pub(super) scanned: usize,
    pub(super) sent: Vec<Occurrence>,
    /// The ids of the records that this batch switches to opaque keys.
    pub(super) moving: Vec<String>,
    pub(super) began: Instant,
}

/// This process's in-memory progress and batch size for one backfill job.
pub(super) struct JobProgress {
    /// The position (pack and slot) to which this process last advanced the job.
    pub(super) own_position: Option<(i64, i64)>,
    pub(super) buffer: Option<RecordBuffer>,
    /// Whether live records would wait behind a large batch. `batch_size` is the size that barely delays them.
    pub(super) has_live_traffic: bool,
    pub(super) batch_size: usize,
    /// The last published batch, until the routers have processed it.
    pub(super) unrouted: Option<InFlightBatch>,
    /// How many times that batch was republished.
    pub(super) resends: u8,
    /// The send time and occurrences of the last batch, after routing and until it is delivered.
    pub(super) undelivered: Option<(Instant, Vec<Occurrence>)>,
    /// The shortest delivery time of any batch, used as the pipeline's baseline latency.
    baseline: Duration,
    /// When the job last failed to make progress.
    pub(super) stalled_at: Option<Instant>,
    /// The last logged reason why the job has not started.
    pub(super) logged_reason: Option<&'static str>,
    /// The progress of the search, done before the job starts, for replacements of the records in damaged packs.
    pub(super) sweep: latest::DamagedPackSweep,
}

impl Default for JobProgress {
    fn default() -> Self {
        Self {
            own_position: None,
            buffer: None,
            has_live_traffic: true,
            batch_size: MIN_BATCH,
            unrouted: None,
            resends: 0,
            undelivered: None,
            baseline: Duration::MAX,
            stalled_at: None,
            logged_reason: None,
            sweep: latest::DamagedPackSweep::default(),
        }
    }
}

impl JobProgress {
    /// Adapts the backfill batch size to the time that the last batch `took` to be delivered, but only while there is live
    /// traffic. The size is halved if the batch took noticeably longer than the fastest so far, because it then delays live
    /// records. Otherwise the size grows.
    pub(super) fn record_latency(&mut self, took: Duration) {
        self.undelivered = None;
        if self.has_live_traffic {
            self.baseline = self.baseline.min(took);
            let tolerated = self.baseline + (self.baseline / 4).max(NEGLIGIBLE_DELAY);
            let next = if took > tolerated { self.batch_size / 2 } else { self.batch_size + self.batch_size / 4 + 1 };
            self.batch_size = next.clamp(MIN_BATCH, MAX_BATCH);
        }
    }
}
