//! Samples an HTTP API that has no adapter yet, and infers its paging options from the URL and one response.

use reqwest::header::HeaderMap;
use serde_json::Value;
use url::{Url, form_urlencoded};

use crate::{
    Error,
    object_sample::{ObjectSample, SampleRows},
    web::client::{AuthHeader, Client, ClientAuth, HttpRequest, ResponseOutcome, RetryingClient, too_large},
};
use errors::Fault;
use formats::bom;
use model::china::date;

/// A pseudo-option that accompanies `since` and holds its sample value from the URL. The code that writes the adapter must
/// remove it.
pub const SINCE_LIKE: &str = "since_like";

/// Common field names for the total number of rows.
const TOTALS: [&str; 7] = ["total", "totalcount", "totalrows", "totalelements", "totalrecords", "recordcount", "count"];
/// Common field names for a response's status code. `status` is excluded because it may describe the requested rows.
const CODES: [&str; 5] = ["code", "errcode", "errorcode", "retcode", "resultcode"];
/// Maximum nesting depth searched for the total.
const MAX_SEARCH_DEPTH: usize = 3;
/// Substrings of page size parameter names. [`LENGTHS`] lists whole names that are used as a fallback.
const SIZES: [&str; 4] = ["size", "limit", "rows", "perpage"];
const LENGTHS: &str = "length per take maxresultcount pagecount showcount pagelength count myts mysl 每页条数";
/// Names of page number parameters. Other names containing `page` rank lower, because `isPage=1` is a flag.
const PAGES: &str = "page pageno pagenum pagenumber pageindex currentpage currpage curpage nowpage pagenow dqy yema 页码 当前页";
/// Substrings of a "changed since" parameter name, which must also contain one from [`AFTER`]. `updateTime` alone may mean an
/// exact match.
const CHANGED: &str = "update modif changed gxsj xgsj gxrq xgrq 更新 修改";
const AFTER: &str = "since after start begin from 开始 起";
/// Names of parameters whose four-digit value is a year.
const YEARS: &str = "year nd nf niandu nianfen 年度 年份";
/// Names of offset parameters. `start` counts only with the value 0, because it may be a date.
const OFFSETS: &str = "offset pageoffset skip skipcount";
const STARTS: [&str; 2] = ["startrow", "startindex"];

/// Requests `url` once and returns the response with the adapter options inferred from it. `token` is sent in the HTTP header
/// `header`. `shown` is the URL's path with variables in place of their values, used in errors and for the source object's
/// name.
///
/// # Errors
/// The request failed or the response is unusable.
pub async fn sample_endpoint(url: &Url, shown: &str, header: Option<&str>, token: Option<&str>) -> Result<ObjectSample, Error> {
    let rejected = |fault: Fault| Error::Refused(fault);
    let auth = token
        .map(|token| AuthHeader::new(header, token))
        .transpose()
        .map_err(rejected)?
        .map_or(ClientAuth::None, ClientAuth::Fixed);
    let client = Client::new(RetryingClient::new("", None).map_err(rejected)?, auth);
    let request = HttpRequest { url: url.clone(), shown, post: None, reads: &[200] };
    let read = |_: u16, _: &HeaderMap, bytes: Option<Vec<u8>>| {
        bytes.map_or_else(|| ResponseOutcome::Permanent(too_large()), ResponseOutcome::Done)
    };
    let body = client.fetch(&request, &read).await?;
    let mut options = infer_paging_options(url);
    let document = serde_json::from_slice(bom::strip_utf8_bom(&body)).unwrap_or_default();
    options.extend(total(&document, "", MAX_SEARCH_DEPTH).map(|pointer| ("total".to_owned(), pointer.into())));
    options.extend(infer_success_options(&document));
    let name = shown.rsplit('/').find(|part| !part.is_empty() && !part.contains("${")).unwrap_or("rows");
    let name: String = name.chars().map(|c| if c.is_alphanumeric() || c == '_' { c } else { '-' }).collect();
    Ok(ObjectSample {
        name,
        options,
        key: Vec::new(),
        version: None,
        comments: std::collections::BTreeMap::new(),
        rows: SampleRows::Document(body),
    })
}

/// Infers the path, paging and `since` options from a URL's query parameters.
fn infer_paging_options(url: &Url) -> toml::Table {
    let mut pairs: Vec<(String, String)> = url.query_pairs().into_owned().collect();
    let is_size = |name: &str| SIZES.iter().any(|word| name.contains(word));
    let size = take_parameter(&mut pairs, |name, size| is_size(name) && (1..=1000).contains(&size))
        .or_else(|| take_parameter(&mut pairs, |name, size| is_one_of(name, LENGTHS) && (1..=1000).contains(&size)));
    // In `pageNum=20&page=1` the first is the size.
    let page = take_parameter(&mut pairs, |name, number| is_one_of(name, PAGES) && number <= 1)
        .or_else(|| take_parameter(&mut pairs, |name, _| is_one_of(name, PAGES)))
        .or_else(|| take_parameter(&mut pairs, |name, _| name.contains("page") && !is_size(name) && !name.ends_with("offset")))
        .or_else(|| take_parameter(&mut pairs, |name, _| name == "current"));
    // Without a size parameter, a start is paired with an end. The end would stay in the path and make all later pages empty.
    let is_start = |name: &str, rows: i64| size.is_some() && (STARTS.contains(&name) || (name == "start" && rows == 0));
    let is_offset = |name: &str, rows: i64| is_one_of(name, OFFSETS) || is_start(name, rows);
    let mut options = toml::Table::new();
    if let Some((name, first)) = page {
        options.insert("page".to_owned(), name.into());
        // A sample URL for page 3 still means that all pages are wanted.
        if first == 0 {
            options.insert("first_page".to_owned(), 0.into());
        }
    } else if let Some((name, first)) = take_parameter(&mut pairs, is_offset) {
        // `skip=1` skips a row and does not mean that offsets start at 1.
        if first == 1 && !name.to_lowercase().starts_with("skip") {
            options.insert("first_offset".to_owned(), 1.into());
        }
        options.insert("offset".to_owned(), name.into());
    }
    if let Some((name, rows)) = size {
        options.insert("size".to_owned(), name.into());
        options.insert("page_size".to_owned(), rows.into());
    }
    if let Some(at) = pairs.iter().position(|(name, value)| is_since(&normalize_name(name)) && is_time(value)) {
        let (name, time) = pairs.remove(at);
        options.insert("since".to_owned(), name.into());
        options.insert(SINCE_LIKE.to_owned(), time.into());
    }
    let mut rest = url.clone();
    rest.set_query(None);
    for (name, value) in &pairs {
        rest.query_pairs_mut().append_pair(name, value);
    }
    let query = rest.query().map(|query| format!("?{query}")).unwrap_or_default();
    options.insert("path".to_owned(), format!("{}{query}", rest.path()).into());
    options
}

/// Returns whether a URL path or its query contains a hard-coded day, month, year or timestamp, such as `?month=2017-07`. Every
/// poll would send that value unchanged.
pub fn has_time(path: &str) -> bool {
    let is_year = |value: &str| value.parse::<u16>().is_ok_and(|year| (1900..2100).contains(&year));
    let (base_path, query) = path.split_once('?').unwrap_or((path, ""));
    let mut pairs = form_urlencoded::parse(query.as_bytes());
    base_path.split('/').any(is_time)
        || pairs.any(|(name, value)| is_time(&value) || (is_one_of(&normalize_name(&name), YEARS) && is_year(&value)))
}

/// Returns whether a value is a month, starts with a date (including ranges), or is a Unix time in seconds or milliseconds.
fn is_time(value: &str) -> bool {
    let counts = matches!(value.len(), 10 | 13) && value.starts_with('1') && value.parse::<u64>().is_ok();
    counts || [Some(value), value.get(..10)].into_iter().flatten().any(|text| date::yyyymm(text).is_ok())
}

/// Returns whether a parameter name means "changed since". `beginTime` does not: it may filter by application date and miss
/// changes to older records.
fn is_since(name: &str) -> bool {
    let has = |words: &str| words.split(' ').any(|word| name.contains(word));
    name == "since" || (has(CHANGED) && has(AFTER))
}

/// Lowercases a parameter name and removes `_` and `-`.
fn normalize_name(name: &str) -> String {
    name.to_lowercase().replace(['_', '-'], "")
}

/// Returns whether the last dotted segment of `name` is in the space-separated list, so that `pager.offset` matches `offset`.
fn is_one_of(name: &str, names: &str) -> bool {
    names.split(' ').any(|one| name.rsplit('.').next() == Some(one))
}

/// Removes from the query `pairs` the first parameter with an integer value that satisfies `fits`, and returns its name and
/// value. `fits` receives the name in lowercase, without `_` and `-`.
fn take_parameter(pairs: &mut Vec<(String, String)>, fits: impl Fn(&str, i64) -> bool) -> Option<(String, i64)> {
    let (at, number) = pairs.iter().enumerate().find_map(|(at, (name, value))| {
        let number: i64 = value.parse().ok()?;
        fits(&normalize_name(name), number).then_some((at, number))
    })?;
    Some((pairs.remove(at).0, number))
}

/// Returns the JSON pointer to a field that holds the total number of rows, recognized by names such as `total`. Searches
/// `value`, which is at `pointer` in the response, and up to `depth_left` levels below it.
fn total(value: &Value, pointer: &str, depth_left: usize) -> Option<String> {
    let (fields, rows) = (value.as_object()?, longest_list(value));
    let found = fields.iter().find(|(name, value)| {
        let name = normalize_name(name);
        // Java services serialize long integers as strings.
        let number = value.as_u64().or_else(|| value.as_str()?.parse().ok());
        // `count` may be the row count of this page, which would stop paging early.
        let is_of_page = name == "count" && number == Some(rows as u64);
        number.is_some() && TOTALS.contains(&name.as_str()) && !is_of_page
    });
    let at = |name: &str| format!("{pointer}/{}", name.replace('~', "~0").replace('/', "~1"));
    found
        .map(|(name, _)| at(name))
        .or_else(|| fields.iter().filter(|_| depth_left > 0).find_map(|(name, value)| total(value, &at(name), depth_left - 1)))
}

/// Infers the adapter options `code` (where the status code is) and `good` (its success value) from a response that has rows.
/// Returns an empty table if no status field is found. Without these options, a server failure looks like the end of the rows.
fn infer_success_options(response: &Value) -> toml::Table {
    let mut fields = response.as_object().into_iter().flatten().filter(|_| longest_list(response) > 0);
    let found = fields.find_map(|(name, value)| {
        let code = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let is_good = matches!(code.as_str(), "1" | "200") || (!code.is_empty() && code.bytes().all(|digit| digit == b'0'));
        (is_good && CODES.contains(&normalize_name(name).as_str())).then_some((name, code))
    });
    let options = found.into_iter().flat_map(|(name, code)| [("code", format!("/{name}").into()), ("good", vec![code].into())]);
    options.map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Returns the length of the longest array that is not inside another array.
fn longest_list(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.len(),
        Value::Object(fields) => fields.values().map(longest_list).max().unwrap_or_default(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn paging_options_are_inferred_from_the_url() {
        let options = infer_paging_options(&"http://host/api/list?type=A&pageNo=0&pageSize=50".parse().unwrap());
        let expected = "first_page = 0\npage = 'pageNo'\npage_size = 50\npath = '/api/list?type=A'\nsize = 'pageSize'";
        assert_eq!(options, expected.parse().unwrap());
        assert_eq!(infer_paging_options(&"http://host/list".parse().unwrap()), "path = '/list'".parse().unwrap());
    }

    /// If left in the path, they would make every request return the first page.
    #[test]
    fn current_and_offset_parameters_are_recognised() {
        for (query, expected) in [
            ("personType=1&current=1&size=20", "path = '/a?personType=1'\npage = 'current'\nsize = 'size'"),
            ("current=1&length=3&pageNo=1&size=20", "path = '/a?current=1&length=3'\npage = 'pageNo'\nsize = 'size'"),
            ("offset=40&limit=20", "path = '/a'\noffset = 'offset'\nsize = 'limit'"),
            ("startRow=1&limit=20", "path = '/a'\noffset = 'startRow'\nfirst_offset = 1\nsize = 'limit'"),
            ("skip=1&limit=20", "path = '/a'\noffset = 'skip'\nsize = 'limit'"),
            ("start=0&length=20", "path = '/a'\noffset = 'start'\nsize = 'length'"),
            ("SkipCount=0&MaxResultCount=20", "path = '/a'\noffset = 'SkipCount'\nsize = 'MaxResultCount'"),
            ("pageCount=20&pageIndex=1", "path = '/a'\npage = 'pageIndex'\nsize = 'pageCount'"),
            ("isPage=1&currPage=3&showCount=20", "path = '/a?isPage=1'\npage = 'currPage'\nsize = 'showCount'"),
            ("dqy=1&myts=20", "path = '/a'\npage = 'dqy'\nsize = 'myts'"),
            ("pager.offset=0&pageSize=20", "path = '/a'\noffset = 'pager.offset'\nsize = 'pageSize'"),
            ("start=20170703&limit=20", "path = '/a?start=20170703'\nsize = 'limit'"),
        ] {
            let expected: toml::Table = format!("{expected}\npage_size = 20").parse().unwrap();
            assert_eq!(infer_paging_options(&format!("http://host/a?{query}").parse().unwrap()), expected);
        }
        assert!(!infer_paging_options(&"http://host/a?startRow=1&endRow=20".parse().unwrap()).contains_key("offset"));
    }

    /// A time that stays in the path unnoticed makes every poll read everything since that day, or nothing after it.
    #[test]
    fn time_parameter_becomes_since_or_is_flagged() {
        for (query, since, is_left) in [
            ("updated_since=2026-01-01&areaCode=220104003001&deptId=10001&no=2026", Some("updated_since"), false),
            ("startGxsj=20260101000000", Some("startGxsj"), false),
            ("since=1767225600000", Some("since"), false),
            ("updateTimeEnd=2026-02-01&updateTimeBegin=2026-01-01T00:00:00+08:00", Some("updateTimeBegin"), true),
            ("updateTime=2026-01-01", None, true),
            ("kssj=2026-01-01%2000:00:00", None, true),
            ("ffny=202601", None, true),
            ("nd=2026", None, true),
        ] {
            let options = infer_paging_options(&format!("http://host/a?{query}").parse().unwrap());
            let text = |name: &str| options.get(name).and_then(toml::Value::as_str);
            assert_eq!((text("since"), has_time(text("path").unwrap())), (since, is_left), "{query}");
            assert_eq!(text(SINCE_LIKE).is_some(), since.is_some(), "{query}");
        }
    }

    #[test]
    fn total_row_count_is_found() {
        assert_eq!(
            total(&json!({ "code": 0, "data": { "total_count": 7, "list": [] } }), "", 3).as_deref(),
            Some("/data/total_count")
        );
        assert_eq!(total(&json!([{ "total": 7 }]), "", 3), None);
    }

    /// Otherwise a failed last page would look like the end, and a full load would delete its rows.
    #[test]
    fn code_of_a_response_with_rows_is_the_success_code() {
        let response = json!({ "code": 200, "data": { "total": "94", "records": [{}] } });
        assert_eq!(infer_success_options(&response), "code = '/code'\ngood = ['200']".parse().unwrap());
        assert_eq!(total(&response, "", 3).as_deref(), Some("/data/total"));
        for other in [json!({ "code": "220102", "rows": [{}] }), json!({ "code": 200, "rows": [] }), json!([{ "code": 0 }])] {
            assert!(infer_success_options(&other).is_empty(), "{other}");
        }
    }

    /// Otherwise only the first page would be read from a server that returns fewer rows than requested.
    #[test]
    fn page_row_count_is_not_taken_for_the_total() {
        assert_eq!(total(&json!({ "count": 2, "total": 7, "list": [{}, {}] }), "", 3).as_deref(), Some("/total"));
        assert_eq!(total(&json!({ "count": 2, "data": { "list": [{}, {}] } }), "", 3), None);
        assert_eq!(total(&json!({ "count": 7, "results": [{}, {}] }), "", 3).as_deref(), Some("/count"));
    }
}
