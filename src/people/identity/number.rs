//! Identity numbers as evidence: how much one proves.

use super::link::value::{Day, Kind, Name, Number, Value, age, lends_number};

/// What a number proves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// 18 digits, real date, good check digit.
    Strong,
    /// 15 digits, upgraded: the computed check digit proves nothing, but the number itself is as unique.
    Old,
    /// Of another document: a passport, a permit, an officer's card. Unique among its kind, without a check digit.
    Document,
    /// Well formed, but its birth date is far from the stated one, or it belongs to somebody born before 1900, or to somebody else.
    Odd,
    /// Not an identity number.
    Bad,
}

impl Class {
    /// Whether the number may find a person, and be kept as theirs.
    pub fn is_evidence(self) -> bool {
        matches!(self, Self::Strong | Self::Old | Self::Document)
    }

    /// The name kept in the store.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Strong => "strong",
            Self::Old => "old",
            Self::Document => "document",
            Self::Odd => "odd",
            Self::Bad => "bad",
        }
    }
}

/// Standard form (18 characters, capital X; of other documents without signs, but for a Korean's hyphen) and class of a number as a source wrote it: what the
/// linking engine makes of it.
pub fn classify(text: &str, stated_birth: Option<&str>, name: Option<&str>) -> (String, Class) {
    let mut number = Number::read(text).filter(|number| !number.is_dummy());
    if let (Some(number), Some(mut name)) = (&mut number, name.and_then(Name::read)) {
        name.settle(number);
    }
    let born = number.as_ref().and_then(Number::shown_birth).map(Day::of);
    let stated = stated_birth.and_then(|text| Day::read(text).or_else(|| age::year_of_child(text, born)));
    if let Some(number) = number.as_mut().filter(|number| number.is_labelled_anothers(text, stated)) {
        number.lend();
    }
    if let (Some(number), Some(stated)) = (&mut number, stated) {
        number.compare_birth(stated);
    }
    match number {
        Some(number) if number.class != Class::Bad => (number.text().to_owned(), number.class),
        _ => (text.chars().filter(|c| !c.is_whitespace()).map(plain).collect(), Class::Bad),
    }
}

/// Whether a birth date is the one in the `earlier` number, and the `later` one has another: programs fill it in from there.
pub(super) fn outdates_birth([earlier, later]: [&str; 2], birth: &str) -> bool {
    let born =
        |text: &str| Number::read(text).filter(|number| number.class.is_evidence() && !number.is_dummy())?.birth.map(Day::of);
    born(earlier).zip(born(later)).is_some_and(|(earlier, later)| earlier != later && Day::read(birth) == Some(earlier))
}

/// Whether the name describes somebody, so that the number beside it is taken for another's: a mother's, or that of who reports.
pub fn is_anothers(text: &str, stated_birth: Option<&str>, name: &str) -> bool {
    let Some(mut number) = Number::read(text).filter(|number| !number.is_dummy()) else { return false };
    if let Some(Value::Name(mut name)) = Value::read(Kind::Name, name) {
        name.settle(&mut number);
        return number.is_lent();
    }
    let born = number.birth.or_else(|| number.uncut()?.birth).map(Day::of);
    lends_number(name, born.is_some() && born == stated_birth.and_then(Day::read))
}

/// Whether it is made of 1900-01-01, or of ones. Earlier versions took such a number for somebody's, and their stores still say so.
pub fn is_dummy(text: &str) -> bool {
    Number::read(text).is_some_and(|number| number.is_dummy())
}

/// The number in standard form, if it is valid and ends in 000. [`classify`] takes it for one that a spreadsheet has cut.
pub(super) fn uncut(text: &str) -> Option<Number> {
    match Value::read(Kind::Number, text)? {
        Value::Number(number) if !number.is_labelled_anothers(text, None) => number.uncut(),
        _ => None,
    }
}

fn plain(c: char) -> char {
    match c {
        '\u{ff10}'..='\u{ff19}' => char::from_u32(u32::from(c) - 0xfee0).unwrap_or(c),
        'x' | 'ｘ' | 'Ｘ' => 'X',
        _ => c,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &str, birth: Option<&str>, number: &str, class: Class) {
        assert_eq!(classify(text, birth, Some("王丽")), (number.to_owned(), class));
    }

    #[test]
    fn numbers_of_every_class() {
        check(" １１０１０５１９４９１２３１００２ｘ ", None, "11010519491231002X", Class::Strong);
        check("220105800315004", None, "220105198003150042", Class::Old);
        check("110105491231002", Some("1949-12-31"), "11010519491231002X", Class::Old);
        check("220171197001010053", Some("1970-02-20"), "220171197001010053", Class::Strong);
        check("220171197001010053", Some("1971-01-01"), "220171197001010053", Class::Odd);
        check("220171197001010053", Some("unknown"), "220171197001010053", Class::Strong);
        check("220105198003150041", None, "220105198003150041", Class::Bad);
        check("220105800230004", None, "220105800230004", Class::Bad);
        check("220105000101997", None, "220105190001019976", Class::Odd);
        check("220171000101001", None, "220171000101001", Class::Bad);
        check("军字第1号", None, "军字第1号", Class::Bad);
        check("m 1234-5678", None, "M12345678", Class::Document);
        assert_eq!(classify("11010519491231002X", None, Some("王丽之子")).1, Class::Odd);
    }

    /// A mapping upgrades them, and with a check digit they joined strangers.
    #[test]
    fn fifteen_ones_are_no_number_when_they_are_upgraded() {
        for (old, class) in [("111111111111111", Class::Bad), ("220171111111111", Class::Bad), ("220171111111012", Class::Strong)]
        {
            let upgraded = base::domain::resident_id::ResidentId::parse(old).unwrap();
            assert_eq!(classify(upgraded.as_str(), None, Some("王丽")).1, class, "{old}");
        }
    }

    #[test]
    fn a_number_beside_a_description_is_anothers() {
        let is = |name: &str, birth: Option<&str>| is_anothers("220171197001010053", birth, name);
        assert!(is("李杨宝宝", Some("1970-01-01")) && is("王丽之子", None) && is("哑巴", None));
        assert!(!is("王丽", Some("1980-05-05")) && !is("不详", None) && !is("王丽(夫)", None));
        assert!(!is_anothers("220171200909090027", Some("2009-09-09"), "弃婴"));
    }
}
