//! Validates a request to verify a household, and fans it out into one query per person and provider.

mod form;
mod numbers;

use serde_json::{Value, json};
use time::{Date, OffsetDateTime};

use super::{
    BAD_PURPOSE, INCOMPLETE, NOT_ANSWERED, OTHER_REQUEST, Subject,
    authorisation::{self, Refusal, RequestedScope},
    due::UNSCHEDULED,
    providers::{ProviderConfig, is_same_kind},
    storage::{MAX_ATTEMPTS, VerificationStore, entry},
};
use db::{Arg, Error, Row};
use errors::Fault;
use ledger::Kind;
use model::{agreements::partner::AnswerDeadline, china::workday::add_workdays, clock};
use telemetry::log::redact_numbers;

pub use form::Request;
pub use numbers::query_no;
pub(super) use numbers::{appeal_provider_key, keyed_id, public_id};

/// The time of day at which a deadline in working days ends.
const CLOSE_OF_BUSINESS: &str = "17:00:00+08:00";

/// The result of submitting a verification request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestOutcome {
    /// The request was accepted and created this many queries.
    Open { request_no: String, queries: usize },
    /// The same request already exists.
    Duplicate { request_no: String },
    /// The request was rejected and no query was created.
    Refused { request_no: String, fault: Fault },
}

/// Validates a request and creates its queries. `by` is the submitter: a partner or `operator`.
pub async fn begin(verifications: &VerificationStore, request: &Request, by: &str) -> Result<RequestOutcome, Fault> {
    if let Err(fault) = request.check(&verifications.providers) {
        // The request may have been accepted under earlier rules. An error would make its sender believe that no queries are
        // running.
        let request_no = numbers::request_number(verifications, request).await.map_err(|error| error.fault())?;
        let rows =
            verifications.store.read(EXISTING_REQUEST, &[request_no.as_str().into()]).await.map_err(|error| error.fault())?;
        let is_known = rows.first().is_some_and(|row| is_repeat(verifications, row, request, by));
        return if is_known { Ok(RequestOutcome::Duplicate { request_no }) } else { Err(fault) };
    }
    let mut attempt = 1;
    loop {
        match try_begin(verifications, request, by).await {
            Ok(outcome) => return Ok(outcome),
            Err(error) if attempt == MAX_ATTEMPTS => return Err(error.fault()),
            Err(_) => attempt += 1,
        }
    }
}

async fn try_begin(verifications: &VerificationStore, request: &Request, by: &str) -> Result<RequestOutcome, Error> {
    let request_no = numbers::request_number(verifications, request).await?;
    let subjects = request.subjects();
    let stored = authorisation::get(verifications, &request.authorisation).await?;
    let sources = verifications.providers.providers_for(&request.kinds, &request.providers);
    let verdict = if request.purpose_is_good() {
        let (division, kinds, today) = (request.division.as_str(), request.kinds.as_slice(), clock::today());
        authorisation::check_new_request(stored.as_ref(), &RequestedScope { division, kinds, subjects: &subjects, today })
            .and_then(|()| {
                let answered =
                    |kind: &String| sources.iter().any(|source| source.answers.kinds.iter().any(|own| is_same_kind(kind, own)));
                if stored.as_ref().is_some_and(|stored| request.loses_member(stored, &subjects)) {
                    Err(Refusal(INCOMPLETE, "two members of the authorisation have the same ID number"))
                } else if kinds.iter().all(answered) {
                    Ok(())
                } else {
                    Err(Refusal(NOT_ANSWERED, "no connected provider answers one of the requested kinds"))
                }
            })
    } else {
        Err(Refusal(BAD_PURPOSE, "this purpose does not permit asset verification"))
    };
    let mut tx = verifications.store.begin().await?;
    let content = numbers::content_hash(&verifications.keys, request);
    if let Some(row) = tx.read(EXISTING_REQUEST, &[request_no.as_str().into()]).await?.first()
        && row.text(0) != "REFUSED"
    {
        if !is_repeat(verifications, row, request, by) {
            let fault = Fault::new(OTHER_REQUEST, "a request with this number already exists with different content");
            return Ok(RequestOutcome::Refused { request_no, fault });
        }
        return Ok(RequestOutcome::Duplicate { request_no });
    }
    let context = json!({ "authorisation": request.authorisation, "purpose": request.purpose, "division": request.division,
        "operator": redact_numbers(&request.operator), "by": by });
    let state = if verdict.is_ok() { "OPEN" } else { "REFUSED" };
    insert(verifications, &mut tx, request, &request_no, by, state, &content).await?;
    let outcome = match verdict {
        Err(Refusal(code, text)) => {
            let mut body = context;
            body["code"] = code.to_string().into();
            verifications.append_to_ledger(&mut tx, vec![entry(Kind::Refused, &request_no, body)]).await?;
            RequestOutcome::Refused { request_no, fault: Fault::new(code, text) }
        }
        Ok(()) => {
            let queries = fan_out(verifications, &mut tx, &sources, &request_no, &subjects).await?;
            let mut body = context;
            body["queries"] = queries.into();
            verifications.append_to_ledger(&mut tx, vec![entry(Kind::Asked, &request_no, body)]).await?;
            RequestOutcome::Open { request_no, queries }
        }
    };
    tx.commit().await?;
    Ok(outcome)
}

const EXISTING_REQUEST: &str = "SELECT state, asked_by, kinds FROM verification WHERE request_no = $1";

/// Returns whether the row from [`EXISTING_REQUEST`] is an accepted request with the same content and submitter.
fn is_repeat(verifications: &VerificationStore, row: &Row, request: &Request, by: &str) -> bool {
    let stored: Value = serde_json::from_str(&row.text(2)).unwrap_or_default();
    let is_same = stored["content"] == numbers::content_hash(&verifications.keys, request)
        || stored["content"] == numbers::legacy_content_hash(request);
    row.text(0) != "REFUSED" && is_same && row.text(1) == by
}

async fn insert(
    verifications: &VerificationStore,
    tx: &mut db::Tx,
    request: &Request,
    request_no: &str,
    by: &str,
    state: &str,
    content: &str,
) -> Result<(), Error> {
    let sql = "INSERT INTO verification (request_no, authorisation, purpose, division, operator, asked_by, as_of, kinds, members, declared, state, version, at) \
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, 0, $12) \
               ON CONFLICT (request_no) DO UPDATE SET authorisation = excluded.authorisation, purpose = excluded.purpose, division = excluded.division, \
               operator = excluded.operator, asked_by = excluded.asked_by, as_of = excluded.as_of, kinds = excluded.kinds, members = excluded.members, \
               declared = excluded.declared, state = excluded.state, at = excluded.at WHERE verification.state = 'REFUSED'";
    let declared =
        json!({ "declared": request.declared, "standard_month": request.standard_month, "household": request.household });
    // Store no personal data for a rejected request. It gets no report, so nothing would trigger its erasure.
    let (members, declared) = if state == "REFUSED" {
        (String::new(), String::new())
    } else {
        (verifications.seal(&request.subjects()), verifications.seal(&declared))
    };
    let args: [Arg; 12] = [
        request_no.into(),
        request.authorisation.as_str().into(),
        request.purpose.as_str().into(),
        request.division.as_str().into(),
        redact_numbers(&request.operator).into(),
        by.into(),
        request.as_of.as_str().into(),
        json!({ "kinds": request.kinds, "content": content }).to_string().into(),
        members.into(),
        declared.into(),
        state.into(),
        clock::millis().into(),
    ];
    if tx.execute(sql, &args).await? == 1 {
        Ok(())
    } else {
        Err(Error::Conflict("the same request was submitted concurrently".to_owned()))
    }
}

async fn fan_out(
    verifications: &VerificationStore,
    tx: &mut db::Tx,
    sources: &[&ProviderConfig],
    request_no: &str,
    subjects: &[Subject],
) -> Result<usize, Error> {
    let (today, now) = (clock::today(), clock::millis());
    let mut rows = Vec::new();
    for source in sources {
        let (code, due) = (source.code(), due(source.answers.within, today, now));
        for (member, subject) in subjects.iter().enumerate() {
            rows.push(json!([query_no(&verifications.keys, request_no, subject, code), member, code, due]));
        }
    }
    insert_queries(tx, request_no, (0, ""), &rows).await?;
    Ok(rows.len())
}

/// Inserts queries given as `[number, member index, provider, deadline]`. `round` is the appeal round. For the original
/// queries it is 0 and `as_of` is empty.
pub(super) async fn insert_queries(
    tx: &mut db::Tx,
    request_no: &str,
    (round, as_of): (i64, &str),
    rows: &[Value],
) -> Result<(), Error> {
    let sql = "INSERT INTO verification_query (query_no, request_no, member, provider, state, outcome, answer, fault, due_at, next_at, attempts, sent_at, answered_at, turn, as_of) \
               SELECT value ->> 0, $2, CAST(value ->> 1 AS BIGINT), value ->> 2, 'CREATED', '', '', '', CAST(value ->> 3 AS BIGINT), CAST($5 AS BIGINT), 0, 0, 0, CAST($3 AS BIGINT), $4 \
               FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    tx.execute(
        sql,
        &[Value::Array(rows.to_vec()).to_string().into(), request_no.into(), round.into(), as_of.into(), UNSCHEDULED.into()],
    )
    .await?;
    Ok(())
}

/// Returns the deadline for an answer, in Unix milliseconds.
pub fn due(within: AnswerDeadline, today: Date, now: i64) -> i64 {
    match within {
        AnswerDeadline::Time(time) => now.saturating_add(i64::try_from(time.as_millis()).unwrap_or(i64::MAX)),
        AnswerDeadline::Workdays(count) => after_workdays(count, today, now),
    }
}

/// Returns the close of business `count` working days after today, in Unix milliseconds.
pub fn after_workdays(count: u32, today: Date, now: i64) -> i64 {
    let last = clock::iso_date(add_workdays(today, count));
    let text = format!("{last}T{CLOSE_OF_BUSINESS}");
    let moment = OffsetDateTime::parse(&text, &time::format_description::well_known::Rfc3339);
    moment.map_or(now, |moment| moment.unix_timestamp() * 1000)
}
