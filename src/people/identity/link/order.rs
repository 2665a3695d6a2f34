//! The order in which the records of a whole file are linked.

use std::cmp::Reverse;

use rustc_hash::{FxHashMap, FxHashSet};
use smallvec::SmallVec;

use super::{
    compare::compare,
    guard::DROPPED,
    record::{Raw, Record},
    rules::{MOST_FIELDS, Rules},
    score::is_part,
    value::{Kind, Value, hash},
    zeros,
};
use crate::identity::number::Class;

/// A strong number, and the sound of a name that gives it.
type Claim = (u64, u64);

/// Which names give which numbers.
struct Claims<'a> {
    number: Option<usize>,
    name: Option<usize>,
    /// How many records make each.
    support: FxHashMap<Claim, u32>,
    /// Whose a number rather is: of two names the one that more records have, else the one with the greater hash.
    owner: FxHashMap<u64, (u32, u64)>,
    /// How the owners' names are written, of numbers that another name gives too.
    called: FxHashMap<u64, Vec<&'a Value>>,
}

impl<'a> Claims<'a> {
    fn of(rules: &Rules, records: &'a [Record]) -> Self {
        let (number, name) = (rules.of_kind(Kind::Number), rules.of_kind(Kind::Name));
        let mut claims =
            Self { number, name, support: FxHashMap::default(), owner: FxHashMap::default(), called: FxHashMap::default() };
        for record in records {
            if let Some(claim) = claims.made(record) {
                *claims.support.entry(claim).or_default() += 1;
            }
        }
        for ((number, sound), count) in &claims.support {
            let best = claims.owner.entry(*number).or_default();
            *best = (*best).max((*count, *sound));
        }
        claims.called = records.iter().filter_map(|record| Some((claims.anothers(record)?, Vec::new()))).collect();
        for record in records {
            if let Some(((number, sound), name)) = claims.made(record).zip(claims.name(record))
                && claims.owner[&number].1 == sound
                && let Some(known) = claims.called.get_mut(&number).filter(|known| !known.contains(&name))
            {
                known.push(name);
            }
        }
        claims
    }

    fn name<'r>(&self, record: &'r Record) -> Option<&'r Value> {
        record.values[self.name?].as_ref()
    }

    fn made(&self, record: &Record) -> Option<Claim> {
        Some((record.strong(self.number)?, self.name(record).map_or(0, sorted)))
    }

    /// The number of a record, if it is rather another name's. An old one has the term of the new one. Beside an odd one stands a
    /// birthday that shows who else there is.
    fn anothers(&self, record: &Record) -> Option<u64> {
        let number = record.values[self.number?].as_ref().filter(|given| given.is_good_number())?.term();
        (self.owner.get(&number)?.1 != self.name(record).map_or(0, sorted)).then_some(number)
    }

    /// Such a record waits until everybody else is known: then it shows whether the name is a slip or the number a brother's. But not
    /// for a name that says less, and would gather a twin meanwhile, or the children of other fathers.
    fn waits(&self, record: &Record) -> bool {
        let Some(number) = self.anothers(record) else { return false };
        let (Some(name), Some(owners)) = (self.name(record), self.called.get(&number)) else { return true };
        let lacks_dot = has_parts(name) && !owners.iter().any(|owner| has_parts(owner));
        !lacks_dot && (owners.is_empty() || !owners.iter().all(|owner| says_less(owner, name)))
    }
}

fn has_parts(value: &Value) -> bool {
    matches!(value, Value::Name(name) if name.has_parts())
}

/// 周女士, 周明? and 周明 beside 周明凤.
fn says_less(short: &Value, whole: &Value) -> bool {
    let (Value::Name(one), Value::Name(other)) = (short, whole) else { return false };
    let level = compare(Kind::Name, short, whole);
    let is_shortened = level == Some(DROPPED) && one.chars.len() < other.chars.len();
    !is_part(whole) && (is_shortened || is_part(short) && level.is_none_or(|level| level <= DROPPED))
}

/// Good numbers first, those that most records have under the same name before others; then what has a home, a whole number, and says
/// most. What is left to compare depends on the contents only, and on the id where even those are equal.
pub(super) fn order(rules: &Rules, raws: &[Raw], records: &[Record]) -> Vec<usize> {
    let name = rules.of_kind(Kind::Name);
    let claims = Claims::of(rules, records);
    // A record without a name whose number ends in 000 waits too: by then it shows whether twins give that.
    let is_nameless = |record: &Record| zeros::joining(rules, record).is_some() && !zeros::is_named(rules, record);
    let terms =
        |record: &Record| record.values.iter().map(|value| value.as_ref().map(Value::term)).collect::<SmallVec<_, MOST_FIELDS>>();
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
        let support = claims.made(record).map_or(0, |claim| claims.support[&claim]);
        let says = (support, has_home(record), has_number(record), has_mark(record), is_reached(record), record.filled());
        (claims.waits(record) || is_nameless(record), Reverse(says), hash(&terms(record)), raws[*place].id.as_str())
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

#[cfg(test)]
mod tests {
    use crate::identity::link::tests::{HOME, check};

    /// Her whole name waited, and her twin joined what was known of her by then.
    #[test]
    fn a_name_does_not_wait_for_its_own_shortening() {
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
