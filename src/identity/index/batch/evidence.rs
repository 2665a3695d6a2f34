//! Resolves records that no known reference ties to a person. The linking engine finds a match or creates a new person.

use std::sync::Arc;

use super::{Batch, tenths};
use crate::{
    index::{
        Evidence,
        batch_types::{Assertion, Decision, PendingReview},
        match_context::Statement,
        person_state::PersonState,
        remark::{self, OTHER_NAME, OTHER_REFERENCE_NAME},
    },
    linkage::{MatchMethod, Moved, PersonNo, Question},
};

impl<'a> Batch<'a> {
    /// Assigns a source record to a person by its resident ID number or by probabilistic matching of its attributes
    /// (`statement`), and creates a person if nobody matches. For a changed record being matched again, `left` holds its
    /// previous engine record ID and the person it left.
    pub(super) fn by_evidence(
        &mut self,
        assertion: Assertion<'a>,
        statement: &Arc<Statement>,
        left: Option<(u64, PersonNo)>,
    ) -> Decision {
        let holder = self.holder(statement);
        if let Some(holder) = holder {
            self.engine.set_holder(&statement.record, holder);
        }
        let linked = self.engine.link(&statement.record);
        let created = linked.method == MatchMethod::New;
        self.engine.moves.extend(left.map(|(record, from)| Moved { record, from, to: linked.person }));
        // The person that the record left may already have the key derived from this record.
        self.add_new_persons(assertion, created && left.is_none());
        self.apply_moves(assertion);
        let evidence = match (linked.method, linked.score) {
            (MatchMethod::Number, _) => Evidence::Number,
            (MatchMethod::Evidence, Some(score)) => {
                Evidence::Match { tenths: tenths(score.bits), model: self.context.weights.version.clone() }
            }
            _ => Evidence::New,
        };
        let mut remarks = self.collect_reviews(assertion, statement);
        if let Some(sharer) = assertion.reference_owner.filter(|sharer| self.root(*sharer) != self.root(linked.person)) {
            remarks.push(OTHER_REFERENCE_NAME);
            let (reason, statement) = (OTHER_REFERENCE_NAME, Arc::clone(statement));
            self.pending_reviews.push(PendingReview {
                reason,
                person: sharer,
                other: linked.person,
                assertion,
                statement,
                score: None,
                is_second_thought: false,
            });
        }
        let doubted = remarks.contains(&OTHER_NAME);
        if !doubted {
            self.assign_if_unheld(assertion, statement, linked.person);
        }
        // Without a reference, file the record under its event ID only if no ID number will find the person again.
        let is_filed = assertion.has_reference || left.is_some() || linked.method != MatchMethod::Number;
        if is_filed {
            self.link(assertion, statement, linked.person, evidence.clone(), &remarks, left.is_some());
        }
        if doubted && self.dispute(assertion, statement, linked.person) {
            remarks.retain(|remark| *remark != OTHER_NAME);
        }
        Decision { person: linked.person, evidence, created, remarks }
    }

    /// Moves the matching engine's uncertain matches into this batch's pending review tasks. Returns their distinct reasons, to
    /// be attached to the current record as data quality remarks. Reasons that arose from rechecking earlier records' matches
    /// are not returned.
    pub(super) fn collect_reviews(&mut self, assertion: Assertion<'a>, statement: &Arc<Statement>) -> Vec<&'static str> {
        let mut remarks = Vec::new();
        for Question { reason, from_reconsideration: is_second_thought, person, other, score } in
            std::mem::take(&mut self.engine.questions)
        {
            let reason = remark::of(reason);
            if !is_second_thought && !remarks.contains(&reason) {
                remarks.push(reason);
            }
            let (statement, score) = (Arc::clone(statement), Some(score));
            self.pending_reviews.push(PendingReview { reason, person, other, assertion, statement, score, is_second_thought });
        }
        remarks
    }

    /// Adds a state and a new person key to this batch for each person that the matching engine has just created.
    ///
    /// `created` says that the first of them was created for the current record, so its key is derived from that record's ID
    /// alone. The others were created for records that the engine detached from their persons.
    fn add_new_persons(&mut self, assertion: Assertion<'_>, created: bool) {
        let first = self.states.len();
        // One record can displace others repeatedly. The person and link counts make each derived key unique.
        let before = || format!("{}/{}", self.last, self.links.len());
        while self.engine.len() > self.states.len() {
            let after = (self.states.len() - first).to_string();
            let key = match created && self.states.len() == first {
                true => self.context.person_key(&[assertion.id]),
                false => self.context.person_key(&[assertion.id, "moved", &before(), &after]),
            };
            self.states.push(PersonState::new(key));
        }
    }
}
