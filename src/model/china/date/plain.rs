//! Parses numeric times: year, month and day in digits, with an optional time of day and zone.

use time::{Date, Month, OffsetDateTime, PrimitiveDateTime, Time, UtcOffset};

use super::{digits, number};
use crate::clock::CHINA;

/// Parses a numeric date with an optional time, such as `20170703` or `2017-07-03 09:00:00Z`. A stated zone is kept, and the
/// default is China Standard Time. A date alone means midnight. Returns `None` for other text.
pub(super) fn parse_time(text: &str) -> Option<OffsetDateTime> {
    if let Some(length) = digits(text) {
        return compact(text, length);
    }
    let (day, clock) = match text.find([' ', 'T', 't']) {
        Some(index) => (&text[..index], text[index + 1..].trim()),
        None => (text, ""),
    };
    let day = separated(day)
        .or_else(|| digits(day).filter(|length| *length == 8).and_then(|_| ymd(&day[..4], &day[4..6], &day[6..])))?;
    if clock.is_empty() {
        return Some(day.midnight().assume_offset(CHINA));
    }
    let (clock, zone) = split_zone(clock)?;
    Some(PrimitiveDateTime::new(day, clock_time(clock)?).assume_offset(zone))
}

/// Parses `yyyymmdd`, `yyyymmddhhmm` or `yyyymmddhhmmss`.
fn compact(text: &str, length: usize) -> Option<OffsetDateTime> {
    if !matches!(length, 8 | 12 | 14) {
        return None;
    }
    let day = ymd(&text[..4], &text[4..6], &text[6..8])?;
    let part = |from: usize| text.get(from..from + 2).map_or(Some(0), |part| part.parse().ok());
    let clock = Time::from_hms(part(8)?, part(10)?, part(12)?).ok()?;
    Some(PrimitiveDateTime::new(day, clock).assume_offset(CHINA))
}

/// Parses year, month and day separated by dashes, slashes or dots. Month and day have one or two digits.
fn separated(text: &str) -> Option<Date> {
    let mut parts = text.split(['-', '/', '.']);
    let day = ymd(parts.next()?, parts.next()?, parts.next()?);
    day.filter(|_| parts.next().is_none())
}

fn ymd(year: &str, month: &str, day: &str) -> Option<Date> {
    if year.len() != 4 || month.len() > 2 || day.len() > 2 {
        return None;
    }
    let year = number(year).filter(|year| (1800..2200).contains(year))?;
    let month = Month::try_from(u8::try_from(number(month)?).ok()?).ok()?;
    Date::from_calendar_date(i32::try_from(year).ok()?, month, u8::try_from(number(day)?).ok()?).ok()
}

/// Splits a time of day from its trailing `Z`, `+08:00` or `+0800`. The default zone is China Standard Time. Returns `None` for
/// a malformed zone.
pub(super) fn split_zone(clock: &str) -> Option<(&str, UtcOffset)> {
    if let Some(clock) = clock.strip_suffix(['Z', 'z']) {
        return Some((clock.trim(), UtcOffset::UTC));
    }
    let Some(index) = clock.rfind(['+', '-']) else { return Some((clock, CHINA)) };
    let zone: String = clock[index + 1..].chars().filter(|c| *c != ':').collect();
    let (hours, minutes) = match digits(&zone)? {
        2 => (number(&zone)?, 0),
        4 => (number(&zone[..2])?, number(&zone[2..])?),
        _ => return None,
    };
    let sign: i8 = if clock.as_bytes()[index] == b'-' { -1 } else { 1 };
    let (hours, minutes) = (i8::try_from(hours).ok().filter(|hours| *hours <= 14)?, i8::try_from(minutes).ok()?);
    Some((clock[..index].trim(), UtcOffset::from_hms(sign * hours, sign * minutes, 0).ok()?))
}

/// Parses `h:mm` or `hh:mm:ss`, with optional fractional seconds.
fn clock_time(text: &str) -> Option<Time> {
    let (whole, decimals) = text.split_once(['.', ',']).unwrap_or((text, ""));
    let mut parts = whole.split(':');
    let mut part =
        || parts.next().map_or(Some(0), |part| number(part).filter(|_| part.len() <= 2).and_then(|part| u8::try_from(part).ok()));
    let (hour, minute, second) = (part()?, part()?, part()?);
    if parts.next().is_some() || !whole.contains(':') {
        return None;
    }
    let millis = match decimals {
        "" => 0,
        decimals => number(&format!("{:0<3}", decimals.get(..decimals.len().min(3))?)).filter(|_| digits(decimals).is_some())?,
    };
    Time::from_hms_milli(hour, minute, second, u16::try_from(millis).ok()?).ok()
}
