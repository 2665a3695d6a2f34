//! Expectation-maximisation (EM) over comparison patterns.

use super::{
    super::{
        compare::{MAX_LEVELS, levels},
        model::Model,
        rules::Rules,
    },
    pairs::{NOT_COMPARED, Pattern, Patterns},
};

/// Probabilities by field and similarity level.
pub(super) type Table = Vec<[f64; MAX_LEVELS]>;

const STEPS: usize = 60;
/// Pseudo-count added to each level, so that an unseen level is not impossible.
const PSEUDO_COUNT: f64 = 0.5;
/// Weight of the prior probabilities, in pairs.
const PRIOR_WEIGHT: f64 = 30.0;

/// The m and u probabilities of every field.
pub(super) struct Probabilities {
    pub(super) m: Table,
    pub(super) u: Table,
}

impl Probabilities {
    /// Returns the initial probabilities for training. For each field, m is the probability of each similarity level between
    /// two records of one person. It is copied from `prior` if that has a field with the same name and levels, and otherwise
    /// assumes that such records mostly agree. The u probabilities start equal to m.
    pub(super) fn start(rules: &Rules, prior: &Model) -> Self {
        let mut m = vec![[0.0; MAX_LEVELS]; rules.fields.len()];
        for (row, field) in m.iter_mut().zip(&rules.fields) {
            let count = levels(field.kind).len();
            let probabilities = prior.fields.get(&field.name);
            let prior: Option<Vec<f64>> = levels(field.kind).iter().map(|level| Some(probabilities?.get(*level)?.m)).collect();
            if let Some(prior) = prior {
                row[..count].copy_from_slice(&prior);
                continue;
            }
            let mut share: f64 = 0.85;
            for slot in row.iter_mut().take(count) {
                *slot = share;
                share = (share * 0.3).max(0.005);
            }
            let sum: f64 = row.iter().sum();
            row.iter_mut().for_each(|chance| *chance /= sum);
        }
        Self { u: m.clone(), m }
    }

    /// Estimates the u probabilities (how records of different persons compare) from random record pairs. `share` is the
    /// fraction of all pairs that are the same person.
    pub(super) fn learn_u(&mut self, rules: &Rules, random: &Patterns, share: f64) {
        let fields: Vec<usize> = (0..rules.fields.len()).collect();
        let weighed = random.sorted().into_iter().map(|(pattern, count)| {
            let one = if share > 0.0 { self.posterior(&pattern, &fields, share) } else { 0.0 };
            (pattern, count * (1.0 - one))
        });
        self.u = shares_of(rules, weighed.collect::<Vec<_>>().iter(), &fields);
    }

    /// Replaces the m probabilities (how two records of one person compare) of `fields` with those in `m`.
    pub(super) fn take_m(&mut self, m: &Table, fields: &[usize]) {
        for field in fields {
            self.m[*field] = m[*field];
        }
    }

    /// Returns the probability that two records are the same person, given their similarity levels in `fields`. `share` is the
    /// prior probability.
    fn posterior(&self, pattern: &Pattern, fields: &[usize], share: f64) -> f64 {
        let (mut one, mut two) = (share, 1.0 - share);
        for field in fields {
            let level = pattern[*field];
            if level != NOT_COMPARED {
                one *= self.m[*field][usize::from(level)];
                two *= self.u[*field][usize::from(level)];
            }
        }
        if one + two > 0.0 { one / (one + two) } else { 0.0 }
    }

    /// Selects the comparison patterns (one similarity level per field) in `all` that almost certainly mean one person. Judged
    /// by `fields`, a pattern must have no veto and a match probability of at least `min_posterior`. Returns (expected number
    /// of true matches among the selected pairs, selected patterns with their counts).
    pub(super) fn certain(&self, rules: &Rules, all: &Patterns, fields: &[usize], min_posterior: f64) -> (f64, Patterns) {
        let (mut found, mut certain) = (0.0, Patterns::default());
        for (pattern, count) in all.sorted() {
            let vetoed = fields.iter().any(|field| rules.fields[*field].veto.contains(&pattern[*field]));
            // About one in ten pairs that share a blocking key is the same person.
            let one = self.posterior(&pattern, fields, 0.1);
            if one >= min_posterior && !vetoed {
                found += count * one;
                *certain.0.entry(pattern).or_default() += count;
            }
        }
        (found, certain)
    }
}

/// Runs expectation-maximisation to fit the m probabilities (for records of one person) of `fields`, with u fixed. `start` is
/// the initial guess for the share of matching pairs. Returns m and the estimated number of matching pairs.
pub(super) fn maximise(probabilities: &Probabilities, patterns: &Patterns, fields: &[usize], start: f64) -> (Table, f64) {
    let sorted = patterns.sorted();
    let total: f64 = sorted.iter().map(|(_, count)| count).sum();
    let mut state = Probabilities { m: probabilities.m.clone(), u: probabilities.u.clone() };
    let mut share = start;
    for _ in 0..STEPS {
        let mut sums = vec![[0.0; MAX_LEVELS]; state.m.len()];
        let mut matches = 0.0;
        for (pattern, count) in &sorted {
            let one = state.posterior(pattern, fields, share) * count;
            matches += one;
            for field in fields.iter().filter(|field| pattern[**field] != NOT_COMPARED) {
                sums[*field][usize::from(pattern[*field])] += one;
            }
        }
        for field in fields {
            normalise(&mut sums[*field], &probabilities.m[*field], PRIOR_WEIGHT);
            state.m[*field] = sums[*field];
        }
        share = (matches / total).clamp(1e-6, 1.0 - 1e-6);
    }
    (state.m, share * total)
}

/// Converts counts to smoothed probabilities. `prior` counts as `prior_weight` extra pairs, so that a small file does not
/// overfit. Levels that the field lacks stay at 0.
fn normalise(row: &mut [f64; MAX_LEVELS], prior: &[f64; MAX_LEVELS], prior_weight: f64) {
    for (slot, prior_share) in row.iter_mut().zip(prior) {
        *slot += if *prior_share > 0.0 { PSEUDO_COUNT + prior_weight * prior_share } else { 0.0 };
    }
    let sum: f64 = row.iter().sum();
    if sum > 0.0 {
        row.iter_mut().for_each(|count| *count /= sum);
    }
}

/// Returns, for each of `fields`, the smoothed relative frequency of each similarity level among the record pairs in
/// `patterns`.
pub(super) fn shares(rules: &Rules, patterns: &Patterns, fields: &[usize]) -> Table {
    shares_of(rules, patterns.sorted().iter(), fields)
}

fn shares_of<'a>(rules: &Rules, patterns: impl Iterator<Item = &'a (Pattern, f64)>, fields: &[usize]) -> Table {
    let mut table = vec![[0.0; MAX_LEVELS]; rules.fields.len()];
    for (pattern, count) in patterns {
        for field in fields.iter().filter(|field| pattern[**field] != NOT_COMPARED) {
            table[*field][usize::from(pattern[*field])] += count;
        }
    }
    for (row, field) in table.iter_mut().zip(&rules.fields) {
        let mut prior = [0.0; MAX_LEVELS];
        prior.iter_mut().take(levels(field.kind).len()).for_each(|slot| *slot = 1.0);
        normalise(row, &prior, 0.0);
    }
    table
}

/// Accumulates the average of m over blocking keys, weighted by the matching pairs that each key found.
pub(super) struct Sums {
    m: Table,
    weights: Vec<f64>,
}

impl Sums {
    pub(super) fn new(rules: &Rules) -> Self {
        Self { m: vec![[0.0; MAX_LEVELS]; rules.fields.len()], weights: vec![0.0; rules.fields.len()] }
    }

    pub(super) fn add(&mut self, m: &Table, fields: &[usize], weight: f64) {
        for field in fields {
            self.weights[*field] += weight;
            for (sum, chance) in self.m[*field].iter_mut().zip(m[*field]) {
                *sum += chance * weight;
            }
        }
    }

    /// Returns the largest number of matching record pairs that went into the estimate for any one field.
    pub(super) fn max_weight(&self) -> f64 {
        self.weights.iter().copied().fold(0.0, f64::max)
    }

    /// Writes the m probabilities, averaged over the blocking keys, to `chances`. A field that could not be estimated under any
    /// blocking key keeps its previous values.
    pub(super) fn into_m(self, chances: &mut Probabilities) {
        for ((row, weight), slot) in self.m.iter().zip(self.weights).zip(&mut chances.m) {
            if weight > 0.0 {
                *slot = row.map(|sum| sum / weight);
            }
        }
    }
}
