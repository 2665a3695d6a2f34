//! Resends deliveries at a partner's request. It sends the stored encrypted copy, with the same delivery ID and in the
//! original order.

mod resend_queue;

use std::{sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use self::resend_queue::ResendQueue;
use crate::repository::{self, ResendOutcome, ResendRequest};
use control::PauseTarget;
use db::Error;
use dispatcher::{lane::Lane, webhook::KEY_HELD};
use errors::Code;
use ledger::{Entry, Kind, chain::Chain};
use model::event::{Delivery, DeliveryId, Event, Outcome, RawRecord, SubscriptionId};
use runtime::Hub;
use versions::copies::DeliveryTable;

/// Error code: the stored copy of a delivery to resend is missing or damaged.
const LOST: Code = Code::new(6908);

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum `Retry-After` delay that is honoured.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(300);

/// Sends the deliveries that the lane's partner has asked to receive again, until cancelled. Set `needs_new_id` if its
/// deliveries go to a mailbox or into files, which would skip a delivery ID that they already have.
pub fn run(hub: Arc<Hub>, lane: Arc<Lane>, needs_new_id: bool, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(process_resends(hub, lane, needs_new_id, cancel))
}

async fn process_resends(hub: Arc<Hub>, lane: Arc<Lane>, needs_new_id: bool, cancel: CancellationToken) {
    let mut queue = ResendQueue::default();
    while !cancel.is_cancelled() {
        let pause = step(&hub, &lane, needs_new_id, &mut queue).await.unwrap_or_else(|error| {
            tracing::warn!(subscription = %lane.subscription(), code = %error.fault().code, "cannot process resends, will retry");
            POLL_INTERVAL
        });
        if queue.is_empty() {
            hub.store.wait_for_work(repository::OPEN_RESENDS, lane.subscription().as_str(), &cancel).await;
        } else {
            model::clock::pause(pause, &cancel).await;
        }
    }
}

/// Sends one batch of the partner's requested resends and stores their outcomes. Returns the delay before the next batch.
/// `needs_new_id` gives each resend a new delivery ID, which mailboxes and files require.
async fn step(hub: &Hub, lane: &Lane, needs_new_id: bool, queue: &mut ResendQueue) -> Result<Duration, Error> {
    let partner = lane.subscription();
    let first = queue.first(&hub.store, partner.as_str(), lane.batch_size()).await?;
    if first.is_empty() || control::is_paused(&hub.store, PauseTarget::Partner, partner.as_str()).await? {
        return Ok(POLL_INTERVAL);
    }
    let (requested, batch) = prepare_batch(hub, partner, first, needs_new_id).await?;
    if batch.is_empty() {
        return Ok(POLL_INTERVAL);
    }
    let outcomes = lane.deliver(&batch).await;
    lane.count_last_failure(&hub.store).await;
    let (mut pause, mut ended, mut entries, mut settled) = (Duration::ZERO, Vec::new(), Vec::new(), Vec::new());
    for ((requested, delivery), outcome) in requested.iter().zip(&batch).zip(outcomes) {
        let state = match outcome {
            Outcome::Delivered { .. } => ResendOutcome::Sent,
            // It was not attempted, and will be first for its key in the next step.
            Outcome::Refused(fault) if fault.code == KEY_HELD => continue,
            Outcome::Refused(_) => ResendOutcome::Refused,
            Outcome::Unavailable { retry_after, .. } => {
                pause = pause.max(retry_after.unwrap_or(POLL_INTERVAL).min(MAX_RETRY_AFTER));
                continue;
            }
        };
        let body = json!({ "subscription": partner, "delivery": requested.delivery, "purpose": delivery.event.purpose, "resend": requested.id, "state": state.as_str() });
        entries.push(Entry::of(Kind::Replayed, &delivery.event, body));
        ended.push((requested.id.as_str(), state));
        settled.push(delivery.id.as_str());
    }
    if !ended.is_empty() {
        let mut chain = Chain::open(&hub.store, &format!("resend.{partner}"), Arc::clone(&hub.keys.ledger)).await?;
        let mut tx = hub.store.begin().await?;
        chain.append(&mut tx, &entries).await?;
        repository::settle_resends(&mut tx, &ended).await?;
        lane.release(&mut tx, &settled).await?;
        tx.commit().await?;
    }
    Ok(pause)
}

/// Loads the stored copies for the resend requests in `first`, and returns the requests that may be sent and their deliveries,
/// in the same order. A request is marked as lost if its copy is gone, or as refused if no agreement permits it any more.
async fn prepare_batch<'a>(
    hub: &Hub,
    partner: &SubscriptionId,
    first: &'a [ResendRequest],
    needs_new_id: bool,
) -> Result<(Vec<&'a ResendRequest>, Vec<Delivery>), Error> {
    let deliveries: Vec<&str> = first.iter().map(|request| request.delivery.as_str()).collect();
    let copies = DeliveryTable::Sent.read(&hub.store, &hub.keys, &deliveries).await?;
    let (mut requests, mut batch, mut ended) = (Vec::new(), Vec::new(), Vec::new());
    for request in first {
        let ResendRequest { id, delivery } = request;
        let Some(event) = copies.get(delivery).and_then(|bytes| serde_json::from_slice::<Event<RawRecord>>(bytes).ok()) else {
            ended.push((id.as_str(), ResendOutcome::Lost));
            continue;
        };
        let Ok(narrowed) = hub.agreements.permit(partner, &event, model::clock::today()) else {
            ended.push((id.as_str(), ResendOutcome::Refused));
            continue;
        };
        // A mailbox or file target stores each delivery ID only once, so the copy needs a new ID. The event is unchanged.
        let name = if needs_new_id { format!("{delivery}~{id}") } else { delivery.clone() };
        batch.push(Delivery { id: DeliveryId::new(name.as_str()), event: Arc::new(narrowed.map_or(event, Event::into_raw)) });
        requests.push(request);
    }
    let lost = ended.iter().filter(|(_, state)| *state == ResendOutcome::Lost).count();
    if !ended.is_empty() {
        let mut tx = hub.store.begin().await?;
        repository::settle_resends(&mut tx, &ended).await?;
        tx.commit().await?;
    }
    if lost > 0 {
        tracing::error!(subscription = %partner, code = %LOST, deliveries = lost, "cannot resend the requested deliveries: their stored copies are gone");
    }
    Ok((requests, batch))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// During a rollout, an old process with an outdated URL must not mark a delivered resend as refused.
    #[tokio::test]
    async fn a_sent_resend_is_never_marked_as_refused() {
        let dir = tempfile::tempdir().unwrap();
        let store = db::Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO partner_resend (id, partner, delivery_id, state, at) VALUES ('r', 'bank', 'd', 'open', 0)";
        store.write(sql, &[]).await.unwrap();
        for (state, expected) in
            [(ResendOutcome::Refused, "refused"), (ResendOutcome::Sent, "sent"), (ResendOutcome::Refused, "sent")]
        {
            let mut tx = store.begin().await.unwrap();
            repository::settle_resends(&mut tx, &[("r", state)]).await.unwrap();
            tx.commit().await.unwrap();
            assert_eq!(store.read("SELECT state FROM partner_resend", &[]).await.unwrap()[0].str(0), expected);
        }
    }
}
