//! The delivery loop for one receiver: consume, skip duplicates, deliver in order, and commit the receipts
//! together with the acknowledgements.

use std::{
    ops::Range,
    panic::AssertUnwindSafe,
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use futures_util::{FutureExt, future::BoxFuture};
use tokio_util::sync::CancellationToken;

use super::{
    egress,
    item::{Item, ItemState, open},
    lane::Lane,
    linger::Linger,
    metrics,
};
use bus::{Consumer, Queue, Received, Settle, Tag};
use control::{ControlView, PauseTarget};
use db::{Error, Store};
use ledger::chain::Chain;
use model::{
    agreements::Agreements,
    clock,
    event::{Delivery, Disposition, Outcome, SubscriptionId},
};
use outbox::{Acknowledger, Outbox};
use poison::{
    BatchTriage, PoisonTracker,
    probe::ProbeCommand,
    work::{Handler, RETRY_DELAY, work},
};
use settings::keys::Keys;
use telemetry::{
    export::{self, SpanTiming},
    record,
    stage::{self, Stage},
};

/// The maximum delay between retries, even if `Retry-After` asks for more.
const MAX_PAUSE: Duration = Duration::from_secs(300);

/// How long a batch waits for an unavailable receiver before it is requeued and read again.
const MAX_HOLD: Duration = Duration::from_secs(1500);
/// The shorter wait before requeueing when only deliveries with suspect keys remain, so that other deliveries can proceed.
const MAX_HOLD_SUSPECT: Duration = Duration::from_secs(10);
/// How long to wait for the next member of a stored webhook batch before it is considered lost.
const MEMBER_WAIT: Duration = Duration::from_secs(10);

/// The consumer that delivers one receiver's queue through its lane and writes its ledger chain.
pub struct Worker {
    pub subscription: SubscriptionId,
    pub lane: Lane,
    pub outbox: Outbox,
    pub store: Store,
    pub keys: Keys,
    /// The agreements, checked before each attempt because one may expire while a delivery waits.
    pub agreements: Arc<Agreements>,
    pub probe: Option<ProbeCommand>,
    pub prefetch: u16,
    /// How long a batch waits for more deliveries.
    pub linger: Linger,
    /// The operator's pause requests, which say whether this receiver is paused.
    pub control: ControlView,
}

/// A worker's state for one consumer, with the ledger chain for its receipts.
struct Session<'a> {
    worker: &'a Worker,
    chain: Chain,
    acknowledger: Acknowledger,
    cancel: &'a CancellationToken,
}

#[async_trait]
impl Handler for Session<'_> {
    async fn handle(
        &mut self,
        batch: &[Received],
        part: Range<usize>,
        triage: &BatchTriage<'_>,
    ) -> Result<Vec<(Tag, Settle)>, Error> {
        self.worker.deliver(&mut self.chain, &self.acknowledger, batch, part, triage, self.cancel).await
    }

    fn repeats(&self, _: usize, error: &Error) {
        tracing::warn!(subscription = %self.worker.subscription, %error, "retrying the batch");
        record::batch_repeated(Stage::Deliver);
    }
}

impl Worker {
    /// Delivers the messages in the receiver's queue until cancelled, except while the receiver is paused. Recreates the
    /// consumer after a failure or panic.
    pub fn run(self, cancel: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(self.run_until_cancelled(cancel))
    }

    async fn run_until_cancelled(self, cancel: CancellationToken) {
        metrics::circuit(&self.lane);
        while !cancel.is_cancelled() {
            if self.is_paused() {
                metrics::reset_circuit_gauge(&self.lane);
                clock::pause(RETRY_DELAY, &cancel).await;
                continue;
            }
            let ended = AssertUnwindSafe(self.session(&cancel)).catch_unwind().await;
            if let Err(reason) = ended.unwrap_or_else(|_| Err("a delivery caused a panic".to_owned())) {
                tracing::warn!(subscription = %self.subscription, reason, "restarting the delivery lane");
                record::batch_repeated(Stage::Deliver);
                metrics::reset_circuit_gauge(&self.lane);
                clock::pause(RETRY_DELAY, &cancel).await;
            }
        }
        metrics::reset_circuit_gauge(&self.lane);
    }

    fn is_paused(&self) -> bool {
        self.control.is_paused(PauseTarget::Partner, self.subscription.as_str())
    }

    async fn session(&self, cancel: &CancellationToken) -> Result<(), String> {
        let chain = Chain::open(&self.store, &format!("deliver.{}", self.subscription), Arc::clone(&self.keys.ledger))
            .await
            .map_err(|error| error.to_string())?
            .packing(true);
        let mut tracker =
            PoisonTracker::open(&self.store, "deliver", self.probe.as_ref()).await.map_err(|error| error.to_string())?;
        let mut consumer = self.outbox.consume(&Queue::Deliver(self.subscription.clone()), self.prefetch);
        let mut session = Session { worker: self, chain, acknowledger: consumer.acknowledger(), cancel };
        while !cancel.is_cancelled() && !self.is_paused() {
            let mut batch =
                self.linger.batch(self.lane.batch_size(), &mut consumer, cancel).await.map_err(|error| error.to_string())?;
            self.fetch_missing_members(&mut batch, &mut consumer).await?;
            if work(&mut session, &mut tracker, &mut consumer, &batch, cancel).await.map_err(|error| error.to_string())? {
                tracing::debug!(subscription = %self.subscription, "requeueing deliveries that the receiver has not accepted");
            }
        }
        consumer.close().await;
        Ok(())
    }

    /// Reads more messages from the queue into `batch`, until every stored webhook batch with a delivery in `batch` is
    /// complete. A retry must repeat the same request, but after a restart the consumer may split its deliveries differently. Gives
    /// up at the prefetch limit, or if no message arrives within `MEMBER_WAIT`.
    async fn fetch_missing_members(&self, batch: &mut Vec<Received>, consumer: &mut dyn Consumer) -> Result<(), String> {
        while batch.len() < usize::from(self.prefetch) {
            let ids: Vec<&str> = batch.iter().map(|received| received.id.as_str()).collect();
            let missing = self.lane.missing_members(&ids).await.map_err(|error| error.to_string())?;
            if missing == 0 {
                break;
            }
            let more =
                consumer.next(missing.max(self.lane.batch_size()), MEMBER_WAIT).await.map_err(|error| error.to_string())?;
            if more.is_empty() {
                break;
            }
            batch.extend(more);
        }
        Ok(())
    }

    /// Delivers the messages in the range `part` of `batch`, commits their outcomes, and returns whether to ack or requeue
    /// each. If the receiver is unavailable, it waits and retries in place to preserve order, and requeues only on
    /// cancellation, a pause or a timeout.
    async fn deliver(
        &self,
        chain: &mut Chain,
        acknowledger: &Acknowledger,
        batch: &[Received],
        part: Range<usize>,
        triage: &BatchTriage<'_>,
        cancel: &CancellationToken,
    ) -> Result<Vec<(Tag, Settle)>, Error> {
        let mut items: Vec<Item> =
            part.clone().map(|index| open(batch[index].clone(), triage.poison_fault(index).cloned())).collect();
        self.skip_known(&mut items).await?;
        self.refresh_keys(&mut items).await?;
        let (held_since, mut waited) = (Instant::now(), false);
        loop {
            self.park_expired(&mut items).await?;
            // The receiver may have been paused while this batch was collected or waited. Due deliveries are then requeued.
            let wait = if self.is_paused() { None } else { self.attempt(&mut items).await };
            let timing = SpanTiming::begin();
            self.commit(chain, acknowledger, &items).await?;
            self.trace_receipts(&items, timing.end());
            match wait {
                Some(wait) if !cancel.is_cancelled() && !self.is_paused() && held_since.elapsed() < self.max_hold(&items) => {
                    // Mark committed items, so that the next round does not commit them again.
                    mark_committed(&mut items);
                    if !std::mem::replace(&mut waited, true) {
                        // Clear the attempt counts, since these messages caused no crash. Restarts during the receiver's
                        // outage must not count against them.
                        triage.clear_attempts(batch, &part).await?;
                    }
                    clock::pause(wait, cancel).await;
                }
                _ => break,
            }
        }
        triage.clear_attempts(batch, &part).await?;
        Ok(items.iter().map(|item| (item.received.tag, verdict(item))).collect())
    }

    fn max_hold(&self, items: &[Item]) -> Duration {
        let mut due = items.iter().filter(|item| matches!(item.state, ItemState::Due));
        let all_suspect = due.all(|item| self.lane.is_suspect(&item.delivery.event.partitionkey));
        if all_suspect { MAX_HOLD_SUSPECT } else { MAX_HOLD }
    }

    /// Makes one attempt to send every item that still needs delivery, and updates each item's state. Returns the delay before
    /// the next retry, or `None` if no item needs one.
    async fn attempt(&self, items: &mut [Item]) -> Option<Duration> {
        let due: Vec<usize> = (0..items.len()).filter(|index| matches!(items[*index].state, ItemState::Due)).collect();
        if due.is_empty() {
            return None;
        }
        let deliveries: Vec<Delivery> = due.iter().map(|index| items[*index].delivery.clone()).collect();
        let step = stage::StageSpan::new(Stage::Deliver)
            .subscription(&self.subscription)
            .records(due.len())
            .first(deliveries.first().map(|first| &*first.event));
        let timing = SpanTiming::begin();
        let outcomes = step.run(self.lane.deliver(&deliveries)).await;
        metrics::export_spans(&self.lane, &deliveries, &outcomes, timing.end());
        metrics::record_outcomes(&self.lane, &outcomes);
        self.lane.count_last_failure(&self.store).await;
        let mut wait = None;
        for (index, outcome) in due.into_iter().zip(outcomes) {
            match outcome {
                Outcome::Delivered { receipt } => items[index].state = ItemState::Delivered(receipt),
                Outcome::Refused(fault) => {
                    // With these codes the partner did not reject the delivery. The lane gave up waiting for a response.
                    items[index].is_unconfirmed = egress::OUTCOME_UNKNOWN.contains(&fault.code);
                    items[index].state = ItemState::Parked(fault);
                }
                Outcome::Unavailable { fault, retry_after } => {
                    items[index].was_tried = true;
                    tracing::debug!(subscription = %self.subscription, code = %fault.code, "the receiver is not available");
                    wait = wait.max(Some(retry_after.unwrap_or(RETRY_DELAY).min(MAX_PAUSE)));
                }
            }
        }
        wait
    }

    fn trace_receipts(&self, items: &[Item], timing: SpanTiming) {
        let delivered = items.iter().filter(|item| matches!(item.state, ItemState::Delivered(_)));
        export::receipts(&self.subscription, delivered.map(|item| (&*item.delivery.event, &item.delivery.id)), timing);
    }
}

/// Returns `Requeue` for an item that still needs delivery, and `Ack` for any other, including a dead-lettered item, which is
/// already stored by now. This is the only place that makes that choice.
fn verdict(item: &Item) -> Settle {
    match item.disposition() {
        Disposition::Accept | Disposition::Park(_) | Disposition::Reject(_) => Settle::Ack,
        Disposition::Retry => Settle::Requeue,
    }
}

fn mark_committed(items: &mut [Item]) {
    for item in items.iter_mut().filter(|item| !matches!(item.state, ItemState::Due)) {
        item.state = ItemState::Known;
        item.dead_letter = None;
    }
}
