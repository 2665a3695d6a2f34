//! Normalises the many spellings of an address to one.

use std::borrow::Cow;

use super::{char_filter::CharFilter, characters, half_width, site::is_group};
use model::china::text::is_ideograph;

/// Chinese numerals, each at the index of its value. 十 is handled separately.
pub(super) const DIGITS: [char; 11] = ['零', '一', '二', '三', '四', '五', '六', '七', '八', '九', '十'];
/// Characters for the things that are numbered in an address, such as buildings, rooms and groups.
const COUNTED: &str = "号栋幢楼座单室组社队委";
/// Suffixes that make an apparent number part of a name: 八号镇, 十二号村, 五一社区.
const NAMED: &str = "区镇乡村屯街路社";
/// Words that make a preceding number part of a name, in digits or characters: 2社区, 第一社会福利院, 8家子村.
const NUMBERED: [&str; 8] = ["社区", "社会", "分场", "家子", "棵树", "道街", "道沟", "马路"];
/// Official terms, longest first, with the short form that replaces them. Each entry starts with a character that all its
/// terms contain, as a quick filter.
const SHORTER: [(char, &[&str], &str); 9] = [
    ('组', &["村民小组", "居民小组", "村民组", "居民组", "小组"], "组"),
    ('办', &["街道办事处", "街办事处", "街道办", "办事处"], "街道"),
    ('委', &["社区居民委员会", "社区居委会", "社区委员会", "居民委员会", "居委会"], "社区"),
    ('委', &["村村民委员会", "村民委员会", "村委员会", "村村委会", "村委会"], "村"),
    ('政', &["行政村"], "村"),
    ('队', &["生产队"], "队"),
    ('辖', &["市市辖区", "市辖区"], "市"),
    // Simplification corrupts two county names. Restore them as the division table spells them.
    ('干', &["干安"], "乾安"),
    ('盘', &["盘石"], "磐石"),
];
/// Ethnic groups that appear in township names.
const ETHNIC_GROUPS: [&str; 5] = ["朝鲜族", "蒙古族", "锡伯族", "满族", "回族"];
/// Suffixes that follow a mask which hides a whole name or number: `**村`, `1XX号`.
#[rustfmt::skip]
const MASKED: [&str; 22] = [
    "镇", "乡", "村", "屯", "路", "街", "巷", "大街", "大路", "大道", "胡同", "小区", "花园", "家园",
    "组", "社", "队", "委", "号", "栋", "幢", "楼",
];

/// Normalises an address to letters, digits and simplified characters, with numbers in digits and each term in its short
/// form.
pub(super) fn standard(text: &str) -> String {
    // The filter stays valid, because no step adds a character that a later step looks for.
    let (plain, filter) = plain(&with_masks_spelt(text));
    let mut text = shortened(plain, &filter);
    if filter.may_contain('族') {
        text = without_ethnic_groups(text);
    }
    if DIGITS.into_iter().any(|digit| filter.may_contain(digit)) {
        text = numerals(text);
    }
    text = with_numbered_name(if filter.may_contain('第') { without_ordinals(text) } else { text });
    if filter.may_contain('队') { without_brigade(text) } else { text }
}

/// Replaces the old term 大队 (production brigade) with 村 (village) in an address such as 兴隆大队14社. Police brigades have no groups
/// and farm brigades are numbered, so they are unaffected.
fn without_brigade(text: String) -> String {
    let is_named = |name: &str| name.ends_with(|c: char| is_ideograph(c) && !DIGITS.contains(&c));
    let is_counted = |rest: &str| rest.starts_with(|c: char| c.is_ascii_digit()) && is_group(rest);
    match text.split_once("大队") {
        Some((name, rest)) if is_named(name) && is_counted(rest) => format!("{}村{rest}", name.trim_end_matches('村')),
        _ => text,
    }
}

/// Replaces masked parts of an address with 某, turning `**村` and `XX村` into 某村. If the mask were just dropped, the rest would
/// look like a name, and `1**号` like a house. Between digits such a sign is only a separator.
fn with_masks_spelt(text: &str) -> Cow<'_, str> {
    let is_mask = |c: char| matches!(c, '*' | '＊' | '×' | 'X' | 'x' | 'Ｘ' | 'ｘ');
    let is_digit = |c: char| half_width(c).is_ascii_digit();
    let is_name = |c: char| is_ideograph(c) && !DIGITS.contains(&c) && !COUNTED.contains(c);
    let (mut out, mut rest) = (String::new(), text);
    while let Some(start) = rest.find(is_mask) {
        let (before, masked) = rest.split_at(start);
        rest = masked.trim_start_matches(is_mask);
        // An estate is identifiable without its masked street number: 人民大街1**号阳光小区3栋.
        if let Some(estate) = rest.strip_prefix('号').filter(|after| after.starts_with(is_name)) {
            out.push_str(before.trim_end_matches(is_digit));
            rest = estate;
            continue;
        }
        let hides =
            MASKED.iter().any(|kind| rest.starts_with(*kind)) || (rest.starts_with(is_digit) && !before.ends_with(is_digit));
        out.push_str(before);
        out.push_str(if hides { "某" } else { &masked[..masked.len() - rest.len()] });
    }
    if rest.len() == text.len() { Cow::Borrowed(text) } else { Cow::Owned(out + rest) }
}

/// Removes punctuation from an address and simplifies its characters. Also returns a Bloom filter of the characters in the
/// result.
///
/// A dash after a number, or any separator after a short number, becomes 号. A room number gets a 室 if a date or postal code
/// follows, which would otherwise be read as the room of all neighbours.
fn plain(text: &str) -> (String, CharFilter) {
    let (mut out, mut filter) = (String::with_capacity(text.len()), CharFilter::default());
    let is_digit = |c: char| c.is_ascii_alphanumeric() || DIGITS.contains(&c);
    let is_short = |out: &str| matches!(out.bytes().rev().take(3).take_while(u8::is_ascii_digit).count(), 1 | 2);
    let mut after_separator = false;
    for (at, c) in text.char_indices() {
        let c = if c == '〇' { '零' } else { half_width(c) };
        if after_separator && c.is_ascii_digit() {
            if is_short(&out) {
                out.push('号');
            } else if follows_room(&out, &text[at..]) {
                out.push('室');
            }
        }
        after_separator = !c.is_ascii_digit();
        match c {
            c if c.is_ascii_alphanumeric() => out.push(c.to_ascii_uppercase()),
            c if is_ideograph(c) || c.is_alphanumeric() => {
                let c = characters::simplify(c);
                filter.add(c);
                out.push(c);
            }
            '-' | '－' | '—' | '#' if out.ends_with(is_digit) => out.push('号'),
            _ => {}
        }
    }
    (out, filter)
}

/// Returns whether `before` ends with a unit and a room number without its 室 (2单元501, 3-2-501), and `rest` starts with six or
/// more digits, such as a postal code.
fn follows_room(before: &str, rest: &str) -> bool {
    let is_digit = |c: char| c.is_ascii_digit();
    let house = before.trim_end_matches(is_digit);
    let stairway = house.strip_suffix('号').and_then(|it| it.strip_suffix(is_digit));
    matches!(before.len() - house.len(), 3 | 4)
        && (house.ends_with("单元") || stairway.is_some_and(|building| building.ends_with(['号', '栋', '幢', '楼'])))
        && rest.chars().map(half_width).take_while(char::is_ascii_digit).nth(5).is_some()
}

fn shortened(mut text: String, filter: &CharFilter) -> String {
    for (_, words, short) in SHORTER.iter().filter(|(sign, ..)| filter.may_contain(*sign)) {
        for word in *words {
            if text.contains(*word) {
                text = text.replace(*word, short);
            }
        }
    }
    text
}

/// Removes ethnic groups from a township name, turning 金斗朝鲜族满族乡 into 金斗乡. Villages keep them, because 倒木朝鲜族村 and 倒木村 are
/// different places.
fn without_ethnic_groups(mut text: String) -> String {
    let Some(at) = text.find("族乡").or_else(|| text.find("族镇")) else { return text };
    let end = at + '族'.len_utf8();
    let mut name = &text[..end];
    while let Some(shorter) = ETHNIC_GROUPS.iter().find_map(|people| name.strip_suffix(people)) {
        name = shorter;
    }
    let start = name.len();
    text.replace_range(start..end, "");
    text
}

/// Removes 第 before digits, turning 第3组 into 3组. Otherwise 第 would become a place name shared by every village.
fn without_ordinals(mut text: String) -> String {
    let is_ordinal = |text: &str, at: usize| text[at + '第'.len_utf8()..].starts_with(|c: char| c.is_ascii_digit());
    let ordinals: Vec<usize> = text.rmatch_indices('第').map(|(at, _)| at).filter(|at| is_ordinal(&text, *at)).collect();
    for at in ordinals {
        text.remove(at);
    }
    text
}

/// Spells out a number that is part of a place name in an address, turning 2社区 into 二社区. Otherwise the parser would take the
/// digit as the start of the house number.
fn with_numbered_name(mut text: String) -> String {
    let is_digit = |c: char| c.is_ascii_digit();
    let is_name = |end: &usize| NUMBERED.iter().any(|word| text[*end..].starts_with(*word));
    let Some(end) = text.match_indices(is_digit).map(|(at, _)| at + 1).find(is_name) else { return text };
    let start = text[..end].trim_end_matches(is_digit).len();
    let Ok(count @ 1..=99) = text[start..end].parse::<usize>() else { return text };
    let parts = [(count >= 20, count / 10), (count >= 10, 10), (!count.is_multiple_of(10), count % 10)];
    let name: String = parts.into_iter().filter(|(is_written, _)| *is_written).map(|(_, digit)| DIGITS[digit]).collect();
    text.replace_range(start..end, &name);
    text
}

/// Converts Chinese numerals to digits where they number something, as in 十二号 or 三组. 二道区 and 三道街 are names and stay.
fn numerals(text: String) -> String {
    // Fast path: most numerals are in names, such as 二道区.
    let is_counted = |(at, digit): (usize, &str)| text[at + digit.len()..].starts_with(|c| c == '百' || COUNTED.contains(c));
    if !text.match_indices(DIGITS).any(is_counted) {
        return text;
    }
    let mut out = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    let mut run = String::new();
    while let Some(c) = chars.next() {
        if DIGITS.contains(&c) || (c == '百' && !run.is_empty()) {
            run.push(c);
            if chars.peek().is_some_and(|next| DIGITS.contains(next) || *next == '百') {
                continue;
            }
            match number(&run).filter(|_| is_count(chars.clone())) {
                Some(number) => out.push_str(&number.to_string()),
                None => out.push_str(&run),
            }
            run.clear();
        } else {
            out.push(c);
        }
    }
    out
}

/// Returns whether the text `after` a Chinese numeral in an address is a numbered thing, such as a building or room, and not
/// the rest of a place name such as 八号镇 or 一座营镇.
fn is_count(mut after: impl Iterator<Item = char>) -> bool {
    let Some(word) = after.next().filter(|word| COUNTED.contains(*word)) else { return false };
    let (second, third) = (after.next(), after.next());
    let is_town = matches!(word, '号' | '座') && matches!(third, Some('镇' | '乡' | '村' | '屯'));
    !is_town && second.is_none_or(|second| !NAMED.contains(second))
}

/// Parses Chinese numerals up to 九百九十九, or written digit by digit.
pub(super) fn number(run: &str) -> Option<u32> {
    if let Some((hundreds, rest)) = run.split_once('百') {
        // Reject 一百二, which some read as 120 and others as 102.
        let is_plain = !rest.contains('百') && (rest.is_empty() || rest.starts_with('零') || rest.contains('十'));
        return number(hundreds).filter(|_| is_plain)?.checked_mul(100)?.checked_add(number(rest)?);
    }
    let value = |c: char| DIGITS.iter().position(|digit| *digit == c).and_then(|index| u32::try_from(index).ok());
    match run.split_once('十') {
        Some((tens, ones)) => {
            let part = |text: &str, empty: u32| match text.chars().count() {
                0 => Some(empty),
                1 => text.chars().next().and_then(value),
                _ => None,
            };
            Some(part(tens, 1)? * 10 + part(ones, 0)?)
        }
        None => run.chars().try_fold(0_u32, |sum, c| sum.checked_mul(10)?.checked_add(value(c)?)),
    }
}
