//! Parses an HTTP response into a page: its rows with their errors, and the location of the next page.

use std::collections::BTreeMap;

use encoding_rs::{Encoding, GB18030, GBK};
use reqwest::header::HeaderMap;
use serde_json::Value;

use super::{
    endpoint::Endpoint,
    link::{self, NextLink},
};
use crate::{
    ObjectOptions, load, soap,
    web::{
        client::{BODY_LIMIT, ResponseOutcome, status_error, too_large},
        sweep::{NextPage, Page, PageRow},
    },
    window::fingerprint,
};
use errors::Fault;
use files::json::{
    self, Limits,
    status::{self, Status},
};
use formats::{BadRow, bom, jsonfile, options};

/// Maximum memory in bytes for the parsed values of one page.
pub(super) const PAGE_MEMORY: usize = 32 << 20;
/// Maximum number of JSON errors in a page. A page with more is rejected whole, and [`MAX_REPORTED_ERRORS`] of them are reported.
const MAX_PAGE_ERRORS: usize = 2_000;
const MAX_REPORTED_ERRORS: usize = 20;

/// How a page was requested.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PageRequestKind {
    First,
    /// By number or offset, which may lie beyond the last page.
    Position,
    /// By a cursor or a link that the server gave, which may have expired.
    Continuation,
}

impl Endpoint {
    pub(super) fn read(
        &self,
        status: u16,
        headers: &HeaderMap,
        bytes: Option<Vec<u8>>,
        request: PageRequestKind,
    ) -> ResponseOutcome<(Page, NextLink)> {
        let without_link = |page| ResponseOutcome::Done((page, NextLink::Absent));
        let bytes = bytes.map(|bytes| to_utf8(headers, bytes));
        let may_expire = request == PageRequestKind::Continuation;
        if status == 204 || (status == 404 && request == PageRequestKind::Position) {
            return without_link(Page::PastEnd);
        }
        if status != 200 {
            let coded = bytes.and_then(|bytes| json::strict(bom::strip_utf8_bom(&bytes), &Limits::default()).ok());
            let expired = status == 410 || coded.is_some_and(|document| self.has_code(&document, &self.expired));
            return if expired && may_expire {
                without_link(Page::Expired)
            } else {
                ResponseOutcome::Permanent(status_error(status))
            };
        }
        let Some(bytes) = bytes else { return without_link(Page::Unreadable(vec![too_large()])) };
        let limits = Limits { bytes: BODY_LIMIT, faults: MAX_PAGE_ERRORS, memory: PAGE_MEMORY, ..Limits::default() };
        let (document, faults) = match json::salvage_rows(bom::strip_utf8_bom(&bytes), &limits, &self.items) {
            Ok(parsed) => parsed,
            Err(faults) => return without_link(Page::Unreadable(faults.into_iter().take(MAX_REPORTED_ERRORS).collect())),
        };
        if may_expire && self.has_code(&document, &self.expired) {
            return without_link(Page::Expired);
        }
        if let Err(fault) = self.check_status(&document) {
            return without_link(Page::Unreadable(vec![fault]));
        }
        let link = link::find(self.link.as_deref(), headers, &document, &self.items);
        ResponseOutcome::Done((self.rows(document, faults), link))
    }

    fn has_code(&self, document: &Value, codes: &[String]) -> bool {
        self.code.as_ref().is_some_and(|pointer| status::has_code(document, pointer, codes))
    }

    /// Fails if the response reports a failure in its body.
    fn check_status(&self, document: &Value) -> Result<(), Fault> {
        if self.good.is_empty() {
            return match document.pointer(&self.items) {
                // The fields of a row are no status.
                Some(row) if self.is_row(row) && self.items.is_empty() => Ok(()),
                rows => {
                    let has_rows = rows.is_some_and(|rows| self.is_row(rows) || rows.get(0).is_some());
                    self.status.check(Status::of(document), has_rows)
                }
            };
        }
        if self.has_code(document, &self.good) {
            return Ok(());
        }
        let fault = Fault::new(soap::RETURN_CODE, "the response does not have a success code");
        let fault = fault.at_pointer(self.code.clone().unwrap_or_default()).expected(format!("`{}`", self.good.join("`, `")));
        Err(fault.hint("check the token and the parameters, or ask the operator of the service"))
    }

    /// Returns whether `value`, found where the response's array of rows should be, is a single row. It is if it has the
    /// change-time field named by the `updated` option. Any other object there describes a failure.
    fn is_row(&self, value: &Value) -> bool {
        jsonfile::field(value, &self.updated).is_some()
    }

    /// Builds a page from a parsed response: its rows, each rejected if one of the JSON `faults` points into it, and how to
    /// find the next page. Returns `Page::Unreadable` if there is no usable array of rows.
    fn rows(&self, document: Value, faults: Vec<Fault>) -> Page {
        let mut row_faults = BTreeMap::<usize, Vec<Fault>>::new();
        for fault in faults {
            let pointer = fault.place.pointer.clone().unwrap_or_default();
            match jsonfile::row_of(&fault, &self.items) {
                Some(row) => row_faults.entry(row).or_default().push(fault),
                // The error affects the array of rows itself.
                None if format!("{}/", self.items).starts_with(&format!("{pointer}/")) => {
                    return Page::Unreadable(vec![fault]);
                }
                None => {}
            }
        }
        if document.pointer(&self.items).is_some_and(is_numbered) {
            let fault = Fault::new(jsonfile::SHAPE, "the rows are numbered members of an object").at_pointer(self.items.clone());
            let hint = "PHP writes a list with gaps this way: ask the service to pass it through `array_values`";
            return Page::Unreadable(vec![fault.expected("an array of objects").hint(hint)]);
        }
        let object = document.pointer(&self.items).filter(|rows| !self.is_row(rows)).and_then(Value::as_object);
        if object.is_some_and(|fields| !fields.is_empty()) {
            let fault =
                Fault::new(jsonfile::SHAPE, "there is an object instead of an array of rows").at_pointer(self.items.clone());
            return Page::Unreadable(vec![fault.expected("an array of objects; check `items`")]);
        }
        // Many servers write `null` or `{}` for "no rows".
        let none = object.is_some() || document.pointer(&self.items).is_some_and(Value::is_null);
        let is_in_doubt = none && self.good.is_empty();
        let next = match self.next(&document) {
            NextPage::Numbered { total } if is_in_doubt => NextPage::NullList { total },
            NextPage::Last { total } if is_in_doubt => NextPage::NullList { total: Some(total) },
            NextPage::Cursor(None) if is_in_doubt => NextPage::NullList { total: None },
            next => next,
        };
        let rows = match if none { Ok(Vec::new()) } else { jsonfile::items(document, &self.items) } {
            Ok(rows) => rows,
            Err(fault) => return Page::Unreadable(vec![fault]),
        };
        let row = |(at, data): (usize, Value)| -> PageRow {
            let bad = row_faults.remove(&at).map(|faults| BadRow { number: at as u64 + 1, faults, raw: Vec::new() });
            (fingerprint("", &data), bad.map_or(Ok(data), Err))
        };
        Page::Rows(rows.into_iter().enumerate().map(row).collect(), next)
    }

    fn next(&self, document: &Value) -> NextPage {
        let total = self.total.as_ref().and_then(|pointer| document.pointer(pointer));
        let total = total.and_then(|total| total.as_u64().or_else(|| total.as_str()?.trim().parse().ok()));
        let Some(pointer) = &self.next else { return NextPage::Numbered { total } };
        match (document.pointer(pointer), total) {
            (Some(Value::String(cursor)), _) if !cursor.is_empty() => NextPage::Cursor(Some(cursor.clone())),
            (Some(Value::Number(cursor)), _) => NextPage::Cursor(Some(cursor.to_string())),
            (_, Some(total)) => NextPage::Last { total },
            (_, None) => NextPage::Cursor(None),
        }
    }
}

/// Converts a body whose `Content-Type` declares GBK. Valid UTF-8 is kept, because adapters for servers that declare GBK and
/// send UTF-8 must keep working.
fn to_utf8(headers: &HeaderMap, bytes: Vec<u8>) -> Vec<u8> {
    let content_type = headers.get("content-type").and_then(|value| value.to_str().ok()).unwrap_or_default().to_ascii_lowercase();
    let label = content_type.split_once("charset=").and_then(|(_, rest)| rest.split(';').next()).unwrap_or_default();
    let encoding = Encoding::for_label(label.trim_matches('"').as_bytes()).filter(|encoding| [GBK, GB18030].contains(encoding));
    let encoding = encoding.filter(|_| std::str::from_utf8(&bytes).is_err());
    let text = encoding.and_then(|encoding| encoding.decode_without_bom_handling_and_without_replacement(&bytes));
    text.map(|text| text.into_owned().into_bytes()).unwrap_or(bytes)
}

/// Returns whether the rows came as a JSON object with numeric keys, as in `{"0": {…}, "2": {…}}`, instead of an array. If that
/// object were taken for a single row, all the rows in it would be lost.
fn is_numbered(rows: &Value) -> bool {
    let is_row = |(name, row): (&String, &Value)| name.parse::<u64>().is_ok() && row.is_object();
    rows.as_object().is_some_and(|rows| !rows.is_empty() && rows.iter().all(is_row))
}

/// Parses a saved HTTP response body with the options of a source object (one polled endpoint), and returns each row or its
/// errors.
///
/// # Errors
/// The whole page is rejected.
pub fn rows_of(object: &ObjectOptions, bytes: &[u8]) -> Result<Vec<Result<Value, Vec<Fault>>>, Vec<Fault>> {
    let mut table = object.source_specific();
    load::strip(&mut table);
    let endpoint: Endpoint = options::read(&table)?;
    match endpoint.read(200, &HeaderMap::new(), Some(bytes.to_vec()), PageRequestKind::First) {
        ResponseOutcome::Done((Page::Rows(rows, _) | Page::WithMetadata(rows, ..), _)) => {
            Ok(rows.into_iter().map(|(_, row)| row.map_err(|bad| bad.faults)).collect())
        }
        ResponseOutcome::Done((Page::Unreadable(faults), _)) => Err(faults),
        ResponseOutcome::Done((Page::Expired | Page::PastEnd, _)) => Ok(Vec::new()),
        ResponseOutcome::Permanent(fault) | ResponseOutcome::Transient(fault) => Err(vec![fault]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Error pointers mask Chinese names as `*`. The error must still reach its row, or one of two duplicate amounts would be
    /// accepted.
    #[test]
    fn json_error_rejects_its_row_under_a_chinese_key() {
        let options = toml::from_str("path = 'list'\nupdated = 'at'\nitems = '/数据'").unwrap();
        let object = ObjectOptions { options, ..ObjectOptions::default() };
        let read = |page: &str| rows_of(&object, page.as_bytes());
        let rows = read(r#"{"数据": [{"金额": 1}, {"金额": 1, "金额": 2}]}"#).unwrap();
        assert!(rows[0].is_ok());
        let fault = &rows[1].as_ref().unwrap_err()[0];
        assert_eq!((fault.code, fault.place.pointer.as_deref()), (json::DUPLICATE_KEY, Some("/数据/1/*")));
        assert_eq!(
            read(r#"{"数据": [{}], "数据": []}"#).unwrap_err()[0].code,
            json::DUPLICATE_KEY,
            "a duplicate rows array is ambiguous"
        );
        let outside = read(r#"{"消息": 1, "消息": 2, "其他": [{"a": 1, "a": 2}], "数据": [{}]}"#).unwrap();
        assert!(outside[0].is_ok(), "errors outside the rows reject no row");
    }

    fn page(text: &str) -> Result<usize, Vec<Fault>> {
        let options = toml::from_str("path = 'list'\nupdated = 'at'\nitems = '/d'").unwrap();
        rows_of(&ObjectOptions { options, ..ObjectOptions::default() }, text.as_bytes()).map(|rows| rows.len())
    }

    #[test]
    fn response_may_begin_with_byte_order_marks() {
        assert_eq!(page("\u{feff}\u{feff}{\"d\": [{}, {}]}"), Ok(2));
    }

    #[test]
    fn double_serialised_rows_get_a_specific_error() {
        assert!(page(r#"{"d": "[{}]"}"#).unwrap_err()[0].message.contains("inside a string"));
    }

    /// If it counted as one bad row, `since` would move past the rows in it.
    #[test]
    fn php_list_with_gaps_rejects_its_page() {
        assert!(page(r#"{"d": {"0": {}, "2": {}}}"#).unwrap_err()[0].message.contains("numbered"));
        assert_eq!(page(r#"{"d": {"0": 1, "at": {}}}"#), Ok(1));
    }
}
