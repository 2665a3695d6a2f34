//! The background task for community services. It turns platform requests into matters, dispatches them to departments,
//! publishes status updates and enforces deadlines.

use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use time::Date;
use tokio_util::sync::CancellationToken;

use super::{
    CommunityServices, SYSTEM, deadlines,
    link::{link_versions, sync_withdrawals},
    matter::Matter,
    page, partners, persons, publish,
    repository::{
        Scan, matters,
        requests::{self, ChangedCase},
    },
    state_sync,
    unit_of_work::UnitOfWork,
};
use ::outbox::Outbox;
use db::{Error, Store};
use model::clock;

pub use super::repository::matters::pending;

const PAUSE: Duration = Duration::from_secs(1);
/// Interval between deadline checks. Deadlines are measured in days.
const TICK_EVERY: Duration = Duration::from_secs(60);
/// Overlap in milliseconds between scans for changed persons, because a request may have been in flight. At startup the scan
/// goes back a week.
const PERSON_CHANGE_OVERLAP_MS: i64 = 600_000;
const STARTUP_LOOKBACK_MS: i64 = 7 * clock::DAY_MS;

/// Runs until cancelled the background task that links platform requests to service requests, dispatches them to departments,
/// publishes notifications and enforces deadlines.
pub fn run(outbox: Outbox, services: CommunityServices, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(run_until_cancelled(outbox, services, cancel))
}

async fn run_until_cancelled(outbox: Outbox, services: CommunityServices, cancel: CancellationToken) {
    let (mut next_tick, mut has_changes, mut dispatched_on) = (Instant::now(), false, None);
    let failed = |error: Error| {
        tracing::warn!(code = %error.fault().code, "community services pass failed, retrying");
        0
    };
    // Read this before sending anything, because sending changes it.
    let mut since = loop {
        match last_ran(&services.store).await.map_err(failed) {
            Ok(at) => break at - STARTUP_LOOKBACK_MS,
            Err(_) if cancel.is_cancelled() => return,
            Err(_) => clock::pause(PAUSE, &cancel).await,
        }
    };
    let mut released_on = None;
    while !cancel.is_cancelled() {
        // Agreements only take effect at the start of a day or of this task. Release held notifications before new ones.
        let today = Some(clock::today());
        if released_on != today && publish::release_held(&services).await.map_err(failed).is_err() {
            clock::pause(PAUSE, &cancel).await;
            continue;
        }
        released_on = today;
        // A failure here must not block the deadline checks below.
        let mut done = step(&outbox, &services).await.unwrap_or_else(failed);
        has_changes |= done > 0;
        // Newly ingested requests may already be overdue. Check once after all pages of an initial load.
        if (has_changes && done == 0) || Instant::now() >= next_tick {
            let now = clock::millis();
            match persons::apply_person_changes(&services.store, &services.keys, since).await {
                Ok(()) => since = now - PERSON_CHANGE_OVERLAP_MS,
                Err(error) => done += failed(error),
            }
            let mut changed = apply_deadlines(&services, now).await.unwrap_or_else(failed);
            changed += dispatch_in_progress(&services, &mut dispatched_on).await.unwrap_or_else(failed);
            (next_tick, has_changes) = (Instant::now() + if changed > 0 { Duration::ZERO } else { TICK_EVERY }, false);
            done += changed;
        }
        if done == 0 {
            let work = services.store.wait_for_work(matters::PENDING, "", &cancel);
            let _ = tokio::time::timeout_at(next_tick.into(), work).await;
        }
    }
}

/// Returns the creation time (Unix milliseconds) of the last notification that the community services task sent, or now if it
/// never sent one. That is the last time it is known to have run, which may be weeks ago.
pub(super) async fn last_ran(store: &Store) -> Result<i64, Error> {
    let sent = matters::last_sent_at(store).await?;
    let now = clock::millis();
    Ok(sent.map_or(now, |at| at.min(now)))
}

/// Processes one page each of changed platform requests, changed source system cases and unsent outbox notifications. Returns
/// the total number processed.
///
/// # Errors
/// The database failed, or another process got there first. Completed work is kept.
pub async fn step(outbox: &Outbox, services: &CommunityServices) -> Result<usize, Error> {
    // Send notifications even if processing the changes failed or lost a race.
    page::combine_results([
        process_requests(services).await,
        process_cases(services).await,
        publish::publish_due(outbox, services).await,
    ])
}

pub(super) async fn process_requests(services: &CommunityServices) -> Result<usize, Error> {
    page::process_page(&requests::changed_ids(&services.store).await?, |ids| link_requests(services, ids)).await
}

async fn link_requests(services: &CommunityServices, ids: &[String]) -> Result<(), Error> {
    let changed = requests::load_changed(&services.store, ids).await?;
    let changed_ids: Vec<String> = changed.iter().map(|one| one.object_id.clone()).collect();
    let mut work = UnitOfWork::load_for_requests(services, changed).await?;
    link_versions(&mut work, &changed_ids);
    let saved = work.save().await;
    if let (Err(_), [id]) = (&saved, ids) {
        requests::move_to_back(&services.store, id).await?;
    }
    saved
}

pub(super) async fn process_cases(services: &CommunityServices) -> Result<usize, Error> {
    let scan = requests::changed_cases();
    let mut pages = scan.pages(&services.store);
    while let Some(rows) = pages.read().await? {
        let result = page::process_page(&rows, |rows| follow_cases(services, rows)).await;
        pages.record_result(result)?;
    }
    pages.end()
}

async fn follow_cases(services: &CommunityServices, cases: &[ChangedCase]) -> Result<(), Error> {
    let mut work = UnitOfWork::of(services, &cases.iter().map(|one| one.matter.as_str()).collect::<Vec<_>>()).await?;
    for changed in cases {
        let Some(matter) = work.matters.get_mut(&changed.matter) else { continue };
        state_sync::apply_case(&services.keys, matter, &changed.case);
        if !changed.matter_has_case && matter.is_open() {
            state_sync::detach_last_case(matter, &changed.case);
            sync_withdrawals(&mut work, &changed.matter);
        }
    }
    work.save().await?;
    // After a crash before this write, the same states are replayed without effect.
    requests::mark_cases_processed(&services.store, cases).await
}

/// Applies deadlines as of `now` (Unix milliseconds), and returns the number of changed service requests (matters):
/// - Escalates overdue matters to the subdistrict.
/// - Scores matters as 5 if the citizen did not evaluate them in time.
/// - Dispatches matters whose department now has a partner.
///
/// # Errors
/// The database failed.
pub async fn apply_deadlines(services: &CommunityServices, now: i64) -> Result<usize, Error> {
    let today = clock::iso_date(deadlines::day(now));
    let overdue = update_matching(services, matters::overdue(&today), |matter| matter.escalate(now)).await;
    let since = now - deadlines::EVALUATION_DAYS * clock::DAY_MS;
    let unscored = update_matching(services, matters::unevaluated(since), |matter| {
        // Keep an existing score, which survives an overturned rejection.
        if matter.score == 0 {
            (matter.score, matter.auto) = (5, 1);
        }
        matter.enter("evaluate", "EVALUATED", SYSTEM, now, String::new());
    })
    .await;
    let unassigned = matters::dispatched_without_partner(&served_today(services));
    page::combine_results([overdue, unscored, dispatch_unassigned(services, unassigned).await])
}

/// Applies `change` to the service requests that the paged query selects, saves them, and returns how many were processed.
async fn update_matching(
    services: &CommunityServices,
    scan: Scan<Option<Matter>>,
    change: impl Fn(&mut Matter),
) -> Result<usize, Error> {
    let mut pages = scan.pages(&services.store);
    while let Some(rows) = pages.read().await? {
        let result = page::process_page(&rows, |rows| change_all(services, rows, &change)).await;
        pages.record_result(result)?;
    }
    pages.end()
}

async fn change_all(services: &CommunityServices, page: &[Option<Matter>], change: &impl Fn(&mut Matter)) -> Result<(), Error> {
    let found: Option<Vec<&Matter>> = page.iter().map(Option::as_ref).collect();
    let found = found.ok_or_else(damaged)?;
    let mut work = UnitOfWork::of(services, &found.iter().map(|one| one.id.as_str()).collect::<Vec<_>>()).await?;
    // Leave a matter that has changed since the query for the next pass.
    for one in found.into_iter().filter(|one| work.matters.get(&one.id) == Some(*one)).collect::<Vec<_>>() {
        if let Some(matter) = work.matters.get_mut(&one.id) {
            change(matter);
        }
    }
    work.save().await
}

/// Dispatches in-progress service requests whose department now has a partner, and returns their number.
///
/// This scans all in-progress requests. Once it finds nothing, it stores today in `dispatched_on` and is skipped for the rest
/// of the day. Partner coverage only changes with the date or with the partner files, which restart the task.
pub(super) async fn dispatch_in_progress(services: &CommunityServices, dispatched_on: &mut Option<Date>) -> Result<usize, Error> {
    let today = Some(clock::today());
    if *dispatched_on == today {
        return Ok(0);
    }
    let dispatched = dispatch_unassigned(services, matters::in_progress_without_partner(&served_today(services))).await?;
    if dispatched == 0 {
        *dispatched_on = today;
    }
    Ok(dispatched)
}

/// Returns `department/division prefix` for each department and area whose service requests a partner handles under an
/// agreement valid today.
fn served_today(services: &CommunityServices) -> Vec<String> {
    partners::department_coverage(&services.agreements, clock::today()).map(|(_, no, prefix)| format!("{no}/{prefix}")).collect()
}

/// Dispatches the service requests that `scan` selects, whose department had no partner file at first and has one now. Returns
/// how many were processed.
async fn dispatch_unassigned(services: &CommunityServices, scan: Scan<String>) -> Result<usize, Error> {
    let mut pages = scan.pages(&services.store);
    while let Some(rows) = pages.read().await? {
        let result = page::process_page(&rows, |rows| dispatch(services, rows)).await;
        pages.record_result(result)?;
    }
    pages.end()
}

async fn dispatch(services: &CommunityServices, ids: &[String]) -> Result<(), Error> {
    let work = UnitOfWork::of(services, &ids.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    // Fail on an unreadable matter. Counting it as done would cause a busy loop.
    if work.matters.len() < ids.len() { Err(damaged()) } else { work.save().await }
}

fn damaged() -> Error {
    Error::Failed("a stored service request cannot be parsed".to_owned())
}
