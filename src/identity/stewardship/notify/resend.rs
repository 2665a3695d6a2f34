//! Rebuilds merge and split notifications that were lost with their queue.
//!
//! A resent notification arrives after later changes and records, which is harmless while it still holds. It no longer holds once
//! one of its keys is retired or split. A merge that arrived after its own undo would merge two citizens at a receiver that had
//! them right.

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

/// Selects all changes that involve one of the given keys.
const SELECT_CHANGES: &str = "SELECT id, kind, person_key, other_key, event_id, at, turn FROM identity_event \
     WHERE person_key IN (SELECT value ->> 0 FROM {rows}) \
     UNION SELECT id, kind, person_key, other_key, event_id, at, turn FROM identity_event \
     WHERE other_key IN (SELECT value ->> 0 FROM {rows})";

/// Returns the messages to `subscriptions`, by delivery ID, for the changes that were published as `events` and still hold.
///
/// A merge that was republished for a late record is not included, because the note that its IDs came from is not kept.
///
/// # Errors
/// The database failed, or an archive file about these persons cannot be read.
pub async fn lost_notifications(
    store: &Store,
    events: &BTreeSet<String>,
    subscriptions: &[SubscriptionId],
) -> Result<BTreeMap<String, Message>, Error> {
    let mut keys = BTreeSet::<String>::new();
    for row in line::received(store, events).await? {
        keys.extend(row.body_json()["persons"].as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned));
    }
    let rows = store.read(SELECT_CHANGES, &[Arg::rows(keys)]).await?;
    let all: Vec<(IdentityEvent, i64)> = rows.iter().map(|row| (IdentityEvent::of(row), row.int(6))).collect();
    let is_lost = |change: &IdentityEvent| events.contains(key_change_event(change, Value::Null).id.as_str());
    let mut due = Vec::new();
    for (change, revision) in &all {
        if is_lost(change) && !is_superseded(change, *revision, &all) {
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

/// Returns whether one of the change's keys was retired or split since. Changes with the same time supersede each other.
///
/// A later time or a later revision is enough, because a clock may be behind and the released version writes no revision.
fn is_superseded(change: &IdentityEvent, revision: i64, all: &[(IdentityEvent, i64)]) -> bool {
    let keys = [change.person_key.as_str(), change.other_key.as_str()];
    all.iter().any(|(other, other_revision)| {
        (other.at >= change.at || *other_revision > revision) && other.id != change.id && keys.contains(&old_key(other))
    })
}
