//! Converts JSON values to column types and appends them to Arrow builders.

use std::sync::Arc;

use deltalake_core::arrow::{
    array::{
        ArrayRef, BooleanBuilder, Date32Builder, Decimal128Builder, Int64Builder, StringBuilder, TimestampMicrosecondBuilder,
    },
    error::ArrowError,
};
use serde_json::{Number, Value};
use time::{Date, Month, OffsetDateTime, format_description::well_known::Rfc3339};

use super::columns::{Kind, MONEY};

/// Julian day of 1970-01-01.
const EPOCH: i32 = 2_440_588;

/// A converted value, ready to be appended to a column.
pub(super) enum Cell<'a> {
    Null,
    Text(&'a str),
    Json(String),
    Long(i64),
    Money(i128),
    Date(i32),
    Time(i64),
    Bool(bool),
}

/// Converts a JSON value to the column's type. Returns `None` if it does not fit.
pub(super) fn read(kind: Kind, value: &Value) -> Option<Cell<'_>> {
    match (kind, value) {
        (_, Value::Null) => Some(Cell::Null),
        (Kind::Text, Value::String(text)) => Some(Cell::Text(text)),
        (Kind::Long, Value::Number(number)) => to_integer(number).map(Cell::Long),
        (Kind::Money, Value::String(text)) => cents(text).map(Cell::Money),
        (Kind::Date, Value::String(text)) => days(text).map(Cell::Date),
        (Kind::Time, Value::String(text)) => micros(text).map(Cell::Time),
        (Kind::Bool, Value::Bool(flag)) => Some(Cell::Bool(*flag)),
        (Kind::Json, value) => Some(Cell::Json(value.to_string())),
        _ => None,
    }
}

/// Converts a JSON number to an `i64`, or returns `None` if it has a fraction or does not fit. Accepts `3.0`, which JSON Schema
/// treats as an integer and mapping scripts produce by dividing or rounding.
fn to_integer(number: &Number) -> Option<i64> {
    number.as_i64().or_else(|| number.to_string().strip_suffix(".0")?.parse().ok())
}

/// Parses an amount like `-480.00`, with one to ten digits before the point and exactly two after it, into cents. Returns
/// `None` for any other text.
fn cents(text: &str) -> Option<i128> {
    let (sign, digits) = text.strip_prefix('-').map_or((1, text), |digits| (-1, digits));
    let (whole, fraction) = digits.split_once('.')?;
    let all_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    if whole.len() > usize::from(MONEY.0 - MONEY.1) || fraction.len() != 2 || !all_digits(whole) || !all_digits(fraction) {
        return None;
    }
    Some(sign * (whole.parse::<i128>().ok()? * 100 + fraction.parse::<i128>().ok()?))
}

/// Parses a `yyyy-mm-dd` date into days since 1970-01-01. Returns `None` if it is invalid.
fn days(text: &str) -> Option<i32> {
    let bytes = text.as_bytes();
    let shaped = bytes.len() == 10 && bytes[4] == b'-' && bytes[7] == b'-';
    let digits = bytes.iter().enumerate().all(|(at, byte)| matches!(at, 4 | 7) || byte.is_ascii_digit());
    if !shaped || !digits {
        return None;
    }
    let month = Month::try_from(text[5..7].parse::<u8>().ok()?).ok()?;
    let date = Date::from_calendar_date(text[..4].parse().ok()?, month, text[8..].parse().ok()?).ok()?;
    Some(date.to_julian_day() - EPOCH)
}

/// Parses an RFC 3339 timestamp into Unix microseconds. Returns `None` if it is invalid.
pub(super) fn micros(text: &str) -> Option<i64> {
    let moment = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    i64::try_from(moment.unix_timestamp_nanos().div_euclid(1_000)).ok()
}

pub(super) enum Builder {
    Text(StringBuilder),
    Long(Int64Builder),
    Money(Decimal128Builder),
    Date(Date32Builder),
    Time(TimestampMicrosecondBuilder),
    Bool(BooleanBuilder),
}

impl Builder {
    pub(super) fn new(kind: Kind, capacity: usize) -> Self {
        match kind {
            Kind::Text | Kind::Json => Self::Text(StringBuilder::with_capacity(capacity, capacity * 16)),
            Kind::Long => Self::Long(Int64Builder::with_capacity(capacity)),
            Kind::Money => Self::Money(Decimal128Builder::with_capacity(capacity)),
            Kind::Date => Self::Date(Date32Builder::with_capacity(capacity)),
            Kind::Time => Self::Time(TimestampMicrosecondBuilder::with_capacity(capacity)),
            Kind::Bool => Self::Bool(BooleanBuilder::with_capacity(capacity)),
        }
    }

    pub(super) fn append(&mut self, cell: Cell<'_>) {
        match (self, cell) {
            (Self::Text(builder), Cell::Text(text)) => builder.append_value(text),
            (Self::Text(builder), Cell::Json(text)) => builder.append_value(text),
            (Self::Long(builder), Cell::Long(number)) => builder.append_value(number),
            (Self::Money(builder), Cell::Money(cents)) => builder.append_value(cents),
            (Self::Date(builder), Cell::Date(days)) => builder.append_value(days),
            (Self::Time(builder), Cell::Time(micros)) => builder.append_value(micros),
            (Self::Bool(builder), Cell::Bool(flag)) => builder.append_value(flag),
            // Cells come only from `read`, which matches the column's type, so anything else is null.
            (Self::Text(builder), _) => builder.append_null(),
            (Self::Long(builder), _) => builder.append_null(),
            (Self::Money(builder), _) => builder.append_null(),
            (Self::Date(builder), _) => builder.append_null(),
            (Self::Time(builder), _) => builder.append_null(),
            (Self::Bool(builder), _) => builder.append_null(),
        }
    }

    pub(super) fn finish(&mut self) -> Result<ArrayRef, ArrowError> {
        Ok(match self {
            Self::Text(builder) => Arc::new(builder.finish()),
            Self::Long(builder) => Arc::new(builder.finish()),
            Self::Money(builder) => Arc::new(builder.finish().with_precision_and_scale(MONEY.0, MONEY.1 as i8)?),
            Self::Date(builder) => Arc::new(builder.finish()),
            Self::Time(builder) => Arc::new(builder.finish().with_timezone("UTC")),
            Self::Bool(builder) => Arc::new(builder.finish()),
        })
    }
}
