//! Which messages of a batch may leave together: no two versions of one object, and none before an earlier one of its key.

use std::hash::{BuildHasher, Hash};

use rustc_hash::{FxBuildHasher, FxHashMap};

use super::Ordered;
use crate::{Bus, Message};
use base::envelope::Event;

/// Divides a batch so that no round has two versions of one object. Most batches are one round; a round for each message of a key
/// would make a round trip for each record where keys are wide.
#[derive(Debug, Default)]
pub struct Rounds {
    /// Nothing overtakes on this bus: all is one round, and nothing is noted.
    is_atomic: bool,
    /// The last round of each key that is beyond the first.
    keys: FxHashMap<u64, usize>,
    /// The last version of each object, and its round. Hashes do: of two objects with one, the second waits a round for nothing.
    objects: FxHashMap<u64, (u64, usize)>,
}

impl Rounds {
    /// For a batch of about so many objects on this bus.
    pub fn on(bus: &dyn Bus, objects: usize) -> Self {
        let mut rounds = Self { is_atomic: bus.is_atomic(), ..Self::default() };
        if !rounds.is_atomic {
            rounds.objects.reserve(objects);
        }
        rounds
    }

    /// The round of the next event of the batch, and of all copies of it.
    pub fn of(&mut self, event: &Event) -> usize {
        if self.is_atomic {
            return 0;
        }
        let object = FxBuildHasher.hash_one((&event.source, event.dataset_name(), &event.subject));
        // A record that only moves keeps its id, and is news to the fence.
        self.place(&event.partitionkey, &[object], FxBuildHasher.hash_one((&event.id, &event.division)))
    }

    /// The next message of the batch: it keeps its place among those of `key`, and is a new version of each of `objects`.
    pub fn ordered<const N: usize>(&mut self, message: Message, key: impl Hash, objects: [impl Hash; N]) -> Ordered {
        let order = FxBuildHasher.hash_one(key);
        if self.is_atomic {
            return Ordered { message, order, round: 0 };
        }
        let round = self.place(order, &objects.map(|object| FxBuildHasher.hash_one(object)), FxBuildHasher.hash_one(&message.id));
        Ordered { message, order, round }
    }

    fn place(&mut self, key: impl Hash, objects: &[u64], version: u64) -> usize {
        let known = objects.iter().filter_map(|object| self.objects.get(object));
        let mut round = known.map(|(last, round)| round + usize::from(*last != version)).max().unwrap_or_default();
        // While all is one round, keys do not matter.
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

/// The rounds of a batch in their order; none is empty.
pub(super) fn divided(batch: Vec<Ordered>) -> Vec<Vec<Ordered>> {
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
