//! Offline record linkage of a whole file. The resulting clusters do not depend on the order of the records.

use rustc_hash::FxHashMap;

use super::{
    common::forget_common_numbers,
    compare::GROUP,
    engine::{Engine, LinkResult, MatchMethod},
    model::{Model, Weights},
    order::order,
    people::PersonNo,
    record::{RawRecord, Record},
    rounded::demote_rounded_numbers,
    rules::Rules,
    value::{Kind, PartialDate, Value, hash},
};
use errors::Fault;

/// The result of linking a file: the person that each record was assigned to.
pub struct Clusters {
    pub engine: Engine,
    /// The person of each record, in the order of the records.
    pub persons: Vec<PersonNo>,
    /// How each record was matched, in the order of the records.
    pub linked: Vec<LinkResult>,
}

/// Clusters raw records into persons.
///
/// # Errors
/// The model is inconsistent with the rules.
pub fn cluster(rules: &Rules, model: &Model, raws: &[RawRecord]) -> Result<Clusters, Fault> {
    cluster_stated(rules, model, raws, stated(rules, raws))
}

/// Parses raw records as written, without deriving missing values from other fields. Training uses this form. Parsing is
/// expensive, so a caller that trains and links does it once.
pub fn stated(rules: &Rules, raws: &[RawRecord]) -> Vec<Record> {
    raws.iter().map(|raw| Record::as_stated(rules, &raw.texts)).collect()
}

/// Clusters records into persons, like [`cluster`]. `stated` holds the already parsed form of `raws`, in the same order.
///
/// # Errors
/// The model is inconsistent with the rules.
pub fn cluster_stated(rules: &Rules, model: &Model, raws: &[RawRecord], mut stated: Vec<Record>) -> Result<Clusters, Fault> {
    forget_common_numbers(rules, &mut stated);
    forget_made_up_numbers(rules, &mut stated);
    demote_rounded_numbers(rules, &mut stated);
    let mut engine = Engine::new(rules.clone(), Weights::new(rules, model)?);
    let records: Vec<Record> = stated.into_iter().map(|record| record.completed(rules)).collect();
    // Count term frequencies before the first comparison, so that early and late records get the same weights.
    engine.counts_terms = false;
    for record in &records {
        engine.scorer.terms.count(&engine.scorer.rules, record);
    }
    engine.scorer.has_families = engine.scorer.has_families && !engine.scorer.shows_no_families(&records);
    let mut linked = vec![LinkResult { person: 0, method: MatchMethod::New, score: None }; records.len()];
    for index in order(rules, raws, &records) {
        linked[index] = engine.link(&records[index]);
    }
    let persons = |engine: &Engine| linked.iter().map(|linked| engine.root(linked.person)).collect::<Vec<_>>();
    let open = engine.refine();
    engine.link_by_odds(&records, &persons(&engine), &open);
    engine.rebuild_questions(&open);
    Ok(Clusters { persons: persons(&engine), engine, linked })
}

/// Removes made-up ID numbers, with the sequence number 000, from `records`. A number is removed if other records have a real
/// number for the same name, county and birth date, and no other record has a made-up one. A record without a birth date keeps
/// the date from the removed number.
fn forget_made_up_numbers(rules: &Rules, records: &mut [Record]) {
    let [Some(name), Some(number), Some(date)] = [Kind::Name, Kind::Number, Kind::Date].map(|kind| rules.of_kind(kind)) else {
        return;
    };
    let person_of = |record: &Record| match (&record.values[name], &record.values[number]) {
        (Some(Value::Name(full_name)), Some(Value::Number(id_number))) if id_number.class.is_evidence() => {
            Some((hash(&(full_name.term, id_number.chars().get(..GROUP)?)), id_number.birth?))
        }
        _ => None,
    };
    let is_made_up = |record: &Record| matches!(&record.values[number], Some(Value::Number(given)) if given.may_be_made_up());
    // For each name, county and birth date: the counts of records with a real and with a made-up number.
    let mut counts_by_person: FxHashMap<u64, [u32; 2]> =
        records.iter().filter(|record| is_made_up(record)).filter_map(person_of).map(|(person, _)| (person, [0; 2])).collect();
    for record in &*records {
        if let Some(counts) = person_of(record).and_then(|(person, _)| counts_by_person.get_mut(&person)) {
            counts[usize::from(is_made_up(record))] += 1;
        }
    }
    for record in records.iter_mut().filter(|record| is_made_up(record)) {
        if let Some((person, born)) = person_of(record)
            && matches!(counts_by_person[&person], [real, 1] if real > 0)
        {
            record.values[number] = None;
            record.values[date].get_or_insert(Value::Date(PartialDate::of(born)));
        }
    }
}

impl Clusters {
    /// Returns the record indexes of each person, in ascending order.
    pub fn members(&self) -> FxHashMap<PersonNo, Vec<usize>> {
        let mut members: FxHashMap<PersonNo, Vec<usize>> = FxHashMap::default();
        for (record, person) in self.persons.iter().enumerate() {
            members.entry(*person).or_default().push(record);
        }
        members
    }

    /// Returns each record's cluster ID. It is the smallest record ID in the cluster, so it does not depend on the input
    /// order.
    pub fn ids<'a>(&self, raws: &'a [RawRecord]) -> Vec<&'a str> {
        let mut smallest: FxHashMap<PersonNo, &str> = FxHashMap::default();
        for (raw, person) in raws.iter().zip(&self.persons) {
            let id = smallest.entry(*person).or_insert(&raw.id);
            *id = (*id).min(&raw.id);
        }
        self.persons.iter().map(|person| smallest[person]).collect()
    }
}
