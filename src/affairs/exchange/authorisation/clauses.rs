//! Whether an authorisation allows what is to be asked: its time, its scope, its division, and who has signed.

use time::Date;

use super::{Authorisation, Member, Stored};
use crate::exchange::{EXPIRED, INCOMPLETE, NO_AUTHORISATION, OTHER_DIVISION, OUT_OF_SCOPE, REVOKED, Subject, roll::means};
use base::{
    clock,
    domain::{
        codes::CodeLists,
        date::cn_date,
        division::stem,
        resident_id::ResidentId,
        text::{compact_upper, compared},
        unnamed::{Unnamed, nameless},
    },
    error::Code,
};

/// From this age on a person signs for itself.
const ADULT: i32 = 18;
/// What says that there is no guardian, beside a plain no and the words that stand for no name anywhere.
const NO_GUARDIAN: &str = "无监护人 没有监护人 不适用 无需 不需 不需要 未签 未签字 成年 已成年 成年人 本人";

/// Why a query may not be asked: one code, and the text for people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal(pub Code, pub &'static str);

const NOT_COVERED: Refusal = Refusal(INCOMPLETE, "a person of the request is not covered by the authorisation");

/// What is to be asked under an authorisation.
pub struct Wanted<'a> {
    pub division: &'a str,
    pub kinds: &'a [String],
    pub subjects: &'a [Subject],
    pub today: Date,
}

/// Whether the authorisation allows something new to be asked. Every clause is checked; the first that does not hold is told.
pub fn judge(stored: Option<&Stored>, wanted: &Wanted<'_>) -> Result<(), Refusal> {
    // Numbers can be guessed. Who names no member must not learn the household's village, what it has signed, or that it has revoked.
    if stored.is_some_and(|stored| !wanted.subjects.iter().any(|subject| covers(&stored.authorisation, subject))) {
        return Err(NOT_COVERED);
    }
    stands(stored, wanted)?;
    if stored.is_some_and(|stored| is_outgrown(&stored.authorisation, wanted)) {
        return Err(Refusal(INCOMPLETE, "a person has turned 18 since the signature and must sign a new authorisation"));
    }
    Ok(())
}

/// Whether it still allows what was asked. A birthday ends nothing under way: that is about a day on which the child was one.
pub(in crate::exchange) fn stands(stored: Option<&Stored>, wanted: &Wanted<'_>) -> Result<(), Refusal> {
    let Some(stored) = stored else {
        return Err(Refusal(NO_AUTHORISATION, "no authorisation of this number is stored"));
    };
    let authorisation = &stored.authorisation;
    if stored.revoked {
        return Err(Refusal(REVOKED, "the household has revoked the authorisation"));
    }
    let (signed, end) = (clock::parse_day(&authorisation.signed_at), clock::parse_day(&authorisation.valid_to));
    if signed.is_none_or(|signed| wanted.today < signed) || end.is_none_or(|end| end < wanted.today) {
        return Err(Refusal(EXPIRED, "the authorisation does not hold on this day"));
    }
    if wanted.kinds.is_empty() || !wanted.kinds.iter().all(|kind| is_within(&authorisation.scope, kind)) {
        return Err(Refusal(OUT_OF_SCOPE, "a kind of query was not signed for"));
    }
    if !authorisation.division.starts_with(stem(wanted.division)) {
        return Err(Refusal(OTHER_DIVISION, "the household does not belong to the operator's division"));
    }
    let is_signed_for = |member: &Member| is_signed(member, wanted.today) && !leans_on_a_child(member, authorisation);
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

/// A kind may be written by its code or by its name, on either side.
fn is_within(scope: &[String], kind: &str) -> bool {
    let found = CodeLists::embedded().get("query_kind").and_then(|list| list.find(kind));
    found.is_some_and(|found| scope.iter().any(|signed| means(signed, &found.code)))
}

/// Whether somebody is asked about who was signed for as a child and is none any more. The others have signed for themselves.
fn is_outgrown(authorisation: &Authorisation, wanted: &Wanted<'_>) -> bool {
    let Some(signed) = clock::parse_day(&authorisation.signed_at) else { return false };
    let mut grown = authorisation.members.iter().filter(|member| is_child(member, signed) && !is_child(member, wanted.today));
    grown.any(|member| wanted.subjects.iter().any(|subject| subject.is(&member.name, &member.id_type, &member.id_number)))
}

/// An adult has signed itself; for anybody else a guardian has.
fn is_signed(member: &Member, today: Date) -> bool {
    let guardian = member.guardian.as_deref().is_some_and(|name| is_guardian(name) && compared(name) != compared(&member.name));
    // An adult who cannot act has a guardian.
    guardian || has_signed_itself(member, today)
}

fn has_signed_itself(member: &Member, on: Date) -> bool {
    member.signed && !is_child(member, on)
}

/// Whether all who have signed for a member were children of the household then.
fn leans_on_a_child(member: &Member, authorisation: &Authorisation) -> bool {
    let (Some(guardian), Some(day)) = (member.guardian.as_deref().map(compared), clock::parse_day(&authorisation.signed_at))
    else {
        return false;
    };
    let named: Vec<&Member> = authorisation.members.iter().filter(|one| compared(&one.name) == guardian).collect();
    !has_signed_itself(member, day) && !named.is_empty() && named.iter().all(|one| is_child(one, day))
}

/// Forms have `无` or a stroke in this column for whoever has no guardian. `母亲` and `同上` mean somebody, though they are no names.
fn is_guardian(written: &str) -> bool {
    let word = written.trim_matches(|sign: char| !sign.is_alphanumeric());
    let plain = compact_upper(word, word.len());
    let is_zeros = plain.chars().all(|sign| matches!(sign, '0' | '.'));
    let is_no = is_zeros || crate::yes_or_no(word) == Some(false) || NO_GUARDIAN.split(' ').any(|no| no == plain);
    word == "同上" || !(is_no || nameless(word) == Some(Unnamed::Unknown))
}

/// Of unknown age counts as adult.
fn is_child(member: &Member, on: Date) -> bool {
    birth(member).is_some_and(|birth| age(birth, on) < ADULT)
}

/// The day is stored as it was handed in, in any form: one that is not read would make an adult of a child.
fn birth(member: &Member) -> Option<Date> {
    let of_number = ResidentId::parse(&member.id_number).ok().map(|number| number.birth_date());
    let stated = member.birth_date.as_deref().and_then(|day| cn_date(day).ok());
    // On another kind of paper the number may be that of a parent.
    if member.id_type == "01" { of_number.or(stated) } else { stated.or(of_number) }
}

fn age(birth: Date, today: Date) -> i32 {
    let had = (today.month() as u8, today.day()) >= (birth.month() as u8, birth.day());
    today.year() - birth.year() - i32::from(!had)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use time::macros::date;

    use super::*;

    /// Banks were asked about an adult who had not signed, and about a child without a guardian.
    #[test]
    fn a_remark_or_the_own_name_is_no_guardian_and_a_household_register_tells_the_age() {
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

    /// Banks were asked about a father for whom his son of seven had signed.
    #[test]
    fn a_child_of_the_household_is_nobodys_guardian() {
        let holds = |signed: bool, guardian: &str, signed_at: &str| {
            let father = json!({ "name": "王建国", "id_type": "01", "id_number": "220171197001010053" });
            let mut members = json!([father, { "name": "王小明", "id_number": "220171200909090027", "guardian": "李秀英" }]);
            (members[0]["signed"], members[0]["guardian"]) = (signed.into(), guardian.into());
            let paper = json!({ "no": "SQ1", "division": "220102003001", "signed_at": signed_at, "valid_to": "2036-06-27",
                "scope": ["DEPOSIT"], "image_sha256": "", "members": members });
            let stored = Stored { authorisation: serde_json::from_value(paper).unwrap(), revoked: false };
            let (kinds, subjects) = (["DEPOSIT".to_owned()], [serde_json::from_value(father).unwrap()]);
            let wanted = Wanted { division: "220102000000", kinds: &kinds, subjects: &subjects, today: date!(2028 - 07 - 03) };
            stands(Some(&stored), &wanted).is_ok()
        };
        assert!(!holds(false, "王小明", "2017-07-03"), "he has grown up since, and has not signed again");
        assert!(
            holds(false, "王小明", "2028-07-03") && holds(true, "王小明", "2017-07-03") && holds(false, "李秀英", "2017-07-03")
        );
    }
}
