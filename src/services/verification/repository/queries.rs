//! The queries to providers, each with its current answer (`verification_query`).

use std::collections::BTreeSet;

use serde_json::json;

use super::{QueryState, RequestState, json_keys, json_rows, requests::RequestScope};
use crate::{BAD_ANSWER, NOT_SENT, WRONG_SUBJECT};
use db::{Arg, Error, Row, Store, Tx};
use errors::Code;
use model::clock;

/// The `next_at` of an unscheduled query: it is new, waiting for the next file, or already in a file. A sent query that
/// awaits another call never has this value, which is how it is found when its bank switches to files.
const UNSCHEDULED: i64 = 0;
/// The `next_at` of a query to resend immediately. It sorts before all real times and differs from [`UNSCHEDULED`].
const IMMEDIATELY: i64 = 1;

/// A query to store.
pub(crate) struct NewQuery<'a> {
    pub number: String,
    /// The index of the person among the request's members.
    pub member: usize,
    pub provider: &'a str,
    pub due_at: i64,
}

/// Stores new asset queries of a verification request, ignoring query numbers that already exist. `round` is the appeal round
/// and `as_of` its reference date. For the original queries, `round` is 0 and `as_of` is empty.
pub(crate) async fn insert(
    tx: &mut Tx,
    request_no: &str,
    round: i64,
    as_of: &str,
    queries: &[NewQuery<'_>],
) -> Result<(), Error> {
    let sql = "INSERT INTO verification_query (query_no, request_no, member, provider, state, outcome, answer, fault, due_at, next_at, attempts, sent_at, answered_at, turn, as_of) \
               SELECT value ->> 0, $2, CAST(value ->> 1 AS BIGINT), value ->> 2, 'CREATED', '', '', '', CAST(value ->> 3 AS BIGINT), CAST($5 AS BIGINT), 0, 0, 0, CAST($3 AS BIGINT), $4 \
               FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    let rows = json_rows(queries.iter().map(|query| json!([query.number, query.member, query.provider, query.due_at])));
    tx.execute(sql, &[rows, request_no.into(), round.into(), as_of.into(), UNSCHEDULED.into()]).await.map(drop)
}

/// Finds a query to send to the provider `$1`, or a rejected answer that it must be notified of.
pub const PROVIDER_WORK: db::WorkQueries = &[
    "SELECT next_at FROM verification_query WHERE state = 'CREATED' AND provider = $1 ORDER BY next_at LIMIT 1",
    "SELECT next_at FROM verification_query WHERE state = 'SENT' AND provider = $1 ORDER BY next_at LIMIT 1",
    "SELECT next_at FROM verification_refusal WHERE provider = $1 AND told_at = 0 ORDER BY next_at LIMIT 1",
];

/// Finds a query that may expire, or a request that still needs its report.
pub const UNFINISHED: db::WorkQueries = &[
    "SELECT state FROM verification_query WHERE state IN ('ACKED', 'CREATED', 'SENT') ORDER BY state LIMIT 1",
    "SELECT MAX(version) FROM verification WHERE state = 'OPEN'",
];

/// Selects some of a provider's queries for sending.
#[derive(Clone, Copy)]
pub(crate) enum Selection<'a> {
    /// Queries that are due for a call.
    ForCalls { now: i64, limit: i64 },
    /// Queries that wait for the next request file.
    ForNewFile { now: i64, limit: i64 },
    /// The unexpired queries of a request file.
    InFile { file: &'a str, now: i64 },
    /// One query, if it has been sent and awaits its answer.
    Unanswered { number: &'a str },
}

/// A query with all that is needed to send it.
pub(crate) struct SendableQuery {
    pub number: String,
    pub member: i64,
    pub attempts: i64,
    /// The reference date.
    pub as_of: String,
    pub due_at: i64,
    /// The appeal round, or 0 for an original query.
    pub round: i64,
    pub request: RequestScope,
}

/// Loads a provider's asset queries that match `selection`, each with the details of its verification request, ordered by query
/// number.
pub(crate) async fn sendable(store: &Store, provider: &str, selection: Selection<'_>) -> Result<Vec<SendableQuery>, Error> {
    let (condition, args): (_, Vec<Arg>) = match selection {
        // New queries first, in index order, so that only this page is read however long the backlog is.
        Selection::ForCalls { now, limit } => (
            "q.state IN ('CREATED', 'SENT') AND q.next_at <= $2 AND q.due_at > $2 ORDER BY q.state, q.next_at LIMIT $3",
            vec![provider.into(), now.into(), limit.into()],
        ),
        Selection::ForNewFile { now, limit } => (
            "q.state = 'CREATED' AND q.file = '' AND q.next_at <= $2 AND q.due_at > $2 ORDER BY q.query_no LIMIT $3",
            vec![provider.into(), now.into(), limit.into()],
        ),
        Selection::InFile { file, now } => (
            "q.file = $2 AND COALESCE(q.state = 'SENT', FALSE) AND q.due_at > $3 ORDER BY q.query_no",
            vec![provider.into(), file.into(), now.into()],
        ),
        Selection::Unanswered { number } => {
            ("q.query_no = $2 AND q.state IN ('SENT', 'ACKED')", vec![provider.into(), number.into()])
        }
    };
    // Select the page before joining, because request rows are large and a bank may have 100,000 queries waiting.
    let sql = format!(
        "SELECT q.query_no, q.member, q.attempts, v.members, CASE q.as_of WHEN '' THEN v.as_of ELSE q.as_of END, v.division, \
               v.authorisation, v.kinds, v.request_no, q.due_at, q.turn \
               FROM (SELECT q.query_no, q.member, q.attempts, q.request_no, q.as_of, q.due_at, q.turn FROM verification_query q WHERE q.provider = $1 AND {condition}) AS q \
               JOIN verification v ON v.request_no = q.request_no ORDER BY q.query_no"
    );
    let query = |row: Row| SendableQuery {
        number: row.text(0),
        member: row.int(1),
        attempts: row.int(2),
        as_of: row.text(4),
        due_at: row.int(9),
        round: row.int(10),
        request: RequestScope {
            request_no: row.text(8),
            authorisation: row.text(6),
            division: row.text(5),
            kinds: row.text(7),
            encrypted_members: row.text(3),
        },
    };
    Ok(store.read(&sql, &args).await?.into_iter().map(query).collect())
}

/// Postpones the next send attempt of the queries with these `numbers` to `until` (Unix milliseconds).
pub(crate) async fn postpone(store: &Store, numbers: &[String], until: i64) -> Result<(), Error> {
    let sql = "UPDATE verification_query SET next_at = $2 WHERE query_no IN (SELECT value ->> 0 FROM {rows})";
    store.write(sql, &[Arg::rows(numbers), until.into()]).await.map(drop)
}

/// A query that is about to be sent by a call or put into a mailbox.
pub(crate) struct Outgoing<'a> {
    pub number: &'a str,
    pub delivery_id: &'a str,
}

/// Marks asset queries as sent at `now`, counts the attempt and stores their delivery IDs. Returns the query numbers that were
/// updated, which excludes queries that are already acknowledged or ended.
pub(crate) async fn mark_sent(tx: &mut Tx, queries: &[Outgoing<'_>], now: i64) -> Result<BTreeSet<String>, Error> {
    let sql = "UPDATE verification_query SET state = 'SENT', attempts = attempts + 1, sent_at = $2, next_at = $2, \
               delivery_id = r.delivery FROM (SELECT value ->> 0 AS number, value ->> 1 AS delivery FROM {rows}) AS r \
               WHERE query_no = r.number AND (verification_query.state || '') IN ('CREATED', 'SENT') RETURNING query_no";
    let rows = json_rows(queries.iter().map(|query| json!([query.number, query.delivery_id])));
    Ok(tx.read(sql, &[rows, now.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns whether a query is still marked as sent and its authorisation is not revoked.
pub(crate) async fn may_still_send(store: &Store, number: &str) -> Result<bool, Error> {
    let sql = "SELECT q.query_no FROM verification_query q JOIN verification v ON v.request_no = q.request_no \
               JOIN authorisation a ON a.no = v.authorisation WHERE q.query_no = $1 AND (q.state || '') = 'SENT' AND a.revoked_at = 0";
    Ok(!store.read(sql, &[number.into()]).await?.is_empty())
}

/// The result of a call that brought no answer.
pub(crate) struct CallResult {
    pub number: String,
    /// The new state, or `None` to keep the current one.
    pub state: Option<QueryState>,
    pub fault: Option<Code>,
    pub next_at: i64,
}

/// Stores the new state, error code and retry time from provider calls that brought no answer. Only queries that are still
/// unacknowledged are updated.
pub(crate) async fn record_calls(store: &Store, results: &[CallResult]) -> Result<(), Error> {
    // Keep the error code of a rejected answer across a reminder. Otherwise the report would say that the provider never
    // answered.
    let sql = "UPDATE verification_query SET state = CASE WHEN r.state = '' THEN verification_query.state ELSE r.state END, \
               fault = CASE WHEN verification_query.fault IN ($2, $3) THEN verification_query.fault ELSE r.fault END, \
               next_at = r.next_at FROM (SELECT value ->> 0 AS number, value ->> 1 AS state, value ->> 2 AS fault, \
               CAST(value ->> 3 AS BIGINT) AS next_at FROM {rows}) AS r WHERE query_no = r.number \
               AND (verification_query.state || '') IN ('CREATED', 'SENT')";
    let rows = json_rows(results.iter().map(|result| {
        let fault = result.fault.map(|code| code.to_string()).unwrap_or_default();
        json!([result.number, result.state.map_or("", QueryState::as_str), fault, result.next_at])
    }));
    store.write(sql, &[rows, BAD_ANSWER.to_string().into(), WRONG_SUBJECT.to_string().into()]).await.map(drop)
}

/// Cancels, with the error `code`, a verification request's queries that are unacknowledged or still in the provider's mailbox.
/// Returns how many were cancelled.
pub(crate) async fn cancel_undisclosed(tx: &mut Tx, request_no: &str, code: Code) -> Result<u64, Error> {
    // A query may have reached its mailbox just before a crash.
    let sql = "UPDATE verification_query SET state = 'ACKED' WHERE request_no = $1 AND (state || '') IN ('CREATED', 'SENT') \
               AND (acked = 1 OR EXISTS (SELECT 1 FROM mailbox m WHERE m.delivery_id = verification_query.delivery_id))";
    tx.execute(sql, &[request_no.into()]).await?;
    let sql = "UPDATE verification_query SET state = 'CANCELLED', fault = $2, acked = CASE state WHEN 'ACKED' THEN 1 ELSE 0 END \
               WHERE request_no = $1 AND ((state || '') IN ('CREATED', 'SENT') OR (state || '') = 'ACKED' \
               AND EXISTS (SELECT 1 FROM mailbox m WHERE m.delivery_id = verification_query.delivery_id AND m.size > 0))";
    tx.execute(sql, &[request_no.into(), code.to_string().into()]).await
}

/// Marks open asset queries whose deadline has passed as `EXPIRED`, and returns how many ended.
///
/// A query whose answers were rejected becomes `FAILED` instead. A query that was never sent, or whose only file was never
/// uploaded, gets the code [`NOT_SENT`], so that the provider is not blamed.
pub(crate) async fn expire(store: &Store, now: i64) -> Result<u64, Error> {
    let sql = "UPDATE verification_query SET state = CASE WHEN fault IN ($2, $3) THEN 'FAILED' ELSE 'EXPIRED' END, \
               fault = CASE WHEN fault = '' AND (attempts = 0 OR attempts = 1 AND state = 'SENT' AND EXISTS \
               (SELECT 1 FROM verification_file f WHERE f.name = verification_query.file AND f.state IN ('MADE', 'VOID'))) \
               THEN $4 ELSE fault END, acked = CASE state WHEN 'ACKED' THEN 1 ELSE acked END \
               WHERE state IN ('CREATED', 'SENT', 'ACKED') AND due_at <= $1";
    let args = [now.into(), BAD_ANSWER.to_string().into(), WRONG_SUBJECT.to_string().into(), NOT_SENT.to_string().into()];
    store.write(sql, &args).await
}

/// A query that waits in its provider's mailbox.
pub(crate) struct MailboxQuery {
    pub number: String,
    pub provider: String,
    /// The requesting division.
    pub division: String,
}

/// Returns the asset queries that are past their deadline, have no error code, and still wait in the mailbox that their
/// provider polls.
pub(crate) async fn overdue_in_mailbox(store: &Store, now: i64) -> Result<Vec<MailboxQuery>, Error> {
    let sql = "SELECT q.query_no, q.provider, v.division FROM verification_query q JOIN verification v ON v.request_no = q.request_no \
               WHERE q.state = 'ACKED' AND q.due_at <= $1 AND q.fault = '' \
               AND EXISTS (SELECT 1 FROM mailbox m WHERE m.delivery_id = q.delivery_id AND m.size > 0)";
    let query = |row: &Row| MailboxQuery { number: row.text(0), provider: row.text(1), division: row.text(2) };
    Ok(store.read(sql, &[now.into()]).await?.iter().map(query).collect())
}

/// Stores the error `code` on each query in `numbers` that is in the state `ACKED`.
pub(crate) async fn flag_acknowledged(store: &Store, numbers: &[&str], code: Code) -> Result<(), Error> {
    let sql =
        "UPDATE verification_query SET fault = $2 WHERE query_no IN (SELECT value ->> 0 FROM {rows}) AND (state || '') = 'ACKED'";
    store.write(sql, &[Arg::rows(numbers), code.to_string().into()]).await.map(drop)
}

/// A query that was sent and has no answer yet.
pub(crate) struct UnansweredQuery {
    pub number: String,
    pub delivery_id: Option<String>,
    pub sent_at: i64,
    pub due_at: i64,
}

/// Returns a page of a provider's unanswered queries, earliest deadline first. `after` has the deadline and number of the
/// last query on the previous page.
pub(crate) async fn unanswered(
    store: &Store,
    provider: &str,
    after: (i64, &str),
    limit: i64,
) -> Result<Vec<UnansweredQuery>, Error> {
    let sql = "SELECT query_no, delivery_id, sent_at, due_at FROM verification_query WHERE provider = $1 AND state IN ('SENT', 'ACKED') \
               AND due_at > $2 AND (due_at > $3 OR due_at = $3 AND query_no > $4) ORDER BY due_at, query_no LIMIT $5";
    let args = [provider.into(), clock::millis().into(), after.0.into(), after.1.into(), limit.into()];
    let query = |row: &Row| UnansweredQuery {
        number: row.text(0),
        delivery_id: row.optional_text(1).filter(|id| !id.is_empty()),
        sent_at: row.int(2),
        due_at: row.int(3),
    };
    Ok(store.read(sql, &args).await?.iter().map(query).collect())
}

/// Looks up a provider's unanswered, unexpired query by `id`, which is a query number or a delivery ID. Returns its query
/// number, or `None` if there is no match.
pub(crate) async fn find_unanswered(store: &Store, provider: &str, id: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT query_no FROM verification_query WHERE provider = $1 AND state IN ('SENT', 'ACKED') AND due_at > $3 \
               AND (query_no = $2 OR delivery_id = $2 AND delivery_id <> '')";
    Ok(store.read(sql, &[provider.into(), id.into(), clock::millis().into()]).await?.first().map(|row| row.text(0)))
}

/// Schedules a sent but unanswered query to be sent again at once through the provider's API.
pub(crate) async fn resend_by_call(tx: &mut Tx, number: &str) -> Result<(), Error> {
    reschedule(tx, number, &format!("state = 'SENT', next_at = {IMMEDIATELY}")).await
}

/// Schedules an unanswered query for the next request file.
pub(crate) async fn resend_by_file(tx: &mut Tx, number: &str) -> Result<(), Error> {
    reschedule(tx, number, &format!("state = 'CREATED', file = '', next_at = {UNSCHEDULED}")).await
}

async fn reschedule(tx: &mut Tx, number: &str, update: &str) -> Result<(), Error> {
    let sql = format!("UPDATE verification_query SET {update} WHERE query_no = $1 AND (state || '') IN ('SENT', 'ACKED')");
    tx.execute(&sql, &[number.into()]).await.map(drop)
}

/// Gives a provider's overdue queries of a request the deadline `due_at`, so that they are sent again. Returns whether it had any.
pub(crate) async fn extend_overdue(tx: &mut Tx, request_no: &str, provider: &str, now: i64, due_at: i64) -> Result<bool, Error> {
    let sql = "UPDATE verification_query SET state = CASE WHEN file = '' AND attempts > 0 THEN 'SENT' ELSE 'CREATED' END, file = '', \
               fault = '', acked = CASE state WHEN 'ACKED' THEN 1 ELSE acked END, due_at = $4 \
               WHERE request_no = $1 AND (provider || '') = $2 AND (state || '') IN ('CREATED', 'SENT', 'ACKED', 'EXPIRED') AND due_at <= $3 \
               AND turn = (SELECT MAX(n.turn) FROM verification_query n WHERE n.request_no = $1 AND (n.provider || '') = $2) \
               AND EXISTS (SELECT 1 FROM verification v WHERE v.request_no = $1 AND (v.state || '') IN ('OPEN', 'REPORTED'))";
    Ok(tx.execute(sql, &[request_no.into(), provider.into(), now.into(), due_at.into()]).await? > 0)
}

/// Schedules a provider's open queries of a request for the next pass, except those that it has received since `sent_before`.
/// Returns whether any will be sent.
pub(crate) async fn schedule_reminder(tx: &mut Tx, request_no: &str, provider: &str, sent_before: i64) -> Result<bool, Error> {
    // Reset the state, because passes skip queries that a provider has already received by call or file.
    let sql = "UPDATE verification_query SET state = CASE WHEN file = '' THEN 'SENT' ELSE 'CREATED' END, file = '', \
               acked = CASE state WHEN 'ACKED' THEN 1 ELSE acked END \
               WHERE request_no = $1 AND (provider || '') = $2 AND (state || '') IN ('SENT', 'ACKED') AND sent_at < $3";
    tx.execute(sql, &[request_no.into(), provider.into(), sent_before.into()]).await?;
    let sql = "UPDATE verification_query SET next_at = $3 \
               WHERE request_no = $1 AND (provider || '') = $2 AND (state || '') IN ('CREATED', 'SENT') AND file = ''";
    Ok(tx.execute(sql, &[request_no.into(), provider.into(), IMMEDIATELY.into()]).await? > 0)
}

/// Returns the query numbers of up to `limit` of a provider's sent, unacknowledged queries that have a retry time, earliest
/// first.
pub(crate) async fn scheduled_for_retry(store: &Store, provider: &str, limit: i64) -> Result<Vec<String>, Error> {
    let sql = "SELECT query_no FROM verification_query WHERE state = 'SENT' AND provider = $1 AND next_at > $3 \
               ORDER BY next_at LIMIT $2";
    Ok(store.read(sql, &[provider.into(), limit.into(), UNSCHEDULED.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Clears the retry time of the sent queries in `numbers`, after their bank switched from API calls to files. Queries that are
/// not in a request file are requeued for the next file.
pub(crate) async fn move_to_files(store: &Store, numbers: &[String]) -> Result<(), Error> {
    let sql = "UPDATE verification_query SET state = CASE file WHEN '' THEN 'CREATED' ELSE state END, next_at = $2 \
               WHERE query_no IN (SELECT value ->> 0 FROM {rows}) AND (state || '') = 'SENT'";
    store.write(sql, &[Arg::rows(numbers), UNSCHEDULED.into()]).await.map(drop)
}

/// Stores the error `code` on the unsent queries in `numbers`, and postpones their next attempt to `until` (Unix milliseconds).
pub(crate) async fn postpone_unsent(store: &Store, numbers: &[&str], code: Code, until: i64) -> Result<(), Error> {
    let sql = "UPDATE verification_query SET fault = $2, next_at = $3 \
               WHERE (state || '') = 'CREATED' AND query_no IN (SELECT value ->> 0 FROM {rows})";
    store.write(sql, &[json_keys(numbers), code.to_string().into(), until.into()]).await.map(drop)
}

/// Marks the unsent queries in `numbers` as `FAILED` with the error `code`.
pub(crate) async fn fail_unsent(store: &Store, numbers: &[&str], code: Code) -> Result<(), Error> {
    let sql = "UPDATE verification_query SET state = 'FAILED', fault = $2 \
               WHERE (state || '') = 'CREATED' AND query_no IN (SELECT value ->> 0 FROM {rows})";
    store.write(sql, &[json_keys(numbers), code.to_string().into()]).await.map(drop)
}

/// Assigns the queries in `numbers` that are still unsent to the request file `file`, and marks them as sent. Returns how many
/// were assigned.
pub(crate) async fn assign_to_file(tx: &mut Tx, numbers: &[&str], file: &str, now: i64) -> Result<u64, Error> {
    // Combine both columns in one condition. With two, PostgreSQL estimates a single row and compares every waiting query
    // with the whole file.
    let sql = "UPDATE verification_query SET state = 'SENT', file = $2, attempts = attempts + 1, sent_at = $3 \
               WHERE query_no IN (SELECT value ->> 0 FROM {rows}) AND (state || '/' || file) = 'CREATED/'";
    tx.execute(sql, &[json_keys(numbers), file.into(), now.into()]).await
}

/// Takes the queries in `numbers` out of the request file `file`, marks them as unsent again, and decrements their attempt
/// count.
pub(crate) async fn remove_from_file(store: &Store, numbers: &[&str], file: &str) -> Result<(), Error> {
    let sql = "UPDATE verification_query SET state = 'CREATED', file = '', next_at = $3, attempts = attempts - 1, \
               sent_at = CASE attempts WHEN 1 THEN 0 ELSE sent_at END \
               WHERE query_no IN (SELECT value ->> 0 FROM {rows}) AND (state || '/' || file) = $2";
    store.write(sql, &[Arg::rows(numbers), format!("SENT/{file}").into(), UNSCHEDULED.into()]).await.map(drop)
}

/// Clears earlier send errors from the queries of an uploaded file. Otherwise a report would give them as the reason why the
/// bank did not answer.
pub(crate) async fn clear_send_errors(store: &Store, file: &str) -> Result<(), Error> {
    let sql = "UPDATE verification_query SET fault = '' WHERE file = $1 AND (state || '') = 'SENT' AND fault NOT IN ('', $2, $3)";
    store.write(sql, &[file.into(), BAD_ANSWER.to_string().into(), WRONG_SUBJECT.to_string().into()]).await.map(drop)
}

/// Requeues for a new request file the unanswered, unexpired queries in `files` that have been sent only once. Returns how many
/// were requeued.
pub(crate) async fn requeue_from_files(tx: &mut Tx, provider: &str, files: &[String], now: i64) -> Result<u64, Error> {
    let sql = "UPDATE verification_query SET state = 'CREATED', file = '', next_at = $4, \
               acked = CASE state WHEN 'ACKED' THEN 1 ELSE acked END WHERE provider = $2 AND state IN ('SENT', 'ACKED') \
               AND attempts = 1 AND due_at > $3 AND file IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[json_keys(files), provider.into(), now.into(), UNSCHEDULED.into()]).await
}

/// Changes the provider's asset queries in the request file `file` from `SENT` to `ACKED` (acknowledged by the bank).
pub(crate) async fn acknowledge_file(store: &Store, provider: &str, file: &str) -> Result<(), Error> {
    let sql =
        "UPDATE verification_query SET state = 'ACKED' WHERE provider = $1 AND file = $2 AND COALESCE(state = 'SENT', FALSE)";
    store.write(sql, &[provider.into(), file.into()]).await.map(drop)
}

/// Changes the provider's asset queries in the request file `file` from `ACKED` (acknowledged) back to `SENT`, so that the next
/// upload of the file includes them.
pub(crate) async fn unacknowledge_file(store: &Store, provider: &str, file: &str) -> Result<(), Error> {
    let sql =
        "UPDATE verification_query SET state = 'SENT' WHERE provider = $1 AND file = $2 AND COALESCE(state = 'ACKED', FALSE)";
    store.write(sql, &[provider.into(), file.into()]).await.map(drop)
}

/// Marks the `SENT` and `ACKED` queries of a request file as `REFUSED` with the error `code`, provided that the file itself is
/// `REFUSED`. A query with more than one send attempt becomes `ACKED` instead, because the bank already has it. Returns how
/// many queries were updated.
pub(crate) async fn refuse_file(store: &Store, provider: &str, file: &str, code: Code) -> Result<u64, Error> {
    // Skip a file that has been answered since, because the rejection refers to an earlier, damaged copy. A bank that
    // rejects a reminder already has the query, like an API that returns 409.
    let sql = "UPDATE verification_query SET state = CASE WHEN attempts > 1 THEN 'ACKED' ELSE 'REFUSED' END, \
               fault = CASE WHEN attempts > 1 THEN fault ELSE $3 END WHERE provider = $1 AND file = $2 AND state IN ('SENT', 'ACKED') \
               AND EXISTS (SELECT 1 FROM verification_file f WHERE f.name = $2 AND f.state = 'REFUSED')";
    store.write(sql, &[provider.into(), file.into(), code.to_string().into()]).await
}

/// Returns which of these queries were answered at or after `since`.
pub(crate) async fn answered_since(store: &Store, numbers: &[&str], since: i64) -> Result<BTreeSet<String>, Error> {
    let sql =
        "SELECT query_no FROM verification_query WHERE query_no IN (SELECT value ->> 0 FROM {rows}) AND answered_at + 0 >= $2";
    Ok(store.read(sql, &[Arg::rows(numbers), since.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// The person that a query is about, as an index into its request's members.
pub(crate) struct QueriedMember {
    pub number: String,
    pub member: i64,
    pub encrypted_members: String,
}

/// For each of the provider's queries in `numbers`, returns the encrypted household members of its request and the index of the
/// member that the query is about.
pub(crate) async fn queried_members(store: &Store, provider: &str, numbers: &[&str]) -> Result<Vec<QueriedMember>, Error> {
    let sql = "SELECT q.query_no, q.member, v.members FROM verification_query q JOIN verification v ON v.request_no = q.request_no \
               WHERE (q.provider || '') = $2 AND q.query_no IN (SELECT value ->> 0 FROM {rows})";
    let member = |row: Row| QueriedMember { number: row.text(0), member: row.int(1), encrypted_members: row.text(2) };
    Ok(store.read(sql, &[Arg::rows(numbers), provider.into()]).await?.into_iter().map(member).collect())
}

/// A query for which an answer has arrived.
pub(crate) struct AnswerTarget {
    pub number: String,
    pub request_no: String,
    pub member: i64,
    /// The state that decides whether an answer is accepted. It may differ from the stored state.
    pub state: Option<QueryState>,
    /// The current answer, or an empty string.
    pub encrypted_answer: String,
    pub encrypted_members: String,
    pub request_state: Option<RequestState>,
    /// See [`RequestScope::kinds`].
    pub kinds: String,
    pub as_of: String,
    pub has_fault: bool,
}

/// Loads the state, current answer and request details of the queries in `numbers`, for validating incoming answers. Omits
/// unknown numbers and queries to other providers.
pub(crate) async fn answer_targets(tx: &mut Tx, provider: &str, numbers: &[&str]) -> Result<Vec<AnswerTarget>, Error> {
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
    let target = |row: Row| AnswerTarget {
        number: row.text(0),
        request_no: row.text(1),
        member: row.int(2),
        state: QueryState::parse(row.str(3)),
        encrypted_answer: row.text(4),
        encrypted_members: row.text(5),
        request_state: RequestState::parse(row.str(6)),
        kinds: row.text(7),
        as_of: row.text(8),
        has_fault: !row.str(9).is_empty(),
    };
    Ok(tx.read(sql, &[json_keys(numbers), provider.into()]).await?.into_iter().map(target).collect())
}

/// An answer to store on its query.
pub(crate) struct NewAnswer {
    pub number: String,
    pub outcome: String,
    pub encrypted: String,
    /// The encrypted answer that the query must still have, or an empty string.
    pub replaces: String,
}

/// Stores new and corrected answers on their queries, and returns how many queries were updated. A query that was answered or
/// cancelled concurrently is skipped.
pub(crate) async fn store_answers(tx: &mut Tx, answers: &[NewAnswer], now: i64) -> Result<u64, Error> {
    let sql = "UPDATE verification_query SET state = 'ANSWERED', outcome = r.outcome, answer = r.sealed, fault = '', answered_at = $2 \
               FROM (SELECT value ->> 0 AS number, value ->> 1 AS outcome, value ->> 2 AS sealed, value ->> 3 AS earlier FROM {rows}) AS r \
               WHERE query_no = r.number AND verification_query.answer = r.earlier \
               AND (verification_query.state <> 'CANCELLED' OR verification_query.acked = 1)";
    let rows = json_rows(answers.iter().map(|answer| json!([answer.number, answer.outcome, answer.encrypted, answer.replaces])));
    tx.execute(sql, &[rows, now.into()]).await
}

/// Overwrites stored answers with the provider's resent copies, which have the same content and a later answer time. Skips
/// answers that changed concurrently.
pub(crate) async fn store_repeats(tx: &mut Tx, answers: &[NewAnswer]) -> Result<(), Error> {
    let sql = "UPDATE verification_query SET answer = r.sealed \
               FROM (SELECT value ->> 0 AS number, value ->> 1 AS sealed, value ->> 2 AS earlier FROM {rows}) AS r \
               WHERE query_no = r.number AND verification_query.answer = r.earlier AND r.earlier <> ''";
    let rows = json_rows(answers.iter().map(|answer| json!([answer.number, answer.encrypted, answer.replaces])));
    tx.execute(sql, &[rows]).await.map(drop)
}

/// Clears the stored error code of each asset query whose query number is in `numbers`.
pub(crate) async fn clear_faults(tx: &mut Tx, numbers: &[String]) -> Result<(), Error> {
    let sql = "UPDATE verification_query SET fault = '' WHERE query_no IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[json_keys(numbers)]).await.map(drop)
}

/// A rejected answer to store.
pub(crate) struct NewRejection<'a> {
    pub number: &'a str,
    /// Keyed hash of the answer.
    pub digest: &'a str,
    pub code: Code,
    pub pointer: &'a str,
    pub expected: &'a str,
}

/// Builds the JSON parameter for an SQL `{rows}` placeholder, with one row per rejected answer: query number, digest, error
/// code, JSON pointer and expected value.
pub(super) fn rejection_rows(rejections: &[NewRejection<'_>]) -> Arg {
    json_rows(rejections.iter().map(|one| json!([one.number, one.digest, one.code, one.pointer, one.expected])))
}

/// Stores each rejected answer's error code on its query, unless the query is answered or cancelled. An unacknowledged query
/// becomes acknowledged, since the provider has replied.
pub(crate) async fn flag_unanswered(tx: &mut Tx, rejections: &[NewRejection<'_>]) -> Result<(), Error> {
    let sql = "UPDATE verification_query SET fault = r.code, \
               state = CASE WHEN verification_query.state IN ('CREATED', 'SENT') THEN 'ACKED' ELSE verification_query.state END \
               FROM (SELECT value ->> 0 AS number, value ->> 2 AS code FROM {rows}) AS r WHERE query_no = r.number \
               AND COALESCE(verification_query.state NOT IN ('ANSWERED', 'CANCELLED'), FALSE)";
    tx.execute(sql, &[rejection_rows(rejections)]).await.map(drop)
}

/// A query number with the error code of a rejected answer.
pub(crate) struct QueryFault {
    pub number: String,
    pub code: String,
}

/// Stores the error codes of rejected corrections on answered queries.
pub(crate) async fn flag_answered(tx: &mut Tx, faults: &[&QueryFault]) -> Result<(), Error> {
    // Skip closed requests: they have no answers and reject even an identical answer.
    let sql = "UPDATE verification_query SET fault = r.code \
               FROM (SELECT value ->> 0 AS number, value ->> 1 AS code FROM {rows}) AS r WHERE query_no = r.number \
               AND verification_query.answer <> ''";
    tx.execute(sql, &[json_rows(faults.iter().map(|fault| json!([fault.number, fault.code])))]).await.map(drop)
}

/// Erases the providers' stored answers from all queries of these verification requests. The queries themselves stay.
pub(crate) async fn erase_answers(tx: &mut Tx, request_numbers: &[String]) -> Result<(), Error> {
    let sql = "UPDATE verification_query SET answer = '' WHERE request_no IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[json_keys(request_numbers)]).await.map(drop)
}

/// A query as a report sees it.
pub(crate) struct ReportedQuery {
    pub provider: String,
    pub member: i64,
    /// The query's state as stored, such as `ANSWERED`, which the report shows.
    pub state: String,
    pub encrypted_answer: String,
    pub fault: String,
    /// The reference date of an appeal's query, otherwise empty.
    pub as_of: String,
}

impl ReportedQuery {
    pub fn is(&self, state: QueryState) -> bool {
        self.state == state.as_str()
    }
}

/// Loads all asset queries of a verification request with their encrypted answers, ordered by provider, household member and
/// appeal round.
pub(crate) async fn of_request(tx: &mut Tx, request_no: &str) -> Result<Vec<ReportedQuery>, Error> {
    let sql = "SELECT provider, member, state, outcome, answer, fault, turn, as_of FROM verification_query WHERE request_no = $1 ORDER BY provider, member, turn";
    let query = |row: &Row| ReportedQuery {
        provider: row.text(0),
        member: row.int(1),
        state: row.text(2),
        encrypted_answer: row.text(4),
        fault: row.text(5),
        as_of: row.text(7),
    };
    Ok(tx.read(sql, &[request_no.into()]).await?.iter().map(query).collect())
}

/// Returns the provider code and household member index of each answer to this verification request that still counts although
/// the provider's correction of it was rejected.
pub(crate) async fn with_rejected_correction(store: &Store, request_no: &str) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT q.provider, q.member FROM verification_query q WHERE q.request_no = $1 AND (q.state || '') = 'ANSWERED' \
               AND q.fault <> '' AND NOT EXISTS (SELECT 1 FROM verification_query n WHERE n.request_no = q.request_no \
               AND (n.provider || '') = q.provider AND n.member = q.member AND n.turn > q.turn AND (n.state || '') = 'ANSWERED') \
               ORDER BY q.provider, q.member";
    Ok(store.read(sql, &[request_no.into()]).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// The number of a request's queries with one provider, state and error code.
pub(crate) struct QueryCount {
    pub provider: String,
    pub state: String,
    pub code: Option<String>,
    pub queries: i64,
}

/// Counts a verification request's queries by provider, state and error code. After an appeal, only the provider's newest round
/// of queries counts.
pub(crate) async fn counts(store: &Store, request_no: &str) -> Result<Vec<QueryCount>, Error> {
    let sql = "SELECT q.provider, q.state, q.fault, COUNT(*) FROM verification_query q WHERE q.request_no = $1 AND q.turn = \
               (SELECT MAX(n.turn) FROM verification_query n WHERE n.request_no = q.request_no AND n.provider = q.provider) \
               GROUP BY q.provider, q.state, q.fault ORDER BY q.provider, q.state, q.fault";
    let count = |row: &Row| QueryCount {
        provider: row.text(0),
        state: row.text(1),
        code: row.optional_text(2).filter(|code| !code.is_empty()),
        queries: row.int(3),
    };
    Ok(store.read(sql, &[request_no.into()]).await?.iter().map(count).collect())
}

/// Returns whether any acknowledged asset query belongs to no request file and lacks a delivery ID. The data format upgrade
/// uses this to decide whether to search mailboxes for missing delivery IDs.
pub(crate) async fn any_without_delivery_id(store: &Store) -> Result<bool, Error> {
    // `|| ''` prevents the use of the index on `file`, which contains every query ever sent without a file.
    let sql = "SELECT 1 FROM verification_query WHERE state = 'ACKED' AND (file || '') = '' AND delivery_id = '' LIMIT 1";
    Ok(!store.read(sql, &[]).await?.is_empty())
}

/// Fills in missing delivery IDs of asset queries from a partner's mailbox. `entries` pairs each query number with the cursor
/// of its mailbox entry.
pub(crate) async fn fill_delivery_ids(store: &Store, partner: &str, entries: &[(String, i64)]) -> Result<(), Error> {
    let sql = "UPDATE verification_query SET delivery_id = m.delivery_id \
               FROM (SELECT value ->> 0 AS number, CAST(value ->> 1 AS BIGINT) AS place FROM {rows}) AS r, mailbox m \
               WHERE query_no = r.number AND m.partner = $2 AND m.cursor = r.place AND verification_query.delivery_id = ''";
    store.write(sql, &[json_rows(entries.iter().map(|entry| json!(entry))), partner.into()]).await.map(drop)
}

/// Returns whether a query with this delivery ID was sent after `since` (Unix milliseconds).
pub async fn was_sent_since(store: &Store, delivery_id: &str, since: i64) -> Result<bool, Error> {
    let sql = "SELECT query_no FROM verification_query WHERE sent_at > $2 AND delivery_id = $1 LIMIT 1";
    Ok(!store.read(sql, &[delivery_id.into(), since.into()]).await?.is_empty())
}

/// Counts the unanswered queries of each provider.
pub async fn open_queries_by_provider(store: &Store) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT provider, COUNT(*) FROM verification_query WHERE state IN ('CREATED', 'SENT', 'ACKED') \
               GROUP BY provider ORDER BY provider";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}
