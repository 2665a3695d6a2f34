//! Parses dates in the many formats that source systems use.

use std::ops::RangeInclusive;

use smallvec::SmallVec;
use time::{Date, Month, OffsetDateTime};

use super::{half_width, lunar, spelling::DIGITS};
use model::{
    china::date::{cn_date, day_of},
    clock,
};

/// Maximum number of days between the lunar and the solar form of one birth date.
pub const MAX_LUNAR_OFFSET_DAYS: i64 = 60;
const MONTHS: [&str; 12] = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// A possibly partial date. Month and day are 0 if unknown. The date need not exist, because digits may be swapped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct PartialDate {
    pub year: u16,
    pub month: u8,
    pub day: u8,
    /// The lunar year, month and day of this solar date. Zeros if there is none.
    lunar: (u16, u8, u8),
}

impl PartialDate {
    /// Parses `1953-08-05`, `19530805`, `1953/8/5`, `1953年8月5日`, `8/5/1953`, `5 Aug 1953`, `1953` and machine timestamps.
    /// Returns `None` for placeholders.
    pub fn read(text: &str) -> Option<Self> {
        let parts = |day: Date| (day.year().unsigned_abs(), u8::from(day.month()).into(), day.day().into());
        // Respect a time zone, because midnight in China is the previous day in UTC.
        let zoned =
            text.ends_with('Z') || text.contains('+') || text.as_bytes().windows(3).any(|it| it == b"UTC" || it == b"GMT");
        let moment = || cn_date(text).ok().or_else(|| of_millis(text)).map(parts);
        let written = || in_words(text).or_else(|| in_digits(text));
        // In 1953年八月5日 the ASCII digits are only part of the date.
        let is_spelt = !text.is_ascii() && text.contains(DIGITS);
        let (year, month, day) = if zoned || is_spelt { moment().or_else(written) } else { written().or_else(moment) }?;
        let [month, day] = [month, day].map(|part| u8::try_from(part).unwrap_or(0));
        // Systems write their minimum or maximum date for "unknown".
        let is_placeholder = (year, month, day) <= (1900, 1, 1) || (year, month, day) >= (2099, 12, 31);
        (!is_placeholder).then(|| Self::new(u16::try_from(in_the_past(year)).unwrap_or(0), month, day))
    }

    fn new(year: u16, month: u8, day: u8) -> Self {
        let lunar = date(year, month, day).and_then(lunar::of);
        let lunar = lunar.map_or((0, 0, 0), |(year, month, day)| (u16::try_from(year).unwrap_or(0), month, day));
        Self { year, month, day, lunar }
    }

    pub fn of(date: Date) -> Self {
        Self::new(u16::try_from(date.year()).unwrap_or(0), date.month().into(), date.day())
    }

    /// Returns a date of which only the year is known.
    pub(super) fn in_year(year: u16) -> Self {
        Self::new(year, 0, 0)
    }

    /// Returns the calendar date, if this is a complete and valid one.
    pub fn date(self) -> Option<Date> {
        date(self.year, self.month, self.day)
    }

    /// Returns the date as the number `yyyymmdd`.
    pub fn packed(self) -> u32 {
        u32::from(self.year) * 10_000 + u32::from(self.month) * 100 + u32::from(self.day)
    }

    /// Returns whether the day is unknown, or the date is 1 January or 1 July, which are placeholders for a known year.
    pub fn is_vague(self) -> bool {
        self.day == 0 || matches!((self.month, self.day), (1 | 7, 1))
    }

    /// Returns whether only the year is known. 1 January and 1 July count as placeholders.
    pub fn is_year(self) -> bool {
        self.month == 0 || matches!((self.month, self.day), (1 | 7, 1))
    }

    /// Returns whether one date is a month without a day, and the other is in that month.
    pub fn shares_month(self, other: Self) -> bool {
        let is_year = |day: Self| day.month == 0 || (day.month, day.day) == (1, 1);
        self.day.min(other.day) == 0 && (self.year, self.month) == (other.year, other.month) && !is_year(self) && !is_year(other)
    }

    /// Returns whether this is the Unix epoch, 1970-01-01, which often stands for a missing date.
    pub fn is_epoch(self) -> bool {
        self.packed() == 19_700_101
    }

    /// Returns whether this date could be `other` written without its century, as `yymmdd`. Either the two differ at most in
    /// the century, or the six digits were misread as a year and a month: 2001-05 for 1920-01-05.
    pub fn is_short_for(self, other: Self) -> bool {
        let short = if self.day == 0 { self.packed() / 100 } else { self.packed() % 1_000_000 };
        short == other.packed() % 1_000_000
    }

    /// Returns the lunar date as `yyyymmdd`, or 0 if unknown.
    pub fn lunar(self) -> u32 {
        u32::from(self.lunar.0) * 10_000 + u32::from(self.lunar.1) * 100 + u32::from(self.lunar.2)
    }

    /// Returns whether this is the lunar form of the solar date `other`: the lunar month and day match, and the years differ
    /// by at most one.
    pub fn is_lunar_of(self, other: Self) -> bool {
        let years = self.year.abs_diff(other.year);
        other.lunar.1 != 0 && (self.month, self.day) == (other.lunar.1, other.lunar.2) && years <= 1
    }
}

/// Moves a future year before 2050 back a century. Software maps two-digit years up to 49 to this century, even for persons
/// born in the last.
fn in_the_past(year: u32) -> u32 {
    if (2027..2050).contains(&year) && year > clock::today().year().unsigned_abs() { year - 100 } else { year }
}

/// Expands a two-digit year: below 32 to this century, otherwise to the last.
fn with_century(year: u32) -> u32 {
    if year < 32 { 2000 + year } else { 1900 + year }
}

/// Splits a date string into its runs of digits, each as (value, number of digits). Skips an age and stops after the day.
/// Returns `None` if a run overflows.
fn groups(text: &str) -> Option<SmallVec<(u32, usize), 4>> {
    let mut groups: SmallVec<(u32, usize), 4> = SmallVec::new();
    let mut open = false;
    for (at, c) in text.char_indices().map(|(at, c)| (at, half_width(c))) {
        let (before, after) = text.split_at(at);
        if open && !c.is_ascii_digit() && is_age(before, after) {
            groups.pop();
        }
        // Anything after the day is the time or the age.
        let is_whole = groups.len() == 3 || matches!(groups[..], [(_, 8)]);
        // Stop at a month without digits, or the day would be read as the month: 1953年腊月5日.
        let lacks_month = c == '月' && matches!(groups[..], [(_, 4)]);
        if c == 'T' || lacks_month || after.starts_with("年龄") || (is_whole && !c.is_ascii_digit()) {
            break;
        }
        match (c.to_digit(10), open) {
            (Some(digit), true) => {
                let (value, length) = groups.last_mut()?;
                (*value, *length) = (value.checked_mul(10)?.checked_add(digit)?, *length + 1);
            }
            (Some(digit), false) => groups.push((digit, 1)),
            (None, _) => {}
        }
        open = c.is_ascii_digit();
    }
    Some(groups)
}

/// Parses a numeric date into (year, month, day), with 0 for a missing part. Returns `None` if the format is not recognised.
fn in_digits(text: &str) -> Option<(u32, u32, u32)> {
    // Oracle with a Chinese locale writes 05-8月 -53.
    let is_oracles = || text.split_once('月').is_some_and(|(before, _)| before.contains('-'));
    let has_unit = || text.contains('年');
    let short = |year, month, day| Some((with_century(year), month, day)).filter(|day| !is_short_placeholder(*day));
    Some(match groups(text)?[..] {
        [(value, 8)] => (value / 10_000, value / 100 % 100, value % 100),
        // With seven digits, keep only the year. It is unclear which digit is missing.
        [(value @ 1_900_000..2_100_000, 7)] if value % 1_000 != 101 => (value / 1_000, 0, 0),
        [(value, 6)] if is_short_day(value) => short(value / 10_000, value / 100 % 100, value % 100)?,
        [(value, 6)] => (value / 100, value % 100, 0),
        [(year, 4)] => (year, 0, 0),
        [(day @ ..=31, _), (month, _), (year, 4)] if is_oracles() => (year, month, day),
        [(day @ ..=31, _), (month @ ..=12, _), (year, 2)] if is_oracles() => short(year, month, day)?,
        [(year, 2), (month @ ..=12, _), (day @ ..=31, _)] if has_unit() => short(year, month, day)?,
        [(year, 2), (month @ 1..=12, digits)] if has_unit() || (year >= 32 && digits == 2) => short(year, month, 0)?,
        [(year, 4), (month, _)] => (year, month, 0),
        [(year, 4), (month, _), (day, _)] => (year, month, day),
        // Day and month are ambiguous up to 12. The comparison tolerates a swap.
        [(day @ 13.., _), (month, _), (year, 4)] | [(month, _), (day, _), (year, 4)] => (year, month, day),
        // Two digits that cannot be a day are a year of the last century. Otherwise both the year's position and its century
        // are unknown.
        [(year @ 32.., 2), (month, _), (day, _)]
        | [(day @ 13.., _), (month, _), (year @ 32.., 2)]
        | [(month, _), (day, _), (year @ 32.., 2)]
            if month <= 12 && day <= 31 =>
        {
            (1900 + year, month, day)
        }
        _ => return None,
    })
}

/// Returns whether a date is the two-digit-year form of a placeholder: 1900-01-01, 0001-01-01 or 0000-00-00.
fn is_short_placeholder(day: (u32, u32, u32)) -> bool {
    matches!(day, (2000 | 2001, ..=1, ..=1))
}

/// Returns whether six digits are `yymmdd`, and neither `yyyymm` nor a placeholder.
fn is_short_day(value: u32) -> bool {
    let is_day = (1..=31).contains(&(value % 100)) && !(1900..2100).contains(&(value / 100)) && value != 111_111;
    (1..=12).contains(&(value / 100 % 100)) && (value >= 320_000 || is_day)
}

/// Returns whether the digits at the end of `before` are an age, as in 1953年8月(73岁) or 1953(73). `after` is the rest of the
/// date string. An age must not be read as a missing day or month.
fn is_age(before: &str, after: &str) -> bool {
    if after.starts_with(['-', '/', '.']) {
        return false;
    }
    let start = before.trim_end_matches(|c: char| half_width(c).is_ascii_digit());
    let is_in_brackets = start.ends_with(['(', '（']) && after.starts_with([')', '）']);
    let has_unit = || super::words::WORDS.ages.unambiguous_units().any(|(unit, _)| after.trim_start().starts_with(unit));
    (is_in_brackets || has_unit()) && before[start.len()..].chars().count() <= 3
}

/// Parses a date with an English month name, such as `Wed Aug 05 00:00:00 CST 1953` or `05-AUG-1953`, into (year, month, day).
/// The day is 0 if missing.
fn in_words(text: &str) -> Option<(u32, u32, u32)> {
    if !text.bytes().any(|c| c.is_ascii_alphabetic()) {
        return None;
    }
    let words = || text.split([' ', ',', '-', '/']);
    let is_month = |word: &str, month: &str| word.get(..3).is_some_and(|start| start.eq_ignore_ascii_case(month));
    let mut named = words().filter(|word| word.starts_with(|c: char| c.is_ascii_alphabetic()));
    let month = named.find_map(|word| (1..).zip(MONTHS).find(|(_, month)| is_month(word, month)))?.0;
    let number = |range: RangeInclusive<u32>, first| {
        words().take(first).filter_map(|word| without_ordinal(word).parse().ok()).find(|number| range.contains(number))
    };
    // Look for a two-digit year only in the first three words, because the time may follow.
    let short = || number(32..=99, 3).or_else(|| oracles_year(text)).map(with_century);
    let on = |year| (year, month, number(1..=31, usize::MAX).unwrap_or(0));
    number(1000..=9999, usize::MAX).map(on).or_else(|| short().map(on).filter(|day| !is_short_placeholder(*day)))
}

/// Returns the two-digit year of an Oracle date, such as 23 in `05-AUG-23`.
fn oracles_year(text: &str) -> Option<u32> {
    let day = text.split(' ').next()?;
    day.get(7..).filter(|_| matches!(day.as_bytes(), [_, _, b'-', _, _, _, b'-', _, _]))?.parse().ok()
}

/// Strips an English ordinal suffix, turning `5th` into `5`.
fn without_ordinal(word: &str) -> &str {
    ["st", "nd", "rd", "th"].iter().find_map(|end| word.strip_suffix(*end)).unwrap_or(word)
}

/// Parses a Unix timestamp in milliseconds, which may be negative. Accepts only whole hours.
fn of_millis(text: &str) -> Option<Date> {
    let millis = text.parse::<i64>().ok().filter(|millis| *millis != 0 && millis % 3_600_000 == 0)?;
    OffsetDateTime::from_unix_timestamp(millis / 1_000).ok().map(day_of)
}

/// Converts a solar date to the Chinese lunar calendar and returns the lunar year, month and day as a `Date`. Returns `None`
/// outside the supported years, or if `Date` cannot hold them, as for 30 February.
pub fn lunar_day(day: Date) -> Option<Date> {
    let (year, month, day) = lunar::of(day)?;
    date(u16::try_from(year).ok()?, month, day)
}

fn date(year: u16, month: u8, day: u8) -> Option<Date> {
    Date::from_calendar_date(i32::from(year), Month::try_from(month).ok()?, day).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_every_supported_date_format() {
        for text in [
            "1953-08-05",
            "19530805",
            "1953/8/5",
            "1953年8月5日",
            "１９５３．８．５",
            "1953-08-05T00:00:00+08:00",
            "1953-08-05 00:00:00",
            "19530805 00:00:00",
            "19530805000000",
            "1953-08-05(73岁)",
            "1953-08-04T16:00:00.000Z",
            "1953-08-04 16:00:00 UTC",
            "Tue, 04 Aug 1953 16:00:00 GMT",
            "August 5th, 1953",
            "8/5/1953",
            "05-AUG-1953",
            "05-AUG-53",
            "05-8月 -53",
            "05-8月-1953",
            "53-08-05",
            "530805",
            "8/5/53",
            "Wed Aug 05 00:00:00 CST 1953",
            "19576",
            "-517824000000",
        ] {
            assert_eq!(PartialDate::read(text).unwrap().packed(), 19_530_805, "{text}");
        }
        assert!(PartialDate::read("1953").unwrap().is_vague() && PartialDate::read("1953-01-01").unwrap().is_vague());
        assert_eq!(PartialDate::read("25.08.1953").unwrap().packed(), 19_530_825);
        assert_eq!(PartialDate::read("19482025").unwrap().packed(), 19_482_025);
        assert!(
            PartialDate::read("0000-00-00").is_none()
                && PartialDate::read("1900-01-01").is_none()
                && PartialDate::read("9999-12-31").is_none()
        );
        assert!(["999999", "99-99-99", "999912"].iter().all(|text| PartialDate::read(text).is_none()));
        assert!(PartialDate::read("unknown").is_none() && PartialDate::read("5.8.23").is_none());
    }

    /// A baby listed under its mother's name and number needs its birth date to stay separate. The year 37 must not be in the
    /// future.
    #[test]
    fn parses_two_digit_years() {
        let read = |text: &str| PartialDate::read(text).map(PartialDate::packed);
        for text in ["19-3月 -26", "19-MAR-26", "19-MAR-26 10:30:00", "260319", "26年3月19日"] {
            assert_eq!(read(text), Some(20_260_319), "{text}");
        }
        assert_eq!(["85.07", "85年7月", "198507"].map(read), [Some(19_850_700); 3]);
        assert_eq!(["1985715", "200305"].map(read), [19_850_000, 20_030_500].map(Some));
        assert_eq!(["01-1月 -00", "01-JAN-00", "01-JAN-01", "00年00月00日", "1970101"].map(read), [None; 5]);
        assert_eq!(["2049-10-22", "22-10月-49"].map(read), [Some(19_491_022); 2]);
        assert_eq!(["26.03.19", "73.5", "000101", "111111", "2099-12-31"].map(read), [None; 5]);
    }

    #[test]
    fn age_is_not_read_as_day_or_month() {
        let read = |text: &str| PartialDate::read(text).map(PartialDate::packed);
        for text in ["1953年8月(73岁)", "1953.8 73周岁", "195308（７３岁）", "1953-08(73)", "73岁,1953年8月", "1953年8月 年龄:73"]
        {
            assert_eq!(read(text), Some(19_530_800), "{text}");
        }
        assert_eq!((read("2020年(6岁3个月)"), read("(1953)")), (Some(20_200_000), Some(19_530_000)));
        assert!(["1953年(农历)8月5日", "(1953-08-05)"].iter().all(|text| read(text) == Some(19_530_805)));
    }

    /// The day must not be read as the month, or namesakes born on the fifth of any month would share a birth date.
    #[test]
    fn parses_a_month_in_chinese_characters() {
        let read = |text: &str| PartialDate::read(text).map(PartialDate::packed);
        for text in ["1953年八月5日", "1953年八月五日", "1953年8月五日", "一九五三年八月五日"] {
            assert_eq!(read(text), Some(19_530_805), "{text}");
        }
        for text in ["1953年腊月5日", "1953年 月5日", "农历1953年八月5日"] {
            assert_eq!(read(text), Some(19_530_000), "{text}");
        }
    }

    #[test]
    fn recognises_the_lunar_form_of_a_date() {
        let (solar, lunar) = (PartialDate::read("2017-10-04").unwrap(), PartialDate::read("2017-08-15").unwrap());
        assert!(lunar.is_lunar_of(solar) && !solar.is_lunar_of(lunar));
    }
}
