//! Plants people who are entitled to a benefit and do not get it.
//!
//! The ground truth lists them whether or not their rows reach the hub, so rejected rows lower the measured precision and recall
//! as they would in production.

use time::Date;

use super::{
    calendar::{Month, age, days_before},
    population::{Family, Person},
    random::Random,
    status,
};

/// Rates per 10,000 of the persons or families that qualify.
const MISSED_BENEFIT: u64 = 2_500;
const ORPHANED: u64 = 800;
const HARDSHIP: u64 = 100;

/// A reason why a family without dibao may need it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hardship {
    /// The head has had an expensive hospital stay.
    MedicalCosts,
    /// The head has received temporary aid twice within a year.
    RepeatedAid,
}

/// Removes senior allowances from a new family and makes orphans, in some families that get urban dibao. Only that system
/// reports all members of a family.
pub(super) fn plant(seed: u64, family: &mut Family, today: Date) {
    if !gets_urban_dibao(family) {
        return;
    }
    let mut random = Random::new(seed, "leads", family.no);
    for person in family.members.iter_mut().filter(|person| person.died.is_none() && person.senior.is_some()) {
        person.senior.take_if(|_| random.chance(MISSED_BENEFIT));
    }
    let has_minor = family.members.iter().any(|person| is_minor_child(person, today));
    if has_minor
        && status::couple(family).is_some()
        && family.members[..2].iter().all(|parent| parent.died.is_none())
        && random.chance(ORPHANED)
    {
        let day = days_before(today, random.between(5, 25));
        family.members[..2].iter_mut().for_each(|parent| parent.died = Some(day));
        family.dibao.iter_mut().for_each(|dibao| dibao.until = Month::of(day));
    }
}

/// Returns the type of the disability subsidy, `DL` or `DC`, to which `person` is entitled and which they do not get.
pub fn missed_subsidy(seed: u64, family: &Family, person: &Person) -> Option<&'static str> {
    let disability = status::disability(seed, person).filter(|_| gets_urban_dibao(family) && person.died.is_none())?;
    let mut random = Random::new(seed, "missed-subsidy", person.who.no);
    random.chance(2 * MISSED_BENEFIT).then(|| if disability.grade <= 2 && random.chance(7_000) { "DC" } else { "DL" })
}

/// Returns the hardship of a family that has never had dibao or tekun.
pub fn hardship(seed: u64, family: &Family, today: Date) -> Option<Hardship> {
    let is_supported =
        family.dibao.is_some() || status::rural(seed, family, today).is_some() || status::tekun(seed, family, today).is_some();
    let mut random = Random::new(seed, "hardship", family.no);
    let applies = !is_supported && family.members.first()?.died.is_none() && random.chance(2 * HARDSHIP);
    applies.then(|| if random.chance(5_000) { Hardship::MedicalCosts } else { Hardship::RepeatedAid })
}

/// Returns the family's members whom a lead rule should find, each with the ID of that rule.
pub(super) fn of_family(seed: u64, family: &Family, today: Date) -> Vec<(&'static str, &Person)> {
    let are_parents_dead = status::couple(family).is_some_and(|(man, woman)| man.died.is_some() && woman.died.is_some());
    let mut leads = Vec::new();
    for person in family.members.iter().filter(|person| person.died.is_none()) {
        let subsidy = missed_subsidy(seed, family, person);
        let hardship = hardship(seed, family, today).filter(|_| person.relation == "02");
        let rules = [
            ("lead-senior", age(person.who.birth, today) >= 80 && person.senior.is_none()),
            ("lead-living", subsidy == Some("DL")),
            ("lead-care", subsidy == Some("DC")),
            ("lead-orphan", are_parents_dead && is_minor_child(person, today)),
            ("lead-medical", hardship == Some(Hardship::MedicalCosts)),
            ("lead-temp-aid", hardship == Some(Hardship::RepeatedAid)),
        ];
        leads.extend(rules.into_iter().filter(|(_, applies)| *applies).map(|(rule, _)| (rule, person)));
    }
    leads
}

fn gets_urban_dibao(family: &Family) -> bool {
    family.dibao.as_ref().is_some_and(|dibao| dibao.state == "70")
}

fn is_minor_child(person: &Person, today: Date) -> bool {
    matches!(person.relation, "20" | "30") && age(person.who.birth, today) < 18
}
