//! The router's consume loop for one partition.

use std::{ops::Range, panic::AssertUnwindSafe, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures_util::FutureExt;
use tokio_util::sync::CancellationToken;

use super::{
    Item, ResolveMode, RouteOutcome, Router, check::check, commit::commit, dedup, dispatch, metrics, removed_id_numbers,
    resolve_persons, reused_keys, withdraw,
};
use bus::{Queue, Received, Settle, Tag, batcher::Batcher};
use db::Error;
use errors::Fault;
use identity::index::reassign::late;
use ledger::chain::Chain;
use model::{
    clock,
    event::{
        Disposition,
        cloud_event::{attributes_of, placeholder_event},
    },
};
use poison::{
    BatchTriage, PoisonTracker,
    work::{Handler, RETRY_DELAY, work},
};
use telemetry::{
    export::SpanTiming,
    record,
    stage::{self, Stage, StageSpan},
};
use versions::latest::Packer;

/// Timeout for the first record of a batch.
const WAIT: Duration = Duration::from_millis(500);

pub(super) async fn run(router: Arc<Router>, partition: u16, cancel: CancellationToken) {
    while !cancel.is_cancelled() {
        // Treat a panic like any failure. Messages in flight are redelivered, and attempt counting finds a poison message.
        let ended = AssertUnwindSafe(session(&router, partition, &cancel)).catch_unwind().await;
        if let Err(reason) = ended.unwrap_or_else(|_| Err("a record caused a panic".to_owned())) {
            tracing::warn!(partition, reason, "restarting the router partition");
            record::batch_repeated(Stage::Route);
            clock::pause(RETRY_DELAY, &cancel).await;
        }
    }
}

/// Routes batches from one partition's queue until cancelled. Returns the error text if the setup or the consumer fails.
async fn session(router: &Router, partition: u16, cancel: &CancellationToken) -> Result<(), String> {
    let text = |error: &dyn std::error::Error| error.to_string();
    let chain = Chain::open(&router.store, &format!("router.{partition}"), Arc::clone(&router.keys.ledger))
        .await
        .map_err(|error| text(&error))?;
    let mut tracker = PoisonTracker::open(&router.store, "route", router.probe.as_ref()).await.map_err(|error| text(&error))?;
    let mut session = Session { router, chain: chain.packing(true), packer: Packer::new(partition), cancel };
    let mut consumer = router.bus.consume(&Queue::Records(partition), router.prefetch).await.map_err(|error| text(&error))?;
    while !cancel.is_cancelled() {
        let max = router.store.batch(router.batch);
        let batcher = Batcher { max, enough: max / 2, wait: WAIT, linger: router.linger };
        let batch = batcher.next(consumer.as_mut(), cancel).await.map_err(|error| text(&error))?;
        work(&mut session, &mut tracker, consumer.as_mut(), &batch, cancel).await.map_err(|error| text(&error))?;
    }
    Ok(())
}

/// A partition's state for one consumer connection: its ledger chain and its packer for latest versions.
struct Session<'a> {
    router: &'a Router,
    chain: Chain,
    packer: Packer,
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
        let step = StageSpan::new(Stage::Route).records(part.len());
        let items = step.run(route(self, batch, part.clone(), triage)).await?;
        Ok(settle(&batch[part], &items))
    }

    fn repeats(&self, records: usize, error: &Error) {
        tracing::warn!(records, error = %error, "retrying the batch");
        record::batch_repeated(Stage::Route);
    }
}

/// Routes part of a batch: validates, deduplicates, resolves persons, publishes the copies and commits the outcomes.
async fn route(
    session: &mut Session<'_>,
    batch: &[Received],
    part: Range<usize>,
    triage: &BatchTriage<'_>,
) -> Result<Vec<Item>, Error> {
    let (router, cancel) = (session.router, session.cancel);
    let timing = SpanTiming::begin();
    let mut items: Vec<Item> = Vec::with_capacity(part.len());
    for index in part.clone() {
        let item = match triage.poison_fault(index) {
            Some(fault) => parked_poison_item(&batch[index], fault),
            None => check(&batch[index].body, &router.registry),
        };
        items.push(Item { redelivered: batch[index].redelivered, ..item });
    }
    stage::record_trace_id(items.first().map(|item| &item.event));
    let mut state = dedup::look_up(&router.store, &items).await?;
    dedup::deduplicate(&mut items, &mut state);
    state.warn_if_future_dated(&items);
    drop(state);
    let lookup = late::LookupPoint::now(&router.store).await?;
    resolve_persons::resolve(&mut items, ResolveMode::New, &router.registry, router.index.as_ref(), &router.hash).await?;
    removed_id_numbers::report_removed(router, &items).await?;
    reused_keys::flag(router, &mut items).await?;
    let today = clock::today();
    let mut holdings = withdraw::load_holdings(router, &items, today).await?;
    let messages = dispatch::dispatch(&mut items, router, &mut holdings, today);
    if !dispatch::publish(router.bus.as_ref(), &mut items, &mut holdings.made, messages, cancel).await {
        return Err(Error::Unreachable("stopped before the bus confirmed the deliveries".to_owned()));
    }
    // Withdrawals are committed and counted like records, but have no bus message to acknowledge.
    items.append(&mut holdings.made);
    commit(router, &mut session.chain, &mut session.packer, &mut items, lookup).await?;
    items.truncate(part.len());
    metrics::record_outcomes(&items);
    metrics::export_spans(&items, timing.end());
    triage.clear_attempts(batch, &part).await?;
    Ok(items)
}

/// Returns an item that dead-letters a poison message with `fault`. Reads only the event attributes, because parsing the record
/// may be what crashes.
fn parked_poison_item(received: &Received, fault: &Fault) -> Item {
    let event = attributes_of(&received.body).unwrap_or_else(|| placeholder_event(&received.body));
    Item::new(event, &received.body, RouteOutcome::Parked(fault.clone()))
}

/// Converts outcomes into acks or requeues. This is the only place that does so. Parked and rejected records are already
/// stored by now.
fn settle(batch: &[Received], items: &[Item]) -> Vec<(Tag, Settle)> {
    let verdict = |item: &Item| match item.outcome.disposition() {
        Disposition::Accept | Disposition::Park(_) | Disposition::Reject(_) => Settle::Ack,
        Disposition::Retry => Settle::Requeue,
    };
    batch.iter().zip(items).map(|(received, item)| (received.tag, verdict(item))).collect()
}
