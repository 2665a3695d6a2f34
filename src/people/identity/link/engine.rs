//! The linking engine: one record after the other finds its person, or becomes a new one.

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    back::Moved,
    blocks::{Blocks, Ranking},
    keys,
    model::Weights,
    people::{People, Person, PersonNo},
    record::Record,
    rules::Rules,
    score::Judge,
    value::Kind,
    zeros,
};

pub(super) use super::outcome::{Choice, Verdict};
pub use super::outcome::{Linked, Question, Reason, Way};

/// Persons with another strong number are compared when they share so many keys: who has two numbers may have two birthdays by them,
/// and then name, home and telephone are left.
pub const NEAR_ENOUGH: u32 = 3;

/// What the engine did.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    pub records: u64,
    pub comparisons: u64,
    pub by_number: u64,
    pub by_evidence: u64,
    pub merges: u64,
}

/// The index in memory, and the rules by which it grows.
#[derive(Debug)]
pub struct Engine {
    pub judge: Judge,
    pub(super) people: People,
    pub(super) blocks: Blocks,
    /// Who holds a strong number.
    pub(super) holders: FxHashMap<u64, PersonNo>,
    /// Who gives or gave a valid number that ends in 000.
    pub(super) uncut: FxHashMap<u64, BTreeSet<PersonNo>>,
    /// Those of these numbers that a [crowd](zeros::CROWD) gives.
    pub crowded: FxHashSet<u64>,
    /// How many records of a person give a number that somebody with another name holds.
    pub(super) claims: FxHashMap<(u64, PersonNo), u32>,
    /// Pairs that a human has told apart.
    pub(super) cannot: FxHashSet<(PersonNo, PersonNo)>,
    /// Pairs with two valid numbers about whom a human is asked already.
    pub(super) doubted: FxHashSet<(PersonNo, PersonNo)>,
    /// Records that stay with their persons, whatever comes.
    pub pinned: FxHashSet<u64>,
    pub questions: Vec<Question>,
    /// Records that went to another person since somebody looked.
    pub moves: Vec<Moved>,
    pub counts: Counts,
    /// Whether terms are counted as records come, and not before.
    pub counts_terms: bool,
    /// Whether it settles by itself whose a number is that two names give; else its caller brings each dispute.
    pub settles_disputes: bool,
    /// Persons of the whole index, when only a part of it is here.
    pub population: usize,
    keys: Vec<u64>,
    pub(super) near: Ranking,
}

impl Engine {
    pub fn new(rules: Rules, weights: Weights) -> Self {
        Self {
            blocks: Blocks::new(rules.decide.block),
            people: People::new(rules.of_kind(Kind::Number)),
            judge: Judge::new(rules, weights),
            holders: FxHashMap::default(),
            uncut: FxHashMap::default(),
            crowded: FxHashSet::default(),
            claims: FxHashMap::default(),
            cannot: FxHashSet::default(),
            doubted: FxHashSet::default(),
            pinned: FxHashSet::default(),
            questions: Vec::new(),
            moves: Vec::new(),
            counts: Counts::default(),
            counts_terms: true,
            settles_disputes: true,
            population: 0,
            keys: Vec::new(),
            near: Ranking::default(),
        }
    }

    /// The person that counts today for a place that was given out at any time.
    pub fn root(&self, person: PersonNo) -> PersonNo {
        self.people.root(person)
    }

    /// A person.
    pub fn person(&self, person: PersonNo) -> &Person {
        self.people.get(person)
    }

    /// Persons ever made; those merged since are among them.
    pub fn len(&self) -> usize {
        self.people.len()
    }

    pub fn is_empty(&self) -> bool {
        self.people.is_empty()
    }

    /// Bits that link at the present size of the index.
    pub fn threshold(&self) -> f32 {
        let decide = &self.judge.rules.decide;
        #[allow(clippy::cast_precision_loss, reason = "a logarithm of a count")]
        let growth = (self.people.len().max(self.population) as f32 / decide.population as f32).max(1.0).log2();
        decide.link + growth
    }

    pub(super) fn create(&mut self) -> PersonNo {
        self.people.add(Person::default())
    }

    pub(super) fn absorb(&mut self, record: &Record, person: PersonNo) {
        self.people.change(person, |profile| profile.absorb(record));
        self.keep_loose(record, person);
        self.note_giver(zeros::joining(&self.judge.rules, record), person);
        for key in &self.keys {
            self.blocks.put(*key, person);
        }
    }

    /// Ranks the persons that share most, and rarest, keys with the record.
    pub(super) fn candidates(&mut self, record: &Record) {
        keys::keys(&self.judge.rules.keys, record, &mut self.keys);
        self.blocks.rank(&self.keys, |person| self.people.root(person), &mut self.near);
        let compared = self.near.ranked.iter().take(self.judge.rules.decide.compare);
        self.people.warm(compared.map(|near| near.person));
    }

    /// How often a person was left out because a key was full.
    pub fn overflow(&self) -> u64 {
        self.blocks.overflow
    }

    /// Bytes of the index, about: profiles, keys, lists.
    pub fn bytes(&self) -> usize {
        let loose = |person: &Person| person.loose.iter().map(|record| size_of::<Record>() + record.bytes()).sum::<usize>();
        let profiles: usize = self.people.iter().map(|person| size_of::<Person>() + person.profile.bytes() + loose(person)).sum();
        profiles + self.blocks.bytes() + self.holders.len() * 13 * 3 / 2
    }
}
