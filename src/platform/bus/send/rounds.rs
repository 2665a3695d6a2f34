//! Splits a batch into publishing rounds. A round never has two versions of one object, and no message precedes an earlier
//! one of its key.

use std::hash::{BuildHasher, Hash};

use rustc_hash::{FxBuildHasher, FxHashMap};

use super::Ordered;
use crate::{Bus, Message};
use model::event::Event;

/// Assigns the messages of a batch to publishing rounds, each sent after the previous one is confirmed, so that no round has
/// two versions of one record.
///
/// Most batches need one round. A round for each message of an ordering key would cost a round trip per record when keys are
/// coarse.
#[derive(Debug, Default)]
pub struct Rounds {
    /// The bus stores batches atomically, so everything is in round 0 and nothing is tracked.
    is_atomic: bool,
    /// The latest round of each key that has gone beyond round 0.
    keys: FxHashMap<u64, usize>,
    /// The latest version and round of each object, by hash. A collision only delays a message by one round.
    objects: FxHashMap<u64, (u64, usize)>,
}

impl Rounds {
    /// Creates a tracker that splits one batch for `bus` into rounds. Each round is published after the previous one is
    /// confirmed, so that versions of a record stay in order. `objects` is a capacity hint: the expected number of distinct
    /// records.
    pub fn on(bus: &dyn Bus, objects: usize) -> Self {
        let mut rounds = Self { is_atomic: bus.is_atomic(), ..Self::default() };
        if !rounds.is_atomic {
            rounds.objects.reserve(objects);
        }
        rounds
    }

    /// Assigns `event` and all its delivery copies to a publishing round, and returns the round's number. Rounds are sent one
    /// after another.
    ///
    /// The event goes in a later round than any previous, different version of its record. It never precedes a previous event
    /// with the same partition key. On an atomic bus, the round is always 0.
    pub fn of(&mut self, event: &Event) -> usize {
        if self.is_atomic {
            return 0;
        }
        let object = FxBuildHasher.hash_one((&event.source, event.dataset_name(), &event.subject));
        // Include the division. A record that only changes division keeps its ID, but deduplication treats it as a change.
        self.assign_round(&event.partitionkey, &[object], FxBuildHasher.hash_one((&event.id, &event.division)))
    }

    /// Returns `message` with its ordering key and its publishing round. Rounds are sent one after another.
    ///
    /// The message never overtakes earlier messages with the same `key`. It also waits for the confirms of earlier messages
    /// about `objects`, the records that it changes. On an atomic bus, the round is always 0.
    pub fn ordered<const N: usize>(&mut self, message: Message, key: impl Hash, objects: [impl Hash; N]) -> Ordered {
        let order = FxBuildHasher.hash_one(key);
        if self.is_atomic {
            return Ordered { message, order, round: 0 };
        }
        let round =
            self.assign_round(order, &objects.map(|object| FxBuildHasher.hash_one(object)), FxBuildHasher.hash_one(&message.id));
        Ordered { message, order, round }
    }

    fn assign_round(&mut self, key: impl Hash, objects: &[u64], version: u64) -> usize {
        let previous = objects.iter().filter_map(|object| self.objects.get(object));
        let mut round = previous.map(|(last, round)| round + usize::from(*last != version)).max().unwrap_or_default();
        // Keys need no tracking while everything is in round 0.
        if round > 0 || !self.keys.is_empty() {
            let key = FxBuildHasher.hash_one(key);
            round = round.max(self.keys.get(&key).copied().unwrap_or_default());
            if round > 0 {
                self.keys.insert(key, round);
            }
        }
        for object in objects {
            self.objects.insert(*object, (version, round));
        }
        round
    }
}

/// Groups the messages of a batch by their `round` number, lowest first, and omits empty rounds. Each group is published only
/// after the previous one.
pub(super) fn split_into_rounds(batch: Vec<Ordered>) -> Vec<Vec<Ordered>> {
    let Some(last) = batch.iter().map(|one| one.round).max() else { return Vec::new() };
    if last == 0 {
        return vec![batch];
    }
    let mut rounds: Vec<Vec<Ordered>> = vec![Vec::new(); last + 1];
    for one in batch {
        rounds[one.round].push(one);
    }
    rounds.retain(|round| !round.is_empty());
    rounds
}
