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
use crate::{Error, Position, Source, load::Loads};
use model::event::System;

/// Two pages of one row each; the first row changes after it was read once, within the same second.
struct Changing {
    amounts: [&'static str; 2],
    was_read: AtomicBool,
}

#[async_trait]
impl PageFetcher for Changing {
    async fn page(&self, _: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
        let (number, amount) = match mark {
            PageRef::Number(1) => (1, self.amounts[usize::from(self.was_read.swap(true, Ordering::Relaxed))]),
            PageRef::Number(2) => (2, "9"),
            _ => return Ok(Page::Beyond),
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
        asks: serde_json::Value::Null,
        loads: None,
    }
}

/// The two were sorted by their hashes, and every other time the older one was the last word.
#[tokio::test]
async fn of_two_states_of_one_second_the_later_comes_last() {
    for amounts in [["1", "2"], ["2", "1"]] {
        let mut sweep = Sweep::new(plan(), Changing { amounts, was_read: AtomicBool::new(false) });
        let batch = sweep.read(&Position::default(), 10).await.unwrap();
        let read: Vec<&str> = batch.rows.iter().filter_map(|row| row.data.get("amount")?.as_str()).collect();
        assert_eq!(read, [amounts[0], amounts[1], "9"]);
    }
}

/// Pages of one row: the same one, with these times.
struct Spelt([&'static str; 2]);

#[async_trait]
impl PageFetcher for Spelt {
    async fn page(&self, _: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
        let is_first = *mark == PageRef::Cursor(None);
        let row = json!({ "no": 1, "at": self.0[usize::from(!is_first)] });
        Ok(Page::Rows(vec![(1, Ok(row))], NextPage::Cursor(is_first.then(|| "2".to_owned()))))
    }
}

/// They were sorted by their text, so the state with `+08:00` held although that with `Z` came after it.
#[tokio::test]
async fn of_two_spellings_of_one_moment_the_later_comes_last() {
    for (times, last) in [
        (["2017-07-03T09:00:00.000+08:00", "2017-07-03T01:00:00Z"], 1),
        (["2017-07-03T01:00:00Z", "2017-07-03T09:00:00.000+08:00"], 1),
        (["2017-07-03T01:00:00.0002Z", "2017-07-03T09:00:00.0001+08:00"], 0),
    ] {
        let batch = Sweep::new(PagingPlan { cursor: true, ..plan() }, Spelt(times)).read(&Position::default(), 10).await.unwrap();
        let read: Vec<&str> = batch.rows.iter().filter_map(|row| row.data.get("at")?.as_str()).collect();
        assert_eq!(read, [times[1 - last], times[last]]);
    }
}

/// One row that says something else at each call, all within one second.
struct Flipping(AtomicUsize);

#[async_trait]
impl PageFetcher for Flipping {
    async fn page(&self, _: Option<&str>, _: &PageRef) -> Result<Page, Error> {
        let amount = ["1", "2", "1", "1"][self.0.fetch_add(1, Ordering::Relaxed)];
        let row = json!({ "no": 1, "at": "2017-07-03 09:00:00", "amount": amount });
        Ok(Page::Rows(vec![(1, Ok(row))], NextPage::Cursor(None)))
    }
}

/// The third state was taken for a repeat, and receivers kept the second.
#[tokio::test]
async fn a_row_that_goes_back_is_asked_for_once() {
    let mut sweep = Sweep::new(PagingPlan { cursor: true, overlap: 60_000, ..plan() }, Flipping(AtomicUsize::new(0)));
    let mut position = Position::default();
    for expected in [(1, None), (1, None), (0, Some("2017-07-03 08:59:00")), (0, None)] {
        let batch = sweep.read(&position, 10).await.unwrap();
        assert_eq!((batch.rows.len(), batch.again.as_deref()), expected);
        sweep.ordered();
        position = batch.next;
    }
}

/// The store was away when the reading was to be ordered, and the next poll saw no change.
#[tokio::test]
async fn a_row_that_goes_back_is_asked_for_until_that_is_stored() {
    let mut sweep = Sweep::new(PagingPlan { cursor: true, overlap: 60_000, ..plan() }, Flipping(AtomicUsize::new(0)));
    let mut position = Position::default();
    for is_asked in [false, false, true, true] {
        let batch = sweep.read(&position, 10).await.unwrap();
        assert_eq!(batch.again.is_some(), is_asked);
        position = if is_asked { position } else { batch.next };
    }
}

/// Two pages of one row each; the first row says something else in the fourth and fifth pass, all within one second.
struct Returning(AtomicUsize);

#[async_trait]
impl PageFetcher for Returning {
    async fn page(&self, _: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
        let (number, is_other) = match mark {
            PageRef::Number(1) => (1, matches!(self.0.fetch_add(1, Ordering::Relaxed), 3 | 4)),
            PageRef::Number(2) => (2, false),
            _ => return Ok(Page::Beyond),
        };
        let row = json!({ "no": number, "at": "2017-07-03 09:00:00", "is_other": is_other });
        Ok(Page::Rows(vec![(number, Ok(row))], NextPage::Numbered { total: None }))
    }
}

/// Of the two states that one poll saw only the first was remembered, and receivers kept the second.
#[tokio::test]
async fn a_row_that_changed_between_two_passes_and_goes_back_is_asked_for() {
    let mut sweep = Sweep::new(PagingPlan { overlap: 60_000, ..plan() }, Returning(AtomicUsize::new(0)));
    let mut position = Position::default();
    for expected in [(2, false), (1, true), (0, true), (0, false)] {
        let batch = sweep.read(&position, 10).await.unwrap();
        assert_eq!((batch.rows.len(), batch.again.is_some()), expected);
        sweep.ordered();
        position = batch.next;
    }
}

/// One page whose row says something else at each call, and 404 behind it.
struct Busy(AtomicUsize);

#[async_trait]
impl PageFetcher for Busy {
    async fn page(&self, _: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
        let row = json!({ "no": 1, "at": "2017-07-03 09:00:00", "views": self.0.fetch_add(1, Ordering::Relaxed) });
        Ok(if *mark == PageRef::Number(1) {
            Page::Rows(vec![(1, Ok(row))], NextPage::Numbered { total: None })
        } else {
            Page::Beyond
        })
    }
}

/// If it had to be the same in two passes, each poll would begin where the one before did.
#[tokio::test]
async fn a_single_page_that_always_changes_moves_on() {
    let mut sweep = Sweep::new(plan(), Busy(AtomicUsize::new(0)));
    let batch = sweep.read(&Position::default(), 10).await.unwrap();
    assert!(!batch.more && batch.next.0["since"].is_string());
}

/// Pages by their number: the rows of each and the total that it tells.
struct Counting(fn(u64) -> (Range<u64>, Option<u64>));

#[async_trait]
impl PageFetcher for Counting {
    async fn page(&self, _: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
        let PageRef::Number(page) = mark else { return Ok(Page::Beyond) };
        let (rows, total) = (self.0)(*page);
        let rows = rows.map(|no| (no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00" }))));
        Ok(Page::Rows(rows.collect(), NextPage::Numbered { total }))
    }
}

fn part(page: u64, size: u64, all: u64) -> Range<u64> {
    (page - 1) * size..all.min(page * size)
}

/// The total only ever made the hub ask on: 10 of 25 rows came without a word, and the next poll began behind them.
#[tokio::test]
async fn pages_are_held_against_their_total() {
    for (name, pages, expected) in [
        ("counts from 0", Counting(|page| (part(page + 1, 10, 25), Some(25))), (15, true, true)),
        ("counts from 0, long", Counting(|page| (part(page + 1, 10, 255), Some(255))), (245, true, true)),
        ("has other parameters", Counting(|_| (0..4, Some(25))), (4, true, true)),
        ("fails with no rows", Counting(|page| (part(page, 10, 10), (page == 1).then_some(25))), (10, true, false)),
        ("caps", Counting(|page| (part(page, 4, 78), Some(78))), (78, false, true)),
        ("caps, counts once", Counting(|page| (part(page, 4, 78), Some(if page == 1 { 78 } else { 0 }))), (78, false, true)),
        ("moves", Counting(|page| (part(page, 10, 20), Some(22))), (20, false, true)),
        ("hides a few", Counting(|page| (part(page, 10, 95), Some(99))), (95, false, true)),
    ] {
        let mut sweep = Sweep::new(PagingPlan { page_size: 10, ..plan() }, pages);
        let (mut position, mut rows, mut is_told, mut moved) = (Position::default(), 0, false, Vec::new());
        while moved.len() < 2 {
            let batch = sweep.read(&position, 1000).await.unwrap();
            assert!(batch.bad.is_empty(), "{name}: good servers count otherwise too");
            rows += batch.rows.len();
            is_told |= batch.is_below_total;
            position = batch.next;
            if !batch.more {
                moved.push(position.0["since"].is_string());
            }
        }
        assert_eq!((rows, is_told, moved[0]), expected, "{name}");
        assert!(moved[1], "{name}: a server with a limit for one question would never give the rest");
    }
}

/// A whole page without a cursor, and this total.
struct Cursorless(u64);

#[async_trait]
impl PageFetcher for Cursorless {
    async fn page(&self, _: Option<&str>, _: &PageRef) -> Result<Page, Error> {
        let rows = (0..10_u64).map(|no| (no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00" }))));
        Ok(Page::Rows(rows.collect(), NextPage::Last { total: self.0 }))
    }
}

/// Where `next` was misspelt or named a list, one page came without a word, whatever the total said.
#[tokio::test]
async fn a_first_page_without_a_cursor_is_held_against_its_total() {
    for (total, is_told) in [(120, true), (10, false), (0, false)] {
        let loads = Loads::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
        let mut sweep = Sweep::new(PagingPlan { page_size: 10, cursor: true, loads, ..plan() }, Cursorless(total));
        let batch = sweep.read(&Position::default(), 1000).await.unwrap();
        assert_eq!((batch.rows.len(), batch.more, batch.is_below_total), (10, false, is_told), "{total}");
        assert!(batch.next.0["since"].is_string() && !batch.load.unwrap().has_gaps, "{total} may be an estimate");
        assert!(!sweep.read(&batch.next, 1000).await.unwrap().is_below_total, "{total} may count the whole table");
    }
}

/// Beyond its last page it gives that one again, with the number of the page in each row.
struct Repeating;

#[async_trait]
impl PageFetcher for Repeating {
    async fn page(&self, _: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
        let PageRef::Number(page) = mark else { return Ok(Page::Beyond) };
        let row = |no: u64| (page * 100 + no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00", "page": page })));
        Ok(Page::Rows(part((*page).min(3), 10, 23).map(row).collect(), NextPage::Numbered { total: Some(23) }))
    }
}

/// Nothing else ends them, and their rows need not add up to it exactly.
#[tokio::test]
async fn pages_that_repeat_with_other_content_end_behind_their_total() {
    let batch = Sweep::new(PagingPlan { page_size: 10, ..plan() }, Repeating).read(&Position::default(), 1000).await.unwrap();
    assert!(!batch.more && batch.next.0["since"].is_string());
}

/// What lay behind the last page was deleted, although the total counted it.
#[tokio::test]
async fn a_list_that_breaks_off_has_gaps() {
    for (pages, has_gaps) in
        [(Counting(|page| (part(page, 10, 20), Some(24))), true), (Counting(|page| (part(page, 10, 24), Some(24))), false)]
    {
        let loads = Loads::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
        let mut sweep = Sweep::new(PagingPlan { page_size: 10, loads, ..plan() }, pages);
        let batch = sweep.read(&Position::default(), 1000).await.unwrap();
        assert_eq!((batch.more, batch.load.unwrap().has_gaps), (false, has_gaps));
    }
}

/// A server that sorts by the time alone gave some rows twice and others never: nothing told of it, and a full load deleted them.
#[tokio::test]
async fn rows_that_come_twice_in_the_place_of_others_are_told() {
    for (name, pages, hides) in [
        ("in the last run", Counting(|page| (if page == 2 { 6..16 } else { part(page, 10, 35) }, Some(35))), true),
        ("in an earlier run", Counting(|page| (if page == 2 { 6..16 } else { part(page, 10, 255) }, Some(255))), true),
        ("fills its last page", Counting(|page| (if page == 3 { 15..25 } else { part(page, 10, 25) }, Some(25))), false),
        ("fills it, counts high", Counting(|page| (if page == 3 { 15..25 } else { part(page, 10, 25) }, Some(27))), false),
        ("gives one more", Counting(|page| ((page - 1) * 10..(page * 10 + 1).min(255), Some(255))), false),
    ] {
        let loads = Loads::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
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

/// Two tables, one behind the other: three rows are in both.
struct United;

#[async_trait]
impl PageFetcher for United {
    async fn page(&self, _: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
        let PageRef::Number(page) = mark else { return Ok(Page::Beyond) };
        let numbers = part(*page, 10, 25).map(|place| {
            if place < 15 {
                place
            } else if place < 18 {
                place - 15
            } else {
                place - 3
            }
        });
        let rows = numbers.map(|no| (no, Ok(json!({ "no": no, "at": format!("2017-07-03 09:00:{no:02}") }))));
        Ok(Page::Rows(rows.collect(), NextPage::Numbered { total: Some(25) }))
    }
}

/// Nothing is hidden, and every full load would be held.
#[tokio::test]
async fn rows_that_the_list_has_twice_hold_no_load() {
    let loads = Loads::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
    let batch = Sweep::new(PagingPlan { page_size: 10, loads, ..plan() }, United).read(&Position::default(), 1000).await.unwrap();
    assert_eq!((batch.rows.len(), batch.more, batch.load.unwrap().has_gaps), (22, false, false));
}

/// 44 rows in pages of two, which are two runs; some of the calls have the answer of a gateway.
struct Behind {
    calls: AtomicUsize,
    failing: Range<usize>,
    answer: fn(u64) -> Result<Page, Error>,
}

#[async_trait]
impl PageFetcher for Behind {
    async fn page(&self, since: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
        match mark {
            PageRef::Number(page) if self.failing.contains(&self.calls.fetch_add(1, Ordering::Relaxed)) => (self.answer)(*page),
            _ => Counting(|page| (part(page, 2, 44), None)).page(since, mark).await,
        }
    }
}

/// Wherever so many calls in a row fail, one sweep has all rows, refuses nothing and holds no load.
async fn nothing_is_left_of(failures: usize, answer: fn(u64) -> Result<Page, Error>) {
    for first in 0..50 {
        let pages = Behind { calls: AtomicUsize::new(0), failing: first..first + failures, answer };
        let loads = Loads::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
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

/// It was taken for the end: the rows behind it never came, and a full load deleted them.
#[tokio::test]
async fn a_404_of_a_gateway_is_not_the_end_of_the_pages() {
    for failures in [1, 5] {
        nothing_is_left_of(failures, |page| if page == 1 { Err(Error::Refused(status_error(404))) } else { Ok(Page::Beyond) })
            .await;
    }
}

/// The server was never asked, so it has not said that there are no more rows.
#[test]
fn a_proxy_that_bars_the_way_is_not_the_end_of_the_pages() {
    let mut end = LastPageDetector::default();
    end.observe(1, (20, 100), None);
    assert_eq!([400, 403].map(|status| end.may_mean_end(&status_error(status))), [true, false]);
}

/// The poll ends, and neither the next one nor a full load takes its rows for all.
#[tokio::test]
async fn a_list_that_ends_before_a_later_run_has_gaps() {
    let answer: fn(u64) -> Result<Page, Error> =
        |page| Ok(if page == 1 { Page::Rows(Vec::new(), NextPage::Numbered { total: None }) } else { Page::Beyond });
    let pages = Behind { calls: AtomicUsize::new(0), failing: 40..usize::MAX, answer };
    let loads = Loads::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
    let mut sweep = Sweep::new(PagingPlan { page_size: 2, loads, ..plan() }, pages);
    let first = sweep.read(&Position::default(), 1000).await.unwrap();
    let last = sweep.read(&first.next, 1000).await.unwrap();
    assert_eq!((first.rows.len(), last.more, last.next.0["since"].is_string()), (40, false, false));
    assert!(last.load.unwrap().has_gaps);
}

/// It stayed as a dead letter, although the next pass had read the page.
#[tokio::test]
async fn one_answer_that_broke_off_is_asked_for_again() {
    nothing_is_left_of(1, |_| Ok(Page::Spoiled(Vec::new()))).await;
}
