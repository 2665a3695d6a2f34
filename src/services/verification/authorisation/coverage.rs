//! Checks whether an authorisation covers a request: validity period, scope, division and signatures.

use time::Date;

use super::{Authorisation, Member, StoredAuthorisation};
use crate::{EXPIRED, INCOMPLETE, NO_AUTHORISATION, OTHER_DIVISION, OUT_OF_SCOPE, REVOKED, Subject, providers::is_same_kind};
use errors::Code;
use model::{
    china::{
        codes::CodeLists,
        date::cn_date,
        division::stem,
        placeholder_name::{Unnamed, nameless},
        resident_id::ResidentId,
        text::{compact_upper, comparison_form},
    },
    clock,
};

/// The age from which a person must sign in person.
const ADULT: i32 = 18;
/// Entries that mean "no guardian", in addition to a plain "no" and the general placeholders for a missing name.
const NO_GUARDIAN: &str = "无监护人 没有监护人 不适用 无需 不需 不需要 未签 未签字 成年 已成年 成年人 本人";

/// The reason why an authorisation does not allow a query: an error code and a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal(pub Code, pub &'static str);

const NOT_COVERED: Refusal = Refusal(INCOMPLETE, "a person in the request is not covered by the authorisation");

/// The persons, data kinds, division and date that a request needs an authorisation for.
pub struct RequestedScope<'a> {
    pub division: &'a str,
    pub kinds: &'a [String],
    pub subjects: &'a [Subject],
    pub today: Date,
}

/// Checks that a household's authorisation allows a new asset verification request: validity period, data kinds, division,
/// members and signatures. A member who has turned 18 since signing needs a new authorisation. Returns the first condition that
/// fails.
pub fn check_new_request(stored: Option<&StoredAuthorisation>, wanted: &RequestedScope<'_>) -> Result<(), Refusal> {
    // Authorisation numbers can be guessed. A caller that names no member must not learn the household's village, scope or
    // revocation.
    if stored.is_some_and(|stored| !wanted.subjects.iter().any(|subject| covers(&stored.authorisation, subject))) {
        return Err(NOT_COVERED);
    }
    check_still_valid(stored, wanted)?;
    if stored.is_some_and(|stored| has_come_of_age(&stored.authorisation, wanted)) {
        return Err(Refusal(INCOMPLETE, "a person has turned 18 since the signature and must sign a new authorisation"));
    }
    Ok(())
}

/// Checks that a household's authorisation exists, is unrevoked, valid today and signed, and covers the data kinds, division
/// and persons in `wanted`.
///
/// It does not reject a member who has turned 18 since a guardian signed. A request in progress asks about a date when that
/// member was still a child.
pub(crate) fn check_still_valid(stored: Option<&StoredAuthorisation>, wanted: &RequestedScope<'_>) -> Result<(), Refusal> {
    let Some(stored) = stored else {
        return Err(Refusal(NO_AUTHORISATION, "no authorisation with this number is stored"));
    };
    let authorisation = &stored.authorisation;
    if stored.revoked {
        return Err(Refusal(REVOKED, "the household has revoked the authorisation"));
    }
    let (signed, end) = (clock::parse_day(&authorisation.signed_at), clock::parse_day(&authorisation.valid_to));
    if signed.is_none_or(|signed| wanted.today < signed) || end.is_none_or(|end| end < wanted.today) {
        return Err(Refusal(EXPIRED, "the authorisation is not valid on this day"));
    }
    if wanted.kinds.is_empty() || !wanted.kinds.iter().all(|kind| is_within(&authorisation.scope, kind)) {
        return Err(Refusal(OUT_OF_SCOPE, "a query kind is outside the signed scope"));
    }
    if !authorisation.division.starts_with(stem(wanted.division)) {
        return Err(Refusal(OTHER_DIVISION, "the household does not belong to the operator's division"));
    }
    let is_signed_for = |member: &Member| is_signed(member, wanted.today) && !has_minor_guardian(member, authorisation);
    if !authorisation.members.iter().all(is_signed_for) {
        return Err(Refusal(INCOMPLETE, "an adult member or a guardian has not signed"));
    }
    if wanted.subjects.is_empty() || !wanted.subjects.iter().all(|subject| covers(authorisation, subject)) {
        return Err(NOT_COVERED);
    }
    Ok(())
}

fn covers(authorisation: &Authorisation, subject: &Subject) -> bool {
    authorisation.members.iter().any(|member| subject.is(&member.name, &member.id_type, &member.id_number))
}

/// Returns whether the data kind `kind`, such as deposits, is in the `scope` that the household signed. Kinds may be given as
/// codes or as names.
fn is_within(scope: &[String], kind: &str) -> bool {
    let found = CodeLists::embedded().get("query_kind").and_then(|list| list.find(kind));
    found.is_some_and(|found| scope.iter().any(|signed| is_same_kind(signed, &found.code)))
}

/// Returns whether a queried member has turned 18 since a guardian signed for them. Members who were adults then signed in
/// person.
fn has_come_of_age(authorisation: &Authorisation, wanted: &RequestedScope<'_>) -> bool {
    let Some(signed) = clock::parse_day(&authorisation.signed_at) else { return false };
    let mut grown = authorisation.members.iter().filter(|member| is_child(member, signed) && !is_child(member, wanted.today));
    grown.any(|member| wanted.subjects.iter().any(|subject| subject.is(&member.name, &member.id_type, &member.id_number)))
}

/// Returns whether the member signed in person as an adult, or a guardian signed for them.
fn is_signed(member: &Member, today: Date) -> bool {
    let guardian = member
        .guardian
        .as_deref()
        .is_some_and(|name| is_guardian(name) && comparison_form(name) != comparison_form(&member.name));
    // An adult without legal capacity also has a guardian.
    guardian || has_signed_itself(member, today)
}

fn has_signed_itself(member: &Member, on: Date) -> bool {
    member.signed && !is_child(member, on)
}

/// Returns whether a member's only signature is from a guardian who was a child of the same household at signing.
fn has_minor_guardian(member: &Member, authorisation: &Authorisation) -> bool {
    let (Some(guardian), Some(day)) =
        (member.guardian.as_deref().map(comparison_form), clock::parse_day(&authorisation.signed_at))
    else {
        return false;
    };
    let named: Vec<&Member> = authorisation.members.iter().filter(|one| comparison_form(&one.name) == guardian).collect();
    !has_signed_itself(member, day) && !named.is_empty() && named.iter().all(|one| is_child(one, day))
}

/// Returns whether the text in an authorisation's guardian field refers to a person. Forms use `无` or a dash for "none". `母亲`
/// (mother) and `同上` (as above) are not names but do refer to a person.
fn is_guardian(written: &str) -> bool {
    let trimmed = written.trim_matches(|character: char| !character.is_alphanumeric());
    let plain = compact_upper(trimmed, trimmed.len());
    let is_zeros = plain.chars().all(|character| matches!(character, '0' | '.'));
    let is_no = is_zeros || model::china::text::yes_or_no(trimmed) == Some(false) || NO_GUARDIAN.split(' ').any(|no| no == plain);
    trimmed == "同上" || !(is_no || nameless(trimmed) == Some(Unnamed::Unknown))
}

/// Returns whether the member is under 18 on the date. A member of unknown age counts as an adult.
fn is_child(member: &Member, on: Date) -> bool {
    birth(member).is_some_and(|birth| age(birth, on) < ADULT)
}

/// Returns the member's date of birth from the resident ID number or the stated date, or `None` if neither gives it. The stated
/// date is parsed leniently, because it is stored as submitted and an unparsed date would make a child count as an adult.
fn birth(member: &Member) -> Option<Date> {
    let of_number = ResidentId::parse(&member.id_number).ok().map(|number| number.birth_date());
    let stated = member.birth_date.as_deref().and_then(|day| cn_date(day).ok());
    // On other document types, the number may be a parent's.
    if member.id_type == "01" { of_number.or(stated) } else { stated.or(of_number) }
}

fn age(birth: Date, today: Date) -> i32 {
    let had_birthday = (today.month() as u8, today.day()) >= (birth.month() as u8, birth.day());
    today.year() - birth.year() - i32::from(!had_birthday)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use time::macros::date;

    use super::*;

    /// Banks must not be queried about an adult who has not signed, or about a child without a guardian.
    #[test]
    fn requires_a_real_guardian_and_reads_age_from_a_household_register() {
        let signs = |id_type: &str, signed: bool, guardian: &str, today: Date| {
            let member = json!({ "name": "王小明", "id_type": id_type, "id_number": "220171200909090027", "signed": signed,
                "guardian": guardian });
            is_signed(&serde_json::from_value(member).unwrap(), today)
        };
        let (child, adult) = (date!(2017 - 07 - 03), date!(2028 - 07 - 03));
        for (guardian, expected) in [("未签字", false), ("已成年", false), ("王 小明", false), ("王建国", true)] {
            assert_eq!(signs("01", false, guardian, adult), expected, "{guardian}");
        }
        assert_eq!([signs("02", true, "", child), signs("02", true, "", adult)], [false, true]);
    }

    /// A father's consent is invalid if his seven-year-old son signed it.
    #[test]
    fn a_child_of_the_household_cannot_be_a_guardian() {
        let is_valid = |signed: bool, guardian: &str, signed_at: &str| {
            let father = json!({ "name": "王建国", "id_type": "01", "id_number": "220171197001010053" });
            let mut members = json!([father, { "name": "王小明", "id_number": "220171200909090027", "guardian": "李秀英" }]);
            (members[0]["signed"], members[0]["guardian"]) = (signed.into(), guardian.into());
            let document = json!({ "no": "SQ1", "division": "220102003001", "signed_at": signed_at, "valid_to": "2036-06-27",
                "scope": ["DEPOSIT"], "image_sha256": "", "members": members });
            let stored = StoredAuthorisation { authorisation: serde_json::from_value(document).unwrap(), revoked: false };
            let (kinds, subjects) = (["DEPOSIT".to_owned()], [serde_json::from_value(father).unwrap()]);
            let wanted =
                RequestedScope { division: "220102000000", kinds: &kinds, subjects: &subjects, today: date!(2028 - 07 - 03) };
            check_still_valid(Some(&stored), &wanted).is_ok()
        };
        assert!(!is_valid(false, "王小明", "2017-07-03"), "the son has grown up since, but has not signed again");
        assert!(
            is_valid(false, "王小明", "2028-07-03")
                && is_valid(true, "王小明", "2017-07-03")
                && is_valid(false, "李秀英", "2017-07-03")
        );
    }
}
