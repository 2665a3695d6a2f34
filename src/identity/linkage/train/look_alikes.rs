//! Learns the characters that a data set's clerks and scanners confuse, because no fixed list has them all.
//!
//! Two names under one valid ID number indicate a typo. Two names under different numbers with the same birthplace and birth
//! date indicate twins.

use rustc_hash::{FxHashMap, FxHashSet};

use super::super::{
    Record,
    compare::{GROUP, compare},
    rules::Rules,
    value::{Kind, Name, Value},
    veto::ONE_CHARACTER,
};
use crate::linkage::value::class::Class;

/// Minimum number of persons whose names show a confusion. It rises by one per `BY_CHANCE` typos of any kind, because
/// frequent characters coincide by chance.
const MIN_PERSONS: usize = 3;
const BY_CHANCE: usize = 200;
/// Minimum number of typos per pair of twins whose names differ in the same two characters.
const TYPOS_PER_TWIN_PAIR: usize = 20;
/// A birthplace and birth date with more spellings than this belong to a placeholder number.
const MAX_NAMES: usize = 64;

/// Learns from `records` which pairs of characters are often confused in names, and returns them as sorted two-character
/// strings.
pub(super) fn look_alikes(rules: &Rules, records: &[Record]) -> Vec<String> {
    let (mut typos, mut twins) = (FxHashMap::<_, FxHashSet<&[u8]>>::default(), FxHashMap::<_, FxHashSet<&[u8]>>::default());
    for born in born_together(rules, records).values().filter(|born| born.len() <= MAX_NAMES) {
        for (index, (number, value, name)) in born.iter().enumerate() {
            for (others, other_value, other) in &born[..index] {
                let is_unknown = || compare(Kind::Name, value, other_value) == Some(ONE_CHARACTER);
                if let Some(pair) = name.other_character(other).filter(|_| is_unknown()) {
                    let seen = if number == others { &mut typos } else { &mut twins };
                    seen.entry(pair).or_default().insert(&number[..GROUP]);
                }
            }
        }
    }
    let min_persons = MIN_PERSONS + typos.values().map(FxHashSet::len).sum::<usize>() / BY_CHANCE;
    let is_typo = |pair: &[char; 2], seen: usize| {
        seen >= min_persons && seen >= TYPOS_PER_TWIN_PAIR * twins.get(pair).map_or(0, FxHashSet::len)
    };
    let found = typos.iter().filter(|(pair, seen)| is_typo(pair, seen.len()));
    let mut found: Vec<String> = found.map(|(pair, _)| pair.iter().collect()).collect();
    found.sort_unstable();
    found
}

/// A valid ID number, with the name that appears next to it.
type NumberAndName<'r> = (&'r [u8], &'r Value, &'r Name);

/// Groups the distinct pairs of ID number and name by birthplace and birth date.
fn born_together<'r>(rules: &Rules, records: &'r [Record]) -> FxHashMap<&'r [u8], Vec<NumberAndName<'r>>> {
    let mut groups: FxHashMap<&[u8], Vec<NumberAndName<'_>>> = FxHashMap::default();
    let (Some(name), Some(number)) = (rules.of_kind(Kind::Name), rules.of_kind(Kind::Number)) else { return groups };
    for record in records {
        if let (Some(value @ Value::Name(name)), Some(Value::Number(number))) = (&record.values[name], &record.values[number])
            && matches!(number.class, Class::Strong | Class::Old)
        {
            let (born, entry) = (groups.entry(&number.chars()[..GROUP]).or_default(), (number.chars(), value, &**name));
            if born.len() <= MAX_NAMES && !born.contains(&entry) {
                born.push(entry);
            }
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linkage::{Model, RawRecord, batch};

    const HOME: &str = "长春市双阳区鹿乡镇信家村3组250号";

    /// Uses a 15-digit number, which has no checksum and so is always valid.
    fn texts(name: &str, year: usize, sequence: Option<usize>) -> Vec<Option<String>> {
        let number = sequence.map(|sequence| format!("220171{year}0312{sequence:03}"));
        vec![Some(name.to_owned()), number, Some(format!("19{year}-03-12")), None, Some(HOME.to_owned()), None]
    }

    /// Learns from `typos` persons who have both names, and `twins` pairs of twins who have one each.
    fn learned(typos: usize, twins: usize) -> Vec<String> {
        let rules = Rules::built_in().unwrap();
        let both = |year: usize, other: usize| [texts("王秀栗", year, Some(1)), texts("王秀粟", year, Some(other))];
        let all = (0..typos).flat_map(|one| both(30 + one, 1)).chain((0..twins).flat_map(|one| both(90 + one, 3)));
        // Duplicate records do not count as further cases.
        let records: Vec<Record> = all.flat_map(|texts| vec![Record::as_stated(&rules, &texts); 3]).collect();
        look_alikes(&rules, &records)
    }

    #[test]
    fn typo_is_learned_from_several_persons_unless_twins_differ_by_it() {
        assert_eq!([learned(3, 0), learned(20, 1)], [["栗粟"]; 2]);
        assert!(learned(2, 0).is_empty() && learned(19, 1).is_empty() && learned(0, 5).is_empty());
    }

    #[test]
    fn learned_look_alike_links_a_record_without_a_number() {
        let raw = |id: &str, texts| RawRecord { id: id.to_owned(), texts, ..RawRecord::default() };
        let raws = [raw("a", texts("李栗华", 55, Some(7))), raw("b", texts("李粟华", 55, None))];
        let persons = |look_alikes: Vec<String>| {
            let model = Model::parse(&Model { look_alikes, ..Model::built_in().unwrap() }.text()).unwrap();
            batch::cluster(&Rules::built_in().unwrap(), &model, &raws).unwrap().members().len()
        };
        assert_eq!((persons(Vec::new()), persons(learned(3, 0))), (2, 1));
    }
}
