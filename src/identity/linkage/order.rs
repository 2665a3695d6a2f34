//! The order in which the records of a whole file are linked.

use std::cmp::Reverse;

use rustc_hash::{FxHashMap, FxHashSet};
use smallvec::SmallVec;

use super::{
    compare::compare,
    record::{RawRecord, Record},
    rules::{MAX_FIELDS, Rules},
    score::is_partial_name,
    trailing_zeros,
    value::{Kind, Value, hash},
    veto::DROPPED,
};
use crate::linkage::value::class::Class;

/// A strong ID number, with the phonetic hash of a name that gives it.
type Claim = (u64, u64);

/// Statistics of which names appear with which ID numbers in a file.
struct Claims<'a> {
    number: Option<usize>,
    name: Option<usize>,
    /// Number of records that make each claim.
    support: FxHashMap<Claim, u32>,
    /// The likely owner of each ID number, as record count and name hash. The name with more records wins, then the greater
    /// hash.
    owner: FxHashMap<u64, (u32, u64)>,
    /// The spellings of the owner's name, for ID numbers that also appear with another name.
    spellings: FxHashMap<u64, Vec<&'a Value>>,
}

impl<'a> Claims<'a> {
    fn of(rules: &Rules, records: &'a [Record]) -> Self {
        let (number, name) = (rules.of_kind(Kind::Number), rules.of_kind(Kind::Name));
        let mut claims =
            Self { number, name, support: FxHashMap::default(), owner: FxHashMap::default(), spellings: FxHashMap::default() };
        for record in records {
            if let Some(claim) = claims.claim_of(record) {
                *claims.support.entry(claim).or_default() += 1;
            }
        }
        for ((number, sound), count) in &claims.support {
            let best = claims.owner.entry(*number).or_default();
            *best = (*best).max((*count, *sound));
        }
        claims.spellings = records.iter().filter_map(|record| Some((claims.foreign_number(record)?, Vec::new()))).collect();
        for record in records {
            if let Some(((number, sound), name)) = claims.claim_of(record).zip(claims.name(record))
                && claims.owner[&number].1 == sound
                && let Some(spellings) = claims.spellings.get_mut(&number).filter(|spellings| !spellings.contains(&name))
            {
                spellings.push(name);
            }
        }
        claims
    }

    fn name<'r>(&self, record: &'r Record) -> Option<&'r Value> {
        record.values[self.name?].as_ref()
    }

    fn claim_of(&self, record: &Record) -> Option<Claim> {
        Some((record.strong(self.number)?, self.name(record).map_or(0, sorted)))
    }

    /// Returns the hash of the record's ID number if the rest of the file suggests that the number belongs to someone with
    /// another name, otherwise `None`. A 15-digit number has the same hash as its 18-digit form.
    ///
    /// A number of class `Odd` gives `None`, because the record's birth date already shows that it describes someone else.
    fn foreign_number(&self, record: &Record) -> Option<u64> {
        let number = record.values[self.number?].as_ref().filter(|given| given.is_good_number())?.term();
        (self.owner.get(&number)?.1 != self.name(record).map_or(0, sorted)).then_some(number)
    }

    /// Returns whether to link `record` after all others, because its ID number probably belongs to someone with another name.
    /// By then it is clear whether the name is a typo or the number is a sibling's.
    ///
    /// Returns false if the owner's name is only a less complete form of this record's name. On its own, that name would
    /// attract the records of a twin or of other fathers' children.
    fn should_link_last(&self, record: &Record) -> bool {
        let Some(number) = self.foreign_number(record) else { return false };
        let (Some(name), Some(owners)) = (self.name(record), self.spellings.get(&number)) else { return true };
        let lacks_dot = has_parts(name) && !owners.iter().any(|owner| has_parts(owner));
        !lacks_dot && (owners.is_empty() || !owners.iter().all(|owner| is_less_complete(owner, name)))
    }
}

fn has_parts(value: &Value) -> bool {
    matches!(value, Value::Name(name) if name.has_parts())
}

/// Returns whether `short` is a less complete form of `whole`, such as 周女士, 周明? or 周明 for 周明凤.
fn is_less_complete(short: &Value, whole: &Value) -> bool {
    let (Value::Name(one), Value::Name(other)) = (short, whole) else { return false };
    let level = compare(Kind::Name, short, whole);
    let is_shortened = level == Some(DROPPED) && one.chars.len() < other.chars.len();
    !is_partial_name(whole) && (is_shortened || is_partial_name(short) && level.is_none_or(|level| level <= DROPPED))
}

/// Returns the indexes of `records` in the order in which to link them, most reliable first.
///
/// Records with a valid ID number come first, ordered by how well the file supports that number. Within that order, records
/// with a home, an undamaged number and more fields come earlier. Ties are broken by a content hash and then by record ID, so
/// the input order does not matter.
pub(super) fn order(rules: &Rules, raws: &[RawRecord], records: &[Record]) -> Vec<usize> {
    let name = rules.of_kind(Kind::Name);
    let claims = Claims::of(rules, records);
    // A nameless record whose number ends in 000 also waits, until it is clear whether twins share that number.
    let is_nameless =
        |record: &Record| trailing_zeros::linkable_number(rules, record).is_some() && !trailing_zeros::is_named(rules, record);
    let terms =
        |record: &Record| record.values.iter().map(|value| value.as_ref().map(Value::term)).collect::<SmallVec<_, MAX_FIELDS>>();
    // Without a home, a namesake's record links by name and birth date, and its phone would then attract records with a
    // different home.
    let has_home = |record: &Record| {
        record.values.iter().flatten().any(|value| matches!(value, Value::Address(home) if home.site.place != 0))
    };
    // An old or odd number reveals a namesake, whose home the records without a number may share.
    let has_number = |record: &Record| {
        record.values.iter().flatten().any(|value| matches!(value, Value::Number(given) if given.class != Class::Bad))
    };
    // 王丽 may be 王丽(大) or 王丽(小), and 之婴 may be the son or the daughter. That only shows once both are known.
    let has_mark = |record: &Record| {
        record
            .values
            .iter()
            .flatten()
            .any(|value| matches!(value, Value::Name(it) if !it.marks.is_empty() || it.kin.sexes().is_some()))
    };
    // Give a person known by ID number and phone the home of that phone first, so that it can contradict a namesake's record.
    let phone = rules.of_kind(Kind::Phone);
    let name_and_phone = |record: &Record| Some((sorted(record.values[name?].as_ref()?), record.values[phone?].as_ref()?.term()));
    let phone_pairs: FxHashSet<_> =
        records.iter().filter(|record| has_number(record) && !has_home(record)).filter_map(name_and_phone).collect();
    let is_reached = |record: &Record| name_and_phone(record).is_some_and(|name_and_phone| phone_pairs.contains(&name_and_phone));
    let rank = |index: &usize| {
        let record = &records[*index];
        let support = claims.claim_of(record).map_or(0, |claim| claims.support[&claim]);
        let priority = (support, has_home(record), has_number(record), has_mark(record), is_reached(record), record.filled());
        (
            claims.should_link_last(record) || is_nameless(record),
            Reverse(priority),
            hash(&terms(record)),
            raws[*index].id.as_str(),
        )
    };
    let mut indexes: Vec<usize> = (0..records.len()).collect();
    indexes.sort_by_cached_key(rank);
    indexes
}

fn sorted(value: &Value) -> u64 {
    match value {
        Value::Name(name) => name.sorted,
        other => other.term(),
    }
}

#[cfg(test)]
mod tests {
    use crate::linkage::tests::{HOME, check};

    /// If her full name were linked last, her twin would match the shortened name first.
    #[test]
    fn full_name_is_not_deferred_behind_its_shortened_form() {
        for surname in "周王李张刘陈杨赵".chars() {
            let [hers, twins, short] = ["明凤", "明芳", "明"].map(|given| format!("{surname}{given}"));
            let of = |name, number| [name, number, "1982-03-15", "女", HOME, "14005802577"];
            let number = "220171198203150243";
            check(&[of(&hers, number), of(&short, number), of(&twins, "")], &["0", "0", "2"]);
            let title = format!("{surname}女士");
            check(&[of(&hers, number), of(&title, number), of(&twins, "22017119820315****")], &["0", "0", "2"]);
        }
    }
}
