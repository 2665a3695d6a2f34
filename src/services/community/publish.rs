//! Publishes outbox notifications to departments and platforms, each on its own queue and under its own agreement.
//!
//! [`super::outbox`] writes the outbox. This module publishes its rows in order, then updates their state, the
//! reconciliation counts and the ledger in one transaction. Delivery is at-least-once: after a crash, a row is republished
//! with the same delivery ID.
//!
//! Notifications are held while a partner has no active agreement, because renewals are often late and a backfill cannot
//! recreate them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde_json::json;

use super::{
    CommunityServices, SYSTEM,
    outbox::{NotificationPayload, event},
    partners,
    repository::matters::{self, DuePage, Notification, PublishResult},
};
use bus::{
    Bus, Confirm, Message,
    send::{self, Ordered, Rounds},
};
use db::Error;
use ledger::{
    Entry, Kind,
    chain::Chain,
    internal_events::{self, InternalEvent},
};
use model::{agreements::Outgoing, clock};

/// An outbox notification prepared for publishing.
struct PendingNotification {
    id: String,
    partner: String,
    matter: String,
    person: String,
    /// The event filtered by the partner's agreement, or `None` if no agreement allows it.
    copy: Option<Outgoing>,
    /// True if the partner has no active agreement at all, so that the notification must be held.
    is_held: bool,
}

/// Publishes the oldest unsent outbox notifications to departments and citizen-facing platforms, and returns how many were
/// handled. Each is marked as sent, as held (until its partner has an active agreement again), or as void (never to be sent).
pub(super) async fn publish_due(bus: &dyn Bus, services: &CommunityServices) -> Result<usize, Error> {
    let pages = matters::due_notifications(&services.store).await?;
    if pages.is_empty() {
        return Ok(0);
    }
    let mut due: Vec<PendingNotification> = Vec::new();
    for page in pages {
        due.extend(decrypt_page(services, page).await?);
    }
    if due.is_empty() {
        return Err(db::sealed::decryption_error());
    }
    let batch = deliveries(bus, &due);
    // Messages that follow an unconfirmed message to the same partner are also resent with the same IDs, to preserve order.
    let unconfirmed = send::try_once(bus, batch, &[Confirm::Stored]).await;
    let unconfirmed: BTreeSet<String> = unconfirmed.into_iter().map(|one| one.message.id).collect();
    due.retain(|one| one.copy.as_ref().is_none_or(|copy| !unconfirmed.contains(copy.delivery.as_str())));
    if !due.is_empty() {
        record_results(services, &due).await?;
    }
    if !unconfirmed.is_empty() {
        return Err(Error::Unreachable("the message bus did not confirm all partner notifications".to_owned()));
    }
    Ok(due.len())
}

/// Builds the bus messages for outbox notifications, ordered so that a service request's next update is published only after
/// its previous update is confirmed. A broker may reject one message and store the next.
fn deliveries(bus: &dyn Bus, due: &[PendingNotification]) -> Vec<Ordered> {
    let (mut rounds, mut batch) = (Rounds::on(bus, due.len()), Vec::new());
    for one in due {
        let Some(copy) = &one.copy else { continue };
        let message = Message::delivery(&copy.subscription, &copy.delivery, &copy.event);
        batch.push(rounds.ordered(message, &one.partner, [(&one.partner, &one.matter)]));
    }
    batch
}

/// Decrypts one page of a partner's outbox notifications, oldest first, and filters them by its agreement. A notification that
/// cannot be decrypted is skipped, together with later notifications about the same service request.
async fn decrypt_page(services: &CommunityServices, page: DuePage) -> Result<Vec<PendingNotification>, Error> {
    let mut blocked = BTreeSet::<String>::new();
    let decrypt = |Notification { id, matter, partner, encrypted_body }| {
        if blocked.contains(&matter) {
            return Err(db::sealed::decryption_error());
        }
        prepare_notification(services, id, &partner, &encrypted_body).inspect_err(|_| blocked.extend([matter]))
    };
    page.convert(&services.store, decrypt).await
}

fn prepare_notification(
    services: &CommunityServices,
    id: String,
    partner: &str,
    sealed: &str,
) -> Result<PendingNotification, Error> {
    let payload = serde_json::from_slice::<NotificationPayload>(&db::sealed::open(&services.keys, sealed)?);
    let Ok(payload) = payload else {
        return Ok(PendingNotification {
            id,
            partner: partner.to_owned(),
            matter: String::new(),
            person: String::new(),
            copy: None,
            is_held: false,
        });
    };
    let (event, today) = (event(&id, &payload), clock::today());
    let copy = services.agreements.on_request(partner, &event, today);
    let is_held = copy.is_none() && partners::lapsed(&services.agreements, today).any(|slug| slug == partner);
    Ok(PendingNotification { id, partner: partner.to_owned(), matter: payload.matter, person: payload.person, copy, is_held })
}

/// Queues again the outbox notifications that were held because their partner had no active agreement, except for partners that
/// still lack one. If the partner's file is gone, the next pass voids them.
pub(super) async fn release_held(services: &CommunityServices) -> Result<(), Error> {
    let lapsed: BTreeSet<&str> = partners::lapsed(&services.agreements, clock::today()).collect();
    let held = matters::partners_with_held(&services.store).await?;
    for partner in held.iter().filter(|partner| !lapsed.contains(partner.as_str())) {
        matters::release_held(&services.store, partner).await?;
    }
    Ok(())
}

/// Marks outbox notifications as sent, held (until the partner has an active agreement) or void (never to be sent). In the same
/// transaction, adds the sent ones to the reconciliation counts and the ledger. Fails with a conflict if another process has
/// already published any of them.
async fn record_results(services: &CommunityServices, due: &[PendingNotification]) -> Result<(), Error> {
    let mut chain = Chain::open(&services.store, SYSTEM, Arc::clone(&services.keys.ledger)).await?;
    let mut tx = services.store.begin().await?;
    let state = |one: &PendingNotification| match one.copy {
        Some(_) => PublishResult::Sent,
        None if one.is_held => PublishResult::Held,
        None => PublishResult::Void,
    };
    let results: Vec<_> = due.iter().map(|one| (one.id.as_str(), state(one))).collect();
    if !matters::record_published(&mut tx, &results).await? {
        return Err(Error::Conflict("another process has already published the notification".to_owned()));
    }
    // Deduplicate by occurrence, as reconciliation does.
    let sent: BTreeMap<&str, (&Outgoing, &str)> = due
        .iter()
        .filter_map(|one| one.copy.as_ref().map(|copy| (copy.event.occurrence.as_str(), (copy, one.person.as_str()))))
        .collect();
    let events: Vec<InternalEvent<'_>> = sent
        .values()
        .map(|(copy, person)| InternalEvent {
            event: &copy.event,
            receivers: vec![copy.subscription.as_str()],
            persons: vec![*person],
        })
        .collect();
    internal_events::count(&mut tx, &events).await?;
    let entries: Vec<Entry> = sent.values().map(|(copy, person)| entry(copy, person)).collect();
    chain.append(&mut tx, &entries).await?;
    tx.commit().await
}

fn entry(copy: &Outgoing, person: &str) -> Entry {
    let event = &copy.event;
    let body = json!({ "occurrence": event.occurrence, "to": [[copy.subscription, copy.agreement, copy.purpose]], "persons": [person],
        "division": event.division });
    Entry::of(Kind::Received, event, body)
}
