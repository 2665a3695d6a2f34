//! Fuzz targets for the civil affairs validation rules and the record linkage parsers.

use identity::linkage::value::{address::Address, date::PartialDate, name::Name, number::Number, phone::Phone, text::Text};
use model::{
    china::{
        InvalidValue, bank, certificate, date, division, mojibake, money, phone,
        resident_id::{self, ResidentId},
        text, uscc,
    },
    clock,
};

type Rule = fn(&str) -> Result<String, InvalidValue>;

/// Idempotent validation rules, whose result is accepted again unchanged.
const RULES: [(&str, Rule); 13] = [
    ("resident id", |x| Ok(ResidentId::parse(x)?.as_str().to_owned())),
    ("credit code", uscc::uscc),
    ("organisation code", uscc::organisation_code),
    ("bank number", bank::cnaps),
    ("bank card", bank::card),
    ("marriage certificate", certificate::marriage),
    ("division", division::normalise),
    ("division of any province", division::normalise_anywhere),
    ("mobile", phone::mobile),
    ("month", date::yyyymm),
    ("yuan", money::yuan),
    ("date", |x| Ok(clock::iso_date(date::cn_date(x)?))),
    ("time", |x| Ok(clock::rfc3339(date::cn_time(x)?))),
];

/// Fuzzes the validators for ID numbers, codes, divisions, dates, money and text with the first line of `bytes`. The remaining
/// text is the second argument of validators that take two.
pub fn rules(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let (value, second) = text.split_once('\n').unwrap_or((&text, ""));
    for (name, rule) in RULES {
        match rule(value) {
            Ok(good) => assert_eq!(rule(&good).as_ref(), Ok(&good), "the {name} rule is not idempotent"),
            Err(invalid) => super::check::fault(&invalid.fault()),
        }
    }
    if let Ok(id) = ResidentId::parse(value) {
        assert!(["1", "2"].contains(&id.sex()) && id.as_str().len() == 18 && !format!("{id:?}").contains(id.as_str()));
        assert_eq!(
            clock::iso_date(id.birth_date()).replace('-', ""),
            id.as_str()[6..14],
            "the birth date does not match the ID number"
        );
    }
    let stated = date::cn_date(second).ok();
    assert_eq!(resident_id::classify(value, stated) == resident_id::IdNumberClass::Bad, ResidentId::parse(value).is_err());
    if let Ok(code) = division::normalise(value) {
        assert!(
            division::full_name(&code).is_ok_and(|name| !name.is_empty()) && division::path(&code).is_ok(),
            "a valid division has no name or path"
        );
    }
    if let Ok(code) = division::township(value, second) {
        assert!(division::find(&code).is_some_and(|place| place.level == 4), "a township code is not at township level");
    }
    if let Ok(yuan) = money::fen(value) {
        assert_eq!(money::yuan(&yuan).as_ref(), Ok(&yuan), "an amount converted from fen is not valid as yuan");
    }
    let once = text::nfkc(value).into_owned();
    assert_eq!(text::nfkc(&once), once, "NFKC normalisation is not idempotent");
    let _ = (certificate::disability(value), text::mask(value), text::is_blank(value));
    if let Ok(repaired) = mojibake::repair(value) {
        let _ = mojibake::repair(&repaired);
    }
}

/// Fuzzes the record linkage parsers for names, addresses, dates, ID numbers and phones. Parsing must be deterministic.
pub fn people(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let shown = |text: &str| {
        format!(
            "{:?} {:?} {:?} {:?} {:?} {:?}",
            Name::read(text),
            Address::read(text),
            PartialDate::read(text),
            Number::read(text),
            Phone::read(text),
            Text::read(text)
        )
    };
    let once = shown(&text);
    assert_eq!(once, shown(&text), "two parses of the same text differ");
    if let Some(day) = PartialDate::read(&text) {
        let _ = (day.date(), day.packed(), day.is_vague(), day.lunar(), day.is_lunar_of(day));
    }
    if let Some(phone) = Phone::read(&text) {
        assert!(
            phone.numbers().all(|number| (7..=12).contains(&number.to_string().len())),
            "a phone number does not have 7 to 12 digits"
        );
    }
}
