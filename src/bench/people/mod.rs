//! Generates person records with realistic errors, and their ground truth, for benchmarking identity matching.
//!
//! The persons come from the simulated province, including its families, twins and namesakes. Each appears in one to six
//! systems. Systems differ in whether they record the ID number, which calendar they use for birth dates, and how they spell
//! names. About one record in five has no usable ID number.

mod data_entry;
mod home;
mod score;
mod typos;

use std::collections::HashMap;

use time::macros::date;

pub use self::score::{Scores, agreement, score};
use self::{
    data_entry::Clerk,
    home::{DivisionNames, Home},
};
use simulate::{
    places::Geography,
    population::{Family, Person, Population},
    random::Random,
};

/// The simulated current date.
const TODAY: time::Date = date!(2017 - 07 - 03);

/// One system's record of a person.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Entry {
    pub record_id: String,
    pub system: &'static str,
    pub name: Option<String>,
    pub id_number: Option<String>,
    pub birth_date: Option<String>,
    pub sex: Option<String>,
    pub address: Option<String>,
    pub phone: Option<String>,
    /// The ground truth: the number of the person that this record describes.
    pub person: u64,
}

/// The generated records, and the pairs of persons that are easily confused.
#[derive(Debug, Default)]
pub struct People {
    pub entries: Vec<Entry>,
    pub persons: u64,
    pub twins: Vec<(u64, u64)>,
    /// Pairs of different persons with the same name and birth date.
    pub namesakes: Vec<(u64, u64)>,
}

/// Generates `records` person records with data entry errors, in random order, each labelled with the true person that it
/// describes.
pub fn draw(records: usize, seed: u64) -> People {
    let (geography, homes) = (Geography::load(), DivisionNames::load());
    let mut people = People::default();
    let mut first: HashMap<(String, time::Date), u64> = HashMap::new();
    // Request more families than needed. The loop ends when there are enough records.
    for mut family in Population::new(&geography, seed, records as u64 + 16, TODAY) {
        if people.entries.len() >= records {
            break;
        }
        name_twins(&mut family);
        let home = Home::of(&homes, &geography, &family, seed);
        for (index, person) in family.members.iter().enumerate() {
            people.persons += 1;
            let earlier = family.members[..index].iter().filter(|other| other.who.birth == person.who.birth);
            people.twins.extend(earlier.map(|other| (other.who.no, person.who.no)));
            let first_no = *first.entry((person.who.name.clone(), person.who.birth)).or_insert(person.who.no);
            if first_no != person.who.no {
                people.namesakes.push((first_no, person.who.no));
            }
            add_records(person, index, &family, &home, seed, &mut people.entries);
        }
    }
    people.entries.truncate(records);
    Random::new(seed, "order", 0).shuffle(&mut people.entries);
    people
}

/// Renames a twin who by chance got the same name as a sibling, since real parents would avoid that.
fn name_twins(family: &mut Family) {
    for index in 1..family.members.len() {
        let (earlier, rest) = family.members.split_at_mut(index);
        let who = &mut rest[0].who;
        if earlier.iter().any(|other| other.who.birth == who.birth && other.who.name == who.name) {
            let replaced = if who.name.ends_with('宁') { '安' } else { '宁' };
            who.name.pop();
            who.name.push(replaced);
        }
    }
}

fn add_records(person: &Person, index: usize, family: &Family, home: &Home, seed: u64, entries: &mut Vec<Entry>) {
    let mut random = Random::new(seed, "appearances", person.who.no);
    for system in systems(&mut random) {
        let clerk = Clerk::of(system);
        let mut entry = clerk.write(person, index, family, home, &mut random);
        entry.record_id = format!("{}-{}", system, person.who.no);
        entry.person = person.who.no;
        entries.push(entry);
    }
}

/// Randomly picks the names of the one to six simulated source systems in which a person appears.
fn systems(random: &mut Random) -> Vec<&'static str> {
    let count = match random.below(100) {
        0..25 => 1,
        25..45 => 2,
        45..65 => 3,
        65..80 => 4,
        80..92 => 5,
        _ => 6,
    };
    let mut systems = data_entry::SYSTEMS.map(|(name, _)| name).to_vec();
    while systems.len() > count {
        systems.remove(random.index(systems.len()));
    }
    systems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_people_are_plausible_and_reproducible() {
        let people = draw(3_000, 1);
        assert_eq!(people.entries.len(), 3_000);
        assert!((900..1_150).contains(&people.persons), "{}", people.persons);
        assert_eq!(people.entries, draw(3_000, 1).entries);
        assert_ne!(people.entries, draw(3_000, 2).entries);
        let lacking = people.entries.iter().filter(|entry| entry.id_number.is_none()).count();
        assert!((250..750).contains(&lacking), "{lacking} without a number");
    }
}
