//! Sends again what partners asked for: the sealed copy, under the same delivery id.

use std::{sync::Arc, time::Duration};

use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::Hub;
use base::envelope::{Delivery, DeliveryId, Event, Outcome, Target, Written};
use store::{
    Error,
    copies::Kept,
    ledger::{Entry, Kind, chain::Chain},
};

const EVERY: Duration = Duration::from_secs(1);
const STEP: i64 = 64;

/// Runs until cancelled, for one partner. `boxed`: its deliveries go to a mailbox or into files, which know them already.
pub async fn run(hub: Arc<Hub>, partner: String, target: Box<dyn Target>, boxed: bool, cancel: CancellationToken) {
    while !cancel.is_cancelled() {
        if let Err(error) = step(&hub, &partner, target.as_ref(), boxed).await {
            tracing::warn!(subscription = %partner, code = %error.fault().code, "resends are tried again");
        }
        base::clock::pause(EVERY, &cancel).await;
    }
}

async fn step(hub: &Hub, partner: &str, target: &dyn Target, boxed: bool) -> Result<(), Error> {
    let sql = "SELECT r.id, r.delivery_id FROM partner_resend r JOIN partner_sent s ON s.delivery_id = r.delivery_id \
               WHERE r.state = 'open' AND r.partner = $1 \
               AND NOT EXISTS (SELECT 1 FROM control WHERE kind = 'partner' AND name = r.partner AND paused = 1) ORDER BY r.at, s.at, r.id LIMIT $2";
    let rows = hub.store.read(sql, &[partner.into(), STEP.into()]).await?;
    let ids: Vec<&str> = rows.iter().map(|row| row.str(1)).collect();
    let copies = Kept::Sent.read(&hub.store, &hub.keys, &ids).await?;
    let (mut chain, mut failures) = (None, 0);
    for row in &rows {
        let (id, delivery) = (row.text(0), row.text(1));
        let event = copies.get(&delivery).and_then(|bytes| serde_json::from_slice::<Event<Written>>(bytes).ok());
        let Some(event) = event else {
            settle(hub, &id, "lost").await?;
            continue;
        };
        let Ok(less) = hub.agreements.permit(&partner.into(), &event, base::clock::today()) else {
            settle(hub, &id, "refused").await?;
            continue;
        };
        let event = less.map_or(event, Event::written);
        // A mailbox gives a delivery one cursor only, and it is in one file: a copy needs a place of its own. The event inside is the same.
        let name = if boxed { format!("{delivery}~{id}") } else { delivery.clone() };
        let again = Delivery { id: DeliveryId::new(name.as_str()), event: Arc::new(event) };
        let outcome = target.deliver(std::slice::from_ref(&again)).await.pop();
        let state = match outcome {
            Some(Outcome::Delivered { .. }) => "sent",
            Some(Outcome::Refused(_)) => "refused",
            // The partner may fail at this one alone: it must not keep back what was asked for after it.
            Some(Outcome::Unavailable { retry_after: None, .. }) if failures < 2 => {
                failures += 1;
                continue;
            }
            _ => return Ok(()),
        };
        if chain.is_none() {
            chain = Some(Chain::open(&hub.store, &format!("resend.{partner}"), Arc::clone(&hub.keys.ledger)).await?);
        }
        let Some(chain) = chain.as_mut() else { return Ok(()) };
        let mut tx = hub.store.begin().await?;
        let body = json!({ "subscription": partner, "delivery": delivery, "purpose": again.event.purpose, "resend": id, "state": state });
        chain.append(&mut tx, &[Entry::of(Kind::Replayed, &again.event, body)]).await?;
        tx.execute("UPDATE partner_resend SET state = $2 WHERE id = $1", &[id.as_str().into(), state.into()]).await?;
        tx.commit().await?;
        chain.committed();
    }
    Ok(())
}

async fn settle(hub: &Hub, id: &str, state: &str) -> Result<(), Error> {
    hub.store.write("UPDATE partner_resend SET state = $2 WHERE id = $1", &[id.into(), state.into()]).await?;
    Ok(())
}
