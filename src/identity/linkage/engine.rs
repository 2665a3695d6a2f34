//! The record linkage engine. It matches records one at a time to an existing person, or creates a new person.

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    blocks::{BlockingIndex, Ranking},
    keys,
    model::Weights,
    people::{People, Person, PersonNo},
    record::Record,
    relink::Moved,
    rules::Rules,
    score::Scorer,
    trailing_zeros,
    value::Kind,
};

pub(super) use super::outcome::{Choice, Verdict};
pub use super::outcome::{LinkResult, MatchMethod, Question, Reason};

/// Minimum number of shared blocking keys for comparing a person who has a different strong ID number. A person with two
/// numbers may have two birth dates, which leaves name, home and phone.
pub const MIN_SHARED_KEYS: u32 = 3;

/// Statistics of the engine's work.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    pub records: u64,
    pub comparisons: u64,
    pub by_number: u64,
    pub by_evidence: u64,
    pub merges: u64,
}

/// The record linkage engine: an in-memory index of persons and the rules for matching records to them.
#[derive(Debug)]
pub struct Engine {
    pub scorer: Scorer,
    pub(super) people: People,
    pub(super) blocks: BlockingIndex,
    /// The holder of each strong ID number.
    pub(super) holders: FxHashMap<u64, PersonNo>,
    /// The persons who give or gave each valid ID number that ends in 000.
    pub(super) zero_number_persons: FxHashMap<u64, BTreeSet<PersonNo>>,
    /// The numbers ending in 000 that at least `PLACEHOLDER_PERSONS` persons give.
    pub crowded: FxHashSet<u64>,
    /// By ID number and claimant: how many of the claimant's records give a number that someone of another name holds.
    pub(super) claims: FxHashMap<(u64, PersonNo), u32>,
    /// Pairs of persons that a reviewer marked as different.
    pub(super) cannot_link: FxHashSet<(PersonNo, PersonNo)>,
    /// Pairs of persons with two valid ID numbers for which a review was already requested.
    pub(super) review_requested: FxHashSet<(PersonNo, PersonNo)>,
    /// IDs of the records that must never be moved automatically.
    pub pinned: FxHashSet<u64>,
    pub questions: Vec<Question>,
    /// Records that moved to another person since the caller last drained this list.
    pub moves: Vec<Moved>,
    pub counts: Counts,
    /// Whether term frequencies are counted as records arrive, instead of beforehand.
    pub counts_terms: bool,
    /// Whether the engine itself settles ID numbers that appear under two names. If not, the caller submits each dispute.
    pub settles_disputes: bool,
    /// Number of persons in the whole index, when only a part of it is loaded.
    pub population: usize,
    keys: Vec<u64>,
    pub(super) ranking: Ranking,
}

impl Engine {
    pub fn new(rules: Rules, weights: Weights) -> Self {
        Self {
            blocks: BlockingIndex::new(rules.decide.block),
            people: People::new(rules.of_kind(Kind::Number)),
            scorer: Scorer::new(rules, weights),
            holders: FxHashMap::default(),
            zero_number_persons: FxHashMap::default(),
            crowded: FxHashSet::default(),
            claims: FxHashMap::default(),
            cannot_link: FxHashSet::default(),
            review_requested: FxHashSet::default(),
            pinned: FxHashSet::default(),
            questions: Vec::new(),
            moves: Vec::new(),
            counts: Counts::default(),
            counts_terms: true,
            settles_disputes: true,
            population: 0,
            keys: Vec::new(),
            ranking: Ranking::default(),
        }
    }

    /// Returns the person into whom `person` was finally merged, or `person` itself if never merged.
    pub fn root(&self, person: PersonNo) -> PersonNo {
        self.people.root(person)
    }

    /// Returns the state of a person.
    pub fn person(&self, person: PersonNo) -> &Person {
        self.people.get(person)
    }

    /// Returns the number of persons ever created, including those merged since.
    pub fn len(&self) -> usize {
        self.people.len()
    }

    pub fn is_empty(&self) -> bool {
        self.people.is_empty()
    }

    /// Returns the minimum match score, in bits, for linking a record to a person automatically. It grows with the logarithm of
    /// the population.
    pub fn threshold(&self) -> f32 {
        let decide = &self.scorer.rules.decide;
        #[allow(clippy::cast_precision_loss, reason = "a logarithm of a count")]
        let growth = (self.people.len().max(self.population) as f32 / decide.population as f32).max(1.0).log2();
        decide.link + growth
    }

    pub(super) fn create(&mut self) -> PersonNo {
        self.people.add(Person::default())
    }

    pub(super) fn absorb(&mut self, record: &Record, person: PersonNo) {
        self.people.change(person, |profile| profile.absorb(record));
        self.track_movable(record, person);
        self.track_zero_number(trailing_zeros::linkable_number(&self.scorer.rules, record), person);
        for key in &self.keys {
            self.blocks.put(*key, person);
        }
    }

    /// Finds the persons who share a blocking key with the record, and stores them in `self.ranking`, most promising first.
    pub(super) fn candidates(&mut self, record: &Record) {
        keys::keys(&self.scorer.rules.keys, record, &mut self.keys);
        self.blocks.rank(&self.keys, |person| self.people.root(person), &mut self.ranking);
        let compared = self.ranking.ranked.iter().take(self.scorer.rules.decide.compare);
        self.people.prefetch(compared.map(|near| near.person));
    }

    /// Returns how often a person was left out of the blocking index because a blocking key already had its maximum number of
    /// persons.
    pub fn overflow(&self) -> u64 {
        self.blocks.overflow
    }

    /// Estimates the memory of the profiles and the blocking index in bytes.
    pub fn bytes(&self) -> usize {
        let loose = |person: &Person| person.movable.iter().map(|record| size_of::<Record>() + record.bytes()).sum::<usize>();
        let profiles: usize = self.people.iter().map(|person| size_of::<Person>() + person.profile.bytes() + loose(person)).sum();
        profiles + self.blocks.bytes() + self.holders.len() * 13 * 3 / 2
    }
}
