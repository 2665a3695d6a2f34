//! Merges and splits that were lost with their queue.
//!
//! One that goes again comes behind later changes and records. That does no harm while it is still true. Once one of its keys is
//! retired or split it is not: a merge that came after its own undoing would join two citizens at a receiver that had them right.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{
    holders::{KeyHolders, old_key},
    key_change_event, message,
};
use crate::index::store_index::IdentityEvent;
use bus::Message;
use db::{Arg, Error, Store};
use ledger::line;
use model::event::SubscriptionId;

/// All changes that name one of some keys.
const ABOUT: &str = "SELECT id, kind, person_key, other_key, event_id, at, turn FROM identity_event \
     WHERE person_key IN (SELECT value ->> 0 FROM {rows}) \
     UNION SELECT id, kind, person_key, other_key, event_id, at, turn FROM identity_event \
     WHERE other_key IN (SELECT value ->> 0 FROM {rows})";

/// Of the changes that were told as these events, those that are still true: their messages to these subscriptions, by delivery id.
/// A merge that was told once more for a late record is not among them: the note that gave it its ids is not kept.
///
/// # Errors
/// The store failed, or a part of the archive that speaks of these persons cannot be read.
pub async fn again(
    store: &Store,
    events: &BTreeSet<String>,
    subscriptions: &[SubscriptionId],
) -> Result<BTreeMap<String, Message>, Error> {
    let mut keys = BTreeSet::<String>::new();
    for told in line::received(store, events).await? {
        keys.extend(told.body_json()["persons"].as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned));
    }
    let rows = store.read(ABOUT, &[Arg::rows(keys)]).await?;
    let all: Vec<(IdentityEvent, i64)> = rows.iter().map(|row| (IdentityEvent::of(row), row.int(6))).collect();
    let is_lost = |change: &IdentityEvent| events.contains(key_change_event(change, Value::Null).id.as_str());
    let mut due = Vec::new();
    for (change, turn) in &all {
        if is_lost(change) && !is_overtaken(change, *turn, &all) {
            due.push(change.clone());
        }
    }
    let (mut holders, mut messages) = (KeyHolders::of(store, &due).await?, BTreeMap::new());
    for change in &due {
        for (name, sent) in holders.receivers_to_notify(change, subscriptions) {
            let copy = message(change, &name, &sent, &holders);
            messages.insert(copy.id.clone(), copy);
        }
    }
    Ok(messages)
}

/// Whether one of its keys was retired or split since. Changes of one moment count as later than one another. A clock may be
/// behind, and the released version writes no turn: either is enough.
fn is_overtaken(change: &IdentityEvent, turn: i64, all: &[(IdentityEvent, i64)]) -> bool {
    let keys = [change.person_key.as_str(), change.other_key.as_str()];
    all.iter().any(|(other, its_turn)| {
        (other.at >= change.at || *its_turn > turn) && other.id != change.id && keys.contains(&old_key(other))
    })
}
