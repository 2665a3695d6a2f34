//! Publishes notifications to departments and platforms, each on its own queue and under its own agreement.
//!
//! [`super::outbox`] stores the notifications unfiltered. This module applies the agreements. It then adds the copies to the
//! hub's outbox, in the transaction that updates their state, the reconciliation counts and the ledger.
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
use ::outbox::Outbox;
use bus::Message;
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
    person: String,
    /// The event filtered by the partner's agreement, or `None` if no agreement allows it.
    copy: Option<Outgoing>,
    /// True if the partner has no active agreement at all, so that the notification must be held.
    is_held: bool,
}

/// Publishes the oldest unsent outbox notifications to departments and citizen-facing platforms, and returns how many were
/// handled. Each is marked as sent, as held (until its partner has an active agreement again), or as void (never to be sent).
pub(super) async fn publish_due(outbox: &Outbox, services: &CommunityServices) -> Result<usize, Error> {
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
    record_results(outbox, services, &due).await?;
    Ok(due.len())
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
        return Ok(PendingNotification { id, person: String::new(), copy: None, is_held: false });
    };
    let (event, today) = (event(&id, &payload), clock::today());
    let copy = services.agreements.on_request(partner, &event, today);
    let is_held = copy.is_none() && partners::lapsed(&services.agreements, today).any(|slug| slug == partner);
    Ok(PendingNotification { id, person: payload.person, copy, is_held })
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
/// transaction, adds the sent ones to the hub's outbox, the reconciliation counts and the ledger. Fails with a conflict if another
/// process has already published any of them.
async fn record_results(outbox: &Outbox, services: &CommunityServices, due: &[PendingNotification]) -> Result<(), Error> {
    let mut chain = Chain::open(&services.store, SYSTEM, Arc::clone(&services.keys.ledger)).await?;
    let copies = due.iter().filter_map(|one| one.copy.as_ref());
    let messages: Vec<Message> = copies.map(|copy| Message::delivery(&copy.subscription, &copy.delivery, &copy.event)).collect();
    let mut tx = services.store.draft();
    outbox.push(&mut tx, &messages).await?;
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
