//! One answer of an interface that nobody has described yet.

use serde_json::Value;
use url::Url;

use crate::{
    decode::mark,
    source::{
        Error,
        live::{Rows, Shown},
        web::client::{Ask, Client, Key, Line, Token, Verdict, too_large},
    },
};
use base::error::Fault;

/// What interfaces call the number of all rows.
const TOTALS: [&str; 7] = ["total", "totalcount", "totalrows", "totalelements", "totalrecords", "recordcount", "count"];
/// How deep it is looked for.
const DEEPEST: usize = 3;
/// Parts of the names of the parameter for the size of a page, and whole names that mean it where there is no such one.
const SIZES: [&str; 4] = ["size", "limit", "rows", "perpage"];
const LENGTHS: [&str; 4] = ["length", "per", "take", "maxresultcount"];
/// Names of the parameter for the rows that are passed over. `start` may as well be a day, unless it is 0.
const OFFSETS: [&str; 3] = ["offset", "skip", "skipcount"];
const STARTS: [&str; 2] = ["startrow", "startindex"];

/// Asks once, as the address says. `shown` is its path with variables in place of their values: faults and the object are named by it.
///
/// # Errors
/// There is no answer, or one that is of no use.
pub async fn look(url: &Url, shown: &str, header: Option<&str>, token: Option<&str>) -> Result<Shown, Error> {
    let refused = |fault: Fault| Error::Refused(fault);
    let key = token.map(|token| Token::new(header, token)).transpose().map_err(refused)?.map_or(Key::None, Key::Fixed);
    let client = Client::new(Line::new("", None).map_err(refused)?, key);
    let ask = Ask { url: url.clone(), shown, post: None, reads: &[200] };
    let read = |_: u16, _: &str, bytes: Option<Vec<u8>>| bytes.map_or_else(|| Verdict::Lasting(too_large()), Verdict::Done);
    let body = client.fetch(&ask, &read).await?;
    let mut options = paging(url);
    let document = serde_json::from_slice(mark::without(&body)).unwrap_or_default();
    options.extend(total(&document, "", DEEPEST).map(|pointer| ("total".to_owned(), pointer.into())));
    let name = shown.rsplit('/').find(|part| !part.is_empty() && !part.contains("${")).unwrap_or("rows");
    let name: String = name.chars().map(|c| if c.is_alphanumeric() || c == '_' { c } else { '-' }).collect();
    Ok(Shown { name, options, key: Vec::new(), version: None, rows: Rows::Document(body) })
}

/// The path, and what the parameters of the address say of pages.
fn paging(url: &Url) -> toml::Table {
    let mut pairs: Vec<(String, String)> = url.query_pairs().into_owned().collect();
    let is_size = |name: &str| SIZES.iter().any(|word| name.contains(word));
    let size = take(&mut pairs, |name, size| is_size(name) && (1..=1000).contains(&size))
        .or_else(|| take(&mut pairs, |name, size| LENGTHS.contains(&name) && (1..=1000).contains(&size)));
    let page = take(&mut pairs, |name, _| name.contains("page") && !is_size(name))
        .or_else(|| take(&mut pairs, |name, _| name == "current"));
    // Without a size a start goes with an end, which would stay in the path: all behind the first page would be empty.
    let is_start = |name: &str, rows: i64| size.is_some() && (STARTS.contains(&name) || (name == "start" && rows == 0));
    let is_offset = |name: &str, rows: i64| OFFSETS.contains(&name) || is_start(name, rows);
    let mut options = toml::Table::new();
    if let Some((name, first)) = page {
        options.insert("page".to_owned(), name.into());
        // Who looks at the third page all the same wants all of them.
        if first == 0 {
            options.insert("first_page".to_owned(), 0.into());
        }
    } else if let Some((name, first)) = take(&mut pairs, is_offset) {
        // Who skips one row has not begun with the first.
        if first == 1 && !name.to_lowercase().starts_with("skip") {
            options.insert("first_offset".to_owned(), 1.into());
        }
        options.insert("offset".to_owned(), name.into());
    }
    if let Some((name, rows)) = size {
        options.insert("size".to_owned(), name.into());
        options.insert("page_size".to_owned(), rows.into());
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

/// Takes out the first parameter whose name, in small letters and without `_`, and whose number fit.
fn take(pairs: &mut Vec<(String, String)>, fits: impl Fn(&str, i64) -> bool) -> Option<(String, i64)> {
    let (at, number) = pairs.iter().enumerate().find_map(|(at, (name, value))| {
        let number: i64 = value.parse().ok()?;
        fits(&name.to_lowercase().replace(['_', '-'], ""), number).then_some((at, number))
    })?;
    Some((pairs.remove(at).0, number))
}

/// The pointer to the number of all rows.
fn total(value: &Value, pointer: &str, deeper: usize) -> Option<String> {
    let (fields, rows) = (value.as_object()?, longest_list(value));
    let here = fields.iter().find(|(name, value)| {
        let plain = name.to_lowercase().replace('_', "");
        // `count` may as well be the rows of this page, after which the hub would ask for no more.
        let is_of_page = plain == "count" && value.as_u64() == Some(rows as u64);
        value.is_u64() && TOTALS.contains(&plain.as_str()) && !is_of_page
    });
    let at = |name: &str| format!("{pointer}/{}", name.replace('~', "~0").replace('/', "~1"));
    here.map(|(name, _)| at(name))
        .or_else(|| fields.iter().filter(|_| deeper > 0).find_map(|(name, value)| total(value, &at(name), deeper - 1)))
}

/// The length of the longest list that is in no other.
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
    fn an_address_tells_how_its_pages_are_asked_for() {
        let options = paging(&"http://host/api/list?type=A&pageNo=0&pageSize=50".parse().unwrap());
        let expected = "first_page = 0\npage = 'pageNo'\npage_size = 50\npath = '/api/list?type=A'\nsize = 'pageSize'";
        assert_eq!(options, expected.parse().unwrap());
        assert_eq!(paging(&"http://host/list".parse().unwrap()), "path = '/list'".parse().unwrap());
    }

    /// They stayed in the path, and every page was the first.
    #[test]
    fn current_and_offsets_are_known() {
        for (query, expected) in [
            ("personType=1&current=1&size=20", "path = '/a?personType=1'\npage = 'current'\nsize = 'size'"),
            ("current=1&length=3&pageNo=1&size=20", "path = '/a?current=1&length=3'\npage = 'pageNo'\nsize = 'size'"),
            ("offset=40&limit=20", "path = '/a'\noffset = 'offset'\nsize = 'limit'"),
            ("startRow=1&limit=20", "path = '/a'\noffset = 'startRow'\nfirst_offset = 1\nsize = 'limit'"),
            ("skip=1&limit=20", "path = '/a'\noffset = 'skip'\nsize = 'limit'"),
            ("start=0&length=20", "path = '/a'\noffset = 'start'\nsize = 'length'"),
            ("SkipCount=0&MaxResultCount=20", "path = '/a'\noffset = 'SkipCount'\nsize = 'MaxResultCount'"),
            ("start=20170703&limit=20", "path = '/a?start=20170703'\nsize = 'limit'"),
        ] {
            let expected: toml::Table = format!("{expected}\npage_size = 20").parse().unwrap();
            assert_eq!(paging(&format!("http://host/a?{query}").parse().unwrap()), expected);
        }
        assert!(!paging(&"http://host/a?startRow=1&endRow=20".parse().unwrap()).contains_key("offset"));
    }

    #[test]
    fn the_number_of_all_rows_is_found() {
        assert_eq!(
            total(&json!({ "code": 0, "data": { "total_count": 7, "list": [] } }), "", 3).as_deref(),
            Some("/data/total_count")
        );
        assert_eq!(total(&json!([{ "total": 7 }]), "", 3), None);
    }

    /// Of a server that gives fewer rows than it is asked for, the first page alone was read.
    #[test]
    fn the_rows_of_one_page_are_no_total() {
        assert_eq!(total(&json!({ "count": 2, "total": 7, "list": [{}, {}] }), "", 3).as_deref(), Some("/total"));
        assert_eq!(total(&json!({ "count": 2, "data": { "list": [{}, {}] } }), "", 3), None);
        assert_eq!(total(&json!({ "count": 7, "results": [{}, {}] }), "", 3).as_deref(), Some("/count"));
    }
}
