//! The in-memory state of a person: the statements of their records, and the profile derived from them for comparison.

use std::{cmp::Reverse, collections::BTreeSet, sync::Arc};

use super::{golden::CandidateValues, match_context::Statement, number::Class, standard::Number};
use crate::linkage::{Record, Rules, people::Person, profile::Profile};
use model::event::PersonKey;

/// The loaded state of a person. In a batch it has the same index as the engine's person.
#[derive(Clone)]
pub(super) struct PersonState {
    pub(super) key: PersonKey,
    pub(super) seq: i64,
    pub(super) is_new: bool,
    /// Hashes of the ID numbers that the person holds.
    pub(super) numbers: Vec<String>,
    /// The subset of `numbers` that a reviewer assigned to the person.
    pub(super) awarded: Vec<String>,
    pub(super) statements: Vec<SourcedStatement>,
    /// ID numbers that the person holds but no record gives any more.
    pub(super) retained: Vec<Arc<Statement>>,
    /// The combined values for comparison, as of the last [`PersonState::rebuild_profile`].
    pub(super) profile: Arc<Profile>,
    /// The statements that may still move to someone else, as of the last [`PersonState::rebuild_profile`].
    pub(super) movable: Vec<Arc<Record>>,
}

impl PersonState {
    /// Creates an empty state for a person who is already stored, with public identifier `key` and database sequence number
    /// `seq`.
    pub(super) fn existing(key: PersonKey, seq: i64) -> Self {
        let (numbers, statements, retained, movable) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        Self { key, seq, is_new: false, numbers, awarded: Vec::new(), statements, retained, profile: Arc::default(), movable }
    }

    /// Creates an empty state for a person who is not stored in the database yet.
    pub(super) fn new(key: PersonKey) -> Self {
        Self { is_new: true, ..Self::existing(key, 0) }
    }

    /// Sorts and deduplicates the attributes from the person's source records, and combines them into the profile used for
    /// matching.
    ///
    /// The result does not depend on arrival order, because a router that has the person in memory and one that reloads it must
    /// agree.
    pub(super) fn rebuild_profile(&mut self, rules: &Rules) {
        self.statements.sort_by(|one, other| one.sort_key().cmp(&other.sort_key()));
        self.statements.dedup_by(|later, first| {
            let is_same =
                later.statement.id == first.statement.id && later.system == first.system && later.doubted == first.doubted;
            if is_same {
                (first.records, first.pinned) = (first.records + later.records, first.pinned || later.pinned);
            }
            is_same
        });
        let retained = std::mem::take(&mut self.retained);
        self.retained =
            retained.into_iter().filter(|retained| retained.number.as_ref().is_some_and(|number| !self.states(number))).collect();
        let mut profile = Profile::default();
        self.movable.clear();
        // Identical statements from two systems count once and move together, so they do not support each other.
        for same in self.statements.chunk_by(|one, other| one.statement.id == other.statement.id) {
            let sourced = &same[0];
            if sourced.statement.record.id != 0 {
                self.movable.push(Arc::clone(&sourced.statement.record));
            }
            match sourced.doubted {
                true => profile.absorb(&sourced.statement.without_number(rules)),
                false => profile.absorb(&sourced.statement.record),
            };
        }
        self.retained.sort_by(|one, other| one.id.cmp(&other.id));
        for retained in &self.retained {
            profile.absorb(&retained.record);
        }
        self.profile = Arc::new(profile);
    }

    /// Removes one source record of `system` from the count of the person's attribute set `id`, and drops the set when its
    /// count reaches zero. The person retains the set's ID number, unless `doubted` says that the number is someone else's.
    /// `doubted` must match the stored set.
    pub(super) fn remove_statement(&mut self, id: &str, system: &str, doubted: bool) {
        let is_target =
            |sourced: &SourcedStatement| sourced.statement.id == id && *sourced.system == *system && sourced.doubted == doubted;
        let Some(index) = self.statements.iter().position(is_target) else { return };
        self.statements[index].records -= 1;
        if self.statements[index].records == 0 {
            let removed = self.statements.remove(index);
            let is_last = removed.statement.number.as_ref().is_some_and(|number| !self.states(number));
            self.retained.extend((!doubted && is_last).then_some(removed.statement));
        }
    }

    /// Converts the person to the linking engine's type, as of the last [`PersonState::rebuild_profile`]. Source records with
    /// identical attributes count as one record.
    pub(super) fn to_engine_person(&self) -> Person {
        let statements = self.statements.chunk_by(|one, other| one.statement.id == other.statement.id).count();
        let records = u32::try_from(statements).unwrap_or(u32::MAX);
        Person { profile: Arc::clone(&self.profile), records, movable: self.movable.clone() }
    }

    /// Returns whether a source record of the person contains the ID number `held`, in the same reliability class. If `held`
    /// was converted from 15 digits, any class counts. Records whose number is marked as someone else's do not count.
    fn states(&self, held: &Number) -> bool {
        let is_same = |number: &Number| number.hash == held.hash && (number.class == held.class || held.class == Class::Old);
        self.statements.iter().any(|sourced| !sourced.doubted && sourced.statement.number.as_ref().is_some_and(is_same))
    }

    /// Returns whether the person has the ID number with this hash as a valid 18-digit resident ID number, either in a source
    /// record or retained after the records dropped it.
    pub(super) fn gives_strong(&self, hash: &str) -> bool {
        let statements =
            self.statements.iter().filter(|sourced| !sourced.doubted).map(|sourced| &sourced.statement).chain(&self.retained);
        statements
            .filter_map(|statement| statement.number.as_ref())
            .any(|number| number.class == Class::Strong && number.hash == hash)
    }

    /// Returns the attributes of the person's source records that contain the ID number with this hash, even if the number is
    /// marked as someone else's.
    pub(super) fn giving(&self, hash: &str) -> impl Iterator<Item = &SourcedStatement> {
        self.statements.iter().filter(move |sourced| sourced.statement.gives(hash))
    }

    /// Returns whether the person's source records contain no ID number other than the number with this hash.
    pub(super) fn gives_only(&self, hash: &str) -> bool {
        self.statements.iter().all(|sourced| sourced.statement.number.is_none() || sourced.statement.gives(hash))
    }

    /// Among the person's source records that contain the ID number with this hash, returns the attributes with the most filled
    /// fields. `None` if no record contains it.
    pub(super) fn best_statement_with(&self, hash: &str) -> Option<&Arc<Statement>> {
        self.giving(hash).map(|sourced| &sourced.statement).max_by_key(|statement| (statement.record.filled(), &statement.id))
    }

    /// Counts the source systems that report the ID number with this hash for the person, as a measure of its support. Systems
    /// are counted instead of records, because one mistake appears in all records of a system.
    ///
    /// The count is at least one. One is added if the person's records dropped another number, which suggests a correction.
    pub(super) fn sources(&self, hash: &str) -> usize {
        let systems: BTreeSet<_> = self.giving(hash).map(|sourced| &sourced.system).collect();
        systems.len().max(1) + usize::from(self.retained.iter().any(|retained| !retained.gives(hash)))
    }

    /// Returns whether a reviewer assigned the ID number with this hash to the person, who holds no other. Automatic matching
    /// then cannot take it away.
    pub(super) fn is_manually_assigned(&self, hash: &str) -> bool {
        self.numbers.len() == 1 && self.awarded.iter().any(|number| number == hash)
    }

    /// Returns a copy of the person in which the ID number with this hash is treated as someone else's.
    pub(super) fn without(&self, hash: &str, rules: &Rules) -> Self {
        let mut state = self.clone();
        state.numbers.retain(|number| number != hash);
        state.awarded.retain(|number| number != hash);
        state.retained.retain(|retained| !retained.gives(hash));
        state.statements.iter_mut().for_each(|sourced| sourced.doubted |= sourced.statement.gives(hash));
        state.rebuild_profile(rules);
        state
    }

    /// Returns whether a source record of the person has exactly the name whose hash is `term`. Records whose ID number is
    /// marked as someone else's do not count.
    pub(super) fn has_name(&self, term: u64) -> bool {
        self.statements.iter().any(|sourced| !sourced.doubted && sourced.statement.name.is_some_and(|(name, _)| name == term))
    }

    /// Returns the attributes of the person's source records, each with its source system and time, from which the golden
    /// record's values are chosen.
    pub(super) fn candidate_values<'s>(&'s self) -> Vec<CandidateValues<'s>> {
        let candidate = |sourced: &'s SourcedStatement| {
            let Statement { attributes, record, .. } = &*sourced.statement;
            CandidateValues { attributes, record, system: &sourced.system, at: sourced.at, doubted: sourced.doubted }
        };
        self.statements.iter().map(candidate).collect()
    }
}

/// A statement about a person, with its source system and time.
#[derive(Clone)]
pub(super) struct SourcedStatement {
    pub(super) statement: Arc<Statement>,
    pub(super) system: Arc<str>,
    pub(super) at: i64,
    /// Number of the system's records that make this statement.
    pub(super) records: i64,
    /// Its ID number belongs to someone else.
    pub(super) doubted: bool,
    /// It is never moved to another person automatically.
    pub(super) pinned: bool,
}

impl SourcedStatement {
    /// Returns the key that orders a person's attribute sets: by set ID, then trusted ID numbers before those marked as someone
    /// else's, then by source system, then newest first.
    fn sort_key(&self) -> (&str, bool, &str, Reverse<i64>) {
        (&self.statement.id, self.doubted, &self.system, Reverse(self.at))
    }
}
