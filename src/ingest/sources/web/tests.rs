//! Pages that change while they are read.

use std::{
    collections::BTreeSet,
    ops::Range,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
};

use async_trait::async_trait;
use serde_json::json;

use super::{
    client::status_error,
    last_page::LastPageDetector,
    plan::PagingPlan,
    sweep::{NextPage, Page, PageFetcher, PageRef, Sweep},
};
use crate::{Error, Position, Source, load::LoadConfig};
use model::event::System;

/// Two pages of one row each. The first row changes after the first read, within the same second.
struct Changing {
    amounts: [&'static str; 2],
    was_read: AtomicBool,
}

#[async_trait]
impl PageFetcher for Changing {
    async fn page(&self, _: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        let (number, amount) = match page_ref {
            PageRef::Number(1) => (1, self.amounts[usize::from(self.was_read.swap(true, Ordering::Relaxed))]),
            PageRef::Number(2) => (2, "9"),
            _ => return Ok(Page::PastEnd),
        };
        let row = json!({ "no": number, "at": "2017-07-03 09:00:00", "amount": amount });
        Ok(Page::Rows(vec![(number, Ok(row))], NextPage::Numbered { total: None }))
    }
}

pub(super) fn plan() -> PagingPlan {
    PagingPlan {
        system: System::from("toy"),
        object: "PAY".to_owned(),
        key: vec!["no".to_owned()],
        updated: "at".to_owned(),
        kind: None,
        overlap: 0,
        page_size: 1,
        first_page: 1,
        ends_short: false,
        cursor: false,
        shown: String::new(),
        pointer: None,
        start: None,
        query_options: serde_json::Value::Null,
        loads: None,
    }
}

/// Versions with the same timestamp are ordered by when they were read, not by their hashes.
#[tokio::test]
async fn orders_versions_within_one_second_by_read_order() {
    for amounts in [["1", "2"], ["2", "1"]] {
        let mut sweep = Sweep::new(plan(), Changing { amounts, was_read: AtomicBool::new(false) });
        let batch = sweep.read(&Position::default(), 10).await.unwrap();
        let read: Vec<&str> = batch.rows.iter().filter_map(|row| row.data.get("amount")?.as_str()).collect();
        assert_eq!(read, [amounts[0], amounts[1], "9"]);
    }
}

/// Two pages that return the same row with these timestamps.
struct TwoTimestamps([&'static str; 2]);

#[async_trait]
impl PageFetcher for TwoTimestamps {
    async fn page(&self, _: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        let is_first = *page_ref == PageRef::Cursor(None);
        let row = json!({ "no": 1, "at": self.0[usize::from(!is_first)] });
        Ok(Page::Rows(vec![(1, Ok(row))], NextPage::Cursor(is_first.then(|| "2".to_owned()))))
    }
}

/// `Z` and `+08:00` can denote the same instant, so timestamps must not be sorted as strings.
#[tokio::test]
async fn orders_timestamps_by_instant_across_time_zones() {
    for (times, last) in [
        (["2017-07-03T09:00:00.000+08:00", "2017-07-03T01:00:00Z"], 1),
        (["2017-07-03T01:00:00Z", "2017-07-03T09:00:00.000+08:00"], 1),
        (["2017-07-03T01:00:00.0002Z", "2017-07-03T09:00:00.0001+08:00"], 0),
    ] {
        let batch =
            Sweep::new(PagingPlan { cursor: true, ..plan() }, TwoTimestamps(times)).read(&Position::default(), 10).await.unwrap();
        let read: Vec<&str> = batch.rows.iter().filter_map(|row| row.data.get("at")?.as_str()).collect();
        assert_eq!(read, [times[1 - last], times[last]]);
    }
}

/// One row whose value changes and then reverts, all within one second.
struct Flipping(AtomicUsize);

#[async_trait]
impl PageFetcher for Flipping {
    async fn page(&self, _: Option<&str>, _: &PageRef) -> Result<Page, Error> {
        let amount = ["1", "2", "1", "1"][self.0.fetch_add(1, Ordering::Relaxed)];
        let row = json!({ "no": 1, "at": "2017-07-03 09:00:00", "amount": amount });
        Ok(Page::Rows(vec![(1, Ok(row))], NextPage::Cursor(None)))
    }
}

/// The reverted version looks like a duplicate. Without a reread, receivers would keep the second version.
#[tokio::test]
async fn a_reverted_row_requests_one_reread() {
    let mut sweep = Sweep::new(PagingPlan { cursor: true, overlap: 60_000, ..plan() }, Flipping(AtomicUsize::new(0)));
    let mut position = Position::default();
    for expected in [(1, None), (1, None), (0, Some("2017-07-03 08:59:00")), (0, None)] {
        let batch = sweep.read(&position, 10).await.unwrap();
        assert_eq!((batch.rows.len(), batch.reread_from.as_deref()), expected);
        sweep.reread_requested();
        position = batch.next;
    }
}

/// If the database is unavailable when the reread is requested, the next poll must request it again.
#[tokio::test]
async fn repeats_the_reread_request_until_it_is_stored() {
    let mut sweep = Sweep::new(PagingPlan { cursor: true, overlap: 60_000, ..plan() }, Flipping(AtomicUsize::new(0)));
    let mut position = Position::default();
    for is_requested in [false, false, true, true] {
        let batch = sweep.read(&position, 10).await.unwrap();
        assert_eq!(batch.reread_from.is_some(), is_requested);
        position = if is_requested { position } else { batch.next };
    }
}

/// Two pages of one row each. The first row has another value in the fourth and fifth passes, all within one second.
struct Reverting(AtomicUsize);

#[async_trait]
impl PageFetcher for Reverting {
    async fn page(&self, _: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        let (number, is_other) = match page_ref {
            PageRef::Number(1) => (1, matches!(self.0.fetch_add(1, Ordering::Relaxed), 3 | 4)),
            PageRef::Number(2) => (2, false),
            _ => return Ok(Page::PastEnd),
        };
        let row = json!({ "no": number, "at": "2017-07-03 09:00:00", "is_other": is_other });
        Ok(Page::Rows(vec![(number, Ok(row))], NextPage::Numbered { total: None }))
    }
}

/// A poll must remember both versions that it saw, or receivers would keep the second.
#[tokio::test]
async fn a_row_that_changes_between_passes_and_reverts_is_reread() {
    let mut sweep = Sweep::new(PagingPlan { overlap: 60_000, ..plan() }, Reverting(AtomicUsize::new(0)));
    let mut position = Position::default();
    for expected in [(2, false), (1, true), (0, true), (0, false)] {
        let batch = sweep.read(&position, 10).await.unwrap();
        assert_eq!((batch.rows.len(), batch.reread_from.is_some()), expected);
        sweep.reread_requested();
        position = batch.next;
    }
}

/// One page whose row changes on every call. Later pages return 404.
struct AlwaysChanging(AtomicUsize);

#[async_trait]
impl PageFetcher for AlwaysChanging {
    async fn page(&self, _: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        let row = json!({ "no": 1, "at": "2017-07-03 09:00:00", "views": self.0.fetch_add(1, Ordering::Relaxed) });
        Ok(if *page_ref == PageRef::Number(1) {
            Page::Rows(vec![(1, Ok(row))], NextPage::Numbered { total: None })
        } else {
            Page::PastEnd
        })
    }
}

/// If two passes had to match, the position would never advance.
#[tokio::test]
async fn a_single_page_that_always_changes_advances_the_position() {
    let mut sweep = Sweep::new(plan(), AlwaysChanging(AtomicUsize::new(0)));
    let batch = sweep.read(&Position::default(), 10).await.unwrap();
    assert!(!batch.more && batch.next.0["since"].is_string());
}

/// A fake API that maps a page number to its rows and its reported total.
struct Counting(fn(u64) -> (Range<u64>, Option<u64>));

#[async_trait]
impl PageFetcher for Counting {
    async fn page(&self, _: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        let PageRef::Number(page) = page_ref else { return Ok(Page::PastEnd) };
        let (rows, total) = (self.0)(*page);
        let rows = rows.map(|no| (no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00" }))));
        Ok(Page::Rows(rows.collect(), NextPage::Numbered { total }))
    }
}

fn page_range(page: u64, size: u64, total: u64) -> Range<u64> {
    (page - 1) * size..total.min(page * size)
}

#[tokio::test]
async fn warns_if_the_pages_have_fewer_rows_than_the_total() {
    for (name, pages, expected) in [
        ("counts from 0", Counting(|page| (page_range(page + 1, 10, 25), Some(25))), (15, true, true)),
        ("counts from 0, long", Counting(|page| (page_range(page + 1, 10, 255), Some(255))), (245, true, true)),
        ("has other parameters", Counting(|_| (0..4, Some(25))), (4, true, true)),
        ("fails with no rows", Counting(|page| (page_range(page, 10, 10), (page == 1).then_some(25))), (10, true, false)),
        ("caps", Counting(|page| (page_range(page, 4, 78), Some(78))), (78, false, true)),
        (
            "caps, counts once",
            Counting(|page| (page_range(page, 4, 78), Some(if page == 1 { 78 } else { 0 }))),
            (78, false, true),
        ),
        ("moves", Counting(|page| (page_range(page, 10, 20), Some(22))), (20, false, true)),
        ("hides a few", Counting(|page| (page_range(page, 10, 95), Some(99))), (95, false, true)),
    ] {
        let mut sweep = Sweep::new(PagingPlan { page_size: 10, ..plan() }, pages);
        let (mut position, mut rows, mut is_reported, mut moved) = (Position::default(), 0, false, Vec::new());
        while moved.len() < 2 {
            let batch = sweep.read(&position, 1000).await.unwrap();
            assert!(batch.bad.is_empty(), "{name}: a wrong total must not produce a dead letter");
            rows += batch.rows.len();
            is_reported |= batch.is_below_total;
            position = batch.next;
            if !batch.more {
                moved.push(position.0["since"].is_string());
            }
        }
        assert_eq!((rows, is_reported, moved[0]), expected, "{name}");
        assert!(moved[1], "{name}: the position must advance, or a server that caps each query never returns the rest");
    }
}

/// A full page with this total and no cursor.
struct Cursorless(u64);

#[async_trait]
impl PageFetcher for Cursorless {
    async fn page(&self, _: Option<&str>, _: &PageRef) -> Result<Page, Error> {
        let rows = (0..10_u64).map(|no| (no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00" }))));
        Ok(Page::Rows(rows.collect(), NextPage::Last { total: self.0 }))
    }
}

/// If `next` is misspelled or points to a list, only the total reveals that pages are missing.
#[tokio::test]
async fn warns_if_a_first_page_without_a_cursor_is_below_the_total() {
    for (total, is_reported) in [(120, true), (10, false), (0, false)] {
        let loads = LoadConfig::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
        let mut sweep = Sweep::new(PagingPlan { page_size: 10, cursor: true, loads, ..plan() }, Cursorless(total));
        let batch = sweep.read(&Position::default(), 1000).await.unwrap();
        assert_eq!((batch.rows.len(), batch.more, batch.is_below_total), (10, false, is_reported), "{total}");
        assert!(batch.next.0["since"].is_string() && !batch.load.unwrap().has_gaps, "{total} may be an estimate");
        assert!(!sweep.read(&batch.next, 1000).await.unwrap().is_below_total, "{total} may count the whole table");
    }
}

/// Repeats its last page when asked past the end. Each row contains the requested page number.
struct Repeating;

#[async_trait]
impl PageFetcher for Repeating {
    async fn page(&self, _: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        let PageRef::Number(page) = page_ref else { return Ok(Page::PastEnd) };
        let row = |no: u64| (page * 100 + no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00", "page": page })));
        Ok(Page::Rows(page_range((*page).min(3), 10, 23).map(row).collect(), NextPage::Numbered { total: Some(23) }))
    }
}

/// Only the total can end such pages, and the row count need not match it exactly.
#[tokio::test]
async fn repeated_pages_with_new_content_end_after_the_total() {
    let batch = Sweep::new(PagingPlan { page_size: 10, ..plan() }, Repeating).read(&Position::default(), 1000).await.unwrap();
    assert!(!batch.more && batch.next.0["since"].is_string());
}

/// A full load must not delete rows that the total counts but the pages did not return.
#[tokio::test]
async fn a_truncated_list_has_gaps() {
    for (pages, has_gaps) in [
        (Counting(|page| (page_range(page, 10, 20), Some(24))), true),
        (Counting(|page| (page_range(page, 10, 24), Some(24))), false),
    ] {
        let loads = LoadConfig::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
        let mut sweep = Sweep::new(PagingPlan { page_size: 10, loads, ..plan() }, pages);
        let batch = sweep.read(&Position::default(), 1000).await.unwrap();
        assert_eq!((batch.more, batch.load.unwrap().has_gaps), (false, has_gaps));
    }
}

/// A server that sorts only by time may return some rows twice and omit others. A full load must not delete the omitted rows.
#[tokio::test]
async fn reports_duplicates_that_displace_other_rows() {
    for (name, pages, hides) in [
        ("in the last run", Counting(|page| (if page == 2 { 6..16 } else { page_range(page, 10, 35) }, Some(35))), true),
        ("in an earlier run", Counting(|page| (if page == 2 { 6..16 } else { page_range(page, 10, 255) }, Some(255))), true),
        ("fills its last page", Counting(|page| (if page == 3 { 15..25 } else { page_range(page, 10, 25) }, Some(25))), false),
        ("fills it, counts high", Counting(|page| (if page == 3 { 15..25 } else { page_range(page, 10, 25) }, Some(27))), false),
        ("gives one more", Counting(|page| ((page - 1) * 10..(page * 10 + 1).min(255), Some(255))), false),
    ] {
        let loads = LoadConfig::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
        let mut sweep = Sweep::new(PagingPlan { page_size: 10, loads, ..plan() }, pages);
        let mut batch = sweep.read(&Position::default(), 1000).await.unwrap();
        assert_eq!(batch.is_below_total, hides, "{name}");
        while batch.more {
            batch = sweep.read(&batch.next, 1000).await.unwrap();
        }
        assert!(batch.next.0["since"].is_string() && batch.next.0["hides_rows"].is_null(), "{name}");
        assert_eq!(batch.load.unwrap().has_gaps, hides, "{name}");
    }
}

/// The concatenation of two tables that have three rows in common.
struct UnionOfTables;

#[async_trait]
impl PageFetcher for UnionOfTables {
    async fn page(&self, _: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        let PageRef::Number(page) = page_ref else { return Ok(Page::PastEnd) };
        let numbers = page_range(*page, 10, 25).map(|index| {
            if index < 15 {
                index
            } else if index < 18 {
                index - 15
            } else {
                index - 3
            }
        });
        let rows = numbers.map(|no| (no, Ok(json!({ "no": no, "at": format!("2017-07-03 09:00:{no:02}") }))));
        Ok(Page::Rows(rows.collect(), NextPage::Numbered { total: Some(25) }))
    }
}

/// No row is missing here, and reporting gaps would hold every full load.
#[tokio::test]
async fn real_duplicates_do_not_hold_a_full_load() {
    let loads = LoadConfig::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
    let batch =
        Sweep::new(PagingPlan { page_size: 10, loads, ..plan() }, UnionOfTables).read(&Position::default(), 1000).await.unwrap();
    assert_eq!((batch.rows.len(), batch.more, batch.load.unwrap().has_gaps), (22, false, false));
}

/// 44 rows in pages of two, which makes two runs. The calls in `failing` get the response of a gateway.
struct BehindGateway {
    calls: AtomicUsize,
    failing: Range<usize>,
    response: fn(u64) -> Result<Page, Error>,
}

#[async_trait]
impl PageFetcher for BehindGateway {
    async fn page(&self, since: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        match page_ref {
            PageRef::Number(page) if self.failing.contains(&self.calls.fetch_add(1, Ordering::Relaxed)) => (self.response)(*page),
            _ => Counting(|page| (page_range(page, 2, 44), None)).page(since, page_ref).await,
        }
    }
}

/// Checks that one sweep returns all rows, without bad rows or gaps, wherever `failures` consecutive calls fail.
async fn assert_recovers_from(failures: usize, response: fn(u64) -> Result<Page, Error>) {
    for first in 0..50 {
        let pages = BehindGateway { calls: AtomicUsize::new(0), failing: first..first + failures, response };
        let loads = LoadConfig::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
        let mut sweep = Sweep::new(PagingPlan { page_size: 2, loads, ..plan() }, pages);
        let (mut position, mut rows, mut more) = (Position::default(), BTreeSet::new(), true);
        while more {
            let Ok(batch) = sweep.read(&position, 1000).await else { continue };
            assert!(batch.bad.is_empty() && !batch.load.unwrap().has_gaps, "{failures} from call {first}");
            rows.extend(batch.rows.into_iter().map(|row| row.origin));
            (position, more) = (batch.next, batch.more);
        }
        assert_eq!(rows.len(), 44, "{failures} from call {first}");
    }
}

/// Otherwise the later rows would never arrive, and a full load would delete them.
#[tokio::test]
async fn a_gateway_404_does_not_end_paging() {
    for failures in [1, 5] {
        assert_recovers_from(failures, |page| if page == 1 { Err(Error::Refused(status_error(404))) } else { Ok(Page::PastEnd) })
            .await;
    }
}

/// The request never reached the server, so the response says nothing about remaining rows.
#[test]
fn a_proxy_403_does_not_end_paging() {
    let mut end = LastPageDetector::default();
    end.observe(1, (20, 100), None);
    assert_eq!([400, 403].map(|status| end.may_mean_end(&status_error(status))), [true, false]);
}

/// The poll ends, but neither the next poll nor a full load treats it as complete.
#[tokio::test]
async fn a_list_that_ends_before_a_later_run_has_gaps() {
    let response: fn(u64) -> Result<Page, Error> =
        |page| Ok(if page == 1 { Page::Rows(Vec::new(), NextPage::Numbered { total: None }) } else { Page::PastEnd });
    let pages = BehindGateway { calls: AtomicUsize::new(0), failing: 40..usize::MAX, response };
    let loads = LoadConfig::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
    let mut sweep = Sweep::new(PagingPlan { page_size: 2, loads, ..plan() }, pages);
    let first = sweep.read(&Position::default(), 1000).await.unwrap();
    let last = sweep.read(&first.next, 1000).await.unwrap();
    assert_eq!((first.rows.len(), last.more, last.next.0["since"].is_string()), (40, false, false));
    assert!(last.load.unwrap().has_gaps);
}

/// No dead letter remains if the retry reads the page.
#[tokio::test]
async fn retries_a_truncated_response() {
    assert_recovers_from(1, |_| Ok(Page::Unreadable(Vec::new()))).await;
}
