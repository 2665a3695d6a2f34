//! Unsupervised training of the m and u probabilities.
//!
//! u comes from random pairs, each weighted by the probability that it is not the same person. If there are enough strong ID
//! numbers, m comes from pairs that share one, and the number's own m from pairs that the other fields make certain.
//! Otherwise m comes from expectation-maximisation over the pairs of each blocking key, for the fields outside that key.

mod em;
mod look_alikes;
mod pairs;
mod priors;

use std::collections::BTreeMap;

use self::{
    em::{Probabilities, maximise},
    look_alikes::look_alikes,
    pairs::{Patterns, Sample},
};
use super::{
    Record,
    compare::levels,
    model::{LevelProbabilities, Model},
    rules::{FieldScope, Rules},
    value::hash,
};
use errors::{Code, Fault};

/// Error code: there are too few records or pairs to train on.
pub const TOO_FEW_RECORDS: Code = Code::new(5405);

/// With this many pairs that share a strong ID number, m is estimated from those alone.
const ENOUGH_ANCHORS: f64 = 300.0;
/// Minimum number of matching pairs for training.
const ENOUGH_PAIRS: f64 = 20.0;
const ROUNDS: usize = 4;
/// For files smaller than this, the built-in model is better than a trained one.
const ENOUGH_RECORDS: usize = 10_000;
/// Posterior probability from which a pair counts as the same person.
const CERTAIN: f64 = 0.99;

/// Trains a matching model on records [as stated](Record::as_stated), without values derived from an ID number, which would
/// always agree with it. Without `version`, the model is named after the rules version and a hash of its contents.
///
/// # Errors
/// There are too few records, or too few pairs of the same person.
pub fn train(rules: &Rules, records: &[Record], version: Option<&str>) -> Result<Model, Fault> {
    let sample = Sample::of(rules, records);
    let mut probabilities = Probabilities::start(rules, &Model::built_in()?);
    probabilities.learn_u(rules, &sample.random, 0.0);
    let anchored = sample.anchored.total() >= ENOUGH_ANCHORS;
    for _ in 0..ROUNDS {
        let share =
            if anchored { by_anchors(rules, &sample, &mut probabilities) } else { by_keys(rules, &sample, &mut probabilities)? };
        probabilities.learn_u(rules, &sample.random, share);
    }
    Ok(model(rules, &probabilities, records, if anchored { "anchored" } else { "em" }, version))
}

/// Chooses a model for a file when the user gave none. Trains one if there is enough data, and otherwise falls back to the
/// built-in or assumed probabilities.
///
/// # Errors
/// The built-in model is invalid, which a test rules out.
pub fn fit(rules: &Rules, records: &[Record]) -> Result<Model, Fault> {
    let built_in = Model::built_in()?;
    let has_built_in_rules = built_in.rules == rules.version;
    if has_built_in_rules && records.len() < ENOUGH_RECORDS {
        return Ok(built_in);
    }
    let cases = priors::effective_size(records);
    let assumed = || {
        let mut probabilities = Probabilities::start(rules, &built_in);
        probabilities.learn_u(rules, &Sample::of(rules, records).random, 0.0);
        priors::blend_with_prior(&mut probabilities, rules, &built_in, cases);
        model(rules, &probabilities, records, "supposed", None)
    };
    if cases < priors::MIN_TRAINING_RECORDS {
        return Ok(assumed());
    }
    match train(rules, records, None) {
        Err(fault) if fault.code == TOO_FEW_RECORDS && has_built_in_rules => Ok(built_in),
        Err(fault) if fault.code == TOO_FEW_RECORDS => Ok(assumed()),
        fitted => fitted,
    }
}

/// Estimates the m probabilities (how two records of one person compare) from record pairs that share a strong ID number, and
/// stores them in `probabilities`. Returns the fraction of all pairs that are the same person.
fn by_anchors(rules: &Rules, sample: &Sample, probabilities: &mut Probabilities) -> f64 {
    let number = sample.number;
    let others: Vec<usize> = (0..rules.fields.len()).filter(|field| Some(*field) != number).collect();
    let (m, _) = maximise(probabilities, &sample.anchored, &others, 0.95);
    probabilities.take_m(&m, &others);
    let all = sample.all();
    let (found, certain) = probabilities.certain(rules, &all, &others, CERTAIN);
    if let Some(number) = number {
        probabilities.take_m(&em::shares(rules, &certain, &[number]), &[number]);
    }
    found / sample.pairs
}

fn by_keys(rules: &Rules, sample: &Sample, probabilities: &mut Probabilities) -> Result<f64, Fault> {
    let mut sums = em::Sums::new(rules);
    for (key, patterns) in rules.keys.iter().zip(&sample.by_key) {
        let others: Vec<usize> = (0..rules.fields.len()).filter(|field| !key.uses(*field)).collect();
        // Skip household-only keys. Their pairs are mostly relatives, who are more alike than strangers and would bias the
        // sample.
        let is_home = !rules.fields.iter().enumerate().any(|(index, field)| key.uses(index) && field.scope == FieldScope::Person);
        if patterns.total() < ENOUGH_PAIRS || others.is_empty() || is_home {
            continue;
        }
        let (m, matches) = maximise(probabilities, patterns, &others, 0.5);
        sums.add(&m, &others, matches);
    }
    if sums.max_weight() < ENOUGH_PAIRS {
        let fault = Fault::new(TOO_FEW_RECORDS, "the records contain too few matching pairs").expected("at least 20 pairs");
        return Err(fault.hint("train on a larger file, or check the blocking keys of the rules"));
    }
    sums.into_m(probabilities);
    let every: Vec<usize> = (0..rules.fields.len()).collect();
    Ok(probabilities.certain(rules, &sample.all(), &every, 0.5).0 / sample.pairs)
}

fn model(rules: &Rules, probabilities: &Probabilities, records: &[Record], method: &str, version: Option<&str>) -> Model {
    let mut fields = BTreeMap::new();
    for (index, field) in rules.fields.iter().enumerate() {
        let used = levels(field.kind).iter().enumerate().filter(|(level, _)| usize::from(field.fold[*level]) == *level);
        let of = |level: usize| LevelProbabilities {
            m: round(probabilities.m[index][level]),
            u: round(probabilities.u[index][level]),
        };
        fields.insert(field.name.clone(), used.map(|(level, name)| ((*name).to_owned(), of(level))).collect());
    }
    let (rules_version, method) = (rules.version.clone(), method.to_owned());
    let (look_alikes, records) = (look_alikes(rules, records), records.len() as u64);
    let mut model = Model { version: String::new(), rules: rules_version, records, method, look_alikes, fields };
    let name = || format!("{}-{:08x}", rules.version, hash(&model.text()) >> 32);
    model.version = version.map_or_else(name, str::to_owned);
    model
}

/// Rounds a probability to four significant digits, which is more precise than the sample.
fn round(probability: f64) -> f64 {
    format!("{probability:.3e}").parse().unwrap_or(probability)
}

impl Sample {
    /// Returns the comparison patterns (one similarity level per field) of the sampled record pairs, summed over all blocking
    /// keys.
    fn all(&self) -> Patterns {
        let mut all = Patterns::default();
        for patterns in &self.by_key {
            all.extend(patterns);
        }
        all
    }
}
