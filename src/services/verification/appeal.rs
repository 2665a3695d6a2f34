//! Appeals against a bank's answer. One officer requests a second query and another approves it. Only that bank is then
//! queried again, with new query numbers and the same authorisation. The next report shows the result.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    NO_REQUEST, Subject,
    authorisation::{self, Refusal, RequestedScope},
    request,
    storage::{MAX_ATTEMPTS, VerificationStore, entry},
};
use db::{Arg, Error, Row, Tx};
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

/// Records an appeal against one provider's answers and returns its ID. No query is sent yet.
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

/// Approves or rejects an appeal, and returns the number of new queries.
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
    let sql = "SELECT v.state, COUNT(q.query_no), \
               (SELECT COUNT(*) FROM verification_appeal a WHERE a.request_no = $1 AND a.provider = $2), \
               (SELECT COUNT(*) FROM verification_appeal a WHERE a.request_no = $1 AND a.provider = $2 AND a.state = 'OPEN') \
               FROM verification v LEFT JOIN verification_query q ON q.request_no = v.request_no AND q.provider = $2 \
               WHERE v.request_no = $1 GROUP BY v.state";
    let rows = tx.read(sql, &[request_no.into(), provider.into()]).await?;
    let Some(row) = rows.first() else { return Ok(Err(Fault::new(NO_REQUEST, "no request has this number"))) };
    if row.text(0) != "REPORTED" {
        return Ok(Err(appeal_error("there is no report to appeal against, or its details have been erased")));
    }
    if row.int(1) == 0 {
        return Ok(Err(appeal_error("this provider was not queried")));
    }
    if row.int(3) > 0 {
        // Make retries idempotent: a caller that lost the response cannot look up the appeal's ID.
        let sql = "SELECT id, reason FROM verification_appeal WHERE request_no = $1 AND provider = $2 AND asked_by = $3 AND (state || '') = 'OPEN'";
        let own = tx.read(sql, &[request_no.into(), provider.into(), input.by.trim().into()]).await?;
        let same = own.iter().find(|row| verifications.open::<String>(row.str(1)).is_ok_and(|reason| reason == input.reason));
        return Ok(same
            .map(|row| row.text(0))
            .ok_or_else(|| appeal_error("an appeal about this provider is already awaiting a decision")));
    }
    let id = format!("AP-{}", request::public_id(&[request_no, provider, &row.int(2).to_string()]));
    let sql = "INSERT INTO verification_appeal (id, request_no, provider, state, reason, asked_by, decided_by, at, decided_at) \
               VALUES ($1, $2, $3, 'OPEN', $4, $5, '', $6, 0)";
    let args: [Arg; 6] = [
        id.as_str().into(),
        request_no.into(),
        provider.into(),
        verifications.seal(&input.reason).into(),
        input.by.trim().into(),
        clock::millis().into(),
    ];
    tx.execute(sql, &args).await?;
    let body = json!({ "appeal": id, "provider": provider, "by": redact_numbers(input.by.trim()) });
    verifications.append_to_ledger(&mut tx, vec![entry(Kind::Disputed, request_no, body)]).await?;
    tx.commit().await?;
    Ok(Ok(id))
}

async fn try_decide(verifications: &VerificationStore, id: &str, by: &str, approve: bool) -> Result<Result<usize, Fault>, Error> {
    let mut tx = verifications.store.begin().await?;
    // Serialize concurrent decisions. Lock the ledger before the request, in the same order as answers and reports do.
    verifications.lock_ledger(&mut tx).await?;
    let sql = "SELECT a.asked_by, a.request_no, a.provider, v.state, v.authorisation, v.division, v.kinds, v.members, \
               (SELECT MAX(q.turn) FROM verification_query q WHERE q.request_no = a.request_no AND q.provider = a.provider) \
               FROM verification_appeal a JOIN verification v ON v.request_no = a.request_no WHERE a.id = $1 AND a.state = 'OPEN'";
    let rows = tx.read(sql, &[id.into()]).await?;
    let Some(row) = rows.first() else { return Ok(Err(appeal_error("no open appeal has this number"))) };
    if approve && row.text(0).to_lowercase() == by.trim().to_lowercase() {
        return Ok(Err(
            Fault::new(FOUR_EYES, "the officer who requested the second query cannot approve it").hint("ask a colleague")
        ));
    }
    let queries = if approve {
        match reopen(verifications, &mut tx, row).await? {
            Ok(queries) => queries,
            Err(fault) => return Ok(Err(fault)),
        }
    } else {
        0
    };
    let state = if approve { "APPROVED" } else { "REFUSED" };
    let sql = "UPDATE verification_appeal SET state = $2, decided_by = $3, decided_at = $4 WHERE id = $1";
    tx.execute(sql, &[id.into(), state.into(), by.trim().into(), clock::millis().into()]).await?;
    let body =
        json!({ "appeal": id, "provider": row.text(2), "by": redact_numbers(by.trim()), "state": state, "queries": queries });
    verifications.append_to_ledger(&mut tx, vec![entry(Kind::Decided, &row.text(1), body)]).await?;
    tx.commit().await?;
    Ok(Ok(queries))
}

/// Creates a new query to this provider for each household member, and reopens the request.
async fn reopen(verifications: &VerificationStore, tx: &mut Tx, row: &Row) -> Result<Result<usize, Fault>, Error> {
    if row.text(3) != "REPORTED" {
        return Ok(Err(appeal_error("the request is still in progress, or its details have been erased")));
    }
    let (request_no, provider, round) = (row.text(1), row.text(2), row.int(8) + 1);
    let subjects: Vec<Subject> = verifications.open(&row.text(7))?;
    let kinds: Value = serde_json::from_str(&row.text(6)).unwrap_or_default();
    let kinds: Vec<String> = serde_json::from_value(kinds["kinds"].clone()).unwrap_or_default();
    let stored = authorisation::get_in(verifications, tx, &row.text(4)).await?;
    let wanted = RequestedScope { division: &row.text(5), kinds: &kinds, subjects: &subjects, today: clock::today() };
    if let Err(Refusal(code, text)) = authorisation::check_new_request(stored.as_ref(), &wanted) {
        return Ok(Err(Fault::new(code, text)));
    }
    let Some(source) = verifications.providers.find(&provider) else {
        return Ok(Err(appeal_error("this provider is no longer connected")));
    };
    let due = request::due(source.answers.within, clock::today(), clock::millis());
    let as_of = clock::iso_date(clock::today());
    let provider_key = request::appeal_provider_key(&provider, round, &as_of);
    let queries: Vec<Value> = subjects
        .iter()
        .enumerate()
        .map(|(member, subject)| {
            json!([request::query_no(&verifications.keys, &request_no, subject, &provider_key), member, provider, due])
        })
        .collect();
    request::insert_queries(tx, &request_no, (round, &as_of), &queries).await?;
    let sql = "UPDATE verification SET state = 'OPEN', appealed = 1 WHERE request_no = $1";
    tx.execute(sql, &[request_no.into()]).await?;
    Ok(Ok(queries.len()))
}

/// Maximum number of appeals in one listing.
pub const MAX_LISTED: i64 = 500;

/// Lists the appeals of one request or of all requests, undecided appeals first.
///
/// # Errors
/// The database failed.
pub async fn list(verifications: &VerificationStore, request_no: Option<&str>) -> Result<Vec<Value>, Error> {
    let sql = "SELECT id, request_no, provider, state, asked_by, decided_by, at FROM verification_appeal \
               WHERE request_no = $1 OR $1 = '' ORDER BY CASE state WHEN 'OPEN' THEN 0 ELSE 1 END, at DESC LIMIT $2";
    let rows = verifications.store.read(sql, &[request_no.unwrap_or_default().into(), MAX_LISTED.into()]).await?;
    let to_json = |row: &Row| {
        json!({ "appeal": row.text(0), "request_no": row.text(1), "provider": row.text(2), "state": row.text(3),
            "asked_by": row.text(4), "decided_by": row.text(5), "asked_at": clock::rfc3339_of(row.int(6)) })
    };
    Ok(rows.iter().map(to_json).collect())
}

/// Returns the decrypted reasons of a request's appeals by appeal ID, or nothing once the request is closed. A caller that
/// displays them must log the access.
///
/// # Errors
/// The database failed, or a reason cannot be decrypted.
pub async fn reasons(verifications: &VerificationStore, request_no: &str) -> Result<BTreeMap<String, String>, Error> {
    let sql = "SELECT a.id, a.reason FROM verification_appeal a JOIN verification v ON v.request_no = a.request_no \
               WHERE a.request_no = $1 AND a.reason <> '' AND v.state <> 'CLOSED'";
    let mut reasons = BTreeMap::new();
    for row in verifications.store.read(sql, &[request_no.into()]).await? {
        reasons.insert(row.text(0), verifications.open::<String>(row.str(1))?);
    }
    Ok(reasons)
}
