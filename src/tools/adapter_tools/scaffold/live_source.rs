//! Scaffolds from a live database or API: reads its sample rows and decides how the hub will poll it for changes.

use serde_json::Value;

use super::{FoundRows, SampleTable, data_keys, program};
use crate::sniff::{
    self, FileFormat, UNKNOWN_FORM,
    columns::{self, CREATED, ColumnType, UPDATED},
};
use errors::Fault;
use sources::{
    http_pull::live::{SINCE_LIKE, has_time},
    live::{ObjectSample, SampleRows},
};

/// The to-do note for rows with no column that increases when they change.
const NO_TIME: &str = "no column shows when a row was changed: name one in `watermark` (tables) or `updated` (pages)";
pub(super) const EMPTY_TIME: &str = "the update time is empty in rows that were never changed, so polling by it skips them: have the source return the \
     creation time in its place, for example through a view with `COALESCE`";
const ONLY_NEW: &str =
    "no column shows when a row was changed: the hub sees new rows, but sees changed rows only if you name another column";
/// The to-do note for a guess that, if wrong, silently skips rows.
const GUESSED: &str = "`watermark` is a guess: a row that is added or changed without raising this column may never be read";
const NO_PAGE: &str = "the URL has no page parameter: the hub sends `page=1`, `page=2` and so on. Set `page` if the parameter has another \
     name, `offset` if the server counts rows (with `first_offset = 1` if it counts from 1), and `first_page = 0` if pages \
     count from 0. Otherwise the first is never read";
const FROM_ONE: &str =
    "the URL counts rows from 1: remove `first_offset` if the server counts from 0, or its first row is never read";
const SINCE: &str = "`since` is a guess: the server must compare it with the field in `updated`, accept it in that field's format, and \
     return all rows for the first poll, which omits it";
const NO_SINCE: &str = "the parameter for \"changed after\" is omitted, so every poll reads all pages: name it in `since` if the server \
     compares it with the field in `updated` and accepts it in that field's format";
const NO_TOTAL: &str = "the response has no total, so the hub requests one page past the last: if that returns a different code, add the code \
     to `good`";
const FIXED_TIME: &str = "`path` has a fixed time, and rows outside it are never read: remove it, and name the parameter in `since` if it means \
     \"changed after\"";

/// Common names for the status code and other status fields of an API response, in lowercase and without `_`.
const CODES: [&str; 7] = ["code", "errcode", "errorcode", "retcode", "resultcode", "statuscode", "status"];
const REMARKS: [&str; 9] = ["msg", "message", "errmsg", "errormsg", "errormessage", "error", "errors", "success", "total"];

/// Extracts the rows and their format from a sample of a live database table or API response. Fails if there are no rows or the
/// response is not JSON.
pub(super) fn found(sample: &ObjectSample) -> Result<FoundRows, Vec<Fault>> {
    let (form, rows) = match &sample.rows {
        SampleRows::Table(header, rows) => {
            let form = FileFormat { format: "ndjson".to_owned(), header: header.clone(), ..FileFormat::default() };
            (form, rows.clone())
        }
        SampleRows::Document(bytes) => {
            if let Some(fault) = only_envelope(bytes) {
                return Err(vec![fault]);
            }
            let form = sniff::sniff(bytes, None).map_err(|fault| vec![fault])?;
            if !matches!(form.format.as_str(), "json" | "ndjson") {
                let fault = Fault::new(UNKNOWN_FORM, format!("the API responds with `{}`", form.format));
                return Err(vec![fault.expected("JSON").hint("save a response to a file and pass it with --from")]);
            }
            let rows = form.rows(bytes)?;
            (form, rows)
        }
    };
    if rows.is_empty() {
        let fault = Fault::new(UNKNOWN_FORM, format!("`{}` has no rows to learn from", sample.name));
        return Err(vec![fault.hint("choose a table that has rows, or pass a file with --from")]);
    }
    Ok(FoundRows { object: sample.name.clone(), form, rows, key: sample.key.clone(), comments: sample.comments.clone() })
}

/// Returns an error if a JSON API response has only a status envelope or an empty list and no rows, and otherwise `None`. The
/// response's message is not quoted, because it may contain a token.
fn only_envelope(bytes: &[u8]) -> Option<Fault> {
    let response: Value = serde_json::from_str(String::from_utf8_lossy(bytes).trim_start_matches('\u{feff}')).ok()?;
    let is_of_record =
        |column: &columns::Column| matches!(column.kind, ColumnType::Identity | ColumnType::Uscc | ColumnType::Name);
    if has_list(&response, |items| items.first().is_some_and(Value::is_object))
        || columns::of(std::slice::from_ref(&response)).iter().any(is_of_record)
    {
        return None;
    }
    let named = |names: &[&str]| {
        let found = response.as_object()?.iter().find(|(name, _)| names.contains(&name.to_lowercase().replace('_', "").as_str()));
        found.map(|(_, value)| value.to_string())
    };
    let code = named(&CODES);
    let (content, hint) = if has_list(&response, <[Value]>::is_empty) {
        ("an empty list", "request a page that has rows: check the URL's parameters and the token")
    } else if code.is_some() || named(&REMARKS).is_some() {
        ("no list of rows", "it may be an error response: check the token (--token) and the URL's parameters")
    } else {
        return None;
    };
    let number = code.and_then(|code| code.trim_matches('"').parse::<i32>().ok());
    let code = number.map(|number| format!(" and the code {number}")).unwrap_or_default();
    let fault = Fault::new(UNKNOWN_FORM, format!("the API responds with {content}{code}"));
    Some(fault.expected("rows to learn from").hint(hint))
}

/// Returns whether `value` contains an array that satisfies `fits` and is not nested in another array. An `errors` array does
/// not count.
fn has_list(value: &Value, fits: fn(&[Value]) -> bool) -> bool {
    match value {
        Value::Array(items) => fits(items),
        Value::Object(fields) => fields.iter().any(|(name, value)| name != "errors" && has_list(value, fits)),
        _ => false,
    }
}

/// Sets the options with which the hub will poll this table or API endpoint for changes, such as the watermark column. Adds a
/// to-do note to `part` for each guess or gap.
pub(super) fn configure_polling(part: &mut SampleTable<'_>, sample: &ObjectSample) {
    let is_table = matches!(sample.rows, SampleRows::Table(..));
    part.form.options.extend(sample.options.clone());
    if part.form.option("total").is_some_and(data_keys::is_personal) {
        part.form.options.remove("total");
    }
    let changed = program::change_time_column(&part.columns).filter(|column| !column.hints(CREATED));
    if program::times_of_change(&part.columns) > 0
        && sample.version.is_none()
        && !changed.is_some_and(|column| column.hints(UPDATED))
    {
        part.to_do.push(EMPTY_TIME);
    }
    let mut put = |name: &str, value: &str| part.form.options.insert(name.to_owned(), value.into());
    let name = if is_table { "watermark" } else { "updated" };
    if let Some(version) = &sample.version {
        put(name, version);
        put("watermark_format", "rowversion");
    } else if let Some(column) = changed {
        put(name, &column.path.to_string());
        if let Some(format) = digit_time_format(&column.values).filter(|_| is_table) {
            put("watermark_format", format);
        } else if let Some(format) = column.epoch() {
            put(if is_table { "watermark_format" } else { "updated_format" }, format);
        }
        if is_table && !column.hints(UPDATED) {
            part.to_do.push(GUESSED);
        }
    } else if let Some(counter) =
        part.columns.iter().find(|column| column.kind == ColumnType::Integer && column.unique).filter(|_| is_table)
    {
        put(name, &counter.path.to_string());
        put("watermark_format", "integer");
        part.to_do.extend([ONLY_NEW, GUESSED]);
    } else {
        part.to_do.push(NO_TIME);
    }
    if !is_table && !sample.options.contains_key("page") && !sample.options.contains_key("offset") {
        part.to_do.push(NO_PAGE);
    }
    if sample.options.contains_key("good") && !part.form.options.contains_key("total") {
        part.to_do.push(NO_TOTAL);
    }
    if sample.options.contains_key("first_offset") {
        part.to_do.push(FROM_ONE);
    }
    if let Some(toml::Value::String(like)) = part.form.options.remove(SINCE_LIKE) {
        if changed.is_some_and(|column| matches_since_format(column, &like)) {
            part.to_do.push(SINCE);
        } else {
            part.form.options.remove("since");
            part.to_do.push(NO_SINCE);
        }
    }
    if part.form.option("path").is_some_and(has_time) {
        part.to_do.push(FIXED_TIME);
    }
}

/// Returns whether `column` is an update time in the same digit format as `example`, a value of the API's `since` parameter.
/// The hub sends `since` in the rows' own format. A server that expects seconds would read milliseconds as the far future and
/// never return rows.
fn matches_since_format(column: &columns::Column, example: &str) -> bool {
    let digits = |time: &str| time.bytes().all(|c| c.is_ascii_digit()).then_some(time.len());
    column.hints(UPDATED) && column.values.iter().all(|value| digits(value) == digits(example))
}

/// Returns the `watermark_format` for time values that all have 14, 13, 10 or 8 digits and nothing else, or `None` for other
/// values.
fn digit_time_format(values: &[String]) -> Option<&'static str> {
    let digits = |length: usize| values.iter().all(|value| value.len() == length && value.bytes().all(|c| c.is_ascii_digit()));
    match () {
        () if digits(14) => Some("yyyymmddhh24miss"),
        () if digits(13) => Some("unix_ms"),
        () if digits(10) => Some("unix"),
        () if digits(8) => Some("text"),
        () => None,
    }
}
