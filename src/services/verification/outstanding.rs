//! Lists a provider's unanswered queries, and resends a query that the provider lost or acknowledged too early.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    due,
    repository::{
        answers::{self, Refusal},
        queries::{self, Selection, UnansweredQuery},
        requests,
    },
    storage::{VerificationStore, entry},
};
use db::{Error, Tx};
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

/// Returns up to `limit` of a provider's unanswered asset queries, earliest deadline first. `after` has the deadline (Unix
/// milliseconds) and number of the last query on the previous page.
pub async fn list(
    verifications: &VerificationStore,
    provider: &str,
    after: (i64, &str),
    limit: i64,
) -> Result<Vec<OutstandingQuery>, Error> {
    let page = queries::unanswered(&verifications.store, provider, after, limit).await?;
    let numbers: Vec<&str> = page.iter().map(|query| query.number.as_str()).collect();
    let rejections = answers::rejections_of(&verifications.store, &numbers).await?;
    // The latest rejection of each query wins.
    let latest: BTreeMap<&str, &Refusal> = rejections.iter().map(|refusal| (refusal.query_no.as_str(), refusal)).collect();
    Ok(page.iter().map(|query| outstanding_query(query, latest.get(query.number.as_str()).copied())).collect())
}

fn outstanding_query(query: &UnansweredQuery, refusal: Option<&Refusal>) -> OutstandingQuery {
    let refused =
        refusal.map(|refusal| json!({ "code": refusal.code, "pointer": refusal.pointer, "expected": refusal.expected }));
    let body = json!({ "query_no": query.number, "delivery_id": query.delivery_id, "asked_at": clock::rfc3339_of(query.sent_at),
        "due_at": clock::rfc3339_of(query.due_at), "refused": refused });
    OutstandingQuery { number: query.number.clone(), due_at: query.due_at, json: body }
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

/// Resends an unanswered asset query because the provider asked for it. `id` is a query number or a delivery ID. For API and
/// file providers, it schedules the query again. For a provider that polls a mailbox, it returns the event for the caller to
/// store. The household's authorisation is checked as for any query.
pub async fn resend(
    verifications: &VerificationStore,
    agreements: &Agreements,
    provider: &str,
    id: &str,
    transport: QueryTransport,
) -> Result<ResendOutcome, Error> {
    let Some(number) = queries::find_unanswered(&verifications.store, provider, id).await? else {
        return Ok(ResendOutcome::None);
    };
    let selection = Selection::Unanswered { number: &number };
    let Some(query) = due::ready(verifications, agreements, provider, selection).await?.require_all()?.pop() else {
        return Ok(ResendOutcome::None);
    };
    let Some(event) = query.event else { return Ok(ResendOutcome::None) };
    if transport == QueryTransport::Mailbox && due::is_paused(verifications, provider).await? {
        return Ok(ResendOutcome::Paused);
    }
    let mut tx = verifications.store.begin().await?;
    verifications.lock_ledger(&mut tx).await?;
    match transport {
        QueryTransport::Mailbox => {}
        QueryTransport::Called => queries::resend_by_call(&mut tx, &number).await?,
        QueryTransport::Files => queries::resend_by_file(&mut tx, &number).await?,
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

/// Sends the unanswered queries of a request to these providers again, with the same query numbers. A query that is past its
/// deadline gets a new one, and its request is reopened. Returns the codes of the providers that will be asked.
///
/// Nobody is asked without a valid authorisation, or within ten minutes of the last time.
///
/// # Errors
/// The database failed.
pub async fn remind(
    verifications: &VerificationStore,
    tx: &mut Tx,
    request: &str,
    providers: &[&str],
    now: i64,
) -> Result<Vec<String>, Error> {
    verifications.lock_ledger(tx).await?;
    let mut asked = Vec::new();
    if !requests::is_authorised(tx, request).await? {
        return Ok(asked);
    }
    for provider in providers.iter().filter_map(|code| verifications.providers.find(code)) {
        let (code, due_at) = (provider.code(), crate::request::due(provider.answers.within, clock::today(), now));
        if queries::extend_overdue(tx, request, code, now, due_at).await? {
            requests::reopen_for_corrections(tx, &[request.to_owned()]).await?;
        }
        if queries::schedule_reminder(tx, request, code, now - MIN_RESEND_INTERVAL_MS).await? {
            asked.push(code.to_owned());
        }
    }
    Ok(asked)
}
