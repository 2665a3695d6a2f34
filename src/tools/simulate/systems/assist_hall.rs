//! `assist-hall`: the data of the intake system of the 916 service halls, which [`serve`](crate::serve) serves.
//!
//! The file has one JSON object per line, in no time order. The quirks are in the server: unstable pages, repeats and rate
//! limiting.

use async_trait::async_trait;
use serde_json::json;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{age, compact, days_before, moment, working_hour},
    faults::{self, DefectKind, RecordedPerson, RecordingQuirks},
    places::{Geography, Locality},
    population::{Family, Person},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::lines::LineWriter,
};
use model::clock::iso_date;

/// The system's slug.
pub const SLUG: &str = "assist-hall";
/// The file the mock server reads.
pub const FILE: &str = "accept.ndjson";
const OBJECT: &str = "accept";
/// The key under which a person's unfinished request is shared with other simulated systems, as number, item and date.
pub const OPEN_REQUEST_KEY: &str = "hall-request";

const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 20, lower_case_x: true, gbk: false, padded_names: false };
/// Rate per 10,000 living adults who applied in the last two months.
const APPLIES: u64 = 1_800;
/// The halls' service items with their weights, as codes from the hub's service list.
const ITEMS: [(&str, u64); 8] =
    [("01001", 20), ("01002", 10), ("01005", 20), ("01006", 6), ("01007", 4), ("01008", 20), ("01010", 12), ("01017", 10)];
/// Status names from the hub's list `request_status`, with their weights.
const STATES: [(&str, u64); 7] =
    [("已提交", 10), ("已受理", 25), ("补正", 5), ("办理中", 25), ("办结", 30), ("不予受理", 3), ("不予办理", 2)];

/// The generator for `assist-hall`.
pub struct AssistHall {
    out: LineWriter,
    seed: u64,
    today: time::Date,
}

impl AssistHall {
    /// Creates the generator for the service hall system, and its output file in the system's folder.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn open(context: &SystemContext) -> Result<Self, Error> {
        Ok(Self { out: LineWriter::create(&context.folder, FILE)?, seed: context.seed, today: context.today })
    }

    fn accept(&mut self, person: &Person, place: Locality, random: &mut Random, truth: &mut GroundTruth) -> Result<(), Error> {
        let recorded = RecordedPerson::draw(&person.who, QUIRKS, random);
        let day = days_before(self.today, random.between(1, 60));
        let second = working_hour(random);
        let mut item = random.weighted(&ITEMS);
        let mut window = format!("{}000", place.township());
        let mut kind = recorded.kind;
        if kind.is_none() && random.chance(faults::UNKNOWN_CODE) {
            (item, kind) = ("01999", Some(DefectKind::UnknownCode));
        } else if kind.is_none() && random.chance(faults::UNKNOWN_DIVISION) {
            (window, kind) = ("229999001000".to_owned(), Some(DefectKind::UnknownDivision));
        }
        let number = format!("SL{}-{}{:08}", place.county(), compact(day), person.who.no);
        let status = random.weighted(&STATES);
        // Some applicants repeat a request on the community platform if it is unfinished after a week.
        let open = !["办结", "不予受理", "不予办理"].contains(&status) && day <= days_before(self.today, 8);
        if kind.is_none() && !recorded.number.is_empty() && open {
            truth.share_fact(OPEN_REQUEST_KEY, person.who.no, &format!("{number} {item} {}", iso_date(day)));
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
        for kind in std::iter::once(kind).chain(twice.then_some(Some(DefectKind::Repeat))) {
            let row_ref =
                RowRef { system: SLUG, object: OBJECT, file: FILE, row: self.out.push(&record)?, key: &number, parent: "" };
            truth.record_row(&row_ref, Some((&person.who, &recorded.truth_labels())), kind)?;
        }
        Ok(())
    }
}

#[async_trait]
impl SimulatedSystem for AssistHall {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.seed, SLUG, family.no);
        for person in &family.members {
            let able = age(person.who.birth, self.today) >= 18 && person.died.is_none();
            if able && random.chance(APPLIES) {
                self.accept(person, family.place, &mut random, truth)?;
            }
        }
        Ok(())
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.out.finish()
    }
}
