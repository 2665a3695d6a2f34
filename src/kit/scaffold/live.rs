//! What a database or an interface shows, and how the hub will ask it for what has changed.

use super::{Found, Part, program};
use crate::sniff::{
    self, Form, UNKNOWN_FORM,
    columns::{CREATED, Sort, UPDATED},
};
use adapter::source::live::{Rows, Shown};
use base::error::Fault;

/// What is said where nothing in a row grows with its changes.
const NO_TIME: &str = "no column tells when a row was changed: name one in `watermark` (tables) or `updated` (pages)";
const ONLY_NEW: &str =
    "no column tells when a row was changed: the hub sees new rows, and changed ones only if another column is named";
/// What is said where a guess, if it is wrong, leaves rows out without a fault.
const GUESSED: &str = "`watermark` is a guess: a row that is added or changed without raising this column may never be read";
const NO_PAGE: &str = "the address names no page: the hub sends `page=1`, `page=2` and so on. Set `page` if it is called otherwise, and `first_page = 0` if pages count from 0, or the first is never read";

/// The rows that a source showed.
pub(super) fn found(shown: &Shown) -> Result<Found, Vec<Fault>> {
    let (form, rows) = match &shown.rows {
        Rows::Table(header, rows) => {
            let form = Form { format: "ndjson".to_owned(), header: header.clone(), ..Form::of_rows() };
            (form, rows.clone())
        }
        Rows::Document(bytes) => {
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
    Ok(Found { object: shown.name.clone(), form, rows, key: shown.key.clone() })
}

/// Says how the object is asked for, and by which column.
pub(super) fn settle(part: &mut Part<'_>, shown: &Shown) {
    let is_table = matches!(shown.rows, Rows::Table(..));
    part.form.options.extend(shown.options.clone());
    let changed = program::changed(&part.columns).filter(|column| !column.hints(CREATED));
    let mut put = |name: &str, value: &str| part.form.options.insert(name.to_owned(), value.into());
    let name = if is_table { "watermark" } else { "updated" };
    if let Some(version) = &shown.version {
        put(name, version);
        put("watermark_format", "rowversion");
    } else if let Some(column) = changed {
        put(name, &column.path.to_string());
        if let Some(format) = written(&column.values).filter(|_| is_table) {
            put("watermark_format", format);
        }
        if is_table && !column.hints(UPDATED) {
            part.to_do.push(GUESSED);
        }
    } else if let Some(counter) =
        part.columns.iter().find(|column| column.sort == Sort::Integer && column.unique).filter(|_| is_table)
    {
        put(name, &counter.path.to_string());
        put("watermark_format", "integer");
        part.to_do.extend([ONLY_NEW, GUESSED]);
    } else {
        part.to_do.push(NO_TIME);
    }
    if !is_table && !shown.options.contains_key("page") {
        part.to_do.push(NO_PAGE);
    }
}

/// The `watermark_format` of times that are written as digits.
fn written(values: &[String]) -> Option<&'static str> {
    let digits = |length: usize| values.iter().all(|value| value.len() == length && value.bytes().all(|c| c.is_ascii_digit()));
    match () {
        () if digits(14) => Some("yyyymmddhh24miss"),
        () if digits(13) => Some("unix_ms"),
        () if digits(10) => Some("unix"),
        () if digits(8) => Some("text"),
        () => None,
    }
}

impl Form {
    /// Rows that came without a file.
    fn of_rows() -> Self {
        Self { format: String::new(), options: toml::Table::new(), header: Vec::new(), bom: false, crlf: false, member: None }
    }
}
