//! The polling loop of a source system: reads its objects one after another and ingests their batches.

mod backoff;
mod batch_flags;

use std::{
    panic::AssertUnwindSafe,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use futures_util::{FutureExt, future::BoxFuture};

use super::{
    finalize_load,
    repository::polling,
    reread::run::{Rereader, Step as Reread, StepError},
    source_status::PollStatusWriter,
    spec::{AdapterSpec, folder_fingerprint},
};
use crate::ingest::{AdapterContext, Ingestor};
use backoff::{BACKOFF_RANGE, next_backoff};
use control::PauseTarget;
use ledger::books;
use model::{clock, event::Dataset};
use sources::{Source, load, login_backoff};
use telemetry::{
    export::SpanTiming,
    record,
    stage::{Stage, StageSpan},
};

/// How often operator commands are checked between polls.
const COMMAND_CHECK_INTERVAL: Duration = Duration::from_millis(300);

/// Polls one source system on its schedule.
///
/// Objects are read in the adapter's order, each to its end, so that a payment file is published before the return file that
/// refers to it. Only full files and deltas for the same keys are interleaved.
pub struct Poller {
    pub objects: Vec<(String, Box<dyn Source>)>,
    pub spec: Arc<AdapterSpec>,
    pub shared: AdapterContext,
    pub interval: Duration,
    /// Set while the system has no more data, ignoring a reread that keeps failing.
    pub idle: Arc<AtomicBool>,
    /// Runs the rereads that are requested for this system.
    pub rereader: Option<Rereader>,
}

impl Poller {
    /// Polls until cancelled. A failing system is retried with exponential backoff and does not affect other systems.
    pub fn run(self) -> BoxFuture<'static, ()> {
        let rejections = login_backoff::RejectionStore::new(&self.shared.store, &self.shared.keys, self.spec.slug.as_str());
        Box::pin(rejections.scope(Box::pin(self.poll_loop())))
    }

    async fn poll_loop(mut self) {
        for (_, source) in &mut self.objects {
            source.stop_with(&self.shared.cancel);
        }
        let (mut pause, mut status) = (BACKOFF_RANGE.0, PollStatusWriter::default());
        let mut has_resumed = false;
        let mut last_request = self.shared.control.poll_requested_at(self.spec.slug.as_str());
        while !self.shared.cancel.is_cancelled() {
            if self.is_paused() {
                self.idle.store(true, Ordering::Release);
                clock::pause(COMMAND_CHECK_INTERVAL, &self.shared.cancel).await;
                continue;
            }
            // If the database is unavailable, the poll fails too.
            has_resumed =
                has_resumed || polling::resume_ingest_position(&self.shared.store, self.spec.slug.as_str()).await.is_ok();
            if let Some(rereader) = &mut self.rereader {
                rereader.before_poll(&self.spec, &self.shared).await;
            }
            let request = self.shared.control.poll_requested_at(self.spec.slug.as_str());
            let requested_at = (std::mem::replace(&mut last_request, request) != request).then(Instant::now);
            let began = Instant::now();
            let failed = AssertUnwindSafe(login_backoff::in_poll_scope(requested_at, self.poll_once()))
                .catch_unwind()
                .await
                .unwrap_or_else(|_| Some("the poll panicked".to_owned()));
            // A panic skips the release after each object.
            self.objects.iter_mut().for_each(|(_, source)| source.release_memory());
            pause = if failed.is_some() { next_backoff(pause, began.elapsed(), self.interval) } else { BACKOFF_RANGE.0 };
            self.record_poll_result(&mut status, failed.clone()).await;
            let wait = if failed.is_some() { pause } else { self.interval };
            self.wait_for_next_poll(wait, request, failed.is_none()).await;
            self.rereader.iter_mut().for_each(Rereader::release_memory);
        }
    }

    /// Records the result of a poll in the metrics and the source status. Data that a source skipped is reported as a
    /// failure, but triggers no backoff and does not delay a one-off run.
    async fn record_poll_result(&mut self, status: &mut PollStatusWriter, mut failed: Option<String>) {
        let system = &self.spec.slug;
        for (object, source) in &mut self.objects {
            let Some(fault) = source.take_skip_reason() else { continue };
            tracing::warn!(%system, object = object.as_str(), reason = %fault, "some of the source's data was skipped");
            record::source_failed(system);
            failed.get_or_insert_with(|| format!("{object}: {fault}"));
        }
        if self.objects.is_empty() {
            return;
        }
        if failed.is_none() {
            record::source_read(system);
        }
        status.persist(&self.shared.store, system, failed.as_deref()).await;
    }

    fn is_paused(&self) -> bool {
        self.shared.control.is_paused(PauseTarget::Adapter, self.spec.slug.as_str())
    }

    fn is_stalled(&self) -> bool {
        self.rereader.as_ref().is_some_and(|rereader| rereader.stall.is_stalled())
    }

    /// Waits for `wait`, and runs pending rereads in the meantime. Returns early on cancellation, on a pause, when an operator
    /// requests a poll after `last_request`, or when a reread ends or needs a poll. An unfinished reread resumes after the next
    /// poll. `drained` means that the last poll succeeded.
    async fn wait_for_next_poll(&mut self, wait: Duration, last_request: i64, drained: bool) {
        let (until, cancel) = (Instant::now() + wait, self.shared.cancel.clone());
        let slug = self.spec.slug.clone();
        while !cancel.is_cancelled() && !self.is_paused() && self.shared.control.poll_requested_at(slug.as_str()) == last_request
        {
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return;
            }
            let was_stalled = self.is_stalled();
            let step = self.reread_step().await;
            if let Some(rereader) = &self.rereader {
                // If the source itself is unavailable, the failure does not count against the reread.
                rereader.stall.record((drained && step.is_err()).then(Instant::now));
            }
            if !matches!(step, Ok(Reread::More)) {
                self.rereader.iter_mut().for_each(Rereader::release_memory);
            }
            match step {
                Ok(Reread::More) => {}
                Ok(Reread::Ended) => {
                    self.idle.store(false, Ordering::Release);
                    return;
                }
                Ok(Reread::Idle) => {
                    self.idle.store(drained, Ordering::Release);
                    clock::pause(left.min(COMMAND_CHECK_INTERVAL), &cancel).await;
                }
                // The reread needs a file name that the next poll frees. That poll may be far off, so start it early.
                Err(StepError { awaits_poll: true, .. }) if drained => {
                    clock::pause(BACKOFF_RANGE.0, &cancel).await;
                    return;
                }
                Err(StepError { reason, .. }) => {
                    tracing::warn!(system = %slug, reason, "the reread failed and will be retried");
                    // The last poll may be an hour old. Poll again to see whether the source has become unavailable.
                    if self.is_stalled() && !was_stalled {
                        return;
                    }
                    self.idle.store(self.is_stalled(), Ordering::Release);
                    clock::pause(left.min(BACKOFF_RANGE.1), &cancel).await;
                }
            }
        }
    }

    /// Runs one step of a pending reread, if there is one.
    async fn reread_step(&mut self) -> Result<Reread, StepError> {
        let Some(rereader) = self.rereader.as_mut().filter(|_| self.shared.control.has_open_reread(self.spec.slug.as_str()))
        else {
            return Ok(Reread::Idle);
        };
        if !rereader.stall.is_stalled() {
            self.idle.store(false, Ordering::Release);
        }
        // An operator who just changed the adapter wants the change applied to those files too, but the regular poll has not
        // reloaded it yet.
        if rereader.has_quarantined_files(&self.spec) && folder_fingerprint(&self.spec.dir) != self.spec.fingerprint {
            return Err("waiting for the changed adapter to be reloaded (run `civilhub check` to see what prevents that)"
                .to_owned()
                .into());
        }
        let step = AssertUnwindSafe(rereader.step(&self.spec.dir, &self.shared)).catch_unwind().await;
        step.unwrap_or_else(|_| Err("the reread panicked on a row".to_owned().into()))
    }

    /// Runs one poll: reads every source object (table or file pattern) to its end. Returns the reason of the last failure, if
    /// any.
    ///
    /// If an object fails because of the database, or its source asks for it, later objects with the same datasets are skipped.
    /// Otherwise they would overtake its records, which would then be stale and never delivered. A bus outage is waited out.
    async fn poll_once(&mut self) -> Option<String> {
        let (mut failed, mut blocked) = (None, Vec::<Dataset>::new());
        for next in 0..self.objects.len() {
            // An object that yields to another resumes right after it, before any later object.
            let mut due = vec![next];
            while let Some(at) = due.pop() {
                let (object, source) = &mut self.objects[at];
                let datasets = self.spec.object(object).map_or(&[][..], |object| &object.datasets);
                if datasets.iter().any(|dataset| blocked.contains(dataset)) {
                    blocked.extend_from_slice(datasets);
                    continue;
                }
                let drained = drain(object, source.as_mut(), &self.spec, &self.shared, &self.idle).await;
                source.release_memory();
                if let Err(failure) = drained {
                    let (reason, blocks_others) = match failure {
                        PollFailure::Store(reason) => (reason, true),
                        PollFailure::Source(error) => (error.to_string(), source.blocks_later_objects(&error)),
                    };
                    if blocks_others {
                        blocked.extend_from_slice(datasets);
                    }
                    tracing::warn!(system = %self.spec.slug, object = object.as_str(), reason, "the poll failed and will be retried");
                    record::source_failed(&self.spec.slug);
                    failed = Some(format!("{object}: {reason}"));
                }
                let Some(awaited) = source.take_yielded_to() else { continue };
                let first = self.objects.iter().position(|(name, _)| *name == awaited).unwrap_or(at);
                due.retain(|other| *other != first);
                due.extend([at, first]);
            }
        }
        let has_reread =
            self.rereader.is_some() && self.shared.control.has_open_reread(self.spec.slug.as_str()) && !self.is_stalled();
        self.idle.store(failed.is_none() && !has_reread, Ordering::Release);
        failed
    }
}

/// Why an object was not read to its end.
enum PollFailure {
    Store(String),
    Source(sources::Error),
}

impl From<db::Error> for PollFailure {
    fn from(error: db::Error) -> Self {
        Self::Store(error.to_string())
    }
}

impl From<sources::Error> for PollFailure {
    fn from(error: sources::Error) -> Self {
        Self::Source(error)
    }
}

/// Reads and ingests batches of one source object (table or file pattern) until it has no more data, or polling is paused or
/// cancelled. Clears `idle` when rows arrive.
async fn drain(
    object: &str,
    source: &mut dyn Source,
    spec: &Arc<AdapterSpec>,
    shared: &AdapterContext,
    idle: &AtomicBool,
) -> Result<(), PollFailure> {
    let mut position = polling::load_position(&shared.store, spec.slug.as_str(), object).await?;
    let mut ingestor = Ingestor::new(Arc::clone(spec), object, shared.clone()).await?;
    // Finalize an ended load once the next batch is known, but before that batch marks the same keys.
    let with_loads = spec.object(object).is_some_and(|object| load::has_options(&object.options));
    let mut undecided = with_loads && finalize_load::has_unfinished(&mut ingestor, object).await?;
    let (mut has_more, mut unpaced) = (false, 0);
    while !shared.cancel.is_cancelled() && !shared.control.is_paused(PauseTarget::Adapter, spec.slug.as_str()) {
        let reading = async {
            let (step, timing) = (StageSpan::new(Stage::Read).system(&spec.slug), SpanTiming::begin());
            step.run(source.read(&position, shared.limiter.rows)).await.map(|batch| (batch, timing.end()))
        };
        // The first read needs no permit, because it usually finds nothing.
        let (read, permit) = if has_more { shared.limiter.read_with_permit(reading).await } else { (reading.await, None) };
        // A cancelled read does not show what follows the load.
        if undecided && shared.cancel.is_cancelled() {
            return Ok(());
        }
        // Deletions may take long and need no permit.
        let permit = permit.filter(|_| !undecided);
        // Ignore a next load without rows. It will be held, and would block the deletions of the previous load.
        let next = read.as_ref().ok().and_then(|(batch, _)| batch.load.as_ref().filter(|_| !batch.rows.is_empty()));
        if std::mem::take(&mut undecided) && !finalize_load::finish(&mut ingestor, object, next).await? {
            return Ok(());
        }
        let (batch, timing) = read?;
        ingestor.read_timing = Some(timing);
        let is_empty = batch.rows.is_empty() && batch.bad.is_empty();
        if !is_empty {
            idle.store(false, Ordering::Release);
        }
        // Do this before the position is committed, which discards these flags.
        batch_flags::persist_flags(shared, spec, object, source, &batch).await?;
        if !(is_empty && batch.next == position) {
            let permit = if permit.is_some() { permit } else { shared.limiter.acquire().await };
            if !ingestor.ingest_batch(&batch, Some((object, &position))).await? {
                return Ok(());
            }
            drop(permit);
            source.stored(&batch.next).await?;
            undecided = batch.load.as_ref().is_some_and(|load| load.ended);
        }
        (position, has_more, unpaced) = (batch.next, batch.more || undecided, unpaced + batch.rows.len());
        if !has_more {
            return Ok(());
        }
        // Apply backpressure only after a full batch of rows, however many files or pages they came from.
        if unpaced >= shared.limiter.rows {
            drop((batch.rows, batch.bad));
            unpaced = 0;
            let backlog = || async { books::waiting(&shared.store).await.unwrap_or_default() };
            shared.cancel.run_until_cancelled(shared.limiter.backpressure.wait_for_capacity(backlog)).await;
        }
    }
    Ok(())
}
