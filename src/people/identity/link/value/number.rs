//! Identity numbers, and those of other documents: what one proves.
//!
//! The rules are those of `domain::resident_id`, which permits of residents from Hong Kong, Macao and Taiwan (81, 82, 83) and the cards
//! of foreigners (9) follow, too. Here a number that breaks them is kept, because a slip of one digit is still evidence.

mod label;
mod read;

use time::{Date, Month};

use super::{Day, hash, join};
use crate::identity::number::Class;

/// Longest text that can be a number with a slip.
const LONGEST: usize = 20;
/// Stands for a digit that the source hides.
pub const HIDDEN: u8 = b'*';
/// The form of a number that stands beside a relative's name.
const LENT: u16 = 1;
/// Length of a birth certificate's number: a letter and nine digits.
const BIRTH_CERTIFICATE: usize = 10;

/// A number in standard form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Number {
    chars: [u8; LONGEST],
    length: u8,
    pub class: Class,
    /// The day inside the number, even if its check digit is wrong: most slips are elsewhere.
    pub birth: Option<Date>,
    /// Numbers of different forms say nothing of one another: 0 for residents, else by the kind of document.
    pub form: u16,
    /// Its last digits are hidden as a spreadsheet's zeros, though it passes the check with them.
    may_be_uncut: bool,
    /// It is filled up with zeros behind the birthday, and may have the office's county.
    is_filled: bool,
}

impl Number {
    /// The characters, upper case.
    pub fn chars(&self) -> &[u8] {
        self.chars.get(..usize::from(self.length)).unwrap_or_default()
    }

    /// The characters as text.
    pub fn text(&self) -> &str {
        std::str::from_utf8(self.chars()).unwrap_or_default()
    }

    /// Equal for equal numbers. One that is lent does not lead to who lent it.
    pub fn term(&self) -> u64 {
        let term = hash(self.chars());
        if self.form == LENT { join(term, u64::from(LENT)) } else { term }
    }

    /// `1` for men, `2` for women, if the number is good and says so.
    pub fn sex(&self) -> Option<&'static str> {
        let tells = self.class != Class::Bad && self.form == 0 && self.chars[0] != b'9';
        tells.then(|| sex_of(self.chars[16]))
    }

    /// The same, also where a mask leaves that digit.
    pub fn shown_sex(&self) -> Option<&'static str> {
        let is_shown = self.is_masked() && self.chars[0] != b'9' && self.chars[16].is_ascii_digit();
        self.sex().or_else(|| is_shown.then(|| sex_of(self.chars[16])))
    }

    /// The day inside it, also where the digits behind are masked or cut. Nothing of one that is filled up.
    pub fn shown_birth(&self) -> Option<Date> {
        let is_shown = || self.form == 0 && self.length == 18 && self.chars[..14].iter().all(u8::is_ascii_digit);
        self.birth.or_else(|| if !self.is_filled && is_shown() { date(&self.chars) } else { None })
    }

    /// Whether it is a resident's of which some digits are hidden. One that is filled up may stand for none.
    pub fn is_masked(&self) -> bool {
        self.form == 0 && self.length == 18 && !self.is_filled && self.chars().contains(&HIDDEN)
    }

    /// Whether names beside it need not be pinyin: passports, permits, cards of foreigners.
    pub fn is_foreign(&self) -> bool {
        self.form > LENT || matches!(self.chars[0], b'8' | b'9')
    }

    /// Whether it is of a document that only the youngest have: theirs, under whatever name.
    pub fn is_of_birth(&self) -> bool {
        self.form > LENT
            && self.chars().len() == BIRTH_CERTIFICATE
            && self.chars[1..BIRTH_CERTIFICATE].iter().all(u8::is_ascii_digit)
    }

    /// Whether its sequence is 000. Programs make such a number of county and birthday, the same for twins; but it may be somebody's own.
    pub fn may_be_made_up(&self) -> bool {
        self.form == 0 && self.class != Class::Bad && self.chars[14..].starts_with(b"000")
    }

    /// The strong number that it is, if it is valid, ends in 000 and no spreadsheet has cut it. An old one may come to the same.
    pub fn uncut(&self) -> Option<Self> {
        let is_it = match self.class {
            Class::Bad => self.may_be_uncut,
            Class::Old => self.chars().ends_with(b"000"),
            _ => false,
        };
        let chars = is_it.then(|| self.chars.map(|c| if c == HIDDEN { b'0' } else { c }))?;
        let uncut =
            Self { chars, length: 18, class: Class::Strong, birth: date(&chars), form: 0, may_be_uncut: false, is_filled: false };
        (!uncut.is_dummy()).then_some(uncut)
    }

    /// Whether it is made of the day that programs write for an unknown one, or of the ones with which clerks fill fifteen places, and
    /// which an upgrade makes valid: it is the same for a whole county, and nobody's.
    pub fn is_dummy(&self) -> bool {
        let is_filled = self.chars[6..].starts_with(b"19000101") || self.chars[6..].starts_with(b"19111111111");
        // An odd number has that day where the century cannot be told.
        self.birth.is_some() && self.class != Class::Odd && is_filled
    }

    /// What else a good number of a resident reads as after a program has kept it as a double: in full, and with as few digits as
    /// tell that double. Twins may come to the same, and one in eleven passes the check.
    pub fn roundings(&self) -> impl Iterator<Item = String> {
        let double = self.text().parse::<f64>().ok().filter(|_| self.form == 0 && self.class.is_evidence());
        let full = double.map(|double| format!("{double:.0}"));
        let short = double.map(|double| double.to_string()).filter(|short| Some(short) != full.as_ref());
        full.into_iter().chain(short).filter(move |rounded| rounded != self.text())
    }

    pub fn is_lent(&self) -> bool {
        self.form == LENT
    }

    /// The number of who is named, beside a name that means a relative. It still tells relatives of two namesakes apart.
    pub fn lend(&mut self) {
        self.form = LENT;
        self.birth = None;
        self.class = Class::Odd;
    }

    /// Believes it again, after it was odd.
    pub fn believe(&mut self) {
        if self.class == Class::Odd && self.form != LENT {
            self.class = if self.form == 0 { Class::Strong } else { Class::Document };
        }
    }

    /// Marks the number as odd when its birth date is far from the stated one. The first fifteen digits of who was born from 2001 to
    /// 2012 may read as an old number of 1920: the stated day tells which they are.
    pub fn compare_birth(&mut self, stated: Day) {
        if !self.is_far_from(stated) {
            return;
        }
        match self.as_stump().filter(|stump| stump.shown_birth() == stated.date()) {
            Some(stump) => *self = stump,
            None => self.class = Class::Odd,
        }
    }

    /// What else the fifteen digits of an old number may be.
    pub fn as_stump(&self) -> Option<Self> {
        (self.class == Class::Old).then(|| Self::of_stump(&[&self.chars[..6], &self.chars[8..17]].concat()))?
    }

    /// Whether it passes the check and has a birth date far from this one. What is written for a day that nobody knew contradicts
    /// nothing: 1 January of the same year, the first day of computers.
    pub fn is_far_from(&self, stated: Day) -> bool {
        let Some(born) = self.birth.filter(|_| self.class != Class::Bad) else { return false };
        let is_filling = stated.is_epoch() || (stated.is_vague() && i32::from(stated.year) == born.year());
        let far = match stated.date() {
            Some(stated) => (born - stated).whole_days().abs() > super::date::FAR_DAYS,
            // Forms often ask for year and month only; the lunar year may be the one before.
            None => born.year().abs_diff(stated.year.into()) > 1,
        };
        far && !is_filling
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
    fn classes() {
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
        // Residents of Taiwan, and a foreigner.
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
    fn a_good_number_is_found_among_what_is_written_around_it() {
        let forms = ["身份证:{}", "{}(已注销)", "=\"{}\"", "G{}", "\u{200b}{}\u{202c}", "{},", "#{}", "{}43", "{}43B1"];
        let number = "11010519491231002X";
        for text in forms.iter().map(|form| form.replace("{}", number)).chain(["Ⅹ", "×"].map(|ten| number.replace('X', ten))) {
            assert_eq!(Number::read(&text), Number::read(number), "{text}");
        }
        assert!(Number::read("11010519491231002X、220171197001010053").is_none(), "whose is which?");
        assert_eq!(Number::read("220171××××××××0053"), Number::read("220171********0053"));
        check_class("22017119700101005399", Class::Bad);
    }

    #[test]
    fn zeros_that_pass_the_check_may_be_the_numbers_own() {
        let uncut = |text: &str| Number::read(text).unwrap().uncut().map(|number| number.text().to_owned());
        let valid = "220171195006013000";
        for text in [valid, "身份证:220171195006013000", "220171500601300"] {
            assert_eq!(uncut(text).as_deref(), Some(valid), "{text}");
        }
        for text in ["220171195006014000", "220171195006013***", "220171197001010053", "220171190001010000"] {
            assert_eq!(uncut(text), None, "{text}");
        }
    }

    #[test]
    fn a_far_birth_date_makes_it_odd() {
        let mut number = Number::read("110105491231002").unwrap();
        assert_eq!(number.chars(), b"11010519491231002X");
        number.compare_birth(Day::of(date!(1950 - 02 - 10)));
        assert_eq!(number.class, Class::Old);
        number.compare_birth(Day::of(date!(1949 - 01 - 01)));
        number.compare_birth(Day::of(date!(1970 - 01 - 01)));
        assert_eq!(number.class, Class::Old, "nobody knew the day");
        number.compare_birth(Day::of(date!(1960 - 02 - 10)));
        assert_eq!(number.class, Class::Odd);
    }
}
