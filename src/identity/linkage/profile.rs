//! A person's profile: all distinct values from their records.

use std::ops::Range;

use super::{record::Record, rules::MAX_FIELDS, value::Value};

/// Maximum number of distinct values kept per field. Further values add no information.
const MAX_VALUES_PER_FIELD: usize = 8;

/// The distinct values of a person, sorted by field.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Profile {
    values: Vec<CountedValue>,
    /// Offset of each field's first value in `values`, plus the end offset. Precomputed, because a comparison needs them
    /// about a hundred times.
    starts: [u8; MAX_FIELDS + 1],
}

/// A value in a profile. `times` counts the records that have it, and `stated` those that state it explicitly instead of
/// deriving it from their ID number.
#[derive(Debug, Clone, PartialEq, Eq)]
struct CountedValue {
    field: u8,
    times: u8,
    stated: u8,
    value: Value,
}

impl Profile {
    /// Builds a profile from a single record.
    pub fn of_one(record: &Record) -> Self {
        let mut profile = Self::default();
        profile.absorb(record);
        profile
    }

    /// Adds the field values of a record to the person's profile, and counts how many records have each value.
    pub fn absorb(&mut self, record: &Record) {
        if self.values.is_empty() {
            self.values.reserve_exact(record.filled());
        }
        for (field, value) in record.values.iter().enumerate() {
            if let Some(value) = value {
                self.add(u8::try_from(field).unwrap_or(u8::MAX), value, 1, u8::from(record.states(field)));
            }
        }
    }

    /// Adds the values of another profile.
    pub fn merge(&mut self, other: &Self) {
        for counted in &other.values {
            self.add(counted.field, &counted.value, counted.times, counted.stated);
        }
    }

    fn add(&mut self, field: u8, value: &Value, times: u8, stated: u8) {
        let Some(range) = self.field_range(field.into()) else { return };
        let end = range.end;
        let existing = self.values.get_mut(range).unwrap_or_default();
        if let Some(counted) = existing.iter_mut().find(|counted| counted.value == *value) {
            counted.times = counted.times.saturating_add(times);
            counted.stated = counted.stated.saturating_add(stated);
            return;
        }
        if existing.len() >= MAX_VALUES_PER_FIELD {
            return;
        }
        self.values.reserve_exact(1);
        self.values.insert(end, CountedValue { field, times, stated, value: value.clone() });
        self.starts[usize::from(field) + 1..].iter_mut().for_each(|start| *start += 1);
    }

    /// Removes a record's values from the person's profile. A value stays if another record also has it.
    pub fn forget(&mut self, record: &Record) {
        self.values.retain_mut(|counted| {
            let given = record.values.get(usize::from(counted.field)).and_then(Option::as_ref) == Some(&counted.value);
            counted.times = counted.times.saturating_sub(u8::from(given));
            counted.stated = counted.stated.saturating_sub(u8::from(given && record.states(usize::from(counted.field))));
            if counted.times == 0 {
                self.starts[usize::from(counted.field) + 1..].iter_mut().for_each(|start| *start -= 1);
            }
            counted.times > 0
        });
    }

    /// Makes the ID number with hash `number` in `field` count as evidence for this person again, after it was treated as
    /// someone else's.
    pub fn confirm_number(&mut self, field: usize, number: u64) {
        for counted in
            self.values.iter_mut().filter(|counted| usize::from(counted.field) == field && counted.value.term() == number)
        {
            if let Value::Number(number) = &mut counted.value {
                number.restore_class();
            }
        }
    }

    /// Returns the first value stored in the person's profile, in field order. That is the name if the person has one. Returns
    /// `None` for an empty profile.
    pub fn first(&self) -> Option<&Value> {
        self.values.first().map(|counted| &counted.value)
    }

    /// Returns the person's distinct values for the field with this index in the matching rules.
    pub fn of(&self, field: usize) -> impl Iterator<Item = &Value> + Clone {
        self.counted(field).map(|counted| &counted.value)
    }

    fn counted(&self, field: usize) -> std::slice::Iter<'_, CountedValue> {
        self.field_range(field).and_then(|range| self.values.get(range)).unwrap_or_default().iter()
    }

    fn field_range(&self, field: usize) -> Option<Range<usize>> {
        Some(usize::from(*self.starts.get(field)?)..usize::from(*self.starts.get(field + 1)?))
    }

    /// Returns whether the profile already contains every value of the record.
    pub fn covers(&self, record: &Record) -> bool {
        let mut values = record.values.iter().enumerate();
        values.all(|(field, value)| value.as_ref().is_none_or(|value| self.of(field).any(|existing| existing == value)))
    }

    /// Estimates the heap memory in bytes.
    pub fn bytes(&self) -> usize {
        self.values.capacity() * size_of::<CountedValue>() + self.values.iter().map(|counted| heap(&counted.value)).sum::<usize>()
    }
}

/// Estimates the heap memory of a value in bytes.
pub(super) fn heap(value: &Value) -> usize {
    match value {
        Value::Name(name) => size_of_val(&**name),
        Value::Text(text) => 24 + text.plain.len(),
        _ => 0,
    }
}

/// Access to values by field, for comparing records and persons alike.
pub trait HasFields {
    fn each(&self, field: usize) -> impl Iterator<Item = &Value> + Clone;

    /// Returns the number of records that have a value in the field.
    fn times(&self, field: usize) -> u32;

    /// Returns how many records of this person have `value` in `field`. The caller must pass a value that the field contains.
    /// The default returns 1, as for a single record.
    fn givers(&self, _field: usize, _value: &Value) -> u32 {
        1
    }

    /// Returns the values that a record states explicitly, excluding those only derived from an ID number.
    fn stated(&self, field: usize) -> impl Iterator<Item = &Value> + Clone;
}

impl HasFields for Profile {
    fn each(&self, field: usize) -> impl Iterator<Item = &Value> + Clone {
        self.of(field)
    }

    fn times(&self, field: usize) -> u32 {
        self.counted(field).map(|counted| u32::from(counted.times)).sum()
    }

    fn givers(&self, field: usize, value: &Value) -> u32 {
        let mut held = self.counted(field);
        held.find(|held| held.value == *value).map_or(0, |held| u32::from(held.times))
    }

    fn stated(&self, field: usize) -> impl Iterator<Item = &Value> + Clone {
        self.counted(field).filter(|counted| counted.stated > 0).map(|counted| &counted.value)
    }
}

/// A view of a person's profile without one of its records.
pub struct ProfileWithout<'a> {
    pub profile: &'a Profile,
    pub without: &'a Record,
}

impl HasFields for ProfileWithout<'_> {
    fn each(&self, field: usize) -> impl Iterator<Item = &Value> + Clone {
        let given = self.without.values.get(field).and_then(Option::as_ref);
        let counted = self.profile.counted(field);
        counted.filter(move |counted| counted.times > 1 || given != Some(&counted.value)).map(|counted| &counted.value)
    }

    fn times(&self, field: usize) -> u32 {
        self.profile.times(field).saturating_sub(self.without.times(field))
    }

    fn givers(&self, field: usize, value: &Value) -> u32 {
        self.profile.givers(field, value).saturating_sub(u32::from(self.without.each(field).any(|given| given == value)))
    }

    fn stated(&self, field: usize) -> impl Iterator<Item = &Value> + Clone {
        let given = self.without.stated(field).next();
        let counted = self.profile.counted(field);
        counted.filter(move |counted| counted.stated > u8::from(given == Some(&counted.value))).map(|counted| &counted.value)
    }
}

/// A view of a record without its ID number and the values derived from it.
pub struct WithoutNumber<'a> {
    pub record: &'a Record,
    /// Index of the ID number field.
    pub number: usize,
}

impl HasFields for WithoutNumber<'_> {
    fn each(&self, field: usize) -> impl Iterator<Item = &Value> + Clone {
        self.record.stated(field).filter(move |_| field != self.number)
    }

    fn times(&self, field: usize) -> u32 {
        u32::from(self.each(field).next().is_some())
    }

    fn stated(&self, field: usize) -> impl Iterator<Item = &Value> + Clone {
        self.each(field)
    }
}

impl HasFields for Record {
    fn each(&self, field: usize) -> impl Iterator<Item = &Value> + Clone {
        self.values.get(field).and_then(Option::as_ref).into_iter()
    }

    fn times(&self, field: usize) -> u32 {
        u32::from(self.values.get(field).is_some_and(Option::is_some))
    }

    fn stated(&self, field: usize) -> impl Iterator<Item = &Value> + Clone {
        self.each(field).filter(move |_| self.states(field))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_keep_their_values_through_absorb_merge_and_forget() {
        let record = |first: Option<u64>, last: u64| {
            let mut values = vec![None; MAX_FIELDS];
            (values[0], values[MAX_FIELDS - 1]) = (first.map(Value::Category), Some(Value::Category(last)));
            Record { id: 0, derived: 0, values }
        };
        let terms =
            |profile: &Profile| [0, 1, MAX_FIELDS - 1].map(|field| profile.of(field).map(Value::term).collect::<Vec<_>>());
        let mut profile = Profile::of_one(&record(None, 1));
        profile.absorb(&record(Some(2), 3));
        profile.merge(&Profile::of_one(&record(Some(4), 1)));
        assert_eq!(terms(&profile), [vec![2, 4], vec![], vec![1, 3]]);
        profile.forget(&record(Some(2), 3));
        assert_eq!(terms(&profile), [vec![4], vec![], vec![1]]);
        assert_eq!((profile.times(MAX_FIELDS - 1), profile.times(MAX_FIELDS)), (2, 0));
    }
}
