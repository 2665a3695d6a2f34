//! Requests single pages for a sweep, and repeats a request whose response may be a transient failure.

use std::sync::atomic::Ordering;

use super::{NextPage, Page, PageFetcher, PageRef, PageRun, PassResult, Sweep, SweepPosition};
use crate::{Error, web::client::is_auth_failure};
use errors::Fault;
use formats::jsonfile;

impl<P: PageFetcher> Sweep<P> {
    /// Fetches the group of pages at `position`. If the source has an account, a failed login counts towards that account's
    /// login backoff.
    ///
    /// Once a page has succeeded, only an explicit authentication error counts as a failed login, because other rejections may
    /// mean "no more rows". If the password changed just then, the next group fails at its first page.
    pub(super) async fn log_in_and_fetch(&self, position: &SweepPosition) -> Result<PageRun, Error> {
        let fetching = Box::pin(self.fetch(position));
        let Some(account) = &self.account else { return fetching.await };
        self.is_logged_in.store(false, Ordering::Relaxed);
        let login = async move {
            match fetching.await {
                Err(Error::Refused(fault)) if self.is_logged_in.load(Ordering::Relaxed) && !is_auth_failure(&fault) => {
                    Ok(Err(Error::Refused(fault)))
                }
                run => run.map(Ok),
            }
        };
        account.log_in(Box::pin(login)).await?
    }

    /// Returns the page number or cursor with which reading starts at this polling position.
    pub(super) fn first_page_of(&self, position: &SweepPosition) -> PageRef {
        match self.plan.cursor {
            true => PageRef::Cursor(position.cursor.clone()),
            false => PageRef::Number(position.page.unwrap_or(self.plan.first_page)),
        }
    }

    /// Requests one page. Retries once if the response is unreadable, or says "past the end" for a page that existed a moment
    /// ago, because it may be truncated or come from a gateway. A cursor page with neither rows nor a next cursor may be
    /// checked with further requests.
    pub(super) async fn page(&self, position: &SweepPosition, page_ref: &PageRef, pass: &mut PassResult) -> Result<Page, Error> {
        let since = position.since.as_deref().or(self.plan.start.as_deref());
        // A later run starts with a page that existed a moment ago.
        let existed = position.page.is_some_and(|first| *page_ref == PageRef::Number(first));
        let page = match self.pages.page(since, page_ref).await? {
            Page::Unreadable(_) => self.pages.page(since, page_ref).await?,
            // Request the first page too. If the server is unavailable that fails, and the sweep keeps its position.
            Page::PastEnd if existed => {
                self.pages.page(since, &PageRef::Number(self.plan.first_page)).await?;
                self.pages.page(since, page_ref).await?
            }
            page => page,
        };
        if self.plan.cursor && is_blank(&page) && !self.will_repeat_range(position, pass) {
            return self.confirm_end(since, page_ref, pass).await;
        }
        Ok(page)
    }

    /// Returns the numbers of the pages that had no row list in any read although they cannot be the end: a later page had a
    /// list, or earlier pages indicated more rows. Returns nothing if a page was unreadable, because all pages are then read
    /// again anyway.
    pub(super) fn missing_pages(&self, position: &SweepPosition, pass: &PassResult) -> Vec<u64> {
        // After an unreadable page the sweep is repeated anyway.
        if pass.has_unreadable {
            return Vec::new();
        }
        let last = pass.answered.last().copied();
        let before_last = position.page.unwrap_or(self.plan.first_page)..last.unwrap_or_default();
        let after_last = pass.unexpected_null.filter(|page| Some(*page) > last);
        before_last.filter(|page| !pass.answered.contains(page)).chain(after_last).collect()
    }

    /// Reports the pages from [`Self::missing_pages`] as unreadable.
    pub(super) fn report_missing_pages(&self, position: &SweepPosition, pass: &mut PassResult) {
        for page in self.missing_pages(position, pass) {
            self.report_null_page(pass, &PageRef::Number(page));
        }
    }

    /// Adds an error to `pass` for a page that has null in place of its row list.
    pub(super) fn report_null_page(&self, pass: &mut PassResult, page_ref: &PageRef) {
        let fault = Fault::new(jsonfile::SHAPE, "the page has no row list, and nothing indicates that it is past the last page");
        let fault = fault.at_pointer(self.plan.pointer.clone().unwrap_or_default()).expected("a list, even if it is empty");
        let hint =
            "ask the operator of the service why the page fails. If it is meant to be empty, set `total`, or `code` and `good`";
        self.report_unreadable_page(pass, page_ref, vec![fault.hint(hint)]);
    }

    /// Returns whether the next poll will request the same time range again, so that wrongly taking a page for the last loses
    /// no rows.
    ///
    /// This is never true for full loads and other one-off reads, whose position has no deduplication window.
    pub(super) fn will_repeat_range(&self, position: &SweepPosition, pass: &PassResult) -> bool {
        let follows_a_sweep = position.began.is_none() && !position.window.is_null();
        let since = position.since.as_deref().and_then(|since| self.plan.kind_of(since).parse_units(since));
        let newest = pass.rows.values().filter_map(|item| item.units).chain(position.high).max();
        let moves = newest.is_some_and(|newest| since.is_none_or(|since| since < newest.saturating_sub(self.plan.overlap)));
        follows_a_sweep && (pass.pages == 0 || !moves)
    }

    /// Checks whether a blank cursor page (no rows, no next cursor) really is the end, and returns the page to use instead. It
    /// requests the first page to see that the server works, then `page_ref` again. If the first page is blank or unreadable,
    /// `pass` is marked as having an unreadable page.
    ///
    /// Cursor paging has no second pass that could confirm the end.
    async fn confirm_end(&self, since: Option<&str>, page_ref: &PageRef, pass: &mut PassResult) -> Result<Page, Error> {
        let is_unavailable = |page: &Page| is_blank(page) || matches!(page, Page::Unreadable(_));
        let mut first = self.pages.page(since, &PageRef::Cursor(None)).await?;
        if is_unavailable(&first) {
            first = self.pages.page(since, &PageRef::Cursor(None)).await?;
        }
        if *page_ref == PageRef::Cursor(None) {
            return Ok(first);
        }
        if is_unavailable(&first) {
            pass.has_unreadable = true;
            return Ok(Page::PastEnd);
        }
        // Some servers discard a cursor that has reached its end.
        match self.pages.page(since, page_ref).await {
            Ok(Page::Expired) => Ok(Page::PastEnd),
            Err(Error::Refused(fault)) if !is_auth_failure(&fault) => Ok(Page::PastEnd),
            page => page,
        }
    }
}

/// Returns whether a response has neither rows nor a cursor.
fn is_blank(page: &Page) -> bool {
    match page {
        Page::Rows(rows, next) | Page::WithMetadata(rows, _, next) => {
            rows.is_empty() && matches!(next, NextPage::Cursor(None) | NextPage::Last { .. } | NextPage::NullList { .. })
        }
        Page::PastEnd => true,
        Page::Unreadable(_) | Page::Expired => false,
    }
}
