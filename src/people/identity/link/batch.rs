//! Linking of a whole file: the same clusters in whatever order its records come.

use rustc_hash::FxHashMap;

use super::{
    common::forget_common_numbers,
    compare::GROUP,
    engine::{Engine, Linked, Way},
    model::{Model, Weights},
    order::order,
    people::PersonNo,
    record::{Raw, Record},
    rounded::doubt_rounded_numbers,
    rules::Rules,
    value::{Day, Kind, Value, hash},
};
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
