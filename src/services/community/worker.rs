//! The background task for community services. It turns platform requests into matters, dispatches them to departments,
//! publishes status updates and enforces deadlines.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use time::Date;
use tokio_util::sync::CancellationToken;

use super::{
    CommunityServices, SYSTEM, deadlines,
    link::{link_versions, sync_withdrawals},
    matter::{BY_PLATFORM, Matter},
    page, partners, persons, publish, request, state_sync,
    unit_of_work::{UnitOfWork, matter},
};
use bus::Bus;
use db::{Arg, Error, Pages, Row, Store};
use model::clock;

const PAUSE: Duration = Duration::from_secs(1);
/// Interval between deadline checks. Deadlines are measured in days.
const TICK_EVERY: Duration = Duration::from_secs(60);
/// Overlap in milliseconds between scans for changed persons, because a request may have been in flight. At startup the scan
/// goes back a week.
const PERSON_CHANGE_OVERLAP_MS: i64 = 600_000;
const STARTUP_LOOKBACK_MS: i64 = 7 * clock::DAY_MS;

/// Runs the community services task until cancelled.
pub async fn run(bus: Arc<dyn Bus>, services: CommunityServices, cancel: CancellationToken) {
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
        let mut done = step(bus.as_ref(), &services).await.unwrap_or_else(failed);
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
            clock::pause(PAUSE, &cancel).await;
        }
    }
}

/// Returns when the task last sent a notification, or now if it never has. That is the last time it is known to have run,
/// which may be weeks ago.
pub(super) async fn last_ran(store: &Store) -> Result<i64, Error> {
    let sent = store.read("SELECT at FROM service_telling WHERE state = 'sent' ORDER BY at DESC LIMIT 1", &[]).await?;
    let now = clock::millis();
    Ok(sent.first().map_or(now, |row| row.int(0).min(now)))
}

/// Returns whether there are unprocessed requests or cases, or unsent notifications.
///
/// # Errors
/// The database failed.
pub async fn pending(store: &Store) -> Result<bool, Error> {
    let sql = "SELECT 1 WHERE EXISTS (SELECT 1 FROM service_request WHERE news = 1) OR EXISTS (SELECT 1 FROM service_case WHERE news = 1) \
               OR EXISTS (SELECT 1 FROM service_telling WHERE state = 'due')";
    Ok(!store.read(sql, &[]).await?.is_empty())
}

/// Runs one pass over changed requests, changed cases and pending notifications. Returns the number processed.
///
/// # Errors
/// The database or the bus failed, or another process got there first. Completed work is kept.
pub async fn step(bus: &dyn Bus, services: &CommunityServices) -> Result<usize, Error> {
    // Send notifications even if processing the changes failed or lost a race.
    page::combine_results([
        process_requests(services).await,
        process_cases(services).await,
        publish::publish_due(bus, services).await,
    ])
}

pub(super) async fn process_requests(services: &CommunityServices) -> Result<usize, Error> {
    page::process_page(&request::changed_ids(&services.store).await?, |ids| link_requests(services, ids)).await
}

async fn link_requests(services: &CommunityServices, ids: &[String]) -> Result<(), Error> {
    let changed = request::load_changed(&services.store, ids).await?;
    let changed_ids: Vec<String> = changed.iter().map(|one| one.object_id.clone()).collect();
    let mut work = UnitOfWork::load_for_requests(services, changed).await?;
    link_versions(&mut work, &changed_ids);
    let saved = work.save().await;
    if let (Err(_), [id]) = (&saved, ids) {
        request::move_to_back(&services.store, id).await?;
    }
    saved
}

/// Selects changed cases. The last column says whether the matter still has a case.
const CASES: &str = "SELECT object_id, matter, system, dataset, case_no, status, said_at, sequence, words, \
     (SELECT COUNT(*) FROM (SELECT 1 FROM service_case o WHERE o.matter = c.matter AND o.status <> 'GONE' LIMIT 1) one) \
     FROM service_case c \
     WHERE news = 1 AND (said_at, object_id, matter) > ($1, $2, $3) ORDER BY said_at, object_id, matter LIMIT $4";
const MARK_CASES_PROCESSED: &str = "UPDATE service_case SET news = 0 FROM {rows} WHERE object_id = value ->> 0 AND matter = value ->> 1 \
     AND sequence = CAST(value ->> 2 AS BIGINT) AND status = value ->> 3";

pub(super) async fn process_cases(services: &CommunityServices) -> Result<usize, Error> {
    let after = vec![(6, Arg::Int(i64::MIN)), (0, "".into()), (1, "".into())];
    let mut pages = Pages::new(&services.store, CASES, &[], after, page::PAGE);
    while let Some(rows) = pages.read().await? {
        let result = page::process_page(&rows, |rows| follow_cases(services, rows)).await;
        pages.record_result(result)?;
    }
    pages.end()
}

async fn follow_cases(services: &CommunityServices, rows: &[Row]) -> Result<(), Error> {
    let ids: Vec<String> = rows.iter().map(|row| row.text(1)).collect();
    let mut work = UnitOfWork::of(services, &ids.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    for row in rows {
        let case = case(row);
        let Some(matter) = work.matters.get_mut(&row.text(1)) else { continue };
        state_sync::apply_case(&services.keys, matter, &case);
        if row.int(9) == 0 && matter.is_open() {
            state_sync::detach_last_case(matter, &case);
            sync_withdrawals(&mut work, row.str(1));
        }
    }
    work.save().await?;
    let seen: Value = rows.iter().map(|row| json!([row.text(0), row.text(1), row.int(7), row.text(5)])).collect();
    // After a crash before this write, the same states are replayed without effect.
    services.store.write(MARK_CASES_PROCESSED, &[(&seen).into()]).await.map(drop)
}

fn case(row: &Row) -> state_sync::Case {
    state_sync::Case {
        system: row.text(2),
        dataset: row.text(3),
        case_no: row.text(4),
        status: row.text(5),
        reported_at: row.int(6),
        status_log: row.text(8),
    }
}

// Each of these queries has a partial index with the same conditions.
const OVERDUE: &str = "SELECT body, due_on, id FROM service_matter WHERE ended_at = 0 AND escalated_at = 0 AND due_on <> '' \
     AND state <> 'SUSPENDED' AND due_on < $1 AND (due_on, id) > ($2, $3) ORDER BY due_on, id LIMIT $4";
/// Selects dispatched matters without a partner that a partner now serves. Each input row is a department and a division
/// prefix that ends at a level boundary.
const UNREACHED: &str = "SELECT id, opened_at FROM service_matter m WHERE state = 'DISPATCHED' AND partner = '' AND EXISTS \
     (SELECT 1 FROM (VALUES (2), (4), (6), (9), (12)) AS digits \
     WHERE m.dept || '/' || substr(m.division, 1, digits.column1) IN (SELECT value ->> 0 FROM {rows})) \
     AND (opened_at, id) > ($2, $3) ORDER BY opened_at, id LIMIT $4";
/// Like `UNREACHED`, for matters that only their platform reports as in progress.
///
/// They have no index of their own, so `|| ''` makes the planner scan in-progress matters instead of all that ever lacked a
/// partner. Matters with a case are excluded, because in databases of the released version the platform stayed their worker
/// if it reported progress first.
const UNDER_WAY: &str = "SELECT id, opened_at FROM service_matter m WHERE state IN ('PROCESSING', 'SUSPENDED') AND ended_at = 0 \
     AND partner || '' = '' AND body LIKE $2 AND EXISTS (SELECT 1 FROM (VALUES (2), (4), (6), (9), (12)) AS digits \
     WHERE m.dept || '/' || substr(m.division, 1, digits.column1) IN (SELECT value ->> 0 FROM {rows})) \
     AND NOT EXISTS (SELECT 1 FROM service_case c WHERE c.matter = m.id AND c.status <> 'GONE') \
     AND (opened_at, id) > ($3, $4) ORDER BY opened_at, id LIMIT $5";

/// Applies deadlines as of `now`, and returns the number of changed matters:
/// - Escalates overdue matters to the subdistrict.
/// - Scores matters as 5 if the citizen did not evaluate them in time.
/// - Dispatches matters whose department now has a partner.
///
/// # Errors
/// The database failed.
pub async fn apply_deadlines(services: &CommunityServices, now: i64) -> Result<usize, Error> {
    let today = clock::iso_date(deadlines::day(now));
    let overdue = update_matching(services, OVERDUE, ["".into(), today.as_str().into()], |matter| matter.escalate(now)).await;
    let sql = "SELECT body, ended_at, id FROM service_matter WHERE state IN ('COMPLETED', 'REJECTED') AND ended_at < $1 \
               AND (ended_at, id) > ($2, $3) ORDER BY ended_at, id LIMIT $4";
    let since = now - deadlines::EVALUATION_DAYS * clock::DAY_MS;
    let unscored = update_matching(services, sql, [Arg::Int(i64::MIN), since.into()], |matter| {
        // Keep an existing score, which survives an overturned rejection.
        if matter.score == 0 {
            (matter.score, matter.auto) = (5, 1);
        }
        matter.enter("evaluate", "EVALUATED", SYSTEM, now, String::new());
    })
    .await;
    page::combine_results([overdue, unscored, dispatch_unassigned(services, UNREACHED, &[]).await])
}

/// Applies `change` to each matter that `sql` selects between two times. The query must return body, time and ID.
async fn update_matching(
    services: &CommunityServices,
    sql: &str,
    [from, to]: [Arg; 2],
    change: impl Fn(&mut Matter),
) -> Result<usize, Error> {
    let mut pages = Pages::new(&services.store, sql, std::slice::from_ref(&to), vec![(1, from), (2, "".into())], page::PAGE);
    while let Some(rows) = pages.read().await? {
        let result = page::process_page(&rows, |rows| change_all(services, rows, &change)).await;
        pages.record_result(result)?;
    }
    pages.end()
}

async fn change_all(services: &CommunityServices, rows: &[Row], change: &impl Fn(&mut Matter)) -> Result<(), Error> {
    let found: Option<Vec<Matter>> = rows.iter().map(matter).collect();
    let found = found.ok_or_else(damaged)?;
    let mut work = UnitOfWork::of(services, &found.iter().map(|one| one.id.as_str()).collect::<Vec<_>>()).await?;
    // Leave a matter that has changed since the query for the next pass.
    for one in found.iter().filter(|one| work.matters.get(&one.id) == Some(*one)).collect::<Vec<_>>() {
        if let Some(matter) = work.matters.get_mut(&one.id) {
            change(matter);
        }
    }
    work.save().await
}

/// Dispatches in-progress matters whose department now has a partner.
///
/// This scans all in-progress matters, so it stops for the day once none is left, and `dispatched_on` records that day. Partner
/// coverage only changes with the date or with the partner files, which restart the task.
pub(super) async fn dispatch_in_progress(services: &CommunityServices, dispatched_on: &mut Option<Date>) -> Result<usize, Error> {
    let today = Some(clock::today());
    if *dispatched_on == today {
        return Ok(0);
    }
    let dispatched = dispatch_unassigned(services, UNDER_WAY, &[BY_PLATFORM.into()]).await?;
    if dispatched == 0 {
        *dispatched_on = today;
    }
    Ok(dispatched)
}

/// Dispatches matters whose department had no partner file at first and has one now.
async fn dispatch_unassigned(services: &CommunityServices, sql: &str, extra_args: &[Arg]) -> Result<usize, Error> {
    let served = Arg::rows(
        partners::department_coverage(&services.agreements, clock::today()).map(|(_, no, prefix)| format!("{no}/{prefix}")),
    );
    let mut args = vec![served];
    args.extend_from_slice(extra_args);
    let after = vec![(1, Arg::Int(i64::MIN)), (0, "".into())];
    let mut pages = Pages::new(&services.store, sql, &args, after, page::PAGE);
    while let Some(rows) = pages.read().await? {
        let result = page::process_page(&rows, |rows| dispatch(services, rows)).await;
        pages.record_result(result)?;
    }
    pages.end()
}

async fn dispatch(services: &CommunityServices, rows: &[Row]) -> Result<(), Error> {
    let work = UnitOfWork::of(services, &rows.iter().map(|row| row.str(0)).collect::<Vec<_>>()).await?;
    // Fail on an unreadable matter. Counting it as done would cause a busy loop.
    if work.matters.len() < rows.len() { Err(damaged()) } else { work.save().await }
}

fn damaged() -> Error {
    Error::Failed("a stored service request cannot be parsed".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without the indexes, every page of 200 changes would scan all open matters.
    #[tokio::test]
    async fn deadline_queries_use_their_partial_indexes() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        for (sql, index) in [(OVERDUE, "service_matter_overdue"), (UNREACHED, "service_matter_unreached")] {
            let plan = store
                .read(&format!("EXPLAIN QUERY PLAN {sql}"), &["[]".into(), "".into(), "".into(), page::PAGE.into()])
                .await
                .unwrap();
            let plan = plan.iter().map(|row| row.text(3)).collect::<Vec<_>>().join("\n");
            assert!(plan.contains(index) && !plan.contains("TEMP B-TREE"), "{plan}");
        }
    }
}
