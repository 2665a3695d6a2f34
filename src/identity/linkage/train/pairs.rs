//! Samples record pairs for training, and counts their patterns of similarity levels.

use rustc_hash::FxHashMap;

use super::super::{
    Record,
    compare::{self, Level, SWAPPED, compare},
    keys::keys,
    rules::{MAX_FIELDS, Rules},
    value::{Kind, hash},
};

/// Placeholder level for a field that cannot be compared.
pub(super) const NOT_COMPARED: Level = Level::MAX;
const RANDOM_PAIRS: usize = 500_000;
/// Number of records in one random draw.
const DRAWN: usize = 16;
const DRAWS: usize = RANDOM_PAIRS / (DRAWN * (DRAWN - 1) / 2);
/// Below this number of records all pairs are compared, because there are fewer than would be drawn.
const WORTH_DRAWING: usize = 1_000;
/// Maximum number of pairs sampled per blocking key.
const MAX_PAIRS_PER_KEY: usize = 200_000;
/// A key value shared by more records than this is ignored, because it does not indicate one person.
const MAX_BLOCK_SIZE: usize = 40;

/// A comparison pattern: one similarity level per field.
pub(super) type Pattern = [Level; MAX_FIELDS];

/// How often each pattern was seen.
#[derive(Debug, Default)]
pub(super) struct Patterns(pub(super) FxHashMap<Pattern, f64>);

impl Patterns {
    pub(super) fn total(&self) -> f64 {
        self.0.values().sum()
    }

    pub(super) fn extend(&mut self, other: &Self) {
        for (pattern, count) in &other.0 {
            *self.0.entry(*pattern).or_default() += count;
        }
    }

    fn add(&mut self, pattern: Pattern) {
        *self.0.entry(pattern).or_default() += 1.0;
    }

    /// Returns the patterns in a fixed order, because floating-point sums depend on the order.
    pub(super) fn sorted(&self) -> Vec<(Pattern, f64)> {
        let mut sorted: Vec<_> = self.0.iter().map(|(pattern, count)| (*pattern, *count)).collect();
        sorted.sort_unstable_by_key(|(pattern, _)| *pattern);
        sorted
    }
}

/// The training sample: patterns of random pairs, of pairs per blocking key, and of anchored pairs.
pub(super) struct Sample {
    pub(super) random: Patterns,
    pub(super) by_key: Vec<Patterns>,
    /// Patterns of the pairs that share a strong ID number.
    pub(super) anchored: Patterns,
    pub(super) number: Option<usize>,
    /// Total number of possible record pairs.
    pub(super) pairs: f64,
}

impl Sample {
    pub(super) fn of(rules: &Rules, records: &[Record]) -> Self {
        let number = rules.of_kind(Kind::Number);
        let mut pairs = Vec::new();
        for (list, mut found) in (0..).zip(by_key(rules, records, number)) {
            append_pairs(&mut found, list, &mut pairs);
        }
        // Sort so that each pair is compared once, although two records of one person share most keys.
        pairs.sort_unstable_by_key(|(pair, _)| *pair);
        let mut by_key: Vec<Patterns> = (0..=rules.keys.len()).map(|_| Patterns::default()).collect();
        for lists in pairs.chunk_by(|one, other| one.0 == other.0) {
            let [one, other] = [lists[0].0 >> 32, lists[0].0 & 0xffff_ffff].map(|index| &records[index as usize]);
            let pattern = pattern(rules, one, other);
            lists.iter().for_each(|(_, list)| by_key[*list as usize].add(pattern));
        }
        let anchored = by_key.pop().unwrap_or_default();
        #[allow(clippy::cast_precision_loss, reason = "a count of pairs, for a share")]
        let count = records.len() as f64;
        let random = if records.len() < WORTH_DRAWING { every_pair(rules, records) } else { random(rules, records) };
        Self { random, by_key, anchored, number, pairs: (count * (count - 1.0) / 2.0).max(1.0) }
    }
}

/// Returns one list of (key hash, record index) for each blocking key, followed by one such list for strong ID numbers.
/// `number` is the index of the ID number field.
fn by_key(rules: &Rules, records: &[Record], number: Option<usize>) -> Vec<Vec<(u64, u32)>> {
    let (mut found, mut hashes) = (vec![Vec::new(); rules.keys.len()], Vec::new());
    for (record, index) in records.iter().zip(0..) {
        for (key, found) in rules.keys.iter().zip(&mut found) {
            keys(std::slice::from_ref(key), record, &mut hashes);
            found.extend(hashes.iter().map(|hash| (*hash, index)));
        }
    }
    found.push(records.iter().zip(0..).filter_map(|(record, index)| Some((record.strong(number)?, index))).collect());
    found
}

/// Appends to `pairs` every pair of records that share a hash in `found`, a list of (key hash, record index). Very common
/// hashes are skipped, and it stops after about [`MAX_PAIRS_PER_KEY`] pairs. Each new item is (both record indexes packed in a
/// `u64`, `list`), where `list` is the index of the blocking key.
fn append_pairs(found: &mut [(u64, u32)], list: u32, pairs: &mut Vec<(u64, u32)>) {
    found.sort_unstable_by_key(|(hash, _)| *hash);
    let enough = pairs.len() + MAX_PAIRS_PER_KEY;
    for alike in found.chunk_by(|one, other| one.0 == other.0).filter(|alike| alike.len() <= MAX_BLOCK_SIZE) {
        for (at, (_, one)) in alike.iter().enumerate() {
            pairs.extend(
                alike[..at].iter().map(|(_, other)| (u64::from(*one.min(other)) << 32 | u64::from(*one.max(other)), list)),
            );
        }
        if pairs.len() >= enough {
            break;
        }
    }
}

/// Compares a reproducible random sample of record pairs and counts their patterns of similarity levels. It compares all
/// records of each small draw with each other, because fetching a record from memory is slower than comparing it.
fn random(rules: &Rules, records: &[Record]) -> Patterns {
    let mut patterns = Patterns::default();
    let index = |seed: usize| usize::try_from((u128::from(hash(&(seed as u64))) * records.len() as u128) >> 64).unwrap_or(0);
    for draw in 0..DRAWS {
        let drawn: [usize; DRAWN] = std::array::from_fn(|at| index(draw * DRAWN + at));
        for (at, one) in drawn.iter().enumerate() {
            for other in drawn[..at].iter().filter(|other| *other != one) {
                patterns.add(pattern(rules, &records[*one], &records[*other]));
            }
        }
    }
    patterns
}

/// Compares every pair of records once and counts their patterns of similarity levels. The counts are scaled to what [`random`]
/// would give on average, because the weight of an unseen level depends on the total.
fn every_pair(rules: &Rules, records: &[Record]) -> Patterns {
    let mut patterns = Patterns::default();
    for (at, one) in records.iter().enumerate() {
        for other in &records[..at] {
            patterns.add(pattern(rules, one, other));
        }
    }
    #[allow(clippy::cast_precision_loss, reason = "counts of pairs, for a share")]
    let times = (DRAWS * DRAWN * (DRAWN - 1)) as f64 / records.len().pow(2) as f64;
    patterns.0.values_mut().for_each(|count| *count *= times);
    patterns
}

fn pattern(rules: &Rules, one: &Record, other: &Record) -> Pattern {
    let mut pattern = [NOT_COMPARED; MAX_FIELDS];
    for (index, field) in rules.fields.iter().enumerate() {
        let (Some(left), Some(right)) = (&one.values[index], &other.values[index]) else { continue };
        let Some(mut level) = compare(field.kind, left, right) else { continue };
        if let Some(partner) = field.swap_with.filter(|_| level > SWAPPED && field.kind == Kind::Text)
            && let (Some(mine), Some(theirs)) = (&one.values[partner], &other.values[partner])
            && compare::is_near(left, theirs)
            && compare::is_near(mine, right)
        {
            level = SWAPPED;
        }
        pattern[index] = field.fold[usize::from(level)];
    }
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_pairs_of_a_small_file_are_scaled_like_random_draws() {
        let rules = Rules::built_in().unwrap();
        let records = ["邝雨", "邝雨", "邝雨", "湛泽国"].map(|name| Record::as_stated(&rules, &[Some(name.to_owned())]));
        // Of the 16 ways to draw two records, six give equal names, six give different names, and four give one record twice.
        // Random draws would not be this exact.
        let counts: Vec<f64> = Sample::of(&rules, &records).random.sorted().into_iter().map(|(_, count)| count).collect();
        assert_eq!(counts, [499_920.0 * 6.0 / 16.0; 2]);
    }
}
