//! Detects personal numbers written digit by digit in Chinese numerals, such as 一三九… or 幺三九….
//!
//! They are parsed separately from Arabic digits, because words can begin or end with a numeral: 张三13904310007 contains a
//! mobile number.

use model::china::text::half_width;

use super::{GROUP_SEPARATORS, MAX_DIGITS, is_amount, number_length};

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

/// Maps one character of a number written in Chinese numerals to an ASCII digit, `X`, or a space for a separator. Returns
/// `None` for any other character.
fn to_ascii_char(c: char) -> Option<char> {
    match half_width(c) {
        'X' | 'x' | '×' => Some('X'),
        c if GROUP_SEPARATORS.contains(c) || "、,./".contains(c) => Some(' '),
        c => digit(c),
    }
}

/// Returns the length in bytes of the ID, account or phone number in Chinese numerals at the start of `text`, or `None` if none
/// starts there. `before` is the preceding text.
pub(super) fn length(text: &str, before: &str) -> Option<usize> {
    let figures: String = text.chars().map_while(to_ascii_char).take(2 * MAX_DIGITS).collect();
    let figures = figures.trim_end();
    // The zero in a year is not the start of an area code: 二〇二一、二〇二二、二〇二三.
    if before.ends_with('二') && figures.starts_with('0') {
        return None;
    }
    let of = |figures: &str| number_length(figures, before, false);
    // The last numeral may be the start of a word, as in 一直.
    let count = of(figures).or_else(|| of(&figures[..figures.len().saturating_sub(1)]))?;
    // If a mobile number follows, the first numeral is the end of a name, as in 张三. Otherwise it may be an extra digit.
    if count == 12 && of(&figures[1..count]) == Some(11) && figures[1..].starts_with('1') {
        return None;
    }
    let length: usize = text.chars().take(count).map(char::len_utf8).sum();
    (!is_amount(&text[length..])).then_some(length)
}
