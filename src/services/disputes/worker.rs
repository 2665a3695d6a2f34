//! The background task that advances disputes: it queues them for the owner, detects corrected records, collects receipts and
//! closes them.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::{
    DisputeStore,
    backoff::ReceiptBackoff,
    newer_version::{NewerVersionCheck, check_for_correction, mark_corrected},
    repository::{self, Comparison, Dispute, ReceivedCorrection, Stage},
    storage::entry,
    values,
    versions::{self, Recipient},
    withdraw,
};
use db::Error;
use ledger::Kind;
use model::agreements::Agreements;
use outbox::Outbox;

/// Once a second until cancelled, queues new disputes, detects corrected records, collects partners' receipts and closes
/// finished disputes.
pub fn run(
    outbox: Outbox,
    disputes: DisputeStore,
    agreements: Arc<Agreements>,
    cancel: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut backoff = ReceiptBackoff::default();
        while !cancel.is_cancelled() {
            if let Err(error) = pass(&outbox, &disputes, &agreements, &mut backoff).await {
                tracing::warn!(code = %error.fault().code, "dispute pass failed, retrying");
            }
            disputes.store.wait_for_work(repository::OPEN_DISPUTES, "", &cancel).await;
        }
    })
}

/// Runs one pass over all open disputes: queues new ones, detects corrected records, collects partners' receipts and closes
/// finished ones. Returns the number closed.
///
/// # Errors
/// For at least one dispute, the database failed or another process got there first. Completed work is kept.
pub async fn step(outbox: &Outbox, disputes: &DisputeStore, agreements: &Agreements) -> Result<usize, Error> {
    pass(outbox, disputes, agreements, &mut ReceiptBackoff::default()).await
}

/// Runs one pass over the open disputes like [`step`], but skips those that await receipts and were checked recently. Returns
/// the number closed.
async fn pass(
    outbox: &Outbox,
    disputes: &DisputeStore,
    agreements: &Agreements,
    backoff: &mut ReceiptBackoff,
) -> Result<usize, Error> {
    // A failing dispute must not block the others.
    let mut failed = None;
    for dispute in repository::at_stage(&disputes.store, Stage::Opened).await? {
        failed = queue(disputes, &dispute).await.err().or(failed);
    }
    for dispute in repository::at_stage(&disputes.store, Stage::HasNewVersion).await? {
        failed = check_newer_version(disputes, agreements, &dispute).await.err().or(failed);
    }
    let mut closed = 0;
    let ready = repository::at_stage(&disputes.store, Stage::ReadyToClose).await?;
    let due = backoff.due(repository::at_stage(&disputes.store, Stage::AwaitsReceipts).await?, Instant::now());
    for dispute in ready.into_iter().chain(due) {
        match finish(outbox, disputes, agreements, &dispute).await {
            Ok(done) => closed += usize::from(done),
            Err(error) => failed = Some(error),
        }
    }
    failed.map_or(Ok(closed), Err)
}

async fn check_newer_version(disputes: &DisputeStore, agreements: &Agreements, dispute: &Dispute) -> Result<(), Error> {
    match check_for_correction(disputes, agreements, dispute).await? {
        // The correction may contain a new mistake, so the owner must confirm it.
        NewerVersionCheck::Changed(newer) if Box::pin(values::load(disputes, dispute)).await?.contradicts_proposal() => {
            repository::record_comparison(&disputes.store, &dispute.id, &newer.last, Comparison::NotAsProposed).await
        }
        NewerVersionCheck::Changed(newer) => {
            mark_corrected(disputes, agreements, dispute, &newer, "record", "").await.map(|_| ())
        }
        NewerVersionCheck::Unchanged(newer) => {
            repository::record_comparison(&disputes.store, &dispute.id, &newer.last, Comparison::Unchanged).await
        }
        NewerVersionCheck::Unknown(newer) => {
            repository::record_comparison(&disputes.store, &dispute.id, &newer.last, Comparison::Unknown).await
        }
        NewerVersionCheck::Nothing(last) => {
            repository::record_comparison(&disputes.store, &dispute.id, &last, Comparison::Repeat).await
        }
        NewerVersionCheck::Pending => Ok(()),
    }
}

async fn finish(outbox: &Outbox, disputes: &DisputeStore, agreements: &Agreements, dispute: &Dispute) -> Result<bool, Error> {
    if dispute.outcome == "corrected" {
        withdraw::publish_due(outbox, disputes, agreements, dispute).await?;
        record_receipts(disputes, dispute).await?;
    }
    close(disputes, dispute).await
}

/// Moves a new dispute into the queue of the office whose source system owns the disputed record, and logs that in the ledger.
async fn queue(disputes: &DisputeStore, dispute: &Dispute) -> Result<(), Error> {
    let mut tx = disputes.store.begin().await?;
    if !repository::mark_queued(&mut tx, &dispute.id).await? {
        return Ok(());
    }
    let body = json!({ "dispute": dispute.id, "desk": dispute.system, "due": dispute.due_on });
    disputes.append_to_ledger(&mut tx, &[entry(Kind::Asked, dispute.about(), body)]).await?;
    tx.commit().await
}

/// Marks the partners that have confirmed a dispute's correction or deletion as `received`. A receipt for a record version
/// newer than the correction also counts.
async fn record_receipts(disputes: &DisputeStore, dispute: &Dispute) -> Result<(), Error> {
    let mut open = repository::receivers(&disputes.store, &dispute.id).await?;
    open.retain(|one| one.state == "sent");
    if open.is_empty() {
        return Ok(());
    }
    let versions = versions::with_withdrawals(&disputes.store, &dispute.object_id, None).await?;
    let since = versions.iter().position(|version| version.event_id == dispute.fix_event).unwrap_or(versions.len());
    let corrected =
        |name: &str| versions[since..].iter().filter_map(|version| version.to(name)).map(Recipient::delivery).collect::<Vec<_>>();
    let mut candidates: Vec<(String, String)> = Vec::new();
    for one in &open {
        let mut deliveries = if one.kind == "version" { corrected(&one.subscription) } else { Vec::new() };
        deliveries.push(one.delivery_id.clone());
        candidates.extend(deliveries.into_iter().map(|delivery| (one.subscription.clone(), delivery)));
    }
    let ids: Vec<String> = candidates.iter().map(|(_, delivery)| delivery.clone()).collect();
    // The corrected record may be older than `retention.receipts`, so consult the ledger too.
    let mut receipts = Box::pin(versions::receipts_from_ledger(&disputes.store, &versions, &ids)).await?;
    receipts.extend(versions::receipts(&disputes.store, &ids).await?);
    let mut rows: BTreeMap<&str, ReceivedCorrection> = BTreeMap::new();
    for (name, delivery) in &candidates {
        if let Some((at, receipt)) = receipts.get(delivery) {
            rows.entry(name).or_insert(ReceivedCorrection { subscription: name, delivery, receipt, at: *at });
        }
    }
    if rows.is_empty() {
        return Ok(());
    }
    repository::mark_received(&disputes.store, &dispute.id, &rows.into_values().collect::<Vec<_>>()).await
}

/// Closes an answered dispute and logs that in the ledger, unless a partner has yet to confirm the correction. Returns whether
/// it was closed.
async fn close(disputes: &DisputeStore, dispute: &Dispute) -> Result<bool, Error> {
    let mut tx = disputes.store.begin().await?;
    if !repository::close(&mut tx, &dispute.id).await? {
        return Ok(false);
    }
    let receivers = repository::receivers_in(&mut tx, &dispute.id).await?;
    let to: Vec<Value> = receivers.iter().map(|one| json!([one.subscription, one.kind, one.state, one.delivery_id])).collect();
    let body = json!({ "dispute": dispute.id, "outcome": dispute.outcome, "to": to });
    disputes.append_to_ledger(&mut tx, &[entry(Kind::Closed, dispute.about(), body)]).await?;
    tx.commit().await?;
    Ok(true)
}
