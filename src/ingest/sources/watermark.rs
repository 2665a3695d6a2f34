//! Watermark formats: parses and formats the values that increase when a row changes, so that an overlap can be subtracted.

use serde::{Deserialize, Serialize};
use time::{Date, Month, OffsetDateTime, PrimitiveDateTime, Time, UtcOffset, macros::format_description};

use model::clock;

/// The format of a watermark column or field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WatermarkFormat {
    /// Fourteen digits of local time, as old Oracle systems use.
    #[serde(rename = "yyyymmddhh24miss")]
    Digits,
    /// A database timestamp, or a string in `yyyy-MM-dd HH:mm:ss` or RFC 3339. Without a zone it is local time.
    #[serde(rename = "timestamp")]
    Timestamp,
    /// A counter.
    #[serde(rename = "integer")]
    Integer,
    /// A hexadecimal counter, such as an SQL Server row version. A `0x` prefix is allowed.
    #[serde(rename = "rowversion")]
    RowVersion,
    /// Seconds since 1970.
    #[serde(rename = "unix")]
    Unix,
    /// Milliseconds since 1970.
    #[serde(rename = "unix_ms")]
    UnixMillis,
    /// An opaque ordered string, for which no overlap is possible.
    #[serde(rename = "text")]
    Text,
}

impl WatermarkFormat {
    /// Parses a watermark into units: Unix milliseconds for a time, or the value of a counter.
    pub fn parse_units(self, text: &str) -> Option<i64> {
        match self {
            Self::Digits => digits(text).map(clock::millis_of),
            Self::Timestamp => timestamp(text).map(clock::millis_of),
            Self::Integer => text.trim().parse().ok(),
            Self::UnixMillis => parse_integer_part(text),
            Self::RowVersion => i64::from_str_radix(text.trim().trim_start_matches("0x"), 16).ok(),
            Self::Unix => parse_integer_part(text)?.checked_mul(1000),
            Self::Text => None,
        }
    }

    /// Returns whether the watermark is a change counter instead of a time.
    pub fn is_counter(self) -> bool {
        matches!(self, Self::Integer | Self::RowVersion)
    }

    /// Formats Unix milliseconds or a counter value as a watermark in the style of `like`, a sample value from the same source.
    /// Returns `None` for text watermarks and times out of range.
    pub fn format_units(self, units: i64, like: &str) -> Option<String> {
        match self {
            // Pad to the sample's width. In a text column `005020` sorts before `4019`, and `1510` before `509`.
            Self::Integer if !like.is_empty() && like.bytes().all(|byte| byte.is_ascii_digit()) => {
                return Some(format!("{:0width$}", units.max(0), width = like.len()));
            }
            Self::Integer | Self::UnixMillis => return Some(units.to_string()),
            Self::Unix => return Some(units.div_euclid(1000).to_string()),
            Self::RowVersion if like.starts_with("0x") => return Some(format!("0x{:016X}", units.max(0))),
            Self::RowVersion => return Some(format!("{:016x}", units.max(0))),
            Self::Digits | Self::Timestamp | Self::Text => {}
        }
        let nanos = i128::from(units) * 1_000_000;
        let moment = OffsetDateTime::from_unix_timestamp_nanos(nanos).ok()?;
        match self {
            Self::Digits => moment
                .checked_to_offset(clock::CHINA)?
                .format(format_description!("[year][month][day][hour][minute][second]"))
                .ok(),
            Self::Timestamp => format_like(moment, like.trim()),
            _ => None,
        }
    }
}

/// Parses the integer part of a number. Float and decimal columns add a fraction, but a poll starts at a whole unit.
fn parse_integer_part(text: &str) -> Option<i64> {
    let text = text.trim();
    let (whole, decimals) = text.split_once('.').unwrap_or((text, ""));
    whole.parse().ok().filter(|_| decimals.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Adds China's offset to a timestamp without a zone. Returns `None` for any other string.
pub fn with_china_offset(text: &str) -> Option<String> {
    let (stamp, _) = split_zone(text).filter(|(stamp, _)| *stamp == text)?;
    format_like(timestamp(stamp)?, "2017-07-03 09:00:00.000+08:00")
}

/// Formats a time with the separator, fraction and time zone of the sample timestamp `like`. Without the zone, a server would
/// read the result as its own local time.
fn format_like(moment: OffsetDateTime, like: &str) -> Option<String> {
    let (stamp, zone) = split_zone(like).unwrap_or((like, clock::CHINA));
    let moment = moment.checked_to_offset(zone)?;
    let whole = moment.format(format_description!("[year]-[month]-[day] [hour]:[minute]:[second]")).ok()?;
    let whole = if stamp.contains('T') { whole.replace(' ', "T") } else { whole };
    // Patterns such as `ss.SSSZ` require a fraction before the zone.
    let has_fraction = stamp.contains('.') && stamp != like || moment.millisecond() > 0;
    let fraction = if has_fraction { format!(".{:03}", moment.millisecond()) } else { String::new() };
    Some(format!("{whole}{fraction}{}", &like[stamp.len()..]))
}

fn digits(text: &str) -> Option<OffsetDateTime> {
    let text = text.trim();
    let part = |from: usize, to: usize| text.get(from..to);
    let parts = [part(0, 4)?, part(4, 6)?, part(6, 8)?, part(8, 10)?, part(10, 12)?, part(12, text.len())?];
    datetime_from_parts(parts).map(|local| local.assume_offset(clock::CHINA))
}

/// Parses year, month, day, hour, minute and second. It is hand-written because the library's parser takes longer than
/// reading a row.
fn datetime_from_parts(parts: [&str; 6]) -> Option<PrimitiveDateTime> {
    let mut numbers = [0_u16; 6];
    for (index, (number, part)) in numbers.iter_mut().zip(parts).enumerate() {
        let width = if index == 0 { 4 } else { 2 };
        *number = part.parse().ok().filter(|_| part.len() == width && part.bytes().all(|byte| byte.is_ascii_digit()))?;
    }
    let [year, rest @ ..] = numbers;
    let [month, day, hour, minute, second] = rest.map(|number| u8::try_from(number).unwrap_or(u8::MAX));
    let day = Date::from_calendar_date(i32::from(year), Month::try_from(month).ok()?, day).ok()?;
    Some(day.with_time(Time::from_hms(hour, minute, second).ok()?))
}

/// Parses `yyyy-MM-dd HH:mm:ss` with an optional fraction and zone (`+08`, `+0800`, `+08:00`, `Z`), or a date alone.
fn timestamp(text: &str) -> Option<OffsetDateTime> {
    let (stamp, zone) = split_zone(text.trim())?;
    let (whole, fraction) = stamp.split_once('.').unwrap_or((stamp, ""));
    let (day, clock) = match whole.split_once([' ', 'T']) {
        Some((day, clock)) => (day, clock),
        None => (whole, "00:00:00"),
    };
    let mut parts = day.split('-').chain(clock.split(':'));
    let parts = [parts.next()?, parts.next()?, parts.next()?, parts.next()?, parts.next()?, parts.next()?];
    if day.len() != 10 || clock.len() != 8 || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let nanos =
        fraction.bytes().chain(std::iter::repeat(b'0')).take(9).fold(0, |nanos, digit| nanos * 10 + u32::from(digit - b'0'));
    Some(datetime_from_parts(parts)?.replace_nanosecond(nanos).ok()?.assume_offset(zone))
}

fn split_zone(text: &str) -> Option<(&str, UtcOffset)> {
    if let Some(stamp) = text.strip_suffix('Z') {
        return Some((stamp, UtcOffset::UTC));
    }
    let Some(at) = text.get(11..).and_then(|clock| clock.find(['+', '-'])) else { return Some((text, clock::CHINA)) };
    let (stamp, zone) = text.split_at(11 + at);
    let sign = if zone.starts_with('-') { -1 } else { 1 };
    let digits = &zone[1..];
    let (hours, minutes) =
        digits.split_once(':').or_else(|| digits.split_at_checked(2).filter(|_| digits.len() == 4)).unwrap_or((digits, "0"));
    let offset = UtcOffset::from_hms(sign * hours.parse::<i8>().ok()?, sign * minutes.parse::<i8>().ok()?, 0).ok()?;
    Some((stamp.trim_end(), offset))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlap_is_subtracted_in_each_format() {
        let earlier =
            |kind: WatermarkFormat, text: &str| kind.format_units(kind.parse_units(text).unwrap() - 300_000, text).unwrap();
        assert_eq!(earlier(WatermarkFormat::Digits, "20170703000100"), "20170702235600");
        assert_eq!(earlier(WatermarkFormat::Timestamp, "2017-07-03 00:01:00.1234"), "2017-07-02 23:56:00.123");
        assert_eq!(earlier(WatermarkFormat::Timestamp, "2017-07-03T00:01:00Z"), "2017-07-02T23:56:00Z");
        assert_eq!(earlier(WatermarkFormat::Timestamp, "2017-07-03T00:01:00+08:00"), "2017-07-02T23:56:00+08:00");
        assert_eq!(earlier(WatermarkFormat::Timestamp, "2017-07-03T00:01:00"), "2017-07-02T23:56:00");
        assert_eq!(earlier(WatermarkFormat::Timestamp, "2017-07-03 00:01:00.0000000 +08:00"), "2017-07-02 23:56:00.000 +08:00");
        assert_eq!(earlier(WatermarkFormat::Timestamp, "2017-07-03 00:01:00.0"), "2017-07-02 23:56:00");
        assert_eq!(
            WatermarkFormat::Integer.format_units(WatermarkFormat::Integer.parse_units("1000").unwrap() - 10, "1000").unwrap(),
            "0990"
        );
        assert_eq!([4019, -5].map(|units| WatermarkFormat::Integer.format_units(units, "005019").unwrap()), ["004019", "000000"]);
        assert_eq!(earlier(WatermarkFormat::Unix, "1499043660"), "1499043360");
        assert_eq!(earlier(WatermarkFormat::UnixMillis, "1499043660123"), "1499043360123");
        let version = WatermarkFormat::RowVersion.parse_units("0x00000000000007D1").unwrap();
        assert_eq!(WatermarkFormat::RowVersion.format_units(version - 1, "0x00000000000007D1").unwrap(), "0x00000000000007D0");
        assert_eq!(
            WatermarkFormat::RowVersion
                .format_units(WatermarkFormat::RowVersion.parse_units("00000000000007d1").unwrap(), "0")
                .unwrap(),
            "00000000000007d1"
        );
    }

    #[test]
    fn same_instant_parses_equally_in_every_zone() {
        let forms = ["2017-07-03 09:00:00", "2017-07-03T01:00:00Z", "2017-07-03 09:00:00+08", "2017-07-03T03:00:00.000+02:00"];
        for form in forms {
            assert_eq!(
                WatermarkFormat::Timestamp.parse_units(form),
                WatermarkFormat::Digits.parse_units("20170703090000"),
                "{form}"
            );
        }
        assert_eq!(WatermarkFormat::Timestamp.parse_units("2017-07-03"), WatermarkFormat::Digits.parse_units("20170703000000"));
    }

    #[test]
    fn invalid_watermarks_do_not_parse() {
        for text in ["", "infinity", "0000-00-00 00:00:00", "2017", "张三张三张三张三", "2017-07-03 09:00:00+99"] {
            assert_eq!(
                (WatermarkFormat::Timestamp.parse_units(text), WatermarkFormat::Digits.parse_units(text)),
                (None, None),
                "{text}"
            );
        }
        assert_eq!(WatermarkFormat::Text.parse_units("a"), None);
        assert_eq!(WatermarkFormat::UnixMillis.parse_units("1.499043660123e+12"), None);
    }
}
