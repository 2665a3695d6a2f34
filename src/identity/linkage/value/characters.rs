//! Lookup tables for Chinese characters: simplified form, pronunciation and look-alikes.

mod lists;

use std::sync::OnceLock;

use pinyin::ToPinyin;
use rustc_hash::FxHashMap;

use lists::{GIVEN_NAME_READINGS, LATIN_SPELLINGS, LOOK_ALIKES, PARTS, SECOND_READINGS, SPELT_SURNAMES, SURNAMES, VARIANTS};

/// The code point range of the tables: CJK Extension A and the main CJK block.
const FIRST: u32 = 0x3400;
const LAST: u32 = 0x9fff;

struct Characters {
    simplified: Vec<u16>,
    sounds: Vec<u16>,
    syllables: FxHashMap<String, u16>,
    spelt: FxHashMap<u16, String>,
    groups: FxHashMap<char, Vec<u8>>,
    /// For each character, a bit mask of the lists that contain it. Most characters are in none, which saves the lookup.
    lists: Vec<u8>,
}

#[derive(Clone, Copy)]
enum List {
    LookAlikes = 1,
    SecondReadings = 2,
    Parts = 4,
    Common = 8,
}

fn table() -> &'static Characters {
    static TABLE: OnceLock<Characters> = OnceLock::new();
    TABLE.get_or_init(build)
}

fn build() -> Characters {
    let mut syllables = FxHashMap::default();
    let (mut simplified, mut sounds) = (Vec::new(), Vec::new());
    let traditional = traditional();
    // Cache by pinyin, because about 20,000 characters share 400 syllables.
    let mut cache: FxHashMap<&str, u16> = FxHashMap::default();
    for code in FIRST..=LAST {
        let plain = char::from_u32(code).unwrap_or('一');
        let simple = traditional.get(&plain).copied().unwrap_or(plain);
        simplified.push(u16::try_from(u32::from(simple)).unwrap_or(0));
        let given = GIVEN_NAME_READINGS.iter().find(|(c, _)| *c == plain || *c == simple).map(|(_, sound)| *sound);
        let sound = given.or_else(|| Some(simple.to_pinyin()?.plain()));
        sounds.push(sound.map_or(0, |sound| *cache.entry(sound).or_insert_with(|| number(&mut syllables, fold(sound)))));
    }
    for (_, sound) in SURNAMES {
        number(&mut syllables, sound.to_owned());
    }
    let mut groups: FxHashMap<char, Vec<u8>> = FxHashMap::default();
    for (group, chars) in LOOK_ALIKES.iter().enumerate() {
        for c in chars.chars() {
            groups.entry(c).or_default().push(u8::try_from(group).unwrap_or(u8::MAX));
        }
    }
    let spelt = syllables.iter().map(|(letters, sound)| (*sound, letters.clone())).collect();
    let mut lists = vec![0; sounds.len()];
    let mut put = |c: char, list: List| lists[(u32::from(c) - FIRST) as usize] |= list as u8;
    groups.keys().for_each(|c| put(*c, List::LookAlikes));
    SECOND_READINGS.iter().for_each(|(c, _)| put(*c, List::SecondReadings));
    PARTS.split_ascii_whitespace().filter_map(|parts| parts.chars().next()).for_each(|c| put(c, List::Parts));
    common().chars().filter(|c| (FIRST..=LAST).contains(&u32::from(*c))).for_each(|c| put(c, List::Common));
    Characters { simplified, sounds, syllables, spelt, groups, lists }
}

/// Returns the level 1 characters of GB 2312. Decoding them once is faster than encoding each character, which searches the
/// whole table.
fn common() -> String {
    let bytes: Vec<u8> = (0xb0..=0xd7_u8).flat_map(|row| (0xa1..=0xfe_u8).flat_map(move |cell| [row, cell])).collect();
    encoding_rs::GBK.decode_without_bom_handling(&bytes).0.into_owned()
}

fn is_in(list: List, c: char) -> bool {
    table().lists.get(u32::from(c).wrapping_sub(FIRST) as usize).is_some_and(|lists| lists & list as u8 != 0)
}

fn number(syllables: &mut FxHashMap<String, u16>, sound: String) -> u16 {
    let next = u16::try_from(syllables.len() + 1).unwrap_or(u16::MAX);
    *syllables.entry(sound).or_insert(next)
}

/// Normalises the spellings of `ü` (`ü`, `v`, `lyu`) in pinyin to `u`.
fn fold(sound: &str) -> String {
    sound.replace(['ü', 'v'], "u").replace("lyu", "lu")
}

/// Returns the map from traditional and variant characters to simplified ones.
fn traditional() -> FxHashMap<char, char> {
    let lines = include_str!("traditional.txt").lines().filter(|line| !line.starts_with('#'));
    let pair = |pair: &str| {
        let mut both = pair.chars();
        both.next().zip(both.next())
    };
    let variants = VARIANTS.iter().map(|(from, to)| (*from, *to));
    lines.flat_map(|line| line.split(' ').filter_map(pair)).chain(variants).collect()
}

/// Converts a traditional or variant character to its simplified form.
pub(super) fn simplify(c: char) -> char {
    match u32::from(c) {
        code @ FIRST..=LAST => {
            table().simplified.get((code - FIRST) as usize).map_or(c, |code| char::from_u32(u32::from(*code)).unwrap_or(c))
        }
        _ => VARIANTS.iter().find(|(from, _)| *from == c).map_or(c, |(_, to)| *to),
    }
}

/// Returns the ID of a character's pinyin syllable. Set `first` for the first character of a name, to use its reading as a
/// surname. A character without a known reading gets an ID of its own.
pub(super) fn sound(c: char, first: bool) -> u16 {
    let table = table();
    if first && let Some((_, sound)) = SURNAMES.iter().find(|(surname, _)| *surname == c) {
        return table.syllables.get(*sound).copied().unwrap_or(0);
    }
    let code = u32::from(c);
    let beyond = || table.syllables.get(&fold(c.to_pinyin()?.plain())).copied();
    let known = if (FIRST..=LAST).contains(&code) { table.sounds[(code - FIRST) as usize] } else { beyond().unwrap_or(0) };
    if known != 0 { known } else { unknown(u64::from(code)) }
}

/// Spells a list of syllable IDs as one pinyin string. Returns `None` if one of them is not pinyin.
pub(super) fn letters(sounds: &[u16]) -> Option<String> {
    sounds.iter().map(|sound| table().spelt.get(sound).map(String::as_str)).collect()
}

/// Returns the Latin spellings that may stand for character `c` with the syllable `syllable_id`. Set `first` for a surname.
pub(super) fn readings(c: char, syllable_id: u16, first: bool) -> impl Iterator<Item = &'static str> {
    let spelt = |syllable: u16| table().spelt.get(&syllable).map(String::as_str);
    let primary = spelt(syllable_id);
    // Software converts a surname with the character's common reading: 曾 as CENG, 单 as DAN.
    let common = if first { spelt(sound(c, false)) } else { None };
    let surnames: &'static [(char, &str)] = if first { &SPELT_SURNAMES } else { &[] };
    let lists: [&'static [(char, &str)]; 3] = [&SECOND_READINGS, &LATIN_SPELLINGS, surnames];
    let listed = lists.into_iter().flatten().filter(move |(known, _)| *known == c).map(|(_, reading)| *reading);
    primary.into_iter().chain(listed.chain(common).filter(move |reading| Some(*reading) != primary))
}

/// Returns whether `sound` is an alternative reading of the character.
pub(super) fn has_other_sound(c: char, sound: u16) -> bool {
    is_in(List::SecondReadings, c)
        && SECOND_READINGS.iter().any(|(known, reading)| *known == c && table().syllables.get(*reading) == Some(&sound))
}

pub(super) fn parts_of(c: char) -> impl Iterator<Item = &'static str> {
    let listed = if is_in(List::Parts, c) { PARTS } else { "" };
    listed.split_ascii_whitespace().filter_map(move |parts| parts.strip_prefix(c))
}

/// Flag bit for sounds that are not pinyin. It is above all syllable IDs.
pub(super) const UNKNOWN: u16 = 0x8000;

fn unknown(seed: u64) -> u16 {
    UNKNOWN | (super::hash(&seed) as u16)
}

/// Returns whether two characters look alike and are often confused.
pub(super) fn look_alike(one: char, other: char) -> bool {
    let groups = &table().groups;
    let share = || Some(groups.get(&one)?.iter().any(|group| groups.get(&other).is_some_and(|theirs| theirs.contains(group))));
    is_in(List::LookAlikes, one) && is_in(List::LookAlikes, other) && share() == Some(true)
}

/// Returns whether a character is outside level 1 of GB 2312.
pub(super) fn is_rare(c: char) -> bool {
    !is_in(List::Common, c)
}

/// Splits a run of Latin letters into as few pinyin syllables as possible, and returns their IDs. A run that is not pinyin
/// becomes a single syllable with an ID of its own.
pub(super) fn syllables(run: &str) -> Vec<u16> {
    let apart = fold(&run.to_lowercase());
    // NYU is 女 in a passport, but far more often it spans two syllables, as in XINYU.
    let joined = apart.replace("nyu", "nu");
    let readings = [(apart != joined).then(|| fewest(&apart)).flatten(), fewest(&joined)];
    readings.into_iter().flatten().min_by_key(Vec::len).unwrap_or_else(|| vec![unknown(super::hash(&joined))])
}

fn fewest(folded: &str) -> Option<Vec<u16>> {
    let bytes = folded.as_bytes();
    // `best[end]`: the fewest syllables that spell what comes before, and where the last of them starts.
    let mut best: Vec<Option<(usize, usize)>> = vec![None; bytes.len() + 1];
    best[0] = Some((0, 0));
    for end in 1..=bytes.len() {
        for start in end.saturating_sub(6)..end {
            let known = folded.get(start..end).is_some_and(|part| table().syllables.contains_key(part));
            if let (true, Some((count, _))) = (known, best[start])
                && best[end].is_none_or(|(fewest, _)| count + 1 < fewest)
            {
                best[end] = Some((count + 1, start));
            }
        }
    }
    let mut found = Vec::new();
    let mut end = bytes.len();
    while end > 0 {
        let (_, start) = best[end]?;
        found.extend(folded.get(start..end).and_then(|part| table().syllables.get(part)));
        end = start;
    }
    found.reverse();
    Some(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_gb2312_level_1_characters_are_common() {
        assert_eq!(['啊', '座', '亍', '喆', '䶮', '?'].map(is_rare), [false, false, true, true, true, true]);
        assert_eq!(('\u{3400}'..='\u{9fff}').filter(|c| !is_rare(*c)).count(), 3755);
    }

    #[test]
    fn looks_up_simplified_forms_sounds_and_look_alikes() {
        assert_eq!(simplify('國'), '国');
        assert_eq!(simplify('峯'), '峰');
        assert_eq!(simplify('䶮'), '龑');
        assert_eq!(sound('欣', false), sound('馨', false));
        assert_ne!(sound('单', true), sound('单', false));
        assert_ne!(sound('\u{2a6d6}', false), sound('\u{2a6d5}', false));
        assert!(look_alike('己', '已') && !look_alike('己', '末'));
        assert!(is_rare('喆') && is_rare('𠮷') && !is_rare('哲') && !is_rare('涵'));
    }

    #[test]
    fn splits_latin_letters_into_syllables() {
        let of = |text: &str| text.chars().map(|c| sound(c, false)).collect::<Vec<_>>();
        assert_eq!(syllables("ZHANGJIANHUA"), of("张建华"));
        assert_eq!(syllables("lv"), of("吕"));
        for (run, name) in
            [("XINYU", "欣雨"), ("WENYUAN", "文远"), ("LYUCHUNYUE", "吕春月"), ("FUNYU", "福女"), ("SHUNNYU", "顺女")]
        {
            assert_eq!(syllables(run), of(name), "{run}");
        }
        assert_eq!(syllables("xian").len(), 1);
        assert_eq!(syllables("smith").len(), 1);
    }
}
