//! Adds SQL rows to a batch with their origins, rejects invalid rows, and reports rows that polling cannot see.

use std::time::Instant;

use serde_json::Value;

use super::{ROW_BYTES, SqlSource, UNREADABLE_WATERMARK, cursor::PollState, driver::NOT_UTF8, query, table::Table};
use crate::{BadRow, Batch, Error, window::fingerprint};
use errors::Fault;
use formats::{ENCODING, NUL, ROW_TOO_LONG};
use mapping::{
    Row,
    data::{RowData, empty_metadata},
};
use model::clock;

/// Checking for unorderable timestamps scans the whole table. A slow check may use at most one part in this many of the time.
pub(super) const CHECK_SHARE: u32 = 100;
const QUICK: std::time::Duration = std::time::Duration::from_millis(50);
/// The marker for a row count that could not be determined.
const UNKNOWN: &str = "?";

impl SqlSource {
    pub(super) fn emit(&self, batch: &mut Batch, mark: &str, key: &[String], fingerprint: u64, data: RowData) {
        let origin = format!("{mark}/{}/{:08x}", masked_key(&key.join(",")), fingerprint >> 32);
        let (object, file) = (self.object.clone(), self.name.clone());
        match row_fault(&data) {
            None => batch.rows.push(Row { object, origin, file, number: 0, data, meta: empty_metadata() }),
            Some(fault) => batch.bad.push(BadRow { object, origin, faults: vec![fault.in_file(file)], raw: String::new() }),
        }
    }

    /// Counts the rows whose watermark (change time or counter) is unusable, because polling never reads them. A new non-zero
    /// count is reported as one bad row in `batch`.
    ///
    /// The count runs once a day. For text timestamps it also runs at the start of a poll (`begins`), less often if it is slow.
    /// It never fails a read: if the day's first count fails, that is reported and not retried.
    pub(super) async fn report_unreadable(&mut self, table: &Table, begins: bool, state: &mut PollState, batch: &mut Batch) {
        let (today, texts) = (clock::iso_date(clock::today()), self.has_text_times(table));
        let is_due = !state.checked.ends_with(UNKNOWN) && self.check_at.is_none_or(|at| at <= Instant::now());
        let should_recheck = texts && begins && is_due;
        if state.checked.starts_with(&today) && !should_recheck {
            return;
        }
        let started = Instant::now();
        let query = query::count_unreadable(table, &self.watermark, self.tomorrow().as_deref(), texts);
        let result = self.connection.fetch(query, 1).await;
        self.check_at = Some(started.elapsed()).filter(|took| *took > QUICK).map(|took| Instant::now() + took * CHECK_SHARE);
        let count = result.as_ref().map_or(UNKNOWN, |result| result.value().unwrap_or_default());
        if let Err(error) = &result {
            tracing::warn!(system = %self.system, object = %self.object, %error, "cannot count the rows without a usable watermark");
            if state.checked.starts_with(&format!("{today}/")) {
                return;
            }
        }
        let report = format!("{today}/{count}");
        if std::mem::replace(&mut state.checked, report.clone()) == report || count == "0" {
            return;
        }
        let fault = match &result {
            Ok(_) => {
                tracing::warn!(system = %self.system, object = %self.object, rows = %count, "rows without a usable watermark are skipped");
                unusable_watermark_error(count, texts)
            }
            Err(Error::Unreachable(cause) | Error::Refused(cause) | Error::AwaitsPoll(cause)) => count_failed_error(cause),
        };
        let faults = vec![fault.in_file(self.name.clone()).at_column(self.watermark.clone())];
        batch.bad.push(BadRow {
            object: self.object.clone(),
            origin: format!("unreadable/{report}"),
            faults,
            raw: String::new(),
        });
    }
}

fn unusable_watermark_error(count: &str, texts: bool) -> Fault {
    let text_case = if texts { ", or a text timestamp in a format that cannot be ordered" } else { "" };
    let expected =
        if texts { "a time such as 2017-07-03 09:00:00, not later than tomorrow" } else { "a watermark not later than tomorrow" };
    let message = format!("{count} rows are skipped because they have no watermark or one in the future{text_case}");
    let hint = "correct the rows in the source system, or `watermark_format` if the column uses another format";
    Fault::new(UNREADABLE_WATERMARK, message).expected(expected).hint(hint)
}

fn count_failed_error(cause: &Fault) -> Fault {
    let message = format!("cannot count today's rows that are skipped for lack of a usable watermark: {}", cause.message);
    Fault::new(UNREADABLE_WATERMARK, message).hint("put an index on the watermark, or look for such rows in the source system")
}

fn row_fault(data: &RowData) -> Option<Fault> {
    if data.weight() > ROW_BYTES {
        return Some(Fault::new(ROW_TOO_LONG, "the row is larger than 1 MiB").hint("use `columns` to exclude large columns"));
    }
    let clean = |text: &str| !text.contains('\0') && !text.contains(NOT_UTF8);
    if data.cells().is_some_and(|cells| clean(cells.texts().all())) {
        return None;
    }
    let nul = find(data, '\0').map(|column| Fault::new(NUL, "a value contains the character U+0000").at_column(column));
    nul.or_else(|| {
        let fault = Fault::new(ENCODING, "a value is not in the charset of its column").at_column(find(data, NOT_UTF8)?);
        Some(fault.hint("correct the row in the source system, or set the charset of its connection"))
    })
}

/// Returns the first column whose value contains `character`. Columns of child rows are named like `MEMBERS/0/NAME`.
fn find(value: &Value, character: char) -> Option<String> {
    let below = |name: &str, value: &Value| match value {
        Value::String(text) => text.contains(character).then(|| name.to_owned()),
        _ => find(value, character).map(|path| format!("{name}/{path}")),
    };
    match value {
        Value::Object(members) => members.iter().find_map(|(name, value)| below(name, value)),
        Value::Array(items) => items.iter().enumerate().find_map(|(at, value)| below(&at.to_string(), value)),
        _ => None,
    }
}

/// Returns a row's key for use in its origin (the string that says where the row came from). A key with 15 or more digits may
/// be a resident ID number, and is replaced by its hash.
fn masked_key(key: &str) -> String {
    let digits = key.bytes().filter(u8::is_ascii_digit).count();
    if digits < 15 { key.to_owned() } else { format!("{:016x}", fingerprint(key, &Value::Null)) }
}
