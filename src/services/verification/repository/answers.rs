//! Replaced answers (`verification_earlier`), rejected answers (`verification_refusal`) and appeals against answers
//! (`verification_appeal`).

use serde_json::json;

use super::{
    AppealState, RequestState, json_keys, json_rows,
    queries::{NewAnswer, NewRejection, QueryFault, rejection_rows},
    requests::RequestScope,
};
use db::{Arg, Error, Row, Store, Tx};
use model::clock;

/// Copies the current answers of the queries in `answers` to `verification_earlier`, before corrections overwrite them.
pub(crate) async fn keep_replaced(tx: &mut Tx, answers: &[NewAnswer], now: i64) -> Result<(), Error> {
    let sql = "INSERT INTO verification_earlier (query_no, outcome, answer, answered_at, replaced_at) \
               SELECT query_no, outcome, answer, answered_at, CAST($2 AS BIGINT) FROM verification_query \
               WHERE answer <> '' AND query_no IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[json_keys(answers.iter().map(|answer| &answer.number)), now.into()]).await.map(drop)
}

/// Returns the provider code and household member index of each answer to this verification request that was corrected since
/// report `version` was issued.
pub(crate) async fn corrected_since(tx: &mut Tx, request_no: &str, version: i64) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT DISTINCT q.provider, q.member FROM verification_earlier e JOIN verification_query q ON q.query_no = e.query_no \
               JOIN verification_report r ON r.request_no = q.request_no AND r.version = $2 \
               WHERE q.request_no = $1 AND e.replaced_at >= r.at ORDER BY q.provider, q.member";
    Ok(tx.read(sql, &[request_no.into(), version.into()]).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Stores the reasons for rejecting a provider's answers, and returns the query number and error code of each rejection not
/// stored before. `notified_at` is 0 if the provider must still be notified.
pub(crate) async fn insert_rejections(
    tx: &mut Tx,
    provider: &str,
    rejections: &[NewRejection<'_>],
    notified_at: i64,
) -> Result<Vec<QueryFault>, Error> {
    let sql = "INSERT INTO verification_refusal (query_no, digest, provider, code, pointer, expected, at, told_at, tries, next_at) \
               SELECT value ->> 0, value ->> 1, $2, value ->> 2, value ->> 3, value ->> 4, CAST($3 AS BIGINT), CAST($4 AS BIGINT), 0, 0 \
               FROM {rows} WHERE true ON CONFLICT DO NOTHING RETURNING query_no, code";
    let args = [rejection_rows(rejections), provider.into(), clock::millis().into(), notified_at.into()];
    Ok(tx.read(sql, &args).await?.iter().map(|row| QueryFault { number: row.text(0), code: row.text(1) }).collect())
}

/// The reason for rejecting an answer, in the form sent to its provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    pub query_no: String,
    pub code: String,
    /// JSON pointer into the answer.
    pub pointer: String,
    pub expected: String,
}

/// Returns the reasons why answers to the queries with these `numbers` were rejected, oldest first.
pub(crate) async fn rejections_of(store: &Store, numbers: &[&str]) -> Result<Vec<Refusal>, Error> {
    let sql = "SELECT query_no, code, pointer, expected FROM verification_refusal \
               WHERE query_no IN (SELECT value ->> 0 FROM {rows}) ORDER BY at";
    let refusal = |row: &Row| Refusal { query_no: row.text(0), code: row.text(1), pointer: row.text(2), expected: row.text(3) };
    Ok(store.read(sql, &[json_keys(numbers)]).await?.iter().map(refusal).collect())
}

/// A rejection that its provider does not know yet.
pub(crate) struct PendingRejection {
    pub refusal: Refusal,
    pub digest: String,
    /// The number of earlier notification attempts.
    pub attempts: i64,
}

/// Returns up to `limit` rejections of answers to open queries that the provider must still be notified of and whose retry time
/// has come, oldest first. Skips queries that have had `max_per_query` notifications.
pub(crate) async fn pending_rejections(
    store: &Store,
    provider: &str,
    now: i64,
    max_per_query: i64,
    limit: i64,
) -> Result<Vec<PendingRejection>, Error> {
    let sql = "SELECT r.query_no, r.digest, r.code, r.pointer, r.expected, r.tries FROM verification_refusal r \
               JOIN verification_query q ON q.query_no = r.query_no \
               WHERE r.provider = $1 AND r.told_at = 0 AND r.next_at <= $2 AND (q.state || '') = 'ACKED' AND \
               (SELECT COUNT(*) FROM verification_refusal o WHERE o.query_no = r.query_no AND o.told_at > 0) < $3 \
               ORDER BY r.at, r.query_no LIMIT $4";
    let pending = |row: &Row| PendingRejection {
        refusal: Refusal { query_no: row.text(0), code: row.text(2), pointer: row.text(3), expected: row.text(4) },
        digest: row.text(1),
        attempts: row.int(5),
    };
    Ok(store.read(sql, &[provider.into(), now.into(), max_per_query.into(), limit.into()]).await?.iter().map(pending).collect())
}

/// An attempt to notify a provider of a rejection.
pub(crate) struct Notification<'a> {
    pub rejection: &'a PendingRejection,
    /// 0 if the attempt failed.
    pub notified_at: i64,
    /// The time of the retry, or 0.
    pub next_at: i64,
}

/// Stores the result of each attempt to notify a provider of a rejected answer: increments the attempt count, and sets the
/// notification or retry time.
pub(crate) async fn record_notifications(store: &Store, attempts: &[Notification<'_>]) -> Result<(), Error> {
    let sql = "UPDATE verification_refusal SET told_at = r.told_at, next_at = r.next_at, tries = tries + 1 \
               FROM (SELECT value ->> 0 AS number, value ->> 1 AS digest, CAST(value ->> 2 AS BIGINT) AS told_at, \
               CAST(value ->> 3 AS BIGINT) AS next_at FROM {rows}) AS r WHERE query_no = r.number AND verification_refusal.digest = r.digest";
    let rows = json_rows(
        attempts.iter().map(|one| json!([one.rejection.refusal.query_no, one.rejection.digest, one.notified_at, one.next_at])),
    );
    store.write(sql, &[rows]).await.map(drop)
}

/// Deletes the superseded answers and the stored rejections of all queries of these verification requests.
pub(crate) async fn delete_history(tx: &mut Tx, request_numbers: &[String]) -> Result<(), Error> {
    let args = [json_keys(request_numbers)];
    for table in ["verification_earlier", "verification_refusal"] {
        let sql = format!(
            "DELETE FROM {table} WHERE query_no IN (SELECT query_no FROM verification_query WHERE request_no IN (SELECT value ->> 0 FROM {{rows}}))"
        );
        tx.execute(&sql, &args).await?;
    }
    Ok(())
}

/// The facts that decide whether a provider's answers to a request can be appealed.
pub(crate) struct AppealCounts {
    pub request_state: Option<RequestState>,
    /// The number of queries to the provider.
    pub queries: i64,
    pub appeals: i64,
    pub open_appeals: i64,
}

/// Counts a request's queries and appeals for one provider. Returns `None` if no request has this number.
pub(crate) async fn appeal_counts(tx: &mut Tx, request_no: &str, provider: &str) -> Result<Option<AppealCounts>, Error> {
    let sql = "SELECT v.state, COUNT(q.query_no), \
               (SELECT COUNT(*) FROM verification_appeal a WHERE a.request_no = $1 AND a.provider = $2), \
               (SELECT COUNT(*) FROM verification_appeal a WHERE a.request_no = $1 AND a.provider = $2 AND a.state = 'OPEN') \
               FROM verification v LEFT JOIN verification_query q ON q.request_no = v.request_no AND q.provider = $2 \
               WHERE v.request_no = $1 GROUP BY v.state";
    Ok(tx.read(sql, &[request_no.into(), provider.into()]).await?.first().map(|row| AppealCounts {
        request_state: RequestState::parse(row.str(0)),
        queries: row.int(1),
        appeals: row.int(2),
        open_appeals: row.int(3),
    }))
}

/// The reason given for an appeal.
pub(crate) struct AppealReason {
    pub id: String,
    pub encrypted_reason: String,
}

fn appeal_reason(row: &Row) -> AppealReason {
    AppealReason { id: row.text(0), encrypted_reason: row.text(1) }
}

/// Returns the ID and encrypted reason of each undecided appeal that the officer `by` filed against a provider's answers to
/// this verification request.
pub(crate) async fn open_appeals_by(tx: &mut Tx, request_no: &str, provider: &str, by: &str) -> Result<Vec<AppealReason>, Error> {
    let sql = "SELECT id, reason FROM verification_appeal WHERE request_no = $1 AND provider = $2 AND asked_by = $3 AND (state || '') = 'OPEN'";
    Ok(tx.read(sql, &[request_no.into(), provider.into(), by.into()]).await?.iter().map(appeal_reason).collect())
}

/// Returns the ID and encrypted reason of each appeal on a verification request, or an empty list if the request is closed.
pub(crate) async fn appeal_reasons(store: &Store, request_no: &str) -> Result<Vec<AppealReason>, Error> {
    let sql = "SELECT a.id, a.reason FROM verification_appeal a JOIN verification v ON v.request_no = a.request_no \
               WHERE a.request_no = $1 AND a.reason <> '' AND v.state <> 'CLOSED'";
    Ok(store.read(sql, &[request_no.into()]).await?.iter().map(appeal_reason).collect())
}

/// An appeal to store.
pub(crate) struct NewAppeal<'a> {
    pub id: &'a str,
    pub request_no: &'a str,
    pub provider: &'a str,
    pub encrypted_reason: String,
    pub asked_by: &'a str,
}

/// Stores a new, undecided appeal against a provider's answers to a verification request.
pub(crate) async fn insert_appeal(tx: &mut Tx, appeal: NewAppeal<'_>) -> Result<(), Error> {
    let sql = "INSERT INTO verification_appeal (id, request_no, provider, state, reason, asked_by, decided_by, at, decided_at) \
               VALUES ($1, $2, $3, 'OPEN', $4, $5, '', $6, 0)";
    let args: [Arg; 6] = [
        appeal.id.into(),
        appeal.request_no.into(),
        appeal.provider.into(),
        appeal.encrypted_reason.into(),
        appeal.asked_by.into(),
        clock::millis().into(),
    ];
    tx.execute(sql, &args).await.map(drop)
}

/// An undecided appeal with its request.
pub(crate) struct OpenAppeal {
    pub asked_by: String,
    pub provider: String,
    pub request: RequestScope,
    pub request_state: Option<RequestState>,
    /// The newest round of queries to the provider.
    pub last_round: i64,
}

/// Loads the appeal `id` with its verification request. Returns `None` if it is unknown or already decided.
pub(crate) async fn open_appeal(tx: &mut Tx, id: &str) -> Result<Option<OpenAppeal>, Error> {
    let sql = "SELECT a.asked_by, a.request_no, a.provider, v.state, v.authorisation, v.division, v.kinds, v.members, \
               (SELECT MAX(q.turn) FROM verification_query q WHERE q.request_no = a.request_no AND q.provider = a.provider) \
               FROM verification_appeal a JOIN verification v ON v.request_no = a.request_no WHERE a.id = $1 AND a.state = 'OPEN'";
    Ok(tx.read(sql, &[id.into()]).await?.first().map(|row| OpenAppeal {
        asked_by: row.text(0),
        provider: row.text(2),
        request: RequestScope {
            request_no: row.text(1),
            authorisation: row.text(4),
            division: row.text(5),
            kinds: row.text(6),
            encrypted_members: row.text(7),
        },
        request_state: RequestState::parse(row.str(3)),
        last_round: row.int(8),
    }))
}

/// Sets the appeal `id` to `state` (approved or refused), and stores the deciding officer `by` and the current time.
pub(crate) async fn decide_appeal(tx: &mut Tx, id: &str, state: AppealState, by: &str) -> Result<(), Error> {
    let sql = "UPDATE verification_appeal SET state = $2, decided_by = $3, decided_at = $4 WHERE id = $1";
    tx.execute(sql, &[id.into(), state.as_str().into(), by.into(), clock::millis().into()]).await.map(drop)
}

/// An appeal without its reason.
pub(crate) struct AppealSummary {
    pub id: String,
    pub request_no: String,
    pub provider: String,
    pub state: String,
    pub asked_by: String,
    pub decided_by: String,
    pub asked_at: i64,
}

/// Lists up to `limit` appeals of the verification request `request_no`, or of all requests if it is `None`. Undecided appeals
/// come first, and then the newest.
pub(crate) async fn appeals(store: &Store, request_no: Option<&str>, limit: i64) -> Result<Vec<AppealSummary>, Error> {
    let sql = "SELECT id, request_no, provider, state, asked_by, decided_by, at FROM verification_appeal \
               WHERE request_no = $1 OR $1 = '' ORDER BY CASE state WHEN 'OPEN' THEN 0 ELSE 1 END, at DESC LIMIT $2";
    let summary = |row: &Row| AppealSummary {
        id: row.text(0),
        request_no: row.text(1),
        provider: row.text(2),
        state: row.text(3),
        asked_by: row.text(4),
        decided_by: row.text(5),
        asked_at: row.int(6),
    };
    Ok(store.read(sql, &[request_no.unwrap_or_default().into(), limit.into()]).await?.iter().map(summary).collect())
}

/// Erases the appeal reasons of all closed requests.
pub(crate) async fn erase_closed_appeal_reasons(tx: &mut Tx) -> Result<(), Error> {
    let sql = "UPDATE verification_appeal SET reason = '' WHERE reason <> '' \
               AND (SELECT v.state FROM verification v WHERE v.request_no = verification_appeal.request_no) = 'CLOSED'";
    tx.execute(sql, &[]).await.map(drop)
}
