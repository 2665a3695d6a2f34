//! The blocking index: maps each blocking key to persons, and ranks the candidates for a record.

use smallvec::SmallVec;

use super::table::{EMPTY_ENTRY, SHARDS, Table};

/// Tags of table entries. A value below `PAIR` is a person. From `PAIR` it is an index into `pairs`, and from `LIST` an index
/// into `lists`.
const PAIR: u32 = 2 << 30;
const LIST: u32 = 3 << 30;

/// Keys with more persons than this are used only if no key with fewer persons matches.
const SHORT_LIST: usize = 40;
/// Ranking weight of a key that has one person. Each doubling of its persons subtracts one.
const RAREST: u32 = 7;

/// Persons by blocking key. Each key keeps at most `max_per_key` persons, the oldest ones.
#[derive(Debug, Default)]
pub struct BlockingIndex {
    /// One entry per key. Most keys have one or two persons and need no list.
    entries: Table,
    pairs: Vec<[u32; 2]>,
    lists: Vec<SmallVec<u32, 4>>,
    /// Number of persons in all lists, excluding the first two of each.
    listed: usize,
    max_per_key: usize,
    /// How often a person was left out because a key was full.
    pub overflow: u64,
}

impl BlockingIndex {
    /// The number of shards that the keys are spread over.
    pub const SHARDS: usize = SHARDS;

    pub fn new(max_per_key: usize) -> Self {
        Self { max_per_key, ..Self::default() }
    }

    /// Returns the indexes of the persons stored under a blocking key. Empty if the key is unknown.
    pub fn get(&self, key: u64) -> &[u32] {
        self.persons(self.entries.get(key))
    }

    fn persons<'s>(&'s self, entry: &'s u32) -> &'s [u32] {
        match *entry {
            EMPTY_ENTRY => &[],
            LIST.. => &self.lists[(entry - LIST) as usize],
            PAIR.. => &self.pairs[(entry - PAIR) as usize],
            _ => std::slice::from_ref(entry),
        }
    }

    /// Adds a person under a blocking key, unless already present. A full key keeps only its oldest persons.
    pub fn put(&mut self, key: u64, person: u32) {
        let entry = self.entries.entry(key);
        match *entry {
            EMPTY_ENTRY => *entry = person,
            list @ LIST.. => self.join(list, person),
            pair @ PAIR.. if !self.pairs[(pair - PAIR) as usize].contains(&person) => {
                self.lists.push(SmallVec::from(&self.pairs[(pair - PAIR) as usize]));
                let list = LIST + last(&self.lists);
                *entry = list;
                self.join(list, person);
            }
            first @ ..PAIR if first != person => {
                self.pairs.push([first, person]);
                *entry = PAIR + last(&self.pairs);
            }
            _ => {}
        }
    }

    fn join(&mut self, list: u32, person: u32) {
        let list = &mut self.lists[(list - LIST) as usize];
        if list.contains(&person) {
        } else if list.len() < self.max_per_key {
            list.push(person);
            self.listed += 1;
        } else {
            self.overflow += 1;
            // Keep the oldest persons, so that the result does not depend on insertion order.
            let youngest = list.iter_mut().max().filter(|youngest| **youngest > person);
            youngest.into_iter().for_each(|youngest| *youngest = person);
        }
    }

    /// Fills `ranking` with the persons who share any of `keys`. Those who share more and rarer keys come first, and ties go
    /// to the older person. `root` maps a merged person to the survivor.
    pub fn rank(&self, keys: &[u64], root: impl Fn(u32) -> u32, ranking: &mut Ranking) {
        let Ranking { entries, found, ranked } = ranking;
        found.clear();
        entries.clear();
        self.entries.prefetch(keys);
        entries.extend(keys.iter().map(|key| *self.entries.get(*key)));
        // Prefetch the pairs and lists too, so that their cache misses overlap.
        std::hint::black_box(entries.iter().fold(0, |sum, entry| sum ^ self.persons(entry).first().copied().unwrap_or_default()));
        // Use long lists only as a fallback, because a real match also shares a rare key.
        for max_len in [SHORT_LIST, usize::MAX] {
            for persons in entries.iter().map(|entry| self.persons(entry)).filter(|persons| persons.len() <= max_len) {
                let (first, mut count, mut is_merged) = (found.len(), persons.len(), false);
                found.extend(persons.iter().map(|person| {
                    let root = root(*person);
                    is_merged |= root != *person;
                    u64::from(root) << 32
                }));
                // Two persons who were merged count once.
                if is_merged {
                    found[first..].sort_unstable();
                    count = distinct(found, first);
                }
                let weight = RAREST.saturating_sub(count.max(1).ilog2()).max(1);
                found[first..].iter_mut().for_each(|found| *found |= u64::from(weight));
            }
            if !found.is_empty() {
                break;
            }
        }
        found.sort_unstable();
        ranked.clear();
        for (person, weight) in found.iter().map(|found| ((found >> 32) as u32, *found as u32)) {
            match ranked.last_mut() {
                Some(candidate) if candidate.person == person => {
                    (candidate.shared, candidate.weight) = (candidate.shared + 1, candidate.weight + weight)
                }
                _ => ranked.push(RankedCandidate { person, shared: 1, weight }),
            }
        }
        ranked.sort_unstable_by_key(|candidate| (u64::from(u32::MAX - candidate.weight) << 32) | u64::from(candidate.person));
    }

    /// Iterates over the blocking keys of one shard in ascending order, with their persons.
    pub fn shard(&self, shard: usize) -> impl Iterator<Item = (u64, &[u32])> {
        self.entries.shard(shard).map(|(key, entry)| (key, self.persons(entry)))
    }

    /// Makes room for this many keys in a shard. Call it before adding the keys that [`Self::shard`] returned.
    pub fn reserve(&mut self, shard: usize, keys: usize) {
        self.entries.reserve(shard, keys);
    }

    /// Estimates the memory of the tables in bytes.
    pub fn bytes(&self) -> usize {
        // A long list has about 50% spare capacity.
        size_of_val(self.pairs.as_slice()) + size_of_val(self.lists.as_slice()) + self.listed * 6 + self.entries.bytes()
    }

    /// Iterates over the blocking keys that at least two persons share, yielding the persons of each.
    pub fn lists(&self) -> impl Iterator<Item = &[u32]> {
        self.entries.entries().map(|entry| self.persons(entry)).filter(|persons| persons.len() > 1)
    }
}

/// Returns the index of the last element of a non-empty slice. It fits in the 30 bits of a table entry, because no country
/// needs a billion elements.
fn last<T>(all: &[T]) -> u32 {
    (all.len() - 1) as u32
}

/// Removes duplicates from the sorted tail `found[first..]` and returns its new length.
fn distinct(found: &mut Vec<u64>, first: usize) -> usize {
    let mut last = first;
    for index in first + 1..found.len() {
        if found[index] != found[last] {
            last += 1;
            found[last] = found[index];
        }
    }
    found.truncate(last + 1);
    last + 1 - first
}

/// The ranked candidates for a record, with reusable scratch buffers.
#[derive(Debug, Default)]
pub struct Ranking {
    entries: Vec<u32>,
    found: Vec<u64>,
    pub ranked: Vec<RankedCandidate>,
}

/// A candidate: a person who shares blocking keys with the record.
#[derive(Debug, Clone, Copy)]
pub struct RankedCandidate {
    pub person: u32,
    /// Number of shared keys.
    pub shared: u32,
    /// Sum of the weights of the shared keys. Rarer keys weigh more: a phone number says more than a birth date.
    weight: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_lists_each_person_once_and_keeps_the_oldest_when_full() {
        let mut blocks = BlockingIndex::new(3);
        let steps: [(u32, &[u32]); 5] = [(5, &[5]), (0, &[5, 0]), (7, &[5, 0, 7]), (9, &[5, 0, 7]), (1, &[5, 0, 1])];
        for (person, expected) in steps {
            for key in [1, 2, 1] {
                blocks.put(key, person);
            }
            assert_eq!([1, 2, 3].map(|key| blocks.get(key)), [expected, expected, &[]]);
        }
    }
}
