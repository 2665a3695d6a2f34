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
use crate::repository::{self, IdentityEvent, RevisedEvent};
use bus::Message;
use db::{Error, Store};
use ledger::line;
use model::event::SubscriptionId;

/// Rebuilds lost notifications of person merges and splits for `subscriptions`, keyed by delivery ID. `events` are the event
/// IDs under which the changes were published. A change that a later merge or split has superseded is skipped.
///
/// A merge that was republished for a concurrently stored record cannot be rebuilt. Its IDs came from a queue entry that is not
/// kept.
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
    let all = repository::events_of_keys(store, keys.into_iter().collect()).await?;
    let is_lost = |change: &IdentityEvent| events.contains(key_change_event(change, Value::Null).id.as_str());
    let mut due = Vec::new();
    for RevisedEvent { event: change, revision } in &all {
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

/// Returns whether a later merge or split in `all` retired or split one of the two person keys of `change`. `revision` is the
/// person index revision of `change`.
///
/// Another change counts as later if its time is equal or later, or its revision is higher. Either is enough, because a clock
/// may be behind and changes from database format 1 have no revision.
fn is_superseded(change: &IdentityEvent, revision: i64, all: &[RevisedEvent]) -> bool {
    let keys = [change.person_key.as_str(), change.other_key.as_str()];
    all.iter().any(|RevisedEvent { event: other, revision: other_revision }| {
        (other.at >= change.at || *other_revision > revision) && other.id != change.id && keys.contains(&old_key(other))
    })
}
