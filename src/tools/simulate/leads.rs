//! Plants people who are entitled to a benefit and do not get it.
//!
//! The ground truth lists them whether or not their rows reach the hub, so rejected rows lower the measured precision and recall
//! as they would in production.

use time::Date;

use super::{
    calendar::age,
    population::{
        Family, Person,
        unserved::{MISSED_BENEFIT, gets_urban_dibao, is_minor_child},
    },
    random::Random,
    status,
};

/// The rate of each hardship per 10,000 families that qualify.
const HARDSHIP: u64 = 100;

/// A reason why a family without dibao may need it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hardship {
    /// The head has had an expensive hospital stay.
    MedicalCosts,
    /// The head has received temporary aid twice within a year.
    RepeatedAid,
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
    let are_parents_dead = family.couple().is_some_and(|(man, woman)| man.died.is_some() && woman.died.is_some());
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
