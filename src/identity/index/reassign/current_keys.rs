//! Refreshes the person keys in a delivery before it is replayed.
//!
//! A dead letter has the keys from the time it was routed. Its receiver has been notified of later merges and splits, or will
//! be. A key is replaced only if the result is correct in both cases.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::repository;
use db::{Error, Store};
use model::event::{ContentHash, Event};

/// Replaces the person identifiers in outgoing events with those that apply after later merges and splits, and recomputes the
/// content hashes. Returns for each event whether it changed.
///
/// # Errors
/// The database failed.
pub async fn refresh_keys(store: &Store, events: &mut [Event]) -> Result<Vec<bool>, Error> {
    let mut mentions = BTreeSet::new();
    for event in events.iter_mut() {
        let id = event.id.as_str().to_owned();
        mentions.extend(keys_of(event).into_iter().map(|key| (key.clone(), id.clone())));
    }
    let current = changed(store, mentions).await?;
    let refresh = |event: &mut Event| {
        let (id, mut is_changed) = (event.id.as_str().to_owned(), false);
        for key in keys_of(event) {
            if let Some(now) = current.get(&(key.clone(), id.clone())) {
                key.clone_from(now);
                is_changed = true;
            }
        }
        if is_changed {
            event.contenthash = ContentHash::of(&event.data.record);
        }
        is_changed
    };
    Ok(events.iter_mut().map(refresh).collect())
}

/// Takes the person keys that `event` originally named, and returns the keys of the persons under whom it is now stored. They
/// differ where a split has moved the event to another person.
///
/// # Errors
/// The database failed.
pub async fn filed_under(store: &Store, event: &str, keys: &[String]) -> Result<Vec<String>, Error> {
    let mut current = BTreeSet::new();
    let mentions: Vec<_> = keys.iter().map(|key| repository::EventKey { key, event }).collect();
    for status in repository::key_statuses(store, &mentions).await? {
        let new_owner = if status.filing == repository::Filing::Moved { owner(store, &status.key, event).await? } else { None };
        current.insert(new_owner.unwrap_or(status.key));
    }
    Ok(current.into_iter().collect())
}

/// Returns mutable references to the strings in an event's payload that look like a person key (a UUID). Returns none for
/// `person.merged` and `person.split` events. Their keys must not be replaced, because later merges and splits refer to them.
fn keys_of(event: &mut Event) -> Vec<&mut String> {
    if matches!(event.kind.as_str(), "person.merged" | "person.split") {
        return Vec::new();
    }
    let mut rest = vec![&mut event.data.record];
    let mut keys = Vec::new();
    while let Some(value) = rest.pop() {
        match value {
            Value::String(text) => keys.extend(text.split('-').map(str::len).eq([8, 4, 4, 4, 12]).then_some(text)),
            Value::Array(values) => rest.extend(values),
            Value::Object(fields) => rest.extend(fields.values_mut()),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
    keys
}

/// Maps each (person key, event ID) in `mentions` to the key that the event should carry after later merges and splits. Omits
/// unchanged keys. Also omits a replacement key that was once merged away and split off without the event, because a receiver
/// could then move the event to a namesake.
async fn changed(store: &Store, mentions: BTreeSet<(String, String)>) -> Result<BTreeMap<(String, String), String>, Error> {
    let mut current = BTreeMap::new();
    if mentions.is_empty() {
        return Ok(current);
    }
    let mentions: Vec<_> = mentions.iter().map(|(key, event)| repository::EventKey { key, event }).collect();
    for repository::KeyStatus { key, event_id, current_key, filing } in repository::key_statuses(store, &mentions).await? {
        let new_owner = if filing == repository::Filing::Moved { owner(store, &key, &event_id).await? } else { None };
        let now = new_owner.unwrap_or(current_key);
        if now != key {
            current.insert((key, event_id), now);
        }
    }
    if !current.is_empty() {
        let replacements: Vec<_> = current
            .iter()
            .map(|((key, event), current_key)| repository::KeyReplacement {
                mention: repository::EventKey { key, event },
                current_key,
            })
            .collect();
        for mention in repository::unsafe_replacements(store, &replacements).await? {
            current.remove(&(mention.key, mention.event_id));
        }
    }
    Ok(current)
}

/// Returns the key of the person who now owns `event`, which a split moved away from person `key`.
///
/// Events can only be looked up by person key, so this tries all keys reachable through merges and splits. Returns `None` if
/// the event names none or several of those persons, because no split lists such an event.
async fn owner(store: &Store, key: &str, event: &str) -> Result<Option<String>, Error> {
    let (mut related, mut new) = (BTreeSet::from([key.to_owned()]), vec![key.to_owned()]);
    while !new.is_empty() {
        let keys = repository::related_keys(store, &new).await?;
        new = keys.into_iter().filter(|key| related.insert(key.clone())).collect();
    }
    let mentions: Vec<_> = related.iter().map(|key| repository::EventKey { key, event }).collect();
    let filed =
        repository::key_statuses(store, &mentions).await?.into_iter().filter(|status| status.filing == repository::Filing::Filed);
    let mut owners: BTreeSet<String> = filed.map(|status| status.current_key).collect();
    Ok(owners.pop_first().filter(|_| owners.is_empty()))
}
