//! The verification worker: sends due queries, expires overdue queries and issues finished reports.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::{StreamExt, future::join_all, stream};

use super::{
    NO_AGREEMENT, Provider, REVOKED, Reply, UNAVAILABLE,
    answer::{self, AnswerOutcome, refusal},
    due::{self, Query},
    files,
    lane::retry_delay_ms,
    report,
    repository::{
        QueryState,
        queries::{self, CallResult, MailboxQuery, Outgoing, Selection},
    },
    storage::VerificationStore,
};
use db::Error;
use errors::{Code, Fault};
use model::{agreements::Agreements, clock, event::DeliveryId};

pub use super::lane::LaneCounts;

/// Providers by their codes.
pub type Providers = BTreeMap<String, Arc<dyn Provider>>;

/// Maximum queries sent to one provider per pass. `IN_FLIGHT` limits how many are concurrent.
const QUERIES_PER_PASS: i64 = 256;
const IN_FLIGHT: usize = 32;
/// A query that has waited this long behind slow calls is checked again before it is sent.
const RECHECK_AFTER: Duration = Duration::from_secs(1);

/// Counts of the work done in one pass, for all providers.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct PassSummary {
    pub sent: usize,
    pub answered: usize,
    pub refused: usize,
    pub expired: usize,
    pub cancelled: usize,
    pub reports: usize,
}

/// Runs one cycle of the asset verification worker at `now` (Unix milliseconds). It reads all providers' answer files, cancels
/// unauthorised queries, sends waiting queries to all providers concurrently, expires overdue queries and issues reports.
pub async fn pass(
    verifications: &VerificationStore,
    agreements: &Agreements,
    providers: &Providers,
    now: i64,
) -> Result<PassSummary, Error> {
    let (mut collecting, mut sending) = (Vec::new(), Vec::new());
    for source in verifications.providers.iter() {
        let Some(provider) = providers.get(source.code()) else { continue };
        collecting.push(collect_files(verifications, source.code(), provider.as_ref(), now));
        sending.push(send_due_queries(verifications, agreements, source.code(), Arc::clone(provider), now));
    }
    // Read folders first, because an answer may have arrived long before its authorisation expired.
    let mut results = join_all(collecting).await;
    let mut summary = PassSummary { cancelled: due::cancel(verifications).await?, ..PassSummary::default() };
    results.extend(join_all(sending).await);
    for result in results {
        let counts = result?;
        summary.sent += counts.sent;
        summary.answered += counts.answered;
        summary.refused += counts.refused;
    }
    summary.expired += expire(verifications, agreements, now).await?;
    summary.reports += report::issue_due(verifications).await?;
    Ok(summary)
}

/// Cancels asset queries that are no longer authorised, expires overdue queries and issues finished reports, for all providers.
/// Call it periodically when each provider's sending runs in its own task.
pub async fn housekeeping(verifications: &VerificationStore, agreements: &Agreements, now: i64) -> Result<PassSummary, Error> {
    Ok(PassSummary {
        cancelled: due::cancel(verifications).await?,
        expired: expire(verifications, agreements, now).await?,
        reports: report::issue_due(verifications).await?,
        ..PassSummary::default()
    })
}

/// Processes the answer files of the provider `code` and sends its waiting asset queries. Does nothing if `provider` is `None`,
/// which means that the hub has no connection to it. A paused partner is sent nothing, but its answers are still accepted.
pub async fn lane(
    verifications: &VerificationStore,
    agreements: &Agreements,
    code: &str,
    provider: Option<Arc<dyn Provider>>,
    now: i64,
) -> Result<LaneCounts, Error> {
    // The hub has no connection to this provider. Leave its queries unchanged, because an error code would make the report
    // blame the provider.
    let Some(provider) = provider else { return Ok(LaneCounts::default()) };
    let collected = Box::pin(collect_files(verifications, code, provider.as_ref(), now)).await?;
    let queried = Box::pin(send_due_queries(verifications, agreements, code, provider, now)).await?;
    Ok(LaneCounts {
        sent: queried.sent,
        answered: collected.answered + queried.answered,
        refused: collected.refused + queried.refused,
    })
}

/// Processes the acknowledgement, answer and error files in a file-based provider's folder. Returns zero counts for other
/// providers.
async fn collect_files(
    verifications: &VerificationStore,
    code: &str,
    provider: &dyn Provider,
    now: i64,
) -> Result<LaneCounts, Error> {
    match provider.folder() {
        Some(folder) => files::receive::process_inbox(verifications, code, folder, now).await,
        None => Ok(LaneCounts::default()),
    }
}

/// Sends the provider `code` its asset queries whose first attempt or retry time has come, in a request file or by API calls,
/// and stores any immediate replies. Sends nothing if the partner is paused.
async fn send_due_queries(
    verifications: &VerificationStore,
    agreements: &Agreements,
    code: &str,
    provider: Arc<dyn Provider>,
    now: i64,
) -> Result<LaneCounts, Error> {
    if due::is_paused(verifications, code).await? {
        return Ok(LaneCounts::default());
    }
    if let Some(folder) = provider.folder() {
        let sent = files::send::send(verifications, agreements, code, folder, now).await?;
        return Ok(LaneCounts { sent, ..LaneCounts::default() });
    }
    let (allowed, disallowed): (Vec<Query>, Vec<Query>) =
        due::ready(verifications, agreements, code, Selection::ForCalls { now, limit: QUERIES_PER_PASS })
            .await?
            .defer_undecryptable(verifications, now)
            .await?
            .into_iter()
            .partition(|query| query.event.is_some());
    let mut counts = LaneCounts::default();
    let no_agreement =
        |query: Query| (query, Reply::Unavailable(Fault::new(NO_AGREEMENT, "no agreement allows sending the query")));
    counts = apply_replies(verifications, code, disallowed.into_iter().map(no_agreement).collect(), now, counts).await?;
    counts.answered += refusal::notify_rejections(verifications, code, &provider, now).await?;
    let marked = mark_sent(verifications, &allowed, now).await?;
    counts.sent = marked.len();
    let started = Instant::now();
    let calls = stream::iter(allowed.into_iter().filter(|query| marked.contains(&query.number)).map(|query| {
        let (provider, store) = (Arc::clone(&provider), verifications.store.clone());
        // Spawn a task, so that answers are stored while other calls are in flight.
        tokio::spawn(async move {
            let late =
                started.elapsed() > RECHECK_AFTER && !queries::may_still_send(&store, &query.number).await.unwrap_or(false);
            let reply = match &query.event {
                Some(_) if late => Reply::Unavailable(Fault::new(REVOKED, "the household has revoked the authorisation")),
                Some(event) => provider.ask(event).await,
                None => Reply::Unavailable(Fault::new(NO_AGREEMENT, "no agreement allows sending the query")),
            };
            (query, reply)
        })
    }));
    let mut replies = calls.buffer_unordered(IN_FLIGHT).ready_chunks(IN_FLIGHT);
    while let Some(chunk) = replies.next().await {
        counts = apply_replies(verifications, code, chunk.into_iter().filter_map(Result::ok).collect(), now, counts).await?;
    }
    Ok(counts)
}

/// Marks asset queries as sent before sending them, so that a crash resends the same query numbers. Returns the query numbers
/// that may still be sent, which excludes queries acknowledged or ended meanwhile.
async fn mark_sent(verifications: &VerificationStore, due: &[Query], now: i64) -> Result<BTreeSet<String>, Error> {
    if due.is_empty() {
        return Ok(BTreeSet::new());
    }
    let outgoing: Vec<Outgoing> = due
        .iter()
        .map(|query| {
            let delivery_id = query.event.as_ref().and_then(|event| event.deliveryid.as_ref());
            Outgoing { number: &query.number, delivery_id: delivery_id.map_or("", DeliveryId::as_str) }
        })
        .collect();
    let mut tx = verifications.store.begin().await?;
    let marked = queries::mark_sent(&mut tx, &outgoing, now).await?;
    tx.commit().await?;
    Ok(marked)
}

/// Stores the answers, acknowledgements and refusals that the provider `code` replied with, and schedules a retry where it was
/// unavailable. Returns `counts` with the accepted and rejected answers added.
async fn apply_replies(
    verifications: &VerificationStore,
    code: &str,
    replies: Vec<(Query, Reply)>,
    now: i64,
    mut counts: LaneCounts,
) -> Result<LaneCounts, Error> {
    let (mut updates, mut numbers, mut values, mut stray) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    let step = |number: String, state: Option<QueryState>, fault: Option<Code>, next_at: i64| CallResult {
        number,
        state,
        fault,
        next_at,
    };
    for (query, reply) in replies {
        match reply {
            Reply::Answer(value) => {
                numbers.push(query.number);
                values.push(value);
            }
            Reply::Acknowledged => updates.push(step(query.number, Some(QueryState::Acknowledged), None, now)),
            Reply::Conflict if query.attempts > 0 => updates.push(step(query.number, Some(QueryState::Acknowledged), None, now)),
            Reply::Refused(_) | Reply::Conflict => {
                updates.push(step(query.number, Some(QueryState::Refused), Some(UNAVAILABLE), now))
            }
            Reply::Unavailable(fault) => {
                updates.push(step(query.number, None, Some(fault.code), now + retry_delay_ms(query.attempts)));
            }
        }
    }
    for ((number, value), outcome) in numbers.iter().zip(&values).zip(answer::accept_answers(verifications, code, &values).await?)
    {
        match outcome {
            AnswerOutcome::New { .. } | AnswerOutcome::Corrected { .. } | AnswerOutcome::Duplicate
                if value["query_no"] == number.as_str() =>
            {
                counts.answered += 1;
            }
            _ => {
                // An answer with a different query number, known or not, has not been recorded against the query that was
                // sent.
                if value["query_no"] != number.as_str() {
                    stray.push((number.as_str(), value));
                }
                counts.refused += 1;
            }
        }
    }
    if !stray.is_empty() {
        answer::record_misdirected(verifications, code, &stray).await?;
    }
    if !updates.is_empty() {
        queries::record_calls(&verifications.store, &updates).await?;
    }
    Ok(counts)
}

/// Ends the asset queries whose deadline has passed, so that reports can be issued without their answers. Returns how many
/// queries ended.
async fn expire(verifications: &VerificationStore, agreements: &Agreements, now: i64) -> Result<usize, Error> {
    mark_withheld(verifications, agreements, now).await?;
    Ok(usize::try_from(queries::expire(&verifications.store, now).await?).unwrap_or_default())
}

/// Sets the error code `NO_AGREEMENT` on overdue queries in a provider's mailbox that the provider could no longer see, because
/// its data-sharing agreement expired or was narrowed. Reports then do not blame the provider.
async fn mark_withheld(verifications: &VerificationStore, agreements: &Agreements, now: i64) -> Result<(), Error> {
    let (in_mailbox, today) = (queries::overdue_in_mailbox(&verifications.store, now).await?, clock::today());
    let is_withheld = |query: &&MailboxQuery| {
        verifications
            .providers
            .find(&query.provider)
            .is_some_and(|source| agreements.excludes_queries(&source.partner, &query.division, today))
    };
    let withheld: Vec<&str> = in_mailbox.iter().filter(is_withheld).map(|query| query.number.as_str()).collect();
    if withheld.is_empty() {
        return Ok(());
    }
    queries::flag_acknowledged(&verifications.store, &withheld, NO_AGREEMENT).await
}
