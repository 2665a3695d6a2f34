//! Resident ID numbers and other document numbers, classified by their strength as evidence.
//!
//! The validation rules are those of `domain::resident_id`. They also apply to the permits of Hong Kong, Macao and Taiwan
//! residents (prefixes 81, 82, 83) and to foreigners' cards (prefix 9). Invalid numbers are kept here, because a number with
//! a one-digit typo is still evidence.

mod label;
mod read;

use time::{Date, Month};

use super::{PartialDate, hash, join};
use crate::linkage::value::class::Class;

/// Maximum length of an ID number with a typo.
const LONGEST: usize = 20;
/// Placeholder for a digit that the source masks.
pub const HIDDEN: u8 = b'*';
/// The `form` of a borrowed number: the named person's number in a record about their relative.
const BORROWED: u16 = 1;
/// Length of a birth certificate's number: a letter and nine digits.
const BIRTH_CERTIFICATE: usize = 10;

/// A normalised ID number or document number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Number {
    chars: [u8; LONGEST],
    length: u8,
    pub class: Class,
    /// The birth date encoded in the number. Set even if the check digit is wrong, because most typos are elsewhere.
    pub birth: Option<Date>,
    /// The document type, or 0 for a resident ID. Numbers of different types are not comparable.
    pub form: u16,
    /// The trailing zeros were masked as a possible spreadsheet truncation, although the number passes the checksum with
    /// them.
    zeros_may_be_genuine: bool,
    /// The number is padded with zeros after the birth date, and its county may be the office's.
    is_padded: bool,
}

impl Number {
    /// Returns the number as upper-case bytes.
    pub fn chars(&self) -> &[u8] {
        self.chars.get(..usize::from(self.length)).unwrap_or_default()
    }

    /// Returns the number as a string.
    pub fn text(&self) -> &str {
        std::str::from_utf8(self.chars()).unwrap_or_default()
    }

    /// Returns a hash that is equal for equal ID numbers. A number borrowed from a relative gets a different hash, so that the
    /// record does not match the number's owner.
    pub fn term(&self) -> u64 {
        let term = hash(self.chars());
        if self.form == BORROWED { join(term, u64::from(BORROWED)) } else { term }
    }

    /// Returns the sex encoded in a valid resident ID number: `1` for male, `2` for female.
    pub fn sex(&self) -> Option<&'static str> {
        let encodes_sex = self.class != Class::Bad && self.form == 0 && self.chars[0] != b'9';
        encodes_sex.then(|| sex_of(self.chars[16]))
    }

    /// Returns the sex encoded in a resident ID number (`1` male, `2` female), also for a masked number if that digit is
    /// visible.
    pub fn shown_sex(&self) -> Option<&'static str> {
        let is_shown = self.is_masked() && self.chars[0] != b'9' && self.chars[16].is_ascii_digit();
        self.sex().or_else(|| is_shown.then(|| sex_of(self.chars[16])))
    }

    /// Returns the encoded birth date, also if the later digits are masked or truncated. Returns `None` for a zero-padded
    /// number.
    pub fn shown_birth(&self) -> Option<Date> {
        let is_shown = || self.form == 0 && self.length == 18 && self.chars[..14].iter().all(u8::is_ascii_digit);
        self.birth.or_else(|| if !self.is_padded && is_shown() { date(&self.chars) } else { None })
    }

    /// Returns whether this is a resident ID number with masked digits. A zero-padded number does not count, because it may
    /// stand for no number.
    pub fn is_masked(&self) -> bool {
        self.form == 0 && self.length == 18 && !self.is_padded && self.chars().contains(&HIDDEN)
    }

    /// Returns whether this is a passport, permit or foreigner's card, whose holder's Latin name need not be pinyin.
    pub fn is_foreign(&self) -> bool {
        self.form > BORROWED || matches!(self.chars[0], b'8' | b'9')
    }

    /// Returns whether this is a birth certificate number. It belongs to the child, under whatever name it is given.
    pub fn is_birth_certificate(&self) -> bool {
        self.form > BORROWED
            && self.chars().len() == BIRTH_CERTIFICATE
            && self.chars[1..BIRTH_CERTIFICATE].iter().all(u8::is_ascii_digit)
    }

    /// Returns whether digits 15 to 17 (the sequence code) of an undamaged resident ID number are 000. Software builds such
    /// numbers from county and birth date, so twins get the same one. But the number may also be genuine.
    pub fn may_be_made_up(&self) -> bool {
        self.form == 0 && self.class != Class::Bad && self.chars[14..].starts_with(b"000")
    }

    /// Returns a copy of this resident ID number marked as fully valid, if it ends in 000 and passes the checksum or was
    /// upgraded from 15 digits. Returns `None` for other numbers and for placeholders.
    ///
    /// Such numbers are normally distrusted, because spreadsheets replace the last three digits with zeros. This function
    /// assumes that the zeros are genuine.
    pub fn with_genuine_zeros(&self) -> Option<Self> {
        let applies = match self.class {
            Class::Bad => self.zeros_may_be_genuine,
            Class::Old => self.chars().ends_with(b"000"),
            _ => false,
        };
        let chars = applies.then(|| self.chars.map(|c| if c == HIDDEN { b'0' } else { c }))?;
        let genuine = Self {
            chars,
            length: 18,
            class: Class::Strong,
            birth: date(&chars),
            form: 0,
            zeros_may_be_genuine: false,
            is_padded: false,
        };
        (!genuine.is_dummy()).then_some(genuine)
    }

    /// Returns whether this ID number is a placeholder: its county code is followed by 19000101 or 19111111111. Upgrading a
    /// 15-digit placeholder to 18 digits gives it a valid checksum. A whole county shares such a number, and it belongs to
    /// nobody.
    pub fn is_dummy(&self) -> bool {
        let is_placeholder = self.chars[6..].starts_with(b"19000101") || self.chars[6..].starts_with(b"19111111111");
        // An odd number has that date when its century is unknown.
        self.birth.is_some() && self.class != Class::Odd && is_placeholder
    }

    /// Returns the strings that a valid resident ID number becomes when stored as a double, printed in full and in shortest
    /// form. Twins may round to the same value, and one result in eleven passes the checksum.
    pub fn roundings(&self) -> impl Iterator<Item = String> {
        let double = self.text().parse::<f64>().ok().filter(|_| self.form == 0 && self.class.is_evidence());
        let full = double.map(|double| format!("{double:.0}"));
        let short = double.map(|double| double.to_string()).filter(|short| Some(short) != full.as_ref());
        full.into_iter().chain(short).filter(move |rounded| rounded != self.text())
    }

    pub fn is_borrowed(&self) -> bool {
        self.form == BORROWED
    }

    /// Marks the ID number as borrowed: it belongs to the person named in the record, while the record is about their relative.
    /// It then identifies nobody, but still distinguishes the relatives of two namesakes.
    pub fn mark_borrowed(&mut self) {
        self.form = BORROWED;
        self.birth = None;
        self.class = Class::Odd;
    }

    /// Makes an ID number that was marked unreliable (`Class::Odd`) count as evidence again, unless it is borrowed from a
    /// relative.
    pub fn restore_class(&mut self) {
        if self.class == Class::Odd && self.form != BORROWED {
            self.class = if self.form == 0 { Class::Strong } else { Class::Document };
        }
    }

    /// Marks the ID number as unreliable (`Class::Odd`) if its encoded birth date is far from `stated`, the record's birth
    /// date.
    ///
    /// One case is repaired instead. An 18-digit number from 2001 to 2012 that was cut to 15 digits also parses as an old
    /// number from 1920. If the truncated reading gives `stated`, it replaces this number.
    pub fn compare_birth(&mut self, stated: PartialDate) {
        if !self.is_far_from(stated) {
            return;
        }
        match self.as_truncated().filter(|truncated| truncated.shown_birth() == stated.date()) {
            Some(truncated) => *self = truncated,
            None => self.class = Class::Odd,
        }
    }

    /// Reinterprets an old 15-digit ID number as the first 15 digits of a truncated 18-digit number. Returns `None` for other
    /// numbers, or if that reading has no valid birth date.
    pub fn as_truncated(&self) -> Option<Self> {
        (self.class == Class::Old).then(|| Self::from_truncated(&[&self.chars[..6], &self.chars[8..17]].concat()))?
    }

    /// Returns whether the number is valid and its birth date is far from `stated`. Placeholders do not count: 1 January of
    /// the same year, or the Unix epoch.
    pub fn is_far_from(&self, stated: PartialDate) -> bool {
        let Some(born) = self.birth.filter(|_| self.class != Class::Bad) else { return false };
        let is_placeholder = stated.is_epoch() || (stated.is_vague() && i32::from(stated.year) == born.year());
        let far = match stated.date() {
            Some(stated) => (born - stated).whole_days().abs() > super::date::MAX_LUNAR_OFFSET_DAYS,
            // Forms often ask only for year and month, and the lunar year may be the previous one.
            None => born.year().abs_diff(stated.year.into()) > 1,
        };
        far && !is_placeholder
    }
}

fn sex_of(digit: u8) -> &'static str {
    if digit % 2 == 1 { "1" } else { "2" }
}

fn date(chars: &[u8; LONGEST]) -> Option<Date> {
    let number = |digits: &[u8]| digits.iter().fold(0_u16, |sum, digit| sum * 10 + u16::from(digit.wrapping_sub(b'0')));
    let month = Month::try_from(u8::try_from(number(&chars[10..12])).ok()?).ok()?;
    let year = i32::from(number(&chars[6..10]));
    let day = u8::try_from(number(&chars[12..14])).ok()?;
    (1850..2100).contains(&year).then(|| Date::from_calendar_date(year, month, day).ok())?
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;

    #[track_caller]
    fn check_class(text: &str, class: Class) {
        assert_eq!(Number::read(text).unwrap().class, class, "{text}");
    }

    #[test]
    fn classifies_numbers_by_strength() {
        check_class(" １１０１０５１９４９１２３１００２ｘ ", Class::Strong);
        check_class("110105491231002", Class::Old);
        check_class("220105000101997", Class::Odd);
        check_class("220105198003150041", Class::Bad);
        check_class("22010519800315004", Class::Bad);
        check_class("220105********0042", Class::Bad);
        check_class("'110105 19491231 OO2X", Class::Strong);
        check_class("220105198003150000", Class::Bad);
        assert!(Number::read("000000000000000000").is_none());
        assert!(Number::read("军字第1号").is_none() && Number::read("无").is_none());
        // A resident of Taiwan, and a foreigner.
        check_class("830000199001010055", Class::Strong);
        check_class("922410198501010012", Class::Strong);
        for text in ["M12345678", "L12345678", "X1234567", "H01234567", "01234567"] {
            check_class(text, Class::Document);
        }
        for text in ["13904310001", "19880506", "2.20171E+17", "000000198805060000"] {
            assert!(Number::read(text).is_none(), "{text}");
        }
    }

    #[test]
    fn extracts_a_valid_number_from_surrounding_text() {
        let forms = ["身份证:{}", "{}(已注销)", "=\"{}\"", "G{}", "\u{200b}{}\u{202c}", "{},", "#{}", "{}43", "{}43B1"];
        let number = "11010519491231002X";
        for text in forms.iter().map(|form| form.replace("{}", number)).chain(["Ⅹ", "×"].map(|ten| number.replace('X', ten))) {
            assert_eq!(Number::read(&text), Number::read(number), "{text}");
        }
        assert!(Number::read("11010519491231002X、220171197001010053").is_none(), "two numbers are ambiguous");
        assert_eq!(Number::read("220171××××××××0053"), Number::read("220171********0053"));
        check_class("22017119700101005399", Class::Bad);
    }

    #[test]
    fn trailing_zeros_that_pass_the_checksum_may_be_genuine() {
        let uncut = |text: &str| Number::read(text).unwrap().with_genuine_zeros().map(|number| number.text().to_owned());
        let valid = "220171195006013000";
        for text in [valid, "身份证:220171195006013000", "220171500601300"] {
            assert_eq!(uncut(text).as_deref(), Some(valid), "{text}");
        }
        for text in ["220171195006014000", "220171195006013***", "220171197001010053", "220171190001010000"] {
            assert_eq!(uncut(text), None, "{text}");
        }
    }

    #[test]
    fn distant_birth_date_makes_the_number_odd() {
        let mut number = Number::read("110105491231002").unwrap();
        assert_eq!(number.chars(), b"11010519491231002X");
        number.compare_birth(PartialDate::of(date!(1950 - 02 - 10)));
        assert_eq!(number.class, Class::Old);
        number.compare_birth(PartialDate::of(date!(1949 - 01 - 01)));
        number.compare_birth(PartialDate::of(date!(1970 - 01 - 01)));
        assert_eq!(number.class, Class::Old, "placeholder dates must be ignored");
        number.compare_birth(PartialDate::of(date!(1960 - 02 - 10)));
        assert_eq!(number.class, Class::Odd);
    }
}
