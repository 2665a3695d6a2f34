//! Detects shared ID numbers, which appear with many different surnames. Linking a whole file counts them beforehand. The hub
//! counts them incrementally and keeps the counts in the database.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::Batch;
use crate::{
    index::match_context::Statement,
    linkage::common::{SHARED_NUMBER_SURNAMES, surname, whole_number},
};
use crypto::fast_hex::hexed;

/// The surnames seen with ID numbers that are not the record's own, as keyed hashes.
#[derive(Default)]
pub(in crate::index) struct SurnamesByNumber {
    /// By number hash: the number's term in the engine, and the hashed surnames.
    known: FxHashMap<String, (u64, BTreeSet<String>)>,
    /// Pairs of number hash and surname hash that are not yet in the database.
    pub(in crate::index) new: BTreeSet<(String, String)>,
}

impl Batch<'_> {
    /// Starts counting surnames per suspect resident ID number, to detect numbers that many persons share. A number is suspect
    /// if it is unusable as evidence or held by someone else. Checks the loaded persons and `statements` (incoming records'
    /// attributes). Returns the numbers' hashes, so that the caller can load their stored surnames.
    pub(in crate::index) fn track_unowned_numbers<'s>(&mut self, statements: impl Iterator<Item = &'s Statement>) -> Vec<String> {
        let is_anothers = |statement: &Statement| {
            let named = self.holder(statement).zip(statement.name);
            named.is_some_and(|(holder, (name, _))| !self.person(holder).has_name(name))
        };
        let mut unowned: Vec<_> =
            statements.filter_map(|statement| self.unowned_number(statement, is_anothers(statement))).collect();
        let sourced = self.states.iter().flat_map(|seat| &seat.statements);
        unowned.extend(sourced.filter_map(|sourced| self.unowned_number(&sourced.statement, sourced.doubted)));
        self.surnames.known = unowned.into_iter().map(|(hash, term)| (hash, (term, BTreeSet::new()))).collect();
        self.surnames.known.keys().cloned().collect()
    }

    /// Adds the hashed surname `name` to those seen with the resident ID number `hash`. At `SHARED_NUMBER_SURNAMES` surnames,
    /// tells the matching engine that the number is shared by many persons. Returns false if the number is not tracked, the
    /// surname is known, or the threshold was already reached.
    pub(in crate::index) fn add_surname(&mut self, hash: &str, name: &str) -> bool {
        let Some((term, names)) = self.surnames.known.get_mut(hash) else { return false };
        let counts = names.len() < SHARED_NUMBER_SURNAMES && names.insert(name.to_owned());
        if names.len() == SHARED_NUMBER_SURNAMES {
            self.engine.scorer.common.insert(*term);
        }
        counts
    }

    /// Counts the surname in a record's attributes (`statement`) against its resident ID number, to detect numbers that many
    /// persons share. A new pair is queued for writing. Does nothing unless someone else holds the number (`is_doubted`) or it
    /// is unusable as evidence of identity.
    pub(super) fn count_surname(&mut self, statement: &Statement, is_doubted: bool) {
        let Some((hash, term)) = self.unowned_number(statement, is_doubted) else { return };
        let Some(first) = surname(&self.context.rules, &statement.record) else { return };
        let name = hexed(&self.context.keys.hash(b"surname", &[&hash, &first.to_string()])[..8]);
        self.surnames.known.entry(hash.clone()).or_insert_with(|| (term, BTreeSet::new()));
        if self.add_surname(&hash, &name) {
            self.surnames.new.insert((hash, name));
        }
    }

    /// Returns the resident ID number in `statement` if it does not identify the record's person: someone else holds it
    /// (`is_doubted`), or it is unusable as evidence. The result is the number's keyed hash and its hash in the matching
    /// engine. Returns `None` otherwise, and for a newborn's number, which is known to be the mother's.
    fn unowned_number(&self, statement: &Statement, is_doubted: bool) -> Option<(String, u64)> {
        if statement.number.is_some() && !is_doubted {
            return None;
        }
        let number = whole_number(&statement.record, self.engine.scorer.number?).filter(|number| !number.is_borrowed())?;
        Some((self.context.keys.number_hash(number.text()), number.term()))
    }
}
