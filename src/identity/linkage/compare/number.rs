//! Similarity of ID numbers.

use std::ops::Range;

use super::{Level, text::edits};
use crate::{
    linkage::value::class::Class,
    linkage::value::number::{HIDDEN, Number},
};

/// Similarity levels of ID numbers, best first.
pub const NUMBER: [&str; 6] = ["equal", "one-edit", "two-edits", "differs", "conflict", "sibling"];
const EQUAL: Level = 0;
const ONE_EDIT: Level = 1;
/// The worst level at which a damaged number is still evidence for a match.
pub const TWO_EDITS: Level = 2;
/// The numbers differ, but at least one is damaged, so this is only weak evidence against a match.
const DIFFERS: Level = 3;
/// Two different valid numbers.
const CONFLICT: Level = 4;
/// Two different valid numbers with the same birthplace and birth date, as twins have.
const SIBLING: Level = 5;

/// Position of the birth date in an 18-digit ID number.
const DATE: Range<usize> = 6..14;
/// Position of the sequence number, which distinguishes twins.
const SEQUENCE: Range<usize> = 14..17;
/// Length of the prefix that holds the division code and the birth date.
pub const GROUP: usize = 14;

/// Returns the similarity level of two ID numbers. Returns `None` for different document types, because many persons have
/// both.
pub(super) fn compare(one: &Number, other: &Number) -> Option<Level> {
    if one.is_disowned() || other.is_disowned() {
        let is_good = |number: &Number| number.is_disowned() || number.class.is_evidence();
        return (is_good(one) && is_good(other) && one.birth == other.birth && one.chars() != other.chars()).then_some(CONFLICT);
    }
    if one.form != other.form {
        return None;
    }
    let (left, right) = (one.chars(), other.chars());
    if left.contains(&HIDDEN) || right.contains(&HIDDEN) {
        // The same 15 digits, but only one of the two came with a birth date.
        if one.as_truncated().as_ref() == Some(other) || other.as_truncated().as_ref() == Some(one) {
            return Some(TWO_EDITS);
        }
        // A number that passes the checksum has no typo in its first digits, even if truncated. A made-up number has the
        // office's county.
        let is_valid =
            |number: &Number| number.class == Class::Strong || number.with_genuine_zeros().is_some_and(|it| !it.may_be_made_up());
        let are_valid = || is_valid(one) && is_valid(other);
        return compare_masked(left, right).map(|level| if level == DIFFERS && are_valid() { CONFLICT } else { level });
    }
    if left == right && one.may_be_made_up() {
        return Some(TWO_EDITS);
    }
    if left == right {
        // A number of class `Odd` may be someone else's.
        return Some(if one.class == Class::Odd || other.class == Class::Odd { ONE_EDIT } else { EQUAL });
    }
    if one.is_borrowed() && edits(left, right, 1).is_some() {
        return Some(ONE_EDIT);
    }
    if one.form != 0 {
        // Without a check digit, a typo looks the same as the next number, which a sibling may have.
        return Some(CONFLICT);
    }
    let of_one_group = left.len() == 18 && right.len() == 18 && left[..GROUP] == right[..GROUP];
    let is_rounded = |bad: &Number, good: &Number| bad.class == Class::Bad && good.roundings().any(|text| text == bad.text());
    Some(match (one.class, other.class) {
        // A rounded number counts as little as one with only 15 digits left.
        _ if of_one_group && (is_rounded(one, other) || is_rounded(other, one)) => TWO_EDITS,
        // Both fail the checksum, and they differ only where twins' numbers do.
        (Class::Bad, Class::Bad) if may_be_twins(left, right) => TWO_EDITS,
        (Class::Bad, _) | (_, Class::Bad) => match edits(left, right, 2) {
            Some(1) => ONE_EDIT,
            Some(_) if !of_one_group => TWO_EDITS,
            _ if of_one_group => SIBLING,
            _ => DIFFERS,
        },
        (Class::Odd, _) | (_, Class::Odd) => DIFFERS,
        (Class::Strong, Class::Strong) if of_one_group => SIBLING,
        (Class::Strong, Class::Strong) => CONFLICT,
        // The check digit of a number upgraded from 15 digits proves nothing. A different sequence means a different person,
        // not a typo.
        _ if of_one_group => SIBLING,
        _ if edits(&left[..17], &right[..17], 1).is_some() => ONE_EDIT,
        _ => CONFLICT,
    })
}

fn may_be_twins(left: &[u8], right: &[u8]) -> bool {
    let mut positions = left.iter().zip(right).enumerate().filter(|(_, (one, other))| one != other).map(|(at, _)| at);
    left.len() == right.len() && positions.next().is_some_and(|at| SEQUENCE.contains(&at)) && positions.next().is_none()
}

/// Returns the similarity level of two partly masked ID numbers, using the positions where both show a digit. Returns `None` if
/// the lengths differ, or if the visible digits agree but are fewer than eight.
fn compare_masked(left: &[u8], right: &[u8]) -> Option<Level> {
    if left.len() != right.len() {
        return None;
    }
    let shown = || left.iter().zip(right).filter(|(one, other)| **one != HIDDEN && **other != HIDDEN);
    let hides = |part: Range<usize>| left[part.clone()].contains(&HIDDEN) || right[part].contains(&HIDDEN);
    let is_other = |at: &usize| left[*at] != right[*at] && left[*at] != HIDDEN && right[*at] != HIDDEN;
    match (shown().count(), shown().filter(|(one, other)| one != other).count()) {
        // Only the birth date is masked. Two persons rarely share the birthplace, sequence number and check digit.
        (10.., 0) if left.len() == 18 && !hides(SEQUENCE) => Some(ONE_EDIT),
        (8.., 0) => Some(TWO_EDITS),
        (_, 0) => None,
        // With only the birth date masked, the rest is reliable, so more than one typo means a different number.
        (10, 2..) if left.len() == 18 && hides(DATE) => Some(CONFLICT),
        // Whatever else is masked, a different sequence comes with a different check digit.
        _ if left.len() == 18 && (GROUP..18).filter(is_other).count() > 1 => Some(CONFLICT),
        _ => Some(DIFFERS),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(one: &str, other: &str, expected: Option<&str>) {
        let (left, right) = (Number::read(one).unwrap(), Number::read(other).unwrap());
        for (left, right) in [(&left, &right), (&right, &left)] {
            assert_eq!(compare(left, right).map(|level| NUMBER[usize::from(level)]), expected, "{one} {other}");
        }
    }

    #[test]
    fn rates_every_id_number_similarity_level() {
        check("110105491231002", "11010519491231002X", Some("equal"));
        check("11010519491231003X", "11010519491231002X", Some("one-edit"));
        check("1101051949123102X", "11010519491231002X", Some("one-edit"));
        check("11010519491213002X", "11010519491231002X", Some("one-edit"));
        check("11010519591213002X", "11010519491231002X", Some("two-edits"));
        check("220171197001010053", "11010519491231002X", Some("conflict"));
        check("110105491231003", "11010519491231002X", Some("sibling"));
        check("110106491231002", "11010519491231002X", Some("one-edit"));
        check("110105********002X", "11010519491231002X", Some("one-edit"));
        check("110105********003X", "11010519491231002X", Some("differs"));
        check("110105********1053", "11010519491231002X", Some("conflict"));
        check("1101**********0046", "11010519491231002X", Some("conflict"));
        check("1101**********003X", "11010519491231002X", Some("differs"));
        check("220171197001010000", "220171197001018011", Some("two-edits"));
        check("220171195006013000", "220171195006013027", Some("two-edits"));
        check("220171195006013000", "220171195006015022", Some("conflict"));
        check("220171194709120000", "220171195006015022", Some("differs"));
        check("220171195006014000", "220171195006015022", Some("differs"));
        check("220171198203151104", "220171198203151115", Some("two-edits"));
        check("220171198203151100", "220171198203151115", Some("two-edits"));
        check("2.201711982031511E17", "220171198203151115", Some("two-edits"));
        check("220171198203151", "220171198203151115", Some("two-edits"));
        check("222405200707206", "222405200707206***", Some("two-edits"));
        check("22017119820315111", "22017119820315113", Some("two-edits"));
        check("220171700315000", "220171700315000", Some("two-edits"));
        check("220105**3456", "330105123456", Some("differs"));
        check("**************002X", "11010519491231002X", None);
        check("M12345678", "m 1234-5678", Some("equal"));
        check("M12345678", "M12345679", Some("conflict"));
        check("M12345678", "EA1234567", Some("conflict"));
        check("M12345678", "Q220123456", None);
        check("M12345678", "11010519491231002X", None);
    }
}
