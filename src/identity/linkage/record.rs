//! Raw and normalised records for record linkage.

use super::{
    profile::Profile,
    rules::Rules,
    score,
    value::{Kind, PartialDate, Value, age, implies_borrowed_number},
};
use crate::linkage::value::class::Class;

/// An unparsed source record about one person, with strings in the field order of the rules.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RawRecord {
    pub id: String,
    pub system: String,
    pub texts: Vec<Option<String>>,
}

/// A parsed and normalised record.
#[derive(Debug, Clone)]
pub struct Record {
    /// Identifies the record when it moves to another person. 0 for a record that never moves.
    pub id: u64,
    /// One value or none for each field of the rules.
    pub values: Vec<Option<Value>>,
    /// Bit mask of the fields that the source left empty and that were derived from the ID number.
    pub derived: u64,
}

impl Record {
    /// Parses and normalises a record. A missing birth date or sex is derived from the ID number.
    pub fn of(rules: &Rules, texts: &[Option<String>]) -> Self {
        Self::read(rules, texts, true)
    }

    /// Parses and normalises a record without deriving any value from the ID number.
    pub fn as_stated(rules: &Rules, texts: &[Option<String>]) -> Self {
        Self::read(rules, texts, false)
    }

    fn read(rules: &Rules, texts: &[Option<String>], derives: bool) -> Self {
        let read = |(index, field): (usize, &super::rules::Field)| field.read(texts.get(index)?.as_deref()?);
        let mut record = Self { id: 0, derived: 0, values: rules.fields.iter().enumerate().map(read).collect() };
        record.resolve_number_owner(rules, texts);
        record.set_child_birth_year(rules, texts);
        record.derive_from_number(rules, derives)
    }

    /// Fills the missing values of a record [as stated](Self::as_stated) from its ID number.
    pub fn completed(self, rules: &Rules) -> Self {
        self.derive_from_number(rules, true)
    }

    fn derive_from_number(mut self, rules: &Rules, derives: bool) -> Self {
        for (index, field) in rules.fields.iter().enumerate() {
            if let Some(number) = field.from_number {
                self.derive(index, number, field.kind, derives);
            }
        }
        self
    }

    /// Keeps the record from being linked by an ID number that is not its subject's own. The number is marked as borrowed or
    /// dropped if the name describes the holder's relative (王丽之子) or someone who cannot have a number, or if a label says that
    /// it is someone else's.
    ///
    /// Also drops a placeholder number, and fills a missing sex from the name. `texts` are the record's raw field strings.
    fn resolve_number_owner(&mut self, rules: &Rules, texts: &[Option<String>]) {
        let (Some(name), Some(number)) = (rules.of_kind(Kind::Name), rules.of_kind(Kind::Number)) else { return };
        if matches!(&self.values[number], Some(Value::Number(given)) if given.is_dummy()) {
            self.values[number] = None;
        }
        let (mut name_value, mut given) = (self.values[name].take(), self.values[number].take());
        match (&mut name_value, &mut given) {
            (Some(Value::Name(name_value)), Some(Value::Number(given))) => name_value.resolve_relation(given),
            (Some(Value::Name(name_value)), _) => name_value.resolve_relation_without_number(),
            (_, Some(Value::Number(number))) => {
                let born =
                    number.birth.or_else(|| number.with_genuine_zeros()?.birth).map(|born| Value::Date(PartialDate::of(born)));
                let has_that_birth_date = born.is_some() && self.values.contains(&born);
                if texts
                    .get(name)
                    .and_then(Option::as_deref)
                    .is_some_and(|text| implies_borrowed_number(text, has_that_birth_date))
                {
                    given = None;
                }
            }
            _ => {}
        }
        // A borrowed number distinguishes the relatives of the named person. Next to a person's own name it would make
        // siblings look the same.
        let text = texts.get(number).and_then(Option::as_deref).unwrap_or_default();
        let stated = match rules.of_kind(Kind::Date).map(|index| &self.values[index]) {
            Some(Some(Value::Date(day))) => Some(*day),
            _ => None,
        };
        if let Some(Value::Number(it)) = &given
            && !it.is_borrowed()
            && it.is_labelled_anothers(text, stated)
        {
            given = it.disowned(stated).map(Value::Number);
        }
        if let (Some(Value::Name(name_value)), Some(sex)) = (&name_value, rules.of_kind(Kind::Category)) {
            self.values[sex] = self.values[sex].take().or_else(|| Value::read(Kind::Category, name_value.sex?));
        }
        (self.values[name], self.values[number]) = (name_value, given);
    }

    /// Converts a child's age in the birth date field to a birth year, to distinguish the child from its mother. Skipped if the
    /// name already describes it as someone's child.
    fn set_child_birth_year(&mut self, rules: &Rules, texts: &[Option<String>]) {
        let Some(date) = rules.of_kind(Kind::Date).filter(|date| self.values[*date].is_none()) else { return };
        let Some(text) = texts.get(date).and_then(Option::as_deref) else { return };
        let mut born = None;
        for value in self.values.iter().flatten() {
            match value {
                Value::Name(name) if !name.kin.is_own() => return,
                Value::Number(number) => born = number.shown_birth().map(PartialDate::of),
                _ => {}
            }
        }
        self.values[date] = age::year_of_child(text, born).map(Value::Date);
    }

    /// Drops the record's birth date if it equals the date encoded in the ID number, whose field index is `number`. Source
    /// systems copy it from there even if the ID number is unreliable.
    pub(super) fn forget_birthday_of(&mut self, number: usize) {
        let Some(Value::Number(given)) = &self.values[number] else { return };
        let born = given.birth.map(|born| Value::Date(PartialDate::of(born)));
        for value in self.values.iter_mut().filter(|value| **value == born) {
            *value = None;
        }
    }

    /// Rebuilds a record from the profile of a person who has exactly one record. A birth date or sex that agrees with the ID
    /// number is marked as derived from that number.
    pub fn from_single_profile(rules: &Rules, profile: &Profile) -> Self {
        let values = (0..rules.fields.len()).map(|field| profile.of(field).next().cloned()).collect();
        let mut record = Self { id: 0, derived: 0, values };
        for (index, field) in rules.fields.iter().enumerate() {
            if let Some(number) = field.from_number {
                let stated = record.values[index].take();
                record.derive(index, number, field.kind, true);
                if stated.is_some() && record.values[index] != stated {
                    record.values[index] = stated;
                    record.derived &= !(1 << index);
                }
            }
        }
        record
    }

    fn derive(&mut self, field: usize, number: usize, kind: Kind, derives: bool) {
        let born = match &self.values[number] {
            Some(Value::Number(number)) => number.birth,
            _ => None,
        };
        // An epoch date is a placeholder if the ID number gives another birth date.
        let is_placeholder = |day: &PartialDate| day.is_epoch() && born.is_some_and(|born| day.date() != Some(born));
        if matches!(&self.values[field], Some(Value::Date(day)) if is_placeholder(day)) {
            self.values[field] = None;
        }
        // A 15-digit number does not encode the century.
        let is_old = matches!(&self.values[number], Some(Value::Number(number)) if number.class == Class::Old);
        if let (Some(Value::Date(day)), Some(born)) = (&mut self.values[field], born)
            && day.date().is_none_or(|day| day != born && !is_old)
            && day.is_short_for(PartialDate::of(born))
        {
            *day = PartialDate::of(born);
        }
        let stated = match &self.values[field] {
            Some(Value::Date(day)) => Some(*day),
            _ => None,
        };
        let is_wanted = derives && self.values[field].is_none();
        // Without a name, the few visible digits of a masked number would count twice and cause a link.
        let is_named =
            self.values.iter().flatten().any(|value| matches!(value, Value::Name(_)) && !score::is_partial_name(value));
        let Some(Value::Number(number)) = &mut self.values[number] else { return };
        if let Some(stated) = stated {
            number.compare_birth(stated);
        }
        let derived = match kind {
            _ if !is_wanted || (number.is_masked() && !is_named) => None,
            Kind::Date => number.shown_birth().map(|birth| Value::Date(PartialDate::of(birth))),
            Kind::Category => {
                number.shown_sex().filter(|_| number.class != Class::Odd).and_then(|sex| Value::read(Kind::Category, sex))
            }
            _ => None,
        };
        if derived.is_some() {
            self.values[field] = derived;
            self.derived |= 1 << field;
        }
    }

    /// Returns a copy of the record whose ID number no longer counts as evidence, and without the birth date and sex derived
    /// from it. `number` is the index of the ID number field.
    pub fn without_number(&self, number: Option<usize>) -> Self {
        let mut record = self.clone();
        if let Some(Some(Value::Number(number))) = number.map(|index| &mut record.values[index]) {
            number.class = Class::Odd;
        }
        for (index, value) in record.values.iter_mut().enumerate() {
            if self.derived & (1 << index) != 0 {
                *value = None;
            }
        }
        record.derived = 0;
        record
    }

    /// Returns a record with only this record's ID number and the values derived from it.
    pub fn number_alone(&self, rules: &Rules) -> Self {
        let values = self.values.iter().map(|value| value.as_ref().filter(|value| matches!(value, Value::Number(_))).cloned());
        Self { id: 0, derived: 0, values: values.collect() }.completed(rules)
    }

    /// Returns the hash of the record's ID number if it is strong (a valid resident ID number or another document's number),
    /// otherwise `None`. `number` is the index of the ID number field.
    pub fn strong(&self, number: Option<usize>) -> Option<u64> {
        score::strong(number?, self).next()
    }

    /// Estimates the heap memory in bytes.
    pub fn bytes(&self) -> usize {
        self.values.capacity() * size_of::<Option<Value>>()
            + self.values.iter().flatten().map(super::profile::heap).sum::<usize>()
    }

    /// Returns false if the field's value was derived from the ID number, and true otherwise.
    pub fn states(&self, field: usize) -> bool {
        self.derived & (1 << field) == 0
    }

    /// Returns the number of fields that have a value.
    pub fn filled(&self) -> usize {
        self.values.iter().flatten().count()
    }
}
