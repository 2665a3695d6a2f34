//! Checks whether Latin letters spell a name in Chinese characters, for any syllable split and any reading of each character.

use super::{Name, UNREAD, WILD};
use crate::linkage::value::{characters, title::is_compound};

impl Name {
    /// Returns whether this Latin name spells `other`, with the surname first or last. JINGAI spells both 京爱 and 金盖.
    pub fn spells(&self, other: &Self) -> bool {
        let Some(letters) = characters::letters(&self.sounds) else { return false };
        let is_from = |at: usize| other.is_spelt(&letters, (at..other.sounds.len()).chain(0..at));
        is_from(0) || is_from(1) || (is_from(2) && other.chars.get(..2).is_some_and(is_compound))
    }

    /// Returns whether this name equals `other` except for one part written in pinyin, as in 王pingan or ceng国强.
    pub fn spells_a_part(&self, other: &Self) -> bool {
        let Some(start) = self.chars.iter().position(|c| *c == WILD) else { return false };
        let end = start + self.chars[start..].iter().take_while(|c| **c == WILD).count();
        let between = other.chars.strip_prefix(&self.chars[..start]).and_then(|rest| rest.strip_suffix(&self.chars[end..]));
        between.is_some_and(|between| {
            let letters = characters::letters(&self.sounds[start..end]);
            letters.is_some_and(|letters| other.is_spelt(&letters, start..start + between.len()))
        })
    }

    /// Splits this name into (prefix that sounds like `short`, rest), or returns `None` without such a prefix. For example, it
    /// returns 潘昇霞 and 婴 when `short` is 潘sheng霞, 潘升霞 or PAN SHENGXIA.
    ///
    /// A placeholder for a lost character matches only within a complete name, because 王? may be all of 王建夫.
    pub fn split_after_prefix(&self, short: &Self) -> Option<(&[char], &[char])> {
        let length = short.sounds.len();
        if self.latin || length < 2 || length >= self.chars.len() {
            return None;
        }
        let (name, rest) = self.chars.split_at(length);
        let is_whole = || length > 2 + usize::from(is_compound(&name[..2])) && !self.has_parts();
        let fits = |at: usize| {
            let (mine, theirs) = (self.sounds[at], short.sounds[at]);
            mine == theirs || characters::has_other_sound(name[at], theirs) || ([mine, theirs].contains(&UNREAD) && is_whole())
        };
        (0..length).all(fits).then_some((name, rest))
    }

    /// Returns whether `letters` is exactly a pinyin spelling of this name's characters at `positions`, using any reading of
    /// each character.
    fn is_spelt(&self, letters: &str, mut positions: impl Iterator<Item = usize> + Clone) -> bool {
        let Some(at) = positions.next() else { return letters.is_empty() };
        let (Some(c), Some(sound)) = (self.chars.get(at), self.sounds.get(at)) else { return false };
        characters::readings(*c, *sound, at == 0)
            .filter_map(|reading| letters.strip_prefix(reading))
            .any(|rest| self.is_spelt(rest, positions.clone()))
    }
}
