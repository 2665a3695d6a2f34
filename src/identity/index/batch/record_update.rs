//! Handles updates to known source records. A record stays with its person, unless the link was weak and the update
//! contradicts it.

use std::sync::Arc;

use super::Batch;
use crate::{
    index::{
        Evidence,
        batch_types::{Assertion, Decision, LinkedRecord, PendingReview},
        match_context::Statement,
        person_state::SourcedStatement,
        remark::{OTHER_NAME, OTHER_REFERENCE_NAME, TWO_NUMBERS},
        standard::NormalisedQuery,
        write::review_id,
    },
    linkage::{PersonNo, score::NumberTrust},
};

/// The matching profile of a person with more statements (distinct sets of attributes given by records) than this is rebuilt
/// only once, at the end of the batch. One statement makes no difference among so many.
const MAX_EAGER_STATEMENTS: usize = 256;

impl<'a> Batch<'a> {
    pub(super) fn resolve_update(
        &mut self,
        assertion: Assertion<'a>,
        statement: &Arc<Statement>,
        known: &LinkedRecord,
    ) -> Decision {
        let Some(previous) = &known.statement else { return self.keep_link(assertion, statement, known) };
        let (person, statement) = (self.root(known.person), self.context.followed_by(&previous.attributes, &assertion));
        if self.is_child_in_parent_record(assertion, previous, &statement) {
            return self.raise_review(assertion, &statement, OTHER_REFERENCE_NAME, person, person);
        }
        let mut tied =
            if statement.attributes.covers(&previous.attributes) { Vec::new() } else { self.records_to_pin(person, previous) };
        let stays =
            tied.contains(&previous.record.id) || self.matching_statements(person, previous).any(|sourced| sourced.pinned);
        let links = self.links.len();
        let decision = match !stays
            && self.may_leave(&statement, person)
            && self.engine.detach_if_unmatched(person, &previous.record, &statement.record)
        {
            true => self.by_evidence(assertion, &statement, Some((previous.record.id, person))),
            false => self.keep_link(assertion, &statement, known),
        };
        // Without a new link, the update is waiting for a review.
        if self.links.len() > links {
            self.apply_merges(assertion);
            self.remove_old_statement(self.root(decision.person), previous, assertion, known);
            tied.extend(stays.then_some(statement.record.id));
            self.pin(self.root(person), &tied);
        }
        decision
    }

    /// After a source record was updated, removes `previous`, the attributes that it gave before, from `person`, and rebuilds
    /// the person's matching profile. The rebuild may be deferred for a person with very many records.
    fn remove_old_statement(&mut self, person: PersonNo, previous: &Statement, assertion: Assertion<'_>, known: &LinkedRecord) {
        let state = &mut self.states[person as usize];
        state.remove_statement(&previous.id, assertion.system.as_str(), known.remarks.contains(OTHER_NAME));
        // The engine must not reconsider the outdated statement. It reconsiders nothing when a person has this many movable
        // records.
        let is_fixed = previous.record.id == 0 || self.engine.person(person).movable.len() > MAX_EAGER_STATEMENTS;
        if state.statements.len() <= MAX_EAGER_STATEMENTS || !is_fixed {
            state.rebuild_profile(&self.context.rules);
            self.engine.replace_person(person, state.to_engine_person());
        }
    }

    /// Returns whether a record update seems to describe a child under the parent's resident ID number. The number is the same
    /// in `previous` and `current`, but the birth dates are a generation apart, as when a hospital enters a baby in the
    /// mother's file. Accepting the update would match the baby's other records to the mother.
    fn is_child_in_parent_record(&self, assertion: Assertion<'_>, previous: &Statement, current: &Statement) -> bool {
        let is_odd_now =
            previous.number.is_some() && current.number.is_none() && assertion.attributes.number == previous.attributes.number;
        let (scorer, previous, current) = (&self.engine.scorer, &*previous.record, &*current.record);
        is_odd_now && scorer.are_a_generation_apart(&scorer.score(previous, current, true), previous, current)
    }

    fn keep_link(&mut self, assertion: Assertion<'a>, statement: &Arc<Statement>, known: &LinkedRecord) -> Decision {
        // The full ID number may be evidence where its 15-digit form was not.
        let number = |statement: &Statement| statement.number.as_ref().map(|number| (number.hash.clone(), number.class));
        let is_changed = known.statement.as_deref().is_none_or(|previous| number(previous) != number(statement));
        match known.remarks.contains(OTHER_NAME) && !is_changed {
            true => self.accept(assertion, statement, self.root(known.person), &[OTHER_NAME]),
            false => self.by_reference(assertion, statement, self.root(known.person), is_changed),
        }
    }

    /// Returns the engine IDs of the records that must stay with `person` when one of the person's records, with the attributes
    /// `previous`, is updated. These are the records that were matched through a shared home or phone.
    ///
    /// If the update reports a new home, they still have the old one and would look like a namesake's records. `previous`
    /// itself is included if several records have these attributes, because the engine treats them as one.
    fn records_to_pin(&self, person: PersonNo, previous: &Statement) -> Vec<u64> {
        let is_shared = previous.record.id != 0
            && self.matching_statements(person, previous).map(|sourced| sourced.records).sum::<i64>() > 1
            && self.engine.scorer.score(&*previous.record, &*previous.record, true).same_home;
        self.engine.records_linked_by_home(person).chain(is_shared.then_some(previous.record.id)).collect()
    }

    fn matching_statements(&self, person: PersonNo, statement: &Statement) -> impl Iterator<Item = &SourcedStatement> {
        self.person(person).statements.iter().filter(move |sourced| sourced.statement.id == statement.id)
    }

    fn pin(&mut self, person: PersonNo, records: &[u64]) {
        if records.is_empty() {
            return;
        }
        let sourced = self.states[person as usize].statements.iter_mut();
        for sourced in sourced.filter(|sourced| records.contains(&sourced.statement.record.id)) {
            sourced.pinned = true;
            self.engine.pinned.insert(sourced.statement.record.id);
            self.pins.insert((person, sourced.statement.id.clone()));
            self.touched.insert(person);
        }
    }

    /// Returns whether the matching engine may move an updated record (`statement`) away from `person` without a review. The
    /// name must not conflict with the person's. The record must also have either no ID number, or a clearly different one that
    /// nobody holds under a conflicting name.
    fn may_leave(&self, statement: &Statement, person: PersonNo) -> bool {
        let agrees = |person: PersonNo| self.engine.number_trust(&statement.record, person) != NumberTrust::Clash;
        let is_own = || self.engine.has_another_number(&statement.record, person) && self.holder(statement).is_none_or(agrees);
        agrees(person) && (statement.number.is_none() || is_own())
    }

    /// Decides which person an updated record refers to, when the source system's own ID already ties it to `person`. That ID
    /// outranks other evidence.
    ///
    /// If `number_changed` and another person holds the new resident ID number, the two are merged, provided that `person` has
    /// no number and they are compatible. Conflicting names or numbers queue a review task instead.
    fn by_reference(
        &mut self,
        assertion: Assertion<'a>,
        statement: &Arc<Statement>,
        person: PersonNo,
        number_changed: bool,
    ) -> Decision {
        let agrees = self.engine.number_trust(&statement.record, person) != NumberTrust::Clash;
        // The record may have given someone else's ID number under an unreadable name.
        let has_number =
            !self.states[person as usize].numbers.is_empty() || self.engine.has_another_number(&statement.record, person);
        let number = statement.number.as_ref().filter(|_| number_changed);
        let doubt = match (number, self.holder(statement)) {
            (Some(_), Some(holder)) if holder != person => {
                if self.engine.number_trust(&statement.record, holder) == NumberTrust::Clash {
                    let is_strong = statement.record.strong(self.engine.scorer.number).is_some();
                    return match (agrees, has_number) {
                        (true, false) if is_strong => self.claim(assertion, statement, person, holder),
                        // The holder may have got the number by the same mistake, such as a shifted column. First ask which
                        // number is the record's.
                        (true, true) if self.had_other_number(assertion, statement) => {
                            self.raise_review(assertion, statement, TWO_NUMBERS, person, person)
                        }
                        _ => self.raise_review(assertion, statement, OTHER_NAME, person, holder),
                    };
                }
                if has_number {
                    // Never ask the same question twice. A number that a reviewer rejected must not resolve the record to the
                    // namesake.
                    let is_mistake =
                        self.renumbering_review_id(assertion.query, assertion.id).is_some_and(|id| self.rejected.contains(&id));
                    return self.raise_review(
                        assertion,
                        statement,
                        TWO_NUMBERS,
                        if is_mistake { person } else { holder },
                        person,
                    );
                }
                if !agrees || !self.engine.may_be_one(person, holder) {
                    let decision = self.raise_review(assertion, statement, OTHER_REFERENCE_NAME, holder, person);
                    // An ID number never overrules a reviewer. If only the holder's name matches, the record resolves to the
                    // holder regardless of the reference.
                    let is_apart = agrees && self.engine.are_marked_different(person, holder);
                    return if is_apart { Decision { person, evidence: Evidence::Reference, ..decision } } else { decision };
                }
                self.engine.merge(holder, person);
                None
            }
            (Some(_), None) if has_number => Some(TWO_NUMBERS),
            (Some(_), None) if !agrees => Some(OTHER_REFERENCE_NAME),
            // Both the ID number and the reference are this person's, so the name may have changed.
            _ if !agrees && statement.number.is_some() => Some(OTHER_REFERENCE_NAME),
            _ => None,
        };
        match doubt {
            Some(reason) => self.raise_review(assertion, statement, reason, person, person),
            None if agrees => self.accept(assertion, statement, person, &[]),
            // Names can change, but only an ID number can confirm a change.
            None => Decision { person, evidence: Evidence::Reference, created: false, remarks: Vec::new() },
        }
    }

    /// Derives the ID of the review task for a changed resident ID number on the stored source record `record`. `query` is the
    /// record's new version. Returns `None` if the record is unknown, `query` has no usable number, or the record's person
    /// already holds that number.
    pub(in crate::index) fn renumbering_review_id(&self, query: &NormalisedQuery, record: &str) -> Option<String> {
        let (number, state) = (query.evidence()?, self.person(self.by_reference.get(record)?.person));
        let is_new_number = !state.numbers.contains(&number.hash);
        is_new_number.then(|| review_id(self.context, &[TWO_NUMBERS, record, state.key.as_str(), number.hash.as_str()]))
    }

    /// Returns whether the stored version of the source record in `assertion` has a resident ID number that its new attributes,
    /// `statement`, do not give.
    fn had_other_number(&self, assertion: Assertion<'_>, statement: &Statement) -> bool {
        let previous = self.by_reference.get(assertion.id).and_then(|known| known.statement.as_ref()?.number.as_ref());
        previous.is_some_and(|previous| !statement.gives(&previous.hash))
    }

    /// Keeps an updated source record with `person` and adds its new attributes, `statement`, to that person. `doubts` is
    /// empty, or holds the remark that the resident ID number is someone else's, in which case the number is not used for
    /// matching.
    fn accept(
        &mut self,
        assertion: Assertion<'a>,
        statement: &Arc<Statement>,
        person: PersonNo,
        doubts: &[&'static str],
    ) -> Decision {
        let person = self.root(person);
        let person = if doubts.is_empty() {
            let person = self.engine.add_update(&statement.record, person);
            self.collect_reviews(assertion, statement);
            self.assign_if_unheld(assertion, statement, person);
            person
        } else {
            self.engine.add_update(&statement.without_number(&self.context.rules), person)
        };
        let by_number = assertion.evidence().is_some() && doubts.is_empty();
        let evidence = if by_number { Evidence::Number } else { Evidence::Reference };
        self.link(assertion, statement, person, evidence.clone(), doubts, true);
        Decision { person, evidence, created: false, remarks: doubts.to_vec() }
    }

    /// Handles an updated record of `person`, who has no resident ID number, that now gives the number of `holder`. Keeps the
    /// record with `person` and queues a review task. As for a new record, the number is transferred if the evidence favours
    /// `person`.
    fn claim(&mut self, assertion: Assertion<'a>, statement: &Arc<Statement>, person: PersonNo, holder: PersonNo) -> Decision {
        let new_number = statement.number.as_ref().filter(|_| self.had_other_number(assertion, statement));
        let mut decision = self.accept(assertion, statement, person, &[OTHER_NAME]);
        self.reclaimed.extend(new_number.map(|number| (decision.person, number.hash.clone())));
        self.collect_reviews(assertion, statement);
        self.raise_number_review(assertion, statement, [person, holder]);
        if self.dispute(assertion, statement, person) {
            decision.remarks.clear();
        }
        decision
    }

    /// Queues an identity review task about `person` and `other` for an updated source record, leaving the stored record and
    /// its assignment unchanged. The returned decision resolves the mention to `person`, with `reason` as a remark.
    fn raise_review(
        &mut self,
        assertion: Assertion<'a>,
        statement: &Arc<Statement>,
        reason: &'static str,
        person: PersonNo,
        other: PersonNo,
    ) -> Decision {
        let statement = Arc::clone(statement);
        self.pending_reviews.push(PendingReview {
            reason,
            person,
            other,
            assertion,
            statement,
            score: None,
            is_second_thought: false,
        });
        let evidence = if reason == OTHER_NAME || person == other { Evidence::Reference } else { Evidence::Number };
        Decision { person, evidence, created: false, remarks: vec![reason] }
    }
}
