//! Parses and normalises phone numbers.

use std::ops::RangeInclusive;

use super::{dwelling::differ, half_width};

/// Placeholders typed when a form requires a number. The first was the carrier's top-up line. The last two are what a 32-bit
/// column makes of every mobile number.
const PLACEHOLDERS: [u64; 4] = [13_800_138_000, 13_900_139_000, i32::MAX as u64, u32::MAX as u64];
/// Maximum number of digits, including the country code.
const LONGEST: usize = 15;
/// Patterns that a source uses to mask digits.
const MASKS: [&str; 5] = ["**", "＊＊", "XX", "xx", "××"];
/// Markers that precede an extension.
const EXTENSION: [&str; 7] = ["转", "分机", "#", "＃", "ext", "Ext", "EXT"];

/// A normalised phone number, with an optional second number from the same field, such as a mobile and a home line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Phone {
    pub first: u64,
    second: Option<u64>,
    /// The Jilin area code and the extension of each number. 0 if not given.
    area_and_extension: [[u16; 2]; 2],
}

impl Phone {
    /// Parses up to two phone numbers from a string. Drops the country code, and leading zeros because spreadsheets drop them
    /// too. Returns `None` if every number is too short, all one digit, or a placeholder.
    pub fn read(text: &str) -> Option<Self> {
        // Fast path: most values are only digits.
        if text.bytes().all(|c| c.is_ascii_digit()) {
            return Self::dialled(text, 0).map(|(first, around)| Self {
                first,
                second: None,
                area_and_extension: [around, [0; 2]],
            });
        }
        let pieces = split_around_dates(text).flat_map(|text| text.split(['/', ',', ';', '、', '，', '；', '／', '|']));
        let mut numbers = pieces.flat_map(split_numbers).filter_map(Self::digits);
        let first = numbers.next()?;
        let second = numbers.find(|number| *number != first);
        Some(Self {
            first: first.0,
            second: second.map(|it| it.0),
            area_and_extension: [first.1, second.map_or([0; 2], |it| it.1)],
        })
    }

    /// Creates a phone value from a single number, without area code or extension.
    pub fn of(first: u64) -> Self {
        Self { first, second: None, area_and_extension: [[0; 2]; 2] }
    }

    /// Returns the one or two phone numbers of this value, without Jilin area codes and extensions.
    pub fn numbers(self) -> impl Iterator<Item = u64> {
        std::iter::once(self.first).chain(self.second)
    }

    /// Returns every pair of a phone number from `self` and one from `other`, except pairs with conflicting area codes or
    /// extensions.
    pub fn pairs(self, other: Self) -> impl Iterator<Item = (u64, u64)> {
        self.numbers().zip(self.area_and_extension).flat_map(move |(left, own)| {
            let theirs = other.numbers().zip(other.area_and_extension);
            theirs
                .filter(move |(_, around)| !differ(own[0], around[0]) && !differ(own[1], around[1]))
                .map(move |(right, _)| (left, right))
        })
    }

    fn digits(text: &str) -> Option<(u64, [u16; 2])> {
        // Reject a masked number, because its remaining digits would form a different number.
        if MASKS.iter().any(|mask| text.contains(*mask)) {
            return None;
        }
        let (text, extension) = split_extension(without_exponent(text)?);
        Self::dialled(text, extension)
    }

    fn dialled(text: &str, extension: u16) -> Option<(u64, [u16; 2])> {
        let digits = text.chars().map(half_width).filter(char::is_ascii_digit).map(|c| c as u8 - b'0');
        let (mut all, mut length) = ([0; LONGEST], 0);
        for digit in digits.skip_while(|digit| *digit == 0) {
            *all.get_mut(length)? = digit;
            length += 1;
        }
        let digits = match &all[..length] {
            [8, 6, 0, rest @ ..] | [8, 6, rest @ ..] if length > 11 => rest,
            whole => whole,
        };
        let alike = digits.iter().skip(1).all(|digit| digit == &digits[1.min(digits.len() - 1)]);
        if !(7..=12).contains(&digits.len()) || alike || is_placeholder(digits) || is_day(digits) {
            return None;
        }
        // Within Jilin the area code is often omitted. Five digits after it are a hotline.
        let (area, local) = match digits {
            [4, 3, area, local @ ..] if matches!(local.len(), 5 | 7 | 8) => (430 + u16::from(*area), local),
            whole => (0, whole),
        };
        // No line starts with 0, or with 1 after an area code. 0431-00000000 is a placeholder.
        let is_line = local.len() >= 7 && local[0] > u8::from(area != 0);
        is_line.then(|| (whole(local), [area, extension]))
    }
}

/// Returns the pieces of a phone field around any dates in it (2023.1.5, 2023/01, 2023年1月5日), so that their digits are not read
/// as part of a phone number.
fn split_around_dates(text: &str) -> impl Iterator<Item = &str> {
    let mut left = Some(text);
    std::iter::from_fn(move || {
        let text = left.take()?;
        let mut years = text.match_indices("20").map(|(at, _)| text.split_at(at));
        let found = years.find_map(|(before, rest)| {
            let after = strip_date(rest).filter(|_| !before.ends_with(|c: char| c.is_ascii_digit()))?;
            Some((before, after))
        });
        left = found.map(|(_, after)| after);
        Some(found.map_or(text, |(before, _)| before))
    })
}

/// If the string starts with a year, a month and an optional day, returns the rest.
fn strip_date(text: &str) -> Option<&str> {
    let month = strip_date_part(text, 4..=4, 2039)?.strip_prefix(['.', '-', '/', '年'])?;
    let rest = strip_date_part(month, 1..=2, 12)?;
    Some(rest.strip_prefix(['.', '-', '/', '月']).and_then(|day| strip_date_part(day, 1..=2, 31)).unwrap_or(rest))
}

/// If `text` starts with a number from 1 to `max` whose digit count is within `digits`, returns the text after it.
fn strip_date_part(text: &str, digits: RangeInclusive<usize>, max: u16) -> Option<&str> {
    let rest = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let part = &text[..text.len() - rest.len()];
    (digits.contains(&part.len()) && part.parse::<u16>().is_ok_and(|part| (1..=max).contains(&part))).then_some(rest)
}

/// Splits a phone number before its first extension marker, such as 转 or `ext`. Returns `None` if there is no marker.
fn split_at_extension(text: &str) -> Option<(&str, &str)> {
    EXTENSION.iter().filter_map(|sign| text.find(*sign)).min().map(|at| text.split_at(at))
}

/// Splits a phone number into (main number, extension). The extension follows a marker such as 转, or a dash after a complete
/// local number, and is 0 if there is none.
fn split_extension(text: &str) -> (&str, u16) {
    let is_after_local = |(dialled, rest): &(&str, &str)| {
        let last = dialled.rsplit(|c: char| !c.is_ascii_digit()).next().unwrap_or_default();
        matches!(last.len(), 7 | 8) && !last.starts_with(['0', '1']) && rest.len() <= 4
    };
    let Some((dialled, rest)) = split_at_extension(text).or_else(|| text.rsplit_once('-').filter(is_after_local)) else {
        return (text, 0);
    };
    let digits: String = rest.chars().map(half_width).filter(char::is_ascii_digit).collect();
    (dialled, digits.parse().unwrap_or(0))
}

/// Splits a string into at most two phone numbers, even if only a space or a word separates them. Two runs of seven or more
/// digits are two numbers. A single mobile number is returned without the surrounding text. Any other string is returned whole,
/// because one number may contain spaces.
fn split_numbers(text: &str) -> impl Iterator<Item = &str> {
    // Digits after an extension marker are not a second number.
    let dialled = split_at_extension(text).map_or(text, |(dialled, _)| dialled);
    let mut runs = dialled.split(|c: char| !half_width(c).is_ascii_digit()).filter(|run| run.chars().count() >= 7);
    let pieces = match (runs.next(), runs.next()) {
        (Some(first), Some(second)) => [first, second].map(|run| Some(with_area(dialled, run))),
        // A mobile number is complete. Other digits belong to a label, a remark or a redundant area code.
        (Some(mobile), None) if mobile.len() == 11 && mobile.starts_with('1') && dialled == text => [Some(mobile), None],
        _ => [Some(text), None],
    };
    pieces.into_iter().flatten()
}

/// Extends a `run` of digits in `text` to include a preceding area code.
fn with_area<'a>(text: &'a str, run: &'a str) -> &'a str {
    let Some(at) = text.find(run).filter(|_| run.len() <= 8) else { return run };
    let before = text[..at].trim_end_matches(['-', '－', ' ', ')', '）']);
    let start = before.trim_end_matches(|c: char| c.is_ascii_digit()).len();
    if matches!(&before.as_bytes()[start..], [b'0', _, _] | [b'0', _, _, _]) { &text[start..at + run.len()] } else { run }
}

/// Strips the exponent of a complete number in scientific notation, such as 1.4000001234E10. Returns `None` for a rounded one
/// such as 1.4E+10, which a whole town shares.
fn without_exponent(text: &str) -> Option<&str> {
    let is_fraction = |digits: &str| digits.contains('.') && digits.bytes().all(|c| c == b'.' || c.is_ascii_digit());
    match text.trim().split_once(['E', 'e']) {
        Some((digits, power)) if is_fraction(digits) => (digits.len() == 12 && matches!(power, "10" | "+10")).then_some(digits),
        _ => Some(text),
    }
}

fn whole(digits: &[u8]) -> u64 {
    digits.iter().fold(0, |sum, digit| sum * 10 + u64::from(*digit))
}

/// Returns whether the digits are a date. Clerks note when they verified a number, and many records get the same date.
fn is_day(digits: &[u8]) -> bool {
    matches!(digits, [2, 0, 0..=3, _, 0, 1..=9, 0..=3, _] | [2, 0, 0..=3, _, 1, 0..=2, 0..=3, _])
}

/// Returns whether two phone numbers or `yyyymmdd` dates differ by at most one digit or one swap of adjacent digits.
pub fn are_near(mut one: u64, mut other: u64) -> bool {
    let (mut differ, mut last) = (0, None);
    while (one > 0 || other > 0) && differ <= 1 {
        let pair = (one % 10, other % 10);
        // The second half of a swap is free and does not start another swap.
        let is_typo = pair.0 != pair.1 && last != Some((pair.1, pair.0));
        differ += u32::from(is_typo);
        last = is_typo.then_some(pair);
        (one, other) = (one / 10, other / 10);
    }
    differ <= 1
}

/// Returns whether a phone number is a placeholder or cannot be a person's:
///
/// - It is one of the known placeholders.
/// - It starts with 1 like a mobile number and ends in eight equal, ascending or descending digits. Landlines of hotels and
///   offices may end like that.
/// - It starts with 123, as no mobile number does, or is a company's 400 or 800 number.
fn is_placeholder(digits: &[u8]) -> bool {
    let end = &digits[digits.len().saturating_sub(8)..];
    let steps = |step: u8| end.windows(2).all(|pair| (pair[0] + step) % 10 == pair[1]);
    let is_impersonal = matches!((digits, digits.len()), ([1, 2, 3, ..], 11) | ([4 | 8, 0, 0, ..], 10));
    is_impersonal || PLACEHOLDERS.contains(&whole(digits)) || digits.first() == Some(&1) && [0, 1, 9].into_iter().any(steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strips_prefixes_and_tolerates_one_typo() {
        let phone = |text| Phone::read(text).unwrap();
        assert_eq!(phone("+86 140-0000-1234"), phone("14000001234"));
        assert_eq!(phone("0086 14000001234 / 14000005678").numbers().collect::<Vec<_>>(), [14_000_001_234, 14_000_005_678]);
        for text in ["43185800777", "85800777", "+86 0431 85800777", "0431-85800777转801"] {
            assert_eq!(phone(text).numbers().collect::<Vec<_>>(), [85_800_777], "{text}");
        }
        for text in ["14000001234 85800777", "14000001234(女儿)0431-85800777", "14000001234或85800777", "14000001234\n85800777"]
        {
            assert_eq!(phone(text).numbers().collect::<Vec<_>>(), [14_000_001_234, 85_800_777], "{text}");
        }
        assert!(Phone::read("0431-12349").is_none());
        assert!(are_near(14_000_001_234, 14_000_001_243));
        assert!(are_near(14_000_001_234, 14_000_001_534));
        assert!(!are_near(14_000_001_234, 14_000_001_543));
        assert!(!are_near(19_850_105, 19_851_015) && !are_near(14_000_001_212, 14_000_002_121), "more than one swap");
        assert!(Phone::read("11111111111").is_none() && Phone::read("110").is_none() && Phone::read("").is_none());
    }

    #[test]
    fn ignores_digits_beside_a_complete_number() {
        for text in ["手机1:14000001234", "14000001234(2)", "0431-14000001234"] {
            assert_eq!(Phone::read(text), Some(Phone::of(14_000_001_234)), "{text}");
        }
        assert_eq!(Phone::read("+86 431 8580 0777 ext. 801").unwrap(), Phone::read("0431-85800777转801").unwrap());
    }

    #[test]
    fn ignores_a_date_beside_the_number() {
        for form in
            ["# 2023.1.5", "# 2023/1/15", "2023-01-05 #", "#(2023年1月5日核实)", "# 2023.1", "2022.3.4 # 2023-01-05 10:30"]
        {
            for number in ["14000001234", "140-2012-0011", "0431-85800777", "85800777"] {
                assert_eq!(Phone::read(&form.replace('#', number)).unwrap(), Phone::read(number).unwrap(), "{form} {number}");
            }
        }
        assert!(Phone::read("2023.1.15").is_none());
    }

    #[test]
    fn rejects_placeholder_numbers() {
        let placeholders =
            ["13800000000", "13800138000", "12345678901", "13812345678", "+86 139 8765 4321", "1234567", "13988888888"];
        for text in placeholders {
            assert!(Phone::read(text).is_none(), "{text}");
        }
        assert!(
            ["2147483647", "4294967295", "12345678910", "12312312312", "400-812-3123"]
                .iter()
                .all(|text| Phone::read(text).is_none())
        );
        assert!(["0431-00000000", "0432-0000001", "0431-11111111"].iter().all(|text| Phone::read(text).is_none()));
        assert!(["139****7722", "139XXXX7722", "1.40524E+10", "8.58008e+07"].iter().all(|text| Phone::read(text).is_none()));
        for text in ["1.4000001234E10", "1.4000001234e+10", "14000001234 20230105", "14000001234/20231231"] {
            assert_eq!(Phone::read(text), Phone::read("14000001234"), "{text}");
        }
        assert_eq!(Phone::read("13800000000 / 14000001234"), Phone::read("14000001234"));
        for text in ["13800001111", "13800138001", "13912345670", "14000000001", "0431-88888888", "0431-87654321"] {
            assert!(Phone::read(text).is_some(), "{text}");
        }
    }
}
