//! Detects ID numbers that appear with many different names, such as an office's placeholder for persons without a number, or
//! a guardian's number used for all wards.

use rustc_hash::FxHashMap;
use smallvec::SmallVec;

use super::{
    profile::HasFields,
    record::Record,
    rules::Rules,
    score::Scorer,
    value::{Kind, Name, Number, PartialDate, Value, number::HIDDEN},
};

/// Number of distinct surnames from which an ID number counts as shared. No family has this many.
pub const SHARED_NUMBER_SURNAMES: usize = 5;

/// The surnames and names seen with one ID number.
#[derive(Default)]
struct NamesForNumber {
    surnames: SmallVec<char, 4>,
    /// The names that appear with the birth date encoded in the number.
    born: SmallVec<u64, 2>,
}

/// Adds a value to `seen` unless it is already there or [`SHARED_NUMBER_SURNAMES`] values have been collected.
fn add_distinct<T: PartialEq, const N: usize>(seen: &mut SmallVec<T, N>, new: Option<T>) {
    seen.extend(new.filter(|new| seen.len() < SHARED_NUMBER_SURNAMES && !seen.contains(new)));
}

/// Removes from `records` the ID numbers that appear with many different surnames, such as an office's placeholder. The records
/// must be parsed [as stated](Record::as_stated).
///
/// If exactly one name appears with the birth date that the number encodes, the records with that name keep the number. If many
/// names do, the date was copied from the number and is removed too.
pub(super) fn forget_common_numbers(rules: &Rules, records: &mut [Record]) {
    let [Some(name), Some(number), Some(date)] = [Kind::Name, Kind::Number, Kind::Date].map(|kind| rules.of_kind(kind)) else {
        return;
    };
    let mut names_by_number: FxHashMap<u64, NamesForNumber> = FxHashMap::default();
    for record in &*records {
        if let (Some(full_name), Some(id_number)) = (whole_name(record, name), whole_number(record, number)) {
            let all = names_by_number.entry(id_number.term()).or_default();
            let has_birth_date = matches!(&record.values[date], Some(Value::Date(day)) if day.date().is_some_and(|day| id_number.birth == Some(day)));
            add_distinct(&mut all.surnames, full_name.chars.first().copied());
            add_distinct(&mut all.born, has_birth_date.then_some(full_name.term));
        }
    }
    names_by_number.retain(|_, all| all.surnames.len() >= SHARED_NUMBER_SURNAMES);
    if names_by_number.is_empty() {
        return;
    }
    for record in records {
        let Some(all) = whole_number(record, number).and_then(|id_number| names_by_number.get(&id_number.term())) else {
            continue;
        };
        if all.born.len() >= SHARED_NUMBER_SURNAMES {
            record.forget_birthday_of(number);
        }
        let is_owner =
            all.born.len() == 1 && whole_name(record, name).is_some_and(|full_name| all.born.contains(&full_name.term));
        if !is_owner {
            record.values[number] = None;
        }
    }
}

impl Scorer {
    /// Returns whether `value` is a placeholder that both `one` and `other` use: an ID number [used with many
    /// surnames](Self::common), or the birth date encoded in it. The number must appear on both sides, and count as evidence of
    /// identity for neither.
    pub(super) fn is_common(&self, value: &Value, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(field) = self.number else { return false };
        let is_common_number = |candidate: &Value| match candidate {
            Value::Number(number) if !number.class.is_evidence() && self.common.contains(&number.term()) => {
                candidate == value || number.birth.is_some_and(|born| *value == Value::Date(PartialDate::of(born)))
            }
            _ => false,
        };
        one.each(field).any(|left| is_common_number(left) && other.each(field).any(|right| left == right))
    }
}

/// Returns the first character of the record's name, if the name is complete and in Chinese characters.
pub fn surname(rules: &Rules, record: &Record) -> Option<char> {
    whole_name(record, rules.of_kind(Kind::Name)?)?.chars.first().copied()
}

/// Returns the record's name unless it is partial or in Latin letters, which would count one surname several times.
fn whole_name(record: &Record, field: usize) -> Option<&Name> {
    match &record.values[field] {
        Some(Value::Name(name)) if !name.is_partial() && !name.is_latin() => Some(&**name),
        _ => None,
    }
}

/// Returns the record's ID number unless it is masked or made up from county and birth date. Many persons legitimately share
/// such a number.
pub fn whole_number(record: &Record, field: usize) -> Option<&Number> {
    match &record.values[field] {
        Some(Value::Number(number)) if !number.may_be_made_up() && !number.chars().contains(&HIDDEN) => Some(number),
        _ => None,
    }
}
