//! Classifies ID numbers by their strength as evidence of identity.

pub use crate::linkage::value::class::Class;
use crate::linkage::value::{Kind, Name, Number, PartialDate, Value, age, implies_borrowed_number};

/// Returns an ID number in normalised form, with its strength as evidence, exactly as the linking engine reads it. The record's
/// birth date and name may show that the number is someone else's.
///
/// A resident ID number becomes 18 characters with a capital X. Other document numbers lose their punctuation, except for the
/// hyphen in a Korean number.
pub fn classify(text: &str, stated_birth: Option<&str>, name: Option<&str>) -> (String, Class) {
    let mut number = Number::read(text).filter(|number| !number.is_dummy());
    if let (Some(number), Some(mut name)) = (&mut number, name.and_then(Name::read)) {
        name.resolve_relation(number);
    }
    let born = number.as_ref().and_then(Number::shown_birth).map(PartialDate::of);
    let stated = stated_birth.and_then(|text| PartialDate::read(text).or_else(|| age::year_of_child(text, born)));
    if let Some(number) = number.as_mut().filter(|number| number.is_labelled_anothers(text, stated)) {
        number.mark_borrowed();
    }
    if let (Some(number), Some(stated)) = (&mut number, stated) {
        number.compare_birth(stated);
    }
    match number {
        Some(number) if number.class != Class::Bad => (number.text().to_owned(), number.class),
        _ => (text.chars().filter(|c| !c.is_whitespace()).map(plain).collect(), Class::Bad),
    }
}

/// Returns whether `birth` equals the birth date encoded in the `earlier` resident ID number, while the `later` number encodes
/// a different date. Source software often copies the birth date from the number.
pub(super) fn outdates_birth([earlier, later]: [&str; 2], birth: &str) -> bool {
    let born = |text: &str| {
        Number::read(text).filter(|number| number.class.is_evidence() && !number.is_dummy())?.birth.map(PartialDate::of)
    };
    born(earlier).zip(born(later)).is_some_and(|(earlier, later)| earlier != later && PartialDate::read(birth) == Some(earlier))
}

/// Returns whether the ID number `text` probably belongs to someone other than the record's subject, such as the mother or the
/// reporter. That is so when `name` is a description, such as 王丽之子 (Wang Li's son), and not a real name. `stated_birth` is the
/// record's birth date.
pub fn is_borrowed_number(text: &str, stated_birth: Option<&str>, name: &str) -> bool {
    let Some(mut number) = Number::read(text).filter(|number| !number.is_dummy()) else { return false };
    if let Some(Value::Name(mut name)) = Value::read(Kind::Name, name) {
        name.resolve_relation(&mut number);
        return number.is_borrowed();
    }
    let born = number.birth.or_else(|| number.with_genuine_zeros()?.birth).map(PartialDate::of);
    implies_borrowed_number(name, born.is_some() && born == stated_birth.and_then(PartialDate::read))
}

/// Returns whether an ID number is a placeholder, with 19000101 or 19111111111 after its six-digit division code. Databases in
/// storage format 1 or 2 may have such numbers assigned to persons.
pub fn is_dummy(text: &str) -> bool {
    Number::read(text).is_some_and(|number| number.is_dummy())
}

/// Parses `text` as a resident ID number that may really end in 000, because its check digit is valid. Returns `None` for any
/// other text, or if the number is labelled as someone else's. [`classify`], in contrast, assumes that a spreadsheet truncated
/// such a number.
pub fn with_genuine_zeros(text: &str) -> Option<Number> {
    match Value::read(Kind::Number, text)? {
        Value::Number(number) if !number.is_labelled_anothers(text, None) => number.with_genuine_zeros(),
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
    fn normalises_and_classifies_numbers() {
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

    /// A mapping may upgrade them to 18 digits, and the valid check digit must not link strangers.
    #[test]
    fn fifteen_ones_stay_invalid_after_upgrading() {
        for (old, class) in [("111111111111111", Class::Bad), ("220171111111111", Class::Bad), ("220171111111012", Class::Strong)]
        {
            let upgraded = model::china::resident_id::ResidentId::parse(old).unwrap();
            assert_eq!(classify(upgraded.as_str(), None, Some("王丽")).1, class, "{old}");
        }
    }

    #[test]
    fn number_beside_a_description_is_borrowed() {
        let is = |name: &str, birth: Option<&str>| is_borrowed_number("220171197001010053", birth, name);
        assert!(is("李杨宝宝", Some("1970-01-01")) && is("王丽之子", None) && is("哑巴", None));
        assert!(!is("王丽", Some("1980-05-05")) && !is("不详", None) && !is("王丽(夫)", None));
        assert!(!is_borrowed_number("220171200909090027", Some("2009-09-09"), "弃婴"));
    }
}
