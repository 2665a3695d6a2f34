//! Notifies receivers when a person key they were sent is merged or split.
//!
//! A merge or split becomes one delivery for each receiver that is entitled to person keys and was sent a record of the
//! person. The delivery carries the purpose of that record. It enters the outbox in the transaction that marks the change as
//! published.

mod holders;

use std::{collections::BTreeSet, sync::Arc};

use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use time::OffsetDateTime;
use tokio_util::sync::CancellationToken;

use super::SYSTEM;
use crate::index::{IdentityKeys, reassign::late};
use crate::repository::{self, IdentityEvent};
use bus::Message;
use db::{Error, Store, Tx};
use holders::{KeyHolders, Receivers, SentEvents, old_key};
use ledger::{
    Entry, Kind,
    chain::Chain,
    internal_events::{self, InternalEvent},
};
use model::{
    clock,
    event::{ContentHash, DeliveryId, Event, EventId, PartitionKey, SubscriptionId},
};
use outbox::Outbox;
use settings::keys::Keys;

/// The `dataschema` of a merge or split.
pub const SCHEMA: &str = "person-key/v1";
/// Maximum number of merges and splits read in one pass.
const MAX_EVENTS_PER_PASS: i64 = 1_000;

/// Returns the subscriptions that are entitled to person keys.
pub type Entitled = dyn Fn() -> db::Pending<'static, Vec<SubscriptionId>> + Send + Sync;

/// Notifies receivers of person merges and splits until cancelled. `entitled` returns the subscriptions
/// that may receive person identifiers. It is called for each pass, because another process may have newer agreements.
pub fn run(
    outbox: Outbox,
    store: Store,
    keys: Keys,
    entitled: Box<Entitled>,
    cancel: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        while !cancel.is_cancelled() {
            let pass = async {
                if !pending(&store).await? {
                    return Ok(0);
                }
                let subscriptions = entitled().await?;
                publish_pending(&outbox, &store, &keys, &subscriptions).await
            };
            match Box::pin(pass).await {
                Ok(0) => {}
                Ok(count) => tracing::info!(deliveries = count, "notified receivers of changed person keys"),
                Err(error) => tracing::warn!(%error, "cannot publish person key changes yet, will retry"),
            }
            store.wait_for_work(&[repository::PENDING_CHANGE], "", &cancel).await;
        }
    })
}

/// Returns whether a person merge or split is still waiting to be published, or to be applied to events that were stored
/// concurrently.
///
/// # Errors
/// The database failed.
pub async fn pending(store: &Store) -> Result<bool, Error> {
    repository::has_pending_changes(store).await
}

/// Publishes the oldest person merges and splits to those of `subscriptions` that were sent the affected person
/// key. Returns the number of deliveries.
///
/// # Errors
/// The database failed, or another router published the events first.
pub async fn publish_pending(
    outbox: &Outbox,
    store: &Store,
    keys: &Keys,
    subscriptions: &[SubscriptionId],
) -> Result<usize, Error> {
    // A failure to reassign one person's late records must not block the notifications about all other persons.
    let reassigned = late::process_notes(store, &IdentityKeys::of(keys)).await;
    let (changes, redundant) = due(store).await?;
    if changes.is_empty() && redundant.is_empty() {
        return reassigned.map(|()| 0);
    }
    let mut chain = Chain::open(store, "person-index", Arc::clone(&keys.ledger)).await?;
    let mut holders = KeyHolders::of(store, &changes).await?;
    let mut notifications = Vec::new();
    for event in changes {
        let receivers = holders.receivers_to_notify(&event, subscriptions);
        notifications.push((event, receivers));
    }
    let mut tx = store.draft();
    outbox.push(&mut tx, &deliveries(&notifications, &holders)).await?;
    mark_published(tx, &mut chain, &notifications, &redundant).await?;
    reassigned.map(|()| notifications.iter().map(|(_, receivers)| receivers.len()).sum())
}

/// Builds one message per merge or split and receiver, in order.
fn deliveries(notifications: &[(IdentityEvent, Receivers)], holders: &KeyHolders) -> Vec<Message> {
    let mut messages = Vec::new();
    for (event, receivers) in notifications {
        messages.extend(receivers.iter().map(|(name, sent)| message(event, name, sent, holders)));
    }
    messages
}

/// Returns the merges and splits to publish or republish next, oldest first. Also returns the IDs of queued republications that
/// are unnecessary, because the original is published in this pass.
async fn due(store: &Store) -> Result<(Vec<IdentityEvent>, Vec<String>), Error> {
    let mut late = repository::republications(store, MAX_EVENTS_PER_PASS).await?;
    let mut changes = repository::unpublished_events(store, MAX_EVENTS_PER_PASS).await?;
    if !late.is_empty() {
        // Another router may have published a merge between the two queries. Read the notes again, or its note would look
        // like another event to publish.
        let still = repository::republications(store, MAX_EVENTS_PER_PASS).await?;
        let still: BTreeSet<&str> = still.iter().map(|row| row.event.id.as_str()).collect();
        late.retain(|row| still.contains(row.event.id.as_str()));
    }
    let known_until = changes.get(MAX_EVENTS_PER_PASS as usize - 1).map_or(i64::MAX, |last| last.at - 1);
    let first: BTreeSet<&str> = changes.iter().map(|event| event.id.as_str()).collect();
    let (redundant, republish): (Vec<_>, Vec<_>) = late.into_iter().partition(|row| first.contains(row.change.as_str()));
    let redundant = redundant.into_iter().map(|row| row.event.id).collect();
    changes.extend(republish.into_iter().map(|row| row.event).filter(|event| event.at <= known_until));
    changes.sort_by_key(|event| event.at);
    Ok((changes, redundant))
}

fn moment(at: i64) -> OffsetDateTime {
    clock::in_china(OffsetDateTime::from_unix_timestamp_nanos(i128::from(at) * 1_000_000).unwrap_or(OffsetDateTime::UNIX_EPOCH))
}

/// Builds the JSON payload that notifies one receiver of a person merge or split. For a split, it lists only the moved events
/// that this receiver was sent.
fn record(event: &IdentityEvent, sent: &SentEvents, holders: &KeyHolders) -> Value {
    match event.kind.as_str() {
        "person.split" => {
            let events: Vec<&String> = sent.events.keys().filter(|id| holders.moved_by_split(event, id)).collect();
            json!({"person_key": event.person_key, "split_key": event.other_key, "events": events})
        }
        _ => json!({"person_key": event.person_key, "retired_key": event.other_key}),
    }
}

fn message(event: &IdentityEvent, receiver: &str, sent: &SentEvents, holders: &KeyHolders) -> Message {
    let subscription = SubscriptionId::new(receiver);
    let notification = key_change_event(event, record(event, sent, holders));
    let delivery = DeliveryId::derive(&notification.occurrence, &subscription);
    let moved = sent.events.iter().filter(|(id, _)| event.kind == "person.split" && holders.moved_by_split(event, id));
    let copy = Event {
        uniqueid: true,
        splitids: moved.flat_map(|(_, delivered)| delivered).cloned().collect(),
        purpose: Some(sent.purpose.clone()),
        deliveryid: Some(delivery.clone()),
        subscription: Some(subscription.clone()),
        ..notification
    };
    Message::delivery(&subscription, &delivery, &copy)
}

/// Builds the CloudEvent for a person merge or split, with `record` as its payload. The event's IDs are the same for every
/// receiver.
fn key_change_event(event: &IdentityEvent, record: Value) -> Event {
    let id = EventId::derive(&SYSTEM.into(), "person", &event.id, &ContentHash::of(&Value::Null), event.at);
    Event {
        kind: event.kind.clone(),
        subject: old_key(event).to_owned(),
        time: clock::rfc3339(moment(event.at)),
        dataschema: SCHEMA.to_owned(),
        sequence: event.at,
        partitionkey: PartitionKey::new(event.person_key.as_str()),
        bookdate: clock::iso_date(moment(event.at).date()),
        ..Event::new(SYSTEM, id, "person", record)
    }
}

/// Marks merges and splits as published, updates the reconciliation counts and the audit log, and commits `tx`.
/// `redundant` lists queued republications that needed no message. Fails if another router published them first.
async fn mark_published(
    mut tx: Tx,
    chain: &mut Chain,
    notifications: &[(IdentityEvent, Receivers)],
    redundant: &[String],
) -> Result<(), Error> {
    let ids: db::Rows = notifications.iter().map(|(event, _)| &event.id).collect();
    let marked =
        repository::mark_events_published(&mut tx, ids.clone()).await? + repository::mark_notes_published(&mut tx, ids).await?;
    if marked < notifications.len() as u64 {
        return Err(Error::Conflict("another router published the events first".to_owned()));
    }
    repository::mark_notes_published(&mut tx, redundant.iter().collect()).await?;
    count(&mut tx, notifications).await?;
    let entries: Vec<Entry> = notifications
        .iter()
        .filter(|(_, receivers)| !receivers.is_empty())
        .map(|(event, receivers)| entry(event, receivers))
        .collect();
    chain.append(&mut tx, &entries).await?;
    tx.commit().await?;
    chain.committed();
    Ok(())
}

async fn count(tx: &mut Tx, notifications: &[(IdentityEvent, Receivers)]) -> Result<(), Error> {
    let notified: Vec<(Event, &Receivers, &IdentityEvent)> = notifications
        .iter()
        .filter(|(_, receivers)| !receivers.is_empty())
        .map(|(event, receivers)| (key_change_event(event, Value::Null), receivers, event))
        .collect();
    // A notified receiver now has the new key too, and must be notified when that key changes.
    let notifications: Vec<InternalEvent<'_>> = notified
        .iter()
        .map(|(notification, receivers, event)| InternalEvent {
            event: notification,
            receivers: receivers.keys().map(String::as_str).collect(),
            persons: vec![event.person_key.as_str(), event.other_key.as_str()],
        })
        .collect();
    internal_events::count(tx, &notifications).await
}

fn entry(event: &IdentityEvent, receivers: &Receivers) -> Entry {
    let to: Vec<Value> = receivers.iter().map(|(name, sent)| json!([name, sent.agreement, sent.purpose])).collect();
    let notification = key_change_event(event, Value::Null);
    let persons = [&event.person_key, &event.other_key];
    let body = json!({"occurrence": notification.occurrence, "to": to, "persons": persons, "change": event.kind});
    Entry::of(Kind::Received, &notification, body)
}
