//! Writes accepted and rejected answers to the database in one transaction.

use serde_json::{Value, json};

use crate::{
    SECOND_ANSWER,
    storage::{VerificationStore, entry},
};
use db::{Arg, Error, Tx};
use errors::Fault;
use ledger::{Entry, Kind};
use model::clock;

/// A rejected answer.
pub(super) struct RejectedAnswer {
    pub number: String,
    /// Keyed hash of the answer, so that a resent answer maps to the same rejection.
    pub digest: String,
    pub fault: Fault,
}

/// The changes that a batch of answers writes in one transaction.
#[derive(Default)]
pub(super) struct PendingWrites {
    /// New and corrected answers: query number, outcome, encrypted answer and the encrypted answer that it replaces.
    pub answered: Vec<Value>,
    /// Repeats with a later time: query number, encrypted answer and the encrypted earlier answer with the same content.
    pub repeated: Vec<Value>,
    pub rejected: Vec<RejectedAnswer>,
    /// Queries whose stored answer was sent again after a correction was rejected.
    pub upheld: Vec<Value>,
    /// Requests that gained an answer. `corrected` has the requests with a corrected answer.
    pub requests: Vec<Value>,
    pub corrected: Vec<Value>,
    pub rows: Vec<Entry>,
}

impl PendingWrites {
    pub fn is_empty(&self) -> bool {
        self.answered.is_empty() && self.repeated.is_empty() && self.rejected.is_empty() && self.upheld.is_empty()
    }
}

fn rows(rows: &[Value]) -> Arg {
    Value::Array(rows.to_vec()).to_string().into()
}

pub(super) async fn write(
    verifications: &VerificationStore,
    tx: &mut Tx,
    provider: &str,
    work: PendingWrites,
    notified_at: i64,
) -> Result<(), Error> {
    verifications.lock_ledger(tx).await?;
    if !work.answered.is_empty() {
        // Take the time after acquiring the lock. The next report lists answers replaced since the last report, which may
        // have been issued while we waited.
        store_answers(tx, &work.answered, clock::millis()).await?;
    }
    if !work.repeated.is_empty() {
        let sql = "UPDATE verification_query SET answer = r.sealed \
                   FROM (SELECT value ->> 0 AS number, value ->> 1 AS sealed, value ->> 2 AS earlier FROM {rows}) AS r \
                   WHERE query_no = r.number AND verification_query.answer = r.earlier AND r.earlier <> ''";
        tx.execute(sql, &[rows(&work.repeated)]).await?;
    }
    if !work.upheld.is_empty() {
        let sql = "UPDATE verification_query SET fault = '' WHERE query_no IN (SELECT value ->> 0 FROM {rows})";
        tx.execute(sql, &[rows(&work.upheld)]).await?;
    }
    let mut entries = work.rows;
    if !work.rejected.is_empty() {
        entries.extend(store_rejections(tx, provider, &work.rejected, notified_at).await?);
    }
    if !entries.is_empty() {
        verifications.append_to_ledger(tx, entries).await?;
    }
    reopen(tx, &work.requests, &work.corrected).await
}

async fn store_answers(tx: &mut Tx, answered: &[Value], now: i64) -> Result<(), Error> {
    let sql = "INSERT INTO verification_earlier (query_no, outcome, answer, answered_at, replaced_at) \
               SELECT query_no, outcome, answer, answered_at, CAST($2 AS BIGINT) FROM verification_query \
               WHERE answer <> '' AND query_no IN (SELECT value ->> 0 FROM {rows})";
    if answered.iter().any(|row| row[3] != "") {
        tx.execute(sql, &[rows(answered), now.into()]).await?;
    }
    let sql = "UPDATE verification_query SET state = 'ANSWERED', outcome = r.outcome, answer = r.sealed, fault = '', answered_at = $2 \
               FROM (SELECT value ->> 0 AS number, value ->> 1 AS outcome, value ->> 2 AS sealed, value ->> 3 AS earlier FROM {rows}) AS r \
               WHERE query_no = r.number AND verification_query.answer = r.earlier \
               AND (verification_query.state <> 'CANCELLED' OR verification_query.acked = 1)";
    let touched = tx.execute(sql, &[rows(answered), now.into()]).await?;
    // On a conflict, the caller retries against the current state.
    if touched == answered.len() as u64 {
        Ok(())
    } else {
        Err(Error::Conflict("the query was answered or cancelled concurrently".to_owned()))
    }
}

/// Stores rejections and returns their ledger entries. The queries stay open for a valid answer until their deadline. A
/// resent answer adds no second ledger entry.
async fn store_rejections(
    tx: &mut Tx,
    provider: &str,
    rejected: &[RejectedAnswer],
    notified_at: i64,
) -> Result<Vec<Entry>, Error> {
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let line = |one: &RejectedAnswer| {
        let fault = &one.fault;
        json!([one.number, one.digest, fault.code, text(&fault.place.pointer), text(&fault.expected)])
    };
    let lines: Vec<Value> = rejected.iter().map(line).collect();
    let sql = "INSERT INTO verification_refusal (query_no, digest, provider, code, pointer, expected, at, told_at, tries, next_at) \
               SELECT value ->> 0, value ->> 1, $2, value ->> 2, value ->> 3, value ->> 4, CAST($3 AS BIGINT), CAST($4 AS BIGINT), 0, 0 \
               FROM {rows} WHERE true ON CONFLICT DO NOTHING RETURNING query_no, code";
    let inserted = tx.read(sql, &[rows(&lines), provider.into(), clock::millis().into(), notified_at.into()]).await?;
    let sql = "UPDATE verification_query SET fault = r.code, \
               state = CASE WHEN verification_query.state IN ('CREATED', 'SENT') THEN 'ACKED' ELSE verification_query.state END \
               FROM (SELECT value ->> 0 AS number, value ->> 2 AS code FROM {rows}) AS r WHERE query_no = r.number \
               AND COALESCE(verification_query.state NOT IN ('ANSWERED', 'CANCELLED'), FALSE)";
    tx.execute(sql, &[rows(&lines)]).await?;
    flag_rejected_corrections(tx, &inserted).await?;
    let to_entry = |row: &db::Row| entry(Kind::Refused, &row.text(0), json!({ "provider": provider, "code": row.text(1) }));
    Ok(inserted.iter().map(to_entry).collect())
}

/// Stores the error code on answered queries whose correction was rejected. The old answer stays in force, but the decision
/// maker must know that the provider tried to change it.
///
/// `inserted` has the query number and code of each new rejection. Answers rejected for being older are ignored.
async fn flag_rejected_corrections(tx: &mut Tx, inserted: &[db::Row]) -> Result<(), Error> {
    let older = SECOND_ANSWER.to_string();
    let flagged: Vec<Value> =
        inserted.iter().filter(|row| row.text(1) != older).map(|row| json!([row.text(0), row.text(1)])).collect();
    // Skip closed requests: they have no answers and reject even an identical answer.
    let sql = "UPDATE verification_query SET fault = r.code \
               FROM (SELECT value ->> 0 AS number, value ->> 1 AS code FROM {rows}) AS r WHERE query_no = r.number \
               AND verification_query.answer <> ''";
    if !flagged.is_empty() {
        tx.execute(sql, &[rows(&flagged)]).await?;
    }
    Ok(())
}

/// Reopens requests that got a late answer, or a correction after a report, so that a new report is issued.
///
/// Call this only while holding the ledger lock. A concurrent report without the answer has then either been issued or is
/// waiting for the lock.
async fn reopen(tx: &mut Tx, requests: &[Value], corrected: &[Value]) -> Result<(), Error> {
    let sql = "UPDATE verification SET state = CASE state WHEN 'REPORTED' THEN 'OPEN' ELSE state END \
               WHERE (state || '') IN ('REPORTED', 'CLOSED') AND request_no IN (SELECT value ->> 0 FROM {rows}) RETURNING state";
    // If the request was closed since it was read, nothing would ever erase this answer.
    if !requests.is_empty() && tx.read(sql, &[rows(requests)]).await?.iter().any(|row| row.str(0) == "CLOSED") {
        return Err(Error::Conflict("the request was closed".to_owned()));
    }
    let sql = "UPDATE verification SET state = 'OPEN', appealed = 1 WHERE COALESCE(version > 0 AND state IN ('OPEN', 'REPORTED'), FALSE) \
               AND request_no IN (SELECT value ->> 0 FROM {rows})";
    if !corrected.is_empty() {
        tx.execute(sql, &[rows(corrected)]).await?;
    }
    Ok(())
}
