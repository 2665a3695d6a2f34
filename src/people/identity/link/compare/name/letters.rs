//! Names of which one at least is written in letters.

use super::{EQUAL, GIVEN_NAME, IN_ANOTHER_ORDER, LETTERS, Level, NONE, ONE_CHARACTER, SURNAME};
use crate::identity::link::value::{
    kin::adds_a_relative,
    name::{Name, is_pinyin, is_turned},
};

/// Letters for each slip.
const LETTERS_FOR_A_SLIP: usize = 8;
/// Letters for each by which two spellings of a name differ: ALEXANDER, ALEKSANDR.
const LETTERS_FOR_A_SPELLING: usize = 4;

pub(super) fn in_letters(one: &Name, other: &Name) -> Level {
    // Some systems keep no spaces.
    if one.chars == other.chars {
        return EQUAL;
    }
    if one.sorted == other.sorted || is_turned(&one.chars, &other.chars) {
        return IN_ANOTHER_ORDER;
    }
    if adds_a_relative(&one.chars, &other.chars) || adds_a_relative(&other.chars, &one.chars) {
        return NONE;
    }
    let (longest, edits) = (one.chars.len().max(other.chars.len()), strsim::generic_levenshtein(&one.chars, &other.chars));
    if edits <= longest / LETTERS_FOR_A_SLIP {
        return ONE_CHARACTER;
    }
    // A run that is no pinyin is a whole name: JOHN for MARY is more than a character. What is only left out is no other name.
    let is_another = edits > (longest / LETTERS_FOR_A_SPELLING).max(2).max(one.chars.len().abs_diff(other.chars.len()))
        && one.sounds.iter().chain(&other.sounds).any(|sound| !is_pinyin(*sound));
    match by_sounds(one, other) {
        ONE_CHARACTER if is_another => SURNAME,
        level => level,
    }
}

/// Letters that are no pinyin say nothing of characters: a passport has KIM for 金.
pub(super) fn in_two_scripts(letters: &Name, characters: &Name) -> Option<Level> {
    if letters.spells(characters) {
        return Some(LETTERS);
    }
    let is_foreign = letters.sounds.is_empty() || letters.sounds.iter().any(|sound| !is_pinyin(*sound));
    let is_shared = letters.sounds.first() == characters.sounds.first();
    (!is_foreign || is_shared).then(|| by_sounds(letters, characters))
}

/// One of the two at least is in letters. One other syllable may be a slip, as one other character may; a run that spells
/// none may stand for several.
fn by_sounds(one: &Name, other: &Name) -> Level {
    let others = |these: &Name, those: &Name| -> Vec<u16> {
        these.sounds.iter().copied().filter(|sound| !those.sounds.contains(sound)).collect()
    };
    let (left, right) = (others(one, other), others(other, one));
    let is_slip = |sounds: &[u16]| matches!(sounds, [sound] if !is_pinyin(*sound));
    let is_near = left.len() < one.sounds.len() && (left.len().max(right.len()) <= 1 || is_slip(&left) || is_slip(&right));
    match (is_near, one.sounds.first() == other.sounds.first()) {
        (true, true) => ONE_CHARACTER,
        (true, false) => GIVEN_NAME,
        (false, true) => SURNAME,
        (false, false) => NONE,
    }
}
