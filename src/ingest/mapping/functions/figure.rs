//! The mapping function `figure`: normalizes hand-typed counts, areas and other numbers for `to_int` and `to_float`.

use model::china::text::{half_width, nfkc};

/// Converts a number to plain digits, so that `１，２００．００` becomes `1200`. Thousands separators are removed, and so is a fraction
/// of only zeros. Other strings only lose whitespace and full-width forms, and are left for the script to parse or reject.
pub(super) fn figure(text: &str) -> String {
    let text = normalize_digits(text);
    let (whole, decimals) = text.split_once('.').unwrap_or((text.as_str(), ""));
    if !is_integer(whole.strip_prefix('-').unwrap_or(whole)) || !are_digits(decimals) {
        return text;
    }
    let whole = whole.replace(',', "");
    if decimals.bytes().all(|digit| digit == b'0') { whole } else { format!("{whole}.{decimals}") }
}

/// Converts full-width characters to half-width and removes whitespace, like `nfkc`, but keeps decimal points. Digits that may
/// not belong together stay separated by a space: `1 2` may be two numbers, and the `²` of `12²` or a footnote mark `①` is not
/// another digit.
fn normalize_digits(text: &str) -> String {
    let joins = |c: char| c.is_ascii_digit() || c == ',';
    let (mut out, mut apart, mut bytes) = (String::new(), false, [0; 4]);
    for c in text.chars().map(half_width) {
        let plain = nfkc(c.encode_utf8(&mut bytes));
        if plain.is_empty() {
            apart |= c.is_whitespace();
            continue;
        }
        if (apart || !c.is_ascii()) && out.ends_with(joins) && plain.starts_with(joins) {
            out.push(' ');
        }
        out.push_str(&plain);
        apart = !c.is_ascii();
    }
    out
}

/// Returns whether the string is an integer, with or without valid thousands separators. `1,2` may be two numbers and `0,500`
/// may be one half, so neither qualifies.
fn is_integer(text: &str) -> bool {
    let Some((first, rest)) = text.split_once(',') else { return !text.is_empty() && are_digits(text) };
    let leads = (1..=3).contains(&first.len()) && !first.starts_with('0') && are_digits(first);
    leads && rest.split(',').all(|group| group.len() == 3 && are_digits(group))
}

fn are_digits(text: &str) -> bool {
    text.bytes().all(|c| c.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_normalized_to_plain_form() {
        for (from, to) in [
            (" 12\u{200b}\n", "12"),
            ("１２．５", "12.5"),
            ("1，200.50", "1200.50"),
            ("-1,200,300", "-1200300"),
            ("12.", "12"),
            ("120.00", "120"),
            ("007", "007"),
            ("③", "3"),
            ("１．５ 万", "1.5万"),
            ("120 m²", "120m2"),
        ] {
            assert_eq!(figure(from), to);
        }
    }

    #[test]
    fn two_numbers_are_never_joined() {
        for text in ["1 2", "1\n2", "１\u{3000}２", "1\u{a0}\u{200b}2", "1²", "①2"] {
            assert_eq!(figure(text), "1 2", "{text}");
        }
        for text in ["", ".", "1,2", "1, 200", "0,500", "1200,300", "1,200,", "1.0.0", "1.0 0", "3-5", "1/2", "(12)", "0x10"] {
            assert_eq!(figure(text), text);
        }
    }
}
