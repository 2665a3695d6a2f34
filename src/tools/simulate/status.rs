//! Generates the statuses that several systems share, in addition to those in [`super::benefits`]: rural dibao, tekun
//! (extreme poverty support), disability and veteran status.
//!
//! Each is a pure function of the seed and the person, so all systems agree without storing anything.

use time::Date;

use super::calendar::{age, days_before};
use super::population::{Family, Person};
use super::random::Random;

/// Rate per 10,000 rural families that receive or received rural dibao.
const RURAL_RATE: u64 = 2_200;
/// Rate per 10,000 elderly persons living alone who receive tekun support.
const TEKUN_RATE: u64 = 2_600;
/// Rate per 10,000 persons of disability certificates.
const DISABLED_RATE: u64 = 700;
/// Rate per 10,000 men who are registered as veterans.
const VETERAN_RATE: u64 = 900;
/// The default rural dibao standard in yuan per person and year (assumed in the domain brief).
const RURAL_STANDARD: u64 = 3_700;

/// A household's rural dibao.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuralStatus {
    /// Number of members covered.
    pub covered: usize,
    /// Annual household income in yuan.
    pub income: u64,
    /// Quarterly benefit in yuan.
    pub quarter: u64,
    /// 1 normal, 2 suspended, 3 stopped.
    pub state: u8,
    /// The date on which the family was enrolled.
    pub since: Date,
}

/// A person's tekun (extreme poverty) support.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tekun {
    /// True if the person lives in a township care home, false if at home.
    pub housed: bool,
    /// Ability for self-care: 1 full, 2 partial, 3 none.
    pub self_care: u8,
    /// Monthly support in yuan.
    pub yuan: u64,
    /// The first day of support.
    pub since: Date,
}

/// A certificate of the disabled persons' federation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disability {
    /// The disability category, 1 to 7.
    pub category: u8,
    /// The grade, from 1 (most severe) to 4.
    pub grade: u8,
    /// The certificate number: 20 characters, or 22 after a reissue.
    pub certificate: String,
}

/// Generates a rural dibao (minimum living allowance) case for about a fifth of village families, and returns `None` for all
/// other families.
pub fn rural(seed: u64, family: &Family, today: Date) -> Option<RuralStatus> {
    let mut random = Random::new(seed, "rural-case", family.no);
    if family.place.urban || family.members.is_empty() || !random.chance(RURAL_RATE) || qualifies_for_tekun(seed, family, today) {
        return None;
    }
    let covered = 1 + random.index(family.members.len());
    let share = random.below(60);
    let quarter = covered as u64 * RURAL_STANDARD * (100 - share) / 400;
    let state = match random.below(100) {
        0..88 => 1,
        88..93 => 2,
        _ => 3,
    };
    let income = family.members.len() as u64 * RURAL_STANDARD * share / 100;
    Some(RuralStatus { covered, income, quarter, state, since: days_before(today, random.between(100, 2_500)) })
}

/// A rule violation deliberately planted on a tekun recipient.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlantedViolation {
    /// The person also receives rural dibao (rule R2).
    Twice,
    /// The person also receives the disability care subsidy (rule R3).
    Care,
    /// A medical bill was settled for the person as a dibao recipient (rule R5).
    Settled,
}

/// Returns the supervision rule violation that the simulator plants on this family's recipient of tekun (extreme poverty
/// support), or `None`. Such persons' rows have no other defects.
pub fn planted(seed: u64, family: &Family, today: Date) -> Option<PlantedViolation> {
    let person = family.members.first()?;
    if person.died.is_some() || !qualifies_for_tekun(seed, family, today) {
        return None;
    }
    match Random::new(seed, "planted", family.no).below(20) {
        0..2 => Some(PlantedViolation::Twice),
        2..4 => Some(PlantedViolation::Care),
        4..6 => Some(PlantedViolation::Settled),
        _ => None,
    }
}

/// Generates tekun (extreme poverty) support for some persons aged 60 or over who live alone, and returns `None` for other
/// families. Such a person gets no dibao (rule R2 of the domain brief).
pub fn tekun(seed: u64, family: &Family, today: Date) -> Option<Tekun> {
    if !qualifies_for_tekun(seed, family, today) {
        return None;
    }
    let mut random = Random::new(seed, "tekun-terms", family.no);
    let housed = random.chance(4_000);
    let self_care = match random.below(10) {
        0..6 => 1,
        6..9 => 2,
        _ => 3,
    };
    let self_care = if planted(seed, family, today) == Some(PlantedViolation::Care) { self_care.max(2) } else { self_care };
    let yuan = if housed { 520 } else { 400 } + u64::from(self_care - 1) * 80;
    Some(Tekun { housed, self_care, yuan, since: days_before(today, random.between(60, 3_000)) })
}

fn qualifies_for_tekun(seed: u64, family: &Family, today: Date) -> bool {
    let [person] = family.members.as_slice() else { return false };
    let old = age(person.who.birth, today) >= 60;
    old && family.dibao.is_none() && Random::new(seed, "tekun", family.no).chance(TEKUN_RATE)
}

/// Generates a simulated person's disability category, grade and certificate number, or returns `None` if they are not
/// disabled. The result depends only on `seed` and the person, so all simulated systems agree.
pub fn disability(seed: u64, person: &Person) -> Option<Disability> {
    let mut random = Random::new(seed, "disability", person.who.no);
    if !random.chance(DISABLED_RATE) {
        return None;
    }
    let category = u8::try_from(random.weighted_index(&[14, 22, 2, 40, 6, 8, 8])).unwrap_or(0) + 1;
    let grade = u8::try_from(random.weighted_index(&[15, 30, 30, 25])).unwrap_or(0) + 1;
    let reissue = if random.chance(600) { "B1" } else { "" };
    Some(Disability { category, grade, certificate: format!("{}{category}{grade}{reissue}", person.who.number) })
}

/// Generates a `veteran_type` code that fits the person's age, sex and urban or rural home. Returns `None` for most persons,
/// who get no veterans' benefit. The same arguments always give the same result.
pub fn veteran(seed: u64, person: &Person, urban: bool, today: Date) -> Option<&'static str> {
    let mut random = Random::new(seed, "veteran", person.who.no);
    if !random.chance(VETERAN_RATE) {
        return None;
    }
    let years = age(person.who.birth, today);
    match (years, person.who.man) {
        (88.., true) => Some("41"),
        (65..88, true) => Some(if urban { "52" } else { random.pick(&["61", "61", "51", "42"]) }),
        (60..65, true) if !urban => Some("61"),
        (25..65, true) => Some(random.pick(&["11", "11", "42", "51"])),
        (60.., false) => random.chance(4_000).then_some(random.pick(&["21", "21", "71"])),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;
    use crate::places::Geography;
    use crate::population::Population;

    const TODAY: Date = date!(2017 - 07 - 20);

    fn families() -> Vec<Family> {
        Population::new(&Geography::load(), 4, 20_000, TODAY).collect()
    }

    #[test]
    fn nobody_is_covered_twice() {
        let (mut tekun_count, mut rurals) = (0, 0);
        for family in families() {
            let covers = [family.dibao.is_some(), rural(4, &family, TODAY).is_some(), tekun(4, &family, TODAY).is_some()];
            assert!(covers.iter().filter(|cover| **cover).count() <= 1);
            tekun_count += u64::from(covers[2]);
            rurals += u64::from(covers[1]);
        }
        assert!(tekun_count > 200 && rurals > 600, "{tekun_count} tekun, {rurals} rural");
    }

    #[test]
    fn statuses_fit_the_person() {
        let (mut veterans, mut couples) = (0, 0);
        for family in families() {
            for person in &family.members {
                if let Some(kind) = veteran(4, person, family.place.urban, TODAY) {
                    veterans += 1;
                    assert!(kind != "61" || (person.who.man && age(person.who.birth, TODAY) >= 60));
                }
                if let Some(disability) = disability(4, person) {
                    assert!(disability.certificate.starts_with(&person.who.number));
                }
            }
            if let Some((man, woman)) = family.couple() {
                couples += 1;
                assert!(man.who.man && !woman.who.man);
            }
        }
        assert!(veterans > 300 && couples > 2_000, "{veterans} veterans, {couples} couples");
    }
}
