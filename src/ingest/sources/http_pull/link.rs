//! Finds the link to the next page in a response.

use reqwest::header::{HeaderMap, LINK};
use serde_json::Value;

/// The value of the option `link` that turns links off.
pub(super) const OFF: &str = "none";

/// Fields that hold a URL by definition: OData, JSON:API, HAL, Laravel and others.
const URL_FIELDS: [&str; 13] = [
    "/@odata.nextLink",
    "/odata.nextLink",
    "/@nextLink",
    "/__next",
    "/links/next",
    "/_links/next",
    "/nextLink",
    "/next_link",
    "/nextUrl",
    "/next_url",
    "/nextPageUrl",
    "/next_page_url",
    "/nextRecordsUrl",
];
/// Fields that hold a URL on some servers, and a cursor or a page number on others.
const AMBIGUOUS_FIELDS: [&str; 6] = ["/next", "/next_page", "/nextPage", "/paging/next", "/pagination/next", "/meta/next"];
/// Fields which show that a server uses links, even on its last page.
const MARKERS: [&str; 4] = ["/@odata.context", "/odata.metadata", "/links", "/_links"];

/// The link to the next page found in a response, or the reason why there is none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum NextLink {
    /// An absolute or relative URL.
    To(String),
    /// A value that announces another page but is no URL.
    Cursor,
    /// The server uses links, and has none to a next page.
    Last,
    #[default]
    Absent,
}

/// Finds a response's next-page link at the JSON pointer or header that `option` names, or at the conventional locations if it
/// is `None`. `items` is the JSON pointer to the rows.
pub(super) fn find(option: Option<&str>, headers: &HeaderMap, document: &Value, items: &str) -> NextLink {
    let found = match option {
        None => return conventional(headers, document, items),
        Some(OFF) => return NextLink::Absent,
        Some(pointer) if pointer.starts_with('/') => document.pointer(pointer).and_then(href).map(str::to_owned),
        Some(name) if name.eq_ignore_ascii_case(LINK.as_str()) => in_link_header(headers),
        Some(name) => headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()).trim().to_owned()),
    };
    found.filter(|url| !url.is_empty()).map_or(NextLink::Last, NextLink::To)
}

fn conventional(headers: &HeaderMap, document: &Value, items: &str) -> NextLink {
    // The link may be at the top level or beside the rows. A document that is itself a row has none.
    let beside_rows = items.rsplit_once('/').and_then(|(parent, _)| document.pointer(parent));
    let objects = [beside_rows.map(|_| document), beside_rows];
    let at = |pointers: &[&str]| -> Vec<&Value> {
        objects.into_iter().flatten().flat_map(|object| pointers.iter().filter_map(move |at| object.pointer(at))).collect()
    };
    let (urls, ambiguous, markers) = (at(&URL_FIELDS), at(&AMBIGUOUS_FIELDS), at(&MARKERS));
    // Oracle, FHIR and Spring list their links as `{"rel": "next", "href": …}`.
    let listed = at(&["/links", "/_links", "/link"]).into_iter().filter_map(Value::as_array).flatten();
    let listed = listed.filter(|link| link["rel"] == "next" || link["relation"] == "next");
    let candidates: Vec<&str> = ambiguous.iter().copied().filter_map(href).collect();
    let in_body = urls.iter().copied().chain(listed).find_map(href);
    let in_body = in_body.or_else(|| candidates.iter().copied().find(|text| looks_like_url(text)));
    match in_link_header(headers).or_else(|| in_body.map(str::to_owned)) {
        Some(url) => NextLink::To(url),
        None if candidates.iter().any(|text| text.parse::<i64>().is_err()) => NextLink::Cursor,
        None if headers.contains_key(LINK) || urls.len() + ambiguous.len() + markers.len() > 0 => NextLink::Last,
        None => NextLink::Absent,
    }
}

/// Returns the URL of a link that is a string, a link object, or an array of these.
fn href(link: &Value) -> Option<&str> {
    match link {
        Value::String(url) => Some(url.trim()).filter(|url| !url.is_empty()),
        Value::Object(fields) => ["href", "url", "link"].iter().find_map(|name| href(fields.get(*name)?)),
        Value::Array(links) => href(links.first()?),
        _ => None,
    }
}

fn looks_like_url(text: &str) -> bool {
    // A cursor in base64 may contain slashes, but ends with padding more often than a path does.
    text.contains('?') || text.contains("://") || (text.starts_with(['/', '.']) && !text.ends_with('='))
}

/// Returns the target of `rel="next"` in the `Link` headers (RFC 8288).
fn in_link_header(headers: &HeaderMap) -> Option<String> {
    headers.get_all(LINK).iter().find_map(|value| {
        let value = String::from_utf8_lossy(value.as_bytes());
        split(&value, ',').into_iter().find_map(|link| {
            let (target, parameters) = link.trim().strip_prefix('<')?.split_once('>')?;
            let mut parameters = split(parameters, ';').into_iter().filter_map(|parameter| parameter.split_once('='));
            let (_, relations) = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("rel"))?;
            let mut relations = relations.trim().trim_matches(['"', '\'']).split_whitespace();
            relations.any(|relation| relation.eq_ignore_ascii_case("next")).then(|| target.trim().to_owned())
        })
    })
}

/// Splits at each `separator` outside `<…>` and quoted strings.
fn split(text: &str, separator: char) -> Vec<&str> {
    let (mut parts, mut start, mut closing, mut is_escaped) = (Vec::new(), 0, None, false);
    for (at, character) in text.char_indices() {
        match (closing, character) {
            _ if is_escaped => is_escaped = false,
            (Some('"'), '\\') => is_escaped = true,
            (Some(end), _) if character == end => closing = None,
            (None, '<') => closing = Some('>'),
            (None, '"') => closing = Some('"'),
            (None, _) if character == separator => {
                parts.push(&text[start..at]);
                start = at + 1;
            }
            _ => {}
        }
    }
    parts.push(&text[start..]);
    parts
}
