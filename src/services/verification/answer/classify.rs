//! Compares an answer with its query and classifies it as new, a correction, a duplicate or rejected.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    Answer, AnswerOutcome, consistency, parse, stored,
    write::{PendingWrites, RejectedAnswer},
};
use crate::{
    BAD_ANSWER, SECOND_ANSWER, Subject, WRONG_SUBJECT,
    repository::{
        QueryState, RequestState,
        queries::{self, NewAnswer},
    },
    storage::{VerificationStore, entry},
};
use db::{Error, Tx};
use errors::Fault;
use ledger::Kind;
use model::china::keyed_hash::KeyedHash;

/// The stored state of a query before an answer is applied.
pub(super) struct StoredQuery {
    request_no: String,
    state: Option<QueryState>,
    subject: Option<Subject>,
    /// The data kinds that the household authorised and the request named.
    kinds: Value,
    /// The reference date of the query.
    as_of: String,
    /// The existing answer in its stored, encrypted form.
    sealed: String,
    answer: Option<Answer>,
    /// For an answered query, true if a correction was rejected.
    has_fault: bool,
}

pub(super) async fn load_queries(
    verifications: &VerificationStore,
    tx: &mut Tx,
    provider: &str,
    values: &[Value],
) -> Result<BTreeMap<String, StoredQuery>, Error> {
    let numbers: Vec<&str> = values.iter().map(|value| value["query_no"].as_str().unwrap_or_default()).collect();
    let mut by_number = BTreeMap::new();
    for target in queries::answer_targets(tx, provider, &numbers).await? {
        let closed = target.request_state == Some(RequestState::Closed);
        let mut subjects: Vec<Subject> = if closed { Vec::new() } else { verifications.open(&target.encrypted_members)? };
        let member_index = usize::try_from(target.member).ok().filter(|member| *member < subjects.len());
        let kinds = serde_json::from_str::<Value>(&target.kinds).unwrap_or_default()["kinds"].clone();
        let sealed = target.encrypted_answer;
        let answer = if sealed.is_empty() { None } else { Some(stored::open(verifications, &sealed, &kinds)?) };
        let query = StoredQuery {
            request_no: target.request_no,
            kinds,
            as_of: target.as_of,
            subject: member_index.map(|member| subjects.swap_remove(member)),
            answer,
            sealed,
            has_fault: target.has_fault,
            state: if closed { Some(QueryState::Cancelled) } else { target.state },
        };
        by_number.insert(target.number, query);
    }
    Ok(by_number)
}

/// Parses a provider's answer, and rejects it if the query is cancelled, the person is wrong, totals or dates are inconsistent,
/// or a later answer is stored. Unless `may_correct` is set, it also rejects an answer that differs from the stored answer.
fn validate_answer(query: &StoredQuery, value: &Value, provider_kinds: &[String], may_correct: bool) -> Result<Answer, Fault> {
    if query.state == Some(QueryState::Cancelled) {
        // Keep the message short enough for a line of an `.ERR` file.
        return Err(Fault::new(BAD_ANSWER, "the query is cancelled or closed").at_pointer("/query_no"));
    }
    // Check the subject first. An answer about the wrong person is the most serious error.
    let subject = parse::subject(&value["subject"])?;
    if !query.subject.as_ref().is_some_and(|queried| queried.is(&subject.name, &subject.id_type, &subject.id_number)) {
        return Err(Fault::new(WRONG_SUBJECT, "the answer is about another person").at_pointer("/subject"));
    }
    let mut answer = parse::read(value, provider_kinds)?;
    consistency::check_single_total(&value["totals"], &answer, &query.kinds, provider_kinds)?;
    parse::drop_unrequested(&mut answer, &query.kinds);
    consistency::check_balance_date(&value["as_of"], &answer, &query.as_of)?;
    consistency::check_ownership_dates(&value["answers"], &answer, &query.as_of)?;
    let newest = query.answer.as_ref().and_then(|previous| previous.answered_at);
    if answer.answered_at.zip(newest).is_some_and(|(this, newest)| this < newest) {
        return Err(Fault::new(SECOND_ANSWER, "this query already has a later answer").at_pointer("/answered_at"));
    }
    // An answer without a time inherits the previous time, so that older answers are still rejected.
    answer.answered_at = answer.answered_at.or(newest);
    if !may_correct
        && query.state == Some(QueryState::Answered)
        && query.answer.as_ref().is_some_and(|previous| !previous.agrees(&answer))
    {
        let fault = Fault::new(SECOND_ANSWER, "this query has another answer, which may be newer");
        return Err(fault.at_pointer("/query_no").expected("to correct, a new .RSP named as the .REQ"));
    }
    Ok(answer)
}

/// Classifies a provider's answer to the query `number` as new, a correction, a duplicate or rejected. Updates `query` and adds
/// the resulting database writes to `work`.
pub(super) fn classify_answer(
    verifications: &VerificationStore,
    work: &mut PendingWrites,
    provider: &str,
    query: &mut StoredQuery,
    number: &str,
    value: &Value,
    may_correct: bool,
) -> AnswerOutcome {
    let provider_kinds = verifications.providers.find(provider).map_or(&[][..], |source| &source.answers.kinds);
    let answer = match validate_answer(query, value, provider_kinds, may_correct) {
        Ok(answer) => answer,
        Err(fault) => {
            work.rejected.push(RejectedAnswer {
                number: number.to_owned(),
                digest: digest(verifications, value),
                fault: fault.clone(),
            });
            return AnswerOutcome::Refused(fault);
        }
    };
    if query.state == Some(QueryState::Answered) && query.answer.as_ref().is_some_and(|previous| previous.agrees(&answer)) {
        // Store the later time, because the repeat may retract an answer that is still in transit and must then count as
        // older.
        if answer.answered_at > query.answer.as_ref().and_then(|previous| previous.answered_at) {
            work.repeated.retain(|earlier| earlier.number != number);
            work.repeated.push(new_answer(verifications, query, number, &answer));
            query.answer = Some(answer);
        }
        if query.has_fault && may_correct {
            work.upheld.push(number.to_owned());
        }
        return AnswerOutcome::Duplicate;
    }
    let corrects = query.state == Some(QueryState::Answered);
    // If a batch has two answers to one query, the last wins.
    work.answered.retain(|earlier| earlier.number != number);
    work.answered.push(new_answer(verifications, query, number, &answer));
    let requests = if corrects { &mut work.corrected } else { &mut work.requests };
    requests.push(query.request_no.clone());
    let body = json!({ "request": query.request_no, "provider": provider, "outcome": answer.outcome,
        "late": query.state == Some(QueryState::Expired), "corrects": corrects });
    work.rows.push(entry(Kind::Answered, number, body));
    query.state = Some(QueryState::Answered);
    query.answer = Some(answer);
    let request_no = query.request_no.clone();
    if corrects { AnswerOutcome::Corrected { request_no } } else { AnswerOutcome::New { request_no } }
}

fn new_answer(verifications: &VerificationStore, query: &StoredQuery, number: &str, answer: &Answer) -> NewAnswer {
    NewAnswer {
        number: number.to_owned(),
        outcome: answer.outcome.clone(),
        encrypted: verifications.seal(answer),
        replaces: query.sealed.clone(),
    }
}

/// Returns a keyed hash that identifies an answer without storing its content.
pub(super) fn digest(verifications: &VerificationStore, value: &Value) -> String {
    KeyedHash::new(&verifications.keys.hmac).hex(&value.to_string())
}
