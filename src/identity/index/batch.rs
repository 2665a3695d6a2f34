//! In-memory identity resolution for one batch: takes the state loaded from the database and the queries, and collects the
//! changes to write.
//!
//! Queries are decided in order, and each sees the changes of the earlier ones. A person who appears twice in a batch is
//! therefore created once. The linking engine matches records as it does for a whole file. This module adds the source
//! system's own reference, which takes priority over all other evidence.

mod evidence;
mod lists;
mod moves;
mod numbers;
mod record_update;
mod shared_numbers;

use std::{collections::BTreeSet, sync::Arc};

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    Evidence,
    batch_types::{Assertion, Decision, Link, LinkedRecord, Move, PendingReview},
    match_context::{MatchContext, Statement},
    person_state::{PersonState, SourcedStatement},
    remark::{self, OTHER_NAME, UNCERTAIN},
    standard::{NormalisedQuery, Number},
};
use crate::linkage::{Engine, PersonNo};
use model::event::EventId;

/// The loaded state and the pending writes of one batch.
pub(super) struct Batch<'a> {
    context: &'a MatchContext,
    pub(super) engine: Engine,
    pub(super) states: Vec<PersonState>,
    pub(super) by_number: FxHashMap<String, PersonNo>,
    pub(super) by_reference: FxHashMap<String, LinkedRecord>,
    pub(super) links: Vec<Link<'a>>,
    pub(super) numbers: Vec<(PersonNo, Number, Assertion<'a>)>,
    pub(super) merges: Vec<(PersonNo, Assertion<'a>)>,
    pub(super) moves: Vec<Move<'a>>,
    pub(super) pending_reviews: Vec<PendingReview<'a>>,
    /// Statements (distinct sets of person attributes given by records) that are newly pinned to their person and can no longer
    /// be moved automatically.
    pub(super) pins: BTreeSet<(PersonNo, String)>,
    /// Statements (distinct sets of person attributes given by records) whose ID number turned out to belong to someone else
    /// (true) or to their own person (false), in order of discovery.
    pub(super) doubt_changes: Vec<(PersonNo, String, bool)>,
    /// Hashes of the ID numbers that were transferred from one person to another, in order.
    pub(super) transfers: Vec<(String, [PersonNo; 2])>,
    /// Persons whose record switched to another ID number that someone else holds, with the hash of the new number.
    reclaimed: FxHashMap<PersonNo, String>,
    pub(super) surnames: shared_numbers::SurnamesByNumber,
    /// IDs of the review tasks in which a reviewer rejected a new ID number for a record of this batch.
    pub(super) rejected: FxHashSet<String>,
    /// Pairs of an event and a name that appears in its member list.
    listed: FxHashSet<(EventId, String)>,
    /// Persons that this batch changes.
    pub(super) touched: BTreeSet<PersonNo>,
    /// Position of the newest person in the in-memory person index.
    pub(super) last: i64,
    pub(super) now: i64,
}

impl<'a> Batch<'a> {
    pub(super) fn new(context: &'a MatchContext, last: i64) -> Self {
        let mut engine = context.engine();
        engine.population = usize::try_from(last).unwrap_or_default();
        Self {
            context,
            engine,
            states: Vec::new(),
            by_number: FxHashMap::default(),
            by_reference: FxHashMap::default(),
            links: Vec::new(),
            numbers: Vec::new(),
            merges: Vec::new(),
            moves: Vec::new(),
            pending_reviews: Vec::new(),
            pins: BTreeSet::new(),
            doubt_changes: Vec::new(),
            transfers: Vec::new(),
            reclaimed: FxHashMap::default(),
            surnames: shared_numbers::SurnamesByNumber::default(),
            rejected: FxHashSet::default(),
            listed: FxHashSet::default(),
            touched: BTreeSet::new(),
            last,
            now: model::clock::millis(),
        }
    }

    /// Adds a person loaded from the database to this batch and its matching engine, and returns the person's index within the
    /// batch. Add persons in order of creation, oldest first.
    pub(super) fn add_person(&mut self, state: PersonState) -> PersonNo {
        let person = self.engine.add_stored_person(state.to_engine_person());
        self.engine
            .pinned
            .extend(state.statements.iter().filter(|sourced| sourced.pinned).map(|sourced| sourced.statement.record.id));
        for sourced in state.statements.iter().filter(|sourced| sourced.doubted) {
            self.engine.claim(&sourced.statement.record, person);
        }
        self.states.push(state);
        person
    }

    /// Tells the matching engine how common each name in `statements` (the person attributes that records give) is. `counts`
    /// maps a name hash to its number of records, and key 0 to the total number of records.
    pub(super) fn count_names<'s>(&mut self, statements: impl Iterator<Item = &'s Statement>, counts: &FxHashMap<i64, u32>) {
        let Some(field) = self.context.counted_field else { return };
        let all = counts.get(&0).copied().unwrap_or_default();
        for (term, hash) in statements.filter_map(|statement| statement.name) {
            self.engine.scorer.terms.set_frequency(field, term, counts.get(&hash).copied().unwrap_or_default(), all);
        }
    }

    /// Returns the person that `person` has been merged into during this batch, following chains of merges, or `person` itself
    /// if it was not merged.
    pub(super) fn root(&self, person: PersonNo) -> PersonNo {
        self.engine.root(person)
    }

    /// Returns the state of `person`, or of the person it was merged into during this batch.
    pub(super) fn person(&self, person: PersonNo) -> &PersonState {
        &self.states[self.root(person) as usize]
    }

    /// Returns the moves of source records from one person to another in this batch, where the record left a person who is
    /// already in the database. A move is skipped if its two persons were then merged.
    pub(super) fn moves_of_stored_persons(&self) -> impl Iterator<Item = &Move<'a>> {
        let is_known = |moved: &&Move<'_>| !self.states[moved.from as usize].is_new;
        self.moves.iter().filter(is_known).filter(|moved| self.root(moved.from) != self.root(moved.to))
    }

    fn holder(&self, statement: &Statement) -> Option<PersonNo> {
        statement.number.as_ref().and_then(|number| self.by_number.get(&number.hash)).map(|person| self.root(*person))
    }

    /// Matches one person mentioned in a source record (`query`) to a person in the index, creating, updating or merging
    /// persons in this batch as needed. `statement` holds the query's parsed attributes. Returns the decision, and the source
    /// record's ID if the record is stored under the chosen person.
    pub(super) fn decide(&mut self, query: &'a NormalisedQuery, statement: &Arc<Statement>) -> (Decision, Option<&'a str>) {
        let assertion = self.choose_record_id(query, statement);
        let decision = match self.by_reference.get(assertion.id).cloned() {
            Some(known) if known.statement.as_ref().is_some_and(|known| known.attributes.covers(&assertion.attributes)) => {
                stored_decision(&known, assertion)
            }
            Some(known) => self.resolve_update(assertion, statement, &known),
            None => self.by_evidence(assertion, statement, None),
        };
        self.apply_merges(assertion);
        let is_filed =
            self.by_reference.get(assertion.id).is_some_and(|known| self.root(known.person) == self.root(decision.person));
        (decision, is_filed.then_some(assertion.id))
    }

    /// Chooses the ID under which the person index stores the source record of `query`. It is normally derived from the
    /// reference, the source system's own ID for the person.
    ///
    /// If that reference already belongs to a different person, the ID is derived from reference and name. An account, a family
    /// or a village can be the reference of several persons.
    fn choose_record_id(&self, query: &'a NormalisedQuery, statement: &Statement) -> Assertion<'a> {
        let may_be_shared = query.has_reference && query.attributes.name.is_some();
        let known = self.by_reference.get(&query.reference_id).filter(|_| may_be_shared);
        let is_other_person = |known: &&LinkedRecord| {
            let covers = known.statement.as_ref().is_some_and(|known| known.attributes.covers(&query.attributes));
            !covers
                && (self.engine.is_other_person(&statement.record, self.root(known.person))
                    || (query.is_account && is_another_payee(statement, known))
                    || self.replaces_list_member(query, statement, known))
        };
        match known.filter(is_other_person) {
            None => Assertion { query, id: &query.reference_id, reference_owner: None },
            Some(known) => {
                let needs_review = !self.by_reference.contains_key(&query.named_id) && !self.has_shifted(query, statement, known);
                Assertion { query, id: &query.named_id, reference_owner: needs_review.then_some(known.person) }
            }
        }
    }

    fn link(
        &mut self,
        assertion: Assertion<'a>,
        statement: &Arc<Statement>,
        person: PersonNo,
        evidence: Evidence,
        remarks: &[&'static str],
        is_known: bool,
    ) {
        let (person, remarks) = (self.root(person), remarks.join(" "));
        let known = LinkedRecord { person, statement: Some(Arc::clone(statement)), remarks: remarks.clone() };
        self.by_reference.insert(assertion.id.to_owned(), known);
        let doubted = remarks.contains(OTHER_NAME);
        self.count_surname(statement, doubted);
        let sourced = SourcedStatement {
            statement: Arc::clone(statement),
            system: assertion.system.as_str().into(),
            at: self.now,
            records: 1,
            doubted,
            pinned: false,
        };
        self.states[person as usize].statements.push(sourced);
        self.touched.insert(person);
        self.links.push(Link { person, assertion, statement: Arc::clone(statement), evidence, remarks, is_known });
    }

    /// Returns true if the batch has no record assignments, ID numbers, merges, record moves or review tasks to write to the
    /// database.
    pub(super) fn is_empty(&self) -> bool {
        self.links.is_empty()
            && self.numbers.is_empty()
            && self.merges.is_empty()
            && self.moves.is_empty()
            && self.pending_reviews.is_empty()
    }
}

/// Returns whether a payment account's new payee (`statement`) is a different person from its stored payee (`known`). That
/// holds if the name changed, at least one of the names is unusable for matching, and they share no ID number.
///
/// A welfare home has one account for all its foundlings. Outside payment accounts, the same change may mean that an unnamed
/// person was identified.
fn is_another_payee(statement: &Statement, known: &LinkedRecord) -> bool {
    known.statement.as_ref().is_some_and(|previous| {
        let has_number = statement.number.as_ref().is_some_and(|number| previous.gives(&number.hash));
        let is_renamed = previous.attributes.name.is_some() && previous.attributes.name != statement.attributes.name;
        is_renamed && (previous.name.is_none() || statement.name.is_none()) && !has_number
    })
}

fn stored_decision(known: &LinkedRecord, assertion: Assertion<'_>) -> Decision {
    let evidence = if assertion.evidence().is_some() { Evidence::Number } else { Evidence::Reference };
    let remarks = super::load::remarks(&known.remarks).collect();
    Decision { person: known.person, evidence, created: false, remarks }
}

#[allow(clippy::cast_possible_truncation, reason = "a weight is far below 2^63")]
pub(super) fn tenths(bits: f32) -> i64 {
    (bits * 10.0).round() as i64
}

/// Returns whether an identity review task's `reason` is an uncertain or ambiguous match, which asks whether two persons are
/// the same.
pub(super) fn is_about_two(reason: &str) -> bool {
    matches!(reason, UNCERTAIN | remark::AMBIGUOUS)
}
