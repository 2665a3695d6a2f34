//! The steps that route one batch of records.

use std::ops::Range;

use async_trait::async_trait;

use super::{
    Item, ResolveMode, RouteOutcome, Router, chains::Chains, check::check, commit::commit, dedup, dispatch, metrics,
    removed_id_numbers, resolve_persons, reused_keys, withdraw,
};
use bus::{Received, Settle, Tag};
use db::Error;
use errors::Fault;
use identity::index::reassign::late;
use model::{
    clock,
    event::{
        Disposition,
        cloud_event::{attributes_of, placeholder_event},
    },
};
use poison::{BatchTriage, work::Handler};
use telemetry::{
    export::SpanTiming,
    record,
    stage::{self, Stage, StageSpan},
};
use versions::latest::Packer;

/// Routes batches from one set of partitions.
pub(crate) struct BatchHandler {
    router: Router,
    chains: Chains,
    packer: Packer,
    /// The partition of each message in the current batch.
    pub partitions: Vec<u16>,
}

impl BatchHandler {
    /// `partition` is any one of the set. No other worker has it, so it identifies this one's stored packs.
    pub fn new(router: Router, partition: u16) -> Self {
        Self { router, chains: Chains::default(), packer: Packer::new(partition), partitions: Vec::new() }
    }
}

#[async_trait]
impl Handler for BatchHandler {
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

/// Routes part of a batch: validates, deduplicates, resolves persons, and commits the copies with the outcomes.
async fn route(
    handler: &mut BatchHandler,
    batch: &[Received],
    part: Range<usize>,
    triage: &BatchTriage<'_>,
) -> Result<Vec<Item>, Error> {
    let router = &handler.router;
    let timing = SpanTiming::begin();
    let mut items: Vec<Item> = Vec::with_capacity(part.len());
    for index in part.clone() {
        let item = match triage.poison_fault(index) {
            Some(fault) => parked_poison_item(&batch[index], fault),
            None => check(&batch[index].body, &router.registry),
        };
        items.push(Item { partition: handler.partitions[index], ..item });
    }
    stage::record_trace_id(items.first().map(|item| &item.event));
    let mut state = dedup::look_up(&router.store, &items).await?;
    dedup::deduplicate(&mut items, &mut state);
    drop(state);
    let lookup = late::LookupPoint::now(&router.store).await?;
    resolve_persons::resolve(&mut items, ResolveMode::New, &router.registry, router.index.as_ref(), &router.hash).await?;
    removed_id_numbers::report_removed(router, &items).await?;
    reused_keys::flag(router, &mut items).await?;
    let today = clock::today();
    let mut holdings = withdraw::load_holdings(router, &items, today).await?;
    let deliveries = dispatch::dispatch(&mut items, router, &mut holdings, today);
    // Withdrawals are committed and counted like records, but have no bus message to acknowledge.
    items.append(&mut holdings.made);
    commit(router, &mut handler.chains, &mut handler.packer, &mut items, &deliveries, lookup).await?;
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
