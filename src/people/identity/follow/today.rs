//! Whom the keys in a delivery mean today. One that was set aside has the keys of its own time, and its receiver has heard of the
//! merges and splits since, or will: it gets a key of today where that ends right in either case.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use base::envelope::{ContentHash, Event};
use store::{Arg, Error, Store};

/// Where a key leads, and whether the event is still filed under it: empty if it never was.
const FILED: &str = "SELECT value ->> 0, value ->> 1, \
        COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = value ->> 0), value ->> 0), \
        COALESCE((SELECT CASE WHEN e.records = '' THEN 'left' ELSE 'there' END FROM person_event e \
            WHERE e.person_key = value ->> 0 AND e.event_id = value ->> 1), '') FROM {rows}";
/// The other sides of all merges and splits of some keys.
const NEXT: &str = "SELECT i.other_key FROM identity_event i WHERE i.person_key IN (SELECT value ->> 0 FROM {rows}) \
     UNION SELECT i.person_key FROM identity_event i WHERE i.other_key IN (SELECT value ->> 0 FROM {rows})";
/// Those whose key of today was retired once, and came back without the event. Should the receiver hear of that merge only now, it
/// would take the event to a namesake, and no split would bring it back.
const AT_RISK: &str = "SELECT value ->> 0, value ->> 1 FROM {rows} CROSS JOIN identity_event m \
     WHERE m.other_key = value ->> 2 AND COALESCE(m.kind = 'person.merged', FALSE) AND NOT EXISTS ( \
        SELECT 1 FROM identity_event s CROSS JOIN identity_moved l WHERE s.other_key = m.other_key AND s.person_key = m.person_key \
        AND s.at >= m.at AND l.change = s.id AND l.kind = 'event' AND l.id = value ->> 1)";

/// Puts the keys of today into events as their receivers get them. Answers for each whether that has changed it.
///
/// # Errors
/// The store failed.
pub async fn renew(store: &Store, events: &mut [Event]) -> Result<Vec<bool>, Error> {
    let mut asked = BTreeSet::new();
    for event in events.iter_mut() {
        let id = event.id.as_str().to_owned();
        asked.extend(keys_of(event).into_iter().map(|key| (key.clone(), id.clone())));
    }
    let today = changed(store, asked).await?;
    let renewed = |event: &mut Event| {
        let (id, mut is_changed) = (event.id.as_str().to_owned(), false);
        for key in keys_of(event) {
            if let Some(now) = today.get(&(key.clone(), id.clone())) {
                key.clone_from(now);
                is_changed = true;
            }
        }
        if is_changed {
            event.contenthash = ContentHash::of(&event.data.record);
        }
        is_changed
    };
    Ok(events.iter_mut().map(renewed).collect())
}

/// Under which keys an event is filed that named these: others, where a split has taken it along.
///
/// # Errors
/// The store failed.
pub async fn filed_under(store: &Store, event: &str, keys: &[String]) -> Result<Vec<String>, Error> {
    let mut today = BTreeSet::new();
    for row in store.read(FILED, &[Arg::rows(keys.iter().map(|key| (key.as_str(), event)))]).await? {
        let gone_to = if row.str(3) == "left" { owner(store, row.str(0), event).await? } else { None };
        today.insert(gone_to.unwrap_or_else(|| row.text(0)));
    }
    Ok(today.into_iter().collect())
}

/// What may be keys of persons, by its form. A merge or split has none: the changes behind it speak of the keys that it has.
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

/// The keys of today by key and event, where they are others.
async fn changed(store: &Store, asked: BTreeSet<(String, String)>) -> Result<BTreeMap<(String, String), String>, Error> {
    let mut today = BTreeMap::new();
    if asked.is_empty() {
        return Ok(today);
    }
    for row in store.read(FILED, &[Arg::rows(asked)]).await? {
        let gone_to = if row.str(3) == "left" { owner(store, row.str(0), row.str(1)).await? } else { None };
        let now = gone_to.unwrap_or_else(|| row.text(2));
        if now != row.str(0) {
            today.insert((row.text(0), row.text(1)), now);
        }
    }
    if !today.is_empty() {
        let asked = Arg::rows(today.iter().map(|((key, event), now)| (key, event, now)));
        for row in store.read(AT_RISK, &[asked]).await? {
            today.remove(&(row.text(0), row.text(1)));
        }
    }
    Ok(today)
}

/// Whose an event is that has left a key. Events are found by their keys only, so all are tried to which changes lead from there.
/// None if it names several of these: no split lists such an event.
async fn owner(store: &Store, key: &str, event: &str) -> Result<Option<String>, Error> {
    let (mut kin, mut new) = (BTreeSet::from([key.to_owned()]), vec![key.to_owned()]);
    while !new.is_empty() {
        let rows = store.read(NEXT, &[Arg::rows(&new)]).await?;
        new = rows.iter().map(|row| row.text(0)).filter(|key| kin.insert(key.clone())).collect();
    }
    let asked = Arg::rows(kin.iter().map(|key| (key.as_str(), event)));
    let rows = store.read(FILED, &[asked]).await?;
    let mut owners: BTreeSet<String> = rows.iter().filter(|row| row.str(3) == "there").map(|row| row.text(2)).collect();
    Ok(owners.pop_first().filter(|_| owners.is_empty()))
}
