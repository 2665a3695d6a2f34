//! Changes new families so that some members are entitled to a benefit and do not get it.

use time::Date;

use super::{Family, Person};
use crate::{
    calendar::{Month, age, days_before},
    random::Random,
};

/// Rates per 10,000 of the persons or families that qualify.
pub(crate) const MISSED_BENEFIT: u64 = 2_500;
const ORPHANED: u64 = 800;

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
        && family.couple().is_some()
        && family.members[..2].iter().all(|parent| parent.died.is_none())
        && random.chance(ORPHANED)
    {
        let day = days_before(today, random.between(5, 25));
        family.members[..2].iter_mut().for_each(|parent| parent.died = Some(day));
        family.dibao.iter_mut().for_each(|dibao| dibao.until = Month::of(day));
    }
}

pub(crate) fn gets_urban_dibao(family: &Family) -> bool {
    family.dibao.as_ref().is_some_and(|dibao| dibao.state == "70")
}

pub(crate) fn is_minor_child(person: &Person, today: Date) -> bool {
    matches!(person.relation, "20" | "30") && age(person.who.birth, today) < 18
}
