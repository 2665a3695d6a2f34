//! Appeals against a bank's answer. One officer requests a second query and another approves it. Only that bank is then
//! queried again, with new query numbers and the same authorisation. The next report shows the result.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    NO_REQUEST, Subject,
    authorisation::{self, Refusal, RequestedScope},
    repository::{
        AppealState, RequestState,
        answers::{self, AppealSummary, NewAppeal, OpenAppeal},
        queries::{self, NewQuery},
        requests,
    },
    request,
    storage::{MAX_ATTEMPTS, VerificationStore, entry},
};
use db::{Error, Tx};
use errors::{Code, Fault};
use ledger::Kind;
use model::clock;
use telemetry::log::redact_numbers;

/// The request has no report to appeal against, the bank was not queried, or an appeal is already open.
pub const NO_APPEAL: Code = Code::new(6902);
/// The officer who requested a second query also tried to approve it.
pub const FOUR_EYES: Code = Code::new(6903);

/// Maximum lengths in characters of an officer's name and of a reason.
const MAX_CHARS: (usize, usize) = (60, 1000);

/// The author and reason of an appeal.
#[derive(Debug, Clone, Copy)]
pub struct AppealInput<'a> {
    pub by: &'a str,
    /// The reason, which is stored encrypted until the request is closed.
    pub reason: &'a str,
}

fn appeal_error(text: &str) -> Fault {
    Fault::new(NO_APPEAL, text).hint("`civilhub verify status` and `verify appeals` show the state of the request")
}

/// Stores an officer's appeal against one provider's answers in a verification report, and returns the appeal's ID. The
/// provider is not queried again until another officer approves.
///
/// # Errors
/// [`NO_APPEAL`], or the database failed.
pub async fn file_appeal(
    verifications: &VerificationStore,
    request_no: &str,
    provider: &str,
    input: AppealInput<'_>,
) -> Result<String, Fault> {
    let is_valid = |text: &str, limit: usize| !text.trim().is_empty() && text.chars().count() <= limit;
    if !is_valid(input.by, MAX_CHARS.0) || !is_valid(input.reason, MAX_CHARS.1) {
        return Err(appeal_error("an appeal needs the requester's name and a reason")
            .expected(format!("at most {} and {} characters", MAX_CHARS.0, MAX_CHARS.1)));
    }
    let mut attempt = 1;
    loop {
        match try_file_appeal(verifications, request_no, provider, input).await {
            Ok(result) => return result,
            Err(error) if attempt == MAX_ATTEMPTS => return Err(error.fault()),
            Err(_) => attempt += 1,
        }
    }
}

/// Approves or rejects the appeal `id` as the officer `by`. Approval creates new queries to the appealed provider. Returns
/// their number, which is 0 for a rejection.
///
/// # Errors
/// [`FOUR_EYES`], [`NO_APPEAL`], the authorisation is no longer valid, or the database failed.
pub async fn decide(verifications: &VerificationStore, id: &str, by: &str, approve: bool) -> Result<usize, Fault> {
    if by.trim().is_empty() || by.chars().count() > MAX_CHARS.0 {
        return Err(appeal_error("a decision needs the deciding officer's name"));
    }
    let mut attempt = 1;
    loop {
        match try_decide(verifications, id, by, approve).await {
            Ok(result) => return result,
            Err(error) if attempt == MAX_ATTEMPTS => return Err(error.fault()),
            Err(_) => attempt += 1,
        }
    }
}

async fn try_file_appeal(
    verifications: &VerificationStore,
    request_no: &str,
    provider: &str,
    input: AppealInput<'_>,
) -> Result<Result<String, Fault>, Error> {
    let mut tx = verifications.store.begin().await?;
    let Some(counts) = answers::appeal_counts(&mut tx, request_no, provider).await? else {
        return Ok(Err(Fault::new(NO_REQUEST, "no request has this number")));
    };
    if counts.request_state != Some(RequestState::Reported) {
        return Ok(Err(appeal_error("there is no report to appeal against, or its details have been erased")));
    }
    if counts.queries == 0 {
        return Ok(Err(appeal_error("this provider was not queried")));
    }
    if counts.open_appeals > 0 {
        // Make retries idempotent: a caller that lost the response cannot look up the appeal's ID.
        let own = answers::open_appeals_by(&mut tx, request_no, provider, input.by.trim()).await?;
        let same = own
            .into_iter()
            .find(|appeal| verifications.open::<String>(&appeal.encrypted_reason).is_ok_and(|reason| reason == input.reason));
        return Ok(same
            .map(|appeal| appeal.id)
            .ok_or_else(|| appeal_error("an appeal about this provider is already awaiting a decision")));
    }
    let id = format!("AP-{}", request::public_id(&[request_no, provider, &counts.appeals.to_string()]));
    let encrypted_reason = verifications.seal(&input.reason);
    answers::insert_appeal(&mut tx, NewAppeal { id: &id, request_no, provider, encrypted_reason, asked_by: input.by.trim() })
        .await?;
    let body = json!({ "appeal": id, "provider": provider, "by": redact_numbers(input.by.trim()) });
    verifications.append_to_ledger(&mut tx, vec![entry(Kind::Disputed, request_no, body)]).await?;
    tx.commit().await?;
    Ok(Ok(id))
}

async fn try_decide(verifications: &VerificationStore, id: &str, by: &str, approve: bool) -> Result<Result<usize, Fault>, Error> {
    let mut tx = verifications.store.begin().await?;
    // Serialize concurrent decisions. Lock the ledger before the request, in the same order as answers and reports do.
    verifications.lock_ledger(&mut tx).await?;
    let Some(appeal) = answers::open_appeal(&mut tx, id).await? else {
        return Ok(Err(appeal_error("no open appeal has this number")));
    };
    if approve && appeal.asked_by.to_lowercase() == by.trim().to_lowercase() {
        return Ok(Err(
            Fault::new(FOUR_EYES, "the officer who requested the second query cannot approve it").hint("ask a colleague")
        ));
    }
    let queries = if approve {
        match reopen(verifications, &mut tx, &appeal).await? {
            Ok(queries) => queries,
            Err(fault) => return Ok(Err(fault)),
        }
    } else {
        0
    };
    let state = if approve { AppealState::Approved } else { AppealState::Refused };
    answers::decide_appeal(&mut tx, id, state, by.trim()).await?;
    let body = json!({ "appeal": id, "provider": appeal.provider, "by": redact_numbers(by.trim()), "state": state.as_str(),
        "queries": queries });
    verifications.append_to_ledger(&mut tx, vec![entry(Kind::Decided, &appeal.request.request_no, body)]).await?;
    tx.commit().await?;
    Ok(Ok(queries))
}

/// Creates a new query to the appealed provider for each household member, reopens the verification request, and returns the
/// number of queries. The inner error says why that is not allowed, such as an expired authorisation.
async fn reopen(verifications: &VerificationStore, tx: &mut Tx, appeal: &OpenAppeal) -> Result<Result<usize, Fault>, Error> {
    if appeal.request_state != Some(RequestState::Reported) {
        return Ok(Err(appeal_error("the request is still in progress, or its details have been erased")));
    }
    let (request_no, provider, round) = (appeal.request.request_no.as_str(), appeal.provider.as_str(), appeal.last_round + 1);
    let subjects: Vec<Subject> = verifications.open(&appeal.request.encrypted_members)?;
    let kinds: Value = serde_json::from_str(&appeal.request.kinds).unwrap_or_default();
    let kinds: Vec<String> = serde_json::from_value(kinds["kinds"].clone()).unwrap_or_default();
    let stored = authorisation::get_in(verifications, tx, &appeal.request.authorisation).await?;
    let wanted = RequestedScope { division: &appeal.request.division, kinds: &kinds, subjects: &subjects, today: clock::today() };
    if let Err(Refusal(code, text)) = authorisation::check_new_request(stored.as_ref(), &wanted) {
        return Ok(Err(Fault::new(code, text)));
    }
    let Some(source) = verifications.providers.find(provider) else {
        return Ok(Err(appeal_error("this provider is no longer connected")));
    };
    let due = request::due(source.answers.within, clock::today(), clock::millis());
    let as_of = clock::iso_date(clock::today());
    let provider_key = request::appeal_provider_key(provider, round, &as_of);
    let new: Vec<NewQuery> = subjects
        .iter()
        .enumerate()
        .map(|(member, subject)| NewQuery {
            number: request::query_no(&verifications.keys, request_no, subject, &provider_key),
            member,
            provider,
            due_at: due,
        })
        .collect();
    queries::insert(tx, request_no, round, &as_of, &new).await?;
    requests::reopen_for_appeal(tx, request_no).await?;
    Ok(Ok(new.len()))
}

/// Maximum number of appeals in one listing.
pub const MAX_LISTED: i64 = 500;

/// Lists up to `MAX_LISTED` appeals of the verification request `request_no`, or of all requests if it is `None`. Undecided
/// appeals come first.
///
/// # Errors
/// The database failed.
pub async fn list(verifications: &VerificationStore, request_no: Option<&str>) -> Result<Vec<Value>, Error> {
    let to_json = |appeal: &AppealSummary| {
        json!({ "appeal": appeal.id, "request_no": appeal.request_no, "provider": appeal.provider, "state": appeal.state,
            "asked_by": appeal.asked_by, "decided_by": appeal.decided_by, "asked_at": clock::rfc3339_of(appeal.asked_at) })
    };
    Ok(answers::appeals(&verifications.store, request_no, MAX_LISTED).await?.iter().map(to_json).collect())
}

/// Returns the decrypted reasons of a request's appeals by appeal ID, or nothing once the request is closed. A caller that
/// displays them must log the access.
///
/// # Errors
/// The database failed, or a reason cannot be decrypted.
pub async fn reasons(verifications: &VerificationStore, request_no: &str) -> Result<BTreeMap<String, String>, Error> {
    let mut reasons = BTreeMap::new();
    for appeal in answers::appeal_reasons(&verifications.store, request_no).await? {
        reasons.insert(appeal.id, verifications.open::<String>(&appeal.encrypted_reason)?);
    }
    Ok(reasons)
}
