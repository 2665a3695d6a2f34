//! Validates a request to verify a household, and fans it out into one query per person and provider.

mod form;
mod numbers;

use serde_json::{Value, json};
use time::{Date, OffsetDateTime};

use super::{
    BAD_PURPOSE, INCOMPLETE, NOT_ANSWERED, OTHER_REQUEST, Subject,
    authorisation::{self, Refusal, RequestedScope},
    providers::{ProviderConfig, is_same_kind},
    repository::{
        RequestState,
        queries::{self, NewQuery},
        requests::{self, ExistingRequest, NewRequest, RequestScope},
    },
    storage::{MAX_ATTEMPTS, VerificationStore, entry},
};
use db::Error;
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

/// Validates a request to verify a household's assets, stores it, and creates one query per member and provider. Resubmitting
/// it is idempotent. `by` is the submitter: a partner or `operator`.
pub async fn begin(verifications: &VerificationStore, request: &Request, by: &str) -> Result<RequestOutcome, Fault> {
    if let Err(fault) = request.check(&verifications.providers) {
        // The request may have been accepted under earlier rules. An error would make its sender believe that no queries are
        // running.
        let request_no = numbers::request_number(verifications, request).await.map_err(|error| error.fault())?;
        let existing = requests::existing(&verifications.store, &request_no).await.map_err(|error| error.fault())?;
        let is_known = existing.is_some_and(|existing| is_repeat(verifications, &existing, request, by));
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
    if let Some(existing) = requests::existing_in(&mut tx, &request_no).await?
        && existing.state != Some(RequestState::Refused)
    {
        if !is_repeat(verifications, &existing, request, by) {
            let fault = Fault::new(OTHER_REQUEST, "a request with this number already exists with different content");
            return Ok(RequestOutcome::Refused { request_no, fault });
        }
        return Ok(RequestOutcome::Duplicate { request_no });
    }
    let context = json!({ "authorisation": request.authorisation, "purpose": request.purpose, "division": request.division,
        "operator": redact_numbers(&request.operator), "by": by });
    let state = if verdict.is_ok() { RequestState::Open } else { RequestState::Refused };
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

/// Returns whether `request` is a resubmission of the stored verification request `existing`: the stored request was not
/// rejected, has the same content hash, and was also submitted by `by`.
fn is_repeat(verifications: &VerificationStore, existing: &ExistingRequest, request: &Request, by: &str) -> bool {
    let stored: Value = serde_json::from_str(&existing.kinds).unwrap_or_default();
    let is_same = stored["content"] == numbers::content_hash(&verifications.keys, request)
        || stored["content"] == numbers::format_1_content_hash(request);
    existing.state != Some(RequestState::Refused) && is_same && existing.asked_by == by
}

async fn insert(
    verifications: &VerificationStore,
    tx: &mut db::Tx,
    request: &Request,
    request_no: &str,
    by: &str,
    state: RequestState,
    content: &str,
) -> Result<(), Error> {
    let declared =
        json!({ "declared": request.declared, "standard_month": request.standard_month, "household": request.household });
    // Store no personal data for a rejected request. It gets no report, so nothing would trigger its erasure.
    let (members, declared) = if state == RequestState::Refused {
        (String::new(), String::new())
    } else {
        (verifications.seal(&request.subjects()), verifications.seal(&declared))
    };
    let scope = RequestScope {
        request_no: request_no.to_owned(),
        authorisation: request.authorisation.clone(),
        division: request.division.clone(),
        kinds: json!({ "kinds": request.kinds, "content": content }).to_string(),
        encrypted_members: members,
    };
    let new = NewRequest {
        scope,
        purpose: &request.purpose,
        operator: redact_numbers(&request.operator).to_string(),
        asked_by: by,
        as_of: &request.as_of,
        encrypted_declaration: declared,
        state,
    };
    if requests::insert(tx, new).await? {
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
    let mut new = Vec::new();
    for source in sources {
        let (provider, due_at) = (source.code(), due(source.answers.within, today, now));
        for (member, subject) in subjects.iter().enumerate() {
            new.push(NewQuery { number: query_no(&verifications.keys, request_no, subject, provider), member, provider, due_at });
        }
    }
    queries::insert(tx, request_no, 0, "", &new).await?;
    Ok(new.len())
}

/// Returns the deadline, in Unix milliseconds, for a provider's answer to a query created `now`. `within` allows either a fixed
/// duration or a number of working days after `today`.
pub fn due(within: AnswerDeadline, today: Date, now: i64) -> i64 {
    match within {
        AnswerDeadline::Time(time) => now.saturating_add(i64::try_from(time.as_millis()).unwrap_or(i64::MAX)),
        AnswerDeadline::Workdays(count) => after_workdays(count, today, now),
    }
}

/// Returns 17:00 China time on the day that is `count` working days after `today`, in Unix milliseconds. Falls back to `now` if
/// that time cannot be computed.
pub fn after_workdays(count: u32, today: Date, now: i64) -> i64 {
    let last = clock::iso_date(add_workdays(today, count));
    let text = format!("{last}T{CLOSE_OF_BUSINESS}");
    let moment = OffsetDateTime::parse(&text, &time::format_description::well_known::Rfc3339);
    moment.map_or(now, |moment| moment.unix_timestamp() * 1000)
}
