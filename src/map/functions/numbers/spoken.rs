//! Numbers that are written down as they were spoken, digit by digit: 一三九…, 幺三九….
//!
//! They are read apart from figures, since words begin and end with numerals: 张三13904310007 has a mobile number.

use base::domain::text::half_width;

use super::{GAPS, MOST_DIGITS, is_amount, number_length};

pub(super) fn is_numeral(c: char) -> bool {
    digit(c).is_some()
}

fn digit(c: char) -> Option<char> {
    Some(match c {
        '零' | '〇' | '○' => '0',
        '一' | '幺' | '壹' => '1',
        '二' | '贰' => '2',
        '三' | '叁' => '3',
        '四' | '肆' => '4',
        '五' | '伍' => '5',
        '六' | '陆' => '6',
        '七' | '柒' => '7',
        '八' | '捌' => '8',
        '九' | '玖' => '9',
        _ => return None,
    })
}

/// The one byte that stands for a character of such a number.
fn plain(c: char) -> Option<char> {
    match half_width(c) {
        'X' | 'x' | '×' => Some('X'),
        c if GAPS.contains(c) || "、,./".contains(c) => Some(' '),
        c => digit(c),
    }
}

/// The bytes of the number of a person with which `text` begins.
pub(super) fn length(text: &str, before: &str) -> Option<usize> {
    let figures: String = text.chars().map_while(plain).take(2 * MOST_DIGITS).collect();
    let figures = figures.trim_end();
    // No area code begins within a year: 二〇二一、二〇二二、二〇二三.
    if before.ends_with('二') && figures.starts_with('0') {
        return None;
    }
    let of = |figures: &str| number_length(figures, before, false);
    // The last may be the beginning of a word, as in 一直.
    let count = of(figures).or_else(|| of(&figures[..figures.len().saturating_sub(1)]))?;
    // The first is the end of a name, as in 张三, where a mobile number follows it. Elsewhere it may as well be a digit too many.
    if count == 12 && of(&figures[1..count]) == Some(11) && figures[1..].starts_with('1') {
        return None;
    }
    let length: usize = text.chars().take(count).map(char::len_utf8).sum();
    (!is_amount(&text[length..])).then_some(length)
}
