//! `veterans-benefit`: a PowerBuilder system on Sybase, with one fixed-width text file per county.
//!
//! Records are 107 bytes plus CRLF, with no header or trailer. Quirks: widths are in GBK bytes, so a long name is truncated,
//! even inside a character. 15-digit ID numbers are padded with spaces, and amounts are in fen.

use std::collections::BTreeMap;

use async_trait::async_trait;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{Month, days_before},
    faults::{self, DefectKind, RecordedPerson, RecordingQuirks},
    places::Geography,
    population::{Family, Person},
    random::Random,
    status,
    truth::{GroundTruth, RowRef},
    write::fixed::{PlainFile, Record, cuts_character},
};

/// The system's slug.
pub const SLUG: &str = "veterans-benefit";
const OBJECT: &str = "YF";
const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 0, lower_case_x: true, gbk: true, padded_names: true };
/// Width of the name in bytes. `WIDTH` is the record width without the line ending.
const NAME_WIDTH: usize = 20;
const WIDTH: usize = 107;

/// The generator for `veterans-benefit`.
pub struct VeteransBenefit {
    start: SystemContext,
    counties: BTreeMap<&'static str, PlainFile>,
}

impl VeteransBenefit {
    /// Creates the generator for veterans' benefits. Each county's file is started with its first veteran.
    pub fn open(start: SystemContext) -> Self {
        Self { start, counties: BTreeMap::new() }
    }

    fn veteran(&mut self, person: &Person, category: &str, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.start.seed, SLUG, person.who.no);
        let county = family.place.county();
        let recorded = RecordedPerson::draw(&person.who, QUIRKS, &mut random);
        let cut = cuts_character(&recorded.name, NAME_WIDTH).then_some(DefectKind::NameCut);
        let candidates = [DefectKind::ImpossibleDate, DefectKind::UnknownCode, DefectKind::UnknownDivision];
        let kind = faults::plant(recorded.kind.or(cut), &candidates, &mut random);
        let grade = if category == "11" { 1 + random.below(10) } else { 0 };
        let since = Month::of(days_before(self.start.today, random.between(40, 3_000))).text();
        let township = if kind == Some(DefectKind::UnknownDivision) { "229999001" } else { family.place.township() };
        let since = if kind == Some(DefectKind::ImpossibleDate) { format!("{}13", &since[..4]) } else { since };
        let state = if person.died.is_some() { "3" } else { random.pick(&["1", "1", "1", "1", "1", "1", "1", "1", "1", "2"]) };
        let key = format!("YF{county}{:09}", person.who.no);
        let record = Record::default()
            .text(&key, 20)
            .text(&recorded.name, NAME_WIDTH)
            .text(&recorded.number, 18)
            .text(if kind == Some(DefectKind::UnknownCode) { "99" } else { category }, 2)
            .number(grade, 2)
            .text(township, 9)
            .number(amount(category, grade), 10)
            .text(&since, 6)
            .text(&person.account, 19)
            .text(state, 1);
        let folder = &self.start.folder;
        let file =
            self.counties.entry(county).or_insert_with(|| PlainFile::new(folder.join(format!("{OBJECT}{county}.TXT")), WIDTH));
        let line = file.push(record)?;
        let name = file.name();
        let row_ref = RowRef { system: SLUG, object: OBJECT, file: &name, row: line, key: &key, parent: "" };
        truth.record_row(&row_ref, Some((&person.who, &recorded.truth_labels())), kind)
    }
}

#[async_trait]
impl SimulatedSystem for VeteransBenefit {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        for person in &family.members {
            if let Some(category) = status::veteran(self.start.seed, person, family.place.urban, self.start.today) {
                self.veteran(person, category, family, truth)?;
            }
        }
        Ok(())
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.counties.into_values().try_for_each(PlainFile::finish)
    }
}

/// Returns a veteran's monthly benefit in fen for the `veteran_type` code `category`, roughly following the 2017 tables. The
/// disability `grade`, 1 to 10, matters only for category 11.
fn amount(category: &str, grade: u64) -> u64 {
    match category {
        "11" => 55_000 + (10 - grade) * 42_000,
        "21" => 160_000,
        "41" => 125_000,
        "61" => 30_000,
        "71" => 44_000,
        _ => 55_000,
    }
}
