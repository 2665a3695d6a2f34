//! Adds SQL rows to a batch with their origins, rejects invalid rows, and reports rows that polling cannot see.

use std::time::Instant;

use serde_json::Value;

use super::{
    ROW_BYTES, SqlSource, UNREADABLE_WATERMARK,
    cursor::PollState,
    query,
    table::{NOT_UTF8, Table},
};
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
    pub(super) fn emit(&self, batch: &mut Batch, mark: &str, key: &[String], print: u64, data: RowData) {
        let origin = format!("{mark}/{}/{:08x}", masked_key(&key.join(",")), print >> 32);
        let (object, file) = (self.object.clone(), self.name.clone());
        match row_fault(&data) {
            None => batch.rows.push(Row { object, origin, file, number: 0, data, meta: empty_metadata() }),
            Some(fault) => batch.bad.push(BadRow { object, origin, faults: vec![fault.in_file(file)], raw: String::new() }),
        }
    }

    /// Counts the rows without a usable watermark, which polling never reads, and reports them as a bad row.
    ///
    /// It runs once a day. For text timestamps it also runs when a poll `begins`, as often as its cost allows. It never fails
    /// a read: if the day's first count fails, that is reported and not retried.
    pub(super) async fn report_unreadable(&mut self, table: &Table, begins: bool, place: &mut PollState, batch: &mut Batch) {
        let (today, texts) = (clock::iso_date(clock::today()), self.has_text_times(table));
        let is_due = !place.checked.ends_with(UNKNOWN) && self.check_at.is_none_or(|at| at <= Instant::now());
        let again = texts && begins && is_due;
        if place.checked.starts_with(&today) && !again {
            return;
        }
        let started = Instant::now();
        let query = query::count_unreadable(table, &self.watermark, self.tomorrow().as_deref(), texts);
        let answer = self.connection.fetch(query, 1).await;
        self.check_at = Some(started.elapsed()).filter(|took| *took > QUICK).map(|took| Instant::now() + took * CHECK_SHARE);
        let count = answer.as_ref().map_or(UNKNOWN, |answer| answer.value().unwrap_or_default());
        if let Err(error) = &answer {
            tracing::warn!(system = %self.system, object = %self.object, %error, "rows without a usable watermark are not counted");
            if place.checked.starts_with(&format!("{today}/")) {
                return;
            }
        }
        let told = format!("{today}/{count}");
        if std::mem::replace(&mut place.checked, told.clone()) == told || count == "0" {
            return;
        }
        let fault = match &answer {
            Ok(_) => {
                tracing::warn!(system = %self.system, object = %self.object, rows = %count, "rows without a usable watermark");
                unusable_watermark_error(count, texts)
            }
            Err(Error::Unreachable(why) | Error::Refused(why) | Error::AwaitsTurn(why)) => count_failed_error(why),
        };
        let faults = vec![fault.in_file(self.name.clone()).at_column(self.watermark.clone())];
        batch.bad.push(BadRow { object: self.object.clone(), origin: format!("unreadable/{told}"), faults, raw: String::new() });
    }
}

fn unusable_watermark_error(count: &str, texts: bool) -> Fault {
    let why = if texts { ", or a time in a column of text that is written otherwise and cannot be ordered" } else { "" };
    let expected =
        if texts { "a time such as 2017-07-03 09:00:00, not later than tomorrow" } else { "a watermark not later than tomorrow" };
    let message = format!("{count} rows have no watermark or one in the future{why}; they are not read");
    let hint = "correct the rows in the source system, or `watermark_format` if the column is written otherwise";
    Fault::new(UNREADABLE_WATERMARK, message).expected(expected).hint(hint)
}

fn count_failed_error(why: &Fault) -> Fault {
    let message = format!("rows without a usable watermark, which are not read, could not be counted today: {}", why.message);
    Fault::new(UNREADABLE_WATERMARK, message).hint("put an index on the watermark, or look for such rows in the source system")
}

fn row_fault(data: &RowData) -> Option<Fault> {
    if data.weight() > ROW_BYTES {
        return Some(Fault::new(ROW_TOO_LONG, "the row is larger than 1 MiB").hint("leave large columns out by `columns`"));
    }
    let clean = |text: &str| !text.contains('\0') && !text.contains(NOT_UTF8);
    if data.cells().is_some_and(|cells| clean(cells.texts().all())) {
        return None;
    }
    let nul = find(data, '\0').map(|column| Fault::new(NUL, "a value holds the character U+0000").at_column(column));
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

/// Returns a key for use in an origin. A key that may be an ID number is replaced by its fingerprint.
fn masked_key(key: &str) -> String {
    let digits = key.bytes().filter(u8::is_ascii_digit).count();
    if digits < 15 { key.to_owned() } else { format!("{:016x}", fingerprint(key, &Value::Null)) }
}
