//! Parses the query parameters of list endpoints: pagination cursors, limits and time ranges. Unknown parameters are rejected
//! so that typos are noticed.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::problem::{PARAMETER, Problem};
use crate::repository::NewestFirst;

/// Default and maximum number of entries per page.
const DEFAULT_LIMIT: u32 = 100;
pub const MAX_LIMIT: u32 = 500;

/// The pagination and time range parameters of a list request.
#[derive(Debug, Default)]
pub struct Page {
    pub limit: u32,
    /// The time and ID of the last entry of the previous page.
    pub after: Option<(i64, String)>,
    pub from: Option<i64>,
    pub to: Option<i64>,
}

impl Page {
    /// Returns the number of rows to load: one more than the page shows, to find out whether another page follows.
    pub(crate) fn rows_to_load(&self) -> i64 {
        i64::from(self.limit) + 1
    }

    /// Returns the database query bounds (start position, earliest time and row limit) of this page, for a list that is sorted
    /// newest first.
    pub(crate) fn newest_first(&self) -> NewestFirst<'_> {
        let to = self.to.unwrap_or(i64::MAX);
        let (at, id) = self.after.as_ref().filter(|(at, _)| *at < to).map_or((to - 1, ""), |(at, id)| (*at, id.as_str()));
        NewestFirst { after_at: at, after_id: id, from: self.from.unwrap_or(0), limit: self.rows_to_load() }
    }
}

/// Parses the pagination and time range parameters `limit`, `after`, `from` and `to` from a query string. Other parameters are
/// rejected.
pub fn page(query: Option<&str>) -> Result<Page, Problem> {
    page_of(parameters(query), "after, limit, from and to")
}

/// Parses the pagination parameters like [`page`], but also accepts one extra query parameter, `name`, and returns its value if
/// present.
pub fn page_and(query: Option<&str>, name: &str) -> Result<(Page, Option<String>), Problem> {
    let (mut named, rest): (Vec<_>, Vec<_>) = parameters(query).into_iter().partition(|(key, _)| key == name);
    Ok((page_of(rest, &format!("after, limit, from, to and {name}"))?, named.pop().map(|(_, value)| value)))
}

/// Parses `limit`, `after`, `from` and `to` from decoded query parameters. Any other name is rejected, with an error message
/// that quotes `known` as the valid names.
fn page_of(pairs: Vec<(String, String)>, known: &str) -> Result<Page, Problem> {
    let mut page = Page { limit: DEFAULT_LIMIT, ..Page::default() };
    for (name, value) in pairs {
        match name.as_str() {
            "limit" => page.limit = limit(&value)?,
            "after" => page.after = Some(decode_cursor(&value)?),
            "from" => page.from = Some(parse_query_time(&value).ok_or_else(|| invalid_parameter("from"))?),
            "to" => page.to = Some(parse_query_time(&value).ok_or_else(|| invalid_parameter("to"))?),
            _ => return Err(unknown_parameter(known)),
        }
    }
    Ok(page)
}

/// Parses `limit` and `after` for a list nested in a response. Unknown parameters are ignored, for backward compatibility of
/// that route.
pub fn nested_page(query: Option<&str>) -> Result<Page, Problem> {
    let known = parameters(query).into_iter().filter(|(name, _)| name == "limit" || name == "after");
    page(Some(&url::form_urlencoded::Serializer::new(String::new()).extend_pairs(known).finish()))
}

/// Parses the query parameter `open` of `/v1/bills`, which says whether a day's delivery list also includes undelivered items.
/// It defaults to false. Other parameters are rejected.
pub fn open(query: Option<&str>) -> Result<bool, Problem> {
    let mut open = false;
    for (name, value) in parameters(query) {
        match (name.as_str(), value.as_str()) {
            ("open", "true") => open = true,
            ("open", "false") => open = false,
            ("open", _) => return Err(invalid_parameter("open")),
            _ => return Err(unknown_parameter("open")),
        }
    }
    Ok(open)
}

/// Takes rows fetched with `limit + 1` and returns the first `limit` of them with the cursor of the next page, or `None` on the
/// last page. `cursor` encodes the last row shown.
pub fn split_page<T>(found: &[T], limit: u32, cursor: impl FnOnce(&T) -> String) -> (&[T], Option<String>) {
    let shown = &found[..found.len().min(limit as usize)];
    let last = shown.last().filter(|_| found.len() > shown.len());
    (shown, last.map(cursor))
}

/// Parses the query string of a mailbox read into the numeric cursor `after` (0 by default) and the page size `limit`. Other
/// parameters are rejected.
pub fn mailbox_page(query: Option<&str>) -> Result<(i64, u32), Problem> {
    let (mut after, mut page_size) = (0, DEFAULT_LIMIT);
    for (name, value) in parameters(query) {
        match name.as_str() {
            "limit" => page_size = limit(&value)?,
            "after" => after = value.parse().ok().filter(|after| *after >= 0).ok_or_else(|| invalid_parameter("after"))?,
            _ => return Err(unknown_parameter("after and limit")),
        }
    }
    Ok((after, page_size))
}

/// The query parameters of the public notice feed.
#[derive(Debug)]
pub struct NoticeQuery {
    /// The division code filter, or empty for none.
    pub division: String,
    pub limit: u32,
    /// The division and ID of the last notice of the previous page.
    pub after: (String, String),
}

/// Parses the notice feed's parameters `division`, `limit` and `after`.
pub fn notices(query: Option<&str>) -> Result<NoticeQuery, Problem> {
    let mut params = NoticeQuery { division: String::new(), limit: DEFAULT_LIMIT, after: Default::default() };
    for (name, value) in parameters(query) {
        match name.as_str() {
            "division" if value.bytes().all(|byte| byte.is_ascii_digit()) => params.division = value,
            "division" => return Err(invalid_parameter("division")),
            "limit" => params.limit = limit(&value)?,
            "after" => params.after = cursor_parts(&value)?,
            _ => return Err(unknown_parameter("division, limit and after")),
        }
    }
    Ok(params)
}

/// Parses the query string of a disaster view into the optional administrative division code and the optional `as_of` time, in
/// Unix milliseconds. Other parameters are rejected.
pub fn view(query: Option<&str>) -> Result<(Option<String>, Option<i64>), Problem> {
    let (mut division, mut as_of) = (None, None);
    for (name, value) in parameters(query) {
        match name.as_str() {
            "division" if value.len() <= 12 && value.bytes().all(|byte| byte.is_ascii_digit()) => division = Some(value),
            "division" => return Err(invalid_parameter("division")),
            "as_of" => as_of = Some(parse_query_time(&value).ok_or_else(|| invalid_parameter("as_of"))?),
            _ => return Err(unknown_parameter("division and as_of")),
        }
    }
    Ok((division, as_of))
}

/// Parses the query parameter `version`, which selects a version of a household verification report. Returns `None` if it is
/// absent. Other parameters are rejected.
pub fn version(query: Option<&str>) -> Result<Option<i64>, Problem> {
    let mut version = None;
    for (name, value) in parameters(query) {
        match name.as_str() {
            "version" => {
                version = Some(value.parse().ok().filter(|version| *version > 0).ok_or_else(|| invalid_parameter("version"))?)
            }
            _ => return Err(unknown_parameter("version")),
        }
    }
    Ok(version)
}

/// Encodes the pagination cursor that continues after the public notice with this division code and ID.
pub fn notice_cursor(division: &str, id: &str) -> String {
    URL_SAFE_NO_PAD.encode(format!("{division}\n{id}"))
}

/// Decodes a base64 pagination cursor into the sort value (a time or a division code) and the ID of the last row of the
/// previous page.
fn cursor_parts(text: &str) -> Result<(String, String), Problem> {
    let bytes = URL_SAFE_NO_PAD.decode(text).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let parts = bytes.as_deref().and_then(|text| text.split_once('\n'));
    parts.map(|(first, id)| (first.to_owned(), id.to_owned())).ok_or_else(|| invalid_parameter("after"))
}

/// Rejects any query parameter, for endpoints that take none.
pub fn no_parameters(query: Option<&str>) -> Result<(), Problem> {
    if parameters(query).is_empty() { Ok(()) } else { Err(unknown_parameter("none")) }
}

fn parameters(query: Option<&str>) -> Vec<(String, String)> {
    let query = query.unwrap_or_default();
    url::form_urlencoded::parse(query.as_bytes()).map(|(name, value)| (name.into_owned(), value.into_owned())).collect()
}

/// Returns the error for an invalid value of the parameter `name`.
pub(super) fn invalid_parameter(name: &str) -> Problem {
    Problem::from(PARAMETER).at(format!("/query/{name}")).detail(format!("`{name}` is invalid"))
}

/// Returns the error for an unknown parameter. `known` lists the valid names.
pub(super) fn unknown_parameter(known: &str) -> Problem {
    Problem::from(PARAMETER).at("/query").detail(format!("unknown parameter; known: {known}"))
}

/// Parses the value of `limit`, which must be between 1 and [`MAX_LIMIT`].
pub(super) fn limit(text: &str) -> Result<u32, Problem> {
    text.parse().ok().filter(|limit| (1..=MAX_LIMIT).contains(limit)).ok_or_else(|| invalid_parameter("limit"))
}

/// The last second of the year 9999 in China time, in Unix milliseconds. Later times cannot be formatted in that zone.
const MAX_TIME_MS: i64 = 253_402_271_999_000;

/// Parses an RFC 3339 timestamp into Unix milliseconds, capped at the end of the year 9999. Returns `None` if it is invalid.
pub fn parse_time(text: &str) -> Option<i64> {
    let moment = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    Some(model::clock::millis_of(moment).min(MAX_TIME_MS))
}

/// Like [`parse_time`], but tolerates an unescaped `+` in `+08:00`, which query decoding turns into a space.
pub(super) fn parse_query_time(text: &str) -> Option<i64> {
    parse_time(text).or_else(|| text.rsplit_once(' ').and_then(|(time, zone)| parse_time(&format!("{time}+{zone}"))))
}

/// Encodes the pagination cursor that continues after the row with the sort value `at`, usually Unix milliseconds, and this ID.
pub fn cursor(at: i64, id: &str) -> String {
    URL_SAFE_NO_PAD.encode(format!("{at}\n{id}"))
}

/// Decodes a pagination cursor into the sort value, usually Unix milliseconds, and the ID of the last row of the previous page.
pub fn decode_cursor(text: &str) -> Result<(i64, String), Problem> {
    let (at, id) = cursor_parts(text)?;
    Ok((at.parse().map_err(|_| invalid_parameter("after"))?, id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_an_unescaped_plus_in_the_time_zone() {
        let from = |time: &str| page(Some(&format!("from={time}"))).ok().and_then(|page| page.from);
        assert_eq!([from("2017-07-03T09:00:00+08:00"), from("2017-07-03T09:00:00%2b08:00")], [Some(1_499_043_600_000); 2]);
        assert_eq!(from("2017-07-03+09:00"), None);
    }

    #[test]
    fn latest_accepted_time_can_be_formatted() {
        let last = parse_time("9999-12-31T23:59:59Z").unwrap();
        let shown = model::clock::rfc3339_of(last);
        assert_eq!((shown.as_str(), parse_time(&shown)), ("9999-12-31T23:59:59+08:00", Some(last)));
    }
}
