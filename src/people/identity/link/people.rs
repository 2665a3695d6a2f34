//! The persons of an index, by place.

use std::sync::Arc;

use super::{
    profile::{Holds, Profile},
    record::Record,
    score,
    value::Value,
};

/// Place of a person. The older of two has the lower one, and keeps it when they are merged.
pub type PersonNo = u32;

/// Persons whose memory is read ahead.
pub(super) const WARM: usize = 8;

/// Who has more records that may move gets no second thoughts: each new one would have all the others weighed again.
const MOST_DOUBTED: usize = 64;

/// A person.
#[derive(Debug, Clone, Default)]
pub struct Person {
    /// Shared with whoever keeps the person while the engine is only for some of all persons.
    pub profile: Arc<Profile>,
    pub records: u32,
    /// Records that may still turn out to be somebody else's.
    pub loose: Vec<Arc<Record>>,
}

impl Person {
    /// The records that are weighed again when something new is known.
    pub(super) fn doubted(&self) -> &[Arc<Record>] {
        if self.loose.len() > MOST_DOUBTED { &[] } else { &self.loose }
    }
}

/// All persons. What is asked of many for each record stands in a table of its own: of millions most are not in the cache.
#[derive(Debug)]
pub struct People {
    all: Vec<Person>,
    briefs: Vec<Brief>,
    /// The field of identity numbers.
    number: Option<usize>,
}

/// What is asked of every neighbour.
#[derive(Debug, Clone, Copy)]
struct Brief {
    /// The person that this one turned out to be; itself, if none.
    root: PersonNo,
    strong: Strong,
}

/// The strong number of a person, in short.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Strong(u32);

impl Strong {
    const NONE: Self = Self(0);
    const SEVERAL: Self = Self(1);

    /// Numbers of other documents take a closer look always: not all of them contradict.
    fn of<'v>(mut numbers: impl Iterator<Item = &'v Value>) -> Self {
        match (numbers.next(), numbers.next()) {
            (None, _) => Self::NONE,
            (Some(Value::Number(number)), None) if number.form == 0 => Self((number.term() >> 32) as u32 | 2),
            _ => Self::SEVERAL,
        }
    }

    /// Whether both have numbers, and none in common; nothing, when it takes a closer look.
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
        Self { all: Vec::new(), briefs: Vec::new(), number }
    }

    /// Persons ever made; those merged since are among them.
    pub fn len(&self) -> usize {
        self.all.len()
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Every person, merged ones empty.
    pub fn iter(&self) -> impl Iterator<Item = &Person> {
        self.all.iter()
    }

    pub fn add(&mut self, person: Person) -> PersonNo {
        let place = PersonNo::try_from(self.all.len()).unwrap_or(PersonNo::MAX);
        self.briefs.push(Brief { root: place, strong: self.strong(&*person.profile) });
        self.all.push(person);
        place
    }

    /// The person that counts today for a place that was given out at any time.
    pub fn root(&self, mut person: PersonNo) -> PersonNo {
        loop {
            let next = self.briefs[person as usize].root;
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

    /// Reads something of each person who is about to be compared, and of the first of its records that may still move: what is not
    /// in the cache comes side by side then, and not one after the other in the middle of the comparing.
    pub fn warm(&self, mut persons: impl Iterator<Item = PersonNo>) {
        let near: [Option<&Person>; WARM] = std::array::from_fn(|_| persons.next().map(|person| self.get(person)));
        let known = near.map(|person| person.and_then(|person| person.profile.first()));
        let loose = near.map(|person| person.filter(|person| person.records > 1)?.loose.first());
        let said = loose.map(|record| record.and_then(|record| record.values.first()?.as_ref()));
        std::hint::black_box([known.map(term), said.map(term)]);
    }

    pub fn replace(&mut self, place: PersonNo, person: Person) {
        self.briefs[place as usize].strong = self.strong(&*person.profile);
        self.all[place as usize] = person;
    }

    /// Changes what is known of a person.
    pub fn change(&mut self, person: PersonNo, change: impl FnOnce(&mut Profile)) {
        change(Arc::make_mut(&mut self.all[person as usize].profile));
        self.briefs[person as usize].strong = self.strong(self.profile(person));
    }

    /// Whether record and person have strong numbers, and none in common.
    pub fn has_another_number(&self, record: &Record, person: PersonNo) -> bool {
        let Some(place) = self.number else { return false };
        let brief = self.strong(record).is_another(self.briefs[person as usize].strong);
        brief.unwrap_or_else(|| score::two_numbers(place, record, self.profile(person)))
    }

    /// Whether two persons have strong numbers, and none in common.
    pub fn have_two_numbers(&self, one: PersonNo, other: PersonNo) -> bool {
        let Some(place) = self.number else { return false };
        let brief = self.briefs[one as usize].strong.is_another(self.briefs[other as usize].strong);
        brief.unwrap_or_else(|| score::two_numbers(place, self.profile(one), self.profile(other)))
    }

    /// All that was known of a person goes to another.
    pub fn merge(&mut self, survivor: PersonNo, retired: PersonNo) {
        let gone = std::mem::take(self.get_mut(retired));
        self.briefs[retired as usize].root = survivor;
        self.change(survivor, |profile| profile.merge(&gone.profile));
        let person = self.get_mut(survivor);
        person.records += gone.records;
        for record in gone.loose {
            // What was said of both is one record from now on, and moves as one.
            if person.loose.iter().any(|known| known.id == record.id) {
                person.records -= 1;
                Arc::make_mut(&mut person.profile).forget(&record);
            } else {
                person.loose.push(record);
            }
        }
    }

    fn strong(&self, one: &impl Holds) -> Strong {
        self.number.map_or(Strong::NONE, |place| Strong::of(score::proven(place, one)))
    }
}

fn term(value: Option<&Value>) -> u64 {
    value.map_or(0, Value::term)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::link::{Rules, value::Kind};

    #[test]
    fn short_numbers_say_the_same_as_whole_ones() {
        let rules = Rules::built_in().unwrap();
        let place = rules.of_kind(Kind::Number).unwrap();
        let record = |numbers: &str| {
            let text = |field: usize| (field == place).then(|| numbers.to_owned());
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
        let mut people = People::new(Some(place));
        // One person of each record, and one of each two.
        for (at, one) in records.iter().enumerate() {
            for other in &records[at..] {
                let mut profile = Profile::of_one(one);
                profile.absorb(other);
                people.add(Person { profile: Arc::new(profile), records: 2, loose: Vec::new() });
            }
        }
        let everybody = || 0..PersonNo::try_from(people.len()).unwrap();
        for one in everybody() {
            for record in &records {
                let whole = score::two_numbers(place, record, people.profile(one));
                assert_eq!(people.has_another_number(record, one), whole);
            }
            for other in everybody() {
                let whole = score::two_numbers(place, people.profile(one), people.profile(other));
                assert_eq!(people.have_two_numbers(one, other), whole);
            }
        }
        assert!(people.have_two_numbers(8, 15) && !people.have_two_numbers(8, 8));
    }
}
