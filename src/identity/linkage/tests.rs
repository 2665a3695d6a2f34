//! Tests of the engine with the built-in rules and model.

use proptest::prelude::*;

use super::{
    Engine, MatchMethod, Model, Moved, RawRecord, Reason, Record, Rules, Weights,
    batch::{self, Clusters},
    profile::{HasFields, Profile},
    score::{strong, two_numbers},
    value::Kind,
};

fn raw(id: &str, fields: [&str; 6]) -> RawRecord {
    let text = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    RawRecord { id: id.to_owned(), system: "s".to_owned(), texts: fields.map(text).to_vec() }
}

fn cluster(raws: &[RawRecord]) -> Clusters {
    batch::cluster(&Rules::built_in().unwrap(), &Model::built_in().unwrap(), raws).unwrap()
}

/// Links `people` in both orders and asserts the cluster ID of each record.
#[track_caller]
pub(super) fn check(people: &[[&str; 6]], expected: &[&str]) -> Clusters {
    let raws: Vec<RawRecord> = people.iter().enumerate().map(|(index, fields)| raw(&index.to_string(), *fields)).collect();
    let clusters = cluster(&raws);
    assert_eq!(clusters.ids(&raws), expected);
    let backwards: Vec<RawRecord> = raws.iter().rev().cloned().collect();
    let ids: Vec<String> = cluster(&backwards).ids(&backwards).into_iter().rev().map(str::to_owned).collect();
    assert_eq!(ids, expected, "the reverse order must give the same result");
    clusters
}

/// Returns the cluster ID of each record, for cases where more than one result is correct.
pub(super) fn ids_of(people: &[[&str; 6]]) -> Vec<String> {
    let raws: Vec<RawRecord> = people.iter().enumerate().map(|(index, fields)| raw(&index.to_string(), *fields)).collect();
    cluster(&raws).ids(&raws).into_iter().map(str::to_owned).collect()
}

pub(super) const HOME: &str = "长春市双阳区鹿乡镇信家村3组250号";

/// The order of the two records without a number depends on their hashes, so several names are tried.
#[test]
fn number_without_a_home_does_not_merge_namesakes_in_two_counties() {
    for name in ["王建华", "邝士波", "李德福", "孙长海", "赵国强", "周永贵"] {
        let of = |number, home, phone| [name, number, "1978-07-11", "男", home, phone];
        let elsewhere = of("", "梨树县郭家店镇青堆子村2组9号", "14005802588");
        check(&[of("", HOME, "14005802577"), elsewhere, of("220322197807112319", "", "14005802588")], &["0", "1", "1"]);
    }
}

#[test]
fn typos_do_not_split_a_person() {
    check(
        &[
            ["张国强", "220171197001010053", "1970-01-01", "男", HOME, "14005802577"],
            ["張國強", "220171700101005", "", "", "", ""],
            ["张?强", "", "19700101", "1", HOME, ""],
            ["Zhang Guoqiang", "220171197001010052", "1970-01-01", "", "", ""],
            ["张国樯", "", "1969-11-24", "1", "吉林省双阳区鹿乡镇信家村3组250号", "+86 140-0580-2577"],
        ],
        &["0"; 5],
    );
}

#[test]
fn bare_surname_under_one_number_does_not_merge_father_and_son() {
    let number = "220171197001010053";
    for part in ["刘", "刘*", "刘先生"] {
        let raws =
            [("刘祎", "1970-01-01"), ("刘龙君", ""), (part, "")].map(|(name, born)| raw(name, [name, number, born, "", "", ""]));
        let ids = cluster(&raws).ids(&raws);
        assert_ne!(ids[0], ids[1], "{part}");
        // Linked incrementally, the father's short record joins the son. It must not confirm a name change then.
        let rules = Rules::built_in().unwrap();
        let mut engine = Engine::new(rules.clone(), Weights::new(&rules, &Model::built_in().unwrap()).unwrap());
        let persons = [("刘龙君", ""), (part, "1970-01-01"), ("刘祎", "1970-01-01")]
            .map(|(name, born)| engine.link(&Record::of(&rules, &raw("", [name, number, born, "男", HOME, ""]).texts)).person);
        assert_ne!(engine.root(persons[0]), engine.root(persons[2]), "{part}");
    }
}

#[test]
fn different_names_separate_persons_unless_the_number_is_equal() {
    let clusters = cluster(&[]);
    let scorer = &clusters.engine.scorer;
    let record = |name: &str, number: &str| Record::of(&scorer.rules, &raw("", [name, number, "", "", "", ""]).texts);
    let new = record("张国强", "11010519491231002X");
    assert!(scorer.have_other_names(&record("张国伟", ""), &new));
    // A 15-digit number is weaker evidence than its 18-digit form, but is the same number.
    assert!(!scorer.have_other_names(&record("张国伟", "110105491231002"), &new));
    assert!(!scorer.have_other_names(&record("张国强", ""), &new));
}

/// The veto applies whatever weights a trained model gives such names.
#[test]
fn swapped_name_parts_without_a_birth_date_are_vetoed() {
    let clusters = cluster(&[]);
    let scorer = &clusters.engine.scorer;
    let record = |name: &str, born: &str| Record::of(&scorer.rules, &raw("", [name, "", born, "男", HOME, "14005802577"]).texts);
    let father = record("库尔班·卡德尔", "1949-09-27");
    assert!(scorer.score(&record("卡德尔·库尔班", ""), &father, true).veto.is_some());
    assert!(scorer.score(&record("卡德尔·库尔班", "1949-09-27"), &father, true).veto.is_none());
}

#[test]
fn twins_are_not_merged() {
    let clusters = check(
        &[
            ["刘梓敏", "220171201001010108", "2010-01-01", "女", HOME, "14005802577"],
            ["刘欣敏", "220171201001010124", "2010-01-01", "女", HOME, "14005802577"],
            ["刘欣敏", "", "2010-01-01", "女", HOME, "14005802577"],
            ["刘梓敏", "", "2010-01-01", "女", HOME, "14005802577"],
        ],
        &["0", "1", "1", "0"],
    );
    assert_eq!(clusters.engine.counts.merges, 0);
}

#[test]
fn a_number_under_another_name_is_no_evidence() {
    let clusters = check(
        &[
            ["王建国", "220171197001010053", "1970-01-01", "男", HOME, ""],
            ["李秀英", "220171197001010053", "1971-05-06", "女", HOME, ""],
            ["赵小梅", "220171197001010053", "", "", HOME, ""],
        ],
        &["0", "1", "2"],
    );
    assert!(clusters.engine.questions.iter().any(|question| question.reason == Reason::NumberHeldByOtherName));
}

/// A wife listed under her husband's number must not be linked to him.
#[test]
fn title_implies_the_sex() {
    let of = |name| [name, "220171197001010053", "", "", "", ""];
    check(&[of("王建国"), of("王建国"), of("王女士")], &["0", "0", "2"]);
    check(&[of("王建国"), of("王先生")], &["0", "0"]);
}

#[test]
fn namesakes_go_to_review() {
    let clusters = check(
        &[
            ["王芳", "220171197001010053", "1970-01-01", "女", HOME, "14005802577"],
            ["王芳", "", "1970-01-01", "女", "白城市洮北区和平路123号", "14009299299"],
        ],
        &["0", "1"],
    );
    assert_eq!(clusters.engine.questions.first().map(|question| question.reason), Some(Reason::Uncertain));
}

#[test]
fn shared_household_alone_does_not_link() {
    check(
        &[
            ["王建国", "", "1970-01-01", "男", HOME, "14005802577"],
            ["李秀英", "", "1971-05-06", "女", HOME, "14005802577"],
            ["", "", "", "男", HOME, "14005802577"],
        ],
        &["0", "1", "2"],
    );
}

#[test]
fn persons_marked_as_different_are_not_merged() {
    let rules = Rules::built_in().unwrap();
    let mut engine = Engine::new(rules.clone(), Weights::new(&rules, &Model::built_in().unwrap()).unwrap());
    let record = |fields| Record::of(&rules, &raw("", fields).texts);
    let one = engine.link(&record(["张国强", "", "1970-01-01", "男", HOME, ""]));
    let other = engine.link(&record(["李秀英", "", "1971-05-06", "女", "", "14005802577"]));
    assert_eq!((one.method, other.method), (MatchMethod::New, MatchMethod::New));
    engine.mark_different(one.person, other.person);
    assert!(engine.are_marked_different(other.person, one.person));
    engine.merge_if_sure(one.person, other.person);
    assert_ne!(engine.root(one.person), engine.root(other.person));
}

#[test]
fn record_moves_to_the_namesake_that_it_fits_better() {
    let rules = Rules::built_in().unwrap();
    let mut engine = Engine::new(rules.clone(), Weights::new(&rules, &Model::built_in().unwrap()).unwrap());
    let record = |id, fields| Record { id, ..Record::of(&rules, &raw("", fields).texts) };
    let one = engine.link(&record(1, ["王芳", "220171197001010053", "1970-01-01", "女", HOME, "14005802577"]));
    let open = engine.link(&record(2, ["王芳", "", "1970-01-01", "女", "", "14009299299"]));
    assert_eq!(open.person, one.person, "no other person exists yet");
    let other =
        engine.link(&record(3, ["王芳", "220171197001010280", "1970-01-01", "女", "白城市洮北区和平路123号", "14009299299"]));
    assert_ne!(other.person, one.person);
    assert_eq!(engine.moves, [Moved { record: 2, from: one.person, to: other.person }]);
    assert_eq!((engine.person(one.person).records, engine.person(other.person).records), (1, 2));
    assert_eq!(engine.person(one.person).profile.each(5).count(), 1, "the phone moves with the record");
}

#[test]
fn wrong_name_in_the_first_record_is_outvoted() {
    let number = "220171197001010053";
    let rules = Rules::built_in().unwrap();
    let mut engine = Engine::new(rules.clone(), Weights::new(&rules, &Model::built_in().unwrap()).unwrap());
    let mut link =
        |name, number| engine.link(&Record::of(&rules, &raw("", [name, number, "1970-01-01", "男", HOME, ""]).texts)).person;
    let people = [link("张国强", ""), link("张国梅", number), link("张国强", number), link("张国强", number)];
    assert_eq!(people.map(|person| engine.root(person)), [people[0]; 4]);
}

#[test]
fn borrowed_number_returns_to_its_owner_in_any_order() {
    let rules = Rules::built_in().unwrap();
    let records = [
        ["王芳", "220171197001010280", "1970-01-01", "女", HOME, "14009299299"],
        ["王芳", "220171194503120033", "", "女", HOME, "14009299299"],
        ["王大山", "220171194503120033", "1945-03-12", "男", HOME, ""],
        ["王大山", "220171194503120033", "1945-03-12", "男", "", "14005802577"],
    ];
    for order in [[0, 1, 2, 3], [3, 2, 1, 0], [1, 2, 0, 3], [1, 0, 3, 2], [2, 1, 3, 0]] {
        let mut engine = Engine::new(rules.clone(), Weights::new(&rules, &Model::built_in().unwrap()).unwrap());
        let mut people = [0; 4];
        for index in order {
            people[index] = engine.link(&Record::of(&rules, &raw("", records[index]).texts)).person;
        }
        let people = people.map(|person| engine.root(person));
        assert_eq!((people[0], people[2]), (people[1], people[3]), "{order:?}");
        assert_ne!(people[0], people[2], "{order:?}");
    }
}

#[test]
fn record_is_unlinked_when_later_data_contradicts_it() {
    let rules = Rules::built_in().unwrap();
    let records = [
        (1, ["王芳", "220171197001010280", "1970-01-01", "女", "", "14009299299"]),
        (2, ["王芳", "", "1970-01-01", "女", "白城市洮北区和平路123号", ""]),
        (3, ["王芳", "220171197001010280", "1970-01-01", "女", HOME, "14009299299"]),
    ];
    let link = |order: [usize; 3]| {
        let mut engine = Engine::new(rules.clone(), Weights::new(&rules, &Model::built_in().unwrap()).unwrap());
        for (id, fields) in order.map(|index| records[index]) {
            engine.link(&Record { id, ..Record::of(&rules, &raw("", fields).texts) });
        }
        (engine.moves.len(), engine.len())
    };
    assert_eq!(link([0, 1, 2]), (1, 2), "the different home reveals a namesake");
    assert_eq!(link([0, 2, 1]), (0, 2));
}

#[test]
fn name_change_needs_number_birth_date_sex_and_phone() {
    let number = "220171197001010053";
    let before = ["张国强", number, "1970-01-01", "男", HOME, "14005802577"];
    let after = ["张梓涵", number, "1970-01-01", "男", "", "14005802577"];
    check(&[before, before, after], &["0"; 3]);
    assert_eq!(check(&[before, after], &["0", "1"]).engine.questions.len(), 1);
    // A son listed under his father's number has his own birth date, or none.
    check(&[before, before, ["张梓涵", number, "1995-03-08", "男", HOME, "14005802577"]], &["0", "0", "2"]);
    check(&[before, before, ["张梓涵", number, "", "", HOME, "14005802577"]], &["0", "0", "2"]);
    check(&[before, before, ["张梓涵", number, "1970-01-01", "男", "", ""]], &["0", "0", "2"]);
}

#[test]
fn a_record_may_show_that_two_names_are_one_person() {
    let number = "220171197001010053";
    let rules = Rules::built_in().unwrap();
    let mut engine = Engine::new(rules.clone(), Weights::new(&rules, &Model::built_in().unwrap()).unwrap());
    let mut link = |name, number| {
        engine.link(&Record::of(&rules, &raw("", [name, number, "1970-01-01", "男", HOME, "14005802577"]).texts)).person
    };
    let people = [link("张梓涵", ""), link("张国强", number), link("张国强", number), link("张梓涵", number)];
    assert_eq!(people.map(|person| engine.root(person)), [people[0]; 4]);
    assert!(engine.questions.iter().all(|question| question.reason != Reason::NumberHeldByOtherName));
}

/// A register of children lacks the parents who own the phone. The twin with one record must not be taken for a typo.
#[test]
fn twins_stay_separate_when_nobody_else_has_their_phone() {
    let known = [
        ["刘梓敏", "220171201001010108", "2010-01-01", "女", HOME, "14005802577"],
        ["刘梓敏", "", "2010-01-01", "女", HOME, "14005802577"],
    ];
    let twin = ["刘欣敏", "", "2010-01-01", "女", "", "14005802577"];
    let mother = ["王秀英", "", "1985-05-06", "女", HOME, "14005802577"];
    check(&[known[0], known[1], twin], &["0", "0", "2"]);
    check(&[known[0], known[1], twin, mother], &["0", "0", "2", "3"]);
    check(&[known[0], known[1], twin, twin], &["0", "0", "2", "2"]);
}

/// If one record of a twin were taken for a typo, all her other records would follow it.
#[test]
fn name_of_another_person_is_not_a_typo() {
    let one = ["刘梓敏", "", "2010-03-12", "女", HOME, "14005802577"];
    let other = ["刘欣敏", "", "2010-03-12", "女", HOME, "14009299299"];
    let between = ["刘欣敏", "", "2010-03-12", "女", "", "14005802577"];
    check(&[one, one, other, other, between], &["0", "0", "2", "2", "2"]);
}

/// 梓 must not be taken for a character that all other systems dropped.
#[test]
fn longer_name_needs_a_birth_date() {
    let known = |name| [name, "22017119700315005X", "1970-03-15", "男", HOME, ""];
    let of = |name, born| [name, "", born, "男", HOME, ""];
    check(&[known("魏浩"), known("魏浩"), of("魏梓浩", "")], &["0", "0", "2"]);
    check(&[known("魏浩"), known("魏浩"), of("魏梓浩", "1970-03-15")], &["0"; 3]);
    check(&[known("魏梓浩"), known("魏梓浩"), of("魏浩", "")], &["0"; 3]);
}

#[test]
fn full_names_outweigh_an_unreadable_one() {
    let of = |name, birth| [name, "", birth, "女", HOME, "14005802577"];
    let people = [of("冯伟", "1960-01-21"), of("冯玮", "1960-01-21"), of("冯赟", "1960-02-13"), of("冯?", "1960-01-24")];
    let raws: Vec<RawRecord> = people.iter().enumerate().map(|(index, fields)| raw(&index.to_string(), *fields)).collect();
    let ids = cluster(&raws).ids(&raws).into_iter().map(str::to_owned).collect::<Vec<_>>();
    assert_eq!((&*ids[0], &*ids[1]), ("0", "0"));
    assert_ne!(ids[2], ids[0]);
}

#[test]
fn child_under_its_mothers_number_is_not_linked_to_her() {
    let number = "220171198805060421";
    for child in ["王", "王丽", "王丽华"] {
        let mother = ["王丽华", number, "1988-05-06", "女", HOME, "14005802577"];
        check(&[mother, mother, [child, number, "2017-06-20", "女", HOME, "14005802577"]], &["0", "0", "2"]);
    }
    for born in ["2017-06", "2017"] {
        let mother = ["王丽华", number, "1988-05-06", "女", HOME, "14005802577"];
        check(&[mother, mother, ["王丽华", number, born, "男", HOME, "14005802577"]], &["0", "0", "2"]);
    }
    // A typo in the year is less than a generation.
    let mother = ["王丽华", number, "1988-05-06", "女", HOME, ""];
    check(&[mother, ["王丽华", number, "1989-05-05", "女", HOME, ""]], &["0", "0"]);
    check(&[mother, ["王丽华", number, "1983-11-20", "女", "", ""]], &["0", "0"]);
    // Two children, with no record of the mother.
    check(&[["王丽华", number, "2015-03-02", "女", "", ""], ["王丽华", number, "2018-11-20", "女", "", ""]], &["0", "1"]);
}

#[test]
fn newborn_without_a_birth_date_links_by_the_mothers_number() {
    let number = "220171198805060421";
    let with = |name, birth| [name, number, birth, "女", HOME, "14005802577"];
    check(&[with("王丽之女", "2017-06-20"), with("王丽之女", "")], &["0", "0"]);
    check(&[with("王丽之女", "2017-06-20"), with("王丽之女", "2019-02-03")], &["0", "1"]);
}

#[test]
fn name_and_birth_date_link_unless_the_home_differs() {
    let known = ["张国强", "220171197001010053", "1970-01-01", "男", HOME, "14005802577"];
    let other_home = "白城市洮北区和平路123号";
    check(&[known, ["张國樯", "", "1970-01-01", "男", "", ""]], &["0", "0"]);
    check(&[known, ["张国强", "", "1970-01-01", "男", other_home, ""]], &["0", "1"]);
    // Sharing only a birth date needs no review.
    let clusters = check(&[known, ["张国梅", "", "1970-01-01", "女", other_home, ""]], &["0", "1"]);
    assert!(clusters.engine.questions.is_empty());
}

#[test]
fn person_with_two_numbers_is_not_their_own_rival() {
    let of = |number| ["张国强", number, "1970-01-01", "男", HOME, "14005802577"];
    let clusters =
        check(&[of("220171197001010053"), of("220171197001010053"), of("220871197001010051"), of("")], &["0", "0", "2", "0"]);
    assert!(clusters.engine.questions.iter().all(|question| question.reason == Reason::TwoValidNumbers));
}

#[test]
fn moved_person_is_linked_by_the_county_in_the_number() {
    // 220171 is a development zone, which no address has as its county.
    let number = ["220802", "700315", "005"].concat();
    let known = ["张国强", &number, "1970-03-15", "男", HOME, ""];
    check(&[known, ["张国强", "", "1970-03-15", "男", "白城市洮北区和平路123号", ""]], &["0", "0"]);
    check(&[known, ["张国强", "", "1970-03-15", "男", "四平市梨树县和平路123号", ""]], &["0", "1"]);
}

#[test]
fn placeholder_date_does_not_hide_a_different_birth_date() {
    let of = |birth| ["张国强", "", birth, "男", HOME, "14005802577"];
    let scorer = &cluster(&[]).engine.scorer;
    let [one, other] = ["1935-08-02", "1988-06-29"].map(|birth| {
        let mut profile = Profile::default();
        for birth in [birth, "1970-01-01"] {
            profile.absorb(&Record::of(&scorer.rules, &raw("", of(birth)).texts));
        }
        profile
    });
    assert!(scorer.score(&one, &other, true).veto.is_some());
}

#[test]
fn widely_shared_number_links_only_its_owner() {
    let of = |name, born| [name, "22017119700315005X", born, "", "", ""];
    let all = |born| ["王丽", "王莉", "李军", "张伟", "刘芳", "陈静"].map(|name| of(name, born)).to_vec();
    check(&all("1970-03-15"), &["0", "1", "2", "3", "4", "5"]);
    let with_guardian = [all(""), vec![of("赵国强", "1970-03-15"), of("赵国强", "")]].concat();
    check(&with_guardian, &["0", "1", "2", "3", "4", "5", "6", "6"]);
}

#[test]
fn number_made_up_from_county_and_birth_date_is_weak_evidence() {
    let known = ["张国强", "22017119700315005X", "1970-03-15", "男", HOME, ""];
    let of = |name, home| [name, "220171197003150009", "", "", home, ""];
    check(&[known, of("张国强", HOME)], &["0", "0"]);
    // A twin, a namesake, and a person who really has this number.
    check(&[known, of("张国伟", HOME)], &["0", "1"]);
    check(&[known, of("张国强", "白城市洮北区和平路123号")], &["0", "1"]);
    check(&[known, of("张国强", HOME), of("张国强", "")], &["0", "1", "1"]);
}

/// It must neither merge strangers nor count as a person's second number.
#[test]
fn number_with_a_placeholder_date_identifies_nobody() {
    check(&["王丽", "王莉"].map(|name| [name, "220171000101001", "", "", "", ""]), &["0", "1"]);
    check(&["220171000101001", "22017119700315005X"].map(|number| ["张国强", number, "", "男", HOME, ""]), &["0", "0"]);
}

#[test]
fn number_in_scientific_notation_is_weak_evidence() {
    let known = ["张国强", "22017119700315005X", "", "男", HOME, "14005802577"];
    check(&[known, ["张国强", "2.20171197003150E+17", "", "", "", ""]], &["0", "0"]);
    // A twin, and a namesake with the same phone.
    check(&[known, ["张国伟", "2.20171197003150E+17", "", "男", HOME, "14005802577"]], &["0", "1"]);
    check(&[known, ["张国强", "2.20171198803229E+17", "", "男", "", "14005802577"]], &["0", "1"]);
}

#[test]
fn address_of_this_city_does_not_conflict() {
    check(&[["张国强", "", "1970-03-15", "男", HOME, ""], ["张国强", "", "1970-03-15", "男", "本市", ""]], &["0", "0"]);
}

/// The 15-digit form of the same number must not become a second strong number.
#[test]
fn confirmed_number_counts_once() {
    let rules = Rules::built_in().unwrap();
    let field = rules.of_kind(Kind::Number).unwrap();
    let mut profile = Profile::default();
    for (number, born) in [("220171197001010053", "1990-05-06"), ("220171700101005", "")] {
        profile.absorb(&Record::of(&rules, &raw("", ["张国强", number, born, "", "", ""]).texts));
    }
    assert_eq!((profile.each(field).count(), strong(field, &profile).count()), (2, 0));
    let number = profile.each(field).next().unwrap().term();
    profile.confirm_number(field, number);
    assert_eq!(strong(field, &profile).collect::<Vec<_>>(), [number]);
}

/// Draws from a few persons' values, so that random records often match.
fn any_raw() -> impl Strategy<Value = Vec<RawRecord>> {
    let name = prop::sample::select(vec!["张国强", "张国樯", "张强", "刘梓敏", "刘欣敏", "王芳", "", "Zhang Qiang", "王?"]);
    let number = prop::sample::select(vec![
        "220171197001010053",
        "220171201001010108",
        "220171201001010124",
        "220171700101005",
        "220171197001010052",
        "",
    ]);
    let birth = prop::sample::select(vec!["1970-01-01", "2010-01-01", "1969-11-24", ""]);
    let sex = prop::sample::select(vec!["男", "女", ""]);
    let address = prop::sample::select(vec![HOME, "白城市洮北区和平路123号", ""]);
    let phone = prop::sample::select(vec!["14005802577", "14009299299", ""]);
    let fields = (name, number, birth, sex, address, phone);
    let of = |(name, number, birth, sex, address, phone)| [name, number, birth, sex, address, phone];
    prop::collection::vec(fields.prop_map(of), 1..40)
        .prop_map(|list| list.into_iter().enumerate().map(|(index, fields)| raw(&index.to_string(), fields)).collect())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn clusters_keep_their_invariants(raws in any_raw()) {
        let clusters = cluster(&raws);
        let engine = &clusters.engine;
        let number = engine.scorer.number.unwrap();
        // Every record belongs to one person, who has not been merged into another.
        prop_assert_eq!(clusters.persons.len(), raws.len());
        for person in &clusters.persons {
            prop_assert_eq!(engine.root(*person), *person);
            let profile = &*engine.person(*person).profile;
            prop_assert!(strong(number, profile).count() <= 1, "two strong numbers on one person");
            prop_assert!(profile.each(number).count() <= 8);
            prop_assert!(!two_numbers(number, profile, profile));
        }
        let records: u32 = clusters.members().keys().map(|person| engine.person(*person).records).sum();
        prop_assert_eq!(records as usize, raws.len());
    }

    #[test]
    fn result_does_not_depend_on_record_order(raws in any_raw(), seed in 0_u64..1_000) {
        let mut shuffled = raws.clone();
        shuffled.sort_by_key(|raw| super::value::hash(&(seed, raw.id.as_str())));
        let of = |raws: &[RawRecord]| {
            let clusters = cluster(raws);
            let mut ids: Vec<(String, String)> =
                raws.iter().zip(clusters.ids(raws)).map(|(raw, cluster)| (raw.id.clone(), cluster.to_owned())).collect();
            ids.sort();
            ids
        };
        prop_assert_eq!(of(&raws), of(&shuffled));
    }
}
