//! Appeals against a bank's answer. One officer requests a second query and another approves it. Only that bank is then
//! queried again, with new query numbers and the same authorisation. The next report shows the result.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    NO_REQUEST, Subject,
    authorisation::{self, Refusal, RequestedScope},
    request,
    storage::{TRIES, VerificationStore, entry},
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
const LONGEST: (usize, usize) = (60, 1000);

/// The author and reason of an appeal.
#[derive(Debug, Clone, Copy)]
pub struct AppealInput<'a> {
    pub by: &'a str,
    /// The reason, which is stored encrypted until the request is closed.
    pub reason: &'a str,
}

fn appeal_error(text: &str) -> Fault {
    Fault::new(NO_APPEAL, text).hint("`civilhub verify status` and `verify appeals` tell how far the request is")
}

/// Records an appeal against one provider's answers and returns its ID. No query is sent yet.
///
/// # Errors
/// [`NO_APPEAL`], or the database failed.
pub async fn file_appeal(
    books: &VerificationStore,
    request_no: &str,
    provider: &str,
    word: AppealInput<'_>,
) -> Result<String, Fault> {
    let good = |text: &str, longest: usize| !text.trim().is_empty() && text.chars().count() <= longest;
    if !good(word.by, LONGEST.0) || !good(word.reason, LONGEST.1) {
        return Err(appeal_error("an appeal needs the name of who asks and a reason")
            .expected(format!("at most {} and {} characters", LONGEST.0, LONGEST.1)));
    }
    let mut tries = 1;
    loop {
        match try_file_appeal(books, request_no, provider, word).await {
            Ok(done) => return done,
            Err(error) if tries == TRIES => return Err(error.fault()),
            Err(_) => tries += 1,
        }
    }
}

/// Approves or rejects an appeal, and returns the number of new queries.
///
/// # Errors
/// [`FOUR_EYES`], [`NO_APPEAL`], the authorisation is no longer valid, or the database failed.
pub async fn decide(books: &VerificationStore, id: &str, by: &str, approve: bool) -> Result<usize, Fault> {
    if by.trim().is_empty() || by.chars().count() > LONGEST.0 {
        return Err(appeal_error("a decision needs the name of who decides"));
    }
    let mut tries = 1;
    loop {
        match try_decide(books, id, by, approve).await {
            Ok(done) => return done,
            Err(error) if tries == TRIES => return Err(error.fault()),
            Err(_) => tries += 1,
        }
    }
}

async fn try_file_appeal(
    books: &VerificationStore,
    request_no: &str,
    provider: &str,
    word: AppealInput<'_>,
) -> Result<Result<String, Fault>, Error> {
    let mut tx = books.store.begin().await?;
    let sql = "SELECT v.state, COUNT(q.query_no), \
               (SELECT COUNT(*) FROM verification_appeal a WHERE a.request_no = $1 AND a.provider = $2), \
               (SELECT COUNT(*) FROM verification_appeal a WHERE a.request_no = $1 AND a.provider = $2 AND a.state = 'OPEN') \
               FROM verification v LEFT JOIN verification_query q ON q.request_no = v.request_no AND q.provider = $2 \
               WHERE v.request_no = $1 GROUP BY v.state";
    let rows = tx.read(sql, &[request_no.into(), provider.into()]).await?;
    let Some(row) = rows.first() else { return Ok(Err(Fault::new(NO_REQUEST, "there is no request of this number"))) };
    if row.text(0) != "REPORTED" {
        return Ok(Err(appeal_error("there is no report to appeal against, or its details are destroyed")));
    }
    if row.int(1) == 0 {
        return Ok(Err(appeal_error("this provider was not asked")));
    }
    if row.int(3) > 0 {
        // Make retries idempotent: a caller that lost the response cannot look up the appeal's ID.
        let sql = "SELECT id, reason FROM verification_appeal WHERE request_no = $1 AND provider = $2 AND asked_by = $3 AND (state || '') = 'OPEN'";
        let own = tx.read(sql, &[request_no.into(), provider.into(), word.by.trim().into()]).await?;
        let same = own.iter().find(|row| books.open::<String>(row.str(1)).is_ok_and(|reason| reason == word.reason));
        return Ok(same
            .map(|row| row.text(0))
            .ok_or_else(|| appeal_error("an appeal about this provider waits for its decision")));
    }
    let id = format!("AP-{}", request::public_id(&[request_no, provider, &row.int(2).to_string()]));
    let sql = "INSERT INTO verification_appeal (id, request_no, provider, state, reason, asked_by, decided_by, at, decided_at) \
               VALUES ($1, $2, $3, 'OPEN', $4, $5, '', $6, 0)";
    let args: [Arg; 6] = [
        id.as_str().into(),
        request_no.into(),
        provider.into(),
        books.seal(&word.reason).into(),
        word.by.trim().into(),
        clock::millis().into(),
    ];
    tx.execute(sql, &args).await?;
    let body = json!({ "appeal": id, "provider": provider, "by": redact_numbers(word.by.trim()) });
    books.append_to_ledger(&mut tx, vec![entry(Kind::Disputed, request_no, body)]).await?;
    tx.commit().await?;
    Ok(Ok(id))
}

async fn try_decide(books: &VerificationStore, id: &str, by: &str, approve: bool) -> Result<Result<usize, Fault>, Error> {
    let mut tx = books.store.begin().await?;
    // Serialize concurrent decisions. Lock the ledger before the request, in the same order as answers and reports do.
    books.lock_ledger(&mut tx).await?;
    let sql = "SELECT a.asked_by, a.request_no, a.provider, v.state, v.authorisation, v.division, v.kinds, v.members, \
               (SELECT MAX(q.turn) FROM verification_query q WHERE q.request_no = a.request_no AND q.provider = a.provider) \
               FROM verification_appeal a JOIN verification v ON v.request_no = a.request_no WHERE a.id = $1 AND a.state = 'OPEN'";
    let rows = tx.read(sql, &[id.into()]).await?;
    let Some(row) = rows.first() else { return Ok(Err(appeal_error("no appeal of this number waits for a decision"))) };
    if approve && row.text(0).to_lowercase() == by.trim().to_lowercase() {
        return Ok(Err(Fault::new(FOUR_EYES, "who asked for the second query cannot approve it").hint("ask a colleague")));
    }
    let queries = if approve {
        match reopen(books, &mut tx, row).await? {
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
    books.append_to_ledger(&mut tx, vec![entry(Kind::Decided, &row.text(1), body)]).await?;
    tx.commit().await?;
    Ok(Ok(queries))
}

/// Creates a new query to this provider for each household member, and reopens the request.
async fn reopen(books: &VerificationStore, tx: &mut Tx, row: &Row) -> Result<Result<usize, Fault>, Error> {
    if row.text(3) != "REPORTED" {
        return Ok(Err(appeal_error("the request is being worked on, or its details are destroyed")));
    }
    let (request_no, provider, turn) = (row.text(1), row.text(2), row.int(8) + 1);
    let subjects: Vec<Subject> = books.open(&row.text(7))?;
    let kinds: Value = serde_json::from_str(&row.text(6)).unwrap_or_default();
    let kinds: Vec<String> = serde_json::from_value(kinds["kinds"].clone()).unwrap_or_default();
    let stored = authorisation::get_in(books, tx, &row.text(4)).await?;
    let wanted = RequestedScope { division: &row.text(5), kinds: &kinds, subjects: &subjects, today: clock::today() };
    if let Err(Refusal(code, text)) = authorisation::check_new_request(stored.as_ref(), &wanted) {
        return Ok(Err(Fault::new(code, text)));
    }
    let Some(source) = books.roll.find(&provider) else { return Ok(Err(appeal_error("this provider answers no more"))) };
    let due = request::due(source.answers.within, clock::today(), clock::millis());
    let as_of = clock::iso_date(clock::today());
    let asked = request::appeal_provider_key(&provider, turn, &as_of);
    let queries: Vec<Value> = subjects
        .iter()
        .enumerate()
        .map(|(member, subject)| json!([request::query_no(&books.keys, &request_no, subject, &asked), member, provider, due]))
        .collect();
    request::insert_queries(tx, &request_no, (turn, &as_of), &queries).await?;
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
pub async fn list(books: &VerificationStore, request_no: Option<&str>) -> Result<Vec<Value>, Error> {
    let sql = "SELECT id, request_no, provider, state, asked_by, decided_by, at FROM verification_appeal \
               WHERE request_no = $1 OR $1 = '' ORDER BY CASE state WHEN 'OPEN' THEN 0 ELSE 1 END, at DESC LIMIT $2";
    let rows = books.store.read(sql, &[request_no.unwrap_or_default().into(), MAX_LISTED.into()]).await?;
    let shown = |row: &Row| {
        json!({ "appeal": row.text(0), "request_no": row.text(1), "provider": row.text(2), "state": row.text(3),
            "asked_by": row.text(4), "decided_by": row.text(5), "asked_at": clock::rfc3339_of(row.int(6)) })
    };
    Ok(rows.iter().map(shown).collect())
}

/// Returns the decrypted reasons of a request's appeals by appeal ID, or nothing once the request is closed. A caller that
/// displays them must log the access.
///
/// # Errors
/// The database failed, or a reason cannot be decrypted.
pub async fn reasons(books: &VerificationStore, request_no: &str) -> Result<BTreeMap<String, String>, Error> {
    let sql = "SELECT a.id, a.reason FROM verification_appeal a JOIN verification v ON v.request_no = a.request_no \
               WHERE a.request_no = $1 AND a.reason <> '' AND v.state <> 'CLOSED'";
    let mut reasons = BTreeMap::new();
    for row in books.store.read(sql, &[request_no.into()]).await? {
        reasons.insert(row.text(0), books.open::<String>(row.str(1))?);
    }
    Ok(reasons)
}
