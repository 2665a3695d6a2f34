//! Authorisations (`authorisation`), verification requests (`verification`) and their reports (`verification_report`).

use std::{collections::BTreeMap, ops::Range};

use super::{RequestState, json_keys};
use db::{Arg, Error, Row, Store, Tx};
use model::clock;

/// The stored columns of an authorisation.
pub(crate) struct AuthorisationRecord {
    pub no: String,
    pub division: String,
    pub signed_at: String,
    pub valid_to: String,
    /// The signed data kinds, as a JSON array.
    pub scope: String,
    pub image_sha256: String,
    pub encrypted_members: String,
    pub is_revoked: bool,
}

/// Stores a household's authorisation (its consent to asset verification) as unrevoked. Returns false, without a change, if its
/// number is taken.
pub(crate) async fn insert_authorisation(tx: &mut Tx, record: AuthorisationRecord) -> Result<bool, Error> {
    let sql = "INSERT INTO authorisation (no, division, signed_at, valid_to, scope, image_sha256, members, revoked_at, reason, at) \
               VALUES ($1, $2, $3, $4, $5, $6, $7, 0, '', $8) ON CONFLICT DO NOTHING";
    let args: [Arg; 8] = [
        record.no.into(),
        record.division.into(),
        record.signed_at.into(),
        record.valid_to.into(),
        record.scope.into(),
        record.image_sha256.into(),
        record.encrypted_members.into(),
        clock::millis().into(),
    ];
    Ok(tx.execute(sql, &args).await? > 0)
}

const AUTHORISATION: &str =
    "SELECT no, division, signed_at, valid_to, scope, image_sha256, members, revoked_at FROM authorisation WHERE no = $1";

/// Loads the household authorisation with the number `no`, even if it is revoked. Returns `None` if there is none.
pub(crate) async fn authorisation(store: &Store, no: &str) -> Result<Option<AuthorisationRecord>, Error> {
    Ok(store.read(AUTHORISATION, &[no.into()]).await?.first().map(authorisation_record))
}

/// Like [`authorisation`], inside a transaction.
pub(crate) async fn authorisation_in(tx: &mut Tx, no: &str) -> Result<Option<AuthorisationRecord>, Error> {
    Ok(tx.read(AUTHORISATION, &[no.into()]).await?.first().map(authorisation_record))
}

fn authorisation_record(row: &Row) -> AuthorisationRecord {
    AuthorisationRecord {
        no: row.text(0),
        division: row.text(1),
        signed_at: row.text(2),
        valid_to: row.text(3),
        scope: row.text(4),
        image_sha256: row.text(5),
        encrypted_members: row.text(6),
        is_revoked: row.int(7) != 0,
    }
}

/// Revokes an authorisation. Returns false if it is unknown or already revoked.
pub(crate) async fn revoke_authorisation(tx: &mut Tx, no: &str, reason: &str) -> Result<bool, Error> {
    let sql = "UPDATE authorisation SET revoked_at = $2, reason = $3 WHERE no = $1 AND revoked_at = 0";
    Ok(tx.execute(sql, &[no.into(), clock::millis().into(), reason.into()]).await? == 1)
}

/// Returns whether the household authorisation of this verification request exists and is neither revoked nor expired today.
pub(crate) async fn is_authorised(tx: &mut Tx, request_no: &str) -> Result<bool, Error> {
    let sql = "SELECT a.no FROM verification v JOIN authorisation a ON a.no = v.authorisation \
               WHERE v.request_no = $1 AND a.revoked_at = 0 AND a.valid_to >= $2";
    Ok(!tx.read(sql, &[request_no.into(), clock::iso_date(clock::today()).into()]).await?.is_empty())
}

/// Returns the date (`yyyy-mm-dd`) on which the household signed the authorisation of this verification request, or `None` if
/// the request or authorisation is unknown.
pub(crate) async fn signing_day(store: &Store, request_no: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT a.signed_at FROM verification v JOIN authorisation a ON a.no = v.authorisation WHERE v.request_no = $1";
    Ok(store.read(sql, &[request_no.into()]).await?.first().map(|row| row.text(0)))
}

/// Returns the request numbers of the open verification requests that rely on the household authorisation with this number.
pub(crate) async fn open_under(tx: &mut Tx, authorisation: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT request_no FROM verification WHERE state = 'OPEN' AND authorisation = $1";
    Ok(tx.read(sql, &[authorisation.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// The parts of a request that its authorisation must cover.
pub(crate) struct RequestScope {
    pub request_no: String,
    pub authorisation: String,
    pub division: String,
    /// A JSON object with the requested `kinds` and the request's `content` hash.
    pub kinds: String,
    pub encrypted_members: String,
}

/// Returns the open verification requests whose household authorisation is missing, revoked or expired, and that still have
/// queries that are unacknowledged or waiting in a provider's mailbox.
pub(crate) async fn no_longer_authorised(store: &Store) -> Result<Vec<RequestScope>, Error> {
    let sql = "SELECT v.request_no, v.authorisation, v.division, v.kinds, v.members FROM verification v \
               LEFT JOIN authorisation a ON a.no = v.authorisation \
               WHERE v.state = 'OPEN' AND (a.no IS NULL OR a.revoked_at <> 0 OR a.valid_to < $1) \
               AND EXISTS (SELECT 1 FROM verification_query q WHERE q.request_no = v.request_no AND ((q.state || '') IN ('CREATED', 'SENT') \
               OR (q.state || '') = 'ACKED' AND EXISTS (SELECT 1 FROM mailbox m WHERE m.delivery_id = q.delivery_id AND m.size > 0)))";
    let scope = |row: &Row| RequestScope {
        request_no: row.text(0),
        authorisation: row.text(1),
        division: row.text(2),
        kinds: row.text(3),
        encrypted_members: row.text(4),
    };
    Ok(store.read(sql, &[clock::iso_date(clock::today()).into()]).await?.iter().map(scope).collect())
}

/// Returns whether a verification request with this number is stored, in any state.
pub(crate) async fn exists(store: &Store, request_no: &str) -> Result<bool, Error> {
    Ok(!store.read("SELECT state FROM verification WHERE request_no = $1", &[request_no.into()]).await?.is_empty())
}

/// The columns that show whether a submission repeats a stored request.
pub(crate) struct ExistingRequest {
    pub state: Option<RequestState>,
    pub asked_by: String,
    /// See [`RequestScope::kinds`].
    pub kinds: String,
}

const EXISTING: &str = "SELECT state, asked_by, kinds FROM verification WHERE request_no = $1";

/// Loads the state, submitter and content hash of the verification request with this number, for detecting a resubmission.
/// Returns `None` if the number is unused.
pub(crate) async fn existing(store: &Store, request_no: &str) -> Result<Option<ExistingRequest>, Error> {
    Ok(store.read(EXISTING, &[request_no.into()]).await?.first().map(existing_request))
}

/// Like [`existing`], inside a transaction.
pub(crate) async fn existing_in(tx: &mut Tx, request_no: &str) -> Result<Option<ExistingRequest>, Error> {
    Ok(tx.read(EXISTING, &[request_no.into()]).await?.first().map(existing_request))
}

fn existing_request(row: &Row) -> ExistingRequest {
    ExistingRequest { state: RequestState::parse(row.str(0)), asked_by: row.text(1), kinds: row.text(2) }
}

/// A request to store.
pub(crate) struct NewRequest<'a> {
    pub scope: RequestScope,
    pub purpose: &'a str,
    pub operator: String,
    pub asked_by: &'a str,
    pub as_of: &'a str,
    pub encrypted_declaration: String,
    pub state: RequestState,
}

/// Stores a verification request, replacing a rejected request with the same number. Returns false, without a change, if an
/// accepted request has the number.
pub(crate) async fn insert(tx: &mut Tx, request: NewRequest<'_>) -> Result<bool, Error> {
    let sql = "INSERT INTO verification (request_no, authorisation, purpose, division, operator, asked_by, as_of, kinds, members, declared, state, version, at) \
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, 0, $12) \
               ON CONFLICT (request_no) DO UPDATE SET authorisation = excluded.authorisation, purpose = excluded.purpose, division = excluded.division, \
               operator = excluded.operator, asked_by = excluded.asked_by, as_of = excluded.as_of, kinds = excluded.kinds, members = excluded.members, \
               declared = excluded.declared, state = excluded.state, at = excluded.at WHERE verification.state = 'REFUSED'";
    let args: [Arg; 12] = [
        request.scope.request_no.into(),
        request.scope.authorisation.into(),
        request.purpose.into(),
        request.scope.division.into(),
        request.operator.into(),
        request.asked_by.into(),
        request.as_of.into(),
        request.scope.kinds.into(),
        request.scope.encrypted_members.into(),
        request.encrypted_declaration.into(),
        request.state.as_str().into(),
        clock::millis().into(),
    ];
    Ok(tx.execute(sql, &args).await? == 1)
}

/// Sets the verification requests in `request_numbers` that are `REPORTED` back to `OPEN`, so that a new report includes a late
/// answer. Returns true if any of the requests is already closed.
pub(crate) async fn reopen_for_late_answers(tx: &mut Tx, request_numbers: &[String]) -> Result<bool, Error> {
    let sql = "UPDATE verification SET state = CASE state WHEN 'REPORTED' THEN 'OPEN' ELSE state END \
               WHERE (state || '') IN ('REPORTED', 'CLOSED') AND request_no IN (SELECT value ->> 0 FROM {rows}) RETURNING state";
    Ok(tx.read(sql, &[json_keys(request_numbers)]).await?.iter().any(|row| row.str(0) == RequestState::Closed.as_str()))
}

/// Reopens the unclosed verification requests in `request_numbers` that have a report, and flags them for a new report because
/// a provider corrected an answer or is asked again.
pub(crate) async fn reopen_for_corrections(tx: &mut Tx, request_numbers: &[String]) -> Result<(), Error> {
    let sql = "UPDATE verification SET state = 'OPEN', appealed = 1 WHERE COALESCE(version > 0 AND state IN ('OPEN', 'REPORTED'), FALSE) \
               AND request_no IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[json_keys(request_numbers)]).await.map(drop)
}

/// Reopens a verification request after an approved appeal, and flags it for a new report.
pub(crate) async fn reopen_for_appeal(tx: &mut Tx, request_no: &str) -> Result<(), Error> {
    let sql = "UPDATE verification SET state = 'OPEN', appealed = 1 WHERE request_no = $1";
    tx.execute(sql, &[request_no.into()]).await.map(drop)
}

/// Returns the number and current report version (0 if none) of each open verification request whose queries have all ended and
/// whose answers are not in a report yet.
pub(crate) async fn due_for_report(store: &Store) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT v.request_no, v.version FROM verification v WHERE v.state = 'OPEN' \
               AND NOT EXISTS (SELECT 1 FROM verification_query q WHERE q.request_no = v.request_no \
               AND COALESCE(q.state IN ('CREATED', 'SENT', 'ACKED'), FALSE)) \
               AND (v.version = 0 OR v.appealed = 1 OR (SELECT COUNT(*) FROM verification_query q WHERE q.request_no = v.request_no AND q.state = 'ANSWERED') \
               <> (SELECT r.answered FROM verification_report r WHERE r.request_no = v.request_no AND r.version = v.version))";
    Ok(store.read(sql, &[]).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Sets a verification request's report version from `current` to `next`, and marks it as `REPORTED`. Returns false, without a
/// change, if its version is not `current`.
pub(crate) async fn advance_version(tx: &mut Tx, request_no: &str, current: i64, next: i64) -> Result<bool, Error> {
    let sql = "UPDATE verification SET version = $3, state = 'REPORTED', appealed = 0 WHERE request_no = $1 AND version = $2";
    Ok(tx.execute(sql, &[request_no.into(), current.into(), next.into()]).await? == 1)
}

/// The parts of a request from which its report is built.
pub(crate) struct RequestDetails {
    pub as_of: String,
    pub encrypted_members: String,
    pub encrypted_declaration: String,
    /// See [`RequestScope::kinds`].
    pub kinds: String,
}

/// Loads the members, declaration, data kinds and reference date from which a verification request's report is built. Returns
/// `None` if no request has this number.
pub(crate) async fn details(tx: &mut Tx, request_no: &str) -> Result<Option<RequestDetails>, Error> {
    let sql = "SELECT as_of, members, declared, division, kinds FROM verification WHERE request_no = $1";
    Ok(tx.read(sql, &[request_no.into()]).await?.first().map(|row| RequestDetails {
        as_of: row.text(0),
        encrypted_members: row.text(1),
        encrypted_declaration: row.text(2),
        kinds: row.text(4),
    }))
}

/// The columns of a request that its status shows.
pub(crate) struct RequestSummary {
    pub state: String,
    pub report_version: i64,
    pub purpose: String,
    pub division: String,
    pub asked_by: String,
}

/// Loads a verification request's state, report version, purpose, division and submitter. Returns `None` if no request has this
/// number.
pub(crate) async fn summary(store: &Store, request_no: &str) -> Result<Option<RequestSummary>, Error> {
    let sql = "SELECT state, version, at, purpose, division, asked_by FROM verification WHERE request_no = $1";
    Ok(store.read(sql, &[request_no.into()]).await?.first().map(|row| RequestSummary {
        state: row.text(0),
        report_version: row.int(1),
        purpose: row.text(3),
        division: row.text(4),
        asked_by: row.text(5),
    }))
}

/// Returns the numbers of up to 500 `REPORTED` verification requests whose newest report was issued before `cutoff` (Unix
/// milliseconds), oldest first.
pub(crate) async fn reported_before(store: &Store, cutoff: i64) -> Result<Vec<String>, Error> {
    // A request is older than its report, so recent requests need not be read.
    let sql = "SELECT v.request_no FROM verification v WHERE v.state = 'REPORTED' AND v.at < $1 \
               AND (SELECT r.at FROM verification_report r WHERE r.request_no = v.request_no AND r.version = v.version) < $1 \
               ORDER BY v.at LIMIT 500";
    Ok(store.read(sql, &[cutoff.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Closes these verification requests and erases their household members and declarations. Returns the request numbers that
/// were closed. A request whose report is being reissued is open, and is skipped.
pub(crate) async fn close(tx: &mut Tx, request_numbers: &[String]) -> Result<Vec<String>, Error> {
    let sql = "UPDATE verification SET state = 'CLOSED', members = '', declared = '' WHERE (state || '') = 'REPORTED' \
               AND request_no IN (SELECT value ->> 0 FROM {rows}) RETURNING request_no";
    Ok(tx.read(sql, &[json_keys(request_numbers)]).await?.iter().map(|row| row.text(0)).collect())
}

/// A report to store.
pub(crate) struct NewReport<'a> {
    pub request_no: &'a str,
    pub version: i64,
    pub report_no: &'a str,
    pub result: &'a str,
    /// The number of answered queries.
    pub answered: usize,
    pub encrypted_body: String,
}

/// Stores one version of an asset verification report, with the current time as its issue time.
pub(crate) async fn insert_report(tx: &mut Tx, report: NewReport<'_>) -> Result<(), Error> {
    let sql = "INSERT INTO verification_report (request_no, version, report_no, result, answered, body, at) VALUES ($1, $2, $3, $4, $5, $6, $7)";
    let args: [Arg; 7] = [
        report.request_no.into(),
        report.version.into(),
        report.report_no.into(),
        report.result.into(),
        i64::try_from(report.answered).unwrap_or_default().into(),
        report.encrypted_body.into(),
        clock::millis().into(),
    ];
    tx.execute(sql, &args).await.map(drop)
}

/// One version of a report.
pub(crate) struct StoredReport {
    pub version: i64,
    pub encrypted_body: String,
    /// The number of the report that superseded this one.
    pub replaced_by: Option<String>,
}

/// Loads one version of a verification request's report, or the newest if `version` is `None`. Returns `None` if there is no
/// such report.
pub(crate) async fn report(store: &Store, request_no: &str, version: Option<i64>) -> Result<Option<StoredReport>, Error> {
    let sql = "SELECT r.version, r.body, (SELECT n.report_no FROM verification_report n \
               WHERE n.request_no = r.request_no AND n.version > r.version ORDER BY n.version LIMIT 1) FROM verification_report r \
               WHERE r.request_no = $1 AND (r.version = $2 OR $2 = 0) ORDER BY r.version DESC LIMIT 1";
    let rows = store.read(sql, &[request_no.into(), version.unwrap_or_default().into()]).await?;
    Ok(rows.first().map(|row| StoredReport {
        version: row.int(0),
        encrypted_body: row.text(1),
        replaced_by: row.optional_text(2),
    }))
}

/// A report without its body.
pub(crate) struct ReportSummary {
    pub version: i64,
    pub report_no: String,
    pub result: Option<String>,
    pub issued_at: i64,
}

/// Lists a request's reports up to version `newest`, oldest first.
pub(crate) async fn reports(store: &Store, request_no: &str, newest: i64) -> Result<Vec<ReportSummary>, Error> {
    let sql =
        "SELECT version, report_no, result, at FROM verification_report WHERE request_no = $1 AND version <= $2 ORDER BY version";
    let summary = |row: &Row| ReportSummary {
        version: row.int(0),
        report_no: row.text(1),
        result: row.optional_text(2).filter(|result| !result.is_empty()),
        issued_at: row.int(3),
    };
    Ok(store.read(sql, &[request_no.into(), newest.into()]).await?.iter().map(summary).collect())
}

/// The time span, in milliseconds, within which there are fewer reports than unclosed requests.
const RECENT_REPORTS_MS: i64 = 14 * clock::DAY_MS;

/// Returns the SQL that lists a partner's unclosed verification requests whose newest report was issued at or after `since`. If
/// `since` is within `RECENT_REPORTS_MS` of `now`, the query starts from the reports, and otherwise from the unclosed requests.
/// Both variants return the same rows, and neither scans all closed requests.
fn reported_since_sql(since: i64, now: i64) -> &'static str {
    if since >= now - RECENT_REPORTS_MS {
        // With only a lower bound, PostgreSQL estimates that a third of all reports match.
        "SELECT v.request_no, v.state, v.version, v.at FROM verification_report r CROSS JOIN verification v \
         WHERE r.at BETWEEN $6 AND 9223372036854775807 AND v.request_no = r.request_no AND v.version = r.version \
         AND (v.state || '') IN ('OPEN', 'REPORTED') \
         AND (v.asked_by || '') = $1 AND v.at <= $2 AND (v.at < $2 OR v.request_no > $3) AND v.at >= $4 \
         ORDER BY v.at DESC, v.request_no LIMIT $5"
    } else {
        "SELECT v.request_no, v.state, v.version, v.at FROM verification v WHERE v.state IN ('OPEN', 'REPORTED') \
         AND (v.asked_by || '') = $1 AND v.at <= $2 AND (v.at < $2 OR v.request_no > $3) AND v.at >= $4 \
         AND (SELECT r.at FROM verification_report r WHERE r.request_no = v.request_no AND r.version = v.version) >= $6 \
         ORDER BY v.at DESC, v.request_no LIMIT $5"
    }
}

/// Selects one page of a partner's requests, newest first.
pub struct PartnerRequestPage<'a> {
    pub partner: &'a str,
    /// The time and number of the last request of the previous page.
    pub after_at: i64,
    pub after_number: &'a str,
    /// The earliest request time to include.
    pub from: i64,
    pub limit: i64,
    /// If set, only unclosed requests whose newest report was issued at or after this time.
    pub reported_since: Option<i64>,
}

/// A request in the list of the partner that submitted it.
pub struct PartnerRequest {
    pub request_no: String,
    pub state: String,
    pub report_version: i64,
    pub at: i64,
}

/// Lists one page of the verification requests that a partner submitted, newest first.
pub async fn list_of_partner(store: &Store, page: &PartnerRequestPage<'_>) -> Result<Vec<PartnerRequest>, Error> {
    let mut args: Vec<Arg> =
        vec![page.partner.into(), page.after_at.into(), page.after_number.into(), page.from.into(), page.limit.into()];
    let sql = if let Some(since) = page.reported_since {
        args.push(since.into());
        reported_since_sql(since, clock::millis())
    } else {
        "SELECT request_no, state, version, at FROM verification WHERE asked_by = $1 \
         AND at <= $2 AND (at < $2 OR request_no > $3) AND at >= $4 ORDER BY at DESC, request_no LIMIT $5"
    };
    let request =
        |row: &Row| PartnerRequest { request_no: row.text(0), state: row.text(1), report_version: row.int(2), at: row.int(3) };
    Ok(store.read(sql, &args).await?.iter().map(request).collect())
}

const PENDING_STATES: &str = "('CREATED', 'SENT', 'ACKED')";
/// SQL condition that selects each provider's latest round of queries. After an appeal only that round counts, as in the
/// request status.
const NEWEST: &str =
    "q.turn = (SELECT MAX(n.turn) FROM verification_query n WHERE n.request_no = q.request_no AND n.provider = q.provider)";

/// Counts the providers that still owe an answer, overdue or not, to any open verification request whose division code starts
/// with `division`. An empty `division` matches all.
///
/// # Errors
/// The database failed.
pub async fn count_pending_providers(store: &Store, division: &str) -> Result<i64, Error> {
    let sql = format!(
        "SELECT COUNT(*) FROM (SELECT DISTINCT q.provider FROM verification v JOIN verification_query q ON q.request_no = v.request_no \
         WHERE v.state = 'OPEN' AND q.state IN {PENDING_STATES} AND ($1 = '' OR substr(v.division, 1, length($1)) = $1)) AS silent"
    );
    Ok(store.read(&sql, &[division.into()]).await?.first().map_or(0, |row| row.int(0)))
}

/// The progress of a query in a provider's latest round.
pub struct QueryProgress {
    pub provider: String,
    pub state: String,
    pub due_at: i64,
    pub fault: String,
    pub attempts: i64,
    /// Whether the query is unanswered and still in the mailbox of the provider.
    pub is_unfetched: bool,
}

/// Loads the progress of a verification request's queries. For a provider that was queried again after an appeal, only the
/// newest round of queries is included.
///
/// # Errors
/// The database failed.
pub async fn query_progress(store: &Store, request_no: &str) -> Result<Vec<QueryProgress>, Error> {
    let sql = format!(
        "SELECT provider, state, due_at, fault, attempts, CAST(CASE WHEN q.state NOT IN ('ANSWERED', 'CANCELLED') \
         AND EXISTS (SELECT 1 FROM mailbox m WHERE m.delivery_id = q.delivery_id AND m.size > 0) THEN 1 ELSE 0 END AS BIGINT) \
         FROM verification_query q WHERE request_no = $1 AND {NEWEST}"
    );
    let rows = store.read(&sql, &[request_no.into()]).await?;
    Ok(rows
        .iter()
        .map(|row| QueryProgress {
            provider: row.text(0),
            state: row.text(1),
            due_at: row.int(2),
            fault: row.text(3),
            attempts: row.int(4),
            is_unfetched: row.int(5) != 0,
        })
        .collect())
}

/// A request with the counts of its latest queries.
pub struct ListedRequest {
    pub request_no: String,
    /// The encrypted member list.
    pub members: String,
    pub division: String,
    pub state: String,
    pub at: i64,
    pub queries: i64,
    pub answered: i64,
    pub overdue: i64,
}

/// Lists the verification requests whose division code starts with `division`, with counts of all, answered and overdue
/// queries. `range` selects the page, in an order that puts open requests first. A query that the hub never sent is not
/// overdue.
///
/// # Errors
/// The database failed.
pub async fn list_with_query_counts(
    store: &Store,
    division: &str,
    range: Range<usize>,
    now: i64,
) -> Result<Vec<ListedRequest>, Error> {
    let sql = list_sql(division, &range);
    let rows = store.read(&sql, &[division.into(), now.into(), crate::NOT_SENT.to_string().into()]).await?;
    Ok(rows
        .iter()
        .map(|row| ListedRequest {
            request_no: row.text(0),
            members: row.text(1),
            division: row.text(2),
            state: row.text(3),
            at: row.int(4),
            queries: row.int(5),
            answered: row.int(6),
            overdue: row.int(7),
        })
        .collect())
}

/// Builds the SQL for [`list_with_query_counts`]. Its expressions must match the indexes
/// `verification_list` and `verification_county`.
fn list_sql(division: &str, range: &Range<usize>) -> String {
    // Open requests first, oldest first. Then the others, newest first.
    let order = "ORDER BY v.state <> 'OPEN', CASE WHEN v.state = 'OPEN' THEN v.at ELSE -v.at END, v.request_no";
    let county = if division.len() < "220101".len() { "" } else { "substr(division, 1, 6) = substr($1, 1, 6) AND" };
    format!(
        "SELECT v.request_no, v.members, v.division, v.state, v.at, COUNT(q.query_no), \
         CAST(SUM(CASE WHEN q.state = 'ANSWERED' THEN 1 ELSE 0 END) AS BIGINT), \
         CAST(SUM(CASE WHEN q.state = 'EXPIRED' AND q.fault <> $3 \
         OR q.state IN {PENDING_STATES} AND q.attempts > 0 AND q.due_at < $2 THEN 1 ELSE 0 END) AS BIGINT) \
         FROM (SELECT request_no, members, division, state, at FROM verification v \
         WHERE {county} COALESCE(substr(division, 1, length($1)) = $1, FALSE) {order} LIMIT {} OFFSET {}) v \
         LEFT JOIN verification_query q ON q.request_no = v.request_no AND {NEWEST} \
         GROUP BY v.request_no, v.members, v.division, v.state, v.at {order}",
        range.len(),
        range.start
    )
}

/// Counts the verification requests from `division` and the areas below it. Stops counting at `limit`.
///
/// # Errors
/// The database failed.
pub async fn count_in_division(store: &Store, division: &str, limit: usize) -> Result<usize, Error> {
    let sql = "SELECT COUNT(*) FROM (SELECT 1 FROM verification WHERE substr(division, 1, 6) BETWEEN substr($1, 1, 6) AND substr($2, 1, 6) \
               AND COALESCE(division BETWEEN $1 AND $2, FALSE) LIMIT $3) AS counted";
    let [first, last] = model::china::division::range(division);
    let rows = store.read(sql, &[first.into(), last.into(), i64::try_from(limit).unwrap_or(i64::MAX).into()]).await?;
    Ok(rows.first().map_or(0, |row| usize::try_from(row.int(0)).unwrap_or_default()))
}

/// Counts the open verification requests by the code of the requesting division.
///
/// # Errors
/// The database failed.
pub async fn open_requests_by_division(store: &Store) -> Result<BTreeMap<String, i64>, Error> {
    let sql = "SELECT division, COUNT(*) FROM verification WHERE state = 'OPEN' GROUP BY division";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// The summary of a request.
pub struct RequestOverview {
    pub division: String,
    /// The encrypted member list.
    pub members: String,
    pub at: i64,
    pub as_of: String,
    pub state: String,
}

/// Loads a verification request's division, encrypted members, submission time, reference date and state. Returns `None` if no
/// request has this number.
///
/// # Errors
/// The database failed.
pub async fn request_overview(store: &Store, request_no: &str) -> Result<Option<RequestOverview>, Error> {
    let sql = "SELECT division, members, at, as_of, state FROM verification WHERE request_no = $1";
    let rows = store.read(sql, &[request_no.into()]).await?;
    Ok(rows.first().map(|row| RequestOverview {
        division: row.text(0),
        members: row.text(1),
        at: row.int(2),
        as_of: row.text(3),
        state: row.text(4),
    }))
}

/// A request and its division.
pub struct RequestDivision {
    pub request_no: String,
    pub division: String,
}

/// Finds the verification requests for which `number` is the request number, a query number or a report number.
/// `report_request` is the request that `number` belongs to if it is a report number.
///
/// # Errors
/// The database failed.
pub async fn find_by_any_number(store: &Store, number: &str, report_request: &str) -> Result<Vec<RequestDivision>, Error> {
    let sql = "SELECT request_no, division FROM verification WHERE request_no IN (SELECT CAST($1 AS TEXT) \
     UNION SELECT request_no FROM verification_query WHERE query_no = $1 \
     UNION SELECT request_no FROM verification_report WHERE request_no = $2 AND report_no = $1)";
    let rows = store.read(sql, &[number.into(), report_request.into()]).await?;
    Ok(rows.iter().map(|row| RequestDivision { request_no: row.text(0), division: row.text(1) }).collect())
}

/// The number of a provider's queries in one state.
pub struct ProviderQueryCount {
    pub provider: String,
    pub state: String,
    pub count: i64,
}

/// Counts the asset queries last sent from `from` until before `to` (Unix milliseconds), by provider and state.
///
/// # Errors
/// The database failed.
pub async fn query_counts_by_provider(store: &Store, from: i64, to: i64) -> Result<Vec<ProviderQueryCount>, Error> {
    let sql =
        "SELECT provider, state, COUNT(*) FROM verification_query WHERE sent_at >= $1 AND sent_at < $2 GROUP BY provider, state";
    let rows = store.read(sql, &[from.into(), to.into()]).await?;
    Ok(rows.iter().map(|row| ProviderQueryCount { provider: row.text(0), state: row.text(1), count: row.int(2) }).collect())
}

#[cfg(test)]
mod list_tests {
    use super::*;

    /// Checks that the query for a page of verification requests uses an index, with and without a county filter. Otherwise
    /// each page view would sort the requests of all years.
    #[tokio::test]
    async fn list_page_is_read_in_index_order() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        for (division, index) in [("", "verification_list"), ("220102", "verification_county (<expr>=?)")] {
            let plan = store.read(&format!("EXPLAIN QUERY PLAN {}", list_sql(division, &(0..50))), &[]).await.unwrap();
            assert!(plan.iter().any(|step| step.str(3).ends_with(index)), "{index}");
        }
    }
}
#[cfg(test)]
mod tests {
    use super::*;

    /// Polling for new reports must not read all requests of ninety days with their reports.
    #[tokio::test]
    async fn recent_reports_are_found_through_the_time_index() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let requests = "INSERT INTO verification (request_no, asked_by, state, version, at, authorisation, purpose, division, operator, \
             as_of, kinds, members, declared) SELECT *, '', '', '', '', '', '', '', '' FROM (VALUES ('again', 'p', 'REPORTED', 2, 1), \
             ('appealed', 'p', 'OPEN', 1, 2), ('early', 'p', 'REPORTED', 1, 3), ('closed', 'p', 'CLOSED', 1, 4), \
             ('other', 'q', 'REPORTED', 1, 5), ('waits', 'p', 'OPEN', 0, 6))";
        let reports = "INSERT INTO verification_report (request_no, version, at, report_no, result, answered, body) \
             SELECT *, '', '', 0, '' FROM (VALUES ('again', 1, 10), ('again', 2, 11), ('appealed', 1, 10), ('early', 1, 9), \
             ('closed', 1, 10), ('other', 1, 10))";
        for sql in [requests, reports] {
            store.write(sql, &[]).await.unwrap();
        }
        let args: [Arg; 6] = ["p".into(), Arg::Int(i64::MAX), "".into(), Arg::Int(0), Arg::Int(9), Arg::Int(10)];
        for (now, by_time) in [(10 + RECENT_REPORTS_MS, true), (11 + RECENT_REPORTS_MS, false)] {
            let sql = reported_since_sql(10, now);
            let found: Vec<String> = store.read(sql, &args).await.unwrap().iter().map(|row| row.text(0)).collect();
            assert_eq!(found, ["appealed", "again"]);
            let plan = store.read(&format!("EXPLAIN QUERY PLAN {sql}"), &[]).await.unwrap();
            assert_eq!(plan.iter().any(|step| step.str(3).contains("verification_report_at")), by_time);
        }
    }
}
