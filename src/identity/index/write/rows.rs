//! Converts the decisions of a batch to input rows for its SQL statements.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::NewReviewTask;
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
use db::{Error, Rows};

pub(super) fn persons(batch: &Batch<'_>, context: &MatchContext, is_new: bool) -> Result<Rows, Error> {
    let touched = batch.touched.iter().map(|person| batch.person(batch.root(*person)));
    golden_rows(touched.filter(|state| state.is_new == is_new), context)
}

pub(super) fn claims(batch: &Batch<'_>, context: &MatchContext) -> Rows {
    zero_numbers::claims(batch.touched.iter().map(|person| batch.person(*person)), context)
}

/// Returns a row for each person: key, encrypted golden record and sequence number.
pub(in crate::index) fn golden_rows<'s>(
    states: impl Iterator<Item = &'s PersonState>,
    context: &MatchContext,
) -> Result<Rows, Error> {
    let states: BTreeMap<_, _> = states.map(|state| (&state.key, state)).collect();
    let sealed = |state: &PersonState| golden::seal(&context.keys, &golden::golden(&context.rules, &state.candidate_values()));
    states.into_iter().map(|(key, state)| Ok((key, sealed(state)?, state.seq))).collect()
}

pub(super) fn statements(batch: &Batch<'_>, context: &MatchContext) -> Result<Rows, Error> {
    let all = batch.links.iter().map(|link| &link.statement).chain(batch.pending_reviews.iter().map(|review| &review.statement));
    let distinct: BTreeMap<_, _> = all.map(|statement| (&statement.id, statement)).collect();
    distinct.into_iter().map(|(id, statement)| Ok((id, context.seal(&statement.attributes)?))).collect()
}

/// Returns the link rows of the known or the new records. A record that appears twice in the batch is inserted by its first
/// link and updated to its last statement.
pub(super) fn links(batch: &Batch<'_>, is_known: bool) -> Rows {
    let wanted = batch.links.iter().filter(|link| link.is_known == is_known);
    let last: BTreeMap<&str, &Link<'_>> = wanted.map(|link| (link.assertion.id, link)).collect();
    let mut rows = Rows::default();
    for (id, Link { assertion: asked, person, evidence, statement, remarks, .. }) in last {
        let record = (id, &asked.system, &asked.reference);
        rows.push((record, &batch.person(*person).key, text(evidence), &asked.event, &statement.id, remarks));
    }
    rows
}

/// Returns the rows of the statement history. For a repeated statement the first event counts.
///
/// A statement superseded within the batch is dated one millisecond earlier, because undoing an answer finds the latest one
/// by time alone.
pub(super) fn history_rows(batch: &Batch<'_>) -> Rows {
    let last: BTreeMap<&str, &String> = batch.links.iter().map(|link| (link.assertion.id, &link.statement.id)).collect();
    let at = |link: &Link<'_>| batch.now - i64::from(*last[link.assertion.id] != link.statement.id);
    let mut rows: Vec<_> =
        batch.links.iter().map(|link| (link.assertion.id, &link.statement.id, &link.assertion.event, at(link))).collect();
    rows.sort_by_key(|(reference, ..)| *reference);
    rows.into_iter().collect()
}

/// Returns a row of person key, statement ID and final remark for each statement whose doubt changed.
pub(super) fn number_remark_rows(batch: &Batch<'_>) -> Rows {
    let all =
        batch.doubt_changes.iter().map(|(person, statement, is_doubted)| ((&batch.person(*person).key, statement), *is_doubted));
    let last: BTreeMap<_, _> = all.collect();
    last.into_iter().map(|(statement, is_doubted)| (statement, if is_doubted { OTHER_NAME } else { "" })).collect()
}

pub(super) fn names(batch: &Batch<'_>) -> Rows {
    let mut counts: BTreeMap<i64, i64> = BTreeMap::new();
    for (_, hash) in batch.links.iter().filter_map(|link| link.statement.name) {
        *counts.entry(hash).or_default() += 1;
        *counts.entry(0).or_default() += 1;
    }
    counts.into_iter().collect()
}

pub(super) fn numbers(batch: &Batch<'_>, context: &MatchContext) -> Result<Rows, Error> {
    let mut rows = Vec::new();
    for (person, number, query) in &batch.numbers {
        let sealed = context.keys.seal(match_context::NUMBER, &number.text)?;
        rows.push((&number.hash, &batch.person(*person).key, sealed, number.class.as_str(), &query.event));
    }
    rows.sort_by_key(|(hash, ..)| *hash);
    Ok(rows.into_iter().collect())
}

/// Returns the rows of the stored statements that move to another person.
pub(super) fn moved(batch: &Batch<'_>) -> Vec<Value> {
    let rows = batch.moves_of_stored_persons().map(|moved| {
        let (old, new) = (&batch.person(moved.from).key, &batch.person(moved.to).key);
        json!({"old": old, "new": new, "i": moved.statement.id})
    });
    rows.collect()
}

/// Returns the rows of the stored persons that were merged. A person created and merged within this batch was never visible
/// and needs none.
pub(super) fn retired(batch: &Batch<'_>, at: i64) -> Vec<Value> {
    let seen = batch.merges.iter().filter(|(retired, _)| !batch.states[*retired as usize].is_new);
    let rows = seen.map(|(retired, query)| {
        let (old, new) = (&batch.states[*retired as usize], batch.person(*retired));
        retired_row(old.key.as_str(), new.key.as_str(), "evidence", query.event.as_str(), at)
    });
    rows.collect()
}

/// Builds a row for [`retire`](super::retire). The change ID includes the time, because a key can be revived by a split and
/// retired again.
pub(in crate::index) fn retired_row(old: &str, new: &str, reason: &str, event: &str, at: i64) -> Value {
    json!({"old": old, "new": new, "why": reason, "e": event, "at": at.to_string(), "id": format!("merged:{old}:{at}")})
}

/// Derives a review task ID from `parts`, usually the reason, two person keys and an ID number hash.
pub(in crate::index) fn review_id(context: &MatchContext, parts: &[&str]) -> String {
    hex::encode(&context.keys.hash(b"review", parts)[..16])
}

/// Builds the row of a review task. Its ID is derived from the question, so the same question is asked only once, whatever
/// the answer was.
pub(super) fn review_row(batch: &Batch<'_>, review: &PendingReview<'_>, context: &MatchContext) -> Value {
    let (person, other) = (&batch.person(review.person).key, &batch.person(review.other).key);
    let hash = review.statement.number.as_ref().map_or("", |number| &number.hash);
    let parts = match review.is_second_thought {
        // The ID is the same whichever record raises the question again.
        true => [review.reason, person.min(other).as_str(), person.max(other).as_str(), ""],
        // One task covers all persons who share a reference.
        false if review.reason == OTHER_REFERENCE_NAME && person != other => {
            [review.reason, &review.assertion.reference_id, "", ""]
        }
        // One task per record, because each may belong to a different person. `Batch::renumbering` finds the answer by this
        // ID.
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

pub(super) fn text(evidence: &Evidence) -> String {
    // Serialising an enum of numbers and strings cannot fail.
    serde_json::to_string(evidence).unwrap_or_default()
}
