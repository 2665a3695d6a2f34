//! Extracts dates and division codes from file names, and sorts names by their counters.
//!
//! Days, weeks, months and counties are numbers of six or more digits. Any other difference between two names only marks a
//! copy, which a mapping script may date by the day on which it is read.

use std::{cmp::Ordering, collections::BTreeSet};

use crate::load::LoadConfig;
use model::event::version::{FileName, Rank};

/// Returns the dates and division codes in the file name `name`, joined by spaces, if they differ from those in `first`, the
/// name under which the same content first arrived. Otherwise returns `None`. Extra numbers at the end are ignored, because
/// they are the time at which a copy was made.
pub(super) fn distinguishing_numbers(name: &str, first: &str) -> Option<String> {
    let (mut numbers, first) = (long_numbers(name), long_numbers(first));
    if !first.is_empty() {
        // Further numbers are the time at which the copy was made.
        numbers.truncate(first.len());
    }
    (!first.starts_with(&numbers)).then(|| numbers.join(" "))
}

/// Returns the first day or month in a name, as `20170701` or `201707`.
pub(super) fn date_in_name(name: &str) -> Option<String> {
    let is_day = |number: &String| number.len() != 7 && number.starts_with("20") && ("01"..="12").contains(&&number[4..6]);
    long_numbers(name).into_iter().find(is_day).map(|number| number.chars().take(8).collect())
}

/// Parses a file name into its rank within `list`. A date after `today` (`yyyymmdd`) is ignored, because such a typo would make
/// all other files late.
///
/// The digits beside the date order a day's files if they look like a counter or a time of day. Otherwise they are part of the
/// series, like the letters and division codes, so that such files keep their order of arrival.
pub(super) fn rank(name: &str, list: &str, is_delta: bool, today: &str) -> Rank {
    let Some(date) = date_in_name(name).filter(|date| date.as_str() <= today) else {
        return Rank::of_file(FileName { date: 0, list, is_delta, series: name, number: 0 });
    };
    // `X (1)` is a copy of `X`.
    let original = stem(name).trim_end_matches(|c: char| c.is_ascii_digit() || ")）".contains(c));
    let original = original.strip_suffix(['(', '（']).unwrap_or_else(|| stem(name));
    let [words, divisions] = series_key(name);
    let digits: String = original.chars().filter(char::is_ascii_digit).collect();
    let rest = digits.replacen(&date, "", 1).replacen(&divisions, "", 1);
    let is_ordered = !has_code(name) && rest.len() <= 6 && (rest.len() != 5 || rest.starts_with('0'));
    let number = format!("0{rest}").parse().ok().filter(|number| is_ordered && *number < 240_000);
    // `11` and `1030` may both be times of day, so numbers of different widths are not compared.
    let kind = if number.is_some() { format!("width {}", rest.len().max(2)) } else { original.to_owned() };
    let date = format!("{date:0<8}").parse().unwrap_or_default();
    Rank::of_file(FileName { date, list, is_delta, series: &format!("{words} {divisions} {kind}"), number: number.unwrap_or(0) })
}

/// Compares the dates in two names, if both have one.
pub(super) fn compare_dates(name: &str, other: &str) -> Option<Ordering> {
    Some(date_in_name(name)?.cmp(&date_in_name(other)?))
}

/// Re-sorts file names from byte order so that their numbers sort by value, with `d_9` before `d_10`. Leaves the order
/// unchanged if any name has an alphanumeric [code](has_code).
pub(super) fn sort(names: &mut [String]) {
    if !names.iter().any(|name| has_code(name)) {
        let counted: BTreeSet<String> = names.iter().flat_map(|name| counter_prefixes(name)).collect();
        names.sort_by_cached_key(|name| sort_key(name, &counted));
    }
}

/// Compares two file names so that their numbers sort by value, with `d_9` before `d_10`. Extensions are ignored.
pub(super) fn compare_counters(name: &str, other: &str) -> Ordering {
    if has_code(name) || has_code(other) {
        return stem(name).cmp(stem(other));
    }
    let counted: BTreeSet<String> = [name, other].into_iter().flat_map(counter_prefixes).collect();
    sort_key(name, &counted).cmp(&sort_key(other, &counted))
}

/// Returns whether a file name, without its extension, has a Latin letter directly after a digit, as in a hexadecimal counter
/// or a ULID. Such digits must not be sorted as decimal numbers: `1a` follows `19`.
fn has_code(name: &str) -> bool {
    stem(name).as_bytes().windows(2).any(|pair| pair[0].is_ascii_digit() && pair[1].is_ascii_alphabetic())
}

/// Returns the prefixes of a file name that are followed by a counter, such as `d_` for `d_25.csv`. A number of up to three
/// digits above 24 must be a counter, because it cannot be an hour.
///
/// Without that evidence, `d_11` and `d_1030` are times of day, and `d_1030` sorts first. A real counter passes such numbers on
/// its way from 11 to 1030. The evidence applies only to names with the same prefix. Its file is read after those that look
/// like hours, so the remaining files keep their order at the next scan.
fn counter_prefixes(name: &str) -> Vec<String> {
    let (mut found, mut prefix) = (Vec::new(), String::new());
    for part in stem(name).split_inclusive(|c: char| !c.is_ascii_digit()) {
        let number = part.trim_end_matches(|c: char| !c.is_ascii_digit());
        if number.len() <= 3 && number.parse::<u16>().is_ok_and(|number| number > 24) {
            found.push(prefix.clone());
        }
        prefix.push_str(part);
    }
    found
}

/// Returns a sort key for a file name that puts `d_9` before `d_10`, and `d` before `d (1)`. Numbers are padded to two digits,
/// or to four after one of the prefixes in `counted`, which are known to precede a counter. Longer numbers are dates and times,
/// which need no padding.
fn sort_key(name: &str, counted: &BTreeSet<String>) -> String {
    let (mut rank, mut prefix) = (String::new(), String::new());
    for part in stem(name).split_inclusive(|c: char| !c.is_ascii_digit()) {
        let digits = part.bytes().take_while(u8::is_ascii_digit).count();
        if digits > 0 {
            let width: usize = if counted.contains(&prefix) { 4 } else { 2 };
            rank.push_str(&"0".repeat(width.saturating_sub(digits)));
        }
        rank.push_str(part);
        prefix.push_str(part);
    }
    rank
}

/// Returns a name without its extension.
pub(super) fn stem(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(stem, _)| stem)
}

/// Returns whether two file names belong to the same export, such as `list_20170701` and `list_20170702`. Their letters and
/// this province's division codes must match, but one name may have more of either at the end. Other numbers are ignored.
pub(super) fn is_same_series(name: &str, other: &str) -> bool {
    series_key(name)
        .iter()
        .zip(&series_key(other))
        .all(|(part, other)| part.starts_with(other.as_str()) || other.starts_with(part.as_str()))
}

/// Returns the parts of a file name that identify its series (the same export on different dates): its letters in lowercase,
/// and its division codes of this province, which start with 22.
pub(super) fn series_key(name: &str) -> [String; 2] {
    let words: String = stem(name).to_lowercase().chars().filter(|c| c.is_alphabetic()).collect();
    let divisions: String = long_numbers(name).into_iter().filter(|number| number.starts_with("22")).collect();
    [words, divisions]
}

/// Returns whether two files may be parts of one export: their names have a date and agree in date, time and county.
pub fn may_be_parts(name: &str, other: &str) -> bool {
    date_in_name(name).is_some() && long_numbers(name) == long_numbers(other)
}

/// Returns the digits of a name that are not part of a date or a division code.
pub(super) fn short_numbers(name: &str) -> String {
    let digits: String = stem(name).chars().filter(char::is_ascii_digit).collect();
    long_numbers(name).iter().fold(digits, |digits, number| digits.replacen(number.as_str(), "", 1))
}

/// Returns the numbers of six or more digits in a name. `2017-07-01` and `2017年7月1日` give `20170701`. The counters in
/// `201707_1` and `2017-07(1)` are not taken as days.
fn long_numbers(name: &str) -> Vec<String> {
    let name = name.replace(['(', '（'], "  ");
    let (mut numbers, mut number, mut is_date_part) = (Vec::new(), String::new(), false);
    for part in name.split(|c: char| !c.is_ascii_digit()) {
        is_date_part = matches!((number.len(), part.len(), is_date_part), (4, 1 | 2, _) | (6, 2, _) | (6, 1, true));
        if !is_date_part {
            numbers.push(std::mem::take(&mut number));
        } else if part.len() == 1 {
            number.push('0');
        }
        number.push_str(part);
    }
    numbers.push(number);
    numbers.retain(|number| number.len() >= 6);
    numbers
}

/// The sort key of a file: its date, and whether it is a delta.
pub(super) type FileOrderKey = (String, bool);

/// Returns the sort key of a file: the date in its name, and whether it is a delta, so that a day's full file sorts first.
/// Returns `None` if the name has no date.
pub(super) fn order_key(loads: &LoadConfig, file: &str) -> Option<FileOrderKey> {
    Some((date_in_name(file)?, !loads.is_full(file)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_suffixes_add_no_distinguishing_numbers() {
        for first in ["GL_delta", "GL_delta20170701", "GL_delta_2017-07", "JC_220102_201707"] {
            for end in [".CSV", " (1).csv", "(12).csv", "_copy.csv", " - 副本 (2).csv"] {
                assert_eq!(distinguishing_numbers(&format!("{first}{end}"), &format!("{first}.csv")), None, "{first}{end}");
            }
        }
        for name in ["gl_201707.csv", "GL_201707_1.csv", "GL_2017-07.csv", "GL_201707_20170805.csv", "GL_again.csv"] {
            assert_eq!(distinguishing_numbers(name, "GL_201707.csv"), None, "{name}");
        }
    }

    #[test]
    fn counters_sort_by_value_and_times_by_digits() {
        for list in [
            "2017-7-9 2017-7-10 201707031200 20170704 20170704-2 20170704-10",
            "2 9 10 24 99 100 999 1000",
            "1 1(1) 87 1203",
            "0830 09 09(1) 0930 10 1030 103045 11 2215 23 2330 24",
            "830 930 1030",
            "20170703_130 20170704_0830 20170704_09",
            "101_2017-07-31_1030 101_2017-07-31_11",
        ] {
            let names: Vec<String> = list.split(' ').map(|end| format!("d_{end}.csv")).collect();
            // The order is the same however many files were read before the next scan.
            for read in 0..names.len() {
                let mut remaining = names[read..].to_vec();
                remaining.sort();
                sort(&mut remaining);
                assert_eq!(remaining, &names[read..]);
            }
            assert!(names.is_sorted_by(|name, next| compare_counters(name, next).is_lt()), "{list}");
        }
    }

    #[test]
    fn names_order_files_only_where_they_are_clear() {
        let rank = |name: &str| rank(&format!("{name}.csv"), "list", false, "20261231");
        for (earlier, later) in [
            ("C20261201", "C20261202"),
            ("C20261201_补发", "C20261202"),
            ("C20261201", "C20261201_2"),
            ("d_2026-12-01_9", "d_2026-12-01_10"),
            ("d20261201093000", "d20261201110000"),
            ("d_220102_20261201_1 (3)", "d_220102_20261201_2"),
        ] {
            assert_eq!(rank(earlier).order(rank(later)), Some(Ordering::Less), "{earlier} {later}");
        }
        for (one, other) in [
            ("d_20261201", "d_20261201 (1)"),
            ("d_20261201_2", "d_20261201_1_fix"),
            ("d_20261201_220102", "d_20261201_220103"),
            ("d_20261201_83721", "d_20261201_19004"),
            ("d_20261201_11", "d_20261201_1030"),
            ("d_20261201", "d_20271201"),
            ("a", "b"),
        ] {
            assert_eq!(rank(one).order(rank(other)), None, "{one} {other}");
        }
    }

    #[test]
    fn alphanumeric_codes_sort_in_byte_order() {
        let names: Vec<String> = (0..300).map(|number| format!("d_{number:04x}.csv")).collect();
        let mut sorted = names.clone();
        sort(&mut sorted);
        assert_eq!(sorted, names);
        assert!(names.is_sorted_by(|name, next| compare_counters(name, next).is_lt()));
    }

    #[test]
    fn county_code_or_counter_is_not_a_date() {
        for name in ["d20170703.csv", "220102_2017-7-3.csv", "d20170703153012.csv", "200099_20170703_20170805.csv"] {
            assert_eq!(date_in_name(name).as_deref(), Some("20170703"), "{name}");
        }
        assert_eq!(date_in_name("GL_201707_1.csv").as_deref(), Some("201707"));
        assert_eq!(date_in_name("GL_220102_000017.csv"), None);
    }

    #[test]
    fn another_day_or_county_is_distinguished_in_any_format() {
        for name in ["d20170703.csv", "d20170703 (1).csv", "d2017-07-03.csv", "2017年7月3日.csv", "d20170703_153012.csv"] {
            assert_eq!(distinguishing_numbers(name, "d20170701.csv").as_deref(), Some("20170703"), "{name}");
        }
        assert_eq!(distinguishing_numbers("JC_220103_201707.xls", "JC_220102_201707.xls").as_deref(), Some("220103 201707"));
        assert_eq!(distinguishing_numbers("d20170703.csv", "d.csv").as_deref(), Some("20170703"), "the name was corrected");
    }
}
