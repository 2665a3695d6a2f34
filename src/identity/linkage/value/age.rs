//! Parses a child's age entered in the birth date field, as hospital wards do: `3天`, `1岁3个月`, `新生儿`.

use super::{PartialDate, half_width, words::WORDS};
use model::clock;

/// Minimum age difference between a mother and her child, in years.
pub const GENERATION: u16 = 14;

/// Converts a child's age in `text` to a birth year, counting back from today. The date of writing is unknown, so the year only
/// serves to distinguish a child from its mother.
///
/// `born_by_number` is the birth date in the record's ID number, and must be at least 14 years earlier. Without it, the age
/// must be 0. Returns `None` otherwise, or if `text` is not an age below 14.
pub fn year_of_child(text: &str, born_by_number: Option<PartialDate>) -> Option<PartialDate> {
    let age = years(text).filter(|age| *age < GENERATION)?;
    let year = u16::try_from(clock::today().year()).ok()?.checked_sub(age)?;
    born_by_number.map_or(age == 0, |born| born.year + GENERATION <= year).then(|| PartialDate::in_year(year))
}

/// Returns the age in whole years if the string is only an age. `3月5日` and `05-8月` are partial dates, not ages.
fn years(text: &str) -> Option<u16> {
    let text: String = text.chars().map(|c| half_width(c).to_ascii_lowercase()).filter(|c| !" 零余多".contains(*c)).collect();
    if WORDS.ages.infants.contains(&text) {
        return Some(0);
    }
    let (mut rest, mut years) = (text.as_str(), None);
    while !rest.is_empty() && rest != "半" {
        let (count, behind) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit())?);
        let (unit, in_year) = WORDS.ages.unit_at(behind)?;
        let is_nominal = WORDS.ages.nominal_years.iter().any(|nominal| nominal == unit);
        years = years.or(Some(count.parse::<u32>().ok()?.saturating_sub(is_nominal.into()) / in_year));
        rest = &behind[unit.len()..];
    }
    u16::try_from(years?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        index::number::{Class, classify},
        linkage::tests::{HOME, check},
    };

    const HERS: &str = "220171198203150243";

    #[test]
    fn parses_ages_and_rejects_other_text() {
        let ages =
            ["3天", "12小时", "1月零5天", "３个月", "2周", "3D", "新生儿", "18个月", "1岁3个月", "2岁半", "5周岁", "5虚岁"];
        assert_eq!(ages.map(years), [0, 0, 0, 0, 0, 0, 0, 1, 1, 2, 5, 4].map(Some));
        assert_eq!(["", "3", "天", "半", "3月5日", "05-8月", "不详"].map(years), [None; 7]);
    }

    /// The baby has her name, number, home and phone, so only the age separates them.
    #[test]
    fn child_with_an_age_is_not_linked_to_its_mother() {
        let of = |number, born| ["邝雨", number, born, "女", HOME, "14005802577"];
        for age in ["3天", "2月", "1岁3个月", "5岁", "5虚岁", "新生儿"] {
            check(&[of(HERS, "1982-03-15"), of(HERS, age)], &["0", "1"]);
            assert_eq!(classify(HERS, Some(age), Some("邝雨")).1, Class::Odd, "{age}");
        }
        check(&[of(HERS, "1982-03-15"), of("", "3天")], &["0", "1"]);
        check(&[of(HERS, "1982-03-15"), of(HERS, "44岁")], &["0", "0"]);
    }

    #[test]
    fn outdated_age_does_not_contradict_a_childs_own_number() {
        let born = PartialDate::in_year(u16::try_from(clock::today().year()).unwrap() - 9);
        assert_eq!([year_of_child("3天", Some(born)), year_of_child("5岁", Some(born)), year_of_child("5岁", None)], [None; 3]);
    }
}
