//! Reads the pages of a run once: decides which page comes next and collects the rows.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Instant,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::Value;

use super::{
    BELOW_TOTAL, CURSOR_STUCK, FetchedRow, LINK_LOOP, NextPage, PAGES_REPEAT, Page, PageFetcher, PageRef, PageRow, PassResult,
    Sweep, SweepPosition,
};
use crate::{
    BadRow, Error,
    web::last_page::{LastPageDetector, is_reached},
    window::fingerprint,
};
use errors::{Code, Fault};
use formats::jsonfile::{self, field, text_of};
use mapping::data::{RowMetadata, empty_metadata, weight};
use model::clock;

/// Maximum number of pages in one run, which is sorted in memory.
const MAX_PAGES_PER_RUN: u64 = 20;
/// Maximum bytes of one pass. A run always has at least two pages, because the next run starts with its last page.
const RUN_BYTES: usize = 32 << 20;
/// Number of trailing rows used to verify that the next run continues this one. Several are kept because some may change
/// meanwhile.
const OVERLAP_ROWS: usize = 16;
/// After this many linked pages in a row without a new row, the links count as a loop. A few empty pages are normal in OData.
const MAX_STALLED_PAGES: u64 = 50;

impl FetchedRow {
    /// Returns a hash of the row's key and change time, which identifies it across pages. The content is excluded, because it
    /// may include the row's number in the list.
    fn identity(&self) -> u64 {
        fingerprint(&self.key, &self.updated)
    }

    /// Returns the row's sort key: parsed change time, sub-unit decimals, record key, time of fetching and fingerprint. An
    /// unparsable change time is compared as text in the second position. Parsed times are compared as instants, because `Z`
    /// and `+08:00` can spell the same moment.
    pub(super) fn order(&self) -> (Option<i64>, &str, &str, Instant, u64) {
        // The fraction may be finer than the watermark units.
        let decimals = self.updated.split_once('.').and_then(|(_, rest)| rest.split(|sign: char| !sign.is_ascii_digit()).next());
        let finer = if self.units.is_some() { decimals.unwrap_or_default().trim_end_matches('0') } else { self.updated.as_str() };
        (self.units, finer, self.key.as_str(), self.seen_at, self.fingerprint)
    }
}

impl PassResult {
    /// Returns whether these pages contain one of the last rows of the previous group of pages, so that no row can lie between
    /// the two groups. Also `true` if no such rows are stored.
    pub(super) fn overlaps_previous_run(&self, position: &SweepPosition) -> bool {
        position.edge.is_empty() || self.rows.values().any(|item| position.edge.contains(&item.identity()))
    }
}

impl<P: PageFetcher> Sweep<P> {
    pub(super) async fn pass(&self, position: &SweepPosition) -> Result<PassResult, Error> {
        let mut pass = PassResult::default();
        let (mut seen, mut previous_unreadable, mut requested, mut end) =
            (BTreeSet::new(), false, 0, LastPageDetector::default());
        let mut page_ref = self.first_page_of(position);
        // Do not stop on an empty page. The next run starts with this run's last page, whose rows prove that the server is
        // available.
        while requested < MAX_PAGES_PER_RUN || end.empty || end.stalled > 0 {
            requested += 1;
            let page = match self.page(position, &page_ref, &mut pass).await {
                Err(Error::Refused(fault)) if end.may_mean_end(&fault) => {
                    (pass.has_unreadable, pass.is_interrupted) =
                        (pass.has_unreadable || end.is_in_doubt(), !end.is_total_reached());
                    Page::PastEnd
                }
                page => page?,
            };
            let (rows, metadata, next) = match page {
                Page::Rows(rows, next) => (rows, Vec::new(), next),
                Page::WithMetadata(rows, metadata, next) => (rows, metadata, next),
                Page::PastEnd => {
                    (pass.next, pass.has_blank) = (None, true);
                    break;
                }
                Page::Expired => {
                    pass.expired = true;
                    break;
                }
                Page::Unreadable(faults) => {
                    let consecutive = std::mem::replace(&mut previous_unreadable, true).then_some(&end);
                    self.skip_unreadable_page(&mut pass, &page_ref, faults, consecutive);
                    let Some(next) = pass.next.clone() else { break };
                    page_ref = next;
                    continue;
                }
            };
            previous_unreadable = false;
            self.is_logged_in.store(true, Ordering::Relaxed);
            if self.ends_by_repeating(&page_ref, &rows, &next, &mut end)? {
                pass.next = None;
                break;
            }
            self.record_list_presence(&mut pass, &page_ref, &next, rows.is_empty(), &end);
            pass.next = self.next(&page_ref, rows.len() as u64, next, &mut end);
            pass.pages += u64::from(!rows.is_empty());
            pass.has_blank |= rows.is_empty();
            self.collect_rows(&mut pass, &page_ref, rows, &metadata);
            let Some(next) = pass.next.clone().filter(|_| pass.bytes <= RUN_BYTES || requested == 1) else { break };
            if let PageRef::Cursor(Some(cursor)) = &next
                && (!seen.insert(cursor.clone()) || next == page_ref)
            {
                return Err(self.refused(CURSOR_STUCK, "the cursor points back to an earlier page", "check `cursor` and `next`"));
            }
            page_ref = next;
        }
        if pass.next.is_none() && (!pass.has_unreadable || pass.is_interrupted) {
            // With cursors, a full page without a next cursor is a valid end regardless of the total. It only deserves a
            // warning.
            pass.is_cut = end.is_cut() && !self.plan.cursor;
            let missed = end.total_if_short(self.plan.page_size).filter(|_| position.since.is_none() || pass.is_cut);
            pass.is_below_total = self.warn_of_total(missed);
        }
        pass.total = end.total_if_consistent(self.plan.page_size);
        Ok(pass)
    }

    /// Reports an unreadable page in `pass`, and sets `pass.next` to the following page number. Cursor paging stops instead.
    ///
    /// `consecutive` holds the page statistics if the previous page was unreadable too. The server is then considered broken
    /// and paging stops, unless its reported total indicates more pages.
    fn skip_unreadable_page(
        &self,
        pass: &mut PassResult,
        page_ref: &PageRef,
        mut faults: Vec<Fault>,
        consecutive: Option<&LastPageDetector>,
    ) {
        let should_continue =
            |page: u64| consecutive.is_none_or(|end| end.has_pages_after((page + 1).saturating_sub(self.plan.first_page)));
        pass.next = match page_ref {
            PageRef::Number(page) if should_continue(*page) => Some(PageRef::Number(page + 1)),
            _ => None,
        };
        if let (None, Some(first)) = (&pass.next, faults.first_mut()) {
            first.message.push_str(", so later pages were not requested");
        }
        self.report_unreadable_page(pass, page_ref, faults);
    }

    /// Returns whether paging ends because this page has only rows of earlier pages. A page with a next-page link never ends
    /// it. Fails if the links loop or the server ignores the page number.
    fn ends_by_repeating(
        &self,
        page_ref: &PageRef,
        rows: &[PageRow],
        next: &NextPage,
        end: &mut LastPageDetector,
    ) -> Result<bool, Error> {
        let repeats = !self.plan.cursor && end.repeats(rows.iter().map(|(fingerprint, _)| *fingerprint));
        let is_linked = matches!(next, NextPage::Linked { .. });
        end.stalled = if is_linked && (repeats || rows.is_empty()) { end.stalled + 1 } else { 0 };
        if end.stalled > MAX_STALLED_PAGES {
            let hint = "ask the operator of the service, or page by `offset`, `cursor` or `link = \"none\"`";
            return Err(self.refused(LINK_LOOP, "the next-page links continue but return no new rows", hint));
        }
        if repeats && !is_linked {
            self.check_repeat_is_end(page_ref, end)?;
        }
        Ok(repeats && !is_linked)
    }

    /// Notes in `pass` whether a page had a row list or null instead. Null where more rows are expected is a failure, unless
    /// another read of that page finds a list.
    fn record_list_presence(
        &self,
        pass: &mut PassResult,
        page_ref: &PageRef,
        next: &NextPage,
        is_empty: bool,
        end: &LastPageDetector,
    ) {
        pass.answered.extend(definite_page_number(page_ref, next));
        if is_empty && matches!(next, NextPage::NullList { total } if !end.may_be_null(*total)) {
            match page_ref {
                PageRef::Number(page) => pass.unexpected_null = pass.unexpected_null.or(Some(*page)),
                PageRef::Cursor(_) => self.report_null_page(pass, page_ref),
            }
        }
    }

    /// Fails unless a page that repeats earlier rows can be taken for the end of the list. Some servers repeat a page when
    /// asked past the end, but a repeated full first page means that paging is ignored.
    fn check_repeat_is_end(&self, page_ref: &PageRef, end: &LastPageDetector) -> Result<(), Error> {
        if end.short || matches!(page_ref, PageRef::Number(page) if *page > self.plan.first_page + 1) {
            return Ok(());
        }
        Err(self.refused(
            PAGES_REPEAT,
            "the server returned the same page twice",
            "check the page number and page size parameters",
        ))
    }

    /// Logs a warning, once per source, that the pages had fewer rows than the server's reported total. `missed` is that total,
    /// or `None` if no rows are missing. Returns whether it is `Some`.
    ///
    /// No dead letter is created, because correct servers may count rows before `since` or things other than rows.
    pub(super) fn warn_of_total(&self, missed: Option<u64>) -> bool {
        let Some(rows) = missed else { return false };
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            let (system, object) = (&self.plan.system, &self.plan.object);
            tracing::warn!(system = %system, object = %object, code = %BELOW_TOTAL, rows, "the server's total is higher than the number of rows in its pages");
        }
        true
    }

    fn refused(&self, code: Code, message: &str, hint: &str) -> Error {
        Error::Refused(Fault::new(code, message).in_file(&self.plan.shown).hint(hint))
    }

    /// Returns the page to request after `page_ref`, which had `rows` rows, or `None` at the end. Also updates the page
    /// statistics in `end`.
    fn next(&self, page_ref: &PageRef, rows: u64, next: NextPage, end: &mut LastPageDetector) -> Option<PageRef> {
        let may_be_last = self.plan.ends_short && definite_page_number(page_ref, &next).is_some();
        match (page_ref, next) {
            (PageRef::Cursor(_), NextPage::Cursor(next)) => {
                end.observe_cursor_page(rows, self.plan.page_size);
                next.map(|cursor| PageRef::Cursor(Some(cursor)))
            }
            (PageRef::Number(page), NextPage::Linked { total }) => {
                end.observe((page + 1).saturating_sub(self.plan.first_page), (rows, self.plan.page_size), total);
                end.has_link = true;
                Some(PageRef::Number(page + 1))
            }
            // This is how the first page ends if `next` does not point to a cursor.
            (PageRef::Cursor(None), NextPage::Last { total }) => {
                end.observe(1, (rows, self.plan.page_size), Some(total));
                None
            }
            (PageRef::Number(page), NextPage::Numbered { total } | NextPage::NullList { total }) => {
                let (number, after_empty) = ((page + 1).saturating_sub(self.plan.first_page), end.empty);
                end.observe(number, (rows, self.plan.page_size), total);
                // Totals change, so they can only cause another request. An empty page is the end if the next one is empty
                // too.
                let read = number.saturating_mul(rows);
                let is_last = may_be_last && !end.is_in_doubt() && !end.is_cut();
                let open = !is_last && !is_reached(total, read, rows);
                let more = rows >= self.plan.page_size || (open && (rows > 0 || !after_empty));
                more.then_some(PageRef::Number(page + 1))
            }
            _ => None,
        }
    }

    pub(super) fn collect_rows(&self, pass: &mut PassResult, page_ref: &PageRef, rows: Vec<PageRow>, facts: &[RowMetadata]) {
        let (seen, edge) = (Instant::now(), rows.len().saturating_sub(OVERLAP_ROWS));
        pass.edge.clear();
        pass.bytes += facts.chunk_by(Arc::ptr_eq).filter_map(<[RowMetadata]>::first).map(|shared| weight(shared)).sum::<usize>();
        for (index, (print, row)) in rows.into_iter().enumerate() {
            let read = row.and_then(|data| {
                pass.bytes += weight(&data);
                match self.key_and_time(&data) {
                    Ok((key, updated)) => {
                        let (print, facts) = (fingerprint(&key, &data), facts.get(index).map_or_else(empty_metadata, Arc::clone));
                        Ok(FetchedRow {
                            units: self.plan.units(&updated),
                            updated,
                            key,
                            seen_at: seen,
                            fingerprint: print,
                            data,
                            metadata: facts,
                        })
                    }
                    Err(mut fault) => {
                        fault.place.pointer = self.plan.pointer.as_ref().map(|pointer| format!("{pointer}/{index}"));
                        Err(formats::BadRow::new(index as u64 + 1, vec![fault], data.to_string().as_bytes()))
                    }
                }
            });
            match read {
                Ok(item) => {
                    let identity = item.identity();
                    pass.edge.extend((index >= edge).then_some(identity));
                    pass.repeats.observe(identity, &item.updated, pass.pages);
                    pass.rows.insert((item.key.clone(), item.fingerprint), item);
                }
                Err(formats::BadRow { mut faults, raw, .. }) => {
                    pass.has_unreadable |= !faults.iter().all(|fault| fault.code == jsonfile::SHAPE);
                    if let (PageRef::Number(page), Some(first)) = (page_ref, faults.first_mut()) {
                        first.message = format!("{} (on page {page})", first.message);
                    }
                    // Identify the row by its content, so that it is reported once.
                    drop(
                        pass.bad.insert(print, self.bad_row(format!("unreadable/{print:016x}"), faults, &self.plan.shown, &raw)),
                    );
                }
            }
        }
    }

    fn bad_row(&self, origin: String, faults: Vec<Fault>, shown: &str, raw: &[u8]) -> BadRow {
        let faults = faults.into_iter().map(|fault| fault.in_file(shown)).collect();
        BadRow { object: self.plan.object.clone(), origin, faults, raw: STANDARD.encode(raw) }
    }

    /// Adds an unreadable page to `pass` as a rejected row. The page is reported once a day and requested again in every poll.
    pub(super) fn report_unreadable_page(&self, pass: &mut PassResult, page_ref: &PageRef, faults: Vec<Fault>) {
        pass.pages += 1;
        pass.has_unreadable = true;
        let code = faults.first().map(|fault| fault.code.to_string()).unwrap_or_default();
        let page = match page_ref {
            PageRef::Number(page) => page.to_string(),
            PageRef::Cursor(cursor) => format!("{:016x}", fingerprint(cursor.as_deref().unwrap_or_default(), &Value::Null)),
        };
        let origin = format!("page/{page}/{code}/{}", clock::iso_date(clock::today()));
        let shown = match page_ref {
            PageRef::Number(page) => format!("{}?page={page}", self.plan.shown),
            PageRef::Cursor(_) => self.plan.shown.clone(),
        };
        let bad = self.bad_row(origin.clone(), faults, &shown, &[]);
        pass.bad.insert(fingerprint(&origin, &Value::Null), bad);
    }

    /// Extracts the key and the change time of a row.
    fn key_and_time(&self, data: &Value) -> Result<(String, String), Fault> {
        let shape = |message: &str| Fault::new(jsonfile::SHAPE, message.to_owned());
        if !data.is_object() {
            return Err(shape("the row is not an object"));
        }
        let updated = scalar(field(data, &self.plan.updated))
            .ok_or_else(|| shape("the row has no modification time").at_column(&self.plan.updated))?;
        let mut parts = Vec::new();
        for name in &self.plan.key {
            parts.push(scalar(field(data, name)).ok_or_else(|| shape("the row has no key").at_column(name))?);
        }
        Ok((parts.join("\u{1f}"), updated))
    }
}

/// Returns a non-blank string or a number as a string. For an XML element with attributes, returns its text.
pub(super) fn scalar(value: Option<&Value>) -> Option<String> {
    match text_of(value?) {
        Value::String(text) if !text.trim().is_empty() => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

/// Returns the page's number if its response had a row list, even an empty one. Returns `None` for a null list and for cursor
/// paging.
fn definite_page_number(page_ref: &PageRef, next: &NextPage) -> Option<u64> {
    match (page_ref, next) {
        (PageRef::Number(page), NextPage::Numbered { .. } | NextPage::Linked { .. }) => Some(*page),
        _ => None,
    }
}
