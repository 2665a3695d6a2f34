//! Numbers that many names give: what an office types for all who have none, or that of a guardian for all wards.

use rustc_hash::FxHashMap;
use smallvec::SmallVec;

use super::{
    profile::Holds,
    record::Record,
    rules::Rules,
    score::Judge,
    value::{Day, Kind, Name, Number, Value, number::HIDDEN},
};

/// No family has so many surnames.
pub const MANY: usize = 5;

/// Who gives one number.
#[derive(Default)]
struct Givers {
    surnames: SmallVec<char, 4>,
    /// The names beside which its birthday is stated.
    born: SmallVec<u64, 2>,
}

/// Notes each once, until there are many.
fn note<T: PartialEq, const N: usize>(seen: &mut SmallVec<T, N>, new: Option<T>) {
    seen.extend(new.filter(|new| seen.len() < MANY && !seen.contains(new)));
}

/// Takes such a number from the records [as stated](Record::as_stated). It stays with a name that alone has its birthday; where many
/// have that, it was filled in from the number and goes too.
pub(super) fn forget_common_numbers(rules: &Rules, records: &mut [Record]) {
    let [Some(name), Some(number), Some(date)] = [Kind::Name, Kind::Number, Kind::Date].map(|kind| rules.of_kind(kind)) else {
        return;
    };
    let mut givers: FxHashMap<u64, Givers> = FxHashMap::default();
    for record in &*records {
        if let (Some(called), Some(given)) = (whole_name(record, name), whole_number(record, number)) {
            let all = givers.entry(given.term()).or_default();
            let is_born_so =
                matches!(&record.values[date], Some(Value::Date(day)) if day.date().is_some_and(|day| given.birth == Some(day)));
            note(&mut all.surnames, called.chars.first().copied());
            note(&mut all.born, is_born_so.then_some(called.term));
        }
    }
    givers.retain(|_, all| all.surnames.len() >= MANY);
    if givers.is_empty() {
        return;
    }
    for record in records {
        let Some(all) = whole_number(record, number).and_then(|given| givers.get(&given.term())) else { continue };
        if all.born.len() >= MANY {
            record.forget_birthday_of(number);
        }
        let is_owner = all.born.len() == 1 && whole_name(record, name).is_some_and(|called| all.born.contains(&called.term));
        if !is_owner {
            record.values[number] = None;
        }
    }
}

impl Judge {
    /// Whether a value is a [common](Self::common) number that both give and neither holds, or the birthday in it.
    pub(super) fn is_common(&self, value: &Value, one: &impl Holds, other: &impl Holds) -> bool {
        let Some(place) = self.number else { return false };
        let is_it = |given: &Value| match given {
            Value::Number(number) if !number.class.is_evidence() && self.common.contains(&number.term()) => {
                given == value || number.birth.is_some_and(|born| *value == Value::Date(Day::of(born)))
            }
            _ => false,
        };
        one.each(place).any(|left| is_it(left) && other.each(place).any(|right| left == right))
    }
}

/// The first character of a name that is whole.
pub fn surname(rules: &Rules, record: &Record) -> Option<char> {
    whole_name(record, rules.of_kind(Kind::Name)?)?.chars.first().copied()
}

/// Letters and masks would count one surname several times.
fn whole_name(record: &Record, place: usize) -> Option<&Name> {
    match &record.values[place] {
        Some(Value::Name(name)) if !name.is_partial() && !name.is_in_letters() => Some(&**name),
        _ => None,
    }
}

/// One that is masked, or made of county and birthday, is rightly the same for many.
pub fn whole_number(record: &Record, place: usize) -> Option<&Number> {
    match &record.values[place] {
        Some(Value::Number(number)) if !number.may_be_made_up() && !number.chars().contains(&HIDDEN) => Some(number),
        _ => None,
    }
}
