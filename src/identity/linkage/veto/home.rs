//! Uses address and phone to distinguish a shared household, a person who has moved, and a namesake elsewhere.

use super::{ELSEWHERE, HOMOPHONE, LETTERS, SAME_HOUSE, SAME_STREET, WILD};
use crate::linkage::{
    compare::Level,
    profile::HasFields,
    rules::FieldScope,
    score::{Score, Scorer},
    value::{Kind, Value},
};

impl Scorer {
    /// Returns whether two records look like one person who moved: name and birth date are equal, and one's address is in the
    /// county that issued the other's ID number. Registers keep a person's origin, but a namesake could live anywhere.
    pub(super) fn has_moved(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let is = |kind: Kind, level: Option<Level>| self.level(score, kind) == level;
        is(Kind::Name, Some(0))
            && is(Kind::Date, Some(0))
            && is(Kind::Number, None)
            && !is(Kind::Category, Some(1))
            && is(Kind::Address, Some(ELSEWHERE))
            && (self.comes_from(one, other) || self.comes_from(other, one))
    }

    fn comes_from(&self, holder: &impl HasFields, resident: &impl HasFields) -> bool {
        let (Some(number), Some(home)) = (self.number, self.rules.of_kind(Kind::Address)) else { return false };
        let mut pairs = holder.each(number).flat_map(|number| resident.each(home).map(move |home| (number, home)));
        pairs.any(|pair| matches!(pair, (Value::Number(number), Value::Address(home)) if home.is_origin_of(number)))
    }

    /// Returns whether two records or persons share only the address of a care home or collective household, with no birth date
    /// or ID number to support a match.
    ///
    /// Unrelated namesakes live there and give the institution's phone. A whole street is treated the same way, except that a
    /// shared phone there belongs to one family.
    pub(in super::super) fn share_only_a_collective_address(
        &self,
        score: &Score,
        one: &impl HasFields,
        other: &impl HasFields,
    ) -> bool {
        let Some(home) = self.rules.of_kind(Kind::Address) else { return false };
        let is_shared = |value: &Value| is_collective(value) || (is_wide(value) && !self.is_within(score, Kind::Phone, 0));
        let is_private_home = |left: &Value, right: &Value| {
            !is_shared(left)
                && !is_shared(right)
                && self.compare(Kind::Address, left, right).is_some_and(|level| level <= SAME_STREET)
        };
        self.level(score, Kind::Date).is_none()
            && !self.number_supports_link(score)
            && self.is_within(score, Kind::Address, SAME_STREET)
            && one.each(home).chain(other.each(home)).any(is_shared)
            && !one.each(home).any(|left| other.each(home).any(|right| is_private_home(left, right)))
    }

    /// Returns whether two records or persons have different birth dates, and either has the address of an institution such as
    /// an orphanage. They may then be two residents. Children there share a surname and a phone, and their estimated birth
    /// dates may be one digit apart.
    pub(super) fn is_another_resident(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(home) = self.rules.of_kind(Kind::Address) else { return false };
        self.level(score, Kind::Date).is_some()
            && !self.agree_in_birthday(score)
            && one.each(home).chain(other.each(home)).any(is_collective)
    }

    /// Updates `score` with the evidence of address and phone. Sets `same_home` if either supports the match. Sets
    /// `weak_evidence` if neither they nor an ID number do, and the name is inexact or other fields disagree.
    ///
    /// An equal name in the same home also raises `score.person` to the rules' threshold, because household members do not
    /// share a name.
    pub(super) fn weigh_home(&self, score: &mut Score) {
        let threshold = self.rules.decide.against;
        let mut against = 0.0;
        for (field, bits) in self.rules.fields.iter().zip(score.by_field).filter(|(field, _)| field.scope != FieldScope::Person) {
            // Living in the same district does not count.
            score.same_home |= field.scope == FieldScope::Household && bits >= threshold;
            against += bits_against(field.kind, bits, threshold);
        }
        // Members of a household do not share a name, however common it is. Sisters do not have names that sound the same
        // either.
        let is = |kind: Kind, worst: Level| self.is_within(score, kind, worst);
        let has_same_name = is(Kind::Name, 0) || (is(Kind::Name, HOMOPHONE) && is(Kind::Category, 0));
        if has_same_name && (is(Kind::Address, SAME_HOUSE) || is(Kind::Address, SAME_STREET) && is(Kind::Phone, 0)) {
            score.person = score.person.max(self.rules.decide.person);
        }
        let is_whole = self.level(score, Kind::Name).is_some_and(|level| level <= LETTERS && level != WILD);
        let has_name = self.rules.of_kind(Kind::Name).is_some();
        score.weak_evidence =
            !score.same_home && !self.number_supports_link(score) && (against >= threshold || (has_name && !is_whole));
    }
}

fn is_collective(value: &Value) -> bool {
    matches!(value, Value::Address(it) if it.inside.is_collective())
}

fn is_wide(value: &Value) -> bool {
    matches!(value, Value::Address(it) if it.inside.is_wide())
}

/// Returns how many bits a field with match weight `bits` counts against a match, or 0 if it supports the match. A phone is
/// capped just below `threshold`, the configurable weight that indicates a namesake.
fn bits_against(kind: Kind, bits: f32, threshold: f32) -> f32 {
    // People have several phones, so a different phone alone never reaches the threshold.
    let cap = if kind == Kind::Phone { threshold * 0.9 } else { f32::MAX };
    (-bits).min(cap).max(0.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linkage::{
        Record,
        profile::Profile,
        tests::{HOME, check},
        veto::DISTRICT,
    };

    /// An address without a county matches any county, and a year matches any day in it. Neither may link namesakes.
    #[test]
    fn less_precise_value_does_not_hide_a_difference() {
        let of = |number, born, home| ["赵浩轩", number, born, "男", home, ""];
        let (number, born) = ("220171199904240019", "1999-04-24");
        let he = of(number, born, "延吉市锦绣嘉园15栋3单元201室");
        let without_county = of(number, born, "锦绣嘉园15栋3单元201室");
        let namesake = of("", born, "东辽县万科名苑17栋4单元1102室");
        assert!(!check(&[he, without_county, namesake], &["0", "0", "2"]).engine.questions.is_empty());
        check(&[he, without_county, of("", born, "延吉市万科名苑17栋4单元1102室")], &["0"; 3]);
        for year in ["1999", "1999-01-01", "1999-07-01"] {
            check(&[he, of(number, year, ""), of("", "1999-11-03", "延吉市")], &["0", "0", "2"]);
        }
    }

    #[test]
    fn village_only_address_does_not_hide_a_different_house() {
        let scorer = check(&[], &[]).engine.scorer;
        let living = |homes: &[&str]| {
            let mut profile = Profile::default();
            for home in homes {
                let address = Some(format!("榆树市大岭镇双井村{home}"));
                profile.absorb(&Record::of(&scorer.rules, &[None, None, None, None, address, None]));
            }
            profile
        };
        let level = |homes: &[&str]| scorer.level(&scorer.score(&living(homes), &living(&["5组40号"]), true), Kind::Address);
        assert_eq!([level(&[""]), level(&["", "3组12号"]), level(&["", "5组40号"])], [SAME_STREET, DISTRICT, 0].map(Some));
    }

    #[test]
    fn sisters_number_in_a_care_home_is_not_a_name_typo() {
        let (hers, sisters) = ("220171198506200244", "220171198203150243");
        for home in ["长春市朝阳区前进大街2699号集体户", "长春市社会福利院"] {
            let of = |name, number, born| [name, number, born, "女", home, "14005802577"];
            let (sister, she) = (of("汪秀英", sisters, "1982-03-15"), of("汪秀兰", hers, "1985-06-20"));
            check(&[sister, sister, she, she, of("汪秀兰", sisters, "")], &["0", "0", "2", "2", "4"]);
        }
    }

    #[test]
    fn same_name_at_a_collective_address_goes_to_review() {
        let of = |number, born, home, phone| ["汪秀英", number, born, "女", home, phone];
        let (number, born, phone) = ("220171198203150243", "1982-03-15", "14005802577");
        for home in [
            "长春市朝阳区前进大街2699号集体户",
            "长春市社会福利院",
            "榆树市大岭镇敬老院",
            "榆树市双井村3组12号敬老院",
            "榆树市大岭镇第一社会福利院3栋",
            "榆树市健康路1号人民医院",
            "榆树市民康路88号正阳街道办事处",
            "榆树市大岭镇人民政府",
            "榆树市民康路12号康养中心",
            "朝阳区前进大街2699号吉林大学",
        ] {
            for pair in [[of("", "", home, phone); 2], [of(number, born, home, ""), of("", "", home, "")]] {
                assert!(!check(&pair, &["0", "1"]).engine.questions.is_empty(), "{home}");
            }
            check(&[of("", born, home, ""); 2], &["0", "0"]);
            check(&[of(number, "", home, ""); 2], &["0", "0"]);
            // She also has a private address.
            check(&[of(number, born, home, ""), of(number, born, HOME, ""), of("", "", HOME, "")], &["0"; 3]);
        }
        check(&[of("", "", "南关区民康路18号幸福养老院3楼301室", ""); 2], &["0", "0"]);
        check(&[of("", "", "榆树市大岭镇第一社会福利院3栋301", ""); 2], &["0", "0"]);
        check(&[of("", "", "榆树市医院路18号", ""); 2], &["0", "0"]);
    }

    #[test]
    fn street_without_house_number_needs_more_than_a_name() {
        let of = |born, home, phone| ["汪秀英", "", born, "女", home, phone];
        let house = "南关区人民大街12号";
        for (one, other) in
            [("南关区人民大街XX号", "南关区人民大街XX号"), ("南关区人民大街", house), ("前郭县红旗农场", "前郭县红旗农场")]
        {
            check(&[of("", one, ""), of("", other, "")], &["0", "1"]);
            check(&[of("1982-03-15", one, ""), of("1982-03-15", other, "")], &["0", "0"]);
            check(&[of("", one, "14005802577"), of("", other, "14005802577")], &["0", "0"]);
        }
    }

    /// A model fitted to a file can score such a pair high enough for review.
    #[test]
    fn residents_with_different_name_and_birth_date_skip_review() {
        let is_idle = |home, born| {
            let of = |name, born| [name, "", born, "男", home, "14005802577"];
            let clusters = check(&[of("党殿", "2018-06-02"), of("党想", born)], &["0", "1"]);
            let [one, other] = [0, 1].map(|index| &*clusters.engine.person(clusters.persons[index]).profile);
            clusters.engine.scorer.score(one, other, true).skip_review
        };
        let institution = "长春市社会福利院";
        assert!(is_idle(institution, "2015-06-02"));
        assert!(!is_idle(institution, "2018-06-02") && !is_idle(HOME, "2015-06-02"));
    }

    /// The rules may set `against` to a negative number or NaN, which must not panic.
    #[test]
    fn different_phone_stays_below_any_namesake_threshold() {
        for (kind, bits, threshold, expected) in [
            (Kind::Address, -20.0, 10.0, 20.0),
            (Kind::Phone, -20.0, 10.0, 9.0),
            (Kind::Phone, 5.0, 10.0, 0.0),
            (Kind::Phone, -20.0, -3.0, 0.0),
            (Kind::Phone, -20.0, f32::NAN, 20.0),
        ] {
            assert!((bits_against(kind, bits, threshold) - expected).abs() < 0.001, "{bits} of {threshold}");
        }
    }
}
