//! `veterans-placement`: a desktop client that mails one CSV per week with the discharged soldiers who reported home.
//!
//! Most leave after two years, in their early twenties, and find work themselves. The state places those who served twelve
//! years. Quirks: GB18030, ID numbers and community codes escaped for Excel, and some dates with dots.

use async_trait::async_trait;
use time::Date;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{age, compact, days_before},
    faults::{self, DefectKind, RecordedPerson, RecordingQuirks},
    places::{Geography, Locality},
    population::{Family, Person},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::gb18030::{Trailer, TrailerFile, escape_for_excel},
};

/// The system's slug.
pub const SLUG: &str = "veterans-placement";
const OBJECT: &str = "TY";
const HEADER: [&str; 8] = ["XM", "SFZH", "TYRQ", "FYNX", "AZFS", "YCXBZ", "SQDM", "BDRQ"];
const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 0, lower_case_x: true, gbk: false, padded_names: false };
/// Number of weekly files, ending last week.
const WEEKS: i64 = 12;
/// Rate per 10,000 young men who were discharged in these weeks. `SERGEANTS` is the rate for men around forty.
const YOUNG: u64 = 1_500;
const SERGEANTS: u64 = 150;

/// The generator for `veterans-placement`.
pub struct VeteransPlacement {
    start: SystemContext,
    files: Vec<(Date, TrailerFile)>,
}

impl VeteransPlacement {
    /// Creates the generator for discharged soldiers' placements, and one CSV file for each of the last `WEEKS` weeks.
    ///
    /// # Errors
    /// A file cannot be created.
    pub fn open(start: SystemContext) -> Result<Self, Error> {
        let mut files = Vec::new();
        for weeks_ago in (1..=WEEKS).rev() {
            let day = days_before(start.today, 7 * weeks_ago);
            let (year, week, _) = day.to_iso_week_date();
            let path = start.folder.join(format!("TY_{year}{week:02}.csv"));
            files.push((day, TrailerFile::create(&path, ',', &HEADER)?));
        }
        Ok(Self { start, files })
    }

    fn veteran(&mut self, person: &Person, years: i64, locality: Locality, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.start.seed, SLUG, person.who.no);
        let recorded = RecordedPerson::draw(&person.who, QUIRKS, &mut random);
        let candidates = [DefectKind::ImpossibleDate, DefectKind::UnknownCode, DefectKind::UnknownDivision];
        let kind = faults::plant(recorded.kind, &candidates, &mut random);
        let placed = if years >= 12 {
            "安排工作"
        } else {
            random.pick(&["自主就业", "自主就业", "自主就业", "退休", "供养"])
        };
        let week = random.index(self.files.len());
        let (day, file) = &mut self.files[week];
        let reported = days_before(*day, random.between(0, 6));
        let left = days_before(reported, random.between(5, 40));
        let line = file.push(&[
            recorded.name.clone(),
            escape_for_excel(&recorded.number, &mut random),
            date(left, &mut random),
            years.to_string(),
            if kind == Some(DefectKind::UnknownCode) { "另行通知" } else { placed }.to_owned(),
            if placed == "自主就业" { format!("{}.00", years * 4_500) } else { "0.00".to_owned() },
            escape_for_excel(if kind == Some(DefectKind::UnknownDivision) { "229999001001" } else { locality.code }, &mut random),
            if kind == Some(DefectKind::ImpossibleDate) {
                format!("{}0230", reported.year())
            } else {
                date(reported, &mut random)
            },
        ])?;
        let name = file.name();
        let row_ref = RowRef { system: SLUG, object: OBJECT, file: &name, row: line, key: &recorded.number, parent: "" };
        truth.record_row(&row_ref, Some((&person.who, &recorded.truth_labels())), kind)
    }
}

#[async_trait]
impl SimulatedSystem for VeteransPlacement {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.start.seed, "demobilised", family.no);
        for person in family.members.iter().filter(|person| person.who.man && person.died.is_none()) {
            let (rate, years) = match age(person.who.birth, self.start.today) {
                20..=26 => (YOUNG, random.pick(&["2", "2", "2", "5", "8"]).parse().unwrap_or(2)),
                34..=45 => (SERGEANTS, 12 + random.between(0, 6)),
                _ => continue,
            };
            if random.chance(rate) {
                self.veteran(person, years, family.place, truth)?;
            }
        }
        Ok(())
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        for (_, file) in self.files {
            file.finish(Trailer::Valid)?;
        }
        Ok(())
    }
}

fn date(day: Date, random: &mut Random) -> String {
    let (year, month, date) = (day.year(), u8::from(day.month()), day.day());
    match random.below(10) {
        0 => format!("{year}.{month}.{date}"),
        1 => format!("{year}/{month}/{date}"),
        _ => compact(day),
    }
}
