//! Linking of a whole file: the same clusters in whatever order its records come.

use std::cmp::Reverse;

use rustc_hash::{FxHashMap, FxHashSet};
use smallvec::SmallVec;

use super::{
    common::forget_common_numbers,
    compare::GROUP,
    engine::{Engine, Linked, Way},
    model::{Model, Weights},
    people::PersonNo,
    record::{Raw, Record},
    rounded::doubt_rounded_numbers,
    rules::{MOST_FIELDS, Rules},
    value::{Day, Kind, Value, hash},
    zeros,
};
use crate::identity::number::Class;
use base::error::Fault;

/// Linked records.
pub struct Clusters {
    pub engine: Engine,
    /// The person of each record, in the order of the records.
    pub persons: Vec<PersonNo>,
    /// How each record found its person.
    pub linked: Vec<Linked>,
}

/// Links records.
///
/// # Errors
/// The model does not fit the rules.
pub fn cluster(rules: &Rules, model: &Model, raws: &[Raw]) -> Result<Clusters, Fault> {
    cluster_stated(rules, model, raws, stated(rules, raws))
}

/// The records as they are learned from. Reading them is dear, so who trains and links does it once.
pub fn stated(rules: &Rules, raws: &[Raw]) -> Vec<Record> {
    raws.iter().map(|raw| Record::as_stated(rules, &raw.texts)).collect()
}

/// As [`cluster`], of records that are [read](stated) already.
///
/// # Errors
/// The model does not fit the rules.
pub fn cluster_stated(rules: &Rules, model: &Model, raws: &[Raw], mut stated: Vec<Record>) -> Result<Clusters, Fault> {
    forget_common_numbers(rules, &mut stated);
    forget_made_up_numbers(rules, &mut stated);
    doubt_rounded_numbers(rules, &mut stated);
    let mut engine = Engine::new(rules.clone(), Weights::new(rules, model)?);
    let records: Vec<Record> = stated.into_iter().map(|record| record.completed(rules)).collect();
    // Terms are counted before the first comparison, or early records would be compared by other weights than late ones.
    engine.counts_terms = false;
    for record in &records {
        engine.judge.terms.count(&engine.judge.rules, record);
    }
    engine.judge.has_families = engine.judge.has_families && !engine.judge.shows_no_families(&records);
    let mut linked = vec![Linked { person: 0, way: Way::New, score: None }; records.len()];
    for place in order(rules, raws, &records) {
        linked[place] = engine.link(&records[place]);
    }
    let persons = |engine: &Engine| linked.iter().map(|linked| engine.root(linked.person)).collect::<Vec<_>>();
    let open = engine.refine();
    engine.link_by_odds(&records, &persons(&engine), &open);
    engine.questions_of(&open);
    Ok(Clusters { persons: persons(&engine), engine, linked })
}

/// A number of the sequence 000 tells a birthday and no more, where one record gives it and the file has a real one of that name, county
/// and birthday.
fn forget_made_up_numbers(rules: &Rules, records: &mut [Record]) {
    let [Some(name), Some(number), Some(date)] = [Kind::Name, Kind::Number, Kind::Date].map(|kind| rules.of_kind(kind)) else {
        return;
    };
    let bearer = |record: &Record| match (&record.values[name], &record.values[number]) {
        (Some(Value::Name(called)), Some(Value::Number(given))) if given.class.is_evidence() => {
            Some((hash(&(called.term, given.chars().get(..GROUP)?)), given.birth?))
        }
        _ => None,
    };
    let is_made_up = |record: &Record| matches!(&record.values[number], Some(Value::Number(given)) if given.may_be_made_up());
    // How many give a real one, and how many such a one.
    let mut givers: FxHashMap<u64, [u32; 2]> =
        records.iter().filter(|record| is_made_up(record)).filter_map(bearer).map(|(who, _)| (who, [0; 2])).collect();
    for record in &*records {
        if let Some(counts) = bearer(record).and_then(|(who, _)| givers.get_mut(&who)) {
            counts[usize::from(is_made_up(record))] += 1;
        }
    }
    for record in records.iter_mut().filter(|record| is_made_up(record)) {
        if let Some((who, born)) = bearer(record)
            && matches!(givers[&who], [real, 1] if real > 0)
        {
            record.values[number] = None;
            record.values[date].get_or_insert(Value::Date(Day::of(born)));
        }
    }
}

/// Good numbers first, those that most records have under the same name before others; then what has a home, a whole number, and says
/// most. What is left to compare depends on the contents only, and on the id where even those are equal.
fn order(rules: &Rules, raws: &[Raw], records: &[Record]) -> Vec<usize> {
    let (number, name) = (rules.of_kind(Kind::Number), rules.of_kind(Kind::Name));
    let sound = |record: &Record| name.and_then(|name| record.values[name].as_ref()).map_or(0, sorted);
    let held = |record: &Record| record.strong(number).map(|number| (number, sound(record)));
    let mut support: FxHashMap<(u64, u64), u32> = FxHashMap::default();
    for record in records {
        if let Some(held) = held(record) {
            *support.entry(held).or_default() += 1;
        }
    }
    // Whose number it rather is: of two names under one number the one that more records have, else the one with the greater hash.
    let mut owner: FxHashMap<u64, (u32, u64)> = FxHashMap::default();
    for ((number, sound), count) in &support {
        let best = owner.entry(*number).or_default();
        *best = (*best).max((*count, *sound));
    }
    // The others wait until everybody else is known: then it shows whether the name is a slip or the number a brother's.
    // A name with a dot does not wait for one without: until it is known, its first part would gather the children of other fathers.
    let is_whole = |record: &Record| matches!(name.and_then(|name| record.values[name].as_ref()), Some(Value::Name(name)) if name.has_parts());
    let whole: FxHashSet<(u64, u64)> = records.iter().filter(|record| is_whole(record)).filter_map(held).collect();
    let waits = |record: &Record| {
        // An old number has the term of the new one. Beside an odd one stands a birthday that shows who else there is.
        let given = number.and_then(|number| record.values[number].as_ref()).filter(|given| given.is_good_number());
        let given = given.and_then(|given| owner.get_key_value(&given.term()));
        given.is_some_and(|(&number, &(_, first))| {
            first != sound(record) && (!is_whole(record) || whole.contains(&(number, first)))
        })
    };
    // So does a record without a name whose number ends in 000: by then it shows whether twins give that.
    let is_nameless = |record: &Record| zeros::joining(rules, record).is_some() && !zeros::is_named(rules, record);
    let terms = |record: &Record| {
        record.values.iter().map(|value| value.as_ref().map(Value::term)).collect::<SmallVec<[_; MOST_FIELDS]>>()
    };
    // Without a home a namesake's record links by name and birthday, and its telephone would bring those that have another.
    let has_home = |record: &Record| {
        record.values.iter().flatten().any(|value| matches!(value, Value::Address(home) if home.site.place != 0))
    };
    // An old or odd number shows that there is a namesake, whose home the records without a number may have.
    let has_number = |record: &Record| {
        record.values.iter().flatten().any(|value| matches!(value, Value::Number(given) if given.class != Class::Bad))
    };
    // 王丽 may be 王丽(大) or 王丽(小), and 之婴 the son or the daughter, as it shows when both are known.
    let has_mark = |record: &Record| {
        record
            .values
            .iter()
            .flatten()
            .any(|value| matches!(value, Value::Name(it) if !it.marks.is_empty() || it.kin.sexes().is_some()))
    };
    // Who is known by number and telephone gets the home of that telephone, before a namesake's record finds none against it.
    let phone = rules.of_kind(Kind::Phone);
    let line = |record: &Record| Some((sorted(record.values[name?].as_ref()?), record.values[phone?].as_ref()?.term()));
    let lines: FxHashSet<_> = records.iter().filter(|record| has_number(record) && !has_home(record)).filter_map(line).collect();
    let is_reached = |record: &Record| line(record).is_some_and(|line| lines.contains(&line));
    let rank = |place: &usize| {
        let record = &records[*place];
        let support = held(record).map_or(0, |held| support[&held]);
        let says = (support, has_home(record), has_number(record), has_mark(record), is_reached(record), record.filled());
        (waits(record) || is_nameless(record), Reverse(says), hash(&terms(record)), raws[*place].id.as_str())
    };
    let mut places: Vec<usize> = (0..records.len()).collect();
    places.sort_by_cached_key(rank);
    places
}

fn sorted(value: &Value) -> u64 {
    match value {
        Value::Name(name) => name.sorted,
        other => other.term(),
    }
}

impl Clusters {
    /// The records of each person, both in the order of the records.
    pub fn members(&self) -> FxHashMap<PersonNo, Vec<usize>> {
        let mut members: FxHashMap<PersonNo, Vec<usize>> = FxHashMap::default();
        for (record, person) in self.persons.iter().enumerate() {
            members.entry(*person).or_default().push(record);
        }
        members
    }

    /// The id of each record's cluster: the least id of its records, whatever their order.
    pub fn ids<'a>(&self, raws: &'a [Raw]) -> Vec<&'a str> {
        let mut least: FxHashMap<PersonNo, &str> = FxHashMap::default();
        for (raw, person) in raws.iter().zip(&self.persons) {
            let id = least.entry(*person).or_insert(&raw.id);
            *id = (*id).min(&raw.id);
        }
        self.persons.iter().map(|person| least[person]).collect()
    }
}
