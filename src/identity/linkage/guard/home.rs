//! What home and telephone say of a link: one household, somebody who has moved, or a namesake elsewhere.

use super::{DOOR, ELSEWHERE, HOMOPHONE, LETTERS, PLACE, WILD};
use crate::linkage::{
    compare::Level,
    profile::HasFields,
    rules::FieldScope,
    score::{Score, Scorer},
    value::{Kind, Value},
};

impl Scorer {
    /// Whether name and birthday are the same, and the other home lies in the county where the number was given out: people move, and
    /// registers keep where they come from. A namesake lives anywhere.
    pub(super) fn has_moved(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let is = |kind: Kind, level: Option<Level>| self.level(score, kind) == level;
        is(Kind::Name, Some(0))
            && is(Kind::Date, Some(0))
            && is(Kind::Number, None)
            && !is(Kind::Category, Some(1))
            && is(Kind::Address, Some(ELSEWHERE))
            && (self.comes_from(one, other) || self.comes_from(other, one))
    }

    fn comes_from(&self, holder: &impl HasFields, dweller: &impl HasFields) -> bool {
        let (Some(number), Some(home)) = (self.number, self.rules.of_kind(Kind::Address)) else { return false };
        let mut pairs = holder.each(number).flat_map(|number| dweller.each(home).map(move |home| (number, home)));
        pairs.any(|pair| matches!(pair, (Value::Number(number), Value::Address(home)) if home.is_origin_of(number)))
    }

    /// Whether neither birthday nor number tells, and all that the two have of a home in common is a care home or a collective household.
    /// Strangers of one name live there, and give the telephone of the house. So it is with a whole street, but there a telephone is a family's.
    pub(in super::super) fn are_only_housed_together(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(home) = self.rules.of_kind(Kind::Address) else { return false };
        let is_of_many = |value: &Value| is_collective(value) || (is_wide(value) && !self.is_within(score, Kind::Phone, 0));
        let is_own_home = |left: &Value, right: &Value| {
            !is_of_many(left)
                && !is_of_many(right)
                && self.compare(Kind::Address, left, right).is_some_and(|level| level <= PLACE)
        };
        self.level(score, Kind::Date).is_none()
            && !self.has_number_for_it(score)
            && self.is_within(score, Kind::Address, PLACE)
            && one.each(home).chain(other.each(home)).any(is_of_many)
            && !one.each(home).any(|left| other.each(home).any(|right| is_own_home(left, right)))
    }

    /// Whether the birthdays differ, and one of the two lives in an institution: its children have one surname, one telephone, and
    /// estimated birthdays that are a digit apart.
    pub(super) fn is_another_resident(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(home) = self.rules.of_kind(Kind::Address) else { return false };
        self.level(score, Kind::Date).is_some()
            && !self.agree_in_birthday(score)
            && one.each(home).chain(other.each(home)).any(is_collective)
    }

    /// Whether the household speaks for it; if not, whether name and birthday stand alone.
    pub(super) fn weigh_home(&self, score: &mut Score) {
        let least = self.rules.decide.against;
        let mut against = 0.0;
        for (field, bits) in
            self.rules.fields.iter().zip(score.by_field).filter(|(field, _)| field.speaks_of != FieldScope::Person)
        {
            // To live in one district is nothing in common.
            score.at_home |= field.speaks_of == FieldScope::Household && bits >= least;
            against += bits_against(field.kind, bits, least);
        }
        // Who lives together does not bear one name, however frequent it is; nor do two sisters answer to one sound.
        let is = |kind: Kind, worst: Level| self.is_within(score, kind, worst);
        let is_called_so = is(Kind::Name, 0) || (is(Kind::Name, HOMOPHONE) && is(Kind::Category, 0));
        if is_called_so && (is(Kind::Address, DOOR) || is(Kind::Address, PLACE) && is(Kind::Phone, 0)) {
            score.person = score.person.max(self.rules.decide.person);
        }
        let is_whole = self.level(score, Kind::Name).is_some_and(|level| level <= LETTERS && level != WILD);
        let has_name = self.rules.of_kind(Kind::Name).is_some();
        score.alone = !score.at_home && !self.has_number_for_it(score) && (against >= least || (has_name && !is_whole));
    }
}

fn is_collective(value: &Value) -> bool {
    matches!(value, Value::Address(it) if it.inside.is_collective())
}

fn is_wide(value: &Value) -> bool {
    matches!(value, Value::Address(it) if it.inside.is_wide())
}

/// What a field of the household says against a link, of the `least` that makes a namesake. Rules may give any number for that.
fn bits_against(kind: Kind, bits: f32, least: f32) -> f32 {
    // People have several telephones: another one does not make a namesake by itself.
    let most = if kind == Kind::Phone { least * 0.9 } else { f32::MAX };
    (-bits).min(most).max(0.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linkage::{
        Record,
        guard::DISTRICT,
        profile::Profile,
        tests::{HOME, check},
    };

    /// The home that lacked its county fitted any, and a year any day in it: either made namesakes one.
    #[test]
    fn what_says_less_hides_no_difference() {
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

    /// Her village without the house fitted every house in it.
    #[test]
    fn a_village_hides_no_other_house() {
        let judge = check(&[], &[]).engine.judge;
        let living = |homes: &[&str]| {
            let mut profile = Profile::default();
            for home in homes {
                let address = Some(format!("榆树市大岭镇双井村{home}"));
                profile.absorb(&Record::of(&judge.rules, &[None, None, None, None, address, None]));
            }
            profile
        };
        let level = |homes: &[&str]| judge.level(&judge.score(&living(homes), &living(&["5组40号"]), true), Kind::Address);
        assert_eq!([level(&[""]), level(&["", "3组12号"]), level(&["", "5组40号"])], [PLACE, DISTRICT, 0].map(Some));
    }

    /// She went for a slip in her sister's name.
    #[test]
    fn a_sisters_number_in_a_care_home_is_no_slip() {
        let (hers, sisters) = ("220171198506200244", "220171198203150243");
        for home in ["长春市朝阳区前进大街2699号集体户", "长春市社会福利院"] {
            let of = |name, number, born| [name, number, born, "女", home, "14005802577"];
            let (sister, she) = (of("汪秀英", sisters, "1982-03-15"), of("汪秀兰", hers, "1985-06-20"));
            check(&[sister, sister, she, she, of("汪秀兰", sisters, "")], &["0", "0", "2", "2", "4"]);
        }
    }

    /// A name and the address of an institution made two residents one.
    #[test]
    fn a_name_at_a_collective_address_is_a_question() {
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
            // She has a home of her own too.
            check(&[of(number, born, home, ""), of(number, born, HOME, ""), of("", "", HOME, "")], &["0"; 3]);
        }
        check(&[of("", "", "南关区民康路18号幸福养老院3楼301室", ""); 2], &["0", "0"]);
        check(&[of("", "", "榆树市大岭镇第一社会福利院3栋301", ""); 2], &["0", "0"]);
        check(&[of("", "", "榆树市医院路18号", ""); 2], &["0", "0"]);
    }

    /// A name and a street made two who lived in it one.
    #[test]
    fn a_street_without_a_house_needs_more_than_a_name() {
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

    /// A model that was fitted to a file gave them bits enough for a question.
    #[test]
    fn nobody_is_asked_about_residents_of_another_name_and_birthday() {
        let is_idle = |home, born| {
            let of = |name, born| [name, "", born, "男", home, "14005802577"];
            let clusters = check(&[of("党殿", "2018-06-02"), of("党想", born)], &["0", "1"]);
            let [one, other] = [0, 1].map(|place| &*clusters.engine.person(clusters.persons[place]).profile);
            clusters.engine.judge.score(one, other, true).idle
        };
        let institution = "长春市社会福利院";
        assert!(is_idle(institution, "2015-06-02"));
        assert!(!is_idle(institution, "2018-06-02") && !is_idle(HOME, "2015-06-02"));
    }

    /// A negative `against` of the rules ended the program at the first comparison.
    #[test]
    fn a_telephone_says_less_than_makes_a_namesake_whatever_the_rules_ask() {
        for (kind, bits, least, expected) in [
            (Kind::Address, -20.0, 10.0, 20.0),
            (Kind::Phone, -20.0, 10.0, 9.0),
            (Kind::Phone, 5.0, 10.0, 0.0),
            (Kind::Phone, -20.0, -3.0, 0.0),
            (Kind::Phone, -20.0, f32::NAN, 20.0),
        ] {
            assert!((bits_against(kind, bits, least) - expected).abs() < 0.001, "{bits} of {least}");
        }
    }
}
