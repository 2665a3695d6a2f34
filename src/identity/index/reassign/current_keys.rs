//! Refreshes the person keys in a delivery before it is replayed.
//!
//! A dead letter has the keys from the time it was routed. Its receiver has been notified of later merges and splits, or will
//! be. A key is replaced only if the result is correct in both cases.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use db::{Arg, Error, Store};
use model::event::{ContentHash, Event};

/// Selects a key's current target, and whether the event is still filed under the key: `there`, `left`, or empty if it never
/// was.
const FILED: &str = "SELECT value ->> 0, value ->> 1, \
        COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = value ->> 0), value ->> 0), \
        COALESCE((SELECT CASE WHEN e.records = '' THEN 'left' ELSE 'there' END FROM person_event e \
            WHERE e.person_key = value ->> 0 AND e.event_id = value ->> 1), '') FROM {rows}";
/// Selects the other person of every merge and split of the given keys.
const SELECT_RELATED_KEYS: &str = "SELECT i.other_key FROM identity_event i WHERE i.person_key IN (SELECT value ->> 0 FROM {rows}) \
     UNION SELECT i.person_key FROM identity_event i WHERE i.other_key IN (SELECT value ->> 0 FROM {rows})";
/// Selects the events whose current key was once retired and came back without the event. A receiver that learns of that
/// merge only now would move the event to a namesake, and no split would move it back.
const AT_RISK: &str = "SELECT value ->> 0, value ->> 1 FROM {rows} CROSS JOIN identity_event m \
     WHERE m.other_key = value ->> 2 AND COALESCE(m.kind = 'person.merged', FALSE) AND NOT EXISTS ( \
        SELECT 1 FROM identity_event s CROSS JOIN identity_moved l WHERE s.other_key = m.other_key AND s.person_key = m.person_key \
        AND s.at >= m.at AND l.change = s.id AND l.kind = 'event' AND l.id = value ->> 1)";

/// Replaces the person keys in outgoing events with the current keys. Returns for each event whether it changed.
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

/// Returns the keys under which an event that named `keys` is filed. They differ where a split has moved the event.
///
/// # Errors
/// The database failed.
pub async fn filed_under(store: &Store, event: &str, keys: &[String]) -> Result<Vec<String>, Error> {
    let mut current = BTreeSet::new();
    for row in store.read(FILED, &[Arg::rows(keys.iter().map(|key| (key.as_str(), event)))]).await? {
        let new_owner = if row.str(3) == "left" { owner(store, row.str(0), event).await? } else { None };
        current.insert(new_owner.unwrap_or_else(|| row.text(0)));
    }
    Ok(current.into_iter().collect())
}

/// Returns the strings in an event's record that have the form of a person key. Merge and split events return none, because
/// later changes refer to their keys as they are.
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

/// Returns the current key for each pair of key and event ID whose key has changed.
async fn changed(store: &Store, mentions: BTreeSet<(String, String)>) -> Result<BTreeMap<(String, String), String>, Error> {
    let mut current = BTreeMap::new();
    if mentions.is_empty() {
        return Ok(current);
    }
    for row in store.read(FILED, &[Arg::rows(mentions)]).await? {
        let new_owner = if row.str(3) == "left" { owner(store, row.str(0), row.str(1)).await? } else { None };
        let now = new_owner.unwrap_or_else(|| row.text(2));
        if now != row.str(0) {
            current.insert((row.text(0), row.text(1)), now);
        }
    }
    if !current.is_empty() {
        let mentions = Arg::rows(current.iter().map(|((key, event), now)| (key, event, now)));
        for row in store.read(AT_RISK, &[mentions]).await? {
            current.remove(&(row.text(0), row.text(1)));
        }
    }
    Ok(current)
}

/// Finds the current person of an event that has moved away from `key`.
///
/// Events can only be looked up by key, so it tries all keys reachable through merges and splits. Returns `None` if the event
/// names several of them, because no split lists such an event.
async fn owner(store: &Store, key: &str, event: &str) -> Result<Option<String>, Error> {
    let (mut related, mut new) = (BTreeSet::from([key.to_owned()]), vec![key.to_owned()]);
    while !new.is_empty() {
        let rows = store.read(SELECT_RELATED_KEYS, &[Arg::rows(&new)]).await?;
        new = rows.iter().map(|row| row.text(0)).filter(|key| related.insert(key.clone())).collect();
    }
    let mentions = Arg::rows(related.iter().map(|key| (key.as_str(), event)));
    let rows = store.read(FILED, &[mentions]).await?;
    let mut owners: BTreeSet<String> = rows.iter().filter(|row| row.str(3) == "there").map(|row| row.text(2)).collect();
    Ok(owners.pop_first().filter(|_| owners.is_empty()))
}
