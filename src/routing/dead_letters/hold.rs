//! Preserves the order within a partition key while some of its messages are dead-lettered.
//!
//! A dead letter that is parked or being replayed blocks its key, and newer messages of that key are parked behind it. A
//! message that is itself a replay is blocked only by older dead letters.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use crate::repository;
use db::{Error, Store};

pub use crate::repository::{FOLLOWERS, KeyedDeadLetter, newest_routed};

impl KeyedDeadLetter {
    /// Returns whether this dead letter holds back newer messages with the same partition key, which it does while it is parked
    /// or being replayed.
    pub fn blocks_key(&self) -> bool {
        self.state == "parked" || self.is_underway()
    }

    /// Returns whether the dead letter is being replayed.
    pub fn is_underway(&self) -> bool {
        matches!(self.state.as_str(), "replaying" | "underway")
    }
}

/// The dead letters relevant to a batch: the oldest that block its keys, and those of its own events.
#[derive(Debug, Default)]
pub struct BatchDeadLetters(FxHashMap<String, KeyDeadLetters>);

#[derive(Debug, Default)]
struct KeyDeadLetters {
    by_event: FxHashMap<String, Vec<KeyedDeadLetter>>,
    /// The ordinals and ids of the blocking dead letters.
    blocking: BTreeSet<(i64, String)>,
}

impl BatchDeadLetters {
    /// Loads, in one query, the dead letters needed to process a `batch` of `(partition key, event id)` pairs in order. These
    /// are each event's own dead letters, and the oldest ones that hold back newer messages with those keys. Only the pipeline
    /// `stage` and the receiver `subscription` (empty for the router) are searched.
    pub async fn look_up(store: &Store, stage: &str, subscription: &str, batch: &[(&str, &str)]) -> Result<Self, Error> {
        let mut dead_letters = Self::default();
        for (key, dead_letter) in repository::of_batch(store, stage, subscription, batch).await? {
            dead_letters.add(key, dead_letter);
        }
        Ok(dead_letters)
    }

    fn add(&mut self, key: String, dead_letter: KeyedDeadLetter) {
        let dead_letters = self.0.entry(key).or_default();
        dead_letters.blocking.extend(dead_letter.blocks_key().then(|| (dead_letter.ordinal, dead_letter.id.clone())));
        dead_letters.by_event.entry(dead_letter.event_id.clone()).or_default().push(dead_letter);
    }

    /// Returns the loaded dead letters of the event with id `event` and partition key `key`, oldest first.
    pub fn of_event(&self, key: &str, event: &str) -> &[KeyedDeadLetter] {
        self.0.get(key).and_then(|dead_letters| dead_letters.by_event.get(event)).map_or(&[], Vec::as_slice)
    }

    /// Returns whether a message with partition key `key` must wait behind a dead letter to keep its order. If the message is a
    /// replay, `own` is its dead letter, and only older dead letters block it.
    pub fn is_held(&self, key: &str, own: Option<&KeyedDeadLetter>) -> bool {
        let ordinal = own.map_or(i64::MAX, |own| own.ordinal);
        self.0.get(key).and_then(|dead_letters| dead_letters.blocking.first()).is_some_and(|(oldest, _)| *oldest < ordinal)
    }

    /// Removes a successfully replayed dead letter from this in-memory set, so that it no longer blocks later messages of the
    /// batch with partition key `key`.
    pub fn mark_replayed(&mut self, key: &str, dead_letter: &KeyedDeadLetter) {
        let Some(dead_letters) = self.0.get_mut(key) else { return };
        dead_letters.blocking.remove(&(dead_letter.ordinal, dead_letter.id.clone()));
        if let Some(others) = dead_letters.by_event.get_mut(&dead_letter.event_id) {
            others.retain(|other| other.id != dead_letter.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dead_letters(states: &[(&str, i64)]) -> BatchDeadLetters {
        let dead_letter = |(state, ordinal): &(&str, i64)| KeyedDeadLetter {
            id: format!("l{ordinal}"),
            event_id: format!("e{ordinal}"),
            occurrence: "o".into(),
            state: (*state).to_owned(),
            ordinal: *ordinal,
        };
        let mut batch = BatchDeadLetters::default();
        states.iter().for_each(|state| batch.add("k".to_owned(), dead_letter(state)));
        batch
    }

    #[test]
    fn new_message_waits_behind_any_blocking_dead_letter() {
        for (states, expected) in [
            (vec![("parked", 1)], true),
            (vec![("replaying", 1)], true),
            (vec![("underway", 1)], true),
            (vec![("replayed", 1), ("discarded", 2), ("rejected", 3)], false),
            (vec![], false),
        ] {
            assert_eq!(dead_letters(&states).is_held("k", None), expected, "{states:?}");
            assert!(!dead_letters(&states).is_held("other", None));
        }
    }

    #[test]
    fn replay_waits_only_behind_older_dead_letters() {
        let mut batch = dead_letters(&[("replaying", 1), ("replayed", 2), ("parked", 3)]);
        let is_held = |batch: &BatchDeadLetters, event: &str| batch.is_held("k", batch.of_event("k", event).first());
        assert!(!is_held(&batch, "e1"));
        assert!(is_held(&batch, "e2"));
        let first = batch.of_event("k", "e1")[0].clone();
        batch.mark_replayed("k", &first);
        assert_eq!(batch.of_event("k", "e1"), []);
        assert!(!is_held(&batch, "e2"), "a newer dead letter does not block an older one");
        assert!(!is_held(&batch, "e3"), "a dead letter does not block itself");
        assert!(batch.is_held("k", None));
    }
}
