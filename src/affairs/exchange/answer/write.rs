//! What answers change in the store, in one transaction.

use serde_json::{Value, json};

use crate::exchange::{
    SECOND_ANSWER,
    book::{Books, entry},
};
use base::{clock, error::Fault};
use store::{
    Arg, Error, Tx,
    ledger::{Entry, Kind},
};

/// A refused answer.
pub(super) struct Refused {
    pub number: String,
    /// Keyed hash of the answer: one that comes again is the same refusal.
    pub digest: String,
    pub fault: Fault,
}

/// What a transaction writes.
#[derive(Default)]
pub(super) struct Work {
    /// Number, outcome, sealed answer, and the sealed answer that it takes the place of.
    pub answered: Vec<Value>,
    /// Number, sealed answer, and the sealed one that says the same at an earlier time.
    pub repeated: Vec<Value>,
    pub refused: Vec<Refused>,
    /// Queries whose answer came again after a correction was refused.
    pub upheld: Vec<Value>,
    /// Requests that have an answer more, and those of which one was corrected.
    pub requests: Vec<Value>,
    pub corrected: Vec<Value>,
    pub rows: Vec<Entry>,
}

impl Work {
    pub fn is_empty(&self) -> bool {
        self.answered.is_empty() && self.repeated.is_empty() && self.refused.is_empty() && self.upheld.is_empty()
    }
}

fn rows(rows: &[Value]) -> Arg {
    Value::Array(rows.to_vec()).to_string().into()
}

pub(super) async fn write(books: &Books, tx: &mut Tx, provider: &str, work: Work, told_at: i64) -> Result<(), Error> {
    books.turn(tx).await?;
    if !work.answered.is_empty() {
        // Dated behind the turn: the next report names what was replaced after the last, which may have been issued while we waited.
        answers(tx, &work.answered, clock::millis()).await?;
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
    if !work.refused.is_empty() {
        entries.extend(refusals(tx, provider, &work.refused, told_at).await?);
    }
    if !entries.is_empty() {
        books.note(tx, entries).await?;
    }
    reopen(tx, &work.requests, &work.corrected).await
}

async fn answers(tx: &mut Tx, answered: &[Value], now: i64) -> Result<(), Error> {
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
    // Judged again by what is there now.
    if touched == answered.len() as u64 { Ok(()) } else { Err(Error::Taken("the query was answered or taken back".to_owned())) }
}

/// The queries stay open: a right answer may come until they are due. One refusal is one row in the ledger, however often the same
/// answer comes.
async fn refusals(tx: &mut Tx, provider: &str, refused: &[Refused], told_at: i64) -> Result<Vec<Entry>, Error> {
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let line = |one: &Refused| {
        let fault = &one.fault;
        json!([one.number, one.digest, fault.code, text(&fault.place.pointer), text(&fault.expected)])
    };
    let lines: Vec<Value> = refused.iter().map(line).collect();
    let sql = "INSERT INTO verification_refusal (query_no, digest, provider, code, pointer, expected, at, told_at, tries, next_at) \
               SELECT value ->> 0, value ->> 1, $2, value ->> 2, value ->> 3, value ->> 4, CAST($3 AS BIGINT), CAST($4 AS BIGINT), 0, 0 \
               FROM {rows} WHERE true ON CONFLICT DO NOTHING RETURNING query_no, code";
    let fresh = tx.read(sql, &[rows(&lines), provider.into(), clock::millis().into(), told_at.into()]).await?;
    let sql = "UPDATE verification_query SET fault = r.code, \
               state = CASE WHEN verification_query.state IN ('CREATED', 'SENT') THEN 'ACKED' ELSE verification_query.state END \
               FROM (SELECT value ->> 0 AS number, value ->> 2 AS code FROM {rows}) AS r WHERE query_no = r.number \
               AND COALESCE(verification_query.state NOT IN ('ANSWERED', 'CANCELLED'), FALSE)";
    tx.execute(sql, &[rows(&lines)]).await?;
    doubt(tx, &fresh).await?;
    let noted = |row: &store::Row| entry(Kind::Refused, &row.text(0), json!({ "provider": provider, "code": row.text(1) }));
    Ok(fresh.iter().map(noted).collect())
}

/// An answer stays in force when its correction is refused, and its query gets the code: whoever decides must know that the provider
/// wanted to say something else. `fresh` has number and code of each new refusal. An older answer casts no doubt on a later one.
async fn doubt(tx: &mut Tx, fresh: &[store::Row]) -> Result<(), Error> {
    let older = SECOND_ANSWER.to_string();
    let doubted: Vec<Value> =
        fresh.iter().filter(|row| row.text(1) != older).map(|row| json!([row.text(0), row.text(1)])).collect();
    // A closed request has no answers, and refuses the same one too.
    let sql = "UPDATE verification_query SET fault = r.code \
               FROM (SELECT value ->> 0 AS number, value ->> 1 AS code FROM {rows}) AS r WHERE query_no = r.number \
               AND verification_query.answer <> ''";
    if !doubted.is_empty() {
        tx.execute(sql, &[rows(&doubted)]).await?;
    }
    Ok(())
}

/// A late answer opens its request again, and so does a corrected one that a report had: the next report is due. Only behind the
/// ledger's turn: a report that is being made without the answer has then been issued, or waits for it.
async fn reopen(tx: &mut Tx, requests: &[Value], corrected: &[Value]) -> Result<(), Error> {
    let sql = "UPDATE verification SET state = CASE state WHEN 'REPORTED' THEN 'OPEN' ELSE state END \
               WHERE (state || '') IN ('REPORTED', 'CLOSED') AND request_no IN (SELECT value ->> 0 FROM {rows}) RETURNING state";
    // Nothing would destroy the answer to a request whose details have gone since it was read.
    if !requests.is_empty() && tx.read(sql, &[rows(requests)]).await?.iter().any(|row| row.str(0) == "CLOSED") {
        return Err(Error::Taken("the request was closed".to_owned()));
    }
    let sql = "UPDATE verification SET state = 'OPEN', appealed = 1 WHERE COALESCE(version > 0 AND state IN ('OPEN', 'REPORTED'), FALSE) \
               AND request_no IN (SELECT value ->> 0 FROM {rows})";
    if !corrected.is_empty() {
        tx.execute(sql, &[rows(corrected)]).await?;
    }
    Ok(())
}
