//! The options of one HTTP endpoint: its paging parameters, and where its responses hold rows, totals and status codes.

use std::sync::Arc;

use reqwest::header::{ACCEPT, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use serde::Deserialize;
use serde_json::{Map, Value};
use url::Url;

use super::link;
use crate::{watermark::WatermarkFormat, web::status::StatusCheck};
use errors::Fault;
use formats::options;

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Endpoint {
    pub(super) path: String,
    #[serde(default)]
    pub(super) method: Method,
    /// The fixed members of a POST's JSON body.
    #[serde(default)]
    pub(super) body: Map<String, Value>,
    #[serde(default)]
    pub(super) items: String,
    pub(super) updated: String,
    pub(super) updated_format: Option<WatermarkFormat>,
    #[serde(default = "page")]
    pub(super) page: String,
    #[serde(default = "size")]
    pub(super) size: String,
    /// The name of the offset parameter. It is sent instead of `page`.
    pub(super) offset: Option<String>,
    /// The offset of the first row.
    #[serde(default)]
    pub(super) first_offset: u64,
    pub(super) since: Option<String>,
    #[serde(default = "page_size")]
    pub(super) page_size: u64,
    #[serde(default = "first_page")]
    pub(super) first_page: u64,
    #[serde(default)]
    pub(super) ends_short: bool,
    pub(super) overlap: Option<String>,
    /// The name of the cursor parameter. `next` is the JSON pointer to its next value in the response.
    pub(super) cursor: Option<String>,
    pub(super) next: Option<String>,
    /// The JSON pointer to the response's status code. `good` lists the success codes, and `expired` those of an expired
    /// cursor.
    pub(super) code: Option<String>,
    #[serde(default)]
    pub(super) good: Vec<String>,
    #[serde(default)]
    pub(super) expired: Vec<String>,
    /// The JSON pointer to the total number of rows.
    pub(super) total: Option<String>,
    /// The location of the next-page link: a JSON pointer, a header name, or `none`. By default, any conventional location is
    /// used.
    pub(super) link: Option<String>,
    /// Detects failures reported in the body when `good` is not configured.
    #[serde(skip)]
    pub(super) status: Arc<StatusCheck>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
pub(super) enum Method {
    #[default]
    #[serde(rename = "GET", alias = "get")]
    Get,
    #[serde(rename = "POST", alias = "post")]
    Post,
}

impl Endpoint {
    /// For a POST, moves the paging parameters from the query of `url` into a JSON body, and returns the headers and that body.
    pub(super) fn take_post(&self, url: &mut Url) -> Option<(HeaderMap, String)> {
        if self.method == Method::Get {
            return None;
        }
        let (mut body, mut query) = (Value::Object(self.body.clone()), Vec::new());
        for (name, text) in url.query_pairs().into_owned() {
            let is = |option: &Option<String>| option.as_ref() == Some(&name);
            let is_count = name == self.page || name == self.size || is(&self.offset);
            if !is_count && !is(&self.since) && !is(&self.cursor) {
                query.push((name, text));
                continue;
            }
            let is_number = is_count
                || is(&self.since)
                    && self
                        .updated_format
                        .is_some_and(|format| !matches!(format, WatermarkFormat::Timestamp | WatermarkFormat::Digits));
            let value = text.parse::<u64>().ok().filter(|_| is_number).map_or_else(|| text.into(), Value::from);
            // `page.no` is the member `no` of the object `page`.
            let member = name.split('.').fold(&mut body, |parent, name| {
                if !parent.is_object() {
                    *parent = Value::Null;
                }
                &mut parent[name]
            });
            *member = value;
        }
        url.set_query(None);
        if !query.is_empty() {
            url.query_pairs_mut().extend_pairs(query);
        }
        let json = || HeaderValue::from_static("application/json");
        Some((HeaderMap::from_iter([(CONTENT_TYPE, json()), (ACCEPT, json())]), body.to_string()))
    }

    /// Returns whether the adapter's `link` option says where to find the next-page link in a response, as opposed to being
    /// unset or off. Paging then uses links only.
    pub(super) fn names_link(&self) -> bool {
        self.link.as_deref().is_some_and(|location| location != link::OFF)
    }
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

/// Validates the paging and status options: required pairs, conflicts and JSON pointer syntax.
pub(super) fn validate_paging_options(endpoint: &Endpoint, faults: &mut Vec<Fault>) {
    if endpoint.method == Method::Get && !endpoint.body.is_empty() {
        faults.push(options::invalid_option("body", "requires `method = \"POST\"`"));
    }
    if endpoint.cursor.is_some() != endpoint.next.is_some() {
        faults.push(
            options::invalid_option("cursor", "must be set together with `next`").expected("a parameter and a JSON pointer"),
        );
    }
    if endpoint.cursor.is_some() && endpoint.offset.is_some() {
        faults.push(options::invalid_option("offset", "cannot be combined with `cursor`").expected("one of them"));
    }
    if endpoint.names_link() && (endpoint.cursor.is_some() || endpoint.offset.is_some()) {
        faults.push(options::invalid_option("link", "cannot be combined with `cursor` or `offset`").expected("one of them"));
    }
    if endpoint.link.as_deref().is_some_and(|location| !location.starts_with('/') && HeaderName::try_from(location).is_err()) {
        faults.push(
            options::invalid_option("link", "is neither a JSON pointer nor a header name").expected("for example `/paging/more`"),
        );
    }
    if endpoint.first_offset > u64::from(endpoint.offset.is_some()) {
        faults.push(
            options::invalid_option("first_offset", "sets the first value of `offset`")
                .expected("0 or 1, together with `offset`"),
        );
    }
    if endpoint.code.is_some() == (endpoint.expired.is_empty() && endpoint.good.is_empty()) {
        let list = if endpoint.good.is_empty() { "expired" } else { "good" };
        faults.push(
            options::invalid_option(list, "must be set together with `code`").expected("a JSON pointer and a list of codes"),
        );
    }
    let pointers = [
        ("items", Some(&endpoint.items)),
        ("next", endpoint.next.as_ref()),
        ("code", endpoint.code.as_ref()),
        ("total", endpoint.total.as_ref()),
    ];
    for (name, pointer) in pointers {
        if pointer.is_some_and(|pointer| !pointer.is_empty() && !pointer.starts_with('/')) {
            faults.push(options::invalid_option(name, "is not a JSON pointer").expected("for example `/data/list`"));
        }
    }
}
