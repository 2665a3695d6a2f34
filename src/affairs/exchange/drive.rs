//! One pass of the exchange: sends what is due, expires what is overdue, issues the reports that can be made.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::{StreamExt, future::join_all, stream};
use serde_json::{Value, json};

use super::{
    BAD_ANSWER, NO_AGREEMENT, Provider, REVOKED, Reply, UNAVAILABLE, WRONG_SUBJECT,
    answer::{self, Taken, refusal},
    book::Books,
    due::{self, Query},
    expire::expire,
    files, report,
};
use base::{
    error::{Code, Fault},
    govern::Agreements,
};
use store::{Error, Store};

/// Providers by their codes.
pub type Providers = BTreeMap<String, Arc<dyn Provider>>;

/// Queries of one provider that one pass sends, and how many of them are under way at once.
const STEP: i64 = 256;
const IN_FLIGHT: usize = 32;
/// Milliseconds between two tries, growing with their number up to five minutes.
const PAUSE: i64 = 1000;
const LONGEST_PAUSE: i64 = 300_000;
/// After this time a query that waits behind slow ones is looked at again before it leaves.
const FRESH: Duration = Duration::from_secs(1);

/// What one pass did.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Done {
    pub sent: usize,
    pub answered: usize,
    pub refused: usize,
    pub expired: usize,
    pub cancelled: usize,
    pub reports: usize,
}

/// What one lane did in one pass.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Counts {
    pub sent: usize,
    pub answered: usize,
    pub refused: usize,
}

/// One pass at a moment. All folders are read, then all providers asked, each side by side.
pub async fn pass(books: &Books, agreements: &Agreements, providers: &Providers, now: i64) -> Result<Done, Error> {
    let (mut hearing, mut asking) = (Vec::new(), Vec::new());
    for source in books.roll.iter() {
        let Some(provider) = providers.get(source.code()) else { continue };
        hearing.push(hear(books, source.code(), provider.as_ref(), now));
        asking.push(ask(books, agreements, source.code(), Arc::clone(provider), now));
    }
    // First: what lies in a folder may have come long before its authorisation ran out.
    let mut results = join_all(hearing).await;
    let mut done = Done { cancelled: due::cancel(books).await?, ..Done::default() };
    results.extend(join_all(asking).await);
    for result in results {
        let counts = result?;
        done.sent += counts.sent;
        done.answered += counts.answered;
        done.refused += counts.refused;
    }
    done.expired += expire(books, agreements, now).await?;
    done.reports += report::issue_due(books).await?;
    Ok(done)
}

/// What is no provider's own: takes back, expires, reports. A hub whose lanes run by themselves calls this between.
pub async fn house(books: &Books, agreements: &Agreements, now: i64) -> Result<Done, Error> {
    Ok(Done {
        cancelled: due::cancel(books).await?,
        expired: expire(books, agreements, now).await?,
        reports: report::issue_due(books).await?,
        ..Done::default()
    })
}

/// The queries of one provider that are due. None leaves for a partner that is paused; what it has answered is taken all the same.
pub async fn lane(
    books: &Books,
    agreements: &Agreements,
    code: &str,
    provider: Option<Arc<dyn Provider>>,
    now: i64,
) -> Result<Counts, Error> {
    // The hub cannot ask it. Its queries stay as they are: with a fault on them the report would blame the provider.
    let Some(provider) = provider else { return Ok(Counts::default()) };
    let heard = Box::pin(hear(books, code, provider.as_ref(), now)).await?;
    let asked = Box::pin(ask(books, agreements, code, provider, now)).await?;
    Ok(Counts { sent: asked.sent, answered: heard.answered + asked.answered, refused: heard.refused + asked.refused })
}

/// Takes what lies in the folder of a provider, if it has one.
async fn hear(books: &Books, code: &str, provider: &dyn Provider, now: i64) -> Result<Counts, Error> {
    match provider.folder() {
        Some(folder) => files::take::take(books, code, folder, now).await,
        None => Ok(Counts::default()),
    }
}

/// Sends what is due, in a file or by calls.
async fn ask(books: &Books, agreements: &Agreements, code: &str, provider: Arc<dyn Provider>, now: i64) -> Result<Counts, Error> {
    if due::is_paused(books, code).await? {
        return Ok(Counts::default());
    }
    if let Some(folder) = provider.folder() {
        let sent = files::send::send(books, agreements, code, folder, now).await?;
        return Ok(Counts { sent, ..Counts::default() });
    }
    // New ones first, and in the order of the index: however many wait, only these are read.
    let condition = "q.state IN ('CREATED', 'SENT') AND q.next_at <= $2 AND q.due_at > $2 ORDER BY q.state, q.next_at LIMIT $3";
    let (good, bad): (Vec<Query>, Vec<Query>) = due::ready(books, agreements, code, condition, &[now.into(), STEP.into()])
        .await?
        .opened(books, now)
        .await?
        .into_iter()
        .partition(|query| query.event.is_some());
    let mut counts = Counts::default();
    let cannot = |query: Query| (query, Reply::Unavailable(Fault::new(NO_AGREEMENT, "no agreement lets the query leave")));
    counts = settle(books, code, bad.into_iter().map(cannot).collect(), now, counts).await?;
    counts.answered += refusal::tell(books, code, &provider, now).await?;
    let noted = note(books, &good, now).await?;
    counts.sent = noted.len();
    let began = Instant::now();
    let asked = stream::iter(good.into_iter().filter(|query| noted.contains(&query.number)).map(|query| {
        let (provider, store) = (Arc::clone(&provider), books.store.clone());
        // A task of its own, so that answers are stored while others are under way.
        tokio::spawn(async move {
            let late = began.elapsed() > FRESH && !stands(&store, &query.number).await;
            let reply = match &query.event {
                Some(_) if late => Reply::Unavailable(Fault::new(REVOKED, "the household has revoked the authorisation")),
                Some(event) => provider.ask(event).await,
                None => Reply::Unavailable(Fault::new(NO_AGREEMENT, "no agreement lets the query leave")),
            };
            (query, reply)
        })
    }));
    let mut replies = asked.buffer_unordered(IN_FLIGHT).ready_chunks(IN_FLIGHT);
    while let Some(chunk) = replies.next().await {
        counts = settle(books, code, chunk.into_iter().filter_map(Result::ok).collect(), now, counts).await?;
    }
    Ok(counts)
}

/// Noted before they leave: after a crash the same numbers go out again, never other ones. Those that still may.
async fn note(books: &Books, queries: &[Query], now: i64) -> Result<BTreeSet<String>, Error> {
    if queries.is_empty() {
        return Ok(BTreeSet::new());
    }
    let delivery = |query: &Query| query.event.as_ref().and_then(|event| event.deliveryid.as_ref().map(ToString::to_string));
    let numbers: Vec<Value> = queries.iter().map(|query| json!([query.number, delivery(query).unwrap_or_default()])).collect();
    // `|| ''` here and below: by number, not by the index of all that is under way.
    let sql = "UPDATE verification_query SET state = 'SENT', attempts = attempts + 1, sent_at = $2, next_at = $2, \
               delivery_id = r.delivery FROM (SELECT value ->> 0 AS number, value ->> 1 AS delivery FROM {rows}) AS r \
               WHERE query_no = r.number AND (verification_query.state || '') IN ('CREATED', 'SENT') RETURNING query_no";
    let mut tx = books.store.begin().await?;
    let rows = tx.read(sql, &[Value::Array(numbers).to_string().into(), now.into()]).await?;
    let noted = rows.iter().map(|row| row.text(0)).collect();
    tx.commit().await?;
    Ok(noted)
}

/// Whether a query that was noted may still leave.
async fn stands(store: &Store, number: &str) -> bool {
    let sql = "SELECT q.query_no FROM verification_query q JOIN verification v ON v.request_no = q.request_no \
               JOIN authorisation a ON a.no = v.authorisation WHERE q.query_no = $1 AND (q.state || '') = 'SENT' AND a.revoked_at = 0";
    store.read(sql, &[number.into()]).await.is_ok_and(|rows| !rows.is_empty())
}

/// What follows from the replies, for all of them at once.
async fn settle(books: &Books, code: &str, replies: Vec<(Query, Reply)>, now: i64, mut counts: Counts) -> Result<Counts, Error> {
    let (mut moves, mut numbers, mut values, mut stray) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    let step = |number: &str, state: &str, fault: Option<Code>, next: i64| {
        json!([number, state, fault.map(|code| code.to_string()).unwrap_or_default(), next])
    };
    for (query, reply) in replies {
        match reply {
            Reply::Answer(value) => {
                numbers.push(query.number);
                values.push(value);
            }
            Reply::Acknowledged => moves.push(step(&query.number, "ACKED", None, now)),
            Reply::Conflict if query.attempts > 0 => moves.push(step(&query.number, "ACKED", None, now)),
            Reply::Refused(_) | Reply::Conflict => moves.push(step(&query.number, "REFUSED", Some(UNAVAILABLE), now)),
            Reply::Unavailable(fault) => {
                moves.push(step(&query.number, "", Some(fault.code), now + pause(query.attempts)));
            }
        }
    }
    for ((number, value), taken) in numbers.iter().zip(&values).zip(answer::take_all(books, code, &values).await?) {
        match taken {
            Taken::New { .. } | Taken::Corrected { .. } | Taken::Known if value["query_no"] == number.as_str() => {
                counts.answered += 1;
            }
            _ => {
                // An answer under a foreign number, known or not, was not counted against the query it came for.
                if value["query_no"] != number.as_str() {
                    stray.push((number.as_str(), value));
                }
                counts.refused += 1;
            }
        }
    }
    if !stray.is_empty() {
        answer::stray(books, code, &stray).await?;
    }
    if !moves.is_empty() {
        // The code of a refused answer outlasts a reminder: without it the report would tell of a provider that was silent.
        let sql = "UPDATE verification_query SET state = CASE WHEN r.state = '' THEN verification_query.state ELSE r.state END, \
                   fault = CASE WHEN verification_query.fault IN ($2, $3) THEN verification_query.fault ELSE r.fault END, \
                   next_at = r.next_at FROM (SELECT value ->> 0 AS number, value ->> 1 AS state, value ->> 2 AS fault, \
                   CAST(value ->> 3 AS BIGINT) AS next_at FROM {rows}) AS r WHERE query_no = r.number \
                   AND (verification_query.state || '') IN ('CREATED', 'SENT')";
        let args = [Value::Array(moves).to_string().into(), BAD_ANSWER.to_string().into(), WRONG_SUBJECT.to_string().into()];
        books.store.write(sql, &args).await?;
    }
    Ok(counts)
}

/// Milliseconds before the next try.
pub fn pause(attempts: i64) -> i64 {
    PAUSE.saturating_mul(1 << attempts.clamp(0, 16)).min(LONGEST_PAUSE)
}
