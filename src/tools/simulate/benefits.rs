//! Generates the benefits that people receive and their end dates, which several systems must report consistently.
//!
//! A payment appears in the dibao database, the payroll file and the bank's response. A death appears in the crematorium's
//! file and, with a delay, in the payroll. These functions are the single source for all of them.

use time::Date;

use super::calendar::{Month, age, days_before};
use super::places::Locality;
use super::random::Random;

/// A household's dibao (minimum living allowance) case.
#[derive(Debug, Clone)]
pub struct Dibao {
    /// Number of members covered, from 1 to all.
    pub covered: usize,
    /// Monthly amount in fen.
    pub fen: u64,
    /// The source system's own state code. `70` means in benefit.
    pub state: &'static str,
    /// The benefit class: A, B or C.
    pub class: char,
    /// First month of benefit.
    pub from: Month,
    /// The last month paid. If the head of household died, this is the month of death, or later if the death was not
    /// reported.
    pub until: Month,
}

/// A person's old-age allowance.
#[derive(Debug, Clone)]
pub struct SeniorBenefit {
    /// Monthly amount in fen.
    pub fen: u64,
    /// Last month paid.
    pub until: Month,
    /// True if the person has died and the office has not been told.
    pub unreported_death: bool,
}

/// The crematoria report deaths from this many recent days.
pub const DEATH_WINDOW: i64 = 90;
/// Rate per 10,000 deceased recipients who are paid for two more months.
const PAID_AFTER_DEATH: u64 = 1_200;
/// Rate per 10,000 urban families that receive or applied for dibao. It yields about 0.06 households per person.
const DIBAO_RATE: u64 = 2_700;
/// The default dibao standard in fen per person and month (assumed in the domain brief).
const STANDARD: u64 = 48_000;

/// Randomly decides, by age, whether a person died within `DEATH_WINDOW` days before `today`. Returns the date of death, or
/// `None` if they are alive.
pub fn death(birth: Date, today: Date, random: &mut Random) -> Option<Date> {
    let rate = match age(birth, today) {
        80.. => 1_000,
        60..80 => 400,
        _ => 25,
    };
    let days = random.between(3, DEATH_WINDOW - 3);
    random.chance(rate).then(|| days_before(today, days))
}

/// Generates a person's old-age allowance, or returns `None` if they are under 80 `today`. If they `died`, payments end in that
/// month or sometimes two months later.
pub fn senior(birth: Date, died: Option<Date>, today: Date, random: &mut Random) -> Option<SeniorBenefit> {
    let age = age(birth, today);
    if age < 80 {
        return None;
    }
    let fen = match age {
        80..90 => 10_000,
        90..100 => 20_000,
        _ => 30_000,
    };
    let (until, unreported_death) = last_month(died, today, random);
    Some(SeniorBenefit { fen, until, unreported_death })
}

/// Generates a dibao (minimum living allowance) case for about a quarter of urban families, and returns `None` for all other
/// families. `died` is the date of death of the head of household, if any.
pub fn dibao(place: Locality, members: usize, died: Option<Date>, today: Date, random: &mut Random) -> Option<Dibao> {
    if members == 0 || !place.urban || !random.chance(DIBAO_RATE) {
        return None;
    }
    let covered = 1 + random.index(members);
    let state = match random.below(100) {
        0..80 => "70",
        80..83 => "80",
        83..90 => "90",
        90..92 => "10",
        92..94 => "20",
        94..96 => "30",
        96..98 => "40",
        _ => "60",
    };
    let income_share = random.below(60);
    let fen = covered as u64 * STANDARD * (100 - income_share) / 100 / 100 * 100;
    // Start at least two months ago. A hospital stay in the last sixty days that preceded the application would trigger rule
    // R5.
    let from = Month::of(today).before(i32::try_from(random.between(1, 60)).unwrap_or(2).max(2));
    let (until, _) = last_month(died, today, random);
    let class = random.character("AABBBC");
    Some(Dibao { covered, fen, state, class, from, until })
}

fn last_month(died: Option<Date>, today: Date, random: &mut Random) -> (Month, bool) {
    let unreported = random.chance(PAID_AFTER_DEATH);
    match died {
        None => (Month::of(today), false),
        Some(day) if unreported => (Month::of(day).before(-2), true),
        Some(day) => (Month::of(day), false),
    }
}

impl Dibao {
    /// Returns whether this dibao (minimum living allowance) case is paid for `month`: its state is `70` (active), and the
    /// month is from `from` to `until`, inclusive.
    pub fn paid(&self, month: Month) -> bool {
        self.state == "70" && self.from <= month && month <= self.until
    }
}

/// Returns the simulated bank's result code for paying the person with the serial number `person` in `month`. `purpose` names
/// the random stream, so all systems that pass the same arguments agree. `0000` is success, and a name mismatch is the most
/// common failure.
pub fn return_code(seed: u64, person: u64, purpose: &str, month: Month) -> &'static str {
    let mut random = Random::new(seed, purpose, person);
    let mut random = Random::new(random.bits(), &month.text(), person);
    match random.below(1_000) {
        0..14 => "1002",
        14..18 => "1001",
        18..21 => "1003",
        21..23 => "1004",
        23..25 => "1005",
        _ => "0000",
    }
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;

    #[test]
    fn return_codes_agree_between_systems() {
        let month = Month::of(date!(2017 - 06 - 10));
        for person in 1..500 {
            assert_eq!(return_code(5, person, "UD", month), return_code(5, person, "UD", month));
        }
        let returned = (1..10_000).filter(|person| return_code(5, *person, "UD", month) != "0000").count();
        assert!((180..330).contains(&returned), "{returned}");
    }

    #[test]
    fn allowance_begins_at_eighty() {
        let mut random = Random::new(1, "senior", 0);
        let today = date!(2017 - 07 - 20);
        assert!(senior(date!(1937 - 07 - 21), None, today, &mut random).is_none());
        assert_eq!(senior(date!(1937 - 07 - 20), None, today, &mut random).unwrap().fen, 10_000);
        assert_eq!(senior(date!(1917 - 07 - 20), None, today, &mut random).unwrap().fen, 30_000);
    }
}
