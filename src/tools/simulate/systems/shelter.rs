//! `shelter`: people taken in by the rescue stations, as responses of the national template's SOAP service.
//!
//! Quirks: names may be nicknames or missing, most people have no ID, times are local without a zone, and the leaving time is
//! empty during a stay. The payload declares GBK inside a UTF-8 envelope.

use async_trait::async_trait;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{age, compact, days_before, moment},
    faults::{self, DefectKind, RecordedPerson, RecordingQuirks},
    places::Geography,
    population::{Family, Person},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::soap::SoapPageWriter,
};

/// The system's slug.
pub const SLUG: &str = "shelter";
const OPERATION: &str = "queryRescue";
const OBJECT: &str = "RESCUE";
const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 5_500, lower_case_x: true, gbk: true, padded_names: false };
/// Rate per 10,000 persons who were taken in during recent months.
const PICKED_UP: u64 = 120;
const NICKNAMES: [&str; 5] = ["老王", "小李子", "大刘", "哑巴", "不详"];

/// The generator for `shelter`.
pub struct Shelter {
    start: SystemContext,
    pages: SoapPageWriter,
}

impl Shelter {
    /// Creates the generator for the rescue stations' admissions, with an empty SOAP page writer.
    pub fn open(start: SystemContext) -> Self {
        let pages = SoapPageWriter::new(&start.folder, OPERATION);
        Self { start, pages }
    }

    fn rescue(&mut self, person: &Person, county: &str, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.start.seed, SLUG, person.who.no);
        let mut recorded = RecordedPerson::draw(&person.who, QUIRKS, &mut random).number_optional();
        if recorded.number.is_empty() && random.chance(3_000) {
            random.pick(&NICKNAMES).clone_into(&mut recorded.name);
            recorded.other_name = true;
        }
        let kind = faults::plant(recorded.kind, &[DefectKind::ImpossibleDate, DefectKind::UnknownCode], &mut random);
        let day = days_before(self.start.today, random.between(1, 80));
        let second = random.between(0, 86_399);
        let still_staying = random.chance(600);
        let left = days_before(day, -random.between(0, 9));
        let left = if still_staying || left >= self.start.today { String::new() } else { moment(left, second.max(86_000)) };
        let entered =
            if kind == Some(DefectKind::ImpossibleDate) { format!("{}-02-30 10:00:00", day.year()) } else { moment(day, second) };
        let key = format!("JZ{county}{}{:06}", compact(day), person.who.no % 1_000_000);
        let file = self.pages.file();
        let row = self.pages.push(&[
            ("jzdh", &key),
            ("stationCode", &format!("{county}000001")),
            ("name", &recorded.name),
            ("idCard", &recorded.number),
            ("enterTime", &entered),
            ("leaveTime", &left),
            (
                "reason",
                if kind == Some(DefectKind::UnknownCode) { "07" } else { random.pick(&["01", "02", "02", "03", "04", "99"]) },
            ),
            ("outcome", if left.is_empty() { "" } else { random.pick(&["01", "01", "03", "05", "02"]) }),
            ("features", if recorded.number.is_empty() { random.pick(&["", "男装，约五十岁", "左手有疤"]) } else { "" }),
            ("isMinor", if age(person.who.birth, day) < 18 { "1" } else { "0" }),
            ("updateTime", &moment(day, second)),
        ])?;
        let row_ref = RowRef { system: SLUG, object: OBJECT, file: &file, row, key: &key, parent: "" };
        truth.record_row(&row_ref, Some((&person.who, &recorded.truth_labels())), kind)
    }
}

#[async_trait]
impl SimulatedSystem for Shelter {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.start.seed, "picked-up", family.no);
        for person in &family.members {
            let eligible = age(person.who.birth, self.start.today) >= 8 && person.died.is_none();
            if eligible && random.chance(PICKED_UP) {
                self.rescue(person, family.place.county(), truth)?;
            }
        }
        Ok(())
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.pages.finish()
    }
}
