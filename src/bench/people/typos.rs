//! Simulated typos: confused characters, a wrong digit, and transposed characters.

use simulate::random::Random;

/// Replacement characters for typos that neither sound nor look like the original.
pub(super) const ANY: &str = "伟芳娜敏静强磊军洋勇艳杰涛明超秀霞平刚桂英华玉兰红梅";
/// Simplified and traditional forms of characters of names.
pub(super) const TRADITIONAL: [(char, char); 14] = [
    ('张', '張'),
    ('刘', '劉'),
    ('陈', '陳'),
    ('杨', '楊'),
    ('赵', '趙'),
    ('孙', '孫'),
    ('马', '馬'),
    ('国', '國'),
    ('华', '華'),
    ('丽', '麗'),
    ('强', '強'),
    ('兰', '蘭'),
    ('荣', '榮'),
    ('东', '東'),
];
/// Pairs of characters that look alike.
pub(super) const LOOK_ALIKES: [(char, char); 10] = [
    ('晴', '睛'),
    ('宇', '字'),
    ('伟', '纬'),
    ('杨', '扬'),
    ('玲', '珍'),
    ('明', '朋'),
    ('刚', '钢'),
    ('涛', '寿'),
    ('林', '材'),
    ('洋', '祥'),
];

/// Simulates a typo by replacing a character of `name` with its counterpart in `table`, a list of pairs such as simplified and
/// traditional forms. Uses the first pair with either character in `name`, not counting the name's first character, and swaps
/// those two characters throughout. Returns `name` unchanged if no pair matches.
pub(super) fn exchange(name: &str, table: &[(char, char)]) -> String {
    let found = table.iter().find(|(from, to)| name.chars().skip(1).any(|c| c == *from || c == *to));
    let Some((from, to)) = found else { return name.to_owned() };
    name.chars()
        .map(|c| {
            if c == *from {
                *to
            } else if c == *to {
                *from
            } else {
                c
            }
        })
        .collect()
}

/// Replaces one random digit with a different one.
pub(super) fn one_digit(text: &str, random: &mut Random) -> String {
    let digits: Vec<usize> = text.char_indices().filter(|(_, c)| c.is_ascii_digit()).map(|(at, _)| at).collect();
    let at = digits[random.index(digits.len())];
    let step = 1 + random.below(9);
    let change = |c: char| char::from_digit(u32::try_from((u64::from(c.to_digit(10).unwrap_or(0)) + step) % 10).unwrap_or(0), 10);
    text.char_indices().map(|(index, c)| if index == at { change(c).unwrap_or(c) } else { c }).collect()
}

pub(super) fn two_swapped(text: &str, random: &mut Random) -> String {
    let mut chars: Vec<char> = text.chars().collect();
    let at = random.index(chars.len() - 1);
    chars.swap(at, at + 1);
    chars.into_iter().collect()
}
