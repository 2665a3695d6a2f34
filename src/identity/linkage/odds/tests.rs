//! Registers that differ in one thing only: how often a doubt turns out to be somebody else.

use crate::linkage::{Model, RawRecord, Reason, Rules, batch};
use model::china::resident_id::ResidentId;

const SURNAMES: &str = "王李张刘陈杨黄赵吴周徐孙马朱胡郭何高林罗";
const GIVEN: &str = "伟芳娜秀英敏静丽强磊军洋勇艳杰涛明超兰霞";

/// Somebody who is nobody else's relative or namesake.
#[derive(Clone)]
struct Somebody {
    name: [char; 3],
    born: String,
    sequence: usize,
    home: String,
}

impl Somebody {
    fn at(place: usize) -> Self {
        let of = |chars: &str, at: usize| chars.chars().nth(at % 20).unwrap();
        Self {
            name: [of(SURNAMES, place), of(GIVEN, place / 20), of(GIVEN, place * 7 + 3)],
            born: format!("{}{:02}{:02}", 1930 + place % 67, 1 + place % 11, 2 + place % 23),
            sequence: 2 * place + 1,
            home: format!("长春市双阳区通阳路{}号", place + 1),
        }
    }

    fn called(&self, last: char) -> Self {
        Self { name: [self.name[0], self.name[1], last], ..self.clone() }
    }

    fn living(&self, home: &str) -> Self {
        Self { home: home.to_owned(), ..self.clone() }
    }

    /// Born on the same day.
    fn another(&self) -> Self {
        Self { sequence: self.sequence + 500, ..self.clone() }
    }

    fn says(&self, with_number: bool) -> Vec<Option<String>> {
        let digits = format!("220171{}{:03}", self.born, self.sequence);
        let number = "0123456789X"
            .chars()
            .map(|check| format!("{digits}{check}"))
            .find(|number| with_number && ResidentId::parse(number).is_ok());
        vec![Some(self.name.iter().collect()), number, Some(self.born.clone()), Some("男".into()), Some(self.home.clone()), None]
    }
}

/// So many persons of three records, one of them without a number; each with what `more` adds. Then the first person's `doubtful`
/// record, without a number. Whether that is linked, and whether a human is asked about it.
fn is_linked(persons: usize, more: impl Fn(usize, &Somebody) -> Vec<Somebody>, doubtful: &Somebody) -> (bool, bool) {
    let mut texts = Vec::new();
    for (place, one) in (0..persons).map(Somebody::at).enumerate() {
        texts.extend([one.says(true), one.says(true), one.says(false)]);
        texts.extend(more(place, &one).iter().filter(|_| place > 0).map(|other| other.says(true)));
    }
    // Registers have people of whom one record speaks.
    texts.extend((200..220).map(|place| Somebody::at(place).says(false)));
    texts.push(doubtful.says(false));
    let raw = |(id, texts): (usize, _)| RawRecord { id: id.to_string(), system: "s".to_owned(), texts };
    let raws: Vec<RawRecord> = texts.into_iter().enumerate().map(raw).collect();
    let link = |raws: &[RawRecord]| batch::cluster(&Rules::built_in().unwrap(), &Model::built_in().unwrap(), raws).unwrap();
    let (clusters, backwards) = (link(&raws), raws.iter().rev().cloned().collect::<Vec<_>>());
    assert!(link(&backwards).ids(&backwards).into_iter().rev().eq(clusters.ids(&raws)), "in the other order");
    let last = *clusters.persons.last().unwrap();
    let mut questions = clusters.engine.questions.iter().filter(|question| question.reason == Reason::Uncertain);
    (last == clusters.persons[0], questions.any(|question| question.person == last || question.other == last))
}

const LINKED: (bool, bool) = (true, false);
const ASKED: (bool, bool) = (false, true);
const AWAY: &str = "白城市洮北区和平路123号";

fn slips(place: usize, one: &Somebody) -> Vec<Somebody> {
    Vec::from_iter(place.is_multiple_of(2).then(|| one.called('山')))
}

fn moves(place: usize, one: &Somebody) -> Vec<Somebody> {
    Vec::from_iter(place.is_multiple_of(2).then(|| one.living(&format!("白城市洮北区和平路{}号", 200 + place))))
}

#[test]
fn one_other_character_is_a_slip_where_the_numbers_show_no_twins() {
    let doubtful = Somebody::at(0).called('山');
    assert_eq!(is_linked(200, slips, &doubtful), LINKED);
    let twins = |place, one: &Somebody| if place % 8 == 1 { vec![one.another().called('河'); 3] } else { slips(place, one) };
    assert_eq!(is_linked(200, twins, &doubtful), ASKED);
}

#[test]
fn another_home_is_a_move_where_the_numbers_show_no_namesakes() {
    let doubtful = Somebody::at(0).living(AWAY);
    assert_eq!(is_linked(200, moves, &doubtful), LINKED);
    let away = |place: usize, one: &Somebody| one.another().living(&format!("白城市洮北区幸福路{place}号"));
    let namesakes = |place, one: &Somebody| if place % 8 == 1 { vec![away(place, one); 3] } else { moves(place, one) };
    assert_eq!(is_linked(200, namesakes, &doubtful), ASKED);
}

#[test]
fn of_two_with_marks_who_fit_one_person_neither_is_linked() {
    let linked = |marks: [&str; 2]| {
        let mut all = Vec::new();
        for (place, one) in (0..200).map(Somebody::at).enumerate() {
            all.extend([one.says(true), one.says(true), one.says(false)]);
            all.extend(moves(place, &one).iter().filter(|_| place > 0).map(|other| other.says(true)));
        }
        all.extend((200..220).map(|place| Somebody::at(place).says(false)));
        for (mark, home) in marks.into_iter().zip([AWAY, "四平市梨树县幸福路45号"]) {
            let mut texts = Somebody::at(0).living(home).says(false);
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
fn a_few_cases_and_those_of_another_kind_decide_nothing() {
    assert_eq!(is_linked(10, slips, &Somebody::at(0).called('山')), ASKED);
    assert_eq!(is_linked(200, moves, &Somebody::at(0).called('山')), ASKED);
    assert_eq!(is_linked(200, slips, &Somebody::at(0).living(AWAY)), ASKED);
}

/// Whatever could not be compared was taken for a name in another script, and went to whoever was born that day in that home.
#[test]
fn a_surname_alone_is_no_name_in_another_script() {
    let masked = |one: &Somebody| Somebody { name: [one.name[0], '*', '*'], ..one.clone() };
    let masks = |place: usize, one: &Somebody| Vec::from_iter(place.is_multiple_of(2).then(|| masked(one)));
    assert!(!is_linked(200, masks, &masked(&Somebody::at(0))).0);
}

#[test]
fn a_character_is_dropped_and_none_is_added() {
    let undated = |one: &Somebody, name: &[char], with_number: bool| {
        let mut texts = one.says(with_number);
        (texts[0], texts[2]) = (Some(name.iter().collect()), None);
        texts
    };
    let short = |one: &Somebody| [one.name[0], one.name[2]];
    let joins = |known: &[char], doubtful: &[char]| {
        let four = |one: Somebody| [one.says(true), one.says(true), one.says(false), undated(&one, &short(&one), true)];
        let (first, mut all) = (Somebody::at(0), Vec::from_iter((1..200).map(Somebody::at).flat_map(four)));
        let mut own = first.says(true);
        own[0] = Some(known.iter().collect());
        all.extend((200..220).map(|place| Somebody::at(place).says(false)));
        all.extend([own.clone(), own, undated(&first, doubtful, false)]);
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

/// Two namesakes, born a day apart and each known by several records, became one.
#[test]
fn a_birthday_that_several_records_give_is_no_slip() {
    let misdated = |one: &Somebody, with_number: bool| {
        let mut texts = one.says(with_number);
        (texts[2], texts[4]) = (Some((one.born.parse::<u32>().unwrap() + 1).to_string()), None);
        texts
    };
    let joins = |records: usize| {
        let four = |one: Somebody| [one.says(true), one.says(true), one.says(false), misdated(&one, true)];
        let (first, mut all) = (Somebody::at(0), Vec::from_iter((1..200).map(Somebody::at).flat_map(four)));
        all.extend((200..220).map(|place| Somebody::at(place).says(false)));
        all.extend(vec![misdated(&first, false); records]);
        all.extend([first.says(true), first.says(true)]);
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
    let bare = |one: &Somebody| Somebody { born: String::new(), ..one.living("") };
    let texts = |one: &Somebody| [one.says(true), one.says(true), one.says(false)];
    let mut all: Vec<_> = (0..200).map(Somebody::at).flat_map(|one| texts(&one)).collect();
    // Each has a record of name and number and nothing else, and no name comes twice.
    for place in (0..600).step_by(3) {
        (all[place][2], all[place][4]) = (None, None);
    }
    all.push(bare(&Somebody::at(0)).says(false));
    let raws: Vec<RawRecord> =
        all.into_iter().enumerate().map(|(id, texts)| RawRecord { id: id.to_string(), texts, ..RawRecord::default() }).collect();
    let clusters = batch::cluster(&Rules::built_in().unwrap(), &Model::built_in().unwrap(), &raws).unwrap();
    assert_eq!(clusters.members().len(), 201);
}

/// Birthdays that were a day off vouched for any other at one door, and a child under its parent's name became the parent.
#[test]
fn a_birthday_a_generation_away_is_no_slip() {
    let misdated = |one: &Somebody| {
        let mut texts = one.says(true);
        (texts[2], texts[4]) = (Some((one.born.parse::<u32>().unwrap() + 1).to_string()), None);
        texts
    };
    let joins = |born: &str| {
        let four = |one: Somebody| [one.says(true), one.says(true), one.says(false), misdated(&one)];
        let (first, mut all) = (Somebody::at(0), Vec::from_iter((1..200).map(Somebody::at).flat_map(four)));
        all.extend((200..220).map(|place| Somebody::at(place).says(false)));
        all.extend([Somebody { born: born.to_owned(), ..first.clone() }.says(false), first.says(true), first.says(true)]);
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
