//! Normalised personal names, with their characters and pronunciation.

use smallvec::SmallVec;
use unicode_normalization::{IsNormalized, UnicodeNormalization, is_nfkc_quick};

use super::{
    Number, characters,
    escaped::{spaced, unescaped},
    hash, join,
    kin::{self, Kinship, OrdinalMark},
    placeholder::unlabelled,
    remark::{former, with_former_in_brackets, without_remarks},
    title::{begins_with_surname, sex_of, without_title},
};
use model::china::placeholder_name::{Unnamed, nameless};

mod letters;
mod normalise;

use normalise::{
    TONES, characters_and_sounds, dotted, fold, is_toned, replace_box_characters, unbracketed, with_sex_in_brackets,
};

/// Placeholder for a character that a source could not encode.
pub const WILD: char = '?';
/// The sound of a lost character whose pronunciation is unknown.
pub const UNREAD: u16 = 0;
/// Maximum length of a name in characters. Longer names are truncated.
const LONGEST: usize = 24;

/// A normalised personal name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name {
    /// Simplified characters, or the letters when the name is written in letters only.
    pub chars: SmallVec<char, 4>,
    /// One syllable ID per character, or the syllables that the Latin letters spell.
    pub sounds: SmallVec<u16, 8>,
    /// Hash that is equal for equal names.
    pub term: u64,
    /// Hash of the syllables regardless of order. 0 if a character is unknown.
    pub sorted: u64,
    /// The term of the person's former name, or 0 if the source gives none.
    pub former: u64,
    /// Bit mask of the character positions that are followed by a dot.
    ends: u32,
    /// Whether the record is about the named person or a relative.
    pub kin: Kinship,
    /// Ordinal marks that distinguish twins or namesakes.
    pub marks: Box<[OrdinalMark]>,
    /// The sex implied by a title, so that 王女士 does not match 王建国.
    pub sex: Option<&'static str>,
    latin: bool,
}

impl Name {
    /// Parses and normalises a name. Returns `None` if no character is readable.
    pub fn read(text: &str) -> Option<Self> {
        let parted = spaced(unlabelled(text));
        let mut text = unescaped(&parted);
        if is_toned(&text) {
            text = text.replace(TONES, " ").into();
        }
        // A passport's machine-readable zone separates words with `<`.
        if text.is_ascii() && text.contains("<<") && !text.contains('>') {
            text = text.replace('<', " ").into();
        }
        let text = with_sex_in_brackets(&text).map_or(text, Into::into);
        let is_normal = text.chars().all(|c| matches!(c, '一'..='\u{9fff}')) || is_nfkc_quick(text.chars()) == IsNormalized::Yes;
        let folded = if is_normal { fold(text.chars()) } else { fold(text.chars().map(dotted).nfkc()) };
        let folded = with_former_in_brackets(unbracketed(replace_box_characters(folded)));
        let bare = without_remarks(&folded);
        let bare = match (bare.len() < folded.len()).then(|| nameless(&bare.iter().collect::<String>())).flatten() {
            Some(Unnamed::Unknown) => return None,
            // Keep the text, because without a name the record would be linked to the holder of the ID number.
            Some(Unnamed::Somebody) => folded.as_slice(),
            None => bare,
        };
        let former = former(bare).map_or(0, |name| Self::in_characters(name).term);
        let (titled, kin) = kin::read(bare.to_vec());
        let chars = without_title(&titled);
        let sex = sex_of(&titled).filter(|_| kin.is_own() && chars.len() < titled.len());
        if !chars.iter().any(|c| !matches!(*c, WILD | ' ' | '·')) {
            return None;
        }
        let letters = chars.iter().all(|c| c.is_ascii_alphabetic() || matches!(c, ' ' | '·'));
        let name = if letters { Self::in_letters(chars) } else { Self::in_characters(chars) };
        // 王大姐 is not the elder sister of 王大.
        let marks = if name.is_surname() { Box::default() } else { OrdinalMark::all(bare) };
        Some(Self { former, sex, marks, ..name }.with_relation(kin))
    }

    fn in_letters(folded: &[char]) -> Self {
        let text: String = folded.iter().collect();
        let runs = text.split([' ', '·']).filter(|run| !run.is_empty());
        let sounds: SmallVec<u16, 8> = runs.flat_map(characters::syllables).take(LONGEST).collect();
        let chars = folded.iter().copied().filter(char::is_ascii_alphabetic).collect();
        let (term, sorted) = (hash(&("letters", &sounds[..])), sorted(&sounds));
        Self { chars, sounds, term, sorted, former: 0, ends: 0, kin: Kinship::OWN, marks: Box::default(), sex: None, latin: true }
    }

    fn in_characters(folded: &[char]) -> Self {
        let (chars, sounds, ends) = characters_and_sounds(folded);
        let has_pinyin_part = chars.iter().zip(&sounds).any(|(c, sound)| *c == WILD && *sound != UNREAD);
        let term = if has_pinyin_part { hash(&(&chars, &sounds)) } else { hash(&chars) };
        let sorted = if sounds.contains(&UNREAD) { 0 } else { sorted(&sounds) };
        Self { chars, sounds, term, sorted, former: 0, ends, kin: Kinship::OWN, marks: Box::default(), sex: None, latin: false }
    }

    /// Returns the name with `kin` as the relation of the record's subject to the named person. For a relative, it also changes
    /// the name's hashes, so that 王丽之子 does not get those of 王丽. An ambiguous relation such as (女), which depends on the ID
    /// number's sex, keeps the hashes.
    fn with_relation(mut self, kin: Kinship) -> Self {
        self.kin = kin;
        if !kin.is_own() && kin.resolve_by_sex(None) == kin {
            self.distinguish();
        }
        self
    }

    /// Mixes the family relation into the name's hashes, so that 王丽之子 gets different blocking keys from 王丽.
    fn distinguish(&mut self) {
        self.term = join(self.term, hash(&self.kin));
        self.sorted = if self.sorted == 0 { 0 } else { join(self.sorted, hash(&self.kin)) };
    }

    /// Decides from the sex in the ID number whether a name such as 李国强(女) means the named person or a relative, and updates
    /// the name.
    ///
    /// For a relative, it marks `number` as borrowed, because relatives are usually registered with the named person's number.
    /// The exceptions are a birth certificate number, and a number whose sex fits the described wife or husband.
    pub fn resolve_relation(&mut self, number: &mut Number) {
        let sex = number.sex();
        self.set_relation(self.kin.resolve_by_sex(sex));
        if !self.kin.is_own() && !self.kin.has_own_number(sex) && !number.is_birth_certificate() {
            number.mark_borrowed();
        }
    }

    /// For a record without an ID number, takes a bracketed sex as in 王丽(女) to describe the named person, not a son or
    /// daughter.
    pub fn resolve_relation_without_number(&mut self) {
        self.set_relation(self.kin.resolve_by_sex(None));
    }

    fn set_relation(&mut self, kin: Kinship) {
        if std::mem::replace(&mut self.kin, kin) != kin && !kin.is_own() {
            self.distinguish();
        }
    }

    /// Returns whether the name is written only in Latin letters.
    pub fn is_latin(&self) -> bool {
        self.latin
    }

    /// Returns an order-independent hash of the letters of a Latin name that is not pinyin, or `None` for other names. Such a
    /// name's syllables are unreliable, because they change when spaces are dropped.
    pub fn letters(&self) -> Option<u64> {
        (self.latin && !self.sounds.iter().copied().all(is_pinyin)).then(|| {
            let mut letters = self.chars.clone();
            letters.sort_unstable();
            hash(&letters)
        })
    }

    /// Returns whether the name has a character that is masked or was lost in encoding.
    pub fn is_partial(&self) -> bool {
        self.sounds.contains(&UNREAD)
    }

    /// Returns whether the name is only a one-character surname.
    pub fn is_surname(&self) -> bool {
        self.chars.len() == 1
    }

    /// Returns the two differing characters in ascending order, if the names differ in exactly one position.
    pub fn other_character(&self, other: &Self) -> Option<[char; 2]> {
        let are_alike = self.chars.len() == other.chars.len() && self.kin == other.kin && !self.latin && !other.latin;
        let mut differing = self.chars.iter().zip(&other.chars).filter(|(one, other)| one != other);
        let (one, other) = differing.next().filter(|_| are_alike && differing.next().is_none())?;
        (*one != WILD && *other != WILD).then(|| [*one.min(other), *one.max(other)])
    }

    /// Returns whether both names refer to the same mother and may describe the same child in different terms.
    pub fn may_describe_the_child_of(&self, other: &Self) -> bool {
        let both = (self.kin != other.kin).then(|| self.as_described().zip(other.as_described())).flatten();
        both.is_some_and(|((mother, child), (same, other_child))| {
            mother == same && !mother.contains(&UNREAD) && child.may_be_one_child(other_child)
        })
    }

    /// Reads the name as a description of a relative, such as 王丽之子 or possibly 王丽婴. Returns the syllable IDs of the named
    /// person and the relation, or `None` if it cannot be one.
    pub fn as_described(&self) -> Option<(&[u16], Kinship)> {
        match (self.chars.as_slice(), self.sounds.as_slice()) {
            _ if !self.kin.is_own() => Some((&self.sounds, self.kin)),
            ([_, _, .., last], [named @ .., _]) => Some((named, kin::ending_in(*last)?)),
            _ => None,
        }
    }

    /// Returns whether two names have the parts of the given name swapped and the family name unchanged, in any script.
    ///
    /// Examples are 王欣雨 and 王雨欣, or 阿依努尔·艾山 and 努尔阿依·艾山. It also covers names without a family name, such as 扎西次仁 and 次仁扎西.
    pub fn is_reversed(&self, other: &Self) -> bool {
        let (one, another) = (&self.sounds[..], &other.sounds[..]);
        let same = one.iter().zip(another).take_while(|(one, other)| one == other).count();
        let is_rotated = |from: usize, to: usize| one[to..] == another[to..] && is_rotation(&one[from..to], &another[from..to]);
        let has_no_surname = |it: &Self| !it.latin && !it.has_parts() && !begins_with_surname(&it.chars);
        match self.length_before_dot().max(other.length_before_dot()) {
            _ if one.len() != another.len() || same == one.len() => false,
            given_length @ 1.. if is_rotated(0, given_length) => true,
            _ if same > 0 => is_rotated(same, one.len()),
            _ => {
                one.len() == 4
                    && has_no_surname(self)
                    && has_no_surname(other)
                    && one[..2] == another[2..]
                    && one[2..] == another[..2]
            }
        }
    }

    /// Returns the number of characters before the name's first middle dot (as in 阿依努尔·艾山), or 0 if there is no dot.
    pub fn length_before_dot(&self) -> usize {
        if self.has_parts() { self.ends.trailing_zeros() as usize + 1 } else { 0 }
    }

    /// Returns whether the name has a dot followed by a father's or clan name.
    pub fn has_parts(&self) -> bool {
        self.ends != 0
    }

    /// Repairs a name whose middle dot (·) became an unreadable character, because GBK lacks most forms of the dot. Returns the
    /// name without that character if `other` has a dot at that position, otherwise `None`.
    ///
    /// Directly after a one-character surname, the character is a mask instead: 张*强 is not 张·强.
    pub fn without_lost_dot(&self, other: &Self) -> Option<Self> {
        let at = self.sounds.iter().position(|sound| *sound == UNREAD).filter(|at| *at > 1)?;
        (self.chars.len() == other.chars.len() + 1 && other.ends_after(at) && !self.has_parts()).then(|| {
            let mut name = self.clone();
            name.chars.remove(at);
            name.sounds.remove(at);
            name
        })
    }

    /// Returns whether a middle dot (·) follows the first `count` characters of the name.
    pub fn ends_after(&self, count: usize) -> bool {
        count > 0 && self.ends & (1 << (count - 1)) != 0
    }
}

fn sorted(sounds: &[u16]) -> u64 {
    let mut sounds = SmallVec::<u16, 8>::from(sounds);
    sounds.sort_unstable();
    hash(&sounds)
}

/// Returns whether two characters look alike and are often confused.
pub fn look_alike(one: char, other: char) -> bool {
    characters::look_alike(one, other)
}

/// Whether a sound is a syllable of pinyin, and not a run of letters or a character without a known reading.
pub fn is_pinyin(sound: u16) -> bool {
    sound != UNREAD && sound < characters::UNKNOWN
}

/// Returns whether `sound` is an alternative reading of the character, which a typist may have used.
pub fn has_other_sound(c: char, sound: u16) -> bool {
    characters::has_other_sound(c, sound)
}

/// Returns the component spellings that clerks type for a character which their system lacks.
pub fn parts_of(c: char) -> impl Iterator<Item = &'static str> {
    characters::parts_of(c)
}

/// Returns whether a character is rare, so that old systems replace or omit it.
pub fn is_rare(c: char) -> bool {
    characters::is_rare(c)
}

/// Returns whether one sequence is a rotation of the other, such as KIMMINJUN and MINJUN KIM.
pub fn is_rotation<T: PartialEq>(one: &[T], other: &[T]) -> bool {
    let is_from = |at: usize| one[at..].iter().chain(&one[..at]).eq(other);
    one.len() == other.len() && (0..one.len()).any(is_from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_name_are_equal() {
        let plain = Name::read("张国强").unwrap();
        for text in ["張 國強", "张·国强", "　张国强 ", "张国强 ZHANG GUOQIANG"] {
            assert_eq!(Name::read(text).unwrap().term, plain.term, "{text}");
        }
        let letters = Name::read("Zhang Guoqiang").unwrap();
        assert!(letters.is_latin());
        assert_eq!((letters.sounds.clone(), letters.sorted), (plain.sounds.clone(), plain.sorted));
        assert_eq!(Name::read("GUOQIANG, ZHANG").unwrap().sorted, plain.sorted);
        for brackets in ["（户主）", "[户主]", "【户主】", "〔户主〕", "<户主>", "《户主》", "｛户主｝", "(户主"]
        {
            assert_eq!(Name::read(&format!("张国强{brackets}")).unwrap().term, plain.term, "{brackets}");
        }
        assert!(Name::read("张□强").unwrap().is_partial() && Name::read("张某强").unwrap().is_partial());
        assert!(Name::read("张某").unwrap().is_surname() && Name::read("张先生").unwrap().is_surname());
        assert_eq!(Name::read("Nguyễn Đức Weiß").unwrap(), Name::read("NGUYEN DUC WEISS").unwrap());
        assert!(Name::read("??").is_none() && Name::read(" · ").is_none());
    }

    #[test]
    fn normalises_characters_that_a_system_lacks() {
        let term = |text| Name::read(text).unwrap().term;
        assert_eq!(term("李\u{e863}"), term("李䶮"));
        assert_eq!(term("李\u{e000}"), term("李?"));
        assert_eq!(term("张??强"), term("张?强"));
        let typed = Name::read("曾士zhen").unwrap();
        assert_eq!((typed.sounds.clone(), typed.is_partial()), (Name::read("曾士祯").unwrap().sounds, false));
        assert_eq!((term("梁qí"), term("李&#19886;")), (term("梁qi"), term("李䶮")));
        assert_ne!(term("梁qi"), term("梁xu"));
        assert_eq!(["梁（qi）", "梁(A)", "梁琦(qi)"].map(term), ["梁qi", "梁", "梁琦"].map(term));
        assert_eq!(term("单(shan)"), term("单"));
        assert_eq!(Name::read("赵?xuan").unwrap().chars.len(), 3);
    }

    /// `孙(min)慧` is not a grandson, `邝(jing)慧` is not her twin 邝旻慧, and a tone digit is not a character.
    #[test]
    fn bracketed_or_toned_syllable_counts_as_a_character() {
        let term = |text: &str| Name::read(text).unwrap().term;
        for (text, same) in [
            ("孙(min)慧", "孙min慧"),
            ("邝[jing]慧", "邝jing慧"),
            ("邝慧（jing）", "邝慧jing"),
            ("邝min2慧", "邝min慧"),
            ("邝min2hui4", "邝minhui"),
            ("单(shan)慧", "单慧"),
            ("单(dan)慧", "单慧"),
            ("邝慧(hui)", "邝慧"),
            ("邝慧(kuang)", "邝慧"),
            ("邝旻(wen)", "邝旻"),
            ("王氏(li)", "王氏"),
            ("老王(li)", "老王"),
            ("无名(nan)", "无名"),
        ] {
            assert_eq!(term(text), term(same), "{text}");
        }
        assert!(!Name::read("儿子(li)").unwrap().kin.is_own());
    }

    /// `WANG_FANG` is not a masked 王小芳, and `NO_NAME` is a placeholder.
    #[test]
    fn tone_digits_and_underscores_separate_syllables() {
        use crate::linkage::value::placeholder_kind;
        for text in ["WANG_FANG", "wang2 fang1", "Wang2Fang1", "wang2_fang1"] {
            assert_eq!(Name::read(text), Name::read("WANG FANG"), "{text}");
        }
        for text in ["WANG FANG2", "WANG FANG_", "WANG_", "王_芳", "A1 B2"] {
            assert!(!Name::read(text).unwrap().is_latin(), "{text}");
        }
        assert!(!Name::read("WANG_FANG_BABY").unwrap().kin.is_own());
        assert!(["NO_NAME", "JOHN_DOE", "BABY_BOY"].iter().all(|text| placeholder_kind(text).is_some()));
    }

    #[test]
    fn normalises_the_dot_in_long_names() {
        let dotted = Name::read("艾力·买买提").unwrap();
        for dot in ["•", ".", "．", "・", "‧", "⸱", "-", "—"] {
            assert_eq!(Name::read(&format!("艾力{dot}买买提")).unwrap(), dotted, "{dot}");
        }
        assert!(dotted.ends_after(2) && !dotted.ends_after(3));
        let bare = Name::read("艾力买买提").unwrap();
        assert_eq!((bare.term, bare.ends_after(2)), (dotted.term, false));
    }

    #[test]
    fn relative_differs_from_the_named_person() {
        let (mother, son) = (Name::read("王丽").unwrap(), Name::read("王丽之子").unwrap());
        assert_eq!(mother.chars, son.chars);
        assert!(mother.term != son.term && mother.sorted != son.sorted);
        assert_eq!(Name::read("王 丽 （ 之 子 ）").unwrap().term, son.term);
        let is_own = |text| Name::read(text).unwrap().kin.is_own();
        assert_eq!(["赫连小妹", "轩辕之华", "宇文大宝"].map(is_own), [true; 3]);
        assert_eq!(["宗政小宝", "轩辕华之子"].map(is_own), [false; 2]);
    }
}
