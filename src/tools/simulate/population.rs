//! Generates the population that all systems share: families, their members and their benefits.
//!
//! Families are generated one at a time and then dropped. Only the issued ID numbers are kept, at four bytes each, so a
//! million persons need about ten megabytes. Elderly and poor people are over-represented, because civil affairs mostly deals
//! with them.

pub(crate) mod unserved;

use rustc_hash::FxHashSet;
use time::Date;

use super::banks::{self, Bank};
use super::benefits::{self, Dibao, SeniorBenefit};
use super::calendar;
use super::names::{self, Ethnicity};
use super::numbers;
use super::places::{Geography, Locality};
use super::random::Random;
use super::roles::{Role, roles};

/// A person's true identity, as written to the ground truth. It can be kept after the family is dropped.
#[derive(Debug, Clone)]
pub struct TrueIdentity {
    /// Serial number, starting at 1.
    pub no: u64,
    /// The true name.
    pub name: String,
    /// The correct 18-character ID number, whatever the systems recorded.
    pub number: String,
    /// The date of birth, which is also in the ID number.
    pub birth: Date,
    /// True for men, whose ID numbers have an odd order code.
    pub man: bool,
}

/// A person of the population.
#[derive(Debug, Clone)]
pub struct Person {
    /// The person's true identity.
    pub who: TrueIdentity,
    /// The ethnic group, which determines the name and the `NATION` code.
    pub ethnicity: Ethnicity,
    /// Relation to the head of household, GB/T 4761.
    pub relation: &'static str,
    /// An 11-digit mobile number that reaches no phone.
    pub mobile: String,
    /// The bank to which benefits are paid.
    pub bank: &'static Bank,
    /// A card number with a valid Luhn digit.
    pub account: String,
    /// Day of death, if in the last three months.
    pub died: Option<Date>,
    /// The old-age allowance, from the age of 80.
    pub senior: Option<SeniorBenefit>,
}

/// A household.
#[derive(Debug, Clone)]
pub struct Family {
    /// Serial number, starting at 1.
    pub no: u64,
    /// Village or community of registration and residence.
    pub place: Locality,
    /// The first member is the head.
    pub members: Vec<Person>,
    /// The urban dibao case, which some urban families have.
    pub dibao: Option<Dibao>,
}

/// An iterator that generates families until the wanted number of persons is reached.
#[derive(Debug)]
pub struct Population<'a> {
    places: &'a Geography,
    seed: u64,
    today: Date,
    wanted: u64,
    persons: u64,
    families: u64,
    used: FxHashSet<u32>,
    elders: Vec<Namesake>,
}

/// An adult whose name and date of birth may be reused in another family.
#[derive(Debug, Clone)]
struct Namesake {
    name: String,
    birth: Date,
    man: bool,
    ethnicity: Ethnicity,
}

/// How many adults are remembered as possible namesakes.
const NAMESAKES: usize = 64;
/// Rate per 10,000 adults who share their name and date of birth with another adult.
const NAMESAKE_RATE: u64 = 30;

impl Family {
    /// Returns the family's head and their partner as `(man, woman)`. Returns `None` if the head has no partner of the other sex.
    pub fn couple(&self) -> Option<(&Person, &Person)> {
        let head = self.members.first()?;
        let partner = self.members.iter().find(|person| matches!(person.relation, "11" | "12"))?;
        if head.who.man == partner.who.man {
            return None;
        }
        Some(if head.who.man { (head, partner) } else { (partner, head) })
    }
}

impl<'a> Population<'a> {
    /// Creates a population of `wanted` persons who live in `places` on the date `today`.
    pub fn new(places: &'a Geography, seed: u64, wanted: u64, today: Date) -> Self {
        let used = FxHashSet::default();
        Self { places, seed, today, wanted, persons: 0, families: 0, used, elders: Vec::new() }
    }

    fn family(&mut self) -> Family {
        self.families += 1;
        let mut random = Random::new(self.seed, "family", self.families);
        let place = self.places.home(&mut random);
        let left = usize::try_from(self.wanted - self.persons).unwrap_or(usize::MAX);
        let mut roles = roles(self.today, &mut random);
        roles.truncate(left);
        let mut members: Vec<Person> = Vec::with_capacity(roles.len());
        for role in roles {
            let person = self.person(&role, place, &members, &mut random);
            members.push(person);
        }
        let dibao = benefits::dibao(place, members.len(), members.first().and_then(|head| head.died), self.today, &mut random);
        let mut family = Family { no: self.families, place, members, dibao };
        unserved::plant(self.seed, &mut family, self.today);
        family
    }

    fn person(&mut self, role: &Role, place: Locality, family: &[Person], random: &mut Random) -> Person {
        self.persons += 1;
        let no = self.persons;
        let adult = calendar::age(role.birth, self.today) >= 18;
        let namesake = if family.is_empty() && random.chance(NAMESAKE_RATE) { self.namesake(random) } else { None };
        let Namesake { name, birth, man, ethnicity } = namesake.unwrap_or_else(|| generate_identity(role, place, family, random));
        if adult {
            self.remember(&name, birth, man, ethnicity);
        }
        let number = self.number(birth, man, role.twin.then_some(family).and_then(<[_]>::last), random);
        let bank = banks::draw(random);
        let account = numbers::card(bank.bin, bank.card_length, no, random);
        let died = benefits::death(birth, self.today, random);
        let senior = benefits::senior(birth, died, self.today, random);
        let who = TrueIdentity { no, name, number, birth, man };
        Person { who, ethnicity, relation: role.relation, mobile: numbers::mobile(no), bank, account, died, senior }
    }

    fn namesake(&self, random: &mut Random) -> Option<Namesake> {
        (!self.elders.is_empty()).then(|| self.elders[random.index(self.elders.len())].clone())
    }

    fn remember(&mut self, name: &str, birth: Date, man: bool, ethnicity: Ethnicity) {
        let namesake = Namesake { name: name.to_owned(), birth, man, ethnicity };
        let slot = usize::try_from(self.persons % NAMESAKES as u64).unwrap_or(0);
        if self.elders.len() < NAMESAKES {
            self.elders.push(namesake);
        } else {
            self.elders[slot] = namesake;
        }
    }

    /// Generates a resident ID number that no other simulated person has. If `twin` is given, it normally has that twin's area
    /// code and a neighbouring sequence number, as in the real registry.
    fn number(&mut self, birth: Date, man: bool, twin: Option<&Person>, random: &mut Random) -> String {
        let (mut zone, mut zone_code) = self.places.zone(random);
        let mut order = draw_order(man, random);
        if let Some(twin) = twin {
            (zone, zone_code) = self.places.zone_of(&twin.who.number).unwrap_or((zone, zone_code));
            let last: u32 = twin.who.number.get(14..17).and_then(|text| text.parse().ok()).unwrap_or(order);
            let next = (last + 2) / 2 * 2 + u32::from(man);
            order = if next > 999 { order } else { next };
        }
        while !self.used.insert(slot(birth, zone, order)) {
            (zone, zone_code) = self.places.zone(random);
            order = draw_order(man, random);
        }
        numbers::resident_id(zone_code, birth, order)
    }
}

impl Iterator for Population<'_> {
    type Item = Family;

    fn next(&mut self) -> Option<Family> {
        (self.persons < self.wanted).then(|| self.family())
    }
}

/// Picks the three-digit sequence number of a resident ID number: odd for men, even for women, and never 000.
fn draw_order(man: bool, random: &mut Random) -> u32 {
    let half = u32::try_from(random.below(499)).unwrap_or(0) + 1;
    half * 2 - u32::from(man)
}

/// Packs the parts of a resident ID number into one integer for detecting duplicates: date of birth, index of one of nine area
/// codes, and three-digit sequence number.
fn slot(birth: Date, zone: u32, order: u32) -> u32 {
    let day = birth.to_julian_day() - FIRST_DAY;
    (u32::try_from(day).unwrap_or(0) * 9 + zone) * 1_000 + order
}

/// 1 January 1900 as a Julian day.
const FIRST_DAY: i32 = 2_415_021;

fn generate_identity(role: &Role, place: Locality, family: &[Person], random: &mut Random) -> Namesake {
    let ethnicity = match family.first() {
        Some(head) if !random.chance(500) => head.ethnicity,
        _ => Ethnicity::draw(place.county(), random),
    };
    let child = matches!(role.relation, "20" | "30");
    let parent_name = family.iter().find(|person| person.who.man || family.len() == 1).filter(|_| child);
    let surname = match parent_name {
        Some(parent) if parent.ethnicity == ethnicity => surname_of(&parent.who.name),
        _ => names::surname(ethnicity, random).to_owned(),
    };
    let shared = family.last().filter(|_| role.twin).and_then(|twin| given_first(&twin.who.name, &surname));
    let name = names::full(ethnicity, &surname, role.man, role.birth.year(), shared, random);
    Namesake { name, birth: role.birth, man: role.man, ethnicity }
}

/// Returns the surname of a Chinese name. It is the part up to and including a middle dot, or else a compound surname such as
/// 欧阳, or else the first character.
fn surname_of(name: &str) -> String {
    if let Some(dot) = name.find('·') {
        return name[..dot + '·'.len_utf8()].to_owned();
    }
    let compound = ["欧阳", "司徒", "上官"].into_iter().find(|surname| name.starts_with(surname));
    compound.map_or_else(|| name.chars().take(1).collect(), str::to_owned)
}

fn given_first(name: &str, surname: &str) -> Option<char> {
    let given = name.strip_prefix(surname)?;
    (given.chars().count() > 1).then(|| given.chars().next()).flatten()
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;

    fn draw(persons: u64, seed: u64) -> Vec<Family> {
        let places = Geography::load();
        Population::new(&places, seed, persons, date!(2017 - 07 - 20)).collect()
    }

    #[test]
    fn id_numbers_are_valid_unique_and_from_functional_zones() {
        let mut seen = FxHashSet::default();
        for person in draw(5_000, 1).iter().flat_map(|family| &family.members) {
            let number = &person.who.number;
            assert_eq!(number.len(), 18);
            assert_eq!(numbers::resident_check(&number[..17]), number.chars().last().unwrap());
            assert!((b'7'..=b'9').contains(&number.as_bytes()[4]), "not a functional zone");
            assert_eq!(number[6..14], calendar::compact(person.who.birth));
            assert_eq!(number[14..17].parse::<u32>().unwrap() % 2 == 1, person.who.man);
            assert!(seen.insert(number.clone()), "one number for two persons");
        }
        assert_eq!(seen.len(), 5_000);
    }

    #[test]
    fn population_has_twins_namesakes_and_elders() {
        let families = draw(20_000, 2);
        let twins =
            families.iter().flat_map(|family| family.members.windows(2)).filter(|pair| pair[0].who.birth == pair[1].who.birth);
        assert!(twins.count() > 10);
        let mut seen = FxHashSet::default();
        let people = families.iter().flat_map(|family| &family.members);
        let namesakes = people.clone().filter(|person| !seen.insert((person.who.name.clone(), person.who.birth)));
        assert!(namesakes.count() > 10);
        let elders = people.filter(|person| person.senior.is_some()).count();
        assert!((1_400..3_000).contains(&elders), "{elders} of 20,000 get the old-age allowance");
        let dibao = families.iter().filter(|family| family.dibao.is_some()).count();
        assert!((900..1_500).contains(&dibao), "{dibao} families in dibao");
    }

    #[test]
    fn children_have_a_parents_surname() {
        for family in draw(2_000, 3) {
            for child in family.members.iter().filter(|person| matches!(person.relation, "20" | "30")) {
                let surname = surname_of(&child.who.name);
                let same = family.members.iter().any(|parent| surname_of(&parent.who.name) == surname);
                assert!(same || child.ethnicity != family.members[0].ethnicity || child.ethnicity == Ethnicity::Mongol);
            }
        }
    }
}
