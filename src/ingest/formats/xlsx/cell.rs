//! Converts a spreadsheet cell to a string, including dates and long numbers.

use std::borrow::Cow;

use calamine::{CellErrorType, DataRef, ExcelDateTime, ExcelDateTimeType};

use super::{CELL_ERROR, ColumnKind, DIGITS};
use errors::Fault;

/// The serial number of the day after Excel's last date, 9999-12-31.
const END_OF_TIME: f64 = 2_958_466.0;

/// Returns the value of a cell as a string, or `None` if it is empty. `kind` says whether the adapter declares the column as
/// text or dates. `is_1904` means that the workbook counts dates from 1904.
///
/// # Errors
/// [`DIGITS`] for a long number or a month like `2017.10` stored as a number. [`CELL_ERROR`] for a formula that failed or was
/// not computed.
pub fn text<'c>(cell: &'c DataRef<'_>, kind: ColumnKind, is_1904: bool) -> Result<Option<Cow<'c, str>>, Fault> {
    Ok(match cell {
        DataRef::Empty => None,
        DataRef::String(text) => nonblank_text(text, kind)?,
        DataRef::SharedString(text) => nonblank_text(text, kind)?,
        DataRef::Bool(value) => Some(Cow::Borrowed(if *value { "TRUE" } else { "FALSE" })),
        DataRef::Int(value) => Some(number(*value as f64, kind, is_1904)?.into()),
        DataRef::Float(value) => Some(number(*value, kind, is_1904)?.into()),
        DataRef::DateTime(value) if value.is_datetime() && is_date_serial(value.as_f64()) => Some(format_datetime(value).into()),
        DataRef::DateTime(value) => Some(number(value.as_f64(), kind, is_1904)?.into()),
        DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => nonblank_text(text, kind)?,
        DataRef::Error(CellErrorType::GettingData) => {
            let fault = Fault::new(CELL_ERROR, "the cell has a formula that was never calculated").expected("a value");
            return Err(fault.hint("open the workbook in Excel, save it, and send it again"));
        }
        DataRef::Error(_) => {
            let fault = Fault::new(CELL_ERROR, "the cell contains a formula error");
            return Err(fault.expected("a value").hint("repair the formula, or paste its value, and send the workbook again"));
        }
    })
}

fn nonblank_text(text: &str, kind: ColumnKind) -> Result<Option<Cow<'_, str>>, Fault> {
    // Detect a long number that was saved as its displayed text, such as 2.20171E+17.
    let lost = |text: &str| {
        text.split_once(['E', 'e']).is_some_and(|(head, power)| head.parse::<f64>().is_ok() && power.starts_with('+'))
    };
    if kind == ColumnKind::Text && lost(text.trim()) {
        return Err(lost_digits_error());
    }
    Ok((!model::china::text::is_blank(text)).then_some(Cow::Borrowed(text)))
}

fn lost_digits_error() -> Fault {
    let fault = Fault::new(DIGITS, "a long number is stored as a numeric value, so its last digits are lost").expected("text");
    fault.hint("format the column as text and retype the numbers: the lost digits cannot be recovered")
}

fn number(value: f64, kind: ColumnKind, is_1904: bool) -> Result<String, Fault> {
    // Excel keeps 15 significant digits. Further digits are lost and shown as zeros.
    let limit = if kind == ColumnKind::Text { 1e14 } else { 1e15 };
    if value.fract() == 0.0 && value.abs() >= limit {
        return Err(lost_digits_error());
    }
    // Users also type durations such as 30 days into date columns. These are not dates in 1900.
    if kind == ColumnKind::Date && value >= 2200.0 && is_date_serial(value) {
        return Ok(format_datetime(&ExcelDateTime::new(value, ExcelDateTimeType::DateTime, is_1904)));
    }
    // Use the value that Excel displays: 480.1, not the stored 480.10000000000002.
    let shown: f64 = format!("{value:.14e}").parse().unwrap_or(value);
    let shown = shown.to_string();
    if kind == ColumnKind::Date && (1900.0..2100.0).contains(&value) && shown.ends_with(".1") {
        let fault = Fault::new(DIGITS, "a month is stored as a number, and may be January or October").expected("text or a date");
        return Err(fault.hint("format the column as text and type the months in again"));
    }
    Ok(shown)
}

/// Returns whether a number in a date column is an Excel date serial (a count of days).
///
/// 2017.7, 201707 and 170703 are not: someone typed the date's digits, and did not mean a day in 1905, 2452 or 2367. The
/// serials of 1900-01-01, 2999-12-31 and 9999-12-31 are accepted, because they stand for "no date" and "no end".
fn is_date_serial(serial: f64) -> bool {
    let is_typed = (1900.0..2100.0).contains(&serial) || (120_000.0..400_000.0).contains(&serial);
    (0.0..END_OF_TIME).contains(&serial) && !is_typed
}

fn format_datetime(value: &ExcelDateTime) -> String {
    let (year, month, day, hour, minute, second, milli) = value.to_ymd_hms_milli();
    // A serial's rounding error may put it just before the intended second.
    let second = second + u8::from(milli >= 500 && second < 59);
    match (value.as_f64(), (hour, minute, second)) {
        (serial, _) if serial < 1.0 => format!("{hour:02}:{minute:02}:{second:02}"),
        (_, (0, 0, 0)) => format!("{year:04}-{month:02}-{day:02}"),
        _ => format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}"),
    }
}
