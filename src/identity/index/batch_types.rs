//! The inputs and results of a batch: source records, links, moves, review questions and decisions.

use std::{ops::Deref, sync::Arc};

use super::{Evidence, match_context::Statement, standard::NormalisedQuery};
use crate::linkage::{PersonNo, score::Score};

/// A record's normalised attributes of a person, with the ID under which the record is filed.
#[derive(Clone, Copy)]
pub(super) struct Assertion<'a> {
    pub(super) query: &'a NormalisedQuery,
    /// The ID derived from the reference, or from reference and name if the reference is filed for someone else.
    pub(super) id: &'a str,
    /// The person who has the reference, if this record's name is new under it and may be that person's new name.
    pub(super) reference_owner: Option<PersonNo>,
}

impl Deref for Assertion<'_> {
    type Target = NormalisedQuery;

    fn deref(&self) -> &NormalisedQuery {
        self.query
    }
}

/// A source record that is already filed with a person.
#[derive(Clone)]
pub(super) struct LinkedRecord {
    pub(super) person: PersonNo,
    /// The record's current attributes. `None` if it was stored in format 1 without a statement.
    pub(super) statement: Option<Arc<Statement>>,
    pub(super) remarks: String,
}

impl LinkedRecord {
    /// Returns whether `statement` is the set of person attributes that this source record currently gives.
    pub(super) fn has_statement(&self, statement: &Statement) -> bool {
        self.statement.as_ref().is_some_and(|known| known.id == statement.id)
    }
}

/// A pending write that links a new or updated record to a person.
pub(super) struct Link<'a> {
    pub(super) person: PersonNo,
    pub(super) assertion: Assertion<'a>,
    pub(super) statement: Arc<Statement>,
    pub(super) evidence: Evidence,
    pub(super) remarks: String,
    /// Whether the record was already filed.
    pub(super) is_known: bool,
}

/// A reassignment to another person of a statement (one distinct set of person attributes), along with all source records that
/// give it.
pub(super) struct Move<'a> {
    pub(super) statement: Arc<Statement>,
    /// The statement's person before the batch.
    pub(super) from: PersonNo,
    pub(super) to: PersonNo,
    /// The record that triggered the move.
    pub(super) assertion: Assertion<'a>,
}

/// A pending review task: are `person`, to whom the record resolved, and `other` the same? The two are equal when the record
/// contradicts its own person.
pub(super) struct PendingReview<'a> {
    pub(super) reason: &'static str,
    pub(super) person: PersonNo,
    pub(super) other: PersonNo,
    pub(super) assertion: Assertion<'a>,
    pub(super) statement: Arc<Statement>,
    pub(super) score: Option<Score>,
    /// The task comes from reconsidering earlier links and is not about the incoming record.
    pub(super) is_second_thought: bool,
}

/// The outcome of one query.
pub(super) struct Decision {
    pub(super) person: PersonNo,
    pub(super) evidence: Evidence,
    pub(super) created: bool,
    pub(super) remarks: Vec<&'static str>,
}
