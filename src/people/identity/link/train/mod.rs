//! Fitting m and u without knowing who is who.
//!
//! u comes from random pairs, each weighed by the chance that it is not one person after all. m comes, where there are
//! strong numbers, from pairs that share one (and the number's own m from pairs that everything else makes certain);
//! else from expectation maximisation over the pairs of each blocking key, for the fields that the key is not made of.

mod em;
mod few;
mod look_alikes;
mod pairs;

use std::collections::BTreeMap;

use self::{
    em::{Chances, maximise},
    look_alikes::look_alikes,
    pairs::{Patterns, Sample},
};
use super::{
    Record,
    compare::levels,
    model::{Chance, Model},
    rules::{Rules, Speaks},
    value::hash,
};
use base::error::{Code, Fault};

/// There are too few records or pairs to learn from.
pub const TOO_LITTLE: Code = Code::new(5405);

/// So many pairs with one strong number make the others superfluous.
const ENOUGH_ANCHORS: f64 = 300.0;
/// Fewer pairs of one person teach nothing.
const ENOUGH_PAIRS: f64 = 20.0;
const ROUNDS: usize = 4;
/// A smaller file teaches less than the built-in model knows.
const ENOUGH_RECORDS: usize = 10_000;
/// A pair is taken for one person's at this chance.
const CERTAIN: f64 = 0.99;

/// Fits a model to records [as stated](Record::as_stated): values that a number gives would agree with it always. `version` names it;
/// without one it is named after the rules and its contents.
///
/// # Errors
/// Too few records, or hardly any two of them are of one person.
pub fn train(rules: &Rules, records: &[Record], version: Option<&str>) -> Result<Model, Fault> {
    let sample = Sample::of(rules, records);
    let mut chances = Chances::start(rules, &Model::built_in()?);
    chances.learn_u(rules, &sample.random, 0.0);
    let anchored = sample.anchored.total() >= ENOUGH_ANCHORS;
    for _ in 0..ROUNDS {
        let share = if anchored { by_anchors(rules, &sample, &mut chances) } else { by_keys(rules, &sample, &mut chances)? };
        chances.learn_u(rules, &sample.random, share);
    }
    Ok(model(rules, &chances, records, if anchored { "anchored" } else { "em" }, version))
}

/// The model for a file of which nobody says which one to take: fitted to it, if there is enough to learn from; else what is
/// known already.
///
/// # Errors
/// Never, as a test shows.
pub fn fit(rules: &Rules, records: &[Record]) -> Result<Model, Fault> {
    let known = Model::built_in()?;
    let is_known = known.rules == rules.version;
    if is_known && records.len() < ENOUGH_RECORDS {
        return Ok(known);
    }
    let cases = few::cases(records);
    let supposed = || {
        let mut chances = Chances::start(rules, &known);
        chances.learn_u(rules, &Sample::of(rules, records).random, 0.0);
        few::temper(&mut chances, rules, &known, cases);
        model(rules, &chances, records, "supposed", None)
    };
    if cases < few::A_HANDFUL {
        return Ok(supposed());
    }
    match train(rules, records, None) {
        Err(fault) if fault.code == TOO_LITTLE && is_known => Ok(known),
        Err(fault) if fault.code == TOO_LITTLE => Ok(supposed()),
        fitted => fitted,
    }
}

/// Answers the share of all pairs that are one person's.
fn by_anchors(rules: &Rules, sample: &Sample, chances: &mut Chances) -> f64 {
    let number = sample.number;
    let others: Vec<usize> = (0..rules.fields.len()).filter(|field| Some(*field) != number).collect();
    let (m, _) = maximise(chances, &sample.anchored, &others, 0.95);
    chances.take_m(&m, &others);
    let all = sample.all();
    let (found, certain) = chances.certain(rules, &all, &others, CERTAIN);
    if let Some(number) = number {
        chances.take_m(&em::shares(rules, &certain, &[number]), &[number]);
    }
    found / sample.pairs
}

fn by_keys(rules: &Rules, sample: &Sample, chances: &mut Chances) -> Result<f64, Fault> {
    let mut sums = em::Sums::new(rules);
    for (key, patterns) in rules.keys.iter().zip(&sample.by_key) {
        let others: Vec<usize> = (0..rules.fields.len()).filter(|field| !key.uses(*field)).collect();
        // Who shares no more than a home is mostly a relative, and relatives are more alike than strangers: that is no sample.
        let is_home = !rules.fields.iter().enumerate().any(|(place, field)| key.uses(place) && field.speaks_of == Speaks::Person);
        if patterns.total() < ENOUGH_PAIRS || others.is_empty() || is_home {
            continue;
        }
        let (m, matches) = maximise(chances, patterns, &others, 0.5);
        sums.add(&m, &others, matches);
    }
    if sums.most() < ENOUGH_PAIRS {
        let fault = Fault::new(TOO_LITTLE, "the records show too few pairs of one person").expected("20 pairs at least");
        return Err(fault.hint("train on a larger file, or check the blocking keys of the rules"));
    }
    sums.into_m(chances);
    let every: Vec<usize> = (0..rules.fields.len()).collect();
    Ok(chances.certain(rules, &sample.all(), &every, 0.5).0 / sample.pairs)
}

fn model(rules: &Rules, chances: &Chances, records: &[Record], method: &str, version: Option<&str>) -> Model {
    let mut fields = BTreeMap::new();
    for (place, field) in rules.fields.iter().enumerate() {
        let used = levels(field.kind).iter().enumerate().filter(|(level, _)| usize::from(field.fold[*level]) == *level);
        let of = |level: usize| Chance { m: round(chances.m[place][level]), u: round(chances.u[place][level]) };
        fields.insert(field.name.clone(), used.map(|(level, name)| ((*name).to_owned(), of(level))).collect());
    }
    let (rules_version, method) = (rules.version.clone(), method.to_owned());
    let (look_alikes, records) = (look_alikes(rules, records), records.len() as u64);
    let mut model = Model { version: String::new(), rules: rules_version, records, method, look_alikes, fields };
    let name = || format!("{}-{:08x}", rules.version, hash(&model.text()) >> 32);
    model.version = version.map_or_else(name, str::to_owned);
    model
}

/// Four digits are more than a chance from a sample is worth.
fn round(chance: f64) -> f64 {
    format!("{chance:.3e}").parse().unwrap_or(chance)
}

impl Sample {
    /// Patterns of all keys together.
    fn all(&self) -> Patterns {
        let mut all = Patterns::default();
        for patterns in &self.by_key {
            all.extend(patterns);
        }
        all
    }
}
