//! In-memory storage of the engine's persons, indexed by [`PersonNo`].

use std::sync::Arc;

use super::{
    profile::{HasFields, Profile},
    record::Record,
    score,
    value::Value,
};

/// Index of a person in the engine. Older persons have lower numbers, and the lower number survives a merge.
pub type PersonNo = u32;

/// Number of persons prefetched into the CPU cache at a time.
pub(super) const PREFETCH_COUNT: usize = 8;

/// A person with more movable records than this is never reconsidered, because each new record would rescore all the others.
const MAX_RESCORED: usize = 64;

/// A person in the engine: the combined values of their records.
#[derive(Debug, Clone, Default)]
pub struct Person {
    /// The person's values. Shared with the caller's cache when the engine holds only a subset of all persons.
    pub profile: Arc<Profile>,
    pub records: u32,
    /// Records that may still turn out to be somebody else's.
    pub movable: Vec<Arc<Record>>,
}

impl Person {
    /// Returns the person's records that may still move to someone else, to be scored again when new data arrives. Returns none
    /// if there are more than `MAX_RESCORED`.
    pub(super) fn records_to_rescore(&self) -> &[Arc<Record>] {
        if self.movable.len() > MAX_RESCORED { &[] } else { &self.movable }
    }
}

/// All persons of an engine. The frequently read fields are in a separate compact table, because most of millions of persons
/// are not in the CPU cache.
#[derive(Debug)]
pub struct People {
    all: Vec<Person>,
    summaries: Vec<PersonSummary>,
    /// Index of the ID number field.
    number: Option<usize>,
}

/// The fields of a person that are read for every candidate.
#[derive(Debug, Clone, Copy)]
struct PersonSummary {
    /// The person that this one was merged into, or itself.
    root: PersonNo,
    strong: NumberDigest,
}

/// A 32-bit digest of a person's strong ID number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct NumberDigest(u32);

impl NumberDigest {
    const NONE: Self = Self(0);
    const SEVERAL: Self = Self(1);

    /// Reduces a person's strong (reliable) ID numbers to a 32-bit digest for a quick conflict check. No number gives `NONE`.
    /// Several numbers, or a document other than a resident ID, give `SEVERAL`. That forces a full comparison, because not all
    /// document numbers conflict.
    fn of<'v>(mut numbers: impl Iterator<Item = &'v Value>) -> Self {
        match (numbers.next(), numbers.next()) {
            (None, _) => Self::NONE,
            (Some(Value::Number(number)), None) if number.form == 0 => Self((number.term() >> 32) as u32 | 2),
            _ => Self::SEVERAL,
        }
    }

    /// Returns whether two persons, given by their digests, both have ID numbers but none in common. Returns `None` if only a
    /// full comparison can tell.
    fn is_another(self, other: Self) -> Option<bool> {
        match (self, other) {
            (Self::NONE, _) | (_, Self::NONE) => Some(false),
            (Self::SEVERAL, _) | (_, Self::SEVERAL) => None,
            _ => (self != other).then_some(true),
        }
    }
}

impl People {
    pub fn new(number: Option<usize>) -> Self {
        Self { all: Vec::new(), summaries: Vec::new(), number }
    }

    /// Returns the number of persons ever created, including those merged since.
    pub fn len(&self) -> usize {
        self.all.len()
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Iterates over all persons. Merged persons are empty.
    pub fn iter(&self) -> impl Iterator<Item = &Person> {
        self.all.iter()
    }

    pub fn add(&mut self, person: Person) -> PersonNo {
        let index = PersonNo::try_from(self.all.len()).unwrap_or(PersonNo::MAX);
        self.summaries.push(PersonSummary { root: index, strong: self.strong(&*person.profile) });
        self.all.push(person);
        index
    }

    /// Returns the person into whom `person` was finally merged, or `person` itself if never merged.
    pub fn root(&self, mut person: PersonNo) -> PersonNo {
        loop {
            let next = self.summaries[person as usize].root;
            if next == person {
                return person;
            }
            person = next;
        }
    }

    pub fn get(&self, person: PersonNo) -> &Person {
        &self.all[person as usize]
    }

    pub fn get_mut(&mut self, person: PersonNo) -> &mut Person {
        &mut self.all[person as usize]
    }

    pub fn profile(&self, person: PersonNo) -> &Profile {
        &self.all[person as usize].profile
    }

    /// Prefetches the persons about to be compared, and the first movable record of each. The cache misses then overlap
    /// instead of stalling the comparisons one by one.
    pub fn prefetch(&self, mut persons: impl Iterator<Item = PersonNo>) {
        let near: [Option<&Person>; PREFETCH_COUNT] = std::array::from_fn(|_| persons.next().map(|person| self.get(person)));
        let first_values = near.map(|person| person.and_then(|person| person.profile.first()));
        let loose = near.map(|person| person.filter(|person| person.records > 1)?.movable.first());
        let record_values = loose.map(|record| record.and_then(|record| record.values.first()?.as_ref()));
        std::hint::black_box([first_values.map(term), record_values.map(term)]);
    }

    pub fn replace(&mut self, index: PersonNo, person: Person) {
        self.summaries[index as usize].strong = self.strong(&*person.profile);
        self.all[index as usize] = person;
    }

    /// Modifies a person's profile and refreshes their ID number digest.
    pub fn change(&mut self, person: PersonNo, change: impl FnOnce(&mut Profile)) {
        change(Arc::make_mut(&mut self.all[person as usize].profile));
        self.summaries[person as usize].strong = self.strong(self.profile(person));
    }

    /// Returns whether the record and the person both have strong ID numbers, but none in common.
    pub fn has_another_number(&self, record: &Record, person: PersonNo) -> bool {
        let Some(field) = self.number else { return false };
        let by_digest = self.strong(record).is_another(self.summaries[person as usize].strong);
        by_digest.unwrap_or_else(|| score::two_numbers(field, record, self.profile(person)))
    }

    /// Returns whether two persons both have strong ID numbers, but none in common.
    pub fn have_two_numbers(&self, one: PersonNo, other: PersonNo) -> bool {
        let Some(field) = self.number else { return false };
        let by_digest = self.summaries[one as usize].strong.is_another(self.summaries[other as usize].strong);
        by_digest.unwrap_or_else(|| score::two_numbers(field, self.profile(one), self.profile(other)))
    }

    /// Moves all values and records of `retired` to `survivor`.
    pub fn merge(&mut self, survivor: PersonNo, retired: PersonNo) {
        let merged = std::mem::take(self.get_mut(retired));
        self.summaries[retired as usize].root = survivor;
        self.change(survivor, |profile| profile.merge(&merged.profile));
        let person = self.get_mut(survivor);
        person.records += merged.records;
        for record in merged.movable {
            // An identical record of both persons counts as one from now on, and moves as one.
            if person.movable.iter().any(|existing| existing.id == record.id) {
                person.records -= 1;
                Arc::make_mut(&mut person.profile).forget(&record);
            } else {
                person.movable.push(record);
            }
        }
    }

    fn strong(&self, one: &impl HasFields) -> NumberDigest {
        self.number.map_or(NumberDigest::NONE, |field| NumberDigest::of(score::proven(field, one)))
    }
}

fn term(value: Option<&Value>) -> u64 {
    value.map_or(0, Value::term)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linkage::{Rules, value::Kind};

    #[test]
    fn number_digests_agree_with_the_full_comparison() {
        let rules = Rules::built_in().unwrap();
        let index = rules.of_kind(Kind::Number).unwrap();
        let record = |numbers: &str| {
            let text = |field: usize| (field == index).then(|| numbers.to_owned());
            Record::of(&rules, &(0..rules.fields.len()).map(text).collect::<Vec<_>>())
        };
        let texts = [
            "",
            "11010519491231002X",
            "220171197001010053",
            "110105194912310021",
            "110105491231002",
            "M12345678",
            "M87654321",
            "EA1234567",
        ];
        let records = texts.map(record);
        let mut people = People::new(Some(index));
        // One person per record, and one per pair of records.
        for (at, one) in records.iter().enumerate() {
            for other in &records[at..] {
                let mut profile = Profile::of_one(one);
                profile.absorb(other);
                people.add(Person { profile: Arc::new(profile), records: 2, movable: Vec::new() });
            }
        }
        let everybody = || 0..PersonNo::try_from(people.len()).unwrap();
        for one in everybody() {
            for record in &records {
                let whole = score::two_numbers(index, record, people.profile(one));
                assert_eq!(people.has_another_number(record, one), whole);
            }
            for other in everybody() {
                let whole = score::two_numbers(index, people.profile(one), people.profile(other));
                assert_eq!(people.have_two_numbers(one, other), whole);
            }
        }
        assert!(people.have_two_numbers(8, 15) && !people.have_two_numbers(8, 8));
    }
}
