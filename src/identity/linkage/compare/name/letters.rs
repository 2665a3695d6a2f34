//! Similarity of two names of which at least one is in Latin letters.

use super::{EQUAL, GIVEN_NAME, IN_ANOTHER_ORDER, LETTERS, Level, NONE, ONE_CHARACTER, SURNAME};
use crate::linkage::value::{
    kin::adds_a_relative,
    name::{Name, is_pinyin, is_rotation},
};

/// One typo is tolerated per this many letters.
const LETTERS_PER_TYPO: usize = 8;
/// Two spellings of one name may differ by one edit per this many letters, as in ALEXANDER and ALEKSANDR.
const LETTERS_FOR_A_SPELLING: usize = 4;

pub(super) fn in_letters(one: &Name, other: &Name) -> Level {
    // Some systems drop spaces.
    if one.chars == other.chars {
        return EQUAL;
    }
    if one.sorted == other.sorted || is_rotation(&one.chars, &other.chars) {
        return IN_ANOTHER_ORDER;
    }
    if adds_a_relative(&one.chars, &other.chars) || adds_a_relative(&other.chars, &one.chars) {
        return NONE;
    }
    let (longest, edits) = (one.chars.len().max(other.chars.len()), strsim::generic_levenshtein(&one.chars, &other.chars));
    if edits <= longest / LETTERS_PER_TYPO {
        return ONE_CHARACTER;
    }
    // A word that is not pinyin is a whole name, so JOHN versus MARY is more than one character. An omission alone does not
    // make a different name.
    let is_another = edits > (longest / LETTERS_FOR_A_SPELLING).max(2).max(one.chars.len().abs_diff(other.chars.len()))
        && one.sounds.iter().chain(&other.sounds).any(|sound| !is_pinyin(*sound));
    match by_sounds(one, other) {
        ONE_CHARACTER if is_another => SURNAME,
        level => level,
    }
}

/// Returns the similarity level of a name in Latin letters and a name in Chinese characters. Returns `None` for a non-pinyin
/// spelling that cannot be compared: a passport has KIM for 金.
pub(super) fn in_two_scripts(letters: &Name, characters: &Name) -> Option<Level> {
    if letters.spells(characters) {
        return Some(LETTERS);
    }
    let is_foreign = letters.sounds.is_empty() || letters.sounds.iter().any(|sound| !is_pinyin(*sound));
    let is_shared = letters.sounds.first() == characters.sounds.first();
    (!is_foreign || is_shared).then(|| by_sounds(letters, characters))
}

/// Returns the similarity level of two names, at least one in Latin letters, by comparing their syllables. The names are close
/// if they differ in one syllable, which may be a typo. A run of letters that is not pinyin may stand for several syllables.
fn by_sounds(one: &Name, other: &Name) -> Level {
    let others = |these: &Name, those: &Name| -> Vec<u16> {
        these.sounds.iter().copied().filter(|sound| !those.sounds.contains(sound)).collect()
    };
    let (left, right) = (others(one, other), others(other, one));
    let is_typo = |sounds: &[u16]| matches!(sounds, [sound] if !is_pinyin(*sound));
    let is_near = left.len() < one.sounds.len() && (left.len().max(right.len()) <= 1 || is_typo(&left) || is_typo(&right));
    match (is_near, one.sounds.first() == other.sounds.first()) {
        (true, true) => ONE_CHARACTER,
        (true, false) => GIVEN_NAME,
        (false, true) => SURNAME,
        (false, false) => NONE,
    }
}
