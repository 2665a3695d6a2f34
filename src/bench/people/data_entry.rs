//! Simulates how a source system records a person, with its typical omissions and data entry errors.

use time::{Date, Duration};

use super::{
    Entry,
    home::Home,
    typos::{ANY, LOOK_ALIKES, TRADITIONAL, exchange, one_digit, two_swapped},
};
use model::clock::iso_date;
use simulate::{
    calendar::age,
    names, numbers,
    population::{Family, Person},
    random::Random,
};

/// A system's rates of missing and legacy-format values, per ten thousand records.
pub(super) struct QualityProfile {
    no_number: u64,
    old_number: u64,
    no_birth: u64,
    lunar: u64,
    no_address: u64,
    no_phone: u64,
    /// The system's data entry error rate, as a percentage of the average.
    error_percent: u64,
}

/// The six simulated systems, with varying data quality.
pub(super) const SYSTEMS: [(&str, QualityProfile); 6] = [
    ("urban-dibao", profile([300, 300, 300, 100, 300, 1_500, 60])),
    ("senior-allowance", profile([500, 1_200, 500, 600, 1_500, 3_000, 100])),
    ("marriage", profile([200, 500, 200, 50, 2_500, 4_000, 60])),
    ("funeral", profile([2_500, 600, 1_500, 500, 2_000, 5_000, 160])),
    ("assist-hall", profile([1_500, 200, 2_000, 100, 3_000, 500, 130])),
    ("village-register", profile([3_500, 800, 600, 1_200, 200, 3_500, 150])),
];

const fn profile(values: [u64; 7]) -> QualityProfile {
    let [no_number, old_number, no_birth, lunar, no_address, no_phone, error_percent] = values;
    QualityProfile { no_number, old_number, no_birth, lunar, no_address, no_phone, error_percent }
}

/// A generator of records with one system's data quality.
pub(super) struct Clerk {
    system: &'static str,
    profile: &'static QualityProfile,
}

impl Clerk {
    pub(super) fn of(system: &'static str) -> Self {
        static TABLE: [(&str, QualityProfile); 6] = SYSTEMS;
        let quality = TABLE.iter().find(|(name, _)| *name == system).map_or(&TABLE[0].1, |(_, quality)| quality);
        Self { system, profile: quality }
    }

    /// Generates the record that this simulated source system keeps about `person`, with random omissions and data entry
    /// errors. `index` is the person's position in `family`.
    pub(super) fn write(&self, person: &Person, index: usize, family: &Family, home: &Home, random: &mut Random) -> Entry {
        let quality = self.profile;
        Entry {
            system: self.system,
            name: Some(self.name(&person.who.name, random)),
            id_number: (!random.chance(quality.no_number)).then(|| self.number(person, index, family, random)),
            birth_date: (!random.chance(quality.no_birth)).then(|| self.birth(person.who.birth, random)),
            sex: (!random.chance(1_000)).then(|| sex(person.who.man, self.system, random)),
            address: (!random.chance(quality.no_address)).then(|| home.write(random)),
            phone: (!random.chance(quality.no_phone)).then(|| self.phone(person, home, random)),
            ..Entry::default()
        }
    }

    /// Randomly decides whether this simulated source system makes a data entry error. The chance is `per_10k` in ten thousand,
    /// scaled by the `error_percent` of the system's profile.
    fn makes_error(&self, per_10k: u64, random: &mut Random) -> bool {
        random.below(1_000_000) < per_10k * self.profile.error_percent
    }

    fn name(&self, name: &str, random: &mut Random) -> String {
        let chars: Vec<char> = name.chars().collect();
        if self.makes_error(150, random)
            && let Some(other) = names::homophone(name)
        {
            return other;
        }
        if self.makes_error(60, random) {
            return exchange(name, &LOOK_ALIKES);
        }
        if self.makes_error(40, random) {
            return exchange(name, &TRADITIONAL);
        }
        if self.makes_error(40, random) {
            let at = 1 + random.index(chars.len().saturating_sub(1).max(1));
            let other = random.character(ANY);
            return chars.iter().enumerate().map(|(index, c)| if index == at { other } else { *c }).collect();
        }
        if self.makes_error(30, random) && chars.len() > 2 {
            let at = 1 + random.index(chars.len() - 1);
            return chars.iter().enumerate().filter(|(index, _)| *index != at).map(|(_, c)| c).collect();
        }
        if self.makes_error(25, random) && chars.len() > 2 && !name.contains('·') {
            return chars[1..].iter().chain(&chars[..1]).collect();
        }
        if self.makes_error(30, random) && chars.len() > 2 {
            let at = 1 + random.index(chars.len() - 1);
            return chars.iter().enumerate().map(|(index, c)| if index == at { '?' } else { *c }).collect();
        }
        match random.below(100) {
            0..3 if chars.len() == 2 => format!("{}　{}", chars[0], chars[1]),
            3 => format!(" {name}"),
            4..30 => names::in_gbk(name),
            _ => name.replace('·', if random.chance(5_000) { "·" } else { "•" }),
        }
    }

    fn number(&self, person: &Person, index: usize, family: &Family, random: &mut Random) -> String {
        let number = &person.who.number;
        if self.makes_error(35, random) && family.members.len() > 1 {
            let other = (index + 1 + random.index(family.members.len() - 1)) % family.members.len();
            return family.members[other].who.number.clone();
        }
        let adult = person.who.birth.year() < 1985;
        if adult && random.chance(self.profile.old_number) {
            let old = numbers::old_form(number);
            return if self.makes_error(150, random) { one_digit(&old, random) } else { old };
        }
        if self.makes_error(120, random) {
            return one_digit(number, random);
        }
        if self.makes_error(40, random) {
            return two_swapped(number, random);
        }
        if self.makes_error(30, random) {
            let at = random.index(18);
            return number.chars().enumerate().filter(|(index, _)| *index != at).map(|(_, c)| c).collect();
        }
        if self.makes_error(60, random) {
            return format!("{}********{}", &number[..6], &number[14..]);
        }
        match random.below(100) {
            0..3 => number.to_lowercase(),
            3 => number.chars().map(|c| char::from_u32(u32::from(c) + 0xfee0).unwrap_or(c)).collect(),
            _ => number.clone(),
        }
    }

    fn birth(&self, birth: Date, random: &mut Random) -> String {
        let day = if birth.year() < 1975 && random.chance(self.profile.lunar) { lunar(birth, random) } else { birth };
        let text = iso_date(day);
        if self.makes_error(60, random) && day.day() <= 12 {
            return format!("{}-{}-{}", &text[..4], &text[8..], &text[5..7]);
        }
        if self.makes_error(70, random) {
            return one_digit(&text, random);
        }
        match random.below(1_000) {
            0..8 => format!("{}-01-01", &text[..4]),
            8..12 => text[..4].to_owned(),
            12..300 => text.replace('-', ""),
            300..330 => text.replace('-', "/"),
            _ => text,
        }
    }

    fn phone(&self, person: &Person, home: &Home, random: &mut Random) -> String {
        let years = age(person.who.birth, super::TODAY);
        let shared = if (16..70).contains(&years) { 1_500 } else { 7_000 };
        let mobile = scramble_phone(if random.chance(shared) { &home.phone } else { &person.mobile });
        if random.chance(900) {
            // An outdated phone number.
            return format!("1400{:07}", 9_000_000 + random.below(1_000_000));
        }
        if self.makes_error(70, random) {
            return one_digit(&mobile, random);
        }
        match random.below(100) {
            0..4 => format!("+86{mobile}"),
            4..8 => format!("{}-{}-{}", &mobile[..3], &mobile[3..7], &mobile[7..]),
            _ => mobile,
        }
    }
}

/// Scrambles a phone number. The simulator assigns them sequentially, but in a real family they differ by more than one
/// digit.
fn scramble_phone(mobile: &str) -> String {
    let owner: u64 = mobile.get(4..).and_then(|digits| digits.parse().ok()).unwrap_or_default();
    // Multiplying by a factor coprime to ten million permutes the numbers.
    format!("1400{:07}", owner * 7_654_321 % 10_000_000)
}

fn sex(man: bool, system: &str, random: &mut Random) -> String {
    let man = if random.chance(30) { !man } else { man };
    match (system.len().is_multiple_of(2), man) {
        (true, true) => "男",
        (true, false) => "女",
        (false, true) => "1",
        (false, false) => "2",
    }
    .to_owned()
}

/// Simulates a birth date that was recorded in the Chinese lunar calendar. Returns the exact lunar date of `birth` seven times
/// in eight, if it can be computed, and otherwise a random date 20 to 50 days before `birth`.
fn lunar(birth: Date, random: &mut Random) -> Date {
    let exact = identity::linkage::value::date::lunar_day(birth);
    match exact {
        Some(day) if random.chance(8_750) => day,
        _ => birth.checked_sub(Duration::days(random.between(20, 50))).unwrap_or(birth),
    }
}
