//! Similarity of free text and codes, by edit distance and Jaro-Winkler.

use super::Level;
use crate::linkage::value::Text;

/// Similarity levels of free text, best first.
pub const TEXT: [&str; 6] = ["equal", "close", "swapped", "near", "start", "none"];
/// Similarity levels of codes, best first.
pub const CODE: [&str; 4] = ["equal", "one-edit", "two-edits", "differs"];
pub(super) const CLOSE: Level = 1;
pub(super) const SWAPPED: Level = 2;
const NEAR: Level = 3;
const START: Level = 4;
const NONE: Level = 5;

/// Maximum length in bytes for which the edit distance table is computed.
const MAX_LENGTH: usize = 64;

pub(super) fn texts(one: &Text, other: &Text) -> Level {
    if one.term == other.term {
        return 0;
    }
    let (left, right) = (one.plain.as_bytes(), other.plain.as_bytes());
    let length = left.len().max(right.len());
    // Allow one typo, or two from eight letters on.
    let allowed = (length / 4).clamp(1, 2);
    if edits(left, right, allowed).is_some() {
        return CLOSE;
    }
    match jaro_winkler(&one.plain, &other.plain) {
        0.82.. => NEAR,
        _ if left.starts_with(right) || right.starts_with(left) => START,
        _ => NONE,
    }
}

/// Returns the Jaro-Winkler similarity. ASCII strings are compared as bytes.
fn jaro_winkler(one: &str, other: &str) -> f64 {
    if one.is_ascii() && other.is_ascii() {
        strsim::generic_jaro_winkler(&AsciiBytes(one.as_bytes()), &AsciiBytes(other.as_bytes()))
    } else {
        strsim::jaro_winkler(one, other)
    }
}

struct AsciiBytes<'a>(&'a [u8]);

impl<'a> IntoIterator for &AsciiBytes<'a> {
    type Item = u8;
    type IntoIter = std::iter::Copied<std::slice::Iter<'a, u8>>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter().copied()
    }
}

pub(super) fn codes(one: &Text, other: &Text) -> Level {
    if one.term == other.term {
        return 0;
    }
    match edits(one.plain.as_bytes(), other.plain.as_bytes(), 2) {
        Some(1) => 1,
        Some(_) => 2,
        None => 3,
    }
}

/// Returns the edit distance (insertions, deletions, substitutions and adjacent swaps) if it is at most `limit`, which is 1 or 2.
/// The common prefix and suffix are stripped first, so most pairs need no table.
pub(super) fn edits(one: &[u8], other: &[u8], limit: usize) -> Option<usize> {
    if one.len().abs_diff(other.len()) > limit {
        return None;
    }
    let start = one.iter().zip(other).take_while(|(left, right)| left == right).count();
    let (one, other) = (&one[start..], &other[start..]);
    let end = one.iter().rev().zip(other.iter().rev()).take_while(|(left, right)| left == right).count();
    let (one, other) = (&one[..one.len() - end], &other[..other.len() - end]);
    match (one.len().min(other.len()), one.len().max(other.len())) {
        (0, length) => (length <= limit).then_some(length),
        (1, 1) => Some(1),
        (2, 2) if one[0] == other[1] && one[1] == other[0] => Some(1),
        _ if limit < 2 || one.len() > MAX_LENGTH => None,
        _ => by_table(one, other),
    }
}

/// Maximum edit distance that the table computes, which is also the width of the band around its diagonal.
const BAND: usize = 2;

/// Returns the optimal string alignment distance if it is at most [`BAND`]. Keeps three rows and computes only the band
/// around the diagonal.
fn by_table(one: &[u8], other: &[u8]) -> Option<usize> {
    const FAR: u8 = BAND as u8 + 1;
    let mut rows = [[FAR; MAX_LENGTH + BAND + 2]; 3];
    for (distance, cell) in (0..=FAR).zip(&mut rows[0]) {
        *cell = distance;
    }
    for i in 1..=one.len() {
        let (current, last, second_last) = (i % 3, (i + 2) % 3, (i + 1) % 3);
        let (from, to) = (i.saturating_sub(BAND).max(1), (i + BAND).min(other.len()));
        rows[current][from - 1] = if from == 1 { u8::try_from(i).unwrap_or(FAR).min(FAR) } else { FAR };
        for j in from..=to {
            let substitution = rows[last][j - 1] + u8::from(one[i - 1] != other[j - 1]);
            let mut cell = substitution.min(rows[last][j] + 1).min(rows[current][j - 1] + 1);
            if i > 1 && j > 1 && one[i - 1] == other[j - 2] && one[i - 2] == other[j - 1] {
                cell = cell.min(rows[second_last][j - 2] + 1);
            }
            rows[current][j] = cell.min(FAR);
        }
        rows[current][to + 1] = FAR;
    }
    rows[one.len() % 3].get(other.len()).map(|edits| usize::from(*edits)).filter(|edits| *edits <= BAND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edits_are_counted() {
        let of = |one: &str, other: &str| edits(one.as_bytes(), other.as_bytes(), 2);
        assert_eq!(of("abcd", "abcd"), Some(0));
        assert_eq!(of("abcd", "abxd"), Some(1));
        assert_eq!(of("abcd", "acbd"), Some(1));
        assert_eq!(of("abcd", "bcd"), Some(1));
        assert_eq!(of("abcdef", "bacdfe"), Some(2));
        assert_eq!(of("abcdef", "xbcdex"), Some(2));
        assert_eq!(of("abcdef", "bcdefa"), Some(2));
        assert_eq!(of("abcdef", "fedcba"), None);
        assert_eq!(edits(b"abcd", b"xbcx", 1), None);
    }

    proptest::proptest! {
        #[test]
        fn edit_distance_matches_the_reference_implementation(one in "[ab]{0,9}", other in "[abc]{0,9}") {
            let textbook = strsim::osa_distance(&one, &other);
            proptest::prop_assert_eq!(edits(one.as_bytes(), other.as_bytes(), 2), (textbook <= 2).then_some(textbook));
        }
    }

    #[test]
    fn classifies_text_similarity_levels() {
        let level = |one, other| TEXT[usize::from(texts(&Text::read(one).unwrap(), &Text::read(other).unwrap()))];
        assert_eq!(level("Pridham Street", "pridhamstreet"), "equal");
        assert_eq!(level("mccarthy", "mcarthey"), "close");
        assert_eq!(level("ann", "annabelle-louise"), "start");
        assert_eq!(level("green", "wallaby"), "none");
    }
}
