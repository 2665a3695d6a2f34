//! Finds in the ledger which receivers were sent a person key, and in which events.

use std::collections::{BTreeMap, BTreeSet};

use crate::{index::store_index::IdentityEvent, stewardship::SYSTEM};
use db::{Arg, Error, Store};
use ledger::{Kind, line};
use model::event::{DeliveryId, EventId, SubscriptionId, delivered_id};

/// Selects the events filed under the given keys or under keys that redirect to them, with the records that currently tie
/// each event to that person.
const EVENTS: &str = "WITH names AS (SELECT value ->> 0 AS p, value ->> 0 AS k FROM {rows} \
        UNION SELECT r.new_key, r.old_key FROM {rows} CROSS JOIN person_redirect r WHERE r.new_key = value ->> 0) \
     SELECT e.event_id, n.p, e.records FROM names n CROSS JOIN person_event e WHERE e.person_key = n.k";
/// Selects the events that each split moved. For a split made by an earlier hub version, selects the events that changed the
/// moved records. Selects nothing for a split that is published again under the ID of its note.
const LISTED: &str = "SELECT m.change, m.id, value ->> 2 FROM {rows} CROSS JOIN identity_moved m WHERE m.change = value ->> 0 AND m.kind = 'event' \
     UNION SELECT value ->> 0, h.event_id, value ->> 2 FROM {rows} CROSS JOIN source_record s CROSS JOIN said h WHERE s.person_key = value ->> 1 \
     AND h.reference_id = s.reference_id AND NOT EXISTS (SELECT 1 FROM identity_moved m WHERE m.change = value ->> 0) \
     AND EXISTS (SELECT 1 FROM identity_event e WHERE e.id = value ->> 0)";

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
        let rows = store.read(EVENTS, &[Arg::rows(keys)]).await?;
        let mut holders = Self { by_key: BTreeMap::new(), events: BTreeMap::new() };
        for row in rows.iter().filter(|row| !row.str(2).is_empty()) {
            holders.events.entry(row.text(1)).or_default().insert(row.text(0));
        }
        let splits = outbox
            .iter()
            .filter(|event| event.kind == "person.split")
            .map(|split| (&split.id, &split.other_key, &split.person_key));
        let mut named: Vec<(String, String)> = rows.iter().map(|row| (row.text(0), row.text(1))).collect();
        for row in store.read(LISTED, &[Arg::rows(splits)]).await?.iter().filter(|row| !row.str(1).is_empty()) {
            // By now the event may be filed under a key that redirects to neither person.
            named.push((row.text(1), row.text(2)));
            holders.events.entry(row.text(0)).or_default().insert(row.text(1));
        }
        let ledger_rows = line::with_person_keys(store, named).await?;
        let ends = store.read("SELECT chain, seq FROM stored_ids_until", &[]).await?;
        let stored_ids_until: BTreeMap<&str, i64> = ends.iter().map(|row| (row.str(0), row.int(1))).collect();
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

    /// Returns the given subscriptions that hold the changed key, with the events that each was sent under either key.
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

    /// Returns whether an event belongs to the split-off person: the split moved it, or it was stored later and refers only
    /// to that person.
    pub(super) fn moved_by_split(&self, split: &IdentityEvent, event: &str) -> bool {
        let refers_to = |key: &str| self.events.get(key).is_some_and(|events| events.contains(event));
        refers_to(&split.id) || refers_to(split.other_key.as_str()) && !refers_to(split.person_key.as_str())
    }
}
