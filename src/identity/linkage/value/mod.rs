//! Normalised field values, parsed once and compared many times.

pub mod address;
pub mod age;
mod char_filter;
mod characters;
pub mod class;
pub mod date;
mod divisions;
mod document;
pub mod dwelling;
mod escaped;
pub mod kin;
mod lunar;
pub mod name;
pub mod number;
pub mod phone;
mod placeholder;
mod remark;
mod site;
mod spelling;
pub mod text;
mod title;
mod town;
mod words;

use std::{
    borrow::Cow,
    hash::{Hash, Hasher},
};

use rustc_hash::FxHasher;
use serde::{Deserialize, Serialize};

use model::china::text::half_width;

pub use self::{
    address::Address,
    date::PartialDate,
    name::Name,
    number::Number,
    phone::Phone,
    placeholder::{implies_borrowed_number, placeholder_kind},
    site::Site,
    text::Text,
};

/// Placeholders that clerks and software write for an unknown value. Names use the list in `domain::unnamed`.
const PLACEHOLDERS: [&str; 21] = [
    "无",
    "不详",
    "未知",
    "不明",
    "暂无",
    "没有",
    "空",
    "未填",
    "未填写",
    "null",
    "none",
    "nan",
    "n/a",
    "#n/a",
    r"\N",
    "unknown",
    "-",
    "--",
    "—",
    "/",
    "?",
];

/// Additional placeholders for an unknown sex.
const UNKNOWN_SEX: [&str; 12] =
    ["u", "un", "unk", "00", "09", "not known", "not stated", "not specified", "unspecified", "不清", "不确定", "性别不详"];

/// The type of a field, which determines how its values are parsed and compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A personal name in Chinese characters or pinyin.
    Name,
    /// A resident identity number.
    Number,
    /// A date, or only a year.
    Date,
    /// An address in Chinese.
    Address,
    /// A telephone number.
    Phone,
    /// Free text in an alphabetic script.
    Text,
    /// An alphanumeric code in which every character matters.
    Code,
    /// A categorical value, such as sex.
    Category,
}

impl Kind {
    /// Number of field kinds.
    pub const COUNT: usize = Self::Category as usize + 1;
}

/// A normalised field value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    Name(Box<Name>),
    Number(Number),
    Date(PartialDate),
    Address(Address),
    Phone(Phone),
    Text(Box<Text>),
    Category(u64),
}

impl Value {
    /// Returns whether this is an ID number that counts as [evidence](crate::linkage::value::class::Class::is_evidence) of
    /// identity.
    pub fn is_good_number(&self) -> bool {
        matches!(self, Self::Number(number) if number.class.is_evidence())
    }

    /// Parses a source string as a value of `kind`. Returns `None` for an empty, placeholder or unparsable value.
    pub fn read(kind: Kind, text: &str) -> Option<Self> {
        let text = text.trim();
        // A numeric column with gaps is often exported as floats, so strip the `.0`.
        let text = match kind {
            Kind::Name | Kind::Address | Kind::Text => text,
            _ => text.strip_suffix(".0").unwrap_or(text),
        };
        // R writes NA for a missing value. In a text field it may be the name 娜.
        let is_gap = text.is_empty() || (text == "NA" && kind != Kind::Text);
        let is_nothing = || is_gap || PLACEHOLDERS.iter().any(|nothing| text.eq_ignore_ascii_case(nothing));
        match kind {
            Kind::Name if placeholder_kind(text).is_some() => None,
            Kind::Name => Name::read(text).map(|name| Self::Name(Box::new(name))),
            _ if is_nothing() => None,
            Kind::Number => Number::read(text).map(Self::Number),
            Kind::Date => PartialDate::read(text).map(Self::Date),
            Kind::Address => Address::read(text).map(Self::Address),
            Kind::Phone => Phone::read(text).map(Self::Phone),
            Kind::Text | Kind::Code => Text::read(text).map(|text| Self::Text(Box::new(text))),
            Kind::Category => category(text),
        }
    }

    /// Returns the value's term: a hash that is equal for equal values and is used to count frequencies.
    pub fn term(&self) -> u64 {
        match self {
            Self::Name(name) => name.term,
            Self::Number(number) => number.term(),
            Self::Date(day) => u64::from(day.packed()),
            Self::Address(address) => address.full,
            Self::Phone(phone) => phone.first,
            Self::Text(text) => text.term,
            Self::Category(term) => *term,
        }
    }
}

/// Returns whether a string means "sex unknown" in HL7, ISO 5218 or clerks' usage. Any other word may be a source's own code
/// for a sex.
pub fn is_unknown_sex(text: &str) -> bool {
    let equals_text = |word: &str| text.trim().chars().map(|c| half_width(c).to_ascii_lowercase()).eq(word.chars());
    !matches!(text, "男" | "女" | "1" | "2" | "M" | "F") && UNKNOWN_SEX.into_iter().any(equals_text)
}

/// Parses a categorical value. All spellings of a sex become the same value, and other strings are kept distinct.
fn category(text: &str) -> Option<Value> {
    let lowered = || Cow::Owned(text.chars().map(half_width).flat_map(char::to_lowercase).collect());
    let plain = if matches!(text, "1" | "2" | "男" | "女") { Cow::Borrowed(text) } else { lowered() };
    let folded = match &*plain {
        "m" | "male" | "1" | "01" | "男" => "1",
        "f" | "female" | "2" | "02" | "女" => "2",
        "0" | "9" => return None,
        word if word.contains("未知") || word.contains("未说明") => return None,
        // Matches `男性` and `1-男`. A string with both sexes describes a change.
        word => match (word.contains('男'), word.contains('女')) {
            (true, false) => "1",
            (false, true) => "2",
            _ => word,
        },
    };
    Some(Value::Category(hash(folded.as_bytes())))
}

/// Returns a 64-bit hash for equality comparisons. It is not cryptographic and not stable across versions.
pub fn hash<T: Hash + ?Sized>(value: &T) -> u64 {
    let mut hasher = FxHasher::default();
    value.hash(&mut hasher);
    spread(hasher.finish())
}

/// Combines two hashes. The order matters.
pub fn join(one: u64, other: u64) -> u64 {
    spread(one.rotate_left(23) ^ other.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

/// Applies the SplitMix64 finaliser, so that every input bit affects every output bit.
fn spread(mut bits: u64) -> u64 {
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strips_the_fraction_from_digits_exported_as_floats() {
        for (kind, text) in [(Kind::Phone, "14000001234"), (Kind::Date, "19530805"), (Kind::Number, "110105491231002")] {
            assert_eq!(Value::read(kind, &format!("{text}.0")), Value::read(kind, text));
            assert!(Value::read(kind, text).is_some());
        }
    }

    /// Such a value would merge twins as a number, and split a person as a sex.
    #[test]
    fn null_placeholders_are_ignored() {
        for text in ["NA", "#N/A", r"\N", "--", "—", "/", "?"] {
            assert!([Kind::Code, Kind::Category].iter().all(|kind| Value::read(*kind, text).is_none()), "{text}");
        }
        assert!(Value::read(Kind::Text, "NA").is_some() && Value::read(Kind::Text, "#N/A").is_none());
    }

    #[test]
    fn unknown_sex_does_not_conflict() {
        use crate::linkage::{Rules, tests::check};
        let of = |sex| ["邝雨", "", "1982-03-15", sex, "", ""];
        for sex in ["U", "ｕ", "UNK", "unknown", "0", "9", "09", "未知", "未说明"] {
            check(&[of("女"), of(sex)], &["0", "0"]);
        }
        let rules = Rules::built_in_latin().unwrap();
        let read = |name: &str| rules.fields.iter().find(|field| field.name == name).unwrap().read("U");
        assert!(read("sex").is_none() && read("state").is_some());
    }

    #[test]
    fn parses_every_spelling_of_the_sexes() {
        let read = |text| Value::read(Kind::Category, text);
        for (texts, code) in [(["男", "Male", "M", "１", "1-男"], "1"), (["女性", "FEMALE", "f", "02", "2.0"], "2")] {
            for text in texts {
                assert_eq!(read(text), read(code), "{text}");
            }
        }
        assert!(read("1").is_some() && read("1") != read("2"));
        assert!(read("未说明的性别").is_none() && read("9").is_none() && read("unknown").is_none());
    }
}
