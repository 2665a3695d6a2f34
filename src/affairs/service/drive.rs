//! The task that takes matters on: from the news of platforms to the department, from its steps to the platforms, by the clock.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use time::Date;
use tokio_util::sync::CancellationToken;

use super::{
    Desk, SYSTEM, due, follow,
    link::{hear_given_up, place},
    matter::{BY_PLATFORM, Matter},
    page, partners, persons, request, tell,
    work::{Work, matter},
};
use base::clock;
use bus::Bus;
use store::{Arg, Error, Pages, Row, Store};

const PAUSE: Duration = Duration::from_secs(1);
/// Between two looks at the clocks: they run in days.
const TICK_EVERY: Duration = Duration::from_secs(60);
/// Milliseconds before the last look in which changes of persons are looked for: a request may have been on its way. At a start, a week.
const CHANGED_LATELY: i64 = 600_000;
const CHANGED_BEFORE: i64 = 7 * clock::DAY_MS;

/// The task of a running hub.
pub async fn run(bus: Arc<dyn Bus>, desk: Desk, cancel: CancellationToken) {
    let (mut next_tick, mut has_news, mut reached_on) = (Instant::now(), false, None);
    let failed = |error: Error| {
        tracing::warn!(code = %error.fault().code, "community services are looked at again");
        0
    };
    // Before anything is sent, which would move it.
    let mut since = loop {
        match last_ran(&desk.store).await.map_err(failed) {
            Ok(at) => break at - CHANGED_BEFORE,
            Err(_) if cancel.is_cancelled() => return,
            Err(_) => clock::pause(PAUSE, &cancel).await,
        }
    };
    let mut released_on = None;
    while !cancel.is_cancelled() {
        // Agreements begin with a day, or with this task. What was held goes before what is new.
        let today = Some(clock::today());
        if released_on != today && tell::release(&desk).await.map_err(failed).is_err() {
            clock::pause(PAUSE, &cancel).await;
            continue;
        }
        released_on = today;
        // The clocks wait for no request, no partner and no person.
        let mut done = step(bus.as_ref(), &desk).await.unwrap_or_else(failed);
        has_news |= done > 0;
        // What was just handed in may be old. One look serves all pages of a first load.
        if (has_news && done == 0) || Instant::now() >= next_tick {
            let now = clock::millis();
            match persons::follow(&desk.store, &desk.keys, since).await {
                Ok(()) => since = now - CHANGED_LATELY,
                Err(error) => done += failed(error),
            }
            let mut changed = tick(&desk, now).await.unwrap_or_else(failed);
            changed += under_way(&desk, &mut reached_on).await.unwrap_or_else(failed);
            (next_tick, has_news) = (Instant::now() + if changed > 0 { Duration::ZERO } else { TICK_EVERY }, false);
            done += changed;
        }
        if done == 0 {
            clock::pause(PAUSE, &cancel).await;
        }
    }
}

/// The task may have been away for weeks; it was last known to run when it sent something.
pub(super) async fn last_ran(store: &Store) -> Result<i64, Error> {
    let sent = store.read("SELECT at FROM service_telling WHERE state = 'sent' ORDER BY at DESC LIMIT 1", &[]).await?;
    let now = clock::millis();
    Ok(sent.first().map_or(now, |row| row.int(0).min(now)))
}

/// Whether somebody has said something that is not worked on, or must be told something.
///
/// # Errors
/// The store fails.
pub async fn pending(store: &Store) -> Result<bool, Error> {
    let sql = "SELECT 1 WHERE EXISTS (SELECT 1 FROM service_request WHERE news = 1) OR EXISTS (SELECT 1 FROM service_case WHERE news = 1) \
               OR EXISTS (SELECT 1 FROM service_telling WHERE state = 'due')";
    Ok(!store.read(sql, &[]).await?.is_empty())
}

/// One go over the news of platforms and cases, and over what is to be told. Answers how much there was.
///
/// # Errors
/// The store or the bus failed, or another process was quicker; what was done is kept.
pub async fn step(bus: &dyn Bus, desk: &Desk) -> Result<usize, Error> {
    // What is to be told waits neither for news nor for whoever is quicker with them.
    page::sum([requests(desk).await, cases(desk).await, tell::tell(bus, desk).await])
}

pub(super) async fn requests(desk: &Desk) -> Result<usize, Error> {
    page::work_on(&request::fresh(&desk.store).await?, |ids| place_all(desk, ids)).await
}

async fn place_all(desk: &Desk, ids: &[String]) -> Result<(), Error> {
    let fresh = request::still_fresh(&desk.store, ids).await?;
    let left: Vec<String> = fresh.iter().map(|one| one.object_id.clone()).collect();
    let mut work = Work::about(desk, fresh).await?;
    place(&mut work, &left);
    let saved = work.save().await;
    if let (Err(_), [id]) = (&saved, ids) {
        request::put_last(&desk.store, id).await?;
    }
    saved
}

/// Last comes whether the matter still has a case.
const CASES: &str = "SELECT object_id, matter, system, dataset, case_no, status, said_at, sequence, words, \
     (SELECT COUNT(*) FROM (SELECT 1 FROM service_case o WHERE o.matter = c.matter AND o.status <> 'GONE' LIMIT 1) one) \
     FROM service_case c \
     WHERE news = 1 AND (said_at, object_id, matter) > ($1, $2, $3) ORDER BY said_at, object_id, matter LIMIT $4";
const SEEN: &str = "UPDATE service_case SET news = 0 FROM {rows} WHERE object_id = value ->> 0 AND matter = value ->> 1 \
     AND sequence = CAST(value ->> 2 AS BIGINT) AND status = value ->> 3";

pub(super) async fn cases(desk: &Desk) -> Result<usize, Error> {
    let after = vec![(6, Arg::Int(i64::MIN)), (0, "".into()), (1, "".into())];
    let mut pages = Pages::new(&desk.store, CASES, &[], after, page::PAGE);
    while let Some(rows) = pages.read().await? {
        let worked = page::work_on(&rows, |rows| follow_cases(desk, rows)).await;
        pages.note(worked)?;
    }
    pages.end()
}

async fn follow_cases(desk: &Desk, rows: &[Row]) -> Result<(), Error> {
    let ids: Vec<String> = rows.iter().map(|row| row.text(1)).collect();
    let mut work = Work::of(desk, &ids.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    for row in rows {
        let case = case(row);
        let Some(matter) = work.matters.get_mut(&row.text(1)) else { continue };
        follow::case(&desk.keys, matter, &case);
        if row.int(9) == 0 && matter.is_open() {
            follow::without_case(matter, &case);
            hear_given_up(&mut work, row.str(1));
        }
    }
    work.save().await?;
    let seen: Value = rows.iter().map(|row| json!([row.text(0), row.text(1), row.int(7), row.text(5)])).collect();
    // A death before this follows the same states again, to which no step leads any more.
    desk.store.write(SEEN, &[(&seen).into()]).await.map(drop)
}

fn case(row: &Row) -> follow::Case {
    follow::Case {
        system: row.text(2),
        dataset: row.text(3),
        case_no: row.text(4),
        status: row.text(5),
        said_at: row.int(6),
        words: row.text(8),
    }
}

// Each has an index of just those matters, with the same conditions.
const OVERDUE: &str = "SELECT body, due_on, id FROM service_matter WHERE ended_at = 0 AND escalated_at = 0 AND due_on <> '' \
     AND state <> 'SUSPENDED' AND due_on < $1 AND (due_on, id) > ($2, $3) ORDER BY due_on, id LIMIT $4";
/// Rows: a department with the beginning of its divisions, which ends with a level.
const UNREACHED: &str = "SELECT id, opened_at FROM service_matter m WHERE state = 'DISPATCHED' AND partner = '' AND EXISTS \
     (SELECT 1 FROM (VALUES (2), (4), (6), (9), (12)) AS digits \
     WHERE m.dept || '/' || substr(m.division, 1, digits.column1) IN (SELECT value ->> 0 FROM {rows})) \
     AND (opened_at, id) > ($2, $3) ORDER BY opened_at, id LIMIT $4";
/// The same of matters that their platform calls begun. They have no index of their own: `|| ''` makes it read those that are under way,
/// and not all that ever had no partner. A store of the released version has some whose case was only the second to say so.
const UNDER_WAY: &str = "SELECT id, opened_at FROM service_matter m WHERE state IN ('PROCESSING', 'SUSPENDED') AND ended_at = 0 \
     AND partner || '' = '' AND body LIKE $2 AND EXISTS (SELECT 1 FROM (VALUES (2), (4), (6), (9), (12)) AS digits \
     WHERE m.dept || '/' || substr(m.division, 1, digits.column1) IN (SELECT value ->> 0 FROM {rows})) \
     AND NOT EXISTS (SELECT 1 FROM service_case c WHERE c.matter = m.id AND c.status <> 'GONE') \
     AND (opened_at, id) > ($3, $4) ORDER BY opened_at, id LIMIT $5";

/// What the clocks say at a time: the subdistrict hears of what is overdue, and an evaluation that never came counts as 5.
/// Answers how many matters changed.
///
/// # Errors
/// The store fails.
pub async fn tick(desk: &Desk, now: i64) -> Result<usize, Error> {
    let today = clock::iso_date(due::day(now));
    let overdue = change(desk, OVERDUE, ["".into(), today.as_str().into()], |matter| matter.escalate(now)).await;
    let sql = "SELECT body, ended_at, id FROM service_matter WHERE state IN ('COMPLETED', 'REJECTED') AND ended_at < $1 \
               AND (ended_at, id) > ($2, $3) ORDER BY ended_at, id LIMIT $4";
    let since = now - due::EVALUATION_DAYS * clock::DAY_MS;
    let silent = change(desk, sql, [Arg::Int(i64::MIN), since.into()], |matter| {
        // A score stays when a rejection is overturned.
        if matter.score == 0 {
            (matter.score, matter.auto) = (5, 1);
        }
        matter.enter("evaluate", "EVALUATED", SYSTEM, now, String::new());
    })
    .await;
    page::sum([overdue, silent, reach(desk, UNREACHED, &[]).await])
}

/// Changes the matters of a statement with body, time and id, between two times.
async fn change(desk: &Desk, sql: &str, [from, to]: [Arg; 2], change: impl Fn(&mut Matter)) -> Result<usize, Error> {
    let mut pages = Pages::new(&desk.store, sql, std::slice::from_ref(&to), vec![(1, from), (2, "".into())], page::PAGE);
    while let Some(rows) = pages.read().await? {
        let worked = page::work_on(&rows, |rows| change_all(desk, rows, &change)).await;
        pages.note(worked)?;
    }
    pages.end()
}

async fn change_all(desk: &Desk, rows: &[Row], change: &impl Fn(&mut Matter)) -> Result<(), Error> {
    let found: Option<Vec<Matter>> = rows.iter().map(matter).collect();
    let found = found.ok_or_else(damaged)?;
    let mut work = Work::of(desk, &found.iter().map(|one| one.id.as_str()).collect::<Vec<_>>()).await?;
    // One that was changed since it was found is looked at with the next go.
    for one in found.iter().filter(|one| work.matters.get(&one.id) == Some(*one)).collect::<Vec<_>>() {
        if let Some(matter) = work.matters.get_mut(&one.id) {
            change(matter);
        }
    }
    work.save().await
}

/// It reads all matters that are under way, so not with every look at the clocks. Who serves a place changes only with the day, or
/// with the partner files, and then the task begins anew. `reached_on` is the day on which none was left.
pub(super) async fn under_way(desk: &Desk, reached_on: &mut Option<Date>) -> Result<usize, Error> {
    let today = Some(clock::today());
    if *reached_on == today {
        return Ok(0);
    }
    let reached = reach(desk, UNDER_WAY, &[BY_PLATFORM.into()]).await?;
    if reached == 0 {
        *reached_on = today;
    }
    Ok(reached)
}

/// Matters of departments that had no partner file when they were dispatched, and have one now.
async fn reach(desk: &Desk, sql: &str, more: &[Arg]) -> Result<usize, Error> {
    let served = Arg::rows(partners::served(&desk.agreements, clock::today()).map(|(_, no, stem)| format!("{no}/{stem}")));
    let mut args = vec![served];
    args.extend_from_slice(more);
    let after = vec![(1, Arg::Int(i64::MIN)), (0, "".into())];
    let mut pages = Pages::new(&desk.store, sql, &args, after, page::PAGE);
    while let Some(rows) = pages.read().await? {
        let worked = page::work_on(&rows, |rows| dispatch(desk, rows)).await;
        pages.note(worked)?;
    }
    pages.end()
}

async fn dispatch(desk: &Desk, rows: &[Row]) -> Result<(), Error> {
    let work = Work::of(desk, &rows.iter().map(|row| row.str(0)).collect::<Vec<_>>()).await?;
    // Counted as done, it would be looked at again without a pause.
    if work.matters.len() < rows.len() { Err(damaged()) } else { work.save().await }
}

fn damaged() -> Error {
    Error::Failed("a matter cannot be read".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With 60,000 matters each look read all that were open, once for every 200 that it changed.
    #[tokio::test]
    async fn the_clocks_read_only_matters_that_they_may_change() {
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
