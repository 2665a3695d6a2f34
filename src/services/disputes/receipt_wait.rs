//! Handles the race in which a partner disputes a delivery before the hub has recorded it.
//!
//! A partner can hold a delivery before the lane writes the receipt, or even before the router records the event. Rejecting
//! the dispute as "not delivered" would be wrong, and the partner would not retry.

use std::time::{Duration, Instant};

use super::{DisputeStore, DisputeTarget, NOT_RECEIVED, RECEIPT_PENDING, repository, storage::failed, versions};
use db::Error;
use errors::Fault;
use ledger::repository::{arrival, receipts};
use model::{
    clock,
    event::{DeliveryId, Occurrence, SubscriptionId, object_of},
};

/// How long to wait for a receipt. A webhook that opens a dispute before it responds blocks its own receipt, so it must be
/// told to retry before its call times out.
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(3);
/// Delay before the second lookup. Until the router commits, the database has no trace of a webhook call and no link from an
/// event to its delivery.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(50);
/// Age in milliseconds after which a mailbox row without a receipt is assumed to have an expired receipt, not a pending
/// receipt.
const MAILBOX_RECEIPT_WINDOW_MS: i64 = 3_600_000;

/// Waits until the hub has recorded the disputed delivery to `partner`, then returns the result of `lookup`. Retries once if
/// `lookup` reports `NOT_RECEIVED`.
pub(super) async fn after_receipt_recorded<T, F: Future<Output = Result<T, Fault>>>(
    disputes: &DisputeStore,
    partner: &str,
    target: &DisputeTarget,
    lookup: impl Fn() -> F,
) -> Result<T, Fault> {
    wait(disputes, partner, target).await?;
    match lookup().await {
        Err(fault) if fault.code == NOT_RECEIVED => tokio::time::sleep(RETRY_DELAY).await,
        found => return found,
    }
    wait(disputes, partner, target).await?;
    lookup().await
}

/// Waits until the hub has stored the receipt of the disputed delivery to `partner`. Returns immediately if no receipt is
/// pending, and fails with `RECEIPT_PENDING` after `RECEIPT_TIMEOUT`.
async fn wait(disputes: &DisputeStore, partner: &str, target: &DisputeTarget) -> Result<(), Fault> {
    let Some(reference) = resolve_delivery(disputes, partner, target).await.map_err(failed)? else { return Ok(()) };
    if !is_receipt_pending(disputes, partner, &reference).await.map_err(failed)?
        || is_query(disputes, &reference).await.map_err(failed)?
    {
        return Ok(());
    }
    let began = Instant::now();
    while is_receipt_pending(disputes, partner, &reference).await.map_err(failed)? {
        if began.elapsed() > RECEIPT_TIMEOUT {
            return Err(Fault::new(RECEIPT_PENDING, "the delivery has not been recorded yet")
                .hint("retry the same request in a few seconds"));
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

/// A delivery ID with the prefix of its occurrence ID. The prefix is unknown if the delivery ID is only a hash.
struct DeliveryRef {
    delivery: String,
    prefix: Option<String>,
}

async fn resolve_delivery(disputes: &DisputeStore, partner: &str, target: &DisputeTarget) -> Result<Option<DeliveryRef>, Error> {
    match target {
        DisputeTarget::Delivery(id) => {
            Ok(Some(DeliveryRef { delivery: id.clone(), prefix: DeliveryId::from(id.as_str()).prefix().map(str::to_owned) }))
        }
        DisputeTarget::Record { event: None, .. } => Ok(None),
        DisputeTarget::Record { source, dataschema, subject, event: Some(event) } => {
            let schema = versions::resolve_schema(&disputes.store, source, dataschema, subject, Some(event.as_str())).await?;
            let versions = versions::load_delivered(&disputes.store, &object_of(event, source, &schema, subject), None).await?;
            let to = versions.iter().find(|version| version.event_id == *event).and_then(|version| version.to(partner));
            Ok(to.map(|to| DeliveryRef { delivery: to.delivery(), prefix: Some(to.occurrence.clone()) }))
        }
    }
}

async fn is_receipt_pending(disputes: &DisputeStore, partner: &str, reference: &DeliveryRef) -> Result<bool, Error> {
    let (store, delivery) = (&disputes.store, reference.delivery.as_str());
    if receipts::receipt_subscription(store, delivery).await?.is_some_and(|receiver| receiver == partner) {
        let Some(copy) = versions::copies(disputes, &[delivery.to_owned()]).await?.remove(delivery) else { return Ok(false) };
        return arrival::is_early(store, copy.occurrence.as_str()).await;
    }
    let since = clock::millis() - MAILBOX_RECEIPT_WINDOW_MS;
    Ok(dispatcher::repository::mailbox::was_appended_since(store, partner, delivery, since).await?
        || is_open(disputes, partner, reference).await?)
}

/// Returns whether the delivery is an asset verification query to a bank or agency, which also goes to a mailbox but never gets
/// a receipt. The search uses the indexed send time, which is recorded just before the query enters the mailbox.
async fn is_query(disputes: &DisputeStore, reference: &DeliveryRef) -> Result<bool, Error> {
    let since = clock::millis() - 2 * MAILBOX_RECEIPT_WINDOW_MS;
    verification::repository::queries::was_sent_since(&disputes.store, &reference.delivery, since).await
}

/// Returns whether the delivery `reference` is still queued for the partner or in flight. The search needs `reference.prefix`,
/// the start of the id of the event's publication, and returns `false` without it.
async fn is_open(disputes: &DisputeStore, partner: &str, reference: &DeliveryRef) -> Result<bool, Error> {
    let Some(prefix) = reference.prefix.as_deref() else { return Ok(false) };
    let subscription = SubscriptionId::from(partner);
    let is_disputed = |occurrence: &Occurrence| DeliveryId::derive(occurrence, &subscription).as_str() == reference.delivery;
    repository::any_open_occurrence(&disputes.store, partner, prefix, is_disputed).await
}
