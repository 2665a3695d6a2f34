//! The in-memory candidate index of each router, which finds persons by blocking key and ID number.
//!
//! It is a cache built from the statements in the database. After a commit it applies this router's decisions. Before a decision
//! it catches up on those of other processes ([`MemoryIndex::revision`]). Full statements are cached only for recently used
//! persons. The others are reloaded on demand.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use moka::{policy::EvictionPolicy, sync::Cache};
use rustc_hash::FxHashMap;

use super::{
    batch::Batch,
    match_context::{IndexEntry, Statement},
    number::Class,
    person_state::PersonState,
    sound::PhoneticDigest,
};
use crate::linkage::{
    PersonNo, Rules,
    blocks::{BlockingIndex, RankedCandidate, Ranking},
    trailing_zeros::PLACEHOLDER_PERSONS,
};

/// Capacity of the person cache, counted as persons plus statements. About 20 MB when full.
///
/// Eviction is by recency, not frequency: a person's record is followed by a family and a case, and then nothing for a month.
const CACHE_CAPACITY: u64 = 20_000;

/// The in-memory index. Persons are identified by their sequence number in the database.
pub(super) struct MemoryIndex {
    /// The decision counter up to which the index is current. `None` before the first load.
    pub(super) revision: Option<i64>,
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
        self.index_statements(person, state.statements.iter().map(|sourced| &*sourced.statement));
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

    /// Adds the person at this index position under the blocking keys of `statements` (the attributes of their source records),
    /// so that similar records find the person as a candidate.
    pub(super) fn index_statements<'s>(&mut self, person: u32, statements: impl Iterator<Item = &'s Statement>) {
        statements.for_each(|statement| self.put(&statement.index_entry, person));
    }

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
        self.holders.insert(short_hash(hash), person);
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

    /// Updates the in-memory index with the links, merges and ID number changes of a committed batch of match decisions.
    /// `revision` is the database's count of identity decisions after the commit.
    pub(super) fn apply_batch(&mut self, batch: &Batch<'_>, rules: &Rules, revision: i64) {
        let at = |person: PersonNo| seq_index(batch.person(person).seq);
        for (person, number, _) in &batch.numbers {
            self.set_holder(&number.hash, at(*person), number.class == Class::Strong);
        }
        batch.transfers.iter().flat_map(|(_, two)| two).for_each(|person| self.reindex_numbers(batch.person(*person)));
        // Evict the persons of updated records, so that their statements are reloaded from the database.
        let mut stale: BTreeSet<u32> = batch.links.iter().filter(|link| link.is_known).map(|link| at(link.person)).collect();
        for moved in &batch.moves {
            self.index_statements(at(moved.to), std::iter::once(&*moved.statement));
            stale.extend([at(moved.from), at(moved.to)]);
        }
        // A statement may have arrived and moved away within the batch. Other routers index it from the moved statements, so
        // do the same.
        for moved in batch.moves_of_stored_persons() {
            self.index_statements(at(moved.from), std::iter::once(&*moved.statement));
        }
        for link in &batch.links {
            self.index_statements(at(link.person), std::iter::once(&*link.statement));
        }
        let mut survivors = BTreeSet::new();
        for (retired, _) in batch.merges.iter().filter(|(retired, _)| !batch.states[*retired as usize].is_new) {
            self.redirect(seq_index(batch.states[*retired as usize].seq), at(*retired));
            if survivors.insert(at(*retired)) {
                self.index_statements(at(*retired), batch.person(*retired).statements.iter().map(|sourced| &*sourced.statement));
            }
        }
        let touched: BTreeMap<u32, &PersonState> =
            batch.touched.iter().map(|person| (at(*person), batch.person(*person))).collect();
        for (person, state) in touched {
            if stale.contains(&person) {
                self.states.invalidate(&person);
            } else {
                let mut state = PersonState { is_new: false, ..state.clone() };
                state.rebuild_profile(rules);
                self.states.insert(person, Arc::new(state));
            }
        }
        for (_, name) in batch.links.iter().filter_map(|link| link.statement.name) {
            *self.names.entry(name).or_default() += 1;
            *self.names.entry(0).or_default() += 1;
        }
        self.last = self.last.max(batch.last);
        self.revision = Some(revision);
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
