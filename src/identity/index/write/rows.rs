//! Converts the decisions of a batch to input rows for its SQL statements.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::index::{
    Evidence,
    batch::{Batch, is_about_two, tenths},
    batch_types::{Link, PendingReview},
    golden,
    match_context::{self, MatchContext},
    person_state::PersonState,
    remark::{OTHER_NAME, OTHER_REFERENCE_NAME, TWO_NUMBERS},
    zero_numbers,
};
use crate::linkage::score::{Score, Scorer};
use crate::repository::{
    self, NewHistoryEntry, NewNumber, NewProfile, NewReview, NewStatement, NewSurname, NumberRemark, NumberTransfer,
    PersonStatement, RecordLink, Retirement, StatementMove, ZeroNumberClaim,
};
use db::Error;

pub(super) fn persons<'b>(batch: &'b Batch<'_>, context: &MatchContext, is_new: bool) -> Result<Vec<NewProfile<'b>>, Error> {
    let touched = batch.touched.iter().map(|person| batch.person(batch.root(*person)));
    golden_rows(touched.filter(|state| state.is_new == is_new), context)
}

pub(super) fn claims<'b>(batch: &'b Batch<'_>, context: &MatchContext) -> Vec<ZeroNumberClaim<'b>> {
    zero_numbers::claims(batch.touched.iter().map(|person| batch.person(*person)), context)
}

/// Returns a row for each person: key, encrypted golden record and sequence number.
pub(in crate::index) fn golden_rows<'s>(
    states: impl Iterator<Item = &'s PersonState>,
    context: &MatchContext,
) -> Result<Vec<NewProfile<'s>>, Error> {
    let states: BTreeMap<_, _> = states.map(|state| (&state.key, state)).collect();
    let sealed = |state: &PersonState| golden::seal(&context.keys, &golden::golden(&context.rules, &state.candidate_values()));
    states.into_iter().map(|(key, state)| Ok(NewProfile { key, sealed: sealed(state)?, seq: state.seq })).collect()
}

pub(super) fn statements<'b>(batch: &'b Batch<'_>, context: &MatchContext) -> Result<Vec<NewStatement<'b>>, Error> {
    let all = batch.links.iter().map(|link| &link.statement).chain(batch.pending_reviews.iter().map(|review| &review.statement));
    let distinct: BTreeMap<_, _> = all.map(|statement| (&statement.id, statement)).collect();
    distinct.into_iter().map(|(id, statement)| Ok(NewStatement { id, sealed: context.seal(&statement.attributes)? })).collect()
}

/// Builds the database rows that link the batch's source records to persons. With `is_known`, these are updates of stored
/// records, and otherwise inserts of new records. A new record that appears twice in the batch gets both: an insert for its
/// first version and an update to its last.
pub(super) fn links<'b>(batch: &'b Batch<'_>, is_known: bool) -> Vec<RecordLink<'b>> {
    let wanted = batch.links.iter().filter(|link| link.is_known == is_known);
    let last: BTreeMap<&str, &Link<'_>> = wanted.map(|link| (link.assertion.id, link)).collect();
    let rows = last.into_iter().map(|(id, Link { assertion, person, evidence, statement, remarks, .. })| RecordLink {
        id,
        system: assertion.system.as_str(),
        reference: &assertion.reference,
        person: &batch.person(*person).key,
        evidence: text(evidence),
        event: assertion.event.as_str(),
        statement_id: &statement.id,
        remarks,
    });
    rows.collect()
}

/// Builds a history row for each version of a source record's attributes in the batch. If a record repeats the same attributes,
/// the row of the first event comes first and is the one that is stored.
///
/// A version superseded within the batch is dated one millisecond earlier, because undoing a review answer finds the latest
/// version by time alone.
pub(super) fn history_rows<'b>(batch: &'b Batch<'_>) -> Vec<NewHistoryEntry<'b>> {
    let last: BTreeMap<&str, &String> = batch.links.iter().map(|link| (link.assertion.id, &link.statement.id)).collect();
    let at = |link: &Link<'_>| batch.now - i64::from(*last[link.assertion.id] != link.statement.id);
    let mut rows: Vec<_> = batch
        .links
        .iter()
        .map(|link| NewHistoryEntry {
            record_id: link.assertion.id,
            statement_id: &link.statement.id,
            event: link.assertion.event.as_str(),
            at: at(link),
        })
        .collect();
    rows.sort_by_key(|entry| entry.record_id);
    rows
}

/// Returns the rows that set or clear the warning "ID number held by another name", for the source records whose status changed
/// in the batch. The last change wins.
pub(super) fn number_remark_rows<'b>(batch: &'b Batch<'_>) -> Vec<NumberRemark<'b>> {
    let all =
        batch.doubt_changes.iter().map(|(person, statement, is_doubted)| ((&batch.person(*person).key, statement), *is_doubted));
    let last: BTreeMap<_, _> = all.collect();
    last.into_iter()
        .map(|((person, statement_id), is_doubted)| NumberRemark {
            records: PersonStatement { person, statement_id },
            remark: if is_doubted { OTHER_NAME } else { "" },
        })
        .collect()
}

pub(super) fn pins<'b>(batch: &'b Batch<'_>) -> Vec<PersonStatement<'b>> {
    batch.pins.iter().map(|(person, statement_id)| PersonStatement { person: &batch.person(*person).key, statement_id }).collect()
}

pub(super) fn surnames<'b>(batch: &'b Batch<'_>) -> Vec<NewSurname<'b>> {
    batch.surnames.new.iter().map(|(number_hash, surname)| NewSurname { number_hash, surname }).collect()
}

/// Returns a row with the final holder of each ID number that the batch transferred between persons.
pub(super) fn transfers<'b>(batch: &'b Batch<'_>) -> Vec<NumberTransfer<'b>> {
    let last: BTreeMap<_, _> = batch.transfers.iter().map(|(number, [_, to])| (number, &batch.person(*to).key)).collect();
    last.into_iter().map(|(hash, to)| NumberTransfer { hash, to: to.as_str() }).collect()
}

pub(super) fn names(batch: &Batch<'_>) -> BTreeMap<i64, i64> {
    let mut counts: BTreeMap<i64, i64> = BTreeMap::new();
    for (_, hash) in batch.links.iter().filter_map(|link| link.statement.name) {
        *counts.entry(hash).or_default() += 1;
        *counts.entry(0).or_default() += 1;
    }
    counts
}

pub(super) fn numbers<'b>(batch: &'b Batch<'_>, context: &MatchContext) -> Result<Vec<NewNumber<'b>>, Error> {
    let mut rows = Vec::new();
    for (person, number, query) in &batch.numbers {
        let sealed = context.keys.seal(match_context::NUMBER, &number.text)?;
        let (key, class) = (&batch.person(*person).key, number.class.as_str());
        rows.push(NewNumber { hash: &number.hash, key, sealed, class, event: query.event.as_str() });
    }
    rows.sort_by_key(|number| number.hash);
    Ok(rows)
}

/// Returns a row for each stored statement (a source record's attributes) that the batch moves to another person.
pub(super) fn moved<'b>(batch: &'b Batch<'_>) -> Vec<StatementMove<'b>> {
    let rows = batch.moves_of_stored_persons().map(|moved| {
        let (from, to) = (&batch.person(moved.from).key, &batch.person(moved.to).key);
        StatementMove { statement_id: &moved.statement.id, from, to }
    });
    rows.collect()
}

/// Returns a row with the retired and surviving key for each stored person whom the batch merged, dated `at`. A person created
/// and merged within this batch was never visible and needs none.
pub(super) fn retired<'b>(batch: &'b Batch<'_>, at: i64) -> Vec<Retirement<'b>> {
    let seen = batch.merges.iter().filter(|(retired, _)| !batch.states[*retired as usize].is_new);
    let rows = seen.map(|(retired, query)| {
        let (old, new) = (&batch.states[*retired as usize], batch.person(*retired));
        Retirement { old: old.key.as_str(), new: new.key.as_str(), reason: "evidence", event: query.event.as_str(), at }
    });
    rows.collect()
}

/// Derives a review task ID from `parts`, usually the reason, two person keys and an ID number hash.
pub(in crate::index) fn review_id(context: &MatchContext, parts: &[&str]) -> String {
    hex::encode(&context.keys.hash(b"review", parts)[..16])
}

/// Builds the database row of a review task. Its ID is derived from the reason and from the persons or record concerned, so the
/// same task is opened only once, whatever the answer was.
pub(super) fn review_row(batch: &Batch<'_>, review: &PendingReview<'_>, context: &MatchContext) -> NewReview {
    let (person, other) = (&batch.person(review.person).key, &batch.person(review.other).key);
    let hash = review.statement.number.as_ref().map_or("", |number| &number.hash);
    let parts = match review.is_second_thought {
        // The ID is the same whichever record raises the question again.
        true => [review.reason, person.min(other).as_str(), person.max(other).as_str(), ""],
        // One task covers all persons who share a reference.
        false if review.reason == OTHER_REFERENCE_NAME && person != other => {
            [review.reason, &review.assertion.reference_id, "", ""]
        }
        // One task per record, because each may belong to a different person. `Batch::renumbering_review_id` finds the
        // answer by this ID.
        false if review.reason == TWO_NUMBERS && review.score.is_none() => {
            [review.reason, review.assertion.id, other.as_str(), hash]
        }
        false => [review.reason, person.as_str(), other.as_str(), hash],
    };
    let id = review_id(context, &parts);
    let (query, score) = (review.assertion, review.score.as_ref());
    let bits = score.map_or(0, |score| tenths(score.bits));
    let evidence = match is_about_two(review.reason) {
        true => Evidence::Match { tenths: bits, model: context.weights.version.clone() },
        false => Evidence::Number,
    };
    let (persons, scored) = ([person.as_str(), other.as_str()], score.map(|score| (&batch.engine.scorer, score)));
    let (system, event, record, statement) = (query.system.as_str(), query.event.as_str(), query.id, &review.statement.id);
    NewReviewTask { id: &id, reason: review.reason, persons, evidence, scored, system, event, record, statement }.row(context)
}

fn text(evidence: &Evidence) -> String {
    // Serialising an enum of numbers and strings cannot fail.
    serde_json::to_string(evidence).unwrap_or_default()
}

/// A review task to open.
pub(in crate::index) struct NewReviewTask<'a> {
    pub id: &'a str,
    pub reason: &'a str,
    /// Keys of the two persons under review. They may be equal.
    pub persons: [&'a str; 2],
    pub evidence: Evidence,
    /// The scorer and the score, if the two were compared.
    pub scored: Option<(&'a Scorer, &'a Score)>,
    /// The source system of the record that raises the task. The next fields are its event ID, record ID and statement ID.
    pub system: &'a str,
    pub event: &'a str,
    pub record: &'a str,
    pub statement: &'a str,
}

impl NewReviewTask<'_> {
    pub fn row(&self, context: &MatchContext) -> repository::NewReview {
        let (bits, fields) =
            self.scored.map_or_else(|| (0, json!([])), |(scorer, score)| (tenths(score.bits), explained(scorer, score)));
        repository::NewReview {
            id: self.id.to_owned(),
            reason: self.reason.to_owned(),
            person_key: self.persons[0].to_owned(),
            other_key: self.persons[1].to_owned(),
            system: self.system.to_owned(),
            event_id: self.event.to_owned(),
            evidence: text(&self.evidence),
            tenths: bits,
            fields: fields.to_string(),
            model: context.weights.version.clone(),
            record_id: self.record.to_owned(),
            statement_id: self.statement.to_owned(),
        }
    }
}

/// Returns each compared field with its level and its weight in tenths of a bit, as JSON for a review task.
fn explained(scorer: &Scorer, score: &Score) -> Value {
    let fields = scorer.explain(score).into_iter();
    fields.map(|(field, level, bits)| json!({"field": field, "level": level, "tenths": tenths(bits)})).collect()
}
