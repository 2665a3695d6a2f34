//! Asks an endpoint for a page: by number, offset or cursor.

use async_trait::async_trait;
use url::Url;

use super::{answer::PAGE_MEMORY, endpoint::Endpoint};
use crate::source::{
    Error,
    web::{
        client::{Ask, Client, is_denial, too_large},
        end::is_reached,
        sweep::{Mark, Next, Page, PageRow, Pages},
    },
};
use map::data::weight;

/// One endpoint.
pub(super) struct Json {
    pub(super) endpoint: Endpoint,
    pub(super) url: Url,
    pub(super) client: Client,
}

#[async_trait]
impl Pages for Json {
    async fn page(&self, since: Option<&str>, mark: &Mark) -> Result<Page, Error> {
        let endpoint = &self.endpoint;
        let (place, first) = match (mark, &endpoint.offset) {
            (Mark::Number(page), Some(name)) => return self.by_offset(since, name, *page).await,
            (Mark::Number(page), None) => (Some((endpoint.page.as_str(), page.to_string())), *page == endpoint.first_page),
            (Mark::Cursor(cursor), _) => (endpoint.cursor.as_deref().zip(cursor.clone()), cursor.is_none()),
        };
        self.ask(self.page_url(since, place, endpoint.page_size), first).await
    }
}

impl Json {
    async fn ask(&self, url: Url, first: bool) -> Result<Page, Error> {
        let reads: &[u16] = if self.endpoint.cursor.is_some() { &[200, 204, 400, 410] } else { &[200, 204, 404] };
        let ask = Ask { url, shown: &self.endpoint.path, post: None, reads };
        let read = |status: u16, _: &str, bytes: Option<Vec<u8>>| self.endpoint.read(status, bytes, first);
        let page = self.client.fetch(&ask, &read).await?;
        // Some servers say with status 200 that a token has run out.
        if matches!(page, Page::Spoiled(_)) && self.client.renew().await {
            return self.client.fetch(&ask, &read).await;
        }
        Ok(page)
    }

    /// The rows that a page of this number has. A server that gives fewer than it is asked for is asked for the rest: the next
    /// page begins behind them.
    async fn by_offset(&self, since: Option<&str>, name: &str, page: u64) -> Result<Page, Error> {
        let size = self.endpoint.page_size;
        let mut at = page.saturating_sub(self.endpoint.first_page).saturating_mul(size);
        let end = at.saturating_add(size);
        let (mut rows, mut bytes, mut total) = (Vec::<PageRow>::new(), 0_usize, None::<u64>);
        loop {
            let url = self.page_url(since, Some((name, at.saturating_add(self.endpoint.first_offset).to_string())), end - at);
            let is_uncounted = total.is_some_and(|total| total < rows.len() as u64);
            let answer = match self.ask(url, at == 0).await {
                // Some servers count for the first page only, and refuse an offset behind their last row.
                Err(Error::Refused(fault)) if is_uncounted && !is_denial(&fault) => {
                    let total = self.count(since, name).await?;
                    return if total == Some(at) {
                        Ok(Page::Rows(rows, Next::Numbered { total }))
                    } else {
                        Err(Error::Refused(fault))
                    };
                }
                answer => answer?,
            };
            let (mut more, told, is_in_doubt) = match answer {
                Page::Rows(more, Next::Numbered { total: told }) => (more, told, false),
                Page::Rows(more, Next::InDoubt { total: told }) => (more, told, true),
                Page::Beyond if !rows.is_empty() => (Vec::new(), None, true),
                other => return Ok(other),
            };
            // An answer without rows may be a failure that counts nothing.
            total = if more.is_empty() { total.or(told) } else { told };
            // What a server gives beyond the size is of the next page, which would else seem to repeat this one.
            more.truncate(usize::try_from(end - at).unwrap_or(usize::MAX));
            at = at.saturating_add(more.len() as u64);
            let is_whole = more.is_empty() || at >= end || is_reached(total, at, more.len() as u64);
            bytes += more.iter().filter_map(|(_, row)| row.as_ref().ok()).map(weight).sum::<usize>();
            rows.extend(more);
            if is_whole {
                return Ok(Page::Rows(rows, if is_in_doubt { Next::InDoubt { total } } else { Next::Numbered { total } }));
            }
            if bytes > PAGE_MEMORY {
                return Ok(Page::Spoiled(vec![too_large()]));
            }
        }
    }

    /// The total that the first offset tells.
    async fn count(&self, since: Option<&str>, name: &str) -> Result<Option<u64>, Error> {
        let url = self.page_url(since, Some((name, self.endpoint.first_offset.to_string())), self.endpoint.page_size);
        Ok(match self.ask(url, true).await? {
            Page::Rows(_, Next::Numbered { total }) => total,
            _ => None,
        })
    }

    /// `place` is the parameter that says where the page begins.
    fn page_url(&self, since: Option<&str>, place: Option<(&str, String)>, size: u64) -> Url {
        let mut url = self.url.clone();
        let mut query = url.query_pairs_mut();
        if let Some((name, value)) = place {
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
