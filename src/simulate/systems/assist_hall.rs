//! `assist-hall`: what the intake system of the 916 service halls holds; [`serve`](crate::serve) answers from it.
//!
//! One JSON object a line, in no order of time. Quirks are the server's: unstable pages, repeats, pauses.

use async_trait::async_trait;
use serde_json::json;

use super::{Start, System};
use crate::{
    Error,
    calendar::{age, compact, days_before, moment, working_hour},
    faults::{self, Habits, Kind, Recorded},
    places::{Place, Places},
    population::{Family, Person},
    random::Random,
    truth::{Spot, Truth},
    write::lines::Lines,
};
use base::clock::iso_date;

/// The system's slug.
pub const SLUG: &str = "assist-hall";
/// The file the mock server reads.
pub const FILE: &str = "accept.ndjson";
const OBJECT: &str = "accept";
/// What is known of a person with a request that is not done: its number, item and day.
pub const GOES_ON: &str = "hall-request";

const HABITS: Habits = Habits { missing: 20, lower_case_x: true, gbk: false, padded_names: false };
/// Living adults of ten thousand who applied in the last two months.
const APPLIES: u64 = 1_800;
/// Items of the halls, by the hub's list of services.
const ITEMS: [(&str, u64); 8] =
    [("01001", 20), ("01002", 10), ("01005", 20), ("01006", 6), ("01007", 4), ("01008", 20), ("01010", 12), ("01017", 10)];
/// States in words, by the hub's list `request_status`.
const STATES: [(&str, u64); 7] =
    [("已提交", 10), ("已受理", 25), ("补正", 5), ("办理中", 25), ("办结", 30), ("不予受理", 3), ("不予办理", 2)];

/// The system under way.
pub struct AssistHall {
    out: Lines,
    seed: u64,
    today: time::Date,
}

impl AssistHall {
    /// Opens the file.
    ///
    /// # Errors
    /// When it cannot be made.
    pub fn open(start: &Start) -> Result<Self, Error> {
        Ok(Self { out: Lines::create(&start.folder, FILE)?, seed: start.seed, today: start.today })
    }

    fn accept(&mut self, person: &Person, place: Place, random: &mut Random, truth: &mut Truth) -> Result<(), Error> {
        let recorded = Recorded::draw(&person.who, HABITS, random);
        let day = days_before(self.today, random.between(1, 60));
        let second = working_hour(random);
        let mut item = random.weighted(&ITEMS);
        let mut window = format!("{}000", place.township());
        let mut kind = recorded.kind;
        if kind.is_none() && random.chance(faults::UNKNOWN_CODE) {
            (item, kind) = ("01999", Some(Kind::UnknownCode));
        } else if kind.is_none() && random.chance(faults::UNKNOWN_DIVISION) {
            (window, kind) = ("229999001000".to_owned(), Some(Kind::UnknownDivision));
        }
        let number = format!("SL{}-{}{:08}", place.county(), compact(day), person.who.no);
        let status = random.weighted(&STATES);
        // Some go on to the community platform with what is not done after a week.
        let open = !["办结", "不予受理", "不予办理"].contains(&status) && day <= days_before(self.today, 8);
        if kind.is_none() && !recorded.number.is_empty() && open {
            truth.makes_known(GOES_ON, person.who.no, &format!("{number} {item} {}", iso_date(day)));
        }
        let record = json!({
            "acceptNo": number,
            "itemCode": item,
            "windowCode": window,
            "applicant": { "name": recorded.name, "idCard": recorded.number, "mobile": person.mobile },
            "status": status,
            "updateTime": moment(day, second),
        });
        let twice = kind.is_none() && random.chance(faults::REPEAT);
        for kind in std::iter::once(kind).chain(twice.then_some(Some(Kind::Repeat))) {
            let spot = Spot { system: SLUG, object: OBJECT, file: FILE, row: self.out.push(&record)?, key: &number, parent: "" };
            truth.tell(&spot, Some((&person.who, &recorded.note())), kind)?;
        }
        Ok(())
    }
}

#[async_trait]
impl System for AssistHall {
    async fn family(&mut self, family: &Family, truth: &mut Truth) -> Result<(), Error> {
        let mut random = Random::new(self.seed, SLUG, family.no);
        for person in &family.members {
            let able = age(person.who.birth, self.today) >= 18 && person.died.is_none();
            if able && random.chance(APPLIES) {
                self.accept(person, family.place, &mut random, truth)?;
            }
        }
        Ok(())
    }

    async fn finish(self: Box<Self>, _places: &Places, _truth: &mut Truth) -> Result<(), Error> {
        self.out.finish()
    }
}
