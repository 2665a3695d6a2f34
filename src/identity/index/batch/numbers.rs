//! Decides who owns each ID number. Hospitals look persons up by number alone, so a number that first arrived in someone
//! else's record must reach its real owner.

use std::sync::Arc;

use super::Batch;
use crate::{
    index::{
        batch_types::{Assertion, PendingReview},
        match_context::Statement,
        person_state::SourcedStatement,
        remark::OTHER_NAME,
    },
    linkage::{PersonNo, dispute::Dispute},
};

impl<'a> Batch<'a> {
    /// Makes `person` the holder of the resident ID number in `statement` (a record's parsed attributes), if the number counts
    /// as evidence of identity and nobody holds it yet.
    pub(super) fn assign_if_unheld(&mut self, assertion: Assertion<'a>, statement: &Statement, person: PersonNo) {
        let number = statement.number.as_ref().filter(|number| !self.by_number.contains_key(&number.hash));
        let Some(number) = number.cloned() else { return };
        let person = self.root(person);
        self.by_number.insert(number.hash.clone(), person);
        self.states[person as usize].numbers.push(number.hash.clone());
        self.numbers.push((person, number, assertion));
        self.touched.insert(person);
    }

    /// Decides who owns a resident ID number that a record of `claimant` gives but another person holds. If the matching engine
    /// favours the claimant, transfers the number, queues a review task and returns true. A manually assigned number is never
    /// transferred.
    pub(super) fn dispute(&mut self, assertion: Assertion<'a>, statement: &Arc<Statement>, claimant: PersonNo) -> bool {
        self.apply_merges(assertion);
        let (claimant, rules) = (self.root(claimant), &self.context.rules);
        let holder = self.holder(statement).filter(|holder| *holder != claimant);
        let Some((number, holder)) = statement.number.as_ref().zip(holder) else { return false };
        let (hash, holder_state) = (&number.hash, self.person(holder));
        if holder_state.is_manually_assigned(hash) {
            return false;
        }
        let (bare, best_record) = (
            holder_state.without(hash, rules),
            holder_state.best_statement_with(hash).map(|best_record| best_record.without_number(rules)),
        );
        let sources = self.person(claimant).sources(hash).cmp(&holder_state.sources(hash));
        if !self.engine.settle(Dispute {
            number: &statement.record,
            holder,
            claimant,
            bare: bare.to_engine_person(),
            holder_record: best_record,
            sources,
        }) {
            return false;
        }
        for sourced in bare.giving(hash) {
            self.set_number_doubted(holder, &sourced.statement, true);
        }
        self.states[holder as usize] = bare;
        self.transfer_number(hash, holder, claimant);
        // The review task is now about the former holder.
        self.raise_number_review(assertion, statement, [holder, claimant]);
        true
    }

    /// Queues an identity review task that asks whether `person` and `other`, who give the same resident ID number under
    /// different names, are one person.
    pub(super) fn raise_number_review(
        &mut self,
        assertion: Assertion<'a>,
        statement: &Arc<Statement>,
        [person, other]: [PersonNo; 2],
    ) {
        let [claimant, holder] = [person, other].map(|person| &*self.engine.person(self.root(person)).profile);
        let (statement, score) = (Arc::clone(statement), Some(self.engine.scorer.score(claimant, holder, true)));
        self.pending_reviews.push(PendingReview {
            reason: OTHER_NAME,
            person,
            other,
            assertion,
            statement,
            score,
            is_second_thought: false,
        });
    }

    fn transfer_number(&mut self, hash: &str, from: PersonNo, to: PersonNo) {
        self.by_number.insert(hash.to_owned(), to);
        self.transfers.push((hash.to_owned(), [from, to]));
        self.touched.extend([from, to]);
        self.states[to as usize].numbers.push(hash.to_owned());
        self.clear_number_doubts(to);
        let state = &mut self.states[to as usize];
        state.rebuild_profile(&self.context.rules);
        self.engine.replace_person(to, state.to_engine_person());
    }

    /// Removes the "number belongs to someone else" remark from the records of `person` that give a resident ID number which
    /// this person now holds.
    pub(super) fn clear_number_doubts(&mut self, person: PersonNo) {
        let state = &mut self.states[person as usize];
        let is_own = |sourced: &SourcedStatement| state.numbers.iter().any(|number| sourced.statement.gives(number));
        let mut cleared = Vec::new();
        for sourced in state.statements.iter_mut().filter(|sourced| sourced.doubted && is_own(sourced)) {
            sourced.doubted = false;
            cleared.push(Arc::clone(&sourced.statement));
        }
        cleared.iter().for_each(|statement| self.set_number_doubted(person, statement, false));
    }

    /// Sets (if `is_doubted`) or clears the "number belongs to someone else" remark on the records of `person` whose current
    /// attributes are `statement`.
    fn set_number_doubted(&mut self, person: PersonNo, statement: &Statement, is_doubted: bool) {
        let person = self.root(person);
        self.doubt_changes.push((person, statement.id.clone(), is_doubted));
        let records = self.by_reference.values_mut().filter(|known| known.has_statement(statement));
        for known in records.filter(|known| self.engine.root(known.person) == person) {
            let others = known.remarks.split_whitespace().filter(|remark| *remark != OTHER_NAME);
            known.remarks = others.chain(is_doubted.then_some(OTHER_NAME)).collect::<Vec<_>>().join(" ");
        }
    }

    /// Returns whether a review task between `person` and `other` about an ID number is outdated, because `person` now claims a
    /// number that `other` does not hold.
    ///
    /// A record of `person` must have switched in this batch to a number that someone else held, and the person's records must
    /// contain no other number. `other` is `None` if that person is not loaded.
    pub(in crate::index) fn claims_elsewhere(&self, person: PersonNo, other: Option<PersonNo>) -> bool {
        let Some(number) = self.reclaimed.get(&self.root(person)) else { return false };
        let holder = self.by_number.get(number).map(|holder| self.root(*holder));
        self.person(person).gives_only(number) && holder != other.map(|other| self.root(other))
    }

    /// Returns whether `person` holds a resident ID number of their own, so that their claims to other people's numbers are
    /// mistakes. Every record of theirs that is marked "number belongs to someone else" must have a number that conflicts with
    /// their own.
    pub(in crate::index) fn has_own_number(&self, person: PersonNo) -> bool {
        let (state, person) = (self.person(person), self.root(person));
        let is_mistaken = |sourced: &SourcedStatement| self.engine.has_another_number(&sourced.statement.record, person);
        !state.numbers.is_empty() && state.statements.iter().filter(|sourced| sourced.doubted).all(is_mistaken)
    }
}
