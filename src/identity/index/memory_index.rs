//! The in-memory candidate index of each router, which finds persons by blocking key and ID number.
//!
//! It is a cache, loaded from a snapshot or built from the statements in the database. After a commit it applies this router's
//! decisions. Before a decision it catches up on those of other processes ([`MemoryIndex::revision`]). Full statements are cached
//! only for recently used persons. The others are reloaded on demand.

mod delta;
mod sections;

use std::{collections::BTreeSet, sync::Arc};

use moka::{policy::EvictionPolicy, sync::Cache};
use rustc_hash::FxHashMap;

use super::{match_context::IndexEntry, person_state::PersonState, sound::PhoneticDigest};
use crate::linkage::{
    Rules,
    blocks::{BlockingIndex, RankedCandidate, Ranking},
    trailing_zeros::PLACEHOLDER_PERSONS,
};
use crate::repository;

pub(super) use delta::Changed;

/// Capacity of the person cache, counted as persons plus statements. About 20 MB when full.
///
/// Eviction is by recency, not frequency: a person's record is followed by a family and a case, and then nothing for a month.
const CACHE_CAPACITY: u64 = 20_000;

/// The in-memory index. Persons are identified by their sequence number in the database.
pub(super) struct MemoryIndex {
    /// The decision counter up to which the index is current. `None` before the first load.
    pub(super) revision: Option<i64>,
    /// The ID of the delta that led to this revision. 0 if the revision was read from the tables.
    pub(super) delta_id: i64,
    pub(super) blocks: BlockingIndex,
    /// The holder of each ID number, by shortened hash.
    holders: FxHashMap<[u8; 12], u32>,
    /// The persons who give or gave a valid ID number that ends in 000, by the number's term.
    zero_numbers: FxHashMap<u64, BTreeSet<u32>>,
    /// A summary of each person, indexed by sequence number.
    summaries: Vec<PersonSummary>,
    /// The number of records with each name hash. Key 0 has the total.
    pub(super) names: FxHashMap<i64, u32>,
    /// The surviving person of each merged person.
    redirects: FxHashMap<u32, u32>,
    states: Cache<u32, Arc<PersonState>>,
    /// Sequence number of the newest person.
    pub(super) last: i64,
}

/// The summary kept for every person, even if their statements are not cached.
#[derive(Clone, Copy, Default)]
struct PersonSummary {
    /// The person holds a strong resident ID number.
    is_numbered: bool,
    /// The person has or had a statement that may turn out to be someone else's.
    has_movable: bool,
    sound: PhoneticDigest,
}

impl MemoryIndex {
    pub(super) fn new(rules: &Rules) -> Self {
        let weight = |_: &u32, state: &Arc<PersonState>| u32::try_from(1 + state.statements.len()).unwrap_or(u32::MAX);
        Self {
            revision: None,
            delta_id: 0,
            blocks: BlockingIndex::new(rules.decide.block),
            holders: FxHashMap::default(),
            zero_numbers: FxHashMap::default(),
            summaries: Vec::new(),
            names: FxHashMap::default(),
            redirects: FxHashMap::default(),
            states: Cache::builder().max_capacity(CACHE_CAPACITY).eviction_policy(EvictionPolicy::lru()).weigher(weight).build(),
            last: 0,
        }
    }

    /// Returns the index position of the person into whom `person` was finally merged, or `person` itself if never merged.
    pub(super) fn root(&self, mut person: u32) -> u32 {
        while let Some(next) = self.redirects.get(&person) {
            person = *next;
        }
        person
    }

    /// Returns the indexed persons who share blocking keys (hashes that find likely matches) with `keys`. Those with more and
    /// rarer shared keys come first. `ranking` is a reusable buffer for the result.
    pub(super) fn rank_candidates<'r>(&self, keys: &[u64], ranking: &'r mut Ranking) -> &'r [RankedCandidate] {
        self.blocks.rank(keys, |person| self.root(person), ranking);
        &ranking.ranked
    }

    /// Returns the index position of the person who holds the resident ID number with this hash, or `None` if nobody does.
    pub(super) fn holder(&self, hash: &str) -> Option<u32> {
        self.holders.get(&short_hash(hash)).map(|person| self.root(*person))
    }

    /// Returns the index positions of the persons whose source records contain or once contained one of `numbers`, which are
    /// hashes of valid ID numbers ending in 000.
    pub(super) fn persons_with_numbers(&self, numbers: impl Iterator<Item = u64>) -> BTreeSet<u32> {
        numbers.filter_map(|number| self.zero_numbers.get(&number)).flatten().map(|person| self.root(*person)).collect()
    }

    /// Returns whether at least [`PLACEHOLDER_PERSONS`] persons have used the same ID number ending in 000, which suggests a
    /// placeholder. `number` is its hash.
    pub(super) fn is_crowded(&self, number: u64) -> bool {
        let mut persons = BTreeSet::new();
        self.zero_numbers
            .get(&number)
            .into_iter()
            .flatten()
            .any(|person| persons.insert(self.root(*person)) && persons.len() == PLACEHOLDER_PERSONS)
    }

    /// Returns every pair of (hash of an ID number ending in 000, index position of a person whose source records have used
    /// it).
    pub(super) fn all_number_persons(&self) -> Vec<(u64, u32)> {
        let mut all = Vec::new();
        for (number, persons) in &self.zero_numbers {
            all.extend(persons.iter().map(|person| (*number, self.root(*person))));
        }
        all
    }

    /// Returns whether the person at this index position holds a valid 18-digit resident ID number and has a name that does not
    /// sound like `sound`. Such a person is ruled out as a match without being loaded.
    pub(super) fn is_stranger(&self, person: u32, sound: PhoneticDigest) -> bool {
        self.summaries.get(person as usize).is_some_and(|summary| summary.is_numbered && summary.sound.differs(sound))
    }

    /// Returns whether no source record can be moved away from the person at this index position. That holds if the person has
    /// a valid 18-digit resident ID number and all their records contain an ID number.
    pub(super) fn is_settled(&self, person: u32) -> bool {
        self.summaries.get(person as usize).is_some_and(|summary| summary.is_numbered && !summary.has_movable)
    }

    fn summary_mut(&mut self, person: u32) -> &mut PersonSummary {
        let index = person as usize;
        if index >= self.summaries.len() {
            self.summaries.resize(index + 1, PersonSummary::default());
        }
        &mut self.summaries[index]
    }

    /// Returns the cached state of the person at this index position, or `None` if it must be loaded from the database.
    pub(super) fn cached_person(&self, person: u32) -> Option<Arc<PersonState>> {
        self.states.get(&person)
    }

    pub(super) fn cache_person(&self, state: &Arc<PersonState>) {
        self.states.insert(seq_index(state.seq), Arc::clone(state));
    }

    /// Updates the index with a person whom another process has changed in the database.
    pub(super) fn update_person(&mut self, state: &Arc<PersonState>) {
        let person = seq_index(state.seq);
        self.redirects.remove(&person);
        state.statements.iter().for_each(|sourced| self.put(&sourced.statement.index_entry, person));
        self.reindex_numbers(state);
        self.last = self.last.max(state.seq);
        self.cache_person(state);
    }

    /// Indexes all ID numbers of a person again, because the person may have lost one.
    fn reindex_numbers(&mut self, state: &PersonState) {
        self.summary_mut(seq_index(state.seq)).is_numbered = false;
        for number in &state.numbers {
            self.set_holder(number, seq_index(state.seq), state.gives_strong(number));
        }
    }

    /// Adds the person at this index position under the blocking keys of a statement, so that similar records find the person
    /// as a candidate.
    pub(super) fn put(&mut self, entry: &IndexEntry, person: u32) {
        entry.keys.iter().for_each(|key| self.blocks.put(*key, person));
        if let Some(number) = entry.zero_number {
            self.zero_numbers.entry(number).or_default().insert(person);
        }
        let summary = self.summary_mut(person);
        summary.sound = summary.sound.and(entry.sound);
        summary.has_movable |= entry.is_movable;
    }

    pub(super) fn set_holder(&mut self, hash: &str, person: u32, is_strong: bool) {
        self.set_short_holder(short_hash(hash), person, is_strong);
    }

    fn set_short_holder(&mut self, hash: [u8; 12], person: u32, is_strong: bool) {
        self.holders.insert(hash, person);
        self.summary_mut(person).is_numbered |= is_strong;
    }

    pub(super) fn release(&mut self, hash: &str) {
        self.holders.remove(&short_hash(hash));
    }

    /// Makes lookups of the person at index position `old` return `new`, into whom they were merged, and evicts `old` from the
    /// cache.
    pub(super) fn redirect(&mut self, old: u32, new: u32) {
        self.redirects.insert(old, new);
        self.states.invalidate(&old);
        self.last = self.last.max(i64::from(old));
    }

    pub(super) fn set_name_count(&mut self, name: &repository::NameCount) {
        self.names.insert(name.hash, u32::try_from(name.records).unwrap_or(u32::MAX));
    }

    /// Returns the number of record versions with a name plus the number of decisions. Its growth measures the work of a
    /// catch-up.
    pub(super) fn changes(&self) -> i64 {
        i64::from(self.names.get(&0).copied().unwrap_or_default()) + self.revision.unwrap_or_default()
    }

    /// Returns whether the index has decisions that the database has lost, as after a restore or a failover to a lagging
    /// standby. The database is then either behind, or has used the index's revision for another batch.
    pub(super) fn has_diverged(&self, head: &repository::Head) -> bool {
        let is_other_batch = self.delta_id != 0 && head.delta_id != 0 && self.delta_id != head.delta_id;
        is_other_batch || self.revision.is_some_and(|applied| applied > head.revision)
    }

    /// Estimates the memory of the index in bytes, without the cache of person states.
    pub(super) fn bytes(&self) -> usize {
        // As in `BlockingIndex::bytes`.
        let table = |entries: usize, size: usize| entries * (size + 1) * 3 / 2;
        let tables = table(self.holders.len() + self.names.len(), 16) + table(self.redirects.len(), 8);
        self.blocks.bytes() + size_of_val(self.summaries.as_slice()) + tables
    }
}

/// Shortens a hex hash to 96 bits, which is enough to be unique among a country's ID numbers.
fn short_hash(hash: &str) -> [u8; 12] {
    let half = hash.get(..32).and_then(|half| u128::from_str_radix(half, 16).ok()).unwrap_or_default();
    half.to_le_bytes().first_chunk().copied().unwrap_or_default()
}

/// Converts a person's sequence number in the database to their position in the in-memory person index. It fits, because there
/// are fewer than four billion persons.
pub(super) fn seq_index(seq: i64) -> u32 {
    u32::try_from(seq).unwrap_or(u32::MAX)
}
