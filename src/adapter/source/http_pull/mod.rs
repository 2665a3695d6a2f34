//! Paged JSON over HTTP, polled by the time of the last change; see [`super::web::sweep`] for how pages are read.
//!
//! A record that JSON cannot tell (a lone surrogate, a name sent twice) costs itself, a page that is no JSON costs itself:
//! both become dead letters with their place, and the sweep is asked for again until the server has mended them.

use std::collections::BTreeMap;

use async_trait::async_trait;
use serde::Deserialize;
use serde_json::Value;
use url::Url;

use super::{
    Error, ObjectOptions, Source, Sources, each, secrets, source_options,
    watermark::Kind,
    web::{
        client::{Ask, BODY_LIMIT, Client, Line, Verdict, address, of_no_use, too_large},
        plan::Plan,
        sweep::{Mark, Next, Page, PageRow, Pages, Sweep},
        token::KeyOptions,
    },
    window::fingerprint,
};
use crate::{
    decode::{jsonfile, options},
    load::{self, Loads},
};
use base::{
    envelope::System,
    error::Fault,
    json::{self, Limits},
};
use map::data::weight;

pub mod live;

/// Most memory that the values of a page may take.
const PAGE_MEMORY: usize = 32 << 20;
/// A page with more faults is spoiled as a whole; so many of them are told.
const FAULTS_OF_A_PAGE: usize = 2_000;
const FAULTS_SHOWN: usize = 20;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    base: String,
    timeout: Option<String>,
    token: Option<String>,
    token_header: Option<String>,
    token_url: Option<String>,
    client_id: Option<String>,
    client_secret: Option<String>,
    client_auth: Option<String>,
    scope: Option<String>,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct Endpoint {
    path: String,
    #[serde(default)]
    items: String,
    updated: String,
    updated_format: Option<Kind>,
    #[serde(default = "page")]
    page: String,
    #[serde(default = "size")]
    size: String,
    /// Name of the parameter that says how many rows are passed over; it is sent in place of `page`.
    offset: Option<String>,
    /// The offset of the first row.
    #[serde(default)]
    first_offset: u64,
    since: Option<String>,
    #[serde(default = "page_size")]
    page_size: u64,
    #[serde(default = "first_page")]
    first_page: u64,
    overlap: Option<String>,
    /// Name of the parameter, and JSON pointer to its next value in the answer.
    cursor: Option<String>,
    next: Option<String>,
    /// JSON pointer to the code of an answer, the codes of success, and those of a cursor that ran out.
    code: Option<String>,
    #[serde(default)]
    good: Vec<String>,
    #[serde(default)]
    expired: Vec<String>,
    /// JSON pointer to the number of all rows.
    total: Option<String>,
}

fn page() -> String {
    "page".to_owned()
}
fn size() -> String {
    "size".to_owned()
}
fn page_size() -> u64 {
    100
}
fn first_page() -> u64 {
    1
}

/// HTTP sources of one system. Source options: `base` (URL), `timeout` (`60s`), `token`, `token_header` (`authorization`,
/// with `Bearer`), or `token_url`, `client_id`, `client_secret`, `client_auth` (`basic` or `body`), `scope`. Object options:
/// `path`, `items` (JSON pointer to the array), `updated` (field), `updated_format`, `page` or `offset`, `size`, `since` (names of the parameters),
/// `page_size` (100), `first_page` (1), `first_offset` (0), `total` (JSON pointer), `overlap` (`5m`), `code`, `good`, and for cursors `cursor`, `next`, `expired`.
///
/// # Errors
/// Every unknown or wrong option.
pub fn open(
    system: &System,
    source: &toml::Table,
    objects: &[ObjectOptions],
    env: &BTreeMap<String, String>,
) -> Result<Sources, Vec<Fault>> {
    let given: Options = source_options(source)?;
    let base = address("base", &given.base).map_err(|fault| vec![fault])?;
    let line = Line::new(given.timeout.as_deref()).map_err(|fault| vec![fault])?;
    let key = KeyOptions {
        token: given.token,
        token_header: given.token_header,
        token_url: given.token_url,
        client_id: given.client_id,
        client_secret: given.client_secret,
        client_auth: given.client_auth,
        scope: given.scope,
    };
    let client = Client::new(line, key.key().map_err(|fault| vec![fault])?);
    let made = each(objects, |object| {
        let mut table = object.own();
        let loads = Loads::of_table(&object.name, &mut table)?;
        let endpoint: Endpoint = options::read(&table)?;
        let mut faults = Vec::new();
        // Faults and logs name the path as it is written: a variable in it may be a token.
        let real = secrets::filled(&endpoint.path, env);
        if real.is_none() {
            tracing::warn!(system = %system, object = %object.name, "`path` names a variable that is not set; it is sent as it is written");
        }
        let path = real.as_deref().unwrap_or(&endpoint.path);
        let url = base.join(path).ok().filter(|url| url.origin() == base.origin());
        if url.is_none() {
            faults.push(options::bad("path", "must be a path below `base`"));
        }
        let overlap = Plan::check(endpoint.overlap.as_deref(), endpoint.page_size, &object.key, &mut faults);
        cursors(&endpoint, &mut faults);
        if endpoint.updated_format.is_some_and(|kind| kind.counts() || kind == Kind::Text) {
            faults.push(options::bad("updated_format", "is no time").expected("`unix`, `unix_ms` or `timestamp`"));
        }
        let (true, Some(url)) = (faults.is_empty(), url) else { return Err(faults) };
        Ok(Sweep::new(Plan { loads, ..plan(system, object, &endpoint, overlap) }, Json { endpoint, url, client: client.clone() }))
    })?;
    Ok(made.into_iter().map(|(name, source)| (name, Box::new(source) as Box<dyn Source>)).collect())
}

/// Options of cursors come together or not at all.
fn cursors(endpoint: &Endpoint, faults: &mut Vec<Fault>) {
    if endpoint.cursor.is_some() != endpoint.next.is_some() {
        faults.push(options::bad("cursor", "and `next` belong together").expected("a parameter and a JSON pointer"));
    }
    if endpoint.cursor.is_some() && endpoint.offset.is_some() {
        faults.push(options::bad("offset", "and `cursor` are two ways to ask for pages").expected("one of them"));
    }
    if endpoint.first_offset > u64::from(endpoint.offset.is_some()) {
        faults.push(options::bad("first_offset", "says where `offset` begins").expected("0 or 1, together with `offset`"));
    }
    if endpoint.code.is_some() == (endpoint.expired.is_empty() && endpoint.good.is_empty()) {
        let list = if endpoint.good.is_empty() { "expired" } else { "good" };
        faults.push(options::bad(list, "and `code` belong together").expected("a JSON pointer and a list of codes"));
    }
    let pointers = [
        ("items", Some(&endpoint.items)),
        ("next", endpoint.next.as_ref()),
        ("code", endpoint.code.as_ref()),
        ("total", endpoint.total.as_ref()),
    ];
    for (name, pointer) in pointers {
        if pointer.is_some_and(|pointer| !pointer.is_empty() && !pointer.starts_with('/')) {
            faults.push(options::bad(name, "is no JSON pointer").expected("for example `/data/list`"));
        }
    }
}

fn plan(system: &System, object: &ObjectOptions, endpoint: &Endpoint, overlap: i64) -> Plan {
    Plan {
        system: system.clone(),
        object: object.name.clone(),
        key: object.key.clone(),
        updated: endpoint.updated.clone(),
        overlap,
        page_size: endpoint.page_size,
        first_page: endpoint.first_page,
        cursor: endpoint.cursor.is_some(),
        shown: endpoint.path.clone(),
        pointer: Some(endpoint.items.clone()),
        kind: endpoint.updated_format,
        start: None,
        loads: None,
    }
}

/// One endpoint.
struct Json {
    endpoint: Endpoint,
    url: Url,
    client: Client,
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
        let read = |status: u16, bytes: Option<Vec<u8>>| self.endpoint.read(status, bytes, first);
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
        let (mut rows, mut bytes) = (Vec::<PageRow>::new(), 0_usize);
        loop {
            let url = self.page_url(since, Some((name, at.saturating_add(self.endpoint.first_offset).to_string())), end - at);
            let (mut more, total) = match self.ask(url, at == 0).await? {
                Page::Rows(more, Next::Numbered { total }) => (more, total),
                Page::Beyond if !rows.is_empty() => (Vec::new(), None),
                other => return Ok(other),
            };
            // What a server gives beyond the size is of the next page, which would else seem to repeat this one.
            more.truncate(usize::try_from(end - at).unwrap_or(usize::MAX));
            at = at.saturating_add(more.len() as u64);
            let is_whole = more.is_empty() || at >= end || total.is_some_and(|total| at >= total);
            bytes += more.iter().filter_map(|(_, row)| row.as_ref().ok()).map(weight).sum::<usize>();
            rows.extend(more);
            if is_whole {
                return Ok(Page::Rows(rows, Next::Numbered { total }));
            }
            if bytes > PAGE_MEMORY {
                return Ok(Page::Spoiled(vec![too_large()]));
            }
        }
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

impl Endpoint {
    fn read(&self, status: u16, bytes: Option<Vec<u8>>, first: bool) -> Verdict<Page> {
        if status == 204 || (status == 404 && !first && self.cursor.is_none()) {
            return Verdict::Done(Page::Beyond);
        }
        if status != 200 {
            let coded = bytes.and_then(|bytes| json::strict(&bytes, &Limits::default()).ok());
            let expired = status == 410 || coded.is_some_and(|document| self.has_code(&document, &self.expired));
            // Without a cursor there is none that could have run out.
            return if expired && !first { Verdict::Done(Page::Expired) } else { Verdict::Lasting(of_no_use(status)) };
        }
        let Some(bytes) = bytes else { return Verdict::Done(Page::Spoiled(vec![too_large()])) };
        let limits = Limits { bytes: BODY_LIMIT, faults: FAULTS_OF_A_PAGE, memory: PAGE_MEMORY, ..Limits::default() };
        Verdict::Done(match json::salvage_rows(&bytes, &limits, &self.items) {
            Ok((document, _)) if !first && self.cursor.is_some() && self.has_code(&document, &self.expired) => Page::Expired,
            Ok((document, _)) if !self.good.is_empty() && !self.has_code(&document, &self.good) => {
                let fault = Fault::new(super::soap::RETURN_CODE, "the answer has no return code of success");
                let fault =
                    fault.at_pointer(self.code.clone().unwrap_or_default()).expected(format!("`{}`", self.good.join("`, `")));
                Page::Spoiled(vec![fault.hint("check the token and the parameters, or ask the operator of the service")])
            }
            Ok((document, faults)) => self.rows(document, faults),
            Err(faults) => Page::Spoiled(faults.into_iter().take(FAULTS_SHOWN).collect()),
        })
    }

    fn has_code(&self, document: &Value, codes: &[String]) -> bool {
        let Some(code) = self.code.as_ref().and_then(|pointer| document.pointer(pointer)) else { return false };
        let code = code.as_str().map_or_else(|| code.to_string(), str::to_owned);
        codes.contains(&code)
    }

    /// The rows of a page, each with its faults; or why the page cannot be read.
    fn rows(&self, document: Value, faults: Vec<Fault>) -> Page {
        let mut of_rows = BTreeMap::<usize, Vec<Fault>>::new();
        for fault in faults {
            let pointer = fault.place.pointer.clone().unwrap_or_default();
            match jsonfile::row_of(&fault, &self.items) {
                Some(row) => of_rows.entry(row).or_default().push(fault),
                // The array of rows itself is in doubt.
                None if format!("{}/", self.items).starts_with(&format!("{pointer}/")) => {
                    return Page::Spoiled(vec![fault]);
                }
                None => {}
            }
        }
        let next = self.next(&document);
        // Many servers write "none" so.
        let none = document.pointer(&self.items).is_some_and(Value::is_null);
        let rows = match if none { Ok(Vec::new()) } else { jsonfile::items(document, &self.items) } {
            Ok(rows) => rows,
            Err(fault) => return Page::Spoiled(vec![fault]),
        };
        let row = |(at, data): (usize, Value)| -> PageRow { (fingerprint("", &data), of_rows.remove(&at).map_or(Ok(data), Err)) };
        Page::Rows(rows.into_iter().enumerate().map(row).collect(), next)
    }

    fn next(&self, document: &Value) -> Next {
        let Some(pointer) = &self.next else {
            let total = self.total.as_ref().and_then(|pointer| document.pointer(pointer));
            let number = |total: &Value| total.as_u64().or_else(|| total.as_str()?.trim().parse().ok());
            return Next::Numbered { total: total.and_then(number) };
        };
        Next::Cursor(match document.pointer(pointer) {
            Some(Value::String(cursor)) if !cursor.is_empty() => Some(cursor.clone()),
            Some(Value::Number(cursor)) => Some(cursor.to_string()),
            _ => None,
        })
    }
}

/// The rows of a page that was kept, each with its faults; the options are those of an object.
///
/// # Errors
/// The faults for which the page is refused whole.
pub fn rows_of(object: &ObjectOptions, bytes: &[u8]) -> Result<Vec<Result<Value, Vec<Fault>>>, Vec<Fault>> {
    let mut table = object.own();
    load::strip(&mut table);
    let endpoint: Endpoint = options::read(&table)?;
    match endpoint.read(200, Some(bytes.to_vec()), true) {
        Verdict::Done(Page::Rows(rows, _)) => Ok(rows.into_iter().map(|(_, row)| row).collect()),
        Verdict::Done(Page::Spoiled(faults)) => Err(faults),
        Verdict::Done(Page::Expired | Page::Beyond) => Ok(Vec::new()),
        Verdict::Lasting(fault) | Verdict::Passing(fault) => Err(vec![fault]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The pointers said `*` for the name of the array: no row had the fault, and one of two amounts went on as if it were the only one.
    #[test]
    fn a_fault_costs_its_row_under_a_chinese_name_too() {
        let options = toml::from_str("path = 'list'\nupdated = 'at'\nitems = '/数据'").unwrap();
        let object = ObjectOptions { options, ..ObjectOptions::default() };
        let read = |page: &str| rows_of(&object, page.as_bytes());
        let rows = read(r#"{"数据": [{"金额": 1}, {"金额": 1, "金额": 2}]}"#).unwrap();
        assert!(rows[0].is_ok());
        let fault = &rows[1].as_ref().unwrap_err()[0];
        assert_eq!((fault.code, fault.place.pointer.as_deref()), (json::DUPLICATE_KEY, Some("/数据/1/*")));
        assert_eq!(read(r#"{"数据": [{}], "数据": []}"#).unwrap_err()[0].code, json::DUPLICATE_KEY, "which are the rows?");
        let beside = read(r#"{"消息": 1, "消息": 2, "其他": [{"a": 1, "a": 2}], "数据": [{}]}"#).unwrap();
        assert!(beside[0].is_ok(), "what stands beside the rows costs none");
    }

    /// A server's own `${…}` was taken for a missing secret, and a source that had been read was not opened any more.
    #[test]
    fn a_path_may_hold_what_only_looks_like_a_variable() {
        let source = toml::from_str("base = 'http://127.0.0.1'").unwrap();
        let options = toml::from_str("path = '/list?$top=5&unit=${hub.no.such}'\nupdated = 'at'").unwrap();
        let object = ObjectOptions { name: "a".to_owned(), key: vec!["no".to_owned()], options };
        assert_eq!(open(&"shelter".into(), &source, &[object], &BTreeMap::new()).err(), None);
    }
}
