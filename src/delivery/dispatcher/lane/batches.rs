//! Delivery to a webhook that takes several events in one request.
//!
//! A partner may deduplicate by `webhook-id`, which is a hash of the delivery ids in the request. A batch is therefore retried as a
//! unit: its members are stored in the [`Outbox`] before the first attempt, and no later attempt adds, drops or reorders any.
//! A batch is split only when the partner rejects it, or keeps failing it while it accepts other requests.

use std::sync::atomic::Ordering;

use rustc_hash::FxHashSet;

use super::{Lane, Rate, State, circuit_open_outcome, outbox::Outbox};
use crate::{
    egress,
    webhook::{is_key_change, key_held},
};
use db::{Error, Store, Tx};
use model::event::{Delivery, Outcome};

/// After this many failures a batch lets newer deliveries of other keys go first.
const FAILURES_BEFORE_YIELDING: u32 = 3;

/// The progress of one call of [`Lane::deliver`]. Batches are lists of indexes into `deliveries`.
struct Progress<'a> {
    deliveries: &'a [Delivery],
    outcomes: Vec<Option<Outcome>>,
    /// The batches in the outbox that are still to be sent.
    stored: Vec<Vec<usize>>,
}

impl Progress<'_> {
    fn members(&self, batch: &[usize]) -> Vec<Delivery> {
        batch.iter().map(|index| self.deliveries[*index].clone()).collect()
    }

    /// Sets the outcome of the delivery at `index`. If it was rejected, later unsent deliveries with the same partition key are
    /// rejected too, so that they do not overtake it.
    fn settle(&mut self, index: usize, outcome: Outcome) {
        if matches!(outcome, Outcome::Refused(_)) {
            let key = &self.deliveries[index].event.partitionkey;
            let later = self.deliveries.iter().zip(&mut self.outcomes).skip(index + 1);
            for (_, outcome) in later.filter(|(delivery, _)| delivery.event.partitionkey == *key) {
                outcome.get_or_insert_with(|| Outcome::Refused(key_held()));
            }
            self.stored.retain(|batch| batch.iter().all(|member| self.outcomes[*member].is_none()));
        }
        self.outcomes[index] = Some(outcome);
    }
}

impl Lane {
    /// Makes the lane store which deliveries each webhook request contains, so that a retry sends exactly the same request. The
    /// target must send each call as one request. `role` distinguishes the lanes of one partner in the database.
    #[must_use]
    pub fn with_batches(self, store: Store, role: &str) -> Self {
        let lane = format!("{role}.{}", self.subscription);
        Self { outbox: Some(Outbox { store, lane }), ..self }
    }

    /// Returns how many more deliveries must be fetched from the queue to complete the stored webhook batches that the
    /// deliveries `ids` belong to. Returns 0 if the lane does not send batches.
    ///
    /// # Errors
    /// The database failed.
    pub async fn missing_members(&self, ids: &[&str]) -> Result<usize, Error> {
        match &self.outbox {
            Some(outbox) if !ids.is_empty() => Ok(outbox.look_up(ids).await?.missing),
            _ => Ok(0),
        }
    }

    /// Removes the deliveries `ids` from their stored webhook batches, in the transaction that writes their final outcome. Does
    /// nothing if the lane does not send batches.
    ///
    /// # Errors
    /// The database failed.
    pub async fn release(&self, tx: &mut Tx, ids: &[&str]) -> Result<(), Error> {
        match &self.outbox {
            Some(outbox) => outbox.delete(tx, ids).await,
            None => Ok(()),
        }
    }

    pub(super) async fn in_batches(&self, outbox: &Outbox, deliveries: &[Delivery]) -> Vec<Outcome> {
        let mut progress = Progress { deliveries, outcomes: vec![None; deliveries.len()], stored: Vec::new() };
        let rest = match self.send_batches(outbox, &mut progress).await {
            Ok(failure) => failure,
            Err(error) => Some(Outcome::Unavailable { fault: error.fault(), retry_after: None }),
        };
        let suspects = deliveries.iter().filter(|delivery| self.is_suspect(&delivery.event.partitionkey));
        self.suspect_count.store(suspects.count(), Ordering::Relaxed);
        // Without a failure, every delivery has its own outcome.
        progress.outcomes.into_iter().filter_map(|outcome| outcome.or_else(|| rest.clone())).collect()
    }

    /// Sends the deliveries in `progress` as successive webhook batches, storing each new batch in the outbox first. Returns
    /// `None` once every delivery has an outcome, or else the `Unavailable` outcome that stopped the sending and applies to all
    /// unsent deliveries.
    async fn send_batches(&self, outbox: &Outbox, progress: &mut Progress<'_>) -> Result<Option<Outcome>, Error> {
        if let State::Open { remaining } = self.state()
            && !remaining.is_zero()
        {
            return Ok(Some(circuit_open_outcome(remaining)));
        }
        // A batch that has lost a member, for example to the end of an agreement, cannot be repeated. The rest is batched again.
        let ids: Vec<&str> = progress.deliveries.iter().map(|delivery| delivery.id.as_str()).collect();
        progress.stored = outbox.look_up(&ids).await?.complete;
        while let Some((batch, is_new)) = self.next_batch(progress) {
            let members = progress.members(&batch);
            if is_new {
                outbox.save(&[&members]).await?;
            }
            let outcomes = self.step(&members).await;
            match outcomes.first() {
                Some(failure @ Outcome::Unavailable { .. }) => return Ok(Some(failure.clone())),
                // After a timeout the partner may have applied the batch. It is parked whole instead of being sent under other ids.
                Some(Outcome::Refused(fault)) if batch.len() > 1 && !egress::OUTCOME_UNKNOWN.contains(&fault.code) => {
                    outbox.save(&members.chunks(1).collect::<Vec<_>>()).await?;
                    progress.stored.extend(batch.iter().map(|index| vec![*index]));
                }
                _ => batch.into_iter().zip(outcomes).for_each(|(index, outcome)| progress.settle(index, outcome)),
            }
        }
        Ok(None)
    }

    /// Returns the next webhook batch as `(delivery indexes, is_new)`, or `None` if nothing is left to send. A new batch is not
    /// yet stored in the outbox. Batches stored by earlier attempts go first, but one that keeps failing waits until no new
    /// batch can be formed.
    fn next_batch(&self, progress: &mut Progress<'_>) -> Option<(Vec<usize>, bool)> {
        let rank = |batch: &[usize]| {
            let first = *batch.first()?;
            let failures =
                self.lock_suspects().get(&progress.deliveries[first].event.partitionkey).map_or(0, |suspect| suspect.failures);
            Some((failures.saturating_sub(FAILURES_BEFORE_YIELDING - 1), first))
        };
        let best = progress.stored.iter().enumerate().filter_map(|(at, batch)| Some((rank(batch)?, at))).min();
        if !matches!(best, Some(((0, _), _))) {
            let batch = self.new_batch(progress);
            if !batch.is_empty() {
                return Some((batch, true));
            }
        }
        best.map(|(_, at)| (progress.stored.swap_remove(at), false))
    }

    /// Forms a new webhook batch from the first unsent deliveries that fit into one request, and returns their indexes. Skips
    /// deliveries that are in a batch stored for retry, or must follow one to stay in order. Unless the circuit breaker is
    /// closed, the batch has at most one delivery, as a probe.
    fn new_batch(&self, progress: &Progress<'_>) -> Vec<usize> {
        let burst = self.rate.as_ref().map_or(usize::MAX, Rate::burst);
        let limit = if self.state() == State::Closed { self.target.batch_size().min(burst) } else { 1 };
        let stored: FxHashSet<usize> = progress.stored.iter().flatten().copied().collect();
        let (mut batch, mut ids, mut waiting) = (Vec::new(), FxHashSet::default(), FxHashSet::default());
        for (index, delivery) in progress.deliveries.iter().enumerate().filter(|(index, _)| progress.outcomes[*index].is_none()) {
            let key = &delivery.event.partitionkey;
            if stored.contains(&index) || waiting.contains(key) {
                waiting.insert(key);
            } else if is_key_change(delivery) && !waiting.is_empty() {
                // A merge or split concerns records of any key, so it waits for all earlier ones. Marking its key as suspect
                // makes the worker fetch further deliveries.
                waiting.insert(key);
                self.lock_suspects().entry(key.clone()).or_default();
            } else if batch.len() < limit && ids.insert(&delivery.id) {
                batch.push(index);
            } else {
                break;
            }
        }
        batch.truncate(self.target.request_size(&progress.members(&batch)).max(1));
        batch
    }
}
