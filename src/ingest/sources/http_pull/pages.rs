//! Requests pages from a JSON endpoint by number, link, offset or cursor.

use std::sync::{Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use reqwest::header::HeaderMap;
use url::{Url, form_urlencoded};

use super::{
    chain::{self, FOREIGN_LINK, LinkChain, PageStep},
    endpoint::Endpoint,
    link::NextLink,
    response::{PAGE_MEMORY, PageRequestKind},
};
use crate::{
    Error,
    web::{
        client::{Client, HttpRequest, is_auth_failure, too_large},
        last_page::is_reached,
        sweep::{LINK_LOOP, NextPage, Page, PageFetcher, PageRef, PageRow},
    },
};
use mapping::data::weight;

/// The page fetcher for one JSON endpoint.
pub(super) struct JsonPages {
    endpoint: Endpoint,
    url: Url,
    client: Client,
    chain: Mutex<LinkChain>,
}

#[async_trait]
impl PageFetcher for JsonPages {
    async fn page(&self, since: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        let endpoint = &self.endpoint;
        match (page_ref, &endpoint.offset) {
            (PageRef::Number(page), Some(name)) => self.by_offset(since, name, *page).await,
            (PageRef::Number(page), None) => self.by_number(since, *page).await,
            (PageRef::Cursor(cursor), _) => {
                let url = self.page_url(since, endpoint.cursor.as_deref().zip(cursor.clone()), endpoint.page_size);
                Ok(self
                    .fetch(url, if cursor.is_some() { PageRequestKind::Continuation } else { PageRequestKind::First })
                    .await?
                    .0)
            }
        }
    }
}

impl JsonPages {
    pub(super) fn new(endpoint: Endpoint, url: Url, client: Client) -> Self {
        let chain = Mutex::new(LinkChain::new(endpoint.names_link()));
        Self { endpoint, url, client, chain }
    }

    fn chain(&self) -> MutexGuard<'_, LinkChain> {
        self.chain.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn fetch(&self, mut url: Url, request: PageRequestKind) -> Result<(Page, NextLink), Error> {
        let reads: &[u16] = if request == PageRequestKind::Continuation { &[200, 204, 400, 410] } else { &[200, 204, 404] };
        let post = self.endpoint.take_post(&mut url);
        let http_request = HttpRequest { url, shown: &self.endpoint.path, post, reads };
        let read = |status: u16, headers: &HeaderMap, bytes: Option<Vec<u8>>| self.endpoint.read(status, headers, bytes, request);
        let response = self.client.fetch(&http_request, &read).await?;
        // Some servers report an expired token with status 200.
        if matches!(response, (Page::Unreadable(_), _)) && self.client.renew().await {
            return self.client.fetch(&http_request, &read).await;
        }
        Ok(response)
    }

    async fn fetch_page(&self, url: Url, first: bool) -> Result<Page, Error> {
        Ok(self.fetch(url, if first { PageRequestKind::First } else { PageRequestKind::Position }).await?.0)
    }

    /// Requests the page numbered `page`, by its number or by following next-page links. `since` is the "changed since" filter.
    /// If the server rejects a link, which may have expired, the links are followed once more from the first page.
    async fn by_number(&self, since: Option<&str>, page: u64) -> Result<Page, Error> {
        let result = self.walk_to(since, page).await;
        let may_have_expired = match &result {
            Ok(page) => matches!(page, Page::Expired),
            Err(Error::Refused(fault)) => !is_auth_failure(fault) && ![FOREIGN_LINK, LINK_LOOP].contains(&fault.code),
            Err(_) => false,
        };
        if may_have_expired && page > self.endpoint.first_page && self.chain().uses_links {
            self.chain().reset();
            return self.walk_to(since, page).await;
        }
        result
    }

    /// Requests page `wanted`, and before it the pages whose links are needed to reach it.
    async fn walk_to(&self, since: Option<&str>, wanted: u64) -> Result<Page, Error> {
        let first = self.endpoint.first_page;
        loop {
            let (number, step) = self.chain().step_towards(since, first, wanted);
            let (url, request) = match step {
                PageStep::Number => (
                    self.numbered_url(since, number),
                    if number == first { PageRequestKind::First } else { PageRequestKind::Position },
                ),
                PageStep::Follow(url) => (url, PageRequestKind::Continuation),
                PageStep::End => return Ok(Page::PastEnd),
                PageStep::Fail(fault) => return Err(Error::Refused(fault.in_file(&self.endpoint.path))),
            };
            let (page, link) = Box::pin(self.fetch(url.clone(), request)).await?;
            let page = self.chain().unless_repeated(number - first, page, &link, self.endpoint.page_size);
            let is_unreadable = matches!(page, Page::Unreadable(_) | Page::Expired);
            // The sweep learns of this failure only as that of page `wanted`, so it must not end the chain.
            if is_unreadable && number < wanted && self.chain().uses_links {
                return Ok(page);
            }
            let step = self.next_step(since, number, &url, &page, &link);
            let is_linked = matches!(self.chain().record(number, step), PageStep::Follow(_) | PageStep::Fail(_));
            match page {
                _ if number < wanted && !is_unreadable => {}
                Page::Rows(rows, NextPage::Numbered { total } | NextPage::NullList { total }) if is_linked => {
                    return Ok(Page::Rows(rows, NextPage::Linked { total }));
                }
                page => return Ok(page),
            }
        }
    }

    /// Decides how to request the page after page `number`: by number, by following `link`, or not at all. `url` is the request
    /// that returned `page` and `link`.
    fn next_step(&self, since: Option<&str>, number: u64, url: &Url, page: &Page, link: &NextLink) -> PageStep {
        let uses_links = self.chain().uses_links;
        let (Page::Rows(rows, _), NextLink::To(link)) = (page, link) else {
            return if uses_links { PageStep::End } else { PageStep::Number };
        };
        match chain::resolve(url, link).map(|next| self.with_secrets(next)) {
            Err(fault) => PageStep::Fail(fault),
            // A feed ends with an empty page that links to itself, for the next poll.
            Ok(next) if rows.is_empty() && next == *url => PageStep::End,
            // Such links often omit `since` or the page size, and go on beyond the last page.
            Ok(next) if !uses_links && self.only_increments_page(&next, since, number) => PageStep::Number,
            Ok(next) => PageStep::Follow(next),
        }
    }

    /// Returns whether a next-page link is the same as requesting page `number + 1` by number: it has that page number, and no
    /// parameter that such a request lacks.
    fn only_increments_page(&self, link: &Url, since: Option<&str>, number: u64) -> bool {
        let numbered = self.numbered_url(since, number + 1);
        link.query_pairs().any(|(name, _)| name == self.endpoint.page)
            && link.query_pairs().all(|pair| numbered.query_pairs().any(|candidate| candidate == pair))
    }

    /// Adds to a next-page link the query parameters of the `path` option that come from variables, such as an access token, if
    /// the link omits them.
    fn with_secrets(&self, mut link: Url) -> Url {
        let raw_query = self.endpoint.path.split_once('?').map_or("", |(_, query)| query);
        for (name, _) in form_urlencoded::parse(raw_query.as_bytes()).filter(|(_, value)| value.contains("${")) {
            let is_omitted = link.query_pairs().all(|(other, _)| other != name);
            if let Some((_, value)) = self.url.query_pairs().find(|(key, _)| is_omitted && *key == name) {
                link.query_pairs_mut().append_pair(&name, &value);
            }
        }
        link
    }

    fn numbered_url(&self, since: Option<&str>, number: u64) -> Url {
        let page = (!self.endpoint.names_link()).then(|| (self.endpoint.page.as_str(), number.to_string()));
        self.page_url(since, page, self.endpoint.page_size)
    }

    /// Fetches the rows of page number `page` using the offset parameter called `name`. If the server returns fewer rows than
    /// requested, the rest is requested too, because the next page starts after them.
    async fn by_offset(&self, since: Option<&str>, name: &str, page: u64) -> Result<Page, Error> {
        let size = self.endpoint.page_size;
        let mut at = page.saturating_sub(self.endpoint.first_page).saturating_mul(size);
        let end = at.saturating_add(size);
        let (mut rows, mut bytes, mut total) = (Vec::<PageRow>::new(), 0_usize, None::<u64>);
        loop {
            let url = self.page_url(since, Some((name, at.saturating_add(self.endpoint.first_offset).to_string())), end - at);
            let is_uncounted = total.is_some_and(|total| total < rows.len() as u64);
            let response = match self.fetch_page(url, at == 0).await {
                // Some servers report the total only on the first page, and reject an offset past their last row.
                Err(Error::Refused(fault)) if is_uncounted && !is_auth_failure(&fault) => {
                    let total = self.fetch_total(since, name).await?;
                    return if total == Some(at) {
                        Ok(Page::Rows(rows, NextPage::Numbered { total }))
                    } else {
                        Err(Error::Refused(fault))
                    };
                }
                response => response?,
            };
            let (mut more, reported, is_in_doubt) = match response {
                Page::Rows(more, NextPage::Numbered { total: reported }) => (more, reported, false),
                Page::Rows(more, NextPage::NullList { total: reported }) => (more, reported, true),
                Page::PastEnd if !rows.is_empty() => (Vec::new(), None, true),
                other => return Ok(other),
            };
            // An empty response may be a failure with a wrong total, so prefer the earlier total.
            total = if more.is_empty() { total.or(reported) } else { reported };
            // Surplus rows belong to the next page, which would otherwise seem to repeat this one.
            more.truncate(usize::try_from(end - at).unwrap_or(usize::MAX));
            at = at.saturating_add(more.len() as u64);
            let is_complete = more.is_empty() || at >= end || is_reached(total, at, more.len() as u64);
            bytes += more.iter().filter_map(|(_, row)| row.as_ref().ok()).map(weight).sum::<usize>();
            rows.extend(more);
            if is_complete {
                return Ok(Page::Rows(
                    rows,
                    if is_in_doubt { NextPage::NullList { total } } else { NextPage::Numbered { total } },
                ));
            }
            if bytes > PAGE_MEMORY {
                return Ok(Page::Unreadable(vec![too_large()]));
            }
        }
    }

    /// Requests the first page using the offset parameter called `name`, and returns the total row count that the server
    /// reports, or `None` if it reports none.
    async fn fetch_total(&self, since: Option<&str>, name: &str) -> Result<Option<u64>, Error> {
        let url = self.page_url(since, Some((name, self.endpoint.first_offset.to_string())), self.endpoint.page_size);
        Ok(match self.fetch_page(url, true).await? {
            Page::Rows(_, NextPage::Numbered { total }) => total,
            _ => None,
        })
    }

    /// Builds the URL of a page. `selector` is the name and value of the parameter that selects the page.
    fn page_url(&self, since: Option<&str>, selector: Option<(&str, String)>, size: u64) -> Url {
        let mut url = self.url.clone();
        let mut query = url.query_pairs_mut();
        if let Some((name, value)) = selector {
            query.append_pair(name, &value);
        }
        query.append_pair(&self.endpoint.size, &size.to_string());
        if let (Some(name), Some(since)) = (&self.endpoint.since, since) {
            query.append_pair(name, since);
        }
        drop(query);
        url
    }
}
