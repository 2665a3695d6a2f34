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

/// A person with more distinct statements than this is summarised only once, at the end of the batch. One statement makes no
/// difference among so many.
const MAX_EAGER_STATEMENTS: usize = 256;

impl<'a> Batch<'a> {
    pub(super) fn resolve_update(&mut self, asked: Assertion<'a>, statement: &Arc<Statement>, known: &LinkedRecord) -> Decision {
        let Some(before) = &known.statement else { return self.keep_link(asked, statement, known) };
        let (person, statement) = (self.root(known.person), self.lore.followed_by(&before.said, &asked));
        if self.is_child_in_parent_record(asked, before, &statement) {
            return self.raise_review(asked, &statement, (OTHER_REFERENCE_NAME, person, person));
        }
        let mut tied = if statement.said.covers(&before.said) { Vec::new() } else { self.records_to_pin(person, before) };
        let stays = tied.contains(&before.record.id) || self.matching_statements(person, before).any(|heard| heard.pinned);
        let links = self.links.len();
        let decision = match !stays
            && self.may_leave(&statement, person)
            && self.engine.detach_if_unmatched(person, &before.record, &statement.record)
        {
            true => self.by_evidence(asked, &statement, Some((before.record.id, person))),
            false => self.keep_link(asked, &statement, known),
        };
        // Without a new link, the update is waiting for a review.
        if self.links.len() > links {
            self.apply_merges(asked);
            self.remove_old_statement(self.root(decision.person), before, asked, known);
            tied.extend(stays.then_some(statement.record.id));
            self.pin(self.root(person), &tied);
        }
        decision
    }

    /// Removes a record's previous statement from its person.
    fn remove_old_statement(&mut self, person: PersonNo, before: &Statement, asked: Assertion<'_>, known: &LinkedRecord) {
        let seat = &mut self.seats[person as usize];
        seat.remove_statement(&before.id, asked.system.as_str(), known.remarks.contains(OTHER_NAME));
        // The engine must not reconsider the outdated statement. It reconsiders nothing when a person has this many movable
        // records.
        let is_fixed = before.record.id == 0 || self.engine.person(person).loose.len() > MAX_EAGER_STATEMENTS;
        if seat.heard.len() <= MAX_EAGER_STATEMENTS || !is_fixed {
            seat.rebuild_profile(&self.lore.rules);
            self.engine.replace_person(person, seat.to_engine_person());
        }
    }

    /// Returns whether a record repeats its ID number with a birth date a generation apart, as when a ward enters a baby in
    /// the mother's file. Accepting the update would link the baby's other records to the mother.
    fn is_child_in_parent_record(&self, asked: Assertion<'_>, before: &Statement, now: &Statement) -> bool {
        let is_odd_now = before.number.is_some() && now.number.is_none() && asked.said.number == before.said.number;
        let (judge, before, now) = (&self.engine.judge, &*before.record, &*now.record);
        is_odd_now && judge.are_a_generation_apart(&judge.score(before, now, true), before, now)
    }

    fn keep_link(&mut self, asked: Assertion<'a>, statement: &Arc<Statement>, known: &LinkedRecord) -> Decision {
        // The full ID number may be evidence where its 15-digit form was not.
        let number = |statement: &Statement| statement.number.as_ref().map(|number| (number.hash.clone(), number.class));
        let is_news = known.statement.as_deref().is_none_or(|before| number(before) != number(statement));
        match known.remarks.contains(OTHER_NAME) && !is_news {
            true => self.accept(asked, statement, (self.root(known.person), &[OTHER_NAME])),
            false => self.by_reference(asked, statement, (self.root(known.person), is_news)),
        }
    }

    /// Returns the records to pin before one of them reports a new home: those that are linked by a shared home.
    ///
    /// The others still have the old home and would look like a namesake's records. The engine treats two identical
    /// statements as one record.
    fn records_to_pin(&self, person: PersonNo, before: &Statement) -> Vec<u64> {
        let is_shared = before.record.id != 0
            && self.matching_statements(person, before).map(|heard| heard.records).sum::<i64>() > 1
            && self.engine.judge.score(&*before.record, &*before.record, true).at_home;
        self.engine.records_linked_by_home(person).chain(is_shared.then_some(before.record.id)).collect()
    }

    fn matching_statements(&self, person: PersonNo, statement: &Statement) -> impl Iterator<Item = &SourcedStatement> {
        self.person(person).heard.iter().filter(move |heard| heard.statement.id == statement.id)
    }

    fn pin(&mut self, person: PersonNo, records: &[u64]) {
        if records.is_empty() {
            return;
        }
        let heard = self.seats[person as usize].heard.iter_mut();
        for heard in heard.filter(|heard| records.contains(&heard.statement.record.id)) {
            heard.pinned = true;
            self.engine.pinned.insert(heard.statement.record.id);
            self.pins.insert((person, heard.statement.id.clone()));
            self.touched.insert(person);
        }
    }

    /// Returns whether the engine may move an updated record away from its person. A different name, or an ID number that may
    /// be a typo or someone else's, needs a review instead.
    fn may_leave(&self, statement: &Statement, person: PersonNo) -> bool {
        let agrees = |person: PersonNo| self.engine.belief(&statement.record, person) != NumberTrust::Clash;
        let is_own = || self.engine.has_another_number(&statement.record, person) && self.holder(statement).is_none_or(agrees);
        agrees(person) && (statement.number.is_none() || is_own())
    }

    /// Resolves an updated record by its reference, which takes priority over other evidence. Conflicts of name or ID number
    /// raise a review task.
    fn by_reference(
        &mut self,
        asked: Assertion<'a>,
        statement: &Arc<Statement>,
        (person, number_is_news): (PersonNo, bool),
    ) -> Decision {
        let agrees = self.engine.belief(&statement.record, person) != NumberTrust::Clash;
        // The record may have given someone else's ID number under an unreadable name.
        let has_number =
            !self.seats[person as usize].numbers.is_empty() || self.engine.has_another_number(&statement.record, person);
        let number = statement.number.as_ref().filter(|_| number_is_news);
        let doubt = match (number, self.holder(statement)) {
            (Some(_), Some(holder)) if holder != person => {
                if self.engine.belief(&statement.record, holder) == NumberTrust::Clash {
                    let is_strong = statement.record.strong(self.engine.judge.number).is_some();
                    return match (agrees, has_number) {
                        (true, false) if is_strong => self.claim(asked, statement, [person, holder]),
                        // The holder may have got the number by the same mistake, such as a shifted column. First ask which
                        // number is the record's.
                        (true, true) if self.had_other_number(asked, statement) => {
                            self.raise_review(asked, statement, (TWO_NUMBERS, person, person))
                        }
                        _ => self.raise_review(asked, statement, (OTHER_NAME, person, holder)),
                    };
                }
                if has_number {
                    // Never ask the same question twice. A number that a reviewer rejected must not resolve the record to the
                    // namesake.
                    let is_mistake =
                        self.renumbering_review_id(asked.standard, asked.id).is_some_and(|id| self.rejected.contains(&id));
                    return self.raise_review(asked, statement, (TWO_NUMBERS, if is_mistake { person } else { holder }, person));
                }
                if !agrees || !self.engine.may_be_one(person, holder) {
                    let decision = self.raise_review(asked, statement, (OTHER_REFERENCE_NAME, holder, person));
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
            Some(reason) => self.raise_review(asked, statement, (reason, person, person)),
            None if agrees => self.accept(asked, statement, (person, &[])),
            // Names can change, but only an ID number can confirm a change.
            None => Decision { person, evidence: Evidence::Reference, created: false, remarks: Vec::new() },
        }
    }

    /// Returns the ID of the review task that a known record raises by giving an ID number which its person does not hold.
    pub(in crate::index) fn renumbering_review_id(&self, asked: &NormalisedQuery, record: &str) -> Option<String> {
        let (number, seat) = (asked.evidence()?, self.person(self.by_reference.get(record)?.person));
        let is_news = !seat.numbers.contains(&number.hash);
        is_news.then(|| review_id(self.lore, &[TWO_NUMBERS, record, seat.key.as_str(), number.hash.as_str()]))
    }

    /// Returns whether the stored version of the record has a different ID number.
    fn had_other_number(&self, asked: Assertion<'_>, statement: &Statement) -> bool {
        let before = self.by_reference.get(asked.id).and_then(|known| known.statement.as_ref()?.number.as_ref());
        before.is_some_and(|before| !statement.gives(&before.hash))
    }

    /// Accepts a record's update for its person. `doubts` can keep the remark that the ID number is someone else's.
    fn accept(
        &mut self,
        asked: Assertion<'a>,
        statement: &Arc<Statement>,
        (person, doubts): (PersonNo, &[&'static str]),
    ) -> Decision {
        let person = self.root(person);
        let person = if doubts.is_empty() {
            let person = self.engine.add_update(&statement.record, person);
            self.collect_reviews(asked, statement);
            self.assign_if_unheld(asked, statement, person);
            person
        } else {
            self.engine.add_update(&statement.without_number(&self.lore.rules), person)
        };
        let by_number = asked.evidence().is_some() && doubts.is_empty();
        let evidence = if by_number { Evidence::Number } else { Evidence::Reference };
        self.link(asked, statement, person, (evidence.clone(), doubts, true));
        Decision { person, evidence, created: false, remarks: doubts.to_vec() }
    }

    /// Handles a person without an ID number whose record now gives a number that another person holds. The claim is treated
    /// as that of a new record.
    fn claim(&mut self, asked: Assertion<'a>, statement: &Arc<Statement>, [person, holder]: [PersonNo; 2]) -> Decision {
        let instead = statement.number.as_ref().filter(|_| self.had_other_number(asked, statement));
        let mut decision = self.accept(asked, statement, (person, &[OTHER_NAME]));
        self.reclaimed.extend(instead.map(|number| (decision.person, number.hash.clone())));
        self.collect_reviews(asked, statement);
        self.ask_about_number(asked, statement, [person, holder]);
        if self.dispute(asked, statement, person) {
            decision.remarks.clear();
        }
        decision
    }

    /// Raises a review task and leaves the stored record and its link unchanged. The query resolves to the first of the two
    /// persons.
    fn raise_review(
        &mut self,
        asked: Assertion<'a>,
        statement: &Arc<Statement>,
        (reason, person, other): (&'static str, PersonNo, PersonNo),
    ) -> Decision {
        let statement = Arc::clone(statement);
        self.asks.push(PendingReview { reason, person, other, asked, statement, score: None, is_second_thought: false });
        let evidence = if reason == OTHER_NAME || person == other { Evidence::Reference } else { Evidence::Number };
        Decision { person, evidence, created: false, remarks: vec![reason] }
    }
}
