//! Preserves the order within a partition key while some of its messages are dead-lettered.
//!
//! A dead letter that is parked or being replayed blocks its key, and newer messages of that key are parked behind it. A
//! message that is itself a replay is blocked only by older dead letters.
//!
//! An adapter may give a whole county one key, so queries read only the oldest or newest dead letter, for one key and state
//! at a time in the order of the index `dead_key`. That plan is the cheapest whatever the table statistics say.

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};

use db::{Arg, Error, Store, Tx};

/// The codes of dead letters that are parked only because they are behind another: `router::BEHIND`, `deliver::BEHIND` and
/// `deliver::webhook::KEY_HELD` (a test compares them). They are replayed automatically once the key is unblocked.
pub const FOLLOWERS: [&str; 3] = ["CH-5304", "CH-6502", "CH-6010"];

const STATES: [&str; 6] = ["parked", "rejected", "replaying", "underway", "replayed", "discarded"];

/// Selects the dead letters of a batch's events, and for each key and blocking state the oldest other dead letter.
const OF_BATCH: &str = "SELECT partition_key, id, event_id, occurrence, state, place FROM dead \
     WHERE id IN (SELECT id FROM dead WHERE event_id IN (SELECT value ->> 1 FROM {rows}) \
     AND COALESCE(stage = $2 AND subscription = $3, FALSE) \
     UNION ALL SELECT (SELECT id FROM dead WHERE partition_key = k.name AND stage = $2 AND subscription = $3 AND state = s.name \
     AND event_id NOT IN (SELECT value ->> 1 FROM {rows}) ORDER BY place LIMIT 1) \
     FROM (SELECT DISTINCT value ->> 0 AS name FROM {rows}) AS k \
     CROSS JOIN (SELECT 'parked' AS name UNION ALL SELECT 'replaying' UNION ALL SELECT 'underway') AS s) ORDER BY place";

/// Selects the keys that are blocked by a dead letter outside the batch.
const HELD: &str = "SELECT k.name FROM (SELECT DISTINCT value ->> 0 AS name FROM {rows}) AS k \
     CROSS JOIN (SELECT 'parked' AS name UNION ALL SELECT 'replaying' UNION ALL SELECT 'underway') AS s \
     WHERE (SELECT place FROM dead WHERE partition_key = k.name AND stage = $2 AND subscription = $3 AND state = s.name \
     AND id NOT IN (SELECT value ->> 1 FROM {rows}) ORDER BY place LIMIT 1) IS NOT NULL";

/// Selects the keys whose oldest parked dead letter is only a follower. Deliveries of one record share an ordinal.
const FIRST_PARKED: &str = "SELECT k.name FROM (SELECT DISTINCT value ->> 0 AS name FROM {rows}) AS k \
     WHERE (SELECT code FROM dead WHERE partition_key = k.name AND stage = $2 AND subscription = $3 AND state = 'parked' \
     ORDER BY place, CASE WHEN code IN ($4, $5, $6) THEN 0 ELSE 1 END LIMIT 1) IN ($4, $5, $6)";

const NEWEST: &str = "SELECT MAX((SELECT place FROM dead WHERE partition_key = value ->> 0 AND stage = value ->> 1 \
     AND subscription = value ->> 2 AND state = value ->> 3 ORDER BY place DESC LIMIT 1)) FROM {rows}";

/// The identity, state and order of one dead letter of a partition key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyedDeadLetter {
    pub id: String,
    pub event_id: String,
    pub occurrence: String,
    pub state: String,
    /// The ordinal among the dead letters of its key.
    pub ordinal: i64,
}

impl KeyedDeadLetter {
    /// Returns whether this dead letter blocks newer messages of its key.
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
    /// Loads the dead letters for a batch of `(partition key, event id)` in one query, for one stage and receiver (empty for
    /// the router).
    pub async fn look_up(store: &Store, stage: &str, subscription: &str, batch: &[(&str, &str)]) -> Result<Self, Error> {
        let mut dead_letters = Self::default();
        for row in store.read(OF_BATCH, &[Arg::rows(batch.iter().copied()), stage.into(), subscription.into()]).await? {
            let dead_letter = KeyedDeadLetter {
                id: row.text(1),
                event_id: row.text(2),
                occurrence: row.text(3),
                state: row.text(4),
                ordinal: row.int(5),
            };
            dead_letters.add(row.text(0), dead_letter);
        }
        Ok(dead_letters)
    }

    fn add(&mut self, key: String, dead_letter: KeyedDeadLetter) {
        let dead_letters = self.0.entry(key).or_default();
        dead_letters.blocking.extend(dead_letter.blocks_key().then(|| (dead_letter.ordinal, dead_letter.id.clone())));
        dead_letters.by_event.entry(dead_letter.event_id.clone()).or_default().push(dead_letter);
    }

    /// Returns the dead letters of an event under this key, oldest first.
    pub fn of_event(&self, key: &str, event: &str) -> &[KeyedDeadLetter] {
        self.0.get(key).and_then(|dead_letters| dead_letters.by_event.get(event)).map_or(&[], Vec::as_slice)
    }

    /// Returns whether a message of this key must wait behind a dead letter. `own` is the message's own dead letter, if it is
    /// a replay.
    pub fn is_held(&self, key: &str, own: Option<&KeyedDeadLetter>) -> bool {
        let ordinal = own.map_or(i64::MAX, |own| own.ordinal);
        self.0.get(key).and_then(|dead_letters| dead_letters.blocking.first()).is_some_and(|(oldest, _)| *oldest < ordinal)
    }

    /// Removes a successfully replayed dead letter, so that it no longer blocks its key.
    pub fn mark_replayed(&mut self, key: &str, dead_letter: &KeyedDeadLetter) {
        let Some(dead_letters) = self.0.get_mut(key) else { return };
        dead_letters.blocking.remove(&(dead_letter.ordinal, dead_letter.id.clone()));
        if let Some(others) = dead_letters.by_event.get_mut(&dead_letter.event_id) {
            others.retain(|other| other.id != dead_letter.id);
        }
    }
}

/// Given `(key, dead letter id)` rows, returns the keys that are blocked by a dead letter not among them.
pub async fn held_by_others(tx: &mut Tx, stage: &str, subscription: &str, dead_letters: Arg) -> Result<BTreeSet<String>, Error> {
    let rows = tx.read(HELD, &[dead_letters, stage.into(), subscription.into()]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// Returns the keys whose oldest parked dead letter is a follower, which may now be replayed.
pub async fn with_followers(tx: &mut Tx, stage: &str, subscription: &str, keys: Arg) -> Result<Vec<String>, Error> {
    let args: Vec<Arg> = [keys].into_iter().chain([stage, subscription].into_iter().chain(FOLLOWERS).map(Arg::from)).collect();
    Ok(tx.read(FIRST_PARKED, &args).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns the highest ordinal of these keys' dead letters at the router, or 0 if there are none.
pub async fn newest_routed(store: &Store, keys: &FxHashSet<String>) -> Result<i64, Error> {
    let keys = in_each_state(keys.iter().map(|key| (key.as_str(), "route", "")));
    let rows = store.read(NEWEST, &[keys]).await?;
    Ok(rows.first().map_or(0, |row| row.int(0)))
}

/// Returns the highest ordinal of the dead letters with these `(key, stage, receiver)`, or 0 if there are none.
pub(super) async fn newest(tx: &mut Tx, keys: &[(&str, &str, &str)]) -> Result<i64, Error> {
    Ok(tx.read(NEWEST, &[in_each_state(keys.iter().copied())]).await?.first().map_or(0, |row| row.int(0)))
}

fn in_each_state<'a>(keys: impl Iterator<Item = (&'a str, &'a str, &'a str)>) -> Arg {
    let keys: BTreeSet<_> = keys.collect();
    Arg::rows(keys.into_iter().flat_map(|(key, stage, subscription)| STATES.map(|state| (key, stage, subscription, state))))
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
