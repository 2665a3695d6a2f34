//! Tests of empty responses, which may mean the end of the pages or a failure with a success status.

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
    load::LoadConfig,
    web::{plan::PagingPlan, tests::plan},
};
use errors::Fault;

/// A fake API with two rows per page. The calls in `failing` return no rows.
struct Busy {
    rows: u64,
    calls: AtomicUsize,
    failing: Range<usize>,
    /// Whether a failing call returns status 204 instead of `null` for the rows.
    no_content: bool,
}

#[async_trait]
impl PageFetcher for Busy {
    async fn page(&self, _: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        let fails = self.failing.contains(&self.calls.fetch_add(1, Ordering::Relaxed));
        if fails && self.no_content {
            return Ok(Page::PastEnd);
        }
        let page: u64 = match page_ref {
            PageRef::Number(page) => *page,
            PageRef::Cursor(cursor) => cursor.as_deref().map_or(1, |cursor| cursor.parse().unwrap()),
        };
        let numbers = ((page - 1) * 2..self.rows.min(page * 2)).filter(|_| !fails);
        let rows: Vec<_> = numbers.map(|no| (no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00" })))).collect();
        let next = match page_ref {
            PageRef::Number(_) => NextPage::Numbered { total: None },
            PageRef::Cursor(_) => NextPage::Cursor((rows.len() == 2).then(|| (page + 1).to_string())),
        };
        Ok(Page::Rows(rows, next))
    }
}

fn busy(rows: u64, failing: Range<usize>, no_content: bool) -> Busy {
    Busy { rows, calls: AtomicUsize::new(0), failing, no_content }
}

fn sweep<P: PageFetcher>(cursor: bool, pages: P) -> Sweep<P> {
    let loads = LoadConfig::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
    Sweep::new(PagingPlan { page_size: 2, cursor, loads, ..plan() }, pages)
}

/// Runs one poll. Returns the row count and whether the poll is complete. After a complete poll, a full load deletes missing rows
/// and the position advances.
async fn poll<P: PageFetcher>(sweep: &mut Sweep<P>, position: &mut Position) -> (u64, bool) {
    let mut rows = BTreeSet::new();
    loop {
        let batch = sweep.read(position, 1000).await.unwrap();
        rows.extend(batch.rows.into_iter().map(|row| row.origin));
        *position = batch.next;
        if !batch.more {
            let is_complete = !batch.load.unwrap().has_gaps;
            assert!(batch.bad.is_empty() && position.0["since"].is_string() == is_complete);
            return (rows.len() as u64, is_complete);
        }
    }
}

/// Checks that a single empty response loses no rows, and that a poll with repeated empty responses is not treated as complete.
async fn assert_failures_do_not_end_paging(cursor: bool) {
    // Lists of 38 and 40 rows end at a run boundary.
    for (rows, no_content) in [(1, true), (3, false), (38, false), (40, false), (43, false), (43, true)] {
        for first in [0, 1, 2, 5, 18, 19, 20, 21, 25, 39, 40, 41, 42, 43, 99] {
            let read = poll(&mut sweep(cursor, busy(rows, first..first + 1, no_content)), &mut Position::default()).await;
            assert_eq!(read, (rows, true), "call {first}, {no_content}");
            for end in [first + 4, usize::MAX] {
                let (read, is_complete) =
                    poll(&mut sweep(cursor, busy(rows, first..end, no_content)), &mut Position::default()).await;
                assert!(read == rows || !is_complete, "{read} of {rows}, calls {first} to {end}, {no_content}");
            }
        }
    }
}

#[tokio::test]
async fn empty_responses_do_not_end_numbered_paging() {
    assert_failures_do_not_end_paging(false).await;
}

/// Cursor paging has no second pass that could correct the mistake.
#[tokio::test]
async fn empty_responses_do_not_end_cursor_paging() {
    assert_failures_do_not_end_paging(true).await;
}

/// Serves two rows and an empty page, after which the cursor has expired.
struct ExpiringCursor(AtomicUsize);

#[async_trait]
impl PageFetcher for ExpiringCursor {
    async fn page(&self, since: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        if *page_ref != PageRef::Cursor(None) && self.0.fetch_add(1, Ordering::Relaxed) > 0 {
            return Ok(Page::Expired);
        }
        busy(2, 0..0, false).page(since, page_ref).await
    }
}

#[tokio::test]
async fn a_cursor_that_expires_after_the_last_page_ends_the_poll() {
    assert_eq!(poll(&mut sweep(true, ExpiringCursor(AtomicUsize::new(0))), &mut Position::default()).await, (2, true));
}

/// The position must not advance to the newest row of an interrupted poll.
#[tokio::test]
async fn an_empty_poll_does_not_advance_the_position() {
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

/// Otherwise later polls would start from the hub's clock, and miss the rows of a server whose clock is behind.
#[tokio::test]
async fn a_far_future_row_does_not_advance_the_position() {
    let (mut sweep, mut position) =
        (sweep(true, Stamped(vec!["2017-07-03 09:00:00", "2972-07-03 09:00:00"])), Position::default());
    assert_eq!(poll(&mut sweep, &mut position).await, (2, true));
    assert_eq!(position.0["since"], "2017-07-03 09:00:00");
    // A position of format 1 may have this value.
    position.0["high"] = json!(i64::MAX / 2);
    sweep.pages.0 = vec!["2017-07-03 09:30:00"];
    assert_eq!(poll(&mut sweep, &mut position).await, (1, true));
    assert_eq!(position.0["since"], "2017-07-03 09:30:00");
}

/// Runs one poll and returns its number of API calls.
async fn calls(sweep: &mut Sweep<Busy>, position: &mut Position) -> usize {
    *position = sweep.read(position, 1000).await.unwrap().next;
    sweep.pages.calls.swap(0, Ordering::Relaxed)
}

/// A quiet source needs no second request to confirm the end, because the next poll covers the same range.
#[tokio::test]
async fn confirms_the_end_only_when_the_position_advances() {
    // Expected calls for a poll without changes, a poll without rows, and a poll that advances the position if there are rows.
    for (cursor, rows, expected) in [(false, 0, [2, 2, 2]), (false, 1, [3, 2, 6]), (true, 0, [1, 1, 1]), (true, 2, [2, 1, 4])] {
        let (mut sweep, mut position) = (sweep(cursor, busy(rows, 0..0, false)), Position::default());
        // The second poll catches up if the first was slow.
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

/// In `wrapped` style, Axis adds a type attribute to each field of a `List`.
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

/// 60 rows sorted by modification time, two per page. The given number of leading rows have changed and moved to the end.
struct Moving(u64);

#[async_trait]
impl PageFetcher for Moving {
    async fn page(&self, _: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        let PageRef::Number(page) = page_ref else { return Ok(Page::PastEnd) };
        let row = |at: u64| {
            let time = if at + self.0 < 60 { "2017-07-03 09:00:00" } else { "2017-07-04 09:00:00" };
            (at, Ok(json!({ "no": (at + self.0) % 60, "at": time, "line": at })))
        };
        Ok(Page::Rows(((page - 1) * 2..(page * 2).min(60)).map(row).collect(), NextPage::Numbered { total: None }))
    }
}

/// Rows can shift into pages that were already read. Later polls would miss them, and a full load would delete them.
#[tokio::test]
async fn repeats_the_sweep_if_rows_shift_by_more_than_a_page() {
    for (changed, is_complete) in [(0, true), (1, true), (3, false)] {
        let first = sweep(false, Moving(0)).read(&Position::default(), 1000).await.unwrap();
        assert_eq!((first.rows.len(), first.more), (40, true));
        let (mut restarted, mut position) = (sweep(false, Moving(changed)), first.next);
        assert_eq!(poll(&mut restarted, &mut position).await.1, is_complete, "{changed}");
        assert!(poll(&mut restarted, &mut position).await.1, "{changed}");
    }
}

/// Serves `rows` rows, `length` per page. A page that starts past the end fails, like Java's `subList`.
struct Strict {
    rows: u64,
    length: u64,
    total: u64,
}

#[async_trait]
impl PageFetcher for Strict {
    async fn page(&self, _: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        let PageRef::Number(page) = page_ref else { return Ok(Page::PastEnd) };
        let first = (page - 1) * self.length;
        if first > self.rows {
            return Err(Error::Unreachable(Fault::new(UNREACHABLE, "the server failed")));
        }
        let row = |no: u64| (no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00" })));
        let rows = (first..self.rows.min(first + self.length)).map(row).collect();
        Ok(Page::Rows(rows, NextPage::Numbered { total: Some(self.total) }))
    }
}

#[tokio::test]
async fn a_short_page_ends_paging_if_configured() {
    // The last server caps its page size, which its total reveals.
    for (rows, length, total) in [(1, 2, 0), (4, 2, 0), (5, 2, 0), (5, 2, 5), (43, 2, 0), (3, 1, 3)] {
        let mut sweep = sweep(false, Strict { rows, length, total });
        if rows == 5 {
            assert!(sweep.read(&Position::default(), 1000).await.is_err(), "a failure must not count as the end");
        }
        sweep.plan.ends_short = true;
        assert_eq!(poll(&mut sweep, &mut Position::default()).await, (rows, true), "{length} {total}");
    }
}

/// One page of two rows, each with its own header.
struct WithHeaders;

#[async_trait]
impl PageFetcher for WithHeaders {
    async fn page(&self, _: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        if *page_ref != PageRef::Number(1) {
            return Ok(Page::PastEnd);
        }
        let rows = (1..=2_u64).map(|no| (no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00" })))).collect();
        let metadata = (1..=2_u64).map(|no| std::sync::Arc::new(json!({ "header": { "of": no } }))).collect();
        Ok(Page::WithMetadata(rows, metadata, NextPage::Numbered { total: None }))
    }
}

/// `%header` must be available in real polls as well as in samples.
#[tokio::test]
async fn rows_keep_the_metadata_of_their_page() {
    let polled = sweep(false, WithHeaders).read(&Position::default(), 10).await.unwrap();
    let previewed = sweep(false, WithHeaders).preview(10).await.unwrap();
    for batch in [polled, previewed] {
        assert_eq!(batch.rows.len(), 2);
        assert!(batch.rows.iter().all(|row| row.meta["header"]["of"] == row.data["no"]));
    }
}

/// Endless pages, each larger than the byte limit of a run.
struct Oversized;

#[async_trait]
impl PageFetcher for Oversized {
    async fn page(&self, _: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        let page = if let PageRef::Number(page) = page_ref { *page } else { 0 };
        let rows = (page * 2..page * 2 + 2).map(|no| (no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00" })))).collect();
        let metadata = std::sync::Arc::new(json!({ "header": { "annex": "x".repeat(33 << 20) } }));
        Ok(Page::WithMetadata(rows, vec![metadata; 2], NextPage::Numbered { total: None }))
    }
}

/// A run that ended at its first page would repeat that page forever.
#[tokio::test]
async fn advances_past_an_oversized_page() {
    let batch = sweep(false, Oversized).read(&Position::default(), 10).await.unwrap();
    assert_eq!(batch.next.0["page"], 2);
}
