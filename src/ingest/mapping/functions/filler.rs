//! Detects dummy dates and document numbers, which systems write for "unknown" or "never".

use std::ops::Range;

use model::china::{
    date::cn_date,
    text::{half_width, is_blank},
};

/// Year, month and day, which need not exist in the calendar.
type Day = (i32, u8, u8);

/// The date that PHP and Java show for a timestamp of 0. It is also a real birth or marriage date.
const EPOCH: Day = (1970, 1, 1);
/// The empty date of SQL Server and of spreadsheets.
const EMPTY: Day = (1900, 1, 1);
/// Dates that are always dummies: zeros, nines, and the minimum and maximum dates of databases and languages.
const DUMMY_DATES: [Day; 12] = [
    (0, 0, 0),
    // The UTC dates of midnight in China on the minimum and the maximum date.
    (0, 12, 31),
    (9999, 12, 30),
    (1, 1, 1),
    (1753, 1, 1),
    (1899, 12, 30),
    (1899, 12, 31),
    EMPTY,
    (2099, 12, 31),
    (2999, 12, 31),
    (9999, 12, 31),
    (9999, 99, 99),
];
/// The range of Unix milliseconds that are not a minimum or maximum date: from 3 January of year 1 to the second-to-last day
/// of 9999.
const ORDINARY_MILLIS: Range<i64> = -62_135_424_000_000..253_402_128_000_000;

/// Returns whether a date of a recent event is blank or a dummy. 1970-01-01 and dates before 1900 count as dummies.
pub(super) fn is_dummy_recent_date(text: &str) -> bool {
    let day = parse_day(text);
    is_always_dummy(text, day) || day.is_some_and(|day| day == EPOCH || day < EMPTY)
}

/// Returns whether a date is blank or a dummy such as 9999-12-31. It is for dates that may lie far back, such as birth dates,
/// so 1970-01-01 counts as a real date.
pub(super) fn is_dummy_old_date(text: &str) -> bool {
    is_always_dummy(text, parse_day(text))
}

/// Returns whether a document number is a dummy: it has no digits, one repeated digit, or a pattern such as `12345678`.
pub(super) fn is_dummy_number(text: &str) -> bool {
    let digits: String = text.chars().map(half_width).filter(char::is_ascii_digit).collect();
    let is_counted = digits.len() >= 8 && (digits.trim_start_matches('0').len() < 3 || "1234567890".starts_with(&digits));
    // A Macao ID card has its check digit in brackets.
    let is_bare = !text.contains(|sign: char| sign.is_alphabetic() || half_width(sign) == '(');
    digits.bytes().all(|digit| digits.as_bytes()[0] == digit) || (is_counted && is_bare)
}

fn is_always_dummy(text: &str, day: Option<Day>) -> bool {
    is_blank(text) || [day, leading_day(text)].iter().flatten().any(|day| DUMMY_DATES.contains(day)) || is_end_of_calendar(text)
}

/// Returns whether the string is a minimum or maximum date in .NET, Java or Oracle notation, or PHP's rendering of a zero
/// date.
fn is_end_of_calendar(text: &str) -> bool {
    let text = text.trim();
    if let Some((_, counted)) = text.split_once("/Date(") {
        let end = counted.char_indices().skip(1).find(|(_, c)| !c.is_ascii_digit()).map_or(counted.len(), |(at, _)| at);
        return counted[..end].parse::<i64>().is_ok_and(|millis| !ORDINARY_MILLIS.contains(&millis));
    }
    let has = |word: &str| text.split(|c: char| !c.is_ascii_alphanumeric()).any(|part| part.eq_ignore_ascii_case(word));
    // Java writes the year 1 without zeros; `01` is 2001.
    let is_first_year = has("0001") || has("1753") || text.contains("Jan 01 ") && text.ends_with(" 1");
    let is_first = is_first_year && has("jan") && (has("1") || has("01"));
    text.starts_with("-0001-11-30") || is_first || has("9999") && has("dec") && has("31")
}

fn parse_day(text: &str) -> Option<Day> {
    cn_date(text).ok().map(|day| (day.year(), u8::from(day.month()), day.day()))
}

/// Parses the date at the start of a string, ignoring any time and zone. It is needed because `cn_date` accepts only the
/// years 1800 to 2199.
fn leading_day(text: &str) -> Option<Day> {
    let plain: String = text.trim().chars().take(48).map(half_width).collect();
    let mut parts = plain.split(|c: char| !c.is_ascii_digit());
    let first = parts.next()?;
    // Separators may be surrounded by spaces.
    let mut parts = parts.filter(|part| !part.is_empty());
    let (year, month, day) = match first.len() {
        4 => (first, parts.next()?, parts.next()?),
        // Ten or thirteen digits are a Unix timestamp, and are not handled here.
        8 | 12 | 14.. => (&first[..4], &first[4..6], &first[6..8]),
        _ => return None,
    };
    Some((year.parse().ok()?, month.parse().ok()?, day.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dummy_dates_are_detected_in_any_format() {
        let none = ["", " ", "00000000", "0000-00-00 00:00:00", "99999999"];
        let first = ["0001/1/1 0:00:00", "0001-01-01T00:00:00", "17530101", "1899-12-30", "18991231", "1900年1月1日"];
        let last = ["2099-12-31", "29991231235959999", "9999-12-31 23:59:59.997", "９９９９年１２月３１日"];
        let otherwise = ["2099-12-31T23:59:59Z", "2099-12-30T16:00:00Z", "73050"];
        for text in none.into_iter().chain(first).chain(last).chain(otherwise) {
            assert!(is_dummy_recent_date(text) && is_dummy_old_date(text), "{text}");
        }
    }

    /// For example, an unfinished order may have such a value as its completion date.
    #[test]
    fn minimum_and_maximum_dates_of_other_languages_are_dummies() {
        let counted = ["/Date(-62135596800000)/", "/Date(-62135625600000+0800)/", "/Date(253402271999000)/"];
        let in_utc = ["0000-12-31T16:00:00Z", "9999-12-30T16:00:00.000+0000"];
        let spelt = ["Dec 31, 9999 12:00:00 AM", "Fri Dec 31 00:00:00 CST 9999", "31-DEC-9999", "-0001-11-30 00:00:00"];
        let first = ["Jan 1, 0001 12:00:00 AM", "Sat Jan 01 00:00:00 CST 1", "01-JAN-0001", "Jan  1 1753 12:00AM"];
        for text in counted.into_iter().chain(in_utc).chain(spelt).chain(first) {
            assert!(is_dummy_recent_date(text) && is_dummy_old_date(text), "{text}");
        }
        for text in ["/Date(1499011200000+0800)/", "/Date(-315648000000)/", "/Date()/", "Dec 31, 1999 12:00:00 AM", "01-JAN-01"] {
            assert!(!is_dummy_recent_date(text) && !is_dummy_old_date(text), "{text}");
        }
    }

    /// `cn_date` accepts real dates in these formats.
    #[test]
    fn dummy_dates_with_spaces_are_detected() {
        for text in ["9999 年 12 月 31 日", "9999年 12月 31日", "9999. 12. 31", "0001 - 01 - 01"] {
            assert!(is_dummy_recent_date(text) && is_dummy_old_date(text), "{text}");
        }
        assert!(!is_dummy_recent_date("1900  年 01  月  15 日"));
    }

    #[test]
    fn epoch_and_old_dates_are_valid_birth_dates() {
        for text in ["1970-01-01", "19700101", "1970-01-01 08:00:00", "1969-12-31T16:00:00Z", "25569", "1898-05-04"] {
            assert!(is_dummy_recent_date(text) && !is_dummy_old_date(text), "{text}");
        }
    }

    #[test]
    fn detects_dummy_document_numbers() {
        for text in ["", "护照", "000000000", "E11111111", "00000001", "１２３４５６７８９"] {
            assert!(is_dummy_number(text), "{text}");
        }
        for text in ["E12345678", "H00000012", "E11111112", "01234567", "1234567（8）", "军字第1234567号"] {
            assert!(!is_dummy_number(text), "{text}");
        }
    }

    #[test]
    fn real_dates_typos_and_words_are_not_dummies() {
        let days = ["2017-07-03", "1900-01-02", "1969-12-31", "1970-01-02", "1900-1-10", "2099-12-30"];
        let typos = ["2017-02-30", "2017-00-00", "0001-01-011", "1-1-1", "9999", "999912", "0", "不详", "-"];
        for text in days.into_iter().chain(typos) {
            assert!(!is_dummy_recent_date(text) && !is_dummy_old_date(text), "{text}");
        }
    }
}
