//! Answers without rows: the end of the pages, or a server that fails with a status of success.

use std::{
    collections::BTreeSet,
    ops::Range,
    sync::atomic::{AtomicUsize, Ordering},
};

use async_trait::async_trait;
use serde_json::json;

use super::{NextPage, Page, PageFetcher, PageRef, PassResult, Sweep};
use crate::{
    Error, Position, Source, UNREACHABLE,
    load::Loads,
    web::{plan::PagingPlan, tests::plan},
};
use errors::Fault;

/// So many rows in pages of two; some of the calls are answered without rows.
struct Busy {
    rows: u64,
    calls: AtomicUsize,
    failing: Range<usize>,
    /// With status 204, not with `null` for the rows.
    is_bare: bool,
}

#[async_trait]
impl PageFetcher for Busy {
    async fn page(&self, _: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
        let fails = self.failing.contains(&self.calls.fetch_add(1, Ordering::Relaxed));
        if fails && self.is_bare {
            return Ok(Page::Beyond);
        }
        let page: u64 = match mark {
            PageRef::Number(page) => *page,
            PageRef::Cursor(cursor) => cursor.as_deref().map_or(1, |cursor| cursor.parse().unwrap()),
        };
        let numbers = ((page - 1) * 2..self.rows.min(page * 2)).filter(|_| !fails);
        let rows: Vec<_> = numbers.map(|no| (no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00" })))).collect();
        let next = match mark {
            PageRef::Number(_) => NextPage::Numbered { total: None },
            PageRef::Cursor(_) => NextPage::Cursor((rows.len() == 2).then(|| (page + 1).to_string())),
        };
        Ok(Page::Rows(rows, next))
    }
}

fn busy(rows: u64, failing: Range<usize>, is_bare: bool) -> Busy {
    Busy { rows, calls: AtomicUsize::new(0), failing, is_bare }
}

fn sweep<P: PageFetcher>(cursor: bool, pages: P) -> Sweep<P> {
    let loads = Loads::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
    Sweep::new(PagingPlan { page_size: 2, cursor, loads, ..plan() }, pages)
}

/// The rows of one poll, and whether they count as all: a full load deletes the others, and the next poll begins behind them.
async fn poll<P: PageFetcher>(sweep: &mut Sweep<P>, position: &mut Position) -> (u64, bool) {
    let mut rows = BTreeSet::new();
    loop {
        let batch = sweep.read(position, 1000).await.unwrap();
        rows.extend(batch.rows.into_iter().map(|row| row.origin));
        *position = batch.next;
        if !batch.more {
            let is_whole = !batch.load.unwrap().has_gaps;
            assert!(batch.bad.is_empty() && position.0["since"].is_string() == is_whole);
            return (rows.len() as u64, is_whole);
        }
    }
}

/// One such answer costs nothing. Where they go on, what came before them does not count as all.
async fn no_failure_is_the_end(cursor: bool) {
    // 38 and 40 rows end where a run does.
    for (rows, is_bare) in [(1, true), (3, false), (38, false), (40, false), (43, false), (43, true)] {
        for first in [0, 1, 2, 5, 18, 19, 20, 21, 25, 39, 40, 41, 42, 43, 99] {
            let read = poll(&mut sweep(cursor, busy(rows, first..first + 1, is_bare)), &mut Position::default()).await;
            assert_eq!(read, (rows, true), "call {first}, {is_bare}");
            for end in [first + 4, usize::MAX] {
                let (read, is_whole) = poll(&mut sweep(cursor, busy(rows, first..end, is_bare)), &mut Position::default()).await;
                assert!(read == rows || !is_whole, "{read} of {rows}, calls {first} to {end}, {is_bare}");
            }
        }
    }
}

/// Two passes without any row agreed, and a short second page was taken for the only one.
#[tokio::test]
async fn a_busy_server_does_not_end_numbered_pages() {
    no_failure_is_the_end(false).await;
}

/// They are read once, and one such answer ended them.
#[tokio::test]
async fn a_busy_server_does_not_end_pages_by_cursor() {
    no_failure_is_the_end(true).await;
}

/// Two rows, an empty page, and its cursor has run out by then.
struct Forgetting(AtomicUsize);

#[async_trait]
impl PageFetcher for Forgetting {
    async fn page(&self, since: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
        if *mark != PageRef::Cursor(None) && self.0.fetch_add(1, Ordering::Relaxed) > 0 {
            return Ok(Page::Expired);
        }
        busy(2, 0..0, false).page(since, mark).await
    }
}

#[tokio::test]
async fn a_cursor_that_is_forgotten_at_its_end_has_ended() {
    assert_eq!(poll(&mut sweep(true, Forgetting(AtomicUsize::new(0))), &mut Position::default()).await, (2, true));
}

/// It began behind the newest row of a poll that had broken off.
#[tokio::test]
async fn a_poll_without_rows_does_not_move_the_next_one() {
    let (mut sweep, mut position) = (sweep(false, busy(9, 2..30, false)), Position::default());
    assert_eq!(poll(&mut sweep, &mut position).await, (4, false));
    assert_eq!(poll(&mut sweep, &mut position).await, (0, false));
    sweep.pages.failing = 0..0;
    assert_eq!(poll(&mut sweep, &mut position).await, (5, true));
}

/// One page with a row for each of these times.
struct Stamped(Vec<&'static str>);

#[async_trait]
impl PageFetcher for Stamped {
    async fn page(&self, _: Option<&str>, _: &PageRef) -> Result<Page, Error> {
        let rows = self.0.iter().zip(0..).map(|(at, no)| (no, Ok(json!({ "no": no, "at": at }))));
        Ok(Page::Rows(rows.collect(), NextPage::Cursor(None)))
    }
}

/// Every later poll began by the hub's clock, and rows of a server that lags were never asked for.
#[tokio::test]
async fn a_row_of_a_far_year_does_not_move_the_next_poll() {
    let (mut sweep, mut position) =
        (sweep(true, Stamped(vec!["2017-07-03 09:00:00", "2972-07-03 09:00:00"])), Position::default());
    assert_eq!(poll(&mut sweep, &mut position).await, (2, true));
    assert_eq!(position.0["since"], "2017-07-03 09:00:00");
    // As an earlier version has left it.
    position.0["high"] = json!(i64::MAX / 2);
    sweep.pages.0 = vec!["2017-07-03 09:30:00"];
    assert_eq!(poll(&mut sweep, &mut position).await, (1, true));
    assert_eq!(position.0["since"], "2017-07-03 09:30:00");
}

/// The calls of one poll.
async fn calls(sweep: &mut Sweep<Busy>, position: &mut Position) -> usize {
    *position = sweep.read(position, 1000).await.unwrap().next;
    sweep.pages.calls.swap(0, Ordering::Relaxed)
}

/// Each poll of a quiet source asked for its end twice, although the next one asks for the same.
#[tokio::test]
async fn an_end_is_asked_for_again_only_before_the_position_moves() {
    // Calls of a poll without news, of one that has no rows, and of one that moves the position if there are rows.
    for (cursor, rows, expected) in [(false, 0, [2, 2, 2]), (false, 1, [3, 2, 6]), (true, 0, [1, 1, 1]), (true, 2, [2, 1, 4])] {
        let (mut sweep, mut position) = (sweep(cursor, busy(rows, 0..0, false)), Position::default());
        // The second catches up where the first was slow.
        for _ in 0..2 {
            calls(&mut sweep, &mut position).await;
        }
        let before = position.clone();
        let quiet = calls(&mut sweep, &mut position).await;
        sweep.pages.rows = 0;
        let empty = calls(&mut sweep, &mut position).await;
        assert_eq!(position, before);
        sweep.pages.rows = rows;
        position.0["since"] = json!("2017-07-03 08:00:00");
        assert_eq!([quiet, empty, calls(&mut sweep, &mut position).await], expected, "{cursor}, {rows}");
    }
}

/// In the style `wrapped` Axis tells the type of each field of a `List`, and no row had a key or a time of change.
#[test]
fn key_and_time_may_have_attributes() {
    let typed = |text: &str| json!({ "@type": "xsd:string", "#text": text });
    let row = |no: serde_json::Value| (0, Ok(json!({ "no": no, "at": typed("2017-07-03 09:00:00") })));
    let mut pass = PassResult::default();
    let rows = vec![row(typed("7")), row(json!({ "@type": "xsd:string" }))];
    sweep(false, busy(0, 0..0, false)).collect_rows(&mut pass, &PageRef::Number(1), rows, &[]);
    let read: Vec<_> = pass.rows.values().map(|item| (item.key.as_str(), item.units.is_some())).collect();
    assert_eq!((read, pass.bad.len()), (vec![("7", true)], 1));
}

/// 60 rows in pages of two, by their time of change: so many of the first have changed, and stand at the end.
struct Moving(u64);

#[async_trait]
impl PageFetcher for Moving {
    async fn page(&self, _: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
        let PageRef::Number(page) = mark else { return Ok(Page::Beyond) };
        let row = |at: u64| {
            let time = if at + self.0 < 60 { "2017-07-03 09:00:00" } else { "2017-07-04 09:00:00" };
            (at, Ok(json!({ "no": (at + self.0) % 60, "at": time, "line": at })))
        };
        Ok(Page::Rows(((page - 1) * 2..(page * 2).min(60)).map(row).collect(), NextPage::Numbered { total: None }))
    }
}

/// Rows moved into pages that were read: no later poll asked for them, and a full load deleted them.
#[tokio::test]
async fn a_list_that_moves_by_more_than_a_page_between_two_runs_is_asked_for_again() {
    for (changed, is_whole) in [(0, true), (1, true), (3, false)] {
        let first = sweep(false, Moving(0)).read(&Position::default(), 1000).await.unwrap();
        assert_eq!((first.rows.len(), first.more), (40, true));
        let (mut restarted, mut position) = (sweep(false, Moving(changed)), first.next);
        assert_eq!(poll(&mut restarted, &mut position).await.1, is_whole, "{changed}");
        assert!(poll(&mut restarted, &mut position).await.1, "{changed}");
    }
}

/// So many rows, `length` in a page. It fails at a page that begins behind them, as `subList` of Java does.
struct Strict {
    rows: u64,
    length: u64,
    total: u64,
}

#[async_trait]
impl PageFetcher for Strict {
    async fn page(&self, _: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
        let PageRef::Number(page) = mark else { return Ok(Page::Beyond) };
        let first = (page - 1) * self.length;
        if first > self.rows {
            return Err(Error::Unreachable(Fault::new(UNREACHABLE, "the server failed")));
        }
        let row = |no: u64| (no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00" })));
        let rows = (first..self.rows.min(first + self.length)).map(row).collect();
        Ok(Page::Rows(rows, NextPage::Numbered { total: Some(self.total) }))
    }
}

/// No row of such a server was ever read, and no option helped.
#[tokio::test]
async fn a_short_page_is_the_last_where_the_adapter_says_so() {
    // The last of them caps its pages, which its total shows.
    for (rows, length, total) in [(1, 2, 0), (4, 2, 0), (5, 2, 0), (5, 2, 5), (43, 2, 0), (3, 1, 3)] {
        let mut sweep = sweep(false, Strict { rows, length, total });
        if rows == 5 {
            assert!(sweep.read(&Position::default(), 1000).await.is_err(), "a failure is no end");
        }
        sweep.plan.ends_short = true;
        assert_eq!(poll(&mut sweep, &mut Position::default()).await, (rows, true), "{length} {total}");
    }
}

/// One page of two rows, each under a head of its own.
struct Headed;

#[async_trait]
impl PageFetcher for Headed {
    async fn page(&self, _: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
        if *mark != PageRef::Number(1) {
            return Ok(Page::Beyond);
        }
        let rows = (1..=2_u64).map(|no| (no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00" })))).collect();
        let facts = (1..=2_u64).map(|no| std::sync::Arc::new(json!({ "header": { "of": no } }))).collect();
        Ok(Page::WithFacts(rows, facts, NextPage::Numbered { total: None }))
    }
}

/// Samples of SOAP had `%header`, and in what was really polled it was null.
#[tokio::test]
async fn rows_keep_the_facts_of_their_page() {
    let polled = sweep(false, Headed).read(&Position::default(), 10).await.unwrap();
    let shown = sweep(false, Headed).glance(10).await.unwrap();
    for batch in [polled, shown] {
        assert_eq!(batch.rows.len(), 2);
        assert!(batch.rows.iter().all(|row| row.meta["header"]["of"] == row.data["no"]));
    }
}

/// Pages without end, each heavier than a run may be.
struct Heavy;

#[async_trait]
impl PageFetcher for Heavy {
    async fn page(&self, _: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
        let page = if let PageRef::Number(page) = mark { *page } else { 0 };
        let rows = (page * 2..page * 2 + 2).map(|no| (no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00" })))).collect();
        let facts = std::sync::Arc::new(json!({ "header": { "annex": "x".repeat(33 << 20) } }));
        Ok(Page::WithFacts(rows, vec![facts; 2], NextPage::Numbered { total: None }))
    }
}

/// The run ended with its first page, and the next one began with the same, for ever.
#[tokio::test]
async fn a_heavy_page_is_left_behind() {
    let batch = sweep(false, Heavy).read(&Position::default(), 10).await.unwrap();
    assert_eq!(batch.next.0["page"], 2);
}
