//! `volunteer`: volunteers' service records, which [`serve`](crate::serve) serves by record number.
//!
//! The file has one JSON object per line, with ascending record numbers that have gaps. Records identify a person only by
//! volunteer number. The name and ID number were given once, at registration.

use async_trait::async_trait;
use serde_json::json;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{age, days_before},
    faults::{self, DefectKind},
    numbers,
    places::{Geography, Locality},
    population::{Family, Person},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::lines::LineWriter,
};
use model::clock::iso_date;

/// The system's slug.
pub const SLUG: &str = "volunteer";
/// The file the mock server reads.
pub const FILE: &str = "records.ndjson";
const OBJECT: &str = "records";
/// Rate per 10,000 persons who volunteered in recent months.
const SERVES: u64 = 450;
const PROJECTS: [&str; 6] = ["陪伴空巢老人", "社区环境清洁", "洪灾物资搬运", "贫困家庭走访", "交通文明劝导", "老年手机课堂"];

/// The generator for `volunteer`.
pub struct Volunteer {
    start: SystemContext,
    out: LineWriter,
    id: u64,
}

impl Volunteer {
    /// Creates the generator for volunteers' service records, and its output file in the system's folder.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn open(start: SystemContext) -> Result<Self, Error> {
        let out = LineWriter::create(&start.folder, FILE)?;
        Ok(Self { start, out, id: 1_000_000 })
    }

    fn record(&mut self, person: &Person, locality: Locality, random: &mut Random, truth: &mut GroundTruth) -> Result<(), Error> {
        self.id += 1 + random.below(3);
        let key = self.id.to_string();
        let kind =
            faults::plant(None, &[DefectKind::ImpossibleDate, DefectKind::UnknownDivision, DefectKind::NegativeCount], random);
        let project = random.index(PROJECTS.len());
        let day = days_before(self.start.today, random.between(1, 90));
        let hours = [1.0, 1.5, 2.0, 3.0, 4.0, 8.0][random.index(6)];
        // The division comes from the organisation, or else from the province code that starts the volunteer number. 19 is
        // not a province.
        let unknown_division = kind == Some(DefectKind::UnknownDivision);
        let organisation = numbers::uscc('2', locality.county(), 1 + random.below(40));
        let record = json!({
            "id": self.id,
            "volunteerNo": format!("{}{:010}", if unknown_division { "19" } else { "22" }, person.who.no),
            "projectId": format!("P{:04}", project + 1),
            "projectName": PROJECTS[project],
            "hours": if kind == Some(DefectKind::NegativeCount) { -hours } else { hours },
            "serviceDate": if kind == Some(DefectKind::ImpossibleDate) { format!("{}-02-30", day.year()) } else { iso_date(day) },
            "orgId": if !unknown_division && random.chance(8_000) { organisation } else { String::new() },
        });
        let line = self.out.push(&record)?;
        let row_ref = RowRef { system: SLUG, object: OBJECT, file: FILE, row: line, key: &key, parent: "" };
        truth.record_row(&row_ref, Some((&person.who, "no_number")), kind)
    }
}

#[async_trait]
impl SimulatedSystem for Volunteer {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.start.seed, SLUG, family.no);
        for person in &family.members {
            let eligible = (16..75).contains(&age(person.who.birth, self.start.today)) && person.died.is_none();
            if eligible && random.chance(SERVES) {
                for _ in 0..=random.below(3) {
                    self.record(person, family.place, &mut random, truth)?;
                }
            }
        }
        Ok(())
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.out.finish()
    }
}
