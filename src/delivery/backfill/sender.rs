//! The background task that executes backfill jobs. To avoid delaying live records, it sends a batch only after the previous
//! one is delivered, and keeps batches small while there is live traffic.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use super::{
    BackfillJob, BackfillRequest, backfill_event, copies, rekey,
    repository::{self, JobState, JobStep},
    throttle::{IDLE_BATCH, InFlightBatch, JobProgress, RecordBuffer},
};
use bus::{Bus, Confirm, Message};
use db::{
    Error, Store,
    process::{self, Process},
};
use ledger::{books, source_counts};
use model::{
    agreements::Agreements,
    clock,
    event::{BACKFILL, Event, Occurrence},
};
use settings::{BusKind, keys::Keys};
use versions::{latest, subjects};

/// Polling interval for a batch in flight. `JOB_POLL_INTERVAL` is the one for a job that cannot make progress.
const PAUSE: Duration = Duration::from_millis(10);
const JOB_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between two compactions of the stored latest versions. They run only while no job makes progress.
const COMPACT_EVERY: Duration = Duration::from_secs(600);
/// How long after the last live record the hub still counts as having live traffic.
const LIVE_TRAFFIC_WINDOW: Duration = Duration::from_secs(10);
/// Lease time in milliseconds: how long a job belongs to the process that last advanced it.
const LEASE_MS: i64 = 5_000;
/// How long other jobs wait for a job whose batch makes no progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of times a batch is republished. A message that a router cannot read is recorded under another id, so it
/// would otherwise be missed forever.
const MAX_RESENDS: u8 = 3;
/// Maximum age, in milliseconds, of the queue depths used to judge a stalled batch.
const MAX_DEPTH_AGE_MS: i64 = 3_000;

/// The background task that publishes the records of open backfill jobs.
pub struct BackfillSender {
    pub bus: Arc<dyn Bus>,
    pub bus_kind: BusKind,
    pub store: Store,
    pub keys: Keys,
    pub agreements: Arc<Agreements>,
    /// This process, with the digests of its loaded configuration.
    pub process: Process,
}

/// The result of one step of a backfill job.
#[derive(Debug, PartialEq, Eq)]
enum StepOutcome {
    /// The next step can run immediately.
    Continue,
    /// The last batch is still in flight.
    Busy,
    /// There is no job that can make progress now.
    Idle,
}

impl BackfillSender {
    /// Executes open backfill jobs until cancelled. While idle, it periodically compacts the stored latest versions of records.
    pub fn run(self, cancel: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(self.run_loop(cancel))
    }

    async fn run_loop(self, cancel: CancellationToken) {
        let (mut compact_at, mut progress_by_job) = (Instant::now() + COMPACT_EVERY, BTreeMap::new());
        while !cancel.is_cancelled() {
            let step = self.step_oldest_job(&mut progress_by_job).await.unwrap_or_else(|error| {
                tracing::warn!(%error, "backfill step failed");
                StepOutcome::Idle
            });
            match step {
                StepOutcome::Continue => {}
                StepOutcome::Busy => clock::pause(PAUSE, &cancel).await,
                StepOutcome::Idle => {
                    if Instant::now() >= compact_at {
                        if let Err(error) = self.compact(&cancel).await {
                            tracing::debug!(%error, "compaction of the latest versions failed, will retry");
                        }
                        compact_at = Instant::now() + COMPACT_EVERY;
                    }
                    // A job that has just been stopped needs one more step, which counts its last batch.
                    if progress_by_job.is_empty() {
                        let work = self.store.wait_for_work(repository::ANY_OPEN, "", &cancel);
                        let _ = tokio::time::timeout_at(compact_at.into(), work).await;
                    } else {
                        clock::pause(JOB_POLL_INTERVAL, &cancel).await;
                    }
                }
            }
        }
    }

    async fn compact(&self, cancel: &CancellationToken) -> Result<(), Error> {
        let mut round = latest::CompactionRound::begin(&self.store).await?;
        while !cancel.is_cancelled() && round.step(&self.store, &self.keys).await? > 0 {
            clock::pause(PAUSE, cancel).await;
        }
        Ok(())
    }

    /// Runs one step, such as publishing a batch of records, of the oldest open backfill job that can make progress. Returns
    /// `Idle` if no job can. `progress_by_job` keeps this process's state for each job id between calls.
    async fn step_oldest_job(&self, progress_by_job: &mut BTreeMap<String, JobProgress>) -> Result<StepOutcome, Error> {
        let jobs = repository::open_jobs(&self.store).await?;
        let is_open = |id: &String| jobs.iter().any(|job| job.id == *id);
        // Count the last batch of a stopped job, because it still reaches the partner.
        let last: Vec<InFlightBatch> = progress_by_job
            .iter_mut()
            .filter(|(id, _)| !is_open(id))
            .filter_map(|(_, progress)| progress.unrouted.take())
            .collect();
        progress_by_job.retain(|id, _| is_open(id));
        for batch in last {
            Box::pin(self.count(&batch)).await?;
        }
        for job in jobs {
            let progress = progress_by_job.entry(job.id.clone()).or_default();
            if progress.stalled_at.is_none_or(|since| since.elapsed() >= JOB_POLL_INTERVAL) {
                let partner = job.partner.clone();
                match self.step(job, progress).await {
                    Ok(StepOutcome::Idle) => {}
                    Ok(step) => return Ok(step),
                    // Continue with the other jobs, because the error may affect only this one, for example its current pack.
                    Err(error) => tracing::warn!(%partner, %error, "backfill step failed"),
                }
                progress.stalled_at = Some(Instant::now());
            }
        }
        Ok(StepOutcome::Idle)
    }

    async fn step(&self, job: BackfillJob, progress: &mut JobProgress) -> Result<StepOutcome, Error> {
        if let Some(batch) = progress.unrouted.take() {
            return Box::pin(self.await_routing(batch, progress)).await;
        }
        let abort_reason = job.abort_reason(&self.agreements, clock::today());
        if let Some((since, sent)) = &progress.undelivered {
            // Do not wait for delivery if the job must be aborted. A paused partner accepts nothing, and a renewed agreement
            // would later hide the reason.
            if abort_reason.is_none() && !self.are_settled(sent).await? {
                return Ok(step_while_waiting(*since));
            }
            progress.record_latency(since.elapsed());
        }
        let is_mine = progress.own_position == Some((job.pack, job.slot));
        if !is_mine && clock::millis() - job.at < LEASE_MS {
            return Ok(StepOutcome::Idle);
        }
        if job.last == 0 {
            let wait_reason = self.begin(&job, &mut progress.sweep).await?;
            if let Some(reason) = wait_reason.filter(|_| wait_reason != progress.logged_reason) {
                tracing::info!(partner = %job.partner, reason, "backfill is waiting to start");
            }
            progress.logged_reason = wait_reason;
            // The next step reloads the job from its updated row.
            return Ok(StepOutcome::Idle);
        }
        // Stop the job. Otherwise it would skip records and end as done, and the partner would drop the records that it did
        // not receive.
        if let Some(reason) = abort_reason {
            tracing::warn!(partner = %job.partner, reason, "backfill stopped before completion");
            return self.end(&job, JobState::Stopped).await;
        }
        if !is_mine {
            progress.buffer = None;
        }
        // Take the buffer, and put it back only when the batch is counted. After any failure, the packs are then read again.
        let mut buffer = progress.buffer.take().unwrap_or_else(|| RecordBuffer::at(&job));
        progress.has_live_traffic = latest::quiet_for(&self.store).await? < LIVE_TRAFFIC_WINDOW;
        let size = if progress.has_live_traffic { progress.batch_size } else { IDLE_BATCH };
        if !buffer.fill(&self.store, &self.keys, size, job.last).await? {
            repository::record_gap(&self.store, &job.id).await?;
        }
        if buffer.records.is_empty() {
            return self.finish(&job).await;
        }
        let batch = buffer.take(size);
        let scanned = batch.len();
        let selected = Box::pin(self.select(&job, batch)).await?;
        let moving = selected.iter().filter(|_| job.is_rekey()).map(Event::object_id).collect();
        let began = Instant::now();
        self.publish(selected.iter().map(Message::record).collect()).await?;
        let sent = selected.into_iter().map(|event| event.occurrence).collect();
        progress.unrouted = Some(InFlightBatch { job, buffer, scanned, sent, moving, began });
        Ok(StepOutcome::Continue)
    }

    /// Returns the stored records in `batch` that the job must send, as backfill events addressed to its partner. A rekey job
    /// selects records that the partner still holds under the source's key. Other jobs select records that an agreement covers.
    async fn select(&self, job: &BackfillJob, batch: Vec<Event>) -> Result<Vec<Event>, Error> {
        let agreement = if job.is_rekey() { String::new() } else { job.agreement.clone() };
        let (request, day) = (BackfillRequest { partner: job.partner.clone(), agreement, since: job.since.clone() }, job.day());
        let mut events: Vec<Event> =
            batch.into_iter().filter_map(|event| backfill_event(event, &job.id, &day, &request)).collect();
        if job.is_rekey() {
            let datasets = rekey::moving(&subjects::all(&self.store).await?, &job.partner);
            events.retain(|event| datasets.iter().any(|dataset| dataset == event.dataset_name()));
            return rekey::unmoved(&self.store, &job.partner, events).await;
        }
        events.retain(|event| !copies(&self.agreements, event).is_empty());
        Ok(events)
    }

    /// Publishes messages to the bus, and fails unless the bus confirms all of them. A record that is too large for the bus
    /// becomes a dead letter instead.
    async fn publish(&self, mut messages: Vec<Message>) -> Result<(), Error> {
        let mut confirms = self.bus.publish(messages.clone()).await;
        if let Some(limit) = confirms.iter().find_map(Confirm::limit) {
            let large = messages.iter().map(|message| &message.body[..]).filter(|body| body.len() > limit);
            let large: Vec<_> = large.map(|body| (body, bus::too_large(body.len(), limit))).collect();
            dead_letters::unsent::reject(&self.store, &self.keys, large).await?;
            messages.retain(|message| message.body.len() <= limit);
            confirms = self.bus.publish(messages).await;
        }
        if confirms.iter().any(|confirm| *confirm != Confirm::Stored) {
            return Err(Error::Unreachable("the bus did not confirm the records".to_owned()));
        }
        Ok(())
    }

    /// Starts a backfill job by storing where its scan of the stored records will end. It starts only once every router has
    /// loaded the same partner files, so that later changes reach the partner through normal routing. Returns `None` if the job
    /// started, or the reason why it must still wait.
    async fn begin(&self, job: &BackfillJob, sweep: &mut latest::DamagedPackSweep) -> Result<Option<&'static str>, Error> {
        let Some(partner) = self.agreements.partner(&job.partner) else {
            return Ok(Some("this process has no partner file for it"));
        };
        // Wait for the reload, because an operator who just widened an agreement expects the new file to apply.
        if partner.is_outdated() {
            return Ok(Some("the changed partner file has not been reloaded yet"));
        }
        let has_same_partners = |process: &Process| process.plans.get("partners") == self.process.plans.get("partners");
        let routers = process::routers(process::list(&self.store).await?, self.bus_kind);
        if !routers.iter().all(has_same_partners) {
            return Ok(Some("a router has different partner files (a killed router still counts for a minute)"));
        }
        if job.is_rekey() {
            let moves = rekey::digest(&subjects::all(&self.store).await?);
            if routers.iter().chain([&self.process]).any(|process| process.plans.get(rekey::PLAN) != moves.as_ref()) {
                return Ok(Some("a router has not switched to the opaque keys yet"));
            }
        }
        if !Box::pin(sweep.remove(&self.store)).await? {
            return Ok(Some("still checking whether the records of damaged packs have been received again"));
        }
        let mut tx = self.store.begin().await?;
        latest::lock_packs(&mut tx).await?;
        repository::set_last_pack(&mut tx, &job.id).await?;
        tx.commit().await?;
        Ok(None)
    }

    /// Ends a backfill job as `done`, or as `stopped` if it skipped damaged or lost records. The difference matters because
    /// after a `done` job, the partner may delete any record that the job did not send.
    async fn finish(&self, job: &BackfillJob) -> Result<StepOutcome, Error> {
        if !repository::has_gap(&self.store, &job.id).await? {
            if job.is_rekey() {
                subjects::finish_move(&self.store, &job.id).await?;
            }
            return self.end(job, JobState::Done).await;
        }
        tracing::warn!(partner = %job.partner, code = %db::sealed::UNDECRYPTABLE, "backfill sent all records except the damaged ones");
        self.end(job, JobState::Stopped).await
    }

    async fn end(&self, job: &BackfillJob, state: JobState) -> Result<StepOutcome, Error> {
        self.advance(job, &JobStep { pack: job.pack, slot: job.slot, seen: 0, sent: 0, state })
            .await
            .map(|_| StepOutcome::Continue)
    }

    /// Saves the job's new position and counts, and adds the sent records to reconciliation. Returns `false` if another process
    /// advanced the job first, in which case the router deduplicates the repeated records. A stopped job stays stopped.
    async fn advance(&self, job: &BackfillJob, step: &JobStep) -> Result<bool, Error> {
        let mut tx = self.store.begin().await?;
        let moved = repository::advance(&mut tx, job, step).await?;
        if moved {
            source_counts::add(&mut tx, BACKFILL, &job.day(), step.sent, 0).await?;
        }
        tx.commit().await?;
        Ok(moved)
    }

    /// Checks whether the routers have processed a published batch, and if so advances its backfill job. Otherwise the batch
    /// stays in `progress` for the next check. A batch that is missing from all queues is sent again from the job's saved
    /// position, up to `MAX_RESENDS` times.
    async fn await_routing(&self, batch: InFlightBatch, progress: &mut JobProgress) -> Result<StepOutcome, Error> {
        if !batch.sent.is_empty() && !ledger::repository::arrival::are_all_routed(&self.store, &batch.sent).await? {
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

    /// Returns whether the recently sampled queue depths show no waiting records. Returns `false` if there is no recent sample,
    /// because a broker too busy to report its depths should get no more backfill records.
    async fn are_queues_empty(&self) -> Result<bool, Error> {
        let is_reported = db::repository::record_queues_sampled_after(&self.store, clock::millis() - MAX_DEPTH_AGE_MS).await?;
        Ok(is_reported && books::waiting(&self.store).await? == 0)
    }

    /// Advances the backfill job past `batch` and adds the batch's scanned and sent counts to it. Returns `false` if another
    /// process has advanced the job in the meantime.
    async fn count(&self, batch: &InFlightBatch) -> Result<bool, Error> {
        let [seen, sent] = [batch.scanned, batch.sent.len()].map(|records| i64::try_from(records).unwrap_or(i64::MAX));
        let (pack, slot) = batch.buffer.resume_position();
        self.advance(&batch.job, &JobStep { pack, slot, seen, sent, state: JobState::Open }).await
    }

    /// Returns whether all these records were delivered or dead-lettered.
    async fn are_settled(&self, sent: &[Occurrence]) -> Result<bool, Error> {
        Ok(sent.is_empty() || ledger::repository::arrival::are_all_settled(&self.store, sent).await?)
    }
}

/// Returns the status of a backfill job that is waiting for the batch it sent at `since`. The status is `Busy` until
/// [`STALL_TIMEOUT`] has passed, and then `Idle`, so that other jobs can run.
fn step_while_waiting(since: Instant) -> StepOutcome {
    if since.elapsed() < STALL_TIMEOUT { StepOutcome::Busy } else { StepOutcome::Idle }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use bus::embedded::EmbeddedBus;
    use model::agreements::keys::AgreementKeys;

    use super::*;
    use crate::repository::COLUMNS;

    /// Builds a sender with one partner, `office`, which has an expired, a current and a future agreement.
    async fn sender(dir: &Path) -> BackfillSender {
        let mut text = "slug = 'office'\nname = '单位'\n[transport]\nkind = 'mailbox'\n".to_owned();
        for (id, from, to) in [("past", 2000, 2001), ("present", 2002, 2997), ("future", 2998, 2999)] {
            text.push_str(&format!(
                "[[agreement]]\nid = '{id}'\ndataset = 'person'\npurpose = 'statistics'\nlegal_basis = '…'\n\
                 valid_from = '{from}-01-01'\nvalid_to = '{to}-12-31'\ndivisions = ['22']\nfields = {{ sex = 'plain' }}\n"
            ));
        }
        let partners = dir.join("partners");
        std::fs::create_dir(&partners).unwrap();
        std::fs::write(partners.join("office.toml"), text).unwrap();
        BackfillSender {
            bus: EmbeddedBus::open(&dir.join("bus")).unwrap(),
            bus_kind: BusKind::Embedded,
            store: Store::scratch(dir).await.unwrap(),
            keys: Keys::dry_run(),
            agreements: Arc::new(Agreements::load(&partners, &AgreementKeys::new([7; 32])).unwrap()),
            process: Process::default(),
        }
    }

    /// Inserts a started job that has read up to `pack` and ends at pack 9.
    async fn insert_started_job(sender: &BackfillSender, id: &str, [partner, agreement, day]: [&str; 3], pack: i64) {
        let sql = format!("INSERT INTO backfill ({COLUMNS}) VALUES ($1, $2, $3, '', 'open', 4, 4, $4, 0, 9, $5, 0)");
        let args = [id.into(), partner.into(), agreement.into(), clock::beginning_of(day).unwrap().into(), pack.into()];
        sender.store.write(&sql, &args).await.unwrap();
    }

    async fn state(sender: &BackfillSender, id: &str) -> String {
        sender.store.read("SELECT state FROM backfill WHERE id = $1", &[id.into()]).await.unwrap()[0].text(0)
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn job_that_cannot_send_everything_ends_as_stopped() {
        let dir = tempfile::tempdir().unwrap();
        let sender = sender(dir.path()).await;
        for (id, request, expected) in [
            ("in force", ["office", "", "2002-01-01"], "done"),
            ("one has run out", ["office", "", "2001-12-31"], "stopped"),
            ("another has run out", ["office", "present", "2001-12-31"], "done"),
            ("too early", ["office", "future", "2002-01-01"], "stopped"),
            ("no agreement", ["office", "removed", "2002-01-01"], "stopped"),
            ("no file", ["gone", "", "2002-01-01"], "stopped"),
        ] {
            insert_started_job(&sender, id, request, 1).await;
            Box::pin(sender.step_oldest_job(&mut BTreeMap::new())).await.unwrap();
            assert_eq!(state(&sender, id).await, expected, "{id}");
        }
        sender.bus.close().await;
    }

    /// After a late renewal, the job would otherwise end as done without the records that changed in between.
    #[tokio::test(flavor = "multi_thread")]
    async fn job_waiting_for_delivery_stops_when_its_agreement_expires() {
        let dir = tempfile::tempdir().unwrap();
        let (sender, sent) = (sender(dir.path()).await, Occurrence::derive(&"e1".into(), "late"));
        let sql = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) VALUES ($1, 'backfill', '', 'dispatched', 1, 0)";
        sender.store.write(sql, &[sent.as_str().into()]).await.unwrap();
        for (id, day, expected) in [("run out", "2001-12-31", "stopped"), ("in force", "2002-01-01", "open")] {
            insert_started_job(&sender, id, ["office", "", day], 1).await;
            let mut progress_by_job = BTreeMap::from([(id.to_owned(), JobProgress::default())]);
            progress_by_job.get_mut(id).unwrap().undelivered = Some((Instant::now(), vec![sent.clone()]));
            Box::pin(sender.step_oldest_job(&mut progress_by_job)).await.unwrap();
            assert_eq!(state(&sender, id).await, expected, "{id}");
        }
        sender.bus.close().await;
    }

    /// If a purged queue lost the batch, the job must resend it instead of waiting forever or skipping it.
    #[tokio::test(flavor = "multi_thread")]
    async fn job_advances_only_after_routers_have_its_batch() {
        let dir = tempfile::tempdir().unwrap();
        let sender = sender(dir.path()).await;
        sender
            .store
            .write("INSERT INTO queue_depth (queue, messages, at) VALUES ('records.0', 0, 9000000000000)", &[])
            .await
            .unwrap();
        for (id, meanwhile, expected) in [
            ("waits", "UPDATE queue_depth SET messages = 1", ("open", 4, true)),
            ("not counted", "UPDATE queue_depth SET messages = 0, at = 0", ("open", 4, true)),
            ("purged", "UPDATE queue_depth SET at = 9000000000000", ("open", 4, false)),
            ("never arrives", "UPDATE queue_depth SET messages = 0", ("open", 5, false)),
            ("stopped", "UPDATE backfill SET state = 'stopped'", ("stopped", 5, false)),
            (
                "routed",
                "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) VALUES ('{}', 'backfill', '', 'dispatched', 1, 0)",
                ("open", 5, false),
            ),
        ] {
            sender.store.write("DELETE FROM backfill WHERE partner <> ''", &[]).await.unwrap();
            insert_started_job(&sender, id, ["office", "", "2002-01-01"], 1).await;
            let listed = async || crate::list(&sender.store, None).await.unwrap().remove(0);
            let (job, sent) = (listed().await, Occurrence::derive(&id.into(), "late"));
            sender.store.write(&meanwhile.replace("{}", sent.as_str()), &[]).await.unwrap();
            let (buffer, began) = (RecordBuffer::at(&job), Instant::now().checked_sub(STALL_TIMEOUT).unwrap());
            let unrouted = Some(InFlightBatch { job, buffer, scanned: 1, sent: vec![sent], moving: Vec::new(), began });
            let mut progress_by_job = BTreeMap::from([(id.to_owned(), JobProgress::default())]);
            let progress = progress_by_job.get_mut(id).unwrap();
            (progress.unrouted, progress.resends) = (unrouted, if id == "never arrives" { MAX_RESENDS } else { 0 });
            Box::pin(sender.step_oldest_job(&mut progress_by_job)).await.unwrap();
            let (job, is_kept) = (listed().await, progress_by_job.values().any(|progress| progress.unrouted.is_some()));
            assert_eq!((job.state.as_str(), job.sent, is_kept), expected, "{id}");
            if id == "never arrives" {
                // The job does not wait for an `arrival` row, and does not report that the partner has everything.
                Box::pin(sender.step_oldest_job(&mut progress_by_job)).await.unwrap();
                assert_eq!(state(&sender, id).await, "stopped");
            }
        }
        sender.bus.close().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn damaged_pack_does_not_block_other_jobs() {
        let dir = tempfile::tempdir().unwrap();
        let sender = sender(dir.path()).await;
        sender.store.write("INSERT INTO latest (pack, records, body) VALUES (5, 1, 'damaged')", &[]).await.unwrap();
        insert_started_job(&sender, "before", ["office", "", "2002-01-01"], 1).await;
        insert_started_job(&sender, "behind", ["office", "", "2002-01-02"], 5).await;
        Box::pin(sender.step_oldest_job(&mut BTreeMap::new())).await.unwrap();
        assert_eq!([state(&sender, "before").await, state(&sender, "behind").await], ["open", "done"]);
        // The heartbeat now shows that different keys are not the cause.
        let plans = [(process::KEYS.to_owned(), process::digest_of(&sender.keys))].into();
        let mut tx = sender.store.begin().await.unwrap();
        process::write_heartbeat(&mut tx, &Process { plans, ..Process::default() }).await.unwrap();
        tx.commit().await.unwrap();
        Box::pin(sender.step_oldest_job(&mut BTreeMap::new())).await.unwrap();
        assert_eq!(state(&sender, "before").await, "stopped");
        assert_eq!(crate::list(&sender.store, None).await.unwrap().len(), 2);
        // The pack holds no latest version, so the next job does not read it.
        insert_started_job(&sender, "later", ["office", "", "2002-01-03"], 0).await;
        sender.store.write("UPDATE backfill SET last = 0 WHERE id = 'later'", &[]).await.unwrap();
        for _ in 0..2 {
            Box::pin(sender.step_oldest_job(&mut BTreeMap::new())).await.unwrap();
        }
        assert_eq!(state(&sender, "later").await, "done");
        sender.bus.close().await;
    }
}
