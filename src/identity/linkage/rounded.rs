//! Detects ID numbers that a program rounded as floating-point numbers and that pass the checksum by chance. Only a whole
//! file shows that they are not a person's second number.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    record::Record,
    rules::Rules,
    value::{Kind, Number, Value, hash, join},
};
use crate::linkage::value::class::Class;

/// Marks ID numbers in `records` as damaged if they pass validation but look like the result of floating-point rounding. A
/// number is marked if, among records with the same name, at least as many have a number that rounds to it as have the number
/// itself.
pub(super) fn demote_rounded_numbers(rules: &Rules, records: &mut [Record]) {
    let (Some(name), Some(number)) = (rules.of_kind(Kind::Name), rules.of_kind(Kind::Number)) else { return };
    let bearers = || records.iter().filter_map(|record| name_and_number(record, name, number));
    let doubtful = names_with_equal_floats(bearers());
    let mut votes: FxHashMap<(u64, u64), i64> = FxHashMap::default();
    for (name_hash, given) in bearers().filter(|(name_hash, _)| doubtful.contains(name_hash)) {
        *votes.entry((name_hash, hash(given.text()))).or_default() -= 1;
        for rounded in given.roundings() {
            *votes.entry((name_hash, hash(rounded.as_str()))).or_default() += 1;
        }
    }
    let is_outvoted =
        |(name_hash, given): (u64, &Number)| doubtful.contains(&name_hash) && votes[&(name_hash, hash(given.text()))] >= 0;
    for record in records {
        if name_and_number(record, name, number).is_some_and(is_outvoted)
            && let Some(Value::Number(given)) = &mut record.values[number]
            && given.class == Class::Strong
        {
            given.class = Class::Bad;
        }
    }
}

/// Takes pairs of (name hash, ID number), and returns the name hashes that have two different ID numbers with the same `f64`
/// value. This is a prefilter, because computing all roundings is slow.
fn names_with_equal_floats<'a>(bearers: impl Iterator<Item = (u64, &'a Number)>) -> FxHashSet<u64> {
    let mut first: FxHashMap<u64, &Number> = FxHashMap::default();
    let mut is_second = |name_hash: u64, given: &'a Number| {
        let double = given.text().parse::<f64>();
        double.is_ok_and(|double| first.entry(join(name_hash, double.to_bits())).or_insert(given).chars() != given.chars())
    };
    bearers.filter_map(|(name_hash, given)| is_second(name_hash, given).then_some(name_hash)).collect()
}

/// Returns (hash of the record's name, its ID number), or `None` if either is missing. `name` and `number` are the field
/// indexes.
fn name_and_number(record: &Record, name: usize, number: usize) -> Option<(u64, &Number)> {
    match (&record.values[name], &record.values[number]) {
        (Some(Value::Name(name_value)), Some(Value::Number(given))) => Some((name_value.term, given)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use crate::linkage::tests::{HOME, check};

    #[test]
    fn rounded_number_links_but_a_twins_number_does_not() {
        let of = |name, number| [name, number, "", "男", HOME, ""];
        let (whole, rounded) = ("220171198203198992", "220171198203198976");
        check(&[of("张国强", whole), of("张国强", rounded)], &["0", "0"]);
        check(&[of("张国强", whole), of("张国伟", rounded)], &["0", "1"]);
        check(&[of("张国强", whole), of("张国强", rounded), of("张国强", rounded)], &["0", "1", "1"]);
    }
}
