//! [`LinkChain`]: maps page numbers to the links that lead to these pages.
//!
//! The sweep asks for linked pages by number, so they get the same protection against shifting rows as numbered pages. Links are kept
//! in memory only, because they may expire or contain a token. After a restart, the links are followed again from the first page.

use std::collections::BTreeMap;

use url::Url;

use super::link::NextLink;
use crate::{
    web::sweep::{LINK_LOOP, Page},
    window::fingerprint,
};
use errors::{Code, Fault};

/// A link to the next page leads to another origin, or is not a URL.
pub const FOREIGN_LINK: Code = Code::new(2121);
/// The response announces another page with a cursor, but the adapter does not say how to send it.
pub const UNUSED_CURSOR: Code = Code::new(2123);

/// How many pages back the links are kept: far more than the pages of one run, which are read several times.
const KEPT_PAGES: usize = 256;

/// How to request a page: by number, by link, or not at all.
#[derive(Clone)]
pub(super) enum PageStep {
    /// With the `page` parameter.
    Number,
    Follow(Url),
    /// The page before was the last.
    End,
    /// The link to this page must not be followed.
    Fail(Fault),
}

/// The known links between pages for one value of `since`.
#[derive(Default)]
pub(super) struct LinkChain {
    since: Option<String>,
    steps: BTreeMap<u64, PageStep>,
    /// A fingerprint of the link to each page so far, to detect loops.
    visited: Vec<(u64, u64)>,
    /// A fingerprint of the rows of the first page, and its link.
    first_page: Option<(u64, NextLink)>,
    /// Whether the server is known to page by links, so that a page without a link is the last.
    pub(super) uses_links: bool,
}

impl LinkChain {
    pub(super) fn new(uses_links: bool) -> Self {
        Self { uses_links, ..Self::default() }
    }

    /// Forgets all stored next-page links, so that paging starts again from the first page.
    pub(super) fn reset(&mut self) {
        *self = Self { since: self.since.take(), ..Self::new(self.uses_links) };
    }

    /// Returns the number of the page to request next in order to reach page `wanted`, and whether to request it by number or
    /// by link. `first` is the first page's number. A changed `since` filter discards the known links.
    pub(super) fn step_towards(&mut self, since: Option<&str>, first: u64, wanted: u64) -> (u64, PageStep) {
        if self.since.as_deref() != since {
            self.since = since.map(str::to_owned);
            self.reset();
        }
        match self.steps.range(..=wanted).next_back() {
            None => (first, PageStep::Number),
            Some((_, PageStep::Number)) => (wanted, PageStep::Number),
            Some((number, step)) => (*number, step.clone()),
        }
    }

    /// Stores `step` as the way to request the page after page `number`, forgets later pages, and returns the stored step. A
    /// link back to an earlier page is stored as a failure instead.
    pub(super) fn record(&mut self, number: u64, mut step: PageStep) -> &PageStep {
        self.steps.retain(|page, _| *page <= number);
        self.visited.truncate(self.visited.partition_point(|(page, _)| *page <= number));
        if let PageStep::Follow(url) = &step {
            self.uses_links = true;
            let link = fingerprint(url.as_str(), &());
            if self.visited.iter().any(|(_, earlier)| *earlier == link) {
                let fault = Fault::new(LINK_LOOP, "the link to the next page leads back to an earlier page");
                step = PageStep::Fail(fault.hint("ask the operator of the service, or set `link = \"none\"` to page by number"));
            } else {
                self.visited.push((number + 1, link));
            }
        }
        if self.steps.len() >= KEPT_PAGES {
            self.steps.pop_first();
        }
        self.steps.entry(number + 1).or_insert(step)
    }

    /// Detects a server that ignores the page number, so that the second page (`index` 1) repeats the first. Returns an error
    /// page if the first page offered a cursor. Returns `Page::PastEnd` if it was marked as the last and had more than
    /// `page_size` rows. Otherwise returns `page`. Call it for the first page too.
    pub(super) fn unless_repeated(&mut self, index: u64, page: Page, link: &NextLink, page_size: u64) -> Page {
        let Page::Rows(rows, _) = &page else { return page };
        let content = fingerprint("", &rows.iter().map(|(row, _)| *row).collect::<Vec<_>>());
        if index == 0 {
            self.first_page = Some((content, link.clone()));
        }
        match self.first_page.as_ref().filter(|(first, _)| index == 1 && *first == content && !rows.is_empty()) {
            Some((_, NextLink::Cursor)) => {
                let fault = Fault::new(UNUSED_CURSOR, "the response names a next page, but not with a URL");
                Page::Unreadable(vec![fault.hint("set `cursor` and `next`; if the value is a relative URL, name it in `link`")])
            }
            // With exactly `page_size` rows, the server may have left out the link because it gave all that was requested.
            Some((_, NextLink::Last)) if rows.len() as u64 > page_size => Page::PastEnd,
            _ => page,
        }
    }
}

/// Resolves a link against the URL of the response that contained it. Requests carry credentials, so the origin must stay the same.
pub(super) fn resolve(requested: &Url, link: &str) -> Result<Url, Fault> {
    let url = requested.join(link).ok().filter(|url| url.scheme() == requested.scheme() && url.origin() == requested.origin());
    let Some(mut url) = url else {
        // The link is not quoted: it may contain a token.
        let fault = Fault::new(FOREIGN_LINK, "the link to the next page is not a URL with the scheme, host and port of `base`");
        return Err(fault.hint("set `base` to the origin that the server names, or set `link = \"none\"` to page by number"));
    };
    url.set_fragment(None);
    // Both succeed on every URL that has a host.
    let _ = url.set_username(requested.username());
    let _ = url.set_password(requested.password());
    Ok(url)
}
