//! Poison message detection: finds and parks the message that crashes the process.
//!
//! Attempts are counted in the database, because brokers count differently. Only redelivered messages are counted, so normal
//! traffic costs nothing. From its third attempt, a message is first tried in a child process. If the child dies, that
//! message is parked and the other messages in flight continue.
//!
//! Other failures are isolated by handling ever smaller parts of the batch, down to single messages. Each successful part is
//! settled, and the next may be twice as large, so the hub soon regains its throughput.
//!
//! Redeliveries only make a message a suspect, because a process that was killed from outside causes them too. Parking it takes
//! a failure that a running process observes: the death of the child, or repeated panics or failed statements while the message
//! is handled alone.

pub mod probe;
mod repository;
#[cfg(test)]
mod tests;
pub mod work;

use std::ops::Range;

use rustc_hash::{FxHashMap, FxHashSet};

use bus::Received;
use db::{Error, Store, process, sealed::UNDECRYPTABLE};
use errors::{Code, Fault};
use identity::index::keys::WRONG_KEY;
use telemetry::{record, stage::Stage};

/// The record crashed the process or the probe child, and was parked.
pub const CRASHES: Code = Code::new(5302);

/// The attempt number from which a message is first tried in a child process.
const PROBE_FROM_ATTEMPT: i64 = 3;
/// Pairs of attempt count and maximum size of the first part. From the first threshold on, the batch is split, and the child
/// process only tries a message that is handled alone.
const SPLIT_THRESHOLDS: [(i64, usize); 3] = [(6, 64), (9, 8), (12, 1)];
/// Number of observed panics and failed statements during the handling of a message on its own, after which it is parked.
const MAX_ISOLATED_FAILURES: i64 = 10;

/// A consumer's record of known poison messages.
///
/// After a crash, adapters and routers republish unconfirmed messages, so the same message may arrive both as new and as a
/// redelivery. Known poison messages therefore stay suspect whether or not they are marked as redelivered.
pub struct PoisonTracker {
    store: Store,
    stage: &'static str,
    probe: Option<probe::ProbeCommand>,
    known_poison: FxHashSet<String>,
    /// The id of the isolated message that last passed the child process. Its retries do not start another child.
    passed_probe: Option<String>,
}

impl PoisonTracker {
    /// Creates the tracker of a pipeline stage such as `route`, and loads the ids of its known poison messages. `child` is the
    /// command that tries suspect messages in a child process, or `None` to skip that step.
    pub async fn open(store: &Store, stage: &'static str, child: Option<&probe::ProbeCommand>) -> Result<Self, Error> {
        let known_poison = repository::message_ids(store, &poison_stage(stage)).await?;
        Ok(Self { store: store.clone(), stage, probe: child.cloned(), known_poison, passed_probe: None })
    }

    /// Returns whether an error is unrelated to the current record. A decryption error normally means damaged data and counts
    /// against the record. During a key rotation, however, the data may use newer keys, and the record waits until this
    /// process restarts.
    async fn is_unrelated_error(&self, error: &Error) -> bool {
        if matches!(error, Error::Incompatible(fault) if [UNDECRYPTABLE, WRONG_KEY].contains(&fault.code)) {
            return process::list(&self.store).await.ok().is_none_or(|all| process::keys_differ(&all));
        }
        error.is_infrastructure_error()
    }

    /// Returns whether an isolated message crashes the child process.
    async fn crashes_child(&mut self, received: &Received) -> bool {
        let Some(child) = self.probe.as_ref().filter(|_| self.passed_probe.as_ref() != Some(&received.id)) else { return false };
        let crashes = !child.try_all(&[received.body.as_ref()]).await.is_empty();
        self.passed_probe = (!crashes).then(|| received.id.clone());
        crashes
    }

    /// Increments the stored attempt count of every redelivered message. Returns the batch index and attempt count of each
    /// suspected poison message: one that has reached `PROBE_FROM_ATTEMPT` or is already known as poison.
    async fn suspects(&self, batch: &[Received]) -> Result<Vec<(usize, i64)>, Error> {
        let redelivered: Vec<&str> =
            batch.iter().filter(|received| received.redelivered).map(|received| received.id.as_str()).collect();
        let mut counted = FxHashMap::default();
        if !redelivered.is_empty() {
            if let Some(stage) = Stage::parse(self.stage) {
                record::redelivered(stage, redelivered.len());
            }
            counted = repository::count_attempts(&self.store, self.stage, &redelivered, 2).await?;
        }
        let attempts = |received: &Received| {
            let before = self.known_poison.contains(&received.id).then_some(PROBE_FROM_ATTEMPT);
            counted.get(&received.id).copied().max(before).filter(|attempts| *attempts >= PROBE_FROM_ATTEMPT)
        };
        Ok(batch.iter().enumerate().filter_map(|(index, received)| Some((index, attempts(received)?))).collect())
    }
}

/// The suspects and confirmed poison messages of one batch.
pub struct BatchTriage<'a> {
    tracker: &'a mut PoisonTracker,
    poison: FxHashMap<usize, Fault>,
    /// The attempt count of each suspect, by batch index.
    suspects: FxHashMap<usize, i64>,
}

impl<'a> BatchTriage<'a> {
    /// Increments the attempt count of every redelivered message, and tries the suspected poison messages in a child process.
    /// Messages that crash the child are marked and stored as poison.
    pub async fn of(tracker: &'a mut PoisonTracker, batch: &[Received]) -> Result<Self, Error> {
        let suspects = tracker.suspects(batch).await?;
        // Always probe known poison messages before handling them, however far database failures have raised their attempt
        // count.
        let is_tried =
            |index: usize, attempts| attempts < SPLIT_THRESHOLDS[0].0 || tracker.known_poison.contains(&batch[index].id);
        let to_try: Vec<(usize, i64)> =
            suspects.iter().copied().filter(|(index, attempts)| is_tried(*index, *attempts)).collect();
        let bodies: Vec<&[u8]> = to_try.iter().map(|(index, _)| batch[*index].body.as_ref()).collect();
        let fatal = match &tracker.probe {
            Some(child) => child.try_all(&bodies).await,
            None => Vec::new(),
        };
        let mut triage = Self { tracker, poison: FxHashMap::default(), suspects: suspects.into_iter().collect() };
        for (index, attempts) in fatal.into_iter().map(|fatal| to_try[fatal]) {
            triage.mark_as_poison(batch, index, attempts);
        }
        triage.remember(batch).await?;
        Ok(triage)
    }

    async fn remember(&mut self, batch: &[Received]) -> Result<(), Error> {
        let ids: Vec<&str> = self.poison.keys().map(|index| batch[*index].id.as_str()).collect();
        if !ids.is_empty() {
            repository::count_attempts(&self.tracker.store, &poison_stage(self.tracker.stage), &ids, 1).await?;
            self.tracker.known_poison.extend(ids.into_iter().map(str::to_owned));
        }
        Ok(())
    }

    /// Splits a batch of `length` messages into index ranges that are handled and acknowledged in sequence. Ranges with
    /// suspected poison messages start at the size that `max_part_size` allows, and may grow to one more than the number of
    /// suspects in earlier ranges. Each crash thus halves the messages ahead of the poison message, until it is first and
    /// alone.
    pub fn parts(&self, length: usize) -> Vec<Range<usize>> {
        let mut parts = Vec::new();
        let (mut start, mut succeeded) = (0, 0);
        while start < length {
            let allowed = |index: usize| self.max_part_size(index).max(succeeded + 1);
            let (mut end, mut limit) = (start, length);
            while end < length && end - start < limit.min(allowed(end)) {
                limit = limit.min(allowed(end));
                end += 1;
            }
            succeeded += (start..end).filter(|index| self.max_part_size(*index) < usize::MAX).count();
            parts.push(start..end);
            start = end;
        }
        parts
    }

    /// Returns the maximum size of a sub-batch that contains the message at this batch index. The limit shrinks as the
    /// message's attempts grow, and is `usize::MAX` if it has few. `parts` relaxes the limit as suspected poison messages
    /// succeed.
    fn max_part_size(&self, index: usize) -> usize {
        let attempts = self.suspects.get(&index).copied().unwrap_or_default();
        SPLIT_THRESHOLDS.iter().rev().find(|(from, _)| attempts >= *from).map_or(usize::MAX, |(_, size)| *size)
    }

    /// Call this before handling the range `part` of a batch. If the range is one suspect that must be handled alone, marks it
    /// as poison if it has failed `MAX_ISOLATED_FAILURES` times or crashes the child process.
    pub async fn begin_part(&mut self, batch: &[Received], part: &Range<usize>) -> Result<(), Error> {
        let Some(received) = self.isolated_suspect(batch, part) else { return Ok(()) };
        let attempts = self.suspects.get(&part.start).copied().unwrap_or_default();
        let stage = isolated_stage(self.tracker.stage);
        if repository::attempts(&self.tracker.store, &stage, &received.id).await? >= MAX_ISOLATED_FAILURES {
            self.mark_as_poison(batch, part.start, attempts);
        } else if self.tracker.crashes_child(received).await {
            self.mark_as_poison(batch, part.start, attempts);
            self.remember(batch).await?;
        } else {
            // If the message ends the process in a step that the child does not run, this line identifies it.
            tracing::info!(place = self.tracker.stage, event_id = %received.id, attempts, "handling a redelivered message alone");
        }
        Ok(())
    }

    /// Call this when handling the range `part` of a batch fails. Counts the failure if the range is one isolated suspect.
    ///
    /// Outages, full disks, missing tables or permissions, and key changes never count against a record, however long they
    /// last. Any other failure may be caused by the record.
    pub async fn failed(&self, batch: &[Received], part: &Range<usize>, error: &Error) {
        if self.is_alone(part) && !self.tracker.is_unrelated_error(error).await {
            self.count_failure(batch, part).await;
        }
    }

    /// Counts an observed failure or panic against the range `part` of a batch, if it is one isolated suspect. If the count
    /// cannot be stored, the message gets one more attempt.
    async fn count_failure(&self, batch: &[Received], part: &Range<usize>) {
        let Some(received) = self.isolated_suspect(batch, part) else { return };
        let stage = isolated_stage(self.tracker.stage);
        if let Err(error) = repository::count_attempts(&self.tracker.store, &stage, &[received.id.as_str()], 1).await {
            tracing::debug!(%error, "cannot count the failure of a suspect message");
        }
    }

    /// Returns the message in `part` if it must be handled alone and is not marked as poison yet.
    fn isolated_suspect<'b>(&self, batch: &'b [Received], part: &Range<usize>) -> Option<&'b Received> {
        (self.is_alone(part) && !self.poison.contains_key(&part.start)).then(|| &batch[part.start])
    }

    fn is_alone(&self, part: &Range<usize>) -> bool {
        part.len() == 1 && self.max_part_size(part.start) == 1
    }

    fn mark_as_poison(&mut self, batch: &[Received], index: usize, attempts: i64) {
        let fault = fault(attempts);
        tracing::error!(code = %fault.code, place = self.tracker.stage, event_id = %batch[index].id, attempts, "dead-lettering a poison message that crashes the process");
        self.poison.insert(index, fault);
    }

    /// Returns the error with which to dead-letter the message at this batch index, or `None` if it is not a poison message.
    pub fn poison_fault(&self, index: usize) -> Option<&Fault> {
        self.poison.get(&index)
    }

    /// Deletes the stored attempt counts of the messages in the handled range `part` of a batch. A message that was
    /// dead-lettered as poison keeps that mark, so that it is first tried in a child process when it is replayed after a fix.
    pub async fn clear_attempts(&self, batch: &[Received], part: &Range<usize>) -> Result<(), Error> {
        let tracker = &*self.tracker;
        let (mut counted, mut cleared) = (Vec::new(), Vec::new());
        for index in part.clone() {
            let received = &batch[index];
            if received.redelivered {
                counted.push(received.id.as_str());
            }
            if tracker.known_poison.contains(&received.id) && !self.poison.contains_key(&index) {
                cleared.push(received.id.as_str());
            }
        }
        repository::delete_attempts(&tracker.store, &counted, [tracker.stage, &isolated_stage(tracker.stage)]).await?;
        repository::delete_attempts(&tracker.store, &cleared, [poison_stage(tracker.stage).as_str(); 2]).await
    }
}

/// Returns `<stage>, alone`, the name under which failures are counted for suspected poison messages that are handled one at a
/// time.
fn isolated_stage(stage: &str) -> String {
    format!("{stage}, alone")
}

/// Returns the stage name under which known poison messages are stored.
fn poison_stage(stage: &str) -> String {
    format!("{stage}, convicted")
}

fn fault(attempts: i64) -> Fault {
    Fault::new(
        CRASHES,
        format!("the record crashed the process or was rejected by the database, and was parked at attempt {attempts}"),
    )
    .hint("report it with the event id, and run `civilhub dead replay` once the bug is fixed")
}
