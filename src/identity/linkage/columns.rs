//! Repairs swapped columns, as when a clerk typed the ID number in the name column and the name in the number column.
//!
//! This applies only to offline files. In the hub, schema validation rejects such a row and its source corrects it.

use super::value::{Kind, Number, PartialDate, Phone};
use crate::linkage::value::class::Class;
use model::china::text::is_ideograph;

/// Swaps values that were typed into each other's columns, such as a name and an ID number. A value moves only if it clearly
/// belongs to another field and the value there fits in exchange. `kinds` has the field kind of each of `texts`.
pub(super) fn fix_swapped_columns(kinds: &[Kind], texts: &mut [Option<String>]) {
    for (index, &column_kind) in kinds.iter().enumerate() {
        let Some(kind) = texts[index].as_deref().and_then(|text| misplaced_kind(column_kind, text.trim())) else { continue };
        let Some(target) = kinds.iter().position(|known| *known == kind) else { continue };
        // Do not move an address to an empty field, because a care home may be entered in place of a name.
        if texts[target].as_deref().map_or(kind != Kind::Address, |text| fits(column_kind, text.trim())) {
            texts.swap(index, target);
        }
    }
}

/// Returns the field kind (ID number, phone or address) that `text` clearly has, if that differs from the kind of its column.
/// Otherwise returns `None`.
fn misplaced_kind(column: Kind, text: &str) -> Option<Kind> {
    let is_number = || text.len() == 18 && Number::read(text).is_some_and(|number| number.class == Class::Strong);
    let is_mobile =
        || matches!(text.as_bytes(), [b'1', b'3'..=b'9', rest @ ..] if rest.len() == 9 && rest.iter().all(u8::is_ascii_digit));
    match column {
        Kind::Text | Kind::Code | Kind::Category => None,
        _ if column != Kind::Number && text.is_ascii() && is_number() => Some(Kind::Number),
        _ if column != Kind::Phone && is_mobile() => Some(Kind::Phone),
        _ => (column != Kind::Address && is_address(text)).then_some(Kind::Address),
    }
}

/// Returns whether a string looks like a value of the given kind.
fn fits(kind: Kind, text: &str) -> bool {
    match kind {
        Kind::Name => text.chars().any(is_ideograph) && !text.contains(|c: char| c.is_ascii_digit()) && !is_address(text),
        Kind::Number => text.len() >= 15 && Number::read(text).is_some_and(|number| number.birth.is_some()),
        Kind::Date => Number::read(text).is_none_or(|number| number.birth.is_none()) && PartialDate::read(text).is_some(),
        Kind::Phone => text.is_ascii() && Phone::read(text).is_some(),
        Kind::Address => is_address(text),
        Kind::Text | Kind::Code | Kind::Category => false,
    }
}

/// Returns whether a string looks like an address: at least seven Chinese characters, with an administrative unit and a
/// street-level unit. Brackets indicate a remark about something else.
fn is_address(text: &str) -> bool {
    text.len() > 20
        && text.contains(['市', '县', '区', '镇'])
        && text.contains(['路', '街', '村', '号', '栋', '室'])
        && !text.contains(['(', '（'])
}

#[cfg(test)]
mod tests {
    use super::*;

    const KINDS: [Kind; 5] = [Kind::Name, Kind::Number, Kind::Date, Kind::Address, Kind::Phone];
    const RIGHT: [&str; 5] = ["王丽", "220171197001010053", "1970-01-01", "南关区民康路12号", "14000001234"];

    fn repaired(texts: [&str; 5]) -> [String; 5] {
        let mut texts = texts.map(|text| (!text.is_empty()).then(|| text.to_owned()));
        fix_swapped_columns(&KINDS, &mut texts);
        texts.map(Option::unwrap_or_default)
    }

    #[test]
    fn swapped_columns_are_swapped_back() {
        for (one, other) in [(0, 0), (0, 1), (0, 3), (0, 4), (1, 2), (1, 3), (1, 4), (3, 4)] {
            let mut texts = RIGHT;
            texts.swap(one, other);
            assert_eq!(repaired(texts), RIGHT, "{one} {other}");
        }
        assert_eq!(repaired(["王丽", RIGHT[4], "", "", ""]), ["王丽", "", "", "", RIGHT[4]]);
    }

    #[test]
    fn a_value_that_fits_its_column_is_not_displaced() {
        for texts in [
            ["王丽", RIGHT[4], "", "", "85800777"],
            ["王丽", RIGHT[1], RIGHT[1], "", RIGHT[1]],
            ["南关区民康路敬老院", "", "", "", ""],
        ] {
            assert_eq!(repaired(texts), texts);
        }
    }
}
