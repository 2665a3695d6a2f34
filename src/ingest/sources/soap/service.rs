//! Fetches the pages of one SOAP operation, and translates responses and return codes into results for the sweep.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use async_trait::async_trait;
use reqwest::header::{CONTENT_TYPE, HeaderMap};
use url::Url;

use super::{
    Operation, SOAP_FAULT,
    content::SoapResponse,
    multipart,
    request::RequestTemplate,
    response::{ResponseParser, check_return_code},
};
use crate::{
    Error, UNREACHABLE,
    login_backoff::Account,
    web::{
        client::{Client, HttpRequest, ResponseOutcome, status_error, too_large},
        sweep::{NextPage, Page, PageFetcher, PageRef, PageRow},
    },
    window::fingerprint,
};
use errors::Fault;
use formats::{
    BadRow, DecodedRow,
    xml::{self, Document},
};
use mapping::data::empty_metadata;
use model::event::System;

/// The page fetcher for one operation of a SOAP service.
pub(super) struct SoapPages {
    pub(super) url: Url,
    pub(super) client: Client,
    pub(super) template: RequestTemplate,
    pub(super) reader: Arc<ResponseParser>,
    pub(super) operation: Operation,
    /// The account, if it has a secret and the adapter does not configure `denied`. Any SOAP fault may then mean a wrong
    /// password.
    pub(super) unverified_account: Option<Account>,
    /// The system and object names, for logging.
    pub(super) log_names: (System, String),
    /// Whether the warning about renamed rows has been logged.
    pub(super) has_warned: AtomicBool,
}

#[async_trait]
impl PageFetcher for SoapPages {
    async fn page(&self, since: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        let page = if let PageRef::Number(page) = page_ref { *page } else { self.operation.first_page };
        page_or_end(page, self.operation.first_page, |page| self.fetch_page(since, page)).await
    }
}

/// A page, or the error for a blank response.
type PageOrBlank = Result<Page, Fault>;

/// Fetches page number `page`. If the response is blank (its list is null or missing), also fetches the next page to see
/// whether the list has ended.
///
/// Two blank pages in a row give an empty page, and the paging loop decides from the earlier pages whether that is the end. A
/// single blank page or a blank `first` page gives `Page::Unreadable`, because rows may follow it.
async fn page_or_end<F: Future<Output = Result<PageOrBlank, Error>>>(
    page: u64,
    first: u64,
    fetch: impl Fn(u64) -> F,
) -> Result<Page, Error> {
    let fault = match fetch(page).await? {
        Ok(page) => return Ok(page),
        Err(fault) => fault,
    };
    let is_end = page > first && fetch(page + 1).await?.is_err();
    Ok(if is_end { Page::Rows(Vec::new(), NextPage::NullList { total: None }) } else { Page::Unreadable(vec![fault]) })
}

impl SoapPages {
    async fn fetch_page(&self, since: Option<&str>, page: u64) -> Result<PageOrBlank, Error> {
        let post = self.template.fill(page, self.operation.page_size, since.unwrap_or_default());
        // A SOAP fault has status 500, or 400 for a sender fault in SOAP 1.2.
        let request =
            HttpRequest { url: self.url.clone(), shown: &self.operation.operation, post: Some(post), reads: &[200, 400, 500] };
        let read = |status: u16, headers: &HeaderMap, bytes: Option<Vec<u8>>| {
            self.read(status, headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default(), bytes)
        };
        self.client.fetch(&request, &read).await
    }

    fn read(&self, status: u16, content_type: &str, bytes: Option<Vec<u8>>) -> ResponseOutcome<PageOrBlank> {
        if status == 400 {
            return ResponseOutcome::Permanent(self.permanent_fault(content_type, bytes).unwrap_or_else(|| status_error(status)));
        }
        let Some(bytes) = bytes else { return ResponseOutcome::Done(Ok(Page::Unreadable(vec![too_large()]))) };
        let document = match multipart::envelope(content_type, &bytes).and_then(|envelope| self.reader.read(&envelope)) {
            Ok(SoapResponse::Document(document)) if status == 200 => document,
            Ok(SoapResponse::Fault { permanent, fault }) => {
                return if permanent { ResponseOutcome::Permanent(fault) } else { self.classify_server_fault(fault) };
            }
            Ok(SoapResponse::Blank(fault)) if status == 200 => return ResponseOutcome::Done(Err(fault)),
            Err(fault) if status == 200 => return ResponseOutcome::Done(Ok(Page::Unreadable(vec![fault]))),
            _ => return ResponseOutcome::Transient(Fault::new(UNREACHABLE, "the server failed")),
        };
        match check_return_code(&self.operation, &document) {
            Some((true, fault)) => ResponseOutcome::Permanent(fault),
            Some((false, fault)) => ResponseOutcome::Transient(fault),
            None => {
                if let Some(account) = &self.unverified_account {
                    account.record_success();
                }
                ResponseOutcome::Done(Ok(self.page_of(document)))
            }
        }
    }

    /// Returns the SOAP fault in a response body if it blames the request or the login, so that a retry cannot help. Otherwise
    /// returns `None`.
    fn permanent_fault(&self, content_type: &str, bytes: Option<Vec<u8>>) -> Option<Fault> {
        let bytes = bytes?;
        match multipart::envelope(content_type, &bytes).and_then(|envelope| self.reader.read(&envelope)) {
            Ok(SoapResponse::Fault { permanent: true, fault }) => Some(fault),
            _ => None,
        }
    }

    /// Classifies a server fault as retryable, unless the password has never worked.
    ///
    /// Axis, JAX-WS and PHP report every exception as a server fault, including a wrong password. Five retries with a
    /// mistyped password would lock the account within seconds.
    fn classify_server_fault(&self, fault: Fault) -> ResponseOutcome<PageOrBlank> {
        if fault.code == SOAP_FAULT && self.unverified_account.as_ref().is_some_and(|account| !account.has_worked()) {
            return ResponseOutcome::Permanent(
                fault.hint("check the password, which has never worked. If it is correct, contact the service's operator"),
            );
        }
        ResponseOutcome::Transient(fault)
    }

    fn page_of(&self, document: Document) -> Page {
        // Only warn. Every sweep ends with an empty page, and would never complete if a summary on it counted as a row.
        if document.seems_renamed && !self.has_warned.swap(true, Ordering::Relaxed) {
            let (system, object) = &self.log_names;
            tracing::warn!(system = %system, object = %object, code = %xml::PATH, "a page has no rows, but an element of another name looks like one");
        }
        let total = self.operation.total.as_ref().and_then(|name| document.header.get(name)?.as_str()?.trim().parse().ok());
        let row = |row: Result<DecodedRow, BadRow>| -> PageRow {
            match row {
                Ok(row) => (fingerprint("", &row.data), Ok(row.data.into_json())),
                Err(bad) => (fingerprint(&String::from_utf8_lossy(&bad.raw), &serde_json::Value::Null), Err(bad)),
            }
        };
        let metadata =
            document.rows.iter().map(|row| row.as_ref().map_or_else(|_| empty_metadata(), |row| Arc::clone(&row.meta))).collect();
        Page::WithMetadata(document.rows.into_iter().map(row).collect(), metadata, NextPage::Numbered { total })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(options: &str) -> ResponseParser {
        let table: toml::Table = format!("operation = 'g'\nrows = 'D/list/r'\nupdated = 't'\n{options}").parse().unwrap();
        let operation: Operation = formats::options::read(&table).unwrap();
        ResponseParser::new(&operation).unwrap()
    }

    /// A busy response must be retried, not treated as an unreadable page.
    #[test]
    fn busy_code_is_recognised_without_the_list_element() {
        let reader = reader("code = 'code'\nbusy = ['9']");
        let read = |code: &str| {
            let text = format!("<![CDATA[<D><code>{code}</code></D>]]>");
            reader.read(format!("<Envelope><Body><gResponse><return>{text}</return></gResponse></Body></Envelope>").as_bytes())
        };
        assert!(matches!(read("9"), Ok(SoapResponse::Fault { permanent: false, .. })));
        assert!(read("00000").is_err() && read("1").is_err());
    }

    /// Such a code is neither a rejected login nor an unreadable page.
    #[test]
    fn no_data_code_is_an_empty_page() {
        let options = "operation = 'g'\nrows = 'D/list/r'\nupdated = 't'\ncode = 'code'\nempty = ['7']";
        let object = crate::ObjectOptions { options: options.parse().unwrap(), ..Default::default() };
        let rows = |content: &str| {
            let response =
                format!("<Envelope><Body><gResponse><return><![CDATA[<D>{content}</D>]]></return></gResponse></Body></Envelope>");
            super::super::rows_of(&object, response.as_bytes()).ok().map(|rows| rows.len())
        };
        assert_eq!((rows("<code>7</code><text>none</text>"), rows("<code>7</code><list/>")), (Some(0), Some(0)));
        assert_eq!(rows("<code>7</code><list><r no='1'/></list>"), Some(1));
        for other in ["<code>00000</code>", "<code>8</code><list/>", "<code>00000</code><items><r><code>7</code></r></items>"] {
            assert_eq!(rows(other), None, "{other}");
        }
        for wrong in [format!("{options}\nbusy = ['7']"), options.replace("code = 'code'", "")] {
            let table: toml::Table = wrong.parse().unwrap();
            let operation: Operation = formats::options::read(&table).unwrap();
            assert!(ResponseParser::new(&operation).is_err(), "{wrong}");
        }
    }

    /// JAX-WS writes no `return` for a null. If that were an unreadable page, no sweep would ever complete.
    #[test]
    fn omitted_payload_is_a_blank_response() {
        let is_blank = |options: &str, body: &str| {
            let response = format!("<S:Envelope xmlns:S='x'><S:Body>{body}</S:Body></S:Envelope>");
            matches!(reader(options).read(response.as_bytes()), Ok(SoapResponse::Blank(_)))
        };
        let (null, deep) = ("<ns2:gResponse xmlns:ns2='http://svc/'/>", "payload = 'gResponse/return/data'");
        assert!(is_blank("", null) && is_blank(deep, null));
        assert!(is_blank(deep, "<gResponse><return xsi:nil='true'/></gResponse>"));
        for other in ["", "<hResponse/>", "<gResponse>busy</gResponse>", "<gResponse><out>1</out></gResponse>"] {
            assert!(!is_blank("", other), "{other}");
        }
    }

    /// If an empty `return` after the last page were an unreadable page, no sweep would ever complete.
    #[tokio::test]
    async fn two_blank_responses_after_the_first_page_are_the_end() {
        let reader = reader("");
        let response = reader.read(b"<Envelope><Body><gResponse><return/></gResponse></Body></Envelope>");
        let Ok(SoapResponse::Blank(blank)) = response else { panic!("not blank") };
        let fetch = |page: u64| {
            let result =
                if page == 4 { Ok(Page::Rows(Vec::new(), NextPage::Numbered { total: None })) } else { Err(blank.clone()) };
            std::future::ready(Ok::<PageOrBlank, Error>(result))
        };
        assert!(matches!(page_or_end(1, 1, fetch).await, Ok(Page::Unreadable(_))));
        assert!(matches!(page_or_end(3, 1, fetch).await, Ok(Page::Unreadable(_))));
        assert!(matches!(page_or_end(5, 1, fetch).await, Ok(Page::Rows(_, NextPage::NullList { .. }))));
    }

    /// Renamed rows must not go unnoticed. The page still counts as empty, because a summary looks the same.
    #[test]
    fn renamed_rows_are_flagged_without_rejecting_the_page() {
        let table: toml::Table = "operation = 'g'\nrows = 'D/list/r'\nupdated = 't'\ncode = 'code'".parse().unwrap();
        let mut operation: Operation = formats::options::read(&table).unwrap();
        (operation.key, operation.siblings) = (vec!["no".to_owned()], Some(vec!["D/list/r".to_owned(), "D/list/s".to_owned()]));
        let reader = ResponseParser::new(&operation).unwrap();
        let seems_renamed = |list: &str| {
            let text = format!("<![CDATA[<D><code>00000</code><list>{list}</list></D>]]>");
            let response = format!("<Envelope><Body><gResponse><return>{text}</return></gResponse></Body></Envelope>");
            let Ok(SoapResponse::Document(document)) = reader.read(response.as_bytes()) else { panic!("no page: {list}") };
            assert!(document.rows.is_empty(), "{list}");
            document.seems_renamed
        };
        let row = "<q><no>1</no><t>2</t></q>";
        assert!(seems_renamed(row) && seems_renamed(&row.repeat(2)));
        for other in ["", "<s><no>1</no><t>2</t></s>", "<kind><no>1</no></kind><kind><no>2</no></kind>"] {
            assert!(!seems_renamed(other), "{other}");
        }
    }
}
