//! Compares an answer with its query and classifies it as new, a correction, a duplicate or rejected.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    Answer, AnswerOutcome, consistency, parse, stored,
    write::{PendingWrites, RejectedAnswer},
};
use crate::{
    BAD_ANSWER, SECOND_ANSWER, Subject, WRONG_SUBJECT,
    storage::{VerificationStore, entry},
};
use db::{Error, Tx};
use errors::Fault;
use ledger::Kind;
use model::china::keyed_hash::KeyedHash;

/// The stored state of a query before an answer is applied.
pub(super) struct QueryState {
    request_no: String,
    state: String,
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
) -> Result<BTreeMap<String, QueryState>, Error> {
    // A query withdrawn from a mailbox may have been fetched while the authorisation was valid, so it accepts an answer. A
    // query that ended unacknowledged before a revocation accepts none, although it keeps its stored state, which a report
    // has already shown.
    let sql = "SELECT q.query_no, q.request_no, q.member, CASE WHEN q.state = 'CANCELLED' AND q.acked = 1 THEN 'ACKED' \
               WHEN q.state IN ('EXPIRED', 'FAILED', 'REFUSED') AND q.acked = 0 \
               AND (SELECT a.revoked_at FROM authorisation a WHERE a.no = v.authorisation) <> 0 THEN 'CANCELLED' ELSE q.state END, \
               q.answer, v.members, v.state, v.kinds, \
               CASE q.as_of WHEN '' THEN v.as_of ELSE q.as_of END, q.fault FROM verification_query q \
               JOIN verification v ON v.request_no = q.request_no \
               WHERE q.provider = $2 AND q.query_no IN (SELECT value ->> 0 FROM {rows})";
    let numbers: Vec<Value> = values.iter().map(|value| json!([value["query_no"].as_str().unwrap_or_default()])).collect();
    let mut queries = BTreeMap::new();
    for row in tx.read(sql, &[Value::Array(numbers).to_string().into(), provider.into()]).await? {
        let closed = row.text(6) == "CLOSED";
        let mut subjects: Vec<Subject> = if closed { Vec::new() } else { verifications.open(&row.text(5))? };
        let member_index = usize::try_from(row.int(2)).ok().filter(|member| *member < subjects.len());
        let kinds = serde_json::from_str::<Value>(&row.text(7)).unwrap_or_default()["kinds"].clone();
        let answer = if row.text(4).is_empty() { None } else { Some(stored::open(verifications, row.str(4), &kinds)?) };
        let query = QueryState {
            request_no: row.text(1),
            kinds,
            as_of: row.text(8),
            subject: member_index.map(|member| subjects.swap_remove(member)),
            answer,
            sealed: row.text(4),
            has_fault: !row.text(9).is_empty(),
            state: if closed { "CANCELLED".to_owned() } else { row.text(3) },
        };
        queries.insert(row.text(0), query);
    }
    Ok(queries)
}

/// Parses an answer and checks that it is acceptable for this query.
fn validate_answer(query: &QueryState, value: &Value, provider_kinds: &[String], may_correct: bool) -> Result<Answer, Fault> {
    if query.state == "CANCELLED" {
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
    if !may_correct && query.state == "ANSWERED" && query.answer.as_ref().is_some_and(|previous| !previous.agrees(&answer)) {
        let fault = Fault::new(SECOND_ANSWER, "this query has another answer, which may be newer");
        return Err(fault.at_pointer("/query_no").expected("to correct, a new .RSP named as the .REQ"));
    }
    Ok(answer)
}

/// Classifies one answer and adds the resulting writes to `work`.
pub(super) fn classify_answer(
    verifications: &VerificationStore,
    work: &mut PendingWrites,
    provider: &str,
    query: &mut QueryState,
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
    if query.state == "ANSWERED" && query.answer.as_ref().is_some_and(|previous| previous.agrees(&answer)) {
        // Store the later time, because the repeat may retract an answer that is still in transit and must then count as
        // older.
        if answer.answered_at > query.answer.as_ref().and_then(|previous| previous.answered_at) {
            work.repeated.retain(|row| row[0] != number);
            work.repeated.push(json!([number, verifications.seal(&answer), query.sealed]));
            query.answer = Some(answer);
        }
        if query.has_fault && may_correct {
            work.upheld.push(json!([number]));
        }
        return AnswerOutcome::Duplicate;
    }
    let corrects = query.state == "ANSWERED";
    // If a batch has two answers to one query, the last wins.
    work.answered.retain(|row| row[0] != number);
    work.answered.push(json!([number, answer.outcome, verifications.seal(&answer), query.sealed]));
    let requests = if corrects { &mut work.corrected } else { &mut work.requests };
    requests.push(json!([query.request_no]));
    let body = json!({ "request": query.request_no, "provider": provider, "outcome": answer.outcome,
        "late": query.state == "EXPIRED", "corrects": corrects });
    work.rows.push(entry(Kind::Answered, number, body));
    "ANSWERED".clone_into(&mut query.state);
    query.answer = Some(answer);
    let request_no = query.request_no.clone();
    if corrects { AnswerOutcome::Corrected { request_no } } else { AnswerOutcome::New { request_no } }
}

/// Returns a keyed hash that identifies an answer without storing its content.
pub(super) fn digest(verifications: &VerificationStore, value: &Value) -> String {
    KeyedHash::new(&verifications.keys.hmac).hex(&value.to_string())
}
