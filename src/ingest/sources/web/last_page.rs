//! Heuristics for detecting the end of numbered pages ([`LastPageDetector`]), and rows that repeat across pages.

use std::collections::{BTreeMap, BTreeSet};

use super::client::is_auth_failure;
use errors::Fault;

/// The tolerated error in a reported total, in rows. Totals change during paging.
const TOTAL_TOLERANCE: u64 = 2;

/// Returns whether `read`, the number of rows read so far, has reached the `total` that the server reported. Returns `false`
/// without a total, or if it is below `rows`, the current page's row count. Some servers count only on the first page and
/// report 0 afterwards.
pub fn is_reached(total: Option<u64>, read: u64, rows: u64) -> bool {
    total.is_some_and(|total| (rows..=read).contains(&total))
}

/// Tracks rows that appear on several pages of one pass.
///
/// A database that sorts by time alone orders equal timestamps differently for each page. Some rows then appear twice, and as
/// many are never returned.
#[derive(Default)]
pub struct RepeatedRows {
    /// The page and the run of equal timestamps in which each row was last seen.
    last_seen: BTreeMap<u64, (u64, u64)>,
    /// The number of the current run of consecutive rows with equal timestamps. `time` is its timestamp.
    run: u64,
    time: String,
    rows: BTreeSet<u64>,
    /// The number of rows that repeated within one run of equal timestamps.
    tied: u64,
    /// Whether a single page had a row twice, which shows that the list itself has duplicates.
    has_duplicates: bool,
}

impl RepeatedRows {
    /// Notes that the row with the fingerprint `row` and the change time `time` appeared on `page`, and counts it as repeated
    /// if it was seen before.
    pub fn observe(&mut self, row: u64, time: &str, page: u64) {
        if self.time != time {
            self.run += 1;
            time.clone_into(&mut self.time);
        }
        let Some((previous_page, run)) = self.last_seen.insert(row, (page, self.run)) else { return };
        self.has_duplicates |= previous_page == page;
        self.tied += u64::from(run == self.run);
        self.rows.insert(row);
    }

    /// Returns whether the server's paging probably hides some rows by returning others on several pages. The sign is that the
    /// same rows, more than two, also repeated in `before`, the previous read. A list that merely shifts repeats different rows
    /// each time. Returns `false` if a single page contained duplicates.
    pub fn hide_rows(&self, before: &Self) -> bool {
        !self.has_duplicates && self.rows.len() as u64 > TOTAL_TOLERANCE && self.rows == before.rows
    }

    /// Returns whether more than two rows repeated within a stretch of equal timestamps. That suggests a server that sorts by
    /// time alone and orders ties differently for each page. Repeats with other timestamps between them are not counted,
    /// because they may be real duplicates.
    pub fn are_explained_by_ties(&self) -> bool {
        self.tied > TOTAL_TOLERANCE
    }
}

/// Statistics on the pages of one pass, used to decide whether the last page has been reached.
#[derive(Default)]
pub struct LastPageDetector {
    /// Whether the previous page had fewer rows than requested. `empty` means that it had none.
    pub short: bool,
    pub empty: bool,
    rows: BTreeSet<u64>,
    /// The row count of the longest page. If the server caps its pages, all of them are short.
    longest: u64,
    /// Whether the previous page was as long as the longest earlier one.
    as_long: bool,
    /// Whether the total indicates more rows.
    unread: bool,
    /// Whether the last non-empty page was full and the total indicates more rows after it.
    is_cut_short: bool,
    /// Whether two pages had the longest length, which is then taken as the server's page size.
    has_length: bool,
    /// The number of the first page of this pass. `given` counts the rows since.
    first: Option<u64>,
    given: u64,
    /// The total from the last non-empty page. An empty page may be a failure with a wrong total.
    total: Option<u64>,
    /// Whether the previous page linked to a next one.
    pub has_link: bool,
    /// The number of consecutive pages with a link and no new rows.
    pub stalled: u64,
    /// Whether the previous page looked like the last one.
    looks_last: bool,
}

impl LastPageDetector {
    /// Updates the statistics with page `number` (1-based), which returned `rows` of the `requested` rows. `total` is the row
    /// count that the server reported, if any.
    pub fn observe(&mut self, number: u64, (rows, requested): (u64, u64), total: Option<u64>) {
        (self.short, self.empty, self.as_long) = (rows < requested, rows == 0, rows > 0 && rows == self.longest);
        self.longest = self.longest.max(rows);
        self.unread = rows > 0 && total.is_some_and(|total| number.saturating_mul(self.longest) < total);
        self.has_length |= self.as_long;
        self.first = self.first.or(Some(number));
        self.given += rows;
        self.total = if rows > 0 { total } else { self.total.or(total) };
        if rows > 0 {
            let counted = number.saturating_mul(self.longest).saturating_add(TOTAL_TOLERANCE);
            self.is_cut_short = (!self.short || self.as_long) && total.is_some_and(|total| counted < total);
        }
        self.has_link = false;
        self.looks_last = self.empty || self.is_total_reached() || (self.short && !self.is_in_doubt());
    }

    /// Updates the statistics with a page of cursor paging, which returned `rows` of the `requested` rows.
    pub fn observe_cursor_page(&mut self, rows: u64, requested: u64) {
        self.looks_last = rows == 0 || (rows < requested && rows != self.longest);
        self.longest = self.longest.max(rows);
    }

    /// Returns whether a response with null instead of a row list can be accepted as the end of the pages. The previous page
    /// must have looked like the last, or no rows have arrived and this response reports a `total` of 0. Always false after a
    /// next-page link.
    pub fn may_be_null(&self, total: Option<u64>) -> bool {
        !self.has_link && (self.looks_last || (self.longest == 0 && total == Some(0)))
    }

    /// Returns whether paging seems to have ended too early: the last non-empty page was full, and the server's reported total
    /// indicates more rows after it.
    pub fn is_cut(&self) -> bool {
        self.is_cut_short
    }

    /// Returns the server's reported total if the rows received fall short of it by a page or a tenth, or else `None`. A
    /// smaller gap may be rows that the server counts but hides. `requested` is the page size.
    pub fn total_if_short(&self, requested: u64) -> Option<u64> {
        let (total, length) = (self.total?, if self.has_length { self.longest } else { requested });
        let given = self.first?.saturating_sub(1).saturating_mul(length).saturating_add(self.given);
        let missing = total.saturating_sub(given);
        (self.is_cut_short || (missing > TOTAL_TOLERANCE && missing >= length.min(total / 10))).then_some(total)
    }

    /// Returns the total row count that the server reported, if the pages received agree with it. Returns `None` without a
    /// total, if more rows than that arrived, or if a page exceeded the `requested` size. Such pages overlap without losing
    /// rows.
    pub fn total_if_consistent(&self, requested: u64) -> Option<u64> {
        let given = self.first?.saturating_sub(1).saturating_mul(self.longest).saturating_add(self.given);
        self.total.filter(|total| given <= *total && self.longest <= requested)
    }

    /// Remembers the fingerprints of a page's rows, and returns whether the page is non-empty and has only rows seen before.
    pub fn repeats(&mut self, fingerprints: impl ExactSizeIterator<Item = u64>) -> bool {
        let (known, is_empty) = (self.rows.len(), fingerprints.len() == 0);
        self.rows.extend(fingerprints);
        !is_empty && self.rows.len() == known
    }

    /// Returns whether `rejection`, the server's error for the next page, may just mean that no page is left. Some services
    /// treat paging past the end as an error.
    ///
    /// The previous page must have been shorter than requested and have no next-page link. Authentication failures never count,
    /// nor does a page as long as earlier ones while the total indicates more rows.
    pub fn may_mean_end(&self, rejection: &Fault) -> bool {
        self.short && !self.has_link && !is_auth_failure(rejection) && !(self.as_long && self.unread)
    }

    /// Returns whether the server's reported total row count confirms that no page is left.
    pub fn is_total_reached(&self) -> bool {
        self.total.is_some_and(|total| total >= self.longest) && !self.unread
    }

    /// Returns whether the server's reported total row count indicates pages after page `number` (1-based).
    pub fn has_pages_after(&self, number: u64) -> bool {
        self.longest > 0 && self.total.is_some_and(|total| number.saturating_mul(self.longest) < total)
    }

    /// Returns whether more rows may follow the latest page even if paging seems to end there. That is so if the page was as
    /// long as the longest earlier one, or the server's reported total indicates more rows.
    pub fn is_in_doubt(&self) -> bool {
        self.as_long || self.unread
    }
}
