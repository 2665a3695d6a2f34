//! [`Lane`]: delivery to one partner with its own rate limit and circuit breaker. Partners share nothing, so a slow partner
//! delays only its own queue.

use std::{
    collections::{HashMap, HashSet},
    num::NonZeroU32,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use governor::Quota;

use super::webhook::{OUT_OF_TIME, key_held, response::BUSY};
use errors::{Code, Fault};
use model::event::{Delivery, DeliveryId, Outcome, PartitionKey, SubscriptionId, Target};

mod batches;
pub mod circuit;
mod outbox;
mod rate;
mod suspect_keys;

use circuit::{Admission, Circuit, CircuitBackoff, State};
use outbox::Outbox;
use rate::Rate;
use suspect_keys::KeyFailures;

/// The partner's circuit breaker is open, so nothing is sent for a while.
pub const CIRCUIT_OPEN: Code = Code::new(6030);
/// The partner's rate limit is exhausted, and waiting for it would take too long.
pub const RATE_LIMITED: Code = Code::new(6031);
/// The target did not return, despite its own timeouts.
pub const HUNG: Code = Code::new(6032);
/// The target returned a different number of outcomes than there were deliveries.
pub const MISCOUNT: Code = Code::new(6033);

/// Maximum batch size in seconds of the rate limit. It is bounded because receipts are written only at the end of a batch.
const RATED_SECONDS: usize = 10;
/// Maximum extra room in a batch for deliveries with suspect keys, as a multiple of the usual batch size.
const SUSPECT_ROOM: usize = 7;

/// The rate limit, backoff and timeouts of a lane.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Deliveries per second, with a burst of one second; `None` for no limit.
    pub rate_per_second: Option<NonZeroU32>,
    /// Maximum time to wait for the rate limiter.
    pub rate_wait: Duration,
    /// The backoff settings of the circuit breaker.
    pub backoff: CircuitBackoff,
    /// Backstop timeout for one call of the target, far longer than the target's own timeouts.
    pub call_timeout: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        let seconds = Duration::from_secs;
        Self { rate_per_second: None, rate_wait: seconds(30), backoff: CircuitBackoff::default(), call_timeout: seconds(600) }
    }
}

/// The most deliveries of one failed call whose attempts are counted.
const MAX_COUNTED_DELIVERIES: usize = 1_000;

/// A call of the target that failed and will be retried.
struct FailedAttempt {
    deliveries: Vec<DeliveryId>,
    fault: Fault,
}

/// The delivery channel to one partner: a target wrapped in a rate limiter and a circuit breaker.
pub struct Lane {
    subscription: SubscriptionId,
    target: Box<dyn Target>,
    rate: Option<Rate>,
    circuit: Circuit,
    settings: Settings,
    /// The suspect keys, whose next delivery failed when it was sent alone.
    suspects: Mutex<HashMap<PartitionKey, KeyFailures>>,
    /// The number of deliveries with suspect keys in the last batch.
    suspect_count: AtomicUsize,
    /// Set if the partner takes several events in one request.
    outbox: Option<Outbox>,
    last_failure: Mutex<Option<FailedAttempt>>,
}

impl Lane {
    /// Creates a lane: a channel that sends one partner's deliveries through `target`, with a circuit breaker and an optional
    /// rate limit. The circuit starts closed, and the rate limit's full burst is available.
    pub fn new(subscription: SubscriptionId, target: Box<dyn Target>, settings: Settings) -> Self {
        let rate = settings.rate_per_second.map(Quota::per_second).map(Rate::new);
        let circuit = Circuit::new(settings.backoff);
        Self {
            subscription,
            target,
            rate,
            circuit,
            settings,
            suspects: Mutex::default(),
            suspect_count: AtomicUsize::new(0),
            outbox: None,
            last_failure: Mutex::default(),
        }
    }

    /// Creates a second delivery channel to the same partner that sends through `target` and does not queue behind this lane.
    /// It may use half of this lane's rate limit, and the two lanes share the partner's `Retry-After` deadline.
    #[must_use]
    pub fn second_lane(&self, target: Box<dyn Target>) -> Self {
        let (rate, circuit) = (self.rate.as_ref().map(Rate::half), self.circuit.for_second_lane());
        Self { rate, circuit, ..Self::new(self.subscription.clone(), target, self.settings) }
    }

    /// Returns the partner's subscription id.
    pub fn subscription(&self) -> &SubscriptionId {
        &self.subscription
    }

    /// Stores the last failed call of the target, unless it is stored already. The count of attempts is only for display, so an
    /// error is logged and does not cost the caller its outcomes.
    pub async fn count_last_failure(&self, store: &db::Store) {
        let attempt = self.last_failure.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(FailedAttempt { deliveries, fault }) = attempt
            && let Err(error) = crate::repository::attempts::record(store, self.subscription.as_str(), &deliveries, &fault).await
        {
            tracing::warn!(subscription = %self.subscription, %error, "cannot count a failed attempt");
        }
    }

    /// Returns the circuit breaker's state, for metrics and the console.
    pub fn state(&self) -> State {
        self.circuit.state(Instant::now())
    }

    /// Returns how many deliveries to fetch from the queue at once: the target's batch size, capped by the rate limit, plus
    /// room for partition keys on which the partner recently failed. Those deliveries return to the front of the queue when
    /// requeued, and would otherwise fill every batch and block the lane forever.
    pub fn batch_size(&self) -> usize {
        let rated = self.rate.as_ref().map_or(usize::MAX, |rate| rate.burst().saturating_mul(RATED_SECONDS));
        let usual = self.target.batch_size().min(rated);
        usual.saturating_add(self.suspect_count.load(Ordering::Relaxed).min(usual.saturating_mul(SUSPECT_ROOM)))
    }

    /// Delivers a batch to the partner, preserving order per partition key, and returns one outcome per delivery. Every
    /// `Unavailable` includes a retry delay.
    ///
    /// Keys on which the partner recently failed are sent last, so that a delivery on which it always fails does not block the
    /// others.
    pub async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        if let Some(outbox) = &self.outbox {
            return Box::pin(self.in_batches(outbox, batch)).await;
        }
        let failures: Vec<u32> = {
            let suspects = self.lock_suspects();
            batch
                .iter()
                .map(|delivery| suspects.get(&delivery.event.partitionkey).map_or(0, |suspect| suspect.failures))
                .collect()
        };
        let suspect_count = failures.iter().filter(|failures| **failures > 0).count();
        self.suspect_count.store(suspect_count, Ordering::Relaxed);
        if suspect_count == 0 {
            return self.in_order(batch).await;
        }
        let mut order: Vec<usize> = (0..batch.len()).collect();
        order.sort_by_key(|index| failures[*index]);
        let reordered: Vec<Delivery> = order.iter().map(|index| batch[*index].clone()).collect();
        let mut outcomes: Vec<(usize, Outcome)> = order.into_iter().zip(self.in_order(&reordered).await).collect();
        outcomes.sort_by_key(|(index, _)| *index);
        outcomes.into_iter().map(|(_, outcome)| outcome).collect()
    }

    async fn in_order(&self, batch: &[Delivery]) -> Vec<Outcome> {
        let mut outcomes: Vec<Outcome> = Vec::with_capacity(batch.len());
        let mut held: HashSet<&PartitionKey> = HashSet::new();
        while let Some(first) = batch.get(outcomes.len()) {
            if held.contains(&first.event.partitionkey) {
                outcomes.push(Outcome::Refused(key_held()));
                continue;
            }
            let rest = &batch[outcomes.len()..];
            let free = rest.iter().take_while(|delivery| !held.contains(&delivery.event.partitionkey)).count();
            let chunk = &rest[..free.min(self.chunk_size(rest))];
            let results = self.step(chunk).await;
            let refused = chunk.iter().zip(&results).filter(|(_, result)| matches!(result, Outcome::Refused(_)));
            held.extend(refused.map(|(delivery, _)| &delivery.event.partitionkey));
            let stopped = results.iter().rev().find(|result| matches!(result, Outcome::Unavailable { .. })).cloned();
            outcomes.extend(results);
            if let Some(outcome) = stopped {
                fill_remaining(&mut outcomes, batch, &held, &outcome);
            }
        }
        outcomes
    }

    /// Returns how many deliveries from the start of `rest` to send in the next call. That is as many as the target and rate
    /// limit allow, stopping before the first whose partition key recently failed. Returns 1 if `rest` starts with such a
    /// delivery, or if the circuit breaker is not closed.
    fn chunk_size(&self, rest: &[Delivery]) -> usize {
        if self.state() != State::Closed {
            return 1;
        }
        let suspects = self.lock_suspects();
        let unsuspected = rest.iter().take_while(|delivery| !suspects.contains_key(&delivery.event.partitionkey)).count();
        let rate = self.rate.as_ref().map_or(usize::MAX, Rate::burst);
        self.target.batch_size().min(rate).min(unsuspected).max(1)
    }

    async fn step(&self, chunk: &[Delivery]) -> Vec<Outcome> {
        if let State::Open { remaining } = self.state()
            && !remaining.is_zero()
        {
            return vec![circuit_open_outcome(remaining); chunk.len()];
        }
        if !self.wait_for_rate(chunk.len()).await {
            let fault = Fault::new(RATE_LIMITED, "the partner's rate limit is exhausted")
                .hint("raise `rate_per_second` if the partner allows it");
            return vec![Outcome::Unavailable { fault, retry_after: Some(Duration::from_secs(1)) }; chunk.len()];
        }
        match self.circuit.admit(Instant::now()) {
            Admission::Wait(pause) => vec![circuit_open_outcome(pause); chunk.len()],
            Admission::Pass => self.attempt(chunk, true).await,
            Admission::Probe => self.attempt(chunk, false).await,
        }
    }

    /// Waits until the rate limit allows `count` deliveries, and returns `false` if that takes longer than `rate_wait`. It
    /// takes at most one burst of tokens, because a stored batch may date from before the rate was lowered.
    async fn wait_for_rate(&self, count: usize) -> bool {
        let Some(rate) = &self.rate else { return true };
        let Some(count) = u32::try_from(count.min(rate.burst())).ok().and_then(NonZeroU32::new) else { return true };
        tokio::time::timeout(self.settings.rate_wait, rate.take(count)).await.unwrap_or(false)
    }

    /// Sends `chunk` to the partner and returns one outcome per delivery, updating the circuit breaker and the failure counts
    /// per partition key. A timeout gives `Unavailable`. `was_healthy` says whether the partner accepted the previous request.
    async fn attempt(&self, chunk: &[Delivery], was_healthy: bool) -> Vec<Outcome> {
        let mut outcomes = match tokio::time::timeout(self.settings.call_timeout, self.target.deliver(chunk)).await {
            Ok(outcomes) => outcomes,
            Err(_) => vec![internal_error_outcome(HUNG, "the delivery target did not return"); chunk.len()],
        };
        if outcomes.len() != chunk.len() {
            // A missing outcome is unknown, so the delivery is retried with the same id.
            outcomes.resize(
                chunk.len(),
                internal_error_outcome(MISCOUNT, "the delivery target returned the wrong number of outcomes"),
            );
        }
        if let Some(fault) = self.track_failures(chunk, &outcomes, was_healthy) {
            outcomes = vec![Outcome::Refused(fault); chunk.len()];
        }
        let failures = outcomes.iter().filter_map(|outcome| match outcome {
            Outcome::Unavailable { fault, retry_after } if fault.code != OUT_OF_TIME => Some((fault, *retry_after)),
            _ => None,
        });
        // Among concurrent failures, use the one with the longest `Retry-After`, or else the first.
        let Some((fault, requested)) = failures.rev().max_by_key(|(_, requested)| *requested) else {
            self.circuit.succeeded();
            return outcomes;
        };
        let has_failed = |outcome: &Outcome| matches!(outcome, Outcome::Unavailable { fault, .. } if fault.code != OUT_OF_TIME);
        let failed = chunk.iter().zip(&outcomes).filter(|(_, outcome)| has_failed(outcome));
        let deliveries = failed.map(|(delivery, _)| delivery.id.clone()).take(MAX_COUNTED_DELIVERIES).collect();
        *self.last_failure.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(FailedAttempt { deliveries, fault: fault.clone() });
        if let Some(requested) = requested.filter(|_| fault.code == BUSY) {
            self.circuit.set_retry_after(Instant::now() + requested);
        }
        let pause = self.circuit.failed(Instant::now(), requested, rand::random());
        tracing::warn!(subscription = %self.subscription, code = %fault.code, pause_ms = pause.as_millis() as u64, "partner unavailable");
        for outcome in &mut outcomes {
            if let Outcome::Unavailable { retry_after, .. } = outcome {
                *retry_after = Some(pause);
            }
        }
        outcomes
    }
}

/// Extends `outcomes` to one entry per delivery in `batch`, after the partner became unavailable partway through. Each
/// remaining delivery gets a copy of `outcome`, that `Unavailable` result. It is rejected instead if its partition key is in
/// `held`, the keys with an earlier rejected delivery.
fn fill_remaining(outcomes: &mut Vec<Outcome>, batch: &[Delivery], held: &HashSet<&PartitionKey>, outcome: &Outcome) {
    for delivery in &batch[outcomes.len()..] {
        let behind = held.contains(&delivery.event.partitionkey);
        outcomes.push(if behind { Outcome::Refused(key_held()) } else { outcome.clone() });
    }
}

fn circuit_open_outcome(pause: Duration) -> Outcome {
    let fault = Fault::new(CIRCUIT_OPEN, "the partner's circuit breaker is open")
        .hint("it closes automatically when the partner responds again");
    Outcome::Unavailable { fault, retry_after: Some(pause) }
}

fn internal_error_outcome(code: Code, message: &str) -> Outcome {
    Outcome::Unavailable {
        fault: Fault::new(code, message).hint("this is a bug in the hub: please report it"),
        retry_after: None,
    }
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;

    use super::*;
    use model::event::{DeliveryId, cloud_event::placeholder_event};

    const HOUR: Duration = Duration::from_secs(3600);

    /// A target that returns the same outcomes for every call.
    struct FixedTarget(Vec<Outcome>);

    #[async_trait]
    impl Target for FixedTarget {
        async fn deliver(&self, _: &[Delivery]) -> Vec<Outcome> {
            self.0.clone()
        }
    }

    fn delivery(name: &str) -> Delivery {
        Delivery::new(DeliveryId::new(name), placeholder_event(name.as_bytes()))
    }

    #[tokio::test]
    async fn longest_retry_after_in_a_batch_wins() {
        let busy = |retry_after| Outcome::Unavailable { fault: Fault::new(CIRCUIT_OPEN, "busy"), retry_after };
        let lane =
            Lane::new("bank".into(), Box::new(FixedTarget(vec![busy(None), busy(Some(HOUR)), busy(None)])), Settings::default());
        assert_eq!(lane.deliver(&["a", "b", "c"].map(delivery)).await, vec![busy(Some(HOUR)); 3]);
    }

    /// A resend must not call a partner that has asked for a pause.
    #[tokio::test]
    async fn second_lane_honours_the_retry_after_of_the_first() {
        let busy = Outcome::Unavailable { fault: Fault::new(BUSY, "busy"), retry_after: Some(HOUR) };
        let lane = Lane::new("bank".into(), Box::new(FixedTarget(vec![busy])), Settings::default());
        let second = lane.second_lane(Box::new(FixedTarget(vec![Outcome::Delivered { receipt: "HTTP 204".to_owned() }])));
        std::assert_matches!(second.deliver(&[delivery("a")]).await[0], Outcome::Delivered { .. });
        lane.deliver(&[delivery("b")]).await;
        let again = second.deliver(&[delivery("a")]).await;
        std::assert_matches!(again[0], Outcome::Unavailable { retry_after: Some(pause), .. } if pause > HOUR / 2, "{again:?}");
    }

    /// During a replay, both lanes together stay within the partner's rate, and the replay cannot use all of it.
    #[tokio::test]
    async fn second_lane_gets_half_of_the_rate() {
        let delivered = vec![Outcome::Delivered { receipt: "HTTP 204".to_owned() }; 2];
        let mut lane = Lane::new("bank".into(), Box::new(FixedTarget(delivered.clone())), Settings::default());
        lane.rate = Some(Rate::new(Quota::per_hour(NonZeroU32::new(4).unwrap())));
        lane.settings.rate_wait = Duration::from_millis(10);
        let second = lane.second_lane(Box::new(FixedTarget(delivered.clone())));
        let waits = |outcome: &Outcome| matches!(outcome, Outcome::Unavailable { fault, .. } if fault.code == RATE_LIMITED);
        let again = second.deliver(&["a", "b", "c", "d"].map(delivery)).await;
        assert_eq!(again.iter().map(waits).collect::<Vec<_>>(), [false, false, true, true]);
        assert_eq!(lane.deliver(&["e", "f"].map(delivery)).await, delivered);
        assert!(waits(&lane.deliver(&[delivery("g")]).await[0]));
    }
}
