//! One answer of an interface that nobody has described yet.

use serde_json::Value;
use url::Url;

use crate::source::{
    Error,
    live::{Rows, Shown},
    web::client::{Ask, Client, Key, Line, Token, Verdict, too_large},
};
use base::error::Fault;

/// What interfaces call the number of all rows.
const TOTALS: [&str; 7] = ["total", "totalcount", "totalrows", "totalelements", "totalrecords", "recordcount", "count"];
/// How deep it is looked for.
const DEEPEST: usize = 3;

/// Asks once, as the address says. `shown` is its path with variables in place of their values: faults and the object are named by it.
///
/// # Errors
/// There is no answer, or one that is of no use.
pub async fn look(url: &Url, shown: &str, header: Option<&str>, token: Option<&str>) -> Result<Shown, Error> {
    let refused = |fault: Fault| Error::Refused(fault);
    let key = token.map(|token| Token::new(header, token)).transpose().map_err(refused)?.map_or(Key::None, Key::Fixed);
    let client = Client::new(Line::new(None).map_err(refused)?, key);
    let ask = Ask { url: url.clone(), shown, post: None, reads: &[200] };
    let read = |_: u16, bytes: Option<Vec<u8>>| bytes.map_or_else(|| Verdict::Lasting(too_large()), Verdict::Done);
    let body = client.fetch(&ask, &read).await?;
    let mut options = paging(url);
    let document = serde_json::from_slice(&body).unwrap_or_default();
    options.extend(total(&document, "", DEEPEST).map(|pointer| ("total".to_owned(), pointer.into())));
    let name = shown.rsplit('/').find(|part| !part.is_empty() && !part.contains("${")).unwrap_or("rows");
    let name: String = name.chars().map(|c| if c.is_alphanumeric() || c == '_' { c } else { '-' }).collect();
    Ok(Shown { name, options, key: Vec::new(), version: None, rows: Rows::Document(body) })
}

/// The path, and what the parameters of the address say of pages.
fn paging(url: &Url) -> toml::Table {
    let (mut options, mut rest) = (toml::Table::new(), url.clone());
    rest.set_query(None);
    let mut put = |name: &str, value: toml::Value| options.insert(name.to_owned(), value).is_none();
    for (name, value) in url.query_pairs() {
        let (lower, number) = (name.to_lowercase(), value.parse::<i64>().ok());
        let is_size = ["size", "limit", "rows", "per"].iter().any(|word| lower.contains(word));
        match number {
            Some(size @ 1..=1000) if is_size && put("size", name.as_ref().into()) => drop(put("page_size", size.into())),
            Some(first) if !is_size && lower.contains("page") && put("page", name.as_ref().into()) => {
                // Who looks at the third page all the same wants all of them.
                if first == 0 {
                    put("first_page", 0.into());
                }
            }
            _ => drop(rest.query_pairs_mut().append_pair(&name, &value)),
        }
    }
    let query = rest.query().map(|query| format!("?{query}")).unwrap_or_default();
    options.insert("path".to_owned(), format!("{}{query}", rest.path()).into());
    options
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
