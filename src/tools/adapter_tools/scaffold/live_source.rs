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
const NO_TIME: &str = "no column tells when a row was changed: name one in `watermark` (tables) or `updated` (pages)";
pub(super) const EMPTY_TIME: &str = "the time of change is empty in rows that were never changed, and by it they are not read: have the source give the time of creation in its place, for a table by a view with `COALESCE`";
const ONLY_NEW: &str =
    "no column tells when a row was changed: the hub sees new rows, and changed ones only if another column is named";
/// The to-do note for a guess that, if wrong, silently skips rows.
const GUESSED: &str = "`watermark` is a guess: a row that is added or changed without raising this column may never be read";
const NO_PAGE: &str = "the address names no page: the hub sends `page=1`, `page=2` and so on. Set `page` if it is called otherwise, `offset` if rows are counted (from 1: `first_offset = 1`), and `first_page = 0` if pages count from 0, or the first is never read";
const FROM_ONE: &str =
    "the address counts rows from 1: take `first_offset` out if the server counts from 0, or its first row is never read";
const SINCE: &str = "`since` is a guess: the server must compare it with the field in `updated`, take it in the form of that field, and give all rows at the first poll, which goes without it";
const NO_SINCE: &str = "the parameter for \"changed after\" is left out, and every poll reads all pages: name it in `since` if the server compares it with the field in `updated`, and takes it in the form of that field";
const NO_TOTAL: &str =
    "the answer has no total, so the hub asks for a page behind the last: if that has a code of its own, add it to `good`";
const FIXED_TIME: &str = "`path` has a fixed time, and rows outside of it are never read: take it out, and name the parameter in `since` if it means \"changed after\"";

/// Common names for the status code and other status fields of an API response, in lowercase and without `_`.
const CODES: [&str; 7] = ["code", "errcode", "errorcode", "retcode", "resultcode", "statuscode", "status"];
const REMARKS: [&str; 9] = ["msg", "message", "errmsg", "errormsg", "errormessage", "error", "errors", "success", "total"];

/// Extracts the rows that a source returned.
pub(super) fn found(shown: &ObjectSample) -> Result<FoundRows, Vec<Fault>> {
    let (form, rows) = match &shown.rows {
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
                let fault = Fault::new(UNKNOWN_FORM, format!("the interface answers with `{}`", form.format));
                return Err(vec![fault.expected("JSON").hint("save an answer and give the file with --from")]);
            }
            let rows = form.rows(bytes)?;
            (form, rows)
        }
    };
    if rows.is_empty() {
        let fault = Fault::new(UNKNOWN_FORM, format!("`{}` has no rows to learn from", shown.name));
        return Err(vec![fault.hint("name a table with rows, or give a file with --from")]);
    }
    Ok(FoundRows { object: shown.name.clone(), form, rows, key: shown.key.clone() })
}

/// Returns an error if a response has only an envelope and no rows. Its message is not quoted, because it may contain a
/// token.
fn only_envelope(bytes: &[u8]) -> Option<Fault> {
    let answer: Value = serde_json::from_str(String::from_utf8_lossy(bytes).trim_start_matches('\u{feff}')).ok()?;
    let is_of_record =
        |column: &columns::Column| matches!(column.sort, ColumnType::Identity | ColumnType::Uscc | ColumnType::Name);
    if has_list(&answer, |items| items.first().is_some_and(Value::is_object))
        || columns::of(std::slice::from_ref(&answer)).iter().any(is_of_record)
    {
        return None;
    }
    let named = |names: &[&str]| {
        let found = answer.as_object()?.iter().find(|(name, _)| names.contains(&name.to_lowercase().replace('_', "").as_str()));
        found.map(|(_, value)| value.to_string())
    };
    let code = named(&CODES);
    let (what, hint) = if has_list(&answer, <[Value]>::is_empty) {
        ("an empty list", "ask for a page that has rows: check the parameters of the address, and the token")
    } else if code.is_some() || named(&REMARKS).is_some() {
        ("no list of rows", "it may tell of a failure: check the token (--token) and the parameters of the address")
    } else {
        return None;
    };
    let number = code.and_then(|code| code.trim_matches('"').parse::<i32>().ok());
    let code = number.map(|number| format!(" and the code {number}")).unwrap_or_default();
    let fault = Fault::new(UNKNOWN_FORM, format!("the interface answers with {what}{code}"));
    Some(fault.expected("rows to learn from").hint(hint))
}

/// Returns whether there is a matching array that is not nested in another array. An `errors` array does not count.
fn has_list(value: &Value, fits: fn(&[Value]) -> bool) -> bool {
    match value {
        Value::Array(items) => fits(items),
        Value::Object(fields) => fields.iter().any(|(name, value)| name != "errors" && has_list(value, fits)),
        _ => false,
    }
}

/// Sets the object's polling options, including the column that tracks changes.
pub(super) fn configure_polling(part: &mut SampleTable<'_>, shown: &ObjectSample) {
    let is_table = matches!(shown.rows, SampleRows::Table(..));
    part.form.options.extend(shown.options.clone());
    if part.form.option("total").is_some_and(data_keys::is_personal) {
        part.form.options.remove("total");
    }
    let changed = program::change_time_column(&part.columns).filter(|column| !column.hints(CREATED));
    if program::times_of_change(&part.columns) > 0
        && shown.version.is_none()
        && !changed.is_some_and(|column| column.hints(UPDATED))
    {
        part.to_do.push(EMPTY_TIME);
    }
    let mut put = |name: &str, value: &str| part.form.options.insert(name.to_owned(), value.into());
    let name = if is_table { "watermark" } else { "updated" };
    if let Some(version) = &shown.version {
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
        part.columns.iter().find(|column| column.sort == ColumnType::Integer && column.unique).filter(|_| is_table)
    {
        put(name, &counter.path.to_string());
        put("watermark_format", "integer");
        part.to_do.extend([ONLY_NEW, GUESSED]);
    } else {
        part.to_do.push(NO_TIME);
    }
    if !is_table && !shown.options.contains_key("page") && !shown.options.contains_key("offset") {
        part.to_do.push(NO_PAGE);
    }
    if shown.options.contains_key("good") && !part.form.options.contains_key("total") {
        part.to_do.push(NO_TOTAL);
    }
    if shown.options.contains_key("first_offset") {
        part.to_do.push(FROM_ONE);
    }
    if let Some(toml::Value::String(like)) = part.form.options.remove(SINCE_LIKE) {
        if changed.is_some_and(|column| goes_as_since(column, &like)) {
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

/// Returns whether the column's format matches the `since` parameter. The hub sends `since` in the rows' own format. A server
/// that expects seconds would read milliseconds as the far future and never return rows.
fn goes_as_since(column: &columns::Column, like: &str) -> bool {
    let digits = |time: &str| time.bytes().all(|c| c.is_ascii_digit()).then_some(time.len());
    column.hints(UPDATED) && column.values.iter().all(|value| digits(value) == digits(like))
}

/// Returns the `watermark_format` for times that consist only of digits.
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
