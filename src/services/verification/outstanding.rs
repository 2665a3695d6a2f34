//! Lists a provider's unanswered queries, and resends a query that the provider lost or acknowledged too early.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    due::{self, IMMEDIATELY, UNSCHEDULED},
    storage::{VerificationStore, entry},
};
use db::{Error, Row, Tx};
use ledger::Kind;
use model::{agreements::Agreements, clock, event::Event};

/// Minimum milliseconds between sending a query and resending it as a reminder. It guards against a form being submitted
/// twice.
const MIN_RESEND_INTERVAL_MS: i64 = 600_000;

/// A query that a provider has not answered yet.
#[derive(Debug, Clone)]
pub struct OutstandingQuery {
    pub number: String,
    pub due_at: i64,
    /// The JSON shown to the partner.
    pub json: Value,
}

/// Returns one page of a provider's unanswered queries, earliest deadline first, starting after the cursor `after`.
pub async fn list(
    verifications: &VerificationStore,
    provider: &str,
    after: (i64, &str),
    limit: i64,
) -> Result<Vec<OutstandingQuery>, Error> {
    let sql = "SELECT query_no, delivery_id, sent_at, due_at FROM verification_query WHERE provider = $1 AND state IN ('SENT', 'ACKED') \
               AND due_at > $2 AND (due_at > $3 OR due_at = $3 AND query_no > $4) ORDER BY due_at, query_no LIMIT $5";
    let args = [provider.into(), clock::millis().into(), after.0.into(), after.1.into(), limit.into()];
    let rows = verifications.store.read(sql, &args).await?;
    let refused = refused(verifications, &rows).await?;
    Ok(rows.iter().map(|row| outstanding_query(row, refused.get(&row.text(0)))).collect())
}

fn outstanding_query(row: &Row, refused: Option<&Value>) -> OutstandingQuery {
    let delivery = row.optional_text(1).filter(|id| !id.is_empty());
    let body = json!({ "query_no": row.text(0), "delivery_id": delivery, "asked_at": clock::rfc3339_of(row.int(2)), "due_at": clock::rfc3339_of(row.int(3)),
        "refused": refused });
    OutstandingQuery { number: row.text(0), due_at: row.int(3), json: body }
}

/// Returns the latest rejection reason of each query that had an answer rejected.
async fn refused(verifications: &VerificationStore, rows: &[Row]) -> Result<BTreeMap<String, Value>, Error> {
    let numbers: Vec<Value> = rows.iter().map(|row| json!([row.text(0)])).collect();
    let sql = "SELECT query_no, code, pointer, expected FROM verification_refusal \
               WHERE query_no IN (SELECT value ->> 0 FROM {rows}) ORDER BY at";
    let found = verifications.store.read(sql, &[Value::Array(numbers).to_string().into()]).await?;
    let to_json = |row: &Row| json!({ "code": row.text(1), "pointer": row.text(2), "expected": row.text(3) });
    Ok(found.iter().map(|row| (row.text(0), to_json(row))).collect())
}

/// How a provider receives its queries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueryTransport {
    /// The provider polls its mailbox.
    Mailbox,
    Called,
    Files,
}

/// The result of a provider's request to resend a query.
#[derive(Debug, Clone)]
pub enum ResendOutcome {
    /// No such query is open and allowed to be sent.
    None,
    /// The caller must put this event into the mailbox again.
    Event(Box<Event>),
    /// The next pass will resend the query.
    Sent,
    /// The partner is paused and must ask again later, because no pass puts a query into a mailbox twice.
    Paused,
}

/// Resends a query at the provider's request. `id` is a query number or a delivery ID. The authorisation is checked as for
/// any query.
pub async fn resend(
    verifications: &VerificationStore,
    agreements: &Agreements,
    provider: &str,
    id: &str,
    transport: QueryTransport,
) -> Result<ResendOutcome, Error> {
    let sql = "SELECT query_no FROM verification_query WHERE provider = $1 AND state IN ('SENT', 'ACKED') AND due_at > $3 \
               AND (query_no = $2 OR delivery_id = $2 AND delivery_id <> '')";
    let rows = verifications.store.read(sql, &[provider.into(), id.into(), clock::millis().into()]).await?;
    let Some(number) = rows.first().map(|row| row.text(0)) else { return Ok(ResendOutcome::None) };
    let condition = "q.query_no = $2 AND q.state IN ('SENT', 'ACKED')";
    let Some(query) =
        due::ready(verifications, agreements, provider, condition, &[number.as_str().into()]).await?.require_all()?.pop()
    else {
        return Ok(ResendOutcome::None);
    };
    let Some(event) = query.event else { return Ok(ResendOutcome::None) };
    let update = match transport {
        QueryTransport::Mailbox if due::is_paused(verifications, provider).await? => return Ok(ResendOutcome::Paused),
        QueryTransport::Mailbox => None,
        QueryTransport::Called => Some(format!("state = 'SENT', next_at = {IMMEDIATELY}")),
        QueryTransport::Files => Some(format!("state = 'CREATED', file = '', next_at = {UNSCHEDULED}")),
    };
    let mut tx = verifications.store.begin().await?;
    verifications.lock_ledger(&mut tx).await?;
    if let Some(update) = update {
        let sql = format!("UPDATE verification_query SET {update} WHERE query_no = $1 AND (state || '') IN ('SENT', 'ACKED')");
        tx.execute(&sql, &[number.as_str().into()]).await?;
    }
    verifications
        .append_to_ledger(
            &mut tx,
            vec![entry(Kind::Replayed, &number, json!({ "provider": provider, "reason": "asked for by the provider" }))],
        )
        .await?;
    tx.commit().await?;
    Ok(if transport == QueryTransport::Mailbox { ResendOutcome::Event(Box::new(event)) } else { ResendOutcome::Sent })
}

/// Schedules a request's open queries to be resent with the same numbers, on an officer's command. Returns the number of open
/// queries, or 0 if the authorisation is no longer valid.
///
/// # Errors
/// The database failed.
pub async fn remind(tx: &mut Tx, request: &str, now: i64) -> Result<u64, Error> {
    // Without a valid authorisation nothing would be sent.
    let sql = "SELECT a.no FROM verification v JOIN authorisation a ON a.no = v.authorisation \
               WHERE v.request_no = $1 AND a.revoked_at = 0 AND a.valid_to >= $2";
    if tx.read(sql, &[request.into(), clock::iso_date(clock::today()).into()]).await?.is_empty() {
        return Ok(0);
    }
    // Reset the state, because passes skip queries that a provider has already received by call or file.
    let sql = "UPDATE verification_query SET state = CASE WHEN file = '' THEN 'SENT' ELSE 'CREATED' END, file = '', \
               acked = CASE state WHEN 'ACKED' THEN 1 ELSE acked END \
               WHERE request_no = $1 AND (state || '') IN ('SENT', 'ACKED') AND sent_at < $2 AND due_at > $3";
    tx.execute(sql, &[request.into(), (now - MIN_RESEND_INTERVAL_MS).into(), now.into()]).await?;
    let sql =
        "UPDATE verification_query SET next_at = $2 WHERE request_no = $1 AND (state || '') IN ('CREATED', 'SENT', 'ACKED')";
    tx.execute(sql, &[request.into(), IMMEDIATELY.into()]).await
}
