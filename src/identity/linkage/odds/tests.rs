//! Tests on data sets that differ only in how often a near match is a different person.

use crate::linkage::{Model, RawRecord, Reason, Rules, batch};
use model::china::resident_id::ResidentId;

const SURNAMES: &str = "王李张刘陈杨黄赵吴周徐孙马朱胡郭何高林罗";
const GIVEN: &str = "伟芳娜秀英敏静丽强磊军洋勇艳杰涛明超兰霞";

/// A person with no relatives or namesakes in the data set.
#[derive(Clone)]
struct TestPerson {
    name: [char; 3],
    born: String,
    sequence: usize,
    home: String,
}

impl TestPerson {
    fn at(index: usize) -> Self {
        let of = |chars: &str, at: usize| chars.chars().nth(at % 20).unwrap();
        Self {
            name: [of(SURNAMES, index), of(GIVEN, index / 20), of(GIVEN, index * 7 + 3)],
            born: format!("{}{:02}{:02}", 1930 + index % 67, 1 + index % 11, 2 + index % 23),
            sequence: 2 * index + 1,
            home: format!("长春市双阳区通阳路{}号", index + 1),
        }
    }

    fn with_last_character(&self, last: char) -> Self {
        Self { name: [self.name[0], self.name[1], last], ..self.clone() }
    }

    fn living(&self, home: &str) -> Self {
        Self { home: home.to_owned(), ..self.clone() }
    }

    /// Returns a different person with the same birth date.
    fn another(&self) -> Self {
        Self { sequence: self.sequence + 500, ..self.clone() }
    }

    fn fields(&self, with_number: bool) -> Vec<Option<String>> {
        let digits = format!("220171{}{:03}", self.born, self.sequence);
        let number = "0123456789X"
            .chars()
            .map(|check| format!("{digits}{check}"))
            .find(|number| with_number && ResidentId::parse(number).is_ok());
        vec![Some(self.name.iter().collect()), number, Some(self.born.clone()), Some("男".into()), Some(self.home.clone()), None]
    }
}

/// Builds `persons` persons with three records each, one without a number, plus the records from `more`. Then adds the first
/// person's `doubtful` record without a number. Returns whether it is linked, and whether it goes to review.
fn is_linked(persons: usize, more: impl Fn(usize, &TestPerson) -> Vec<TestPerson>, doubtful: &TestPerson) -> (bool, bool) {
    let mut texts = Vec::new();
    for (index, one) in (0..persons).map(TestPerson::at).enumerate() {
        texts.extend([one.fields(true), one.fields(true), one.fields(false)]);
        texts.extend(more(index, &one).iter().filter(|_| index > 0).map(|other| other.fields(true)));
    }
    // Real data also has persons with a single record.
    texts.extend((200..220).map(|index| TestPerson::at(index).fields(false)));
    texts.push(doubtful.fields(false));
    let raw = |(id, texts): (usize, _)| RawRecord { id: id.to_string(), system: "s".to_owned(), texts };
    let raws: Vec<RawRecord> = texts.into_iter().enumerate().map(raw).collect();
    let link = |raws: &[RawRecord]| batch::cluster(&Rules::built_in().unwrap(), &Model::built_in().unwrap(), raws).unwrap();
    let (clusters, backwards) = (link(&raws), raws.iter().rev().cloned().collect::<Vec<_>>());
    assert!(
        link(&backwards).ids(&backwards).into_iter().rev().eq(clusters.ids(&raws)),
        "the reverse order must give the same result"
    );
    let last = *clusters.persons.last().unwrap();
    let mut questions = clusters.engine.questions.iter().filter(|question| question.reason == Reason::Uncertain);
    (last == clusters.persons[0], questions.any(|question| question.person == last || question.other == last))
}

const LINKED: (bool, bool) = (true, false);
const REVIEWED: (bool, bool) = (false, true);
const OTHER_HOME: &str = "白城市洮北区和平路123号";

fn typos(index: usize, one: &TestPerson) -> Vec<TestPerson> {
    Vec::from_iter(index.is_multiple_of(2).then(|| one.with_last_character('山')))
}

fn moves(index: usize, one: &TestPerson) -> Vec<TestPerson> {
    Vec::from_iter(index.is_multiple_of(2).then(|| one.living(&format!("白城市洮北区和平路{}号", 200 + index))))
}

#[test]
fn one_different_character_is_a_typo_in_a_file_without_twins() {
    let doubtful = TestPerson::at(0).with_last_character('山');
    assert_eq!(is_linked(200, typos, &doubtful), LINKED);
    let twins = |index, one: &TestPerson| {
        if index % 8 == 1 { vec![one.another().with_last_character('河'); 3] } else { typos(index, one) }
    };
    assert_eq!(is_linked(200, twins, &doubtful), REVIEWED);
}

#[test]
fn different_home_is_a_move_in_a_file_without_namesakes() {
    let doubtful = TestPerson::at(0).living(OTHER_HOME);
    assert_eq!(is_linked(200, moves, &doubtful), LINKED);
    let elsewhere = |index: usize, one: &TestPerson| one.another().living(&format!("白城市洮北区幸福路{index}号"));
    let namesakes = |index, one: &TestPerson| if index % 8 == 1 { vec![elsewhere(index, one); 3] } else { moves(index, one) };
    assert_eq!(is_linked(200, namesakes, &doubtful), REVIEWED);
}

#[test]
fn conflicting_marks_that_match_one_person_are_not_linked() {
    let linked = |marks: [&str; 2]| {
        let mut all = Vec::new();
        for (index, one) in (0..200).map(TestPerson::at).enumerate() {
            all.extend([one.fields(true), one.fields(true), one.fields(false)]);
            all.extend(moves(index, &one).iter().filter(|_| index > 0).map(|other| other.fields(true)));
        }
        all.extend((200..220).map(|index| TestPerson::at(index).fields(false)));
        for (mark, home) in marks.into_iter().zip([OTHER_HOME, "四平市梨树县幸福路45号"]) {
            let mut texts = TestPerson::at(0).living(home).fields(false);
            texts[0].as_mut().unwrap().push_str(mark);
            all.push(texts);
        }
        let raws: Vec<RawRecord> = all
            .into_iter()
            .enumerate()
            .map(|(id, texts)| RawRecord { id: id.to_string(), texts, ..RawRecord::default() })
            .collect();
        let persons = batch::cluster(&Rules::built_in().unwrap(), &Model::built_in().unwrap(), &raws).unwrap().persons;
        [2, 1].map(|back: usize| persons[raws.len() - back] == persons[0])
    };
    assert_eq!(linked(["(大)", "之子"]), [true, false]);
    assert_eq!(linked(["(大)", "(小)"]), [false, false]);
}

#[test]
fn few_samples_or_samples_of_another_class_do_not_link() {
    assert_eq!(is_linked(10, typos, &TestPerson::at(0).with_last_character('山')), REVIEWED);
    assert_eq!(is_linked(200, moves, &TestPerson::at(0).with_last_character('山')), REVIEWED);
    assert_eq!(is_linked(200, typos, &TestPerson::at(0).living(OTHER_HOME)), REVIEWED);
}

/// A masked name cannot be compared either, but must not be linked by birth date and home.
#[test]
fn bare_surname_is_not_a_name_in_another_script() {
    let masked = |one: &TestPerson| TestPerson { name: [one.name[0], '*', '*'], ..one.clone() };
    let masks = |index: usize, one: &TestPerson| Vec::from_iter(index.is_multiple_of(2).then(|| masked(one)));
    assert!(!is_linked(200, masks, &masked(&TestPerson::at(0))).0);
}

#[test]
fn dropped_character_links_but_added_character_does_not() {
    let undated = |one: &TestPerson, name: &[char], with_number: bool| {
        let mut texts = one.fields(with_number);
        (texts[0], texts[2]) = (Some(name.iter().collect()), None);
        texts
    };
    let short = |one: &TestPerson| [one.name[0], one.name[2]];
    let joins = |existing: &[char], doubtful: &[char]| {
        let four = |one: TestPerson| [one.fields(true), one.fields(true), one.fields(false), undated(&one, &short(&one), true)];
        let (first, mut all) = (TestPerson::at(0), Vec::from_iter((1..200).map(TestPerson::at).flat_map(four)));
        let mut numbered = first.fields(true);
        numbered[0] = Some(existing.iter().collect());
        all.extend((200..220).map(|index| TestPerson::at(index).fields(false)));
        all.extend([numbered.clone(), numbered, undated(&first, doubtful, false)]);
        let raws: Vec<RawRecord> = all
            .into_iter()
            .enumerate()
            .map(|(id, texts)| RawRecord { id: id.to_string(), texts, ..RawRecord::default() })
            .collect();
        let persons = batch::cluster(&Rules::built_in().unwrap(), &Model::built_in().unwrap(), &raws).unwrap().persons;
        persons[raws.len() - 1] == persons[raws.len() - 2]
    };
    let (long, short) = (['邝', '飞', '岚'], ['邝', '岚']);
    assert_eq!((joins(&long, &short), joins(&short, &long)), (true, false));
}

/// Two namesakes born a day apart, each with several records, must stay separate.
#[test]
fn birth_date_in_several_records_is_not_a_typo() {
    let misdated = |one: &TestPerson, with_number: bool| {
        let mut texts = one.fields(with_number);
        (texts[2], texts[4]) = (Some((one.born.parse::<u32>().unwrap() + 1).to_string()), None);
        texts
    };
    let joins = |records: usize| {
        let four = |one: TestPerson| [one.fields(true), one.fields(true), one.fields(false), misdated(&one, true)];
        let (first, mut all) = (TestPerson::at(0), Vec::from_iter((1..200).map(TestPerson::at).flat_map(four)));
        all.extend((200..220).map(|index| TestPerson::at(index).fields(false)));
        all.extend(vec![misdated(&first, false); records]);
        all.extend([first.fields(true), first.fields(true)]);
        let raws: Vec<RawRecord> = all
            .into_iter()
            .enumerate()
            .map(|(id, texts)| RawRecord { id: id.to_string(), texts, ..RawRecord::default() })
            .collect();
        let persons = batch::cluster(&Rules::built_in().unwrap(), &Model::built_in().unwrap(), &raws).unwrap().persons;
        persons[raws.len() - 1] == persons[raws.len() - 3]
    };
    assert_eq!((joins(1), joins(2)), (true, false));
}

#[test]
fn a_name_alone_is_never_enough() {
    let bare = |one: &TestPerson| TestPerson { born: String::new(), ..one.living("") };
    let texts = |one: &TestPerson| [one.fields(true), one.fields(true), one.fields(false)];
    let mut all: Vec<_> = (0..200).map(TestPerson::at).flat_map(|one| texts(&one)).collect();
    // Each person has one record with only name and number, and all names are unique.
    for index in (0..600).step_by(3) {
        (all[index][2], all[index][4]) = (None, None);
    }
    all.push(bare(&TestPerson::at(0)).fields(false));
    let raws: Vec<RawRecord> =
        all.into_iter().enumerate().map(|(id, texts)| RawRecord { id: id.to_string(), texts, ..RawRecord::default() }).collect();
    let clusters = batch::cluster(&Rules::built_in().unwrap(), &Model::built_in().unwrap(), &raws).unwrap();
    assert_eq!(clusters.members().len(), 201);
}

/// Samples that are one day off must not justify linking a child listed under its parent's name.
#[test]
fn birth_date_a_generation_apart_is_not_a_typo() {
    let misdated = |one: &TestPerson| {
        let mut texts = one.fields(true);
        (texts[2], texts[4]) = (Some((one.born.parse::<u32>().unwrap() + 1).to_string()), None);
        texts
    };
    let joins = |born: &str| {
        let four = |one: TestPerson| [one.fields(true), one.fields(true), one.fields(false), misdated(&one)];
        let (first, mut all) = (TestPerson::at(0), Vec::from_iter((1..200).map(TestPerson::at).flat_map(four)));
        all.extend((200..220).map(|index| TestPerson::at(index).fields(false)));
        all.extend([TestPerson { born: born.to_owned(), ..first.clone() }.fields(false), first.fields(true), first.fields(true)]);
        let raws: Vec<RawRecord> = all
            .into_iter()
            .enumerate()
            .map(|(id, texts)| RawRecord { id: id.to_string(), texts, ..RawRecord::default() })
            .collect();
        let persons = batch::cluster(&Rules::built_in().unwrap(), &Model::built_in().unwrap(), &raws).unwrap().persons;
        persons[raws.len() - 1] == persons[raws.len() - 3]
    };
    assert_eq!((joins("19350614"), joins("19580614")), (true, false));
}
