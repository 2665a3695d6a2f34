//! Finds in the ledger which receivers were sent a person key, and in which events.

use std::collections::{BTreeMap, BTreeSet};

use crate::repository;
use crate::{repository::IdentityEvent, stewardship::SYSTEM};
use db::{Error, Store};
use ledger::{Kind, line};
use model::event::{DeliveryId, EventId, SubscriptionId, delivered_id};

/// The events that one receiver was sent under a person key, with the agreement and purpose.
#[derive(Default, Clone)]
pub(super) struct SentEvents {
    pub agreement: String,
    pub purpose: String,
    /// Each event by its stored id, with the ids under which this receiver may have it.
    pub events: BTreeMap<String, BTreeSet<EventId>>,
}

pub(super) type Receivers = BTreeMap<String, SentEvents>;

pub(super) struct KeyHolders {
    by_key: BTreeMap<String, Receivers>,
    /// Event IDs by the person key that they currently refer to, and by the ID of the split that moved them.
    events: BTreeMap<String, BTreeSet<String>>,
}

/// Returns the key whose meaning changed for receivers: the original key of a split, or the retired key of a merge.
pub(super) fn old_key(event: &IdentityEvent) -> &str {
    if event.kind == "person.split" { event.person_key.as_str() } else { event.other_key.as_str() }
}

impl KeyHolders {
    pub(super) async fn of(store: &Store, outbox: &[IdentityEvent]) -> Result<Self, Error> {
        let keys: BTreeSet<&str> = outbox.iter().flat_map(|event| [old_key(event), event.other_key.as_str()]).collect();
        let rows = repository::sent_events(store, keys.into_iter().collect()).await?;
        let mut holders = Self { by_key: BTreeMap::new(), events: BTreeMap::new() };
        for row in rows.iter().filter(|row| !row.marks.is_empty()) {
            holders.events.entry(row.person_key.clone()).or_default().insert(row.event_id.clone());
        }
        let splits: Vec<&IdentityEvent> = outbox.iter().filter(|event| event.kind == "person.split").collect();
        let mut named: Vec<(String, String)> = rows.iter().map(|row| (row.event_id.clone(), row.person_key.clone())).collect();
        for row in repository::split_events(store, &splits).await?.iter().filter(|row| !row.event_id.is_empty()) {
            // By now the event may be filed under a key that redirects to neither person.
            named.push((row.event_id.clone(), row.kept_key.clone()));
            holders.events.entry(row.split_id.clone()).or_default().insert(row.event_id.clone());
        }
        let ledger_rows = line::with_person_keys(store, named).await?;
        let ends = repository::stored_ids_ends(store).await?;
        let stored_ids_until: BTreeMap<&str, i64> = ends.iter().map(|row| (row.chain.as_str(), row.seq)).collect();
        for (key, line) in ledger_rows.into_iter().filter(|(_, line)| line.is(Kind::Received)) {
            let body = line.body_json();
            let occurrence = body["occurrence"].as_str().unwrap_or_default().into();
            let is_from_before = stored_ids_until.get(line.chain.as_str()).is_some_and(|end| line.seq <= *end);
            for to in body["to"].as_array().into_iter().flatten() {
                let text = |index: usize| to[index].as_str().unwrap_or_default().to_owned();
                let sent = holders.by_key.entry(key.clone()).or_default().entry(text(0)).or_default();
                (sent.agreement, sent.purpose) = (text(1), text(2));
                if line.system != SYSTEM {
                    let ids = sent.events.entry(line.event_id.clone()).or_default();
                    ids.insert(delivered_id(&line.event_id, &DeliveryId::derive(&occurrence, &text(0).into())));
                    // An event from before the upgrade has its stored id, unless its copy was lost and made again since.
                    ids.extend(is_from_before.then(|| line.event_id.as_str().into()));
                }
            }
        }
        Ok(holders)
    }

    /// Returns the `subscriptions` to notify of a person merge or split: those that were sent the merge's retired key or the
    /// split's original key. Each comes with the events that it was sent under either of the two keys. Also remembers in memory
    /// that these receivers now know both keys.
    pub(super) fn receivers_to_notify(&mut self, event: &IdentityEvent, subscriptions: &[SubscriptionId]) -> Receivers {
        let mut receivers = self.by_key.get(old_key(event)).cloned().unwrap_or_default();
        receivers.retain(|name, _| subscriptions.iter().any(|existing| existing.as_str() == name));
        // A merge may be undone before it is published. Record that these receivers hold both keys, so that they get the next
        // event too.
        for (name, sent) in &mut receivers {
            for key in [&event.other_key, &event.person_key] {
                let existing = self.by_key.entry(key.as_str().to_owned()).or_default().entry(name.clone()).or_default();
                for (event, ids) in std::mem::take(&mut existing.events) {
                    sent.events.entry(event).or_default().extend(ids);
                }
                existing.clone_from(sent);
            }
        }
        receivers
    }

    /// Returns whether the event with ID `event` belongs to the person whom `split` separated: the split moved it, or it was
    /// stored later and refers only to that person.
    pub(super) fn moved_by_split(&self, split: &IdentityEvent, event: &str) -> bool {
        let refers_to = |key: &str| self.events.get(key).is_some_and(|events| events.contains(event));
        refers_to(&split.id) || refers_to(split.other_key.as_str()) && !refers_to(split.person_key.as_str())
    }
}
