//! Polls a paged web API by last-modified time, for any paging style.
//!
//! Terms: a sweep is one poll over all pages. A run is a group of pages held in memory together. A pass is one read of a run.
//!
//! Pages are unstable. Rows shift and totals change during paging, so a row may appear twice or not at all, and rows of the
//! same second come in any order. A run is therefore read again until a pass shows nothing new. Its rows are sorted by
//! (updated, key) and deduplicated. The next poll starts `overlap` before the newest row, and further back by the duration of
//! a slow sweep.
//!
//! A busy server may respond without rows. Such an end is confirmed by another request before the position moves or a full
//! load deletes. A sweep without any row does neither.
//!
//! With cursors the server keeps the order, so each run is read once. If a cursor expires, the run restarts at the stored
//! change time.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::AtomicBool,
    time::Instant,
};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{last_page::RepeatedRows, plan::PagingPlan};
use crate::{
    BadRow, Batch, Error, Position, Source, login_backoff::Account, row_fingerprints::RowFingerprints, watermark::WatermarkFormat,
};
use errors::{Code, Fault};
use formats::jsonfile::field;
use mapping::{Row, data::RowMetadata};
use model::clock;

mod config_change;
mod emit;
mod fetch_page;
mod pages;
mod pass;

pub use pages::{NextPage, Page, PageFetcher, PageRef, PageRow};

/// The server returns the same page regardless of the page requested.
pub const PAGES_REPEAT: Code = Code::new(2082);
/// The pages have fewer rows than the server's reported total.
pub const BELOW_TOTAL: Code = Code::new(2086);
/// The links to the next page form a loop.
pub const LINK_LOOP: Code = Code::new(2122);
/// A cursor does not advance.
pub const CURSOR_STUCK: Code = Code::new(3472);
/// Cursors expire before their pages can be read.
pub const CURSOR_EXPIRED: Code = Code::new(3473);

/// Maximum number of passes over a run of several pages.
const MAX_PASSES: usize = 4;
/// Maximum number of restarts of a run after its cursor expired.
const MAX_RESTARTS: usize = 3;

/// The stored position of a sweep (one poll over all pages of an API).
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct SweepPosition {
    /// The value of the `since` parameter for this sweep.
    since: Option<String>,
    /// The first page of the run being emitted. With cursor paging, `cursor` is used instead.
    page: Option<u64>,
    cursor: Option<String>,
    /// The last rows of the previous run. If this run has none of them, the list has shifted by more than their shared page.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    edge: Vec<u64>,
    /// The newest change time seen, as a string. `high` is the same in watermark units.
    newest: Option<String>,
    high: Option<i64>,
    /// Whether the last pass over some run still showed new rows, or no rows at all. The next sweep then starts where this
    /// one did.
    unsettled: bool,
    /// Whether this sweep repeats one that ended below its total. It is repeated only once, because a server may cap the rows
    /// per query.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    retried: bool,
    /// Whether this sweep may have missed rows, because repeated rows displaced others or the pages ended with a rejection.
    /// Retrying does not help.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    hides_rows: bool,
    /// When this sweep began, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    began: Option<i64>,
    /// Fingerprints of the options that define the list and of those that define its paging.
    #[serde(skip_serializing_if = "Option::is_none")]
    of: Option<(u64, u64)>,
    /// Whether the options have changed, so that this sweep only seeks the end without emitting rows.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_sought: bool,
    /// The deduplication window of recently emitted rows.
    window: Value,
}

/// The source that polls one paged API from a stored position.
pub struct Sweep<P> {
    plan: PagingPlan,
    pages: P,
    /// The account for login backoff, if every request carries credentials.
    account: Option<Account>,
    /// Whether the server has returned a page of the run being fetched.
    is_logged_in: AtomicBool,
    run: Option<PageRun>,
    fingerprints: RowFingerprints,
    /// Whether the warning about fewer rows than the total has been logged.
    has_warned: AtomicBool,
}

/// A group of pages that were fetched together, with the rows not yet emitted, newest first.
#[derive(Default)]
struct PageRun {
    /// The position just before the remaining `rows`.
    at: SweepPosition,
    rows: Vec<FetchedRow>,
    bad: BTreeMap<u64, BadRow>,
    /// Page after the run; `None` when the run reached the last page.
    next: Option<PageRef>,
    edge: Vec<u64>,
    /// Whether the run ended below the total. Cleared once a batch has reported it.
    is_below_total: bool,
    has_shifted: bool,
}

/// The results of one pass over the pages of a run.
#[derive(Default)]
struct PassResult {
    rows: BTreeMap<(String, u64), FetchedRow>,
    bad: BTreeMap<u64, BadRow>,
    /// The number of pages that had rows or were unreadable.
    pages: u64,
    /// The numbers of the pages that had a list, even an empty one.
    answered: BTreeSet<u64>,
    /// The first page that had null for its list although nothing suggested that the rows had ended.
    unexpected_null: Option<u64>,
    bytes: usize,
    /// Whether a page or row was unreadable, so that the sweep must not advance past it.
    has_unreadable: bool,
    expired: bool,
    /// Whether a page was empty or missing, which may also come from a busy server or its gateway.
    has_blank: bool,
    /// Whether the pages ended on a full page although the total indicates more.
    is_cut: bool,
    /// Whether the pages ended with a rejection, and no total confirms that it came after the last page.
    is_interrupted: bool,
    is_below_total: bool,
    repeats: RepeatedRows,
    /// The total, if repeated rows count twice towards it.
    total: Option<u64>,
    next: Option<PageRef>,
    /// The fingerprints of the last rows of the last page.
    edge: Vec<u64>,
}

struct FetchedRow {
    units: Option<i64>,
    updated: String,
    key: String,
    /// When its page arrived. Of two states of a row with the same timestamp, the one seen last wins.
    seen_at: Instant,
    fingerprint: u64,
    data: Value,
    /// The row's metadata. It is not part of `fingerprint`, because a response's totals and times change while its rows do not.
    metadata: RowMetadata,
}

impl<P: PageFetcher> Sweep<P> {
    pub fn new(plan: PagingPlan, pages: P) -> Self {
        let (is_logged_in, has_warned) = (AtomicBool::new(false), AtomicBool::new(false));
        Self { plan, pages, account: None, is_logged_in, run: None, fingerprints: RowFingerprints::default(), has_warned }
    }

    /// Sets the account whose login backoff delays requests after a failed login. The backoff wraps each group of pages fetched
    /// together, not single pages. A page's rejection may mean the end of the list, and a backoff error would be mistaken for
    /// that.
    pub(crate) fn with_account(self, account: Option<Account>) -> Self {
        Self { account, ..self }
    }

    async fn fetch(&self, state: &SweepPosition) -> Result<PageRun, Error> {
        let (mut state, began) = (state.clone(), state.began.unwrap_or_else(clock::millis));
        for _ in 0..=MAX_RESTARTS {
            if let Some(mut run) = self.read_until_stable(&state).await? {
                run.at.began = Some(began);
                return Ok(run);
            }
            tracing::info!(system = %self.plan.system, object = %self.plan.object, "a cursor expired, restarting the run of pages");
            (state.page, state.cursor) = (None, None);
        }
        let fault = Fault::new(CURSOR_EXPIRED, "the server's cursors expire before their pages can be read");
        Err(Error::Unreachable(
            fault.in_file(&self.plan.shown).hint("reduce the page size, or ask for cursors with a longer lifetime"),
        ))
    }

    /// Reads the group of pages at the position `state` repeatedly, up to a limit, until two reads have the same page count and
    /// no new rows appear. Returns the merged rows, or `None` if the server's cursor has expired.
    async fn read_until_stable(&self, state: &SweepPosition) -> Result<Option<PageRun>, Error> {
        let mut all = self.pass(state).await?;
        // Rows of a single page cannot shift to another. A run that does not start at the first page is never a single page.
        let is_single = |pages: u64| pages <= 1 && state.page.is_none();
        // After a full page, the server may have failed silently.
        let is_sure = (all.rows.len() as u64) < self.plan.page_size && !all.has_blank;
        let is_quiet = self.will_repeat_range(state, &all) && self.missing_pages(state, &all).is_empty();
        let (mut is_joined, mut hidden) = (all.overlaps_previous_run(state), None);
        let mut settled = self.plan.cursor || (is_single(all.pages) && (is_sure || is_quiet));
        for _ in 1..MAX_PASSES {
            if settled || all.expired {
                break;
            }
            let next_pass = self.pass(state).await?;
            let row_count = all.rows.len();
            is_joined = next_pass.overlaps_previous_run(state);
            hidden = next_pass.total.filter(|_| next_pass.repeats.hide_rows(&all.repeats));
            all.rows.extend(next_pass.rows);
            // Compare the page counts too, because a pass that ended early also shows nothing new.
            settled = all.pages == next_pass.pages && (all.rows.len() == row_count || is_single(all.pages));
            all.pages = next_pass.pages;
            all.answered.extend(next_pass.answered);
            all.unexpected_null = next_pass.unexpected_null;
            all.bad.extend(next_pass.bad);
            (all.next, all.expired, all.is_cut) = (next_pass.next, next_pass.expired, next_pass.is_cut);
            (all.is_below_total, all.edge, all.repeats) = (next_pass.is_below_total, next_pass.edge, next_pass.repeats);
            (all.has_unreadable, all.is_interrupted) = (all.has_unreadable || next_pass.has_unreadable, next_pass.is_interrupted);
        }
        if all.expired {
            return Ok(None);
        }
        self.report_missing_pages(state, &mut all);
        let mut rows: Vec<FetchedRow> = all.rows.into_values().collect();
        rows.sort_by(|a, b| b.order().cmp(&a.order()));
        settled &= is_joined;
        if !settled {
            tracing::warn!(system = %self.plan.system, object = %self.plan.object, "the pages keep changing and will be read again");
        }
        let retries = all.is_cut && !state.retried;
        let retried = if all.next.is_none() { retries } else { state.retried };
        // Two passes also agree if the server fails on every page, or the list has shrunk into the previous run. A run may be
        // legitimately empty only after a cursor.
        let is_silent = all.pages == 0 && all.next.is_none() && state.cursor.is_none();
        let unsettled = state.unsettled || !settled || all.has_unreadable || retries || is_silent;
        let hides_rows = state.hides_rows || all.is_interrupted || (hidden.is_some() && all.repeats.are_explained_by_ties());
        let at = SweepPosition { unsettled, retried, hides_rows, ..state.clone() };
        let is_below_total = self.warn_of_total(hidden) || all.is_below_total;
        Ok(Some(PageRun { at, rows, bad: all.bad, next: all.next, edge: all.edge, is_below_total, has_shifted: !settled }))
    }
}

#[async_trait]
impl<P: PageFetcher> Source for Sweep<P> {
    /// Returns up to `max` rows of the first page as a preview, without fetching further pages.
    async fn preview(&mut self, max: usize) -> Result<Batch, Error> {
        let (state, mut pass) = (SweepPosition::default(), PassResult::default());
        let first = self.first_page_of(&state);
        match self.pages.page(self.plan.start.as_deref(), &first).await? {
            Page::Rows(rows, _) => self.collect_rows(&mut pass, &first, rows, &[]),
            Page::WithMetadata(rows, metadata, _) => self.collect_rows(&mut pass, &first, rows, &metadata),
            Page::Unreadable(faults) => self.report_unreadable_page(&mut pass, &first, faults),
            Page::PastEnd | Page::Expired => {}
        }
        let rows = pass.rows.into_values().collect();
        Ok(self.emit(&mut PageRun { at: state, rows, bad: pass.bad, ..PageRun::default() }, max.max(1)))
    }

    fn reread_requested(&mut self) {
        self.fingerprints.pending_reread = None;
    }

    fn since(&self, since: &str, poll_position: &Position) -> Option<Position> {
        let poll_position: SweepPosition = serde_json::from_value(poll_position.0.clone()).unwrap_or_default();
        let like = poll_position.newest.or_else(|| self.plan.start.clone()).unwrap_or_default();
        let state = SweepPosition {
            since: Some(self.plan.kind_of(&like).format_units(WatermarkFormat::Timestamp.parse_units(since)?, &like)?),
            ..SweepPosition::default()
        };
        serde_json::to_value(&state).ok().map(Position)
    }

    fn watermark_of(&self, row: &Row) -> Option<i64> {
        self.plan.units(&pass::scalar(field(&row.data, &self.plan.updated))?)
    }

    fn reached(&self, poll_position: &Position) -> Option<i64> {
        let since = poll_position.0.get("since")?.as_str()?;
        self.plan.kind_of(since).parse_units(since)
    }

    async fn read(&mut self, position: &Position, max: usize) -> Result<Batch, Error> {
        let state = self.decode_position(position);
        let mut run = match self.run.take().filter(|run| run.at == state && !run.rows.is_empty()) {
            Some(run) => run,
            None => {
                self.fingerprints.start_page();
                self.log_in_and_fetch(&state).await?
            }
        };
        let batch = self.emit(&mut run, max.max(1));
        self.run = Some(run);
        Ok(batch)
    }
}

#[cfg(test)]
mod failing;
#[cfg(test)]
mod tests;
