//! Parses dates and times in the formats of legacy systems: compact digits, dashes, slashes, Chinese characters and
//! spreadsheet serial numbers. Values without a zone are China Standard Time.

mod plain;
mod spelled;

use std::borrow::Cow;

use chrono::{DateTime, NaiveTime};
use chrono_tz::Asia::Shanghai;
use time::{Date, Duration, OffsetDateTime, Time, UtcOffset, macros::date};

use self::plain::parse_time;
use super::{InvalidValue, text};
use crate::clock::CHINA;
use errors::Code;

/// A date, time or month has a wrong form or does not exist in the calendar.
pub const DATE: Code = Code::new(3108);

const EXPECTED_DATE: &str = "a date such as 20170703, 2017-7-3, 2017/7/3, 2017年7月3日 or a spreadsheet serial";
const EXPECTED_TIME: &str = "a time such as 20170703090000, 2017-07-03 09:00:00, with or without zone, or a date";
const EXPECTED_MONTH: &str = "a month such as 201707, 2017-07 or 2017年7月";
/// The maximum length of a time string. Longer input is rejected without parsing.
const MAX_LENGTH: usize = 48;
/// Day 0 of spreadsheet serial numbers. Correct from serial 61 on. Earlier serials are shifted by the non-existent leap day
/// of 1900.
const SERIAL_ZERO: Date = date!(1899 - 12 - 30);

/// Parses a calendar date. For a value with a time, returns its date.
pub fn cn_date(value: &str) -> Result<Date, InvalidValue> {
    let text = normalize_text(value);
    if let Some(day) = serial(&text) {
        return Ok(day);
    }
    reject_range(value, &text, EXPECTED_DATE)?;
    // Midnight denotes that date in any zone. Python, for example, gives Shanghai the offset +08:06.
    let is_moment = |text: &str, moment: OffsetDateTime| has_zone(text) && moment.time() != Time::MIDNIGHT;
    let day = |text: &str| parse_time(text).map(|moment| if is_moment(text, moment) { day_of(moment) } else { moment.date() });
    let day = day(&text).or_else(|| day(&spelled::plain(value)?));
    day.ok_or_else(|| parse_error(&text, "the date has an invalid format or does not exist", EXPECTED_DATE))
}

/// Returns the date of an instant in China, allowing for historical offsets.
///
/// Programs write a date as its local midnight. That was an hour earlier in the summers of 1986 to 1991 and in much of the
/// 1940s. In older time zone tables it was nearly six minutes earlier until 1928.
pub fn day_of(moment: OffsetDateTime) -> Date {
    let local_time = DateTime::from_timestamp(moment.unix_timestamp(), 0).map(|moment| moment.with_timezone(&Shanghai).time());
    let utc = moment.checked_to_offset(UtcOffset::UTC).unwrap_or(moment);
    let is_mean_time = utc.year() < 1928 && (utc.hour(), utc.minute()) == (15, 54);
    let ahead = Duration::hours((is_mean_time || local_time == Some(NaiveTime::MIN)).into());
    moment.saturating_add(ahead).checked_to_offset(CHINA).unwrap_or(moment).date()
}

/// Parses a date and time. A value without a zone is China Standard Time, and a date alone means midnight.
pub fn cn_time(value: &str) -> Result<OffsetDateTime, InvalidValue> {
    let text = normalize_text(value);
    reject_range(value, &text, EXPECTED_TIME)?;
    if is_noon_or_midnight(value) {
        return Err(InvalidValue::new(DATE, "the time may be noon or midnight", EXPECTED_TIME));
    }
    let moment = unix(&text).or_else(|| serial_time(&text)).or_else(|| parse_time(&text));
    let moment = moment.or_else(|| parse_time(&spelled::plain(value)?)).and_then(|moment| moment.checked_to_offset(CHINA));
    moment.ok_or_else(|| parse_error(&text, "the time has an invalid format or does not exist", EXPECTED_TIME))
}

/// Parses a Unix timestamp counted in units of `unit` milliseconds. The unit cannot be guessed: 631123200 is in 1990 as
/// seconds, but in 1970 as milliseconds.
pub fn since_1970(value: &str, unit: i64) -> Result<OffsetDateTime, InvalidValue> {
    let invalid = |message: &'static str| InvalidValue::new(DATE, message, "a Unix timestamp as a whole number");
    let count: i64 = normalize_text(value).parse().map_err(|_| invalid("the time is not a whole number"))?;
    if count == 0 {
        return Err(invalid("the time is 0, which means no value"));
    }
    let nanos = count.checked_mul(unit).map(|millis| i128::from(millis) * 1_000_000);
    let moment = nanos.and_then(|nanos| OffsetDateTime::from_unix_timestamp_nanos(nanos).ok()?.checked_to_offset(CHINA));
    moment.filter(|moment| (1800..2200).contains(&moment.year())).ok_or_else(|| invalid("the time is centuries out of range"))
}

/// Returns whether the value is an ambiguous `上午12点`. People mean noon by it. Programs mean midnight, and write colons or
/// seconds.
fn is_noon_or_midnight(value: &str) -> bool {
    let clock = value.split_once("上午").map_or("", |(_, clock)| clock.trim_start());
    let unit = clock.strip_prefix("12").or_else(|| clock.strip_prefix("十二"));
    unit.is_some_and(|unit| unit.starts_with(['点', '时']) && !unit.contains('秒'))
}

/// Rejects a range of hours or months that would be misparsed. In `9:00-11:00` the second time would be read as a zone offset,
/// and in `2017年1-3月` or `2017.1-3` the second month as a day. `value` is the raw input and `text` its normalised form.
fn reject_range(value: &str, text: &str, expected: &'static str) -> Result<(), InvalidValue> {
    let mut separators =
        value.chars().take(MAX_LENGTH).map(text::half_width).filter(|c| !c.is_ascii_digit() && !c.is_whitespace());
    let is_months = match (separators.next(), separators.next(), separators.next()) {
        (Some('年' | '.' | '/'), Some('-'), None) => text.rsplit('-').next().and_then(number).is_none_or(|to| to <= 12),
        (_, Some('-' | '.' | '/'), Some('月')) => true,
        _ => false,
    };
    if is_months {
        return Err(InvalidValue::new(DATE, "the date is a range of months", expected));
    }
    let (from, to) = text.split_once(' ').and_then(|(_, clock)| clock.split_once('-')).unwrap_or_default();
    let from = from.trim();
    let is_hour = digits(to) != Some(4) && from.contains(':') && from.trim_end_matches(':').split(':').count() <= 2;
    if is_hour && from.bytes().all(|byte| byte.is_ascii_digit() || byte == b':') {
        return Err(InvalidValue::new(DATE, "the time is a range of hours", expected));
    }
    Ok(())
}

/// Builds the error for an unparsable date, with a specific message for Unix timestamps and for ambiguous dates such as
/// `3/7/2017` and `03-JUL-17`.
fn parse_error(text: &str, message: &'static str, expected: &'static str) -> InvalidValue {
    if unix(text).is_some() || matches!(text.strip_prefix('-').and_then(digits), Some(9..=13)) {
        return InvalidValue::new(DATE, "the value looks like a Unix timestamp, which needs `unix` or `unix_ms`", expected);
    }
    let parts: Vec<&str> = text.split(['-', '/', '.', ' ', ',']).filter(|part| !part.is_empty()).take(3).collect();
    let message = match parts.iter().map(|part| digits(part)).collect::<Vec<_>>()[..] {
        [Some(1 | 2), Some(1 | 2), Some(4)] => "the order of day and month in the date is ambiguous",
        [Some(1 | 2), _, Some(1 | 2)] => "the year of the date has no century",
        _ => message,
    };
    InvalidValue::new(DATE, message, expected)
}

fn has_zone(text: &str) -> bool {
    text.split_once([' ', 'T', 't']).is_some_and(|(_, clock)| clock.contains(['Z', 'z', '+', '-']))
}

/// Parses a month, or the month of a date, and formats it as `yyyymm`.
pub fn yyyymm(value: &str) -> Result<String, InvalidValue> {
    let text = normalize_text(value);
    let month = match digits(&text) {
        Some(6) => number(&text[..4]).zip(number(&text[4..])),
        Some(_) => None,
        None => month_parts(&text).or_else(|| spelled::month(value)),
    };
    let day = || cn_date(value).ok().filter(|_| serial(&text).is_none());
    let whole = || day().map(|day| (day.year().unsigned_abs(), u32::from(u8::from(day.month()))));
    let (year, month) = month
        .or_else(whole)
        .filter(|(year, month)| (1900..2100).contains(year) && (1..=12).contains(month))
        .ok_or(InvalidValue::new(DATE, "the month has an invalid format or does not exist", EXPECTED_MONTH))?;
    Ok(format!("{year:04}{month:02}"))
}

/// Prepares a date or time for parsing: trims it, limits its length, converts it to half-width, and replaces Chinese units such
/// as 年 with dashes and colons.
fn normalize_text(value: &str) -> Cow<'_, str> {
    let value = value.trim();
    if value.len() <= MAX_LENGTH && value.is_ascii() {
        return Cow::Borrowed(value);
    }
    let text: String = value.chars().take(MAX_LENGTH + 1).map(text::half_width).collect();
    if text.is_ascii() {
        return Cow::Owned(text);
    }
    let text = text.replace(['年', '月'], "-").replace('日', " ").replace(['时', '分'], ":").replace('秒', "");
    Cow::Owned(text.trim_end_matches(['-', ':', ' ']).to_owned())
}

/// Parses a four-digit year and a month, separated by `-`, `/` or `.`, into (year, month). Returns `None` if anything follows.
fn month_parts(text: &str) -> Option<(u32, u32)> {
    let mut parts = text.split(['-', '/', '.']);
    let month = number(parts.next().filter(|year| year.len() == 4)?).zip(number(parts.next()?));
    month.filter(|_| parts.next().is_none())
}

fn serial(text: &str) -> Option<Date> {
    let whole = text.split_once('.').filter(|(_, rest)| digits(rest).is_some()).map_or(text, |(whole, _)| whole);
    let days = number(whole).filter(|days| whole.len() == 5 && (10_000..=80_000).contains(days))?;
    SERIAL_ZERO.checked_add(Duration::days(i64::from(days)))
}

/// Parses a spreadsheet serial number whose fraction is the time of day.
fn serial_time(text: &str) -> Option<OffsetDateTime> {
    const DIGITS: usize = 9;
    let day = serial(text)?;
    let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
    let parts: i64 = format!("{:0<DIGITS$.DIGITS$}", fraction).parse().ok()?;
    // Round to the nearest second, because a fraction of a few digits is no more precise.
    let seconds = (parts * 86_400 + 500_000_000) / 1_000_000_000;
    day.midnight().assume_offset(CHINA).checked_add(Duration::seconds(seconds))
}

/// Parses a Unix timestamp in seconds or milliseconds: ten or thirteen digits that start with 1.
fn unix(text: &str) -> Option<OffsetDateTime> {
    let millis: i64 = match digits(text).filter(|_| text.starts_with('1'))? {
        10 => text.parse::<i64>().ok()? * 1000,
        13 => text.parse().ok()?,
        _ => return None,
    };
    OffsetDateTime::from_unix_timestamp_nanos(i128::from(millis) * 1_000_000).ok()?.checked_to_offset(CHINA)
}

/// Returns the length of `text` if it is non-empty and consists only of ASCII digits.
fn digits(text: &str) -> Option<usize> {
    (!text.is_empty() && text.bytes().all(|c| c.is_ascii_digit())).then_some(text.len())
}

fn number(text: &str) -> Option<u32> {
    digits(text).and_then(|_| text.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::{iso_date, rfc3339};

    #[test]
    fn parses_dates() {
        for text in [
            "20170703",
            "2017/7/3",
            "2017-7-3",
            "2017-07-03",
            "2017年7月3日",
            "二O一七年七月三日",
            "2017.7.3",
            "42919",
            "42919.0",
            "2017-07-03 00:00:00",
            "20170703090000",
            "２０１７－７－３",
            " 2017-07-03T23:59:59+08:00 ",
        ] {
            assert_eq!(iso_date(cn_date(text).unwrap()), "2017-07-03", "{text}");
        }
        for text in [
            "",
            "0000-00-00",
            "20170230",
            "2017-13-01",
            "17-7-3",
            "2017",
            "201707",
            "99999",
            "3/7/2017",
            "2017-7",
            "2017-7-3-1",
            "吉林",
            "2017--3",
            "-2017-7-3",
            &"2".repeat(9999),
        ] {
            assert!(cn_date(text).is_err(), "{text}");
        }
    }

    #[test]
    fn parses_times() {
        let cases = [
            ("20170703090005", "2017-07-03T09:00:05+08:00"),
            ("201707030900", "2017-07-03T09:00:00+08:00"),
            ("2017-07-03 09:00:05", "2017-07-03T09:00:05+08:00"),
            ("2017/7/3 9:00", "2017-07-03T09:00:00+08:00"),
            ("2017-07-03T01:00:05Z", "2017-07-03T09:00:05+08:00"),
            ("2017-07-03T10:00:05.250+0900", "2017-07-03T09:00:05.25+08:00"),
            ("2017-07-03T09:00:05+08:00", "2017-07-03T09:00:05+08:00"),
            ("2017年7月3日 9时5分", "2017-07-03T09:05:00+08:00"),
            ("20170703 09:00:05", "2017-07-03T09:00:05+08:00"),
            ("2017-07-03", "2017-07-03T00:00:00+08:00"),
            ("42919", "2017-07-03T00:00:00+08:00"),
            ("42919.375", "2017-07-03T09:00:00+08:00"),
            ("1499043605", "2017-07-03T09:00:05+08:00"),
            ("1499043605000", "2017-07-03T09:00:05+08:00"),
        ];
        for (from, to) in cases {
            assert_eq!(rfc3339(cn_time(from).unwrap()), to, "{from}");
        }
        for text in [
            "",
            "2017-07-03 25:00:00",
            "2017-07-03 09",
            "20170703090",
            "2017-07-03 09:00:00+99:00",
            "2017-07-03 09:00:00.x",
            "0000-00-00 00:00:00",
            "9时",
        ] {
            assert!(cn_time(text).is_err(), "{text}");
        }
    }

    /// Birthdays as Java and JavaScript write them on a server in China.
    #[test]
    fn allows_for_historical_daylight_saving_time() {
        for (text, day) in [
            ("1988-07-02T15:00:00Z", "1988-07-03"),
            ("1988-07-03T00:00+09:00", "1988-07-03"),
            ("1988-07-02T23:00:00.000+08:00", "1988-07-03"),
            ("1944-01-01T15:00:00.000+0000", "1944-01-02"),
            ("1988-07-02T16:00:00Z", "1988-07-03"),
            ("1988-01-02T15:00:00Z", "1988-01-02"),
            ("1992-07-02T15:00:00Z", "1992-07-02"),
            ("1988-07-02 23:00:00", "1988-07-02"),
            ("1988-07-02T23:59:59+08:00", "1988-07-02"),
        ] {
            assert_eq!(iso_date(cn_date(text).unwrap()), day, "{text}");
        }
    }

    /// Jackson writes dates as Unix milliseconds by default.
    #[test]
    fn timestamp_error_suggests_unix_ms() {
        for text in ["1499011200000", "-626083200000"] {
            assert!(cn_date(text).unwrap_err().message.contains("`unix_ms`"), "{text}");
        }
    }

    #[test]
    fn parses_months() {
        for text in [
            "201707",
            "2017-07",
            "2017/7",
            "2017年7月",
            "2017-07-31",
            "20170703",
            "2017.7",
            "2017年七月",
            "二〇一七年七月",
            "二O一七年七月",
        ] {
            assert_eq!(yyyymm(text).unwrap(), "201707", "{text}");
        }
        assert_eq!(yyyymm("2017.1").unwrap(), "201701");
        for text in ["", "201713", "2017", "07-2017", "201700", "2017年", "2017年1-3月", "2017.1-12", "2017年一二月"] {
            assert!(yyyymm(text).is_err(), "{text}");
        }
    }
}
