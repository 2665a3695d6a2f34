//! Normalised alphabetic text and codes.

use unicode_normalization::UnicodeNormalization;

use super::hash;

/// Text reduced to lower-case letters and digits. Spaces and punctuation are dropped, because a misplaced space is the most
/// common typo.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Text {
    pub plain: Box<str>,
    pub term: u64,
}

impl Text {
    /// Normalises a string. Returns `None` if no letter or digit remains.
    pub fn read(text: &str) -> Option<Self> {
        let plain: String = text.nfkc().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect();
        let term = hash(plain.as_bytes());
        (!plain.is_empty()).then(|| Self { plain: plain.into(), term })
    }

    /// Returns a hash of the Soundex-style code: the first letter and up to three consonant classes.
    pub fn sound(&self) -> u64 {
        let class = |c: char| match c {
            'b' | 'f' | 'p' | 'v' => 1,
            'c' | 'g' | 'j' | 'k' | 'q' | 's' | 'x' | 'z' => 2,
            'd' | 't' => 3,
            'l' => 4,
            'm' | 'n' => 5,
            'r' => 6,
            _ => 0,
        };
        let mut chars = self.plain.chars();
        let first = chars.next().unwrap_or(' ');
        let (mut code, mut last, mut length) = (u64::from(first), class(first), 0);
        for c in chars {
            let next = class(c);
            if next != 0 && next != last && length < 3 {
                (code, length) = (code * 8 + next, length + 1);
            }
            last = next;
        }
        hash(&("sound", code))
    }
}
