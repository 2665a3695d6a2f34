//! `rural-welfare`: one workbook per county with its townships' welfare centres and their residents.
//!
//! The residents are the tekun recipients who live in a home, and some elderly villagers who pay for themselves. Quirks:
//! townships are given by name, beds appear as `60张`, an ID number in a numeric cell has lost its last digits, and a total
//! row follows the table.

use std::collections::BTreeMap;

use async_trait::async_trait;
use time::Date;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{Month, age, days_before},
    faults::{self, DefectKind, RecordedPerson, RecordingQuirks},
    names::{self, Ethnicity},
    numbers,
    places::Geography,
    population::{Family, Person},
    random::Random,
    status,
    truth::{GroundTruth, RowRef},
    write::xlsx::{self, Cell, Sheet},
};

/// The system's slug.
pub const SLUG: &str = "rural-welfare";
const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 0, lower_case_x: true, gbk: false, padded_names: true };
/// Rate per 10,000 elderly villagers who pay for a bed.
const PAYING: u64 = 250;

/// The generator for `rural-welfare`.
pub struct RuralWelfare {
    context: SystemContext,
    counties: BTreeMap<&'static str, County>,
}

struct County {
    residents: Sheet,
    /// By township code: its name, its number of residents and its number of tekun residents.
    centres: BTreeMap<&'static str, (&'static str, u32, u32)>,
}

impl RuralWelfare {
    /// Creates the generator for the counties' workbooks of rural welfare centres. No file is written until `finish`.
    pub fn open(context: SystemContext) -> Self {
        Self { context, counties: BTreeMap::new() }
    }

    fn resident(
        &mut self,
        family: &Family,
        person: &Person,
        since: Date,
        is_tekun: bool,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, SLUG, person.who.no);
        let recorded = RecordedPerson::draw(&person.who, QUIRKS, &mut random);
        let kind = faults::plant(recorded.kind, &[DefectKind::NumberAsNumber], &mut random);
        let place = family.place;
        let county = self.counties.entry(place.county()).or_insert_with(|| County {
            residents: Sheet::new("入住", &["入住老人花名册"], &["序号", "中心名称", "姓名", "身份证号", "入住日期", "备注"]),
            centres: BTreeMap::new(),
        });
        let centre = county.centres.entry(place.township()).or_insert((place.township_name, 0, 0));
        centre.1 += 1;
        centre.2 += u32::from(is_tekun);
        let count = u32::try_from(county.residents.rows.len()).unwrap_or(0) + 1;
        let row = county.residents.push(vec![
            Cell::Number(f64::from(count)),
            Cell::text(name(place.township_name)),
            Cell::text(&recorded.name),
            if kind == Some(DefectKind::NumberAsNumber) {
                Cell::Number(numbers::as_spreadsheet_number(&recorded.number))
            } else {
                Cell::text(&recorded.number)
            },
            Cell::Date(since),
            Cell::Blank,
        ]);
        let file = file(place.county(), self.context.today);
        let row_ref = RowRef { system: SLUG, object: "RZ", file: &file, row, key: &recorded.number, parent: "" };
        truth.record_row(&row_ref, Some((&person.who, &recorded.truth_labels())), kind)
    }

    fn centres(&self, code: &str, county: &County, truth: &mut GroundTruth) -> Result<Sheet, Error> {
        let columns = ["中心名称", "乡镇", "床位数", "入住人数", "特困人数", "负责人", "备注"];
        let mut sheet = Sheet::new("中心", &["农村社会福利服务中心台账"], &columns);
        let file = file(code, self.context.today);
        for (township, (township_name, residents, tekun_count)) in &county.centres {
            let mut random = Random::new(self.context.seed, "welfare-centre", township.parse().unwrap_or(0));
            let kind = faults::plant(None, &[DefectKind::WordsForNumber], &mut random);
            let beds = residents + 10 + u32::try_from(random.below(50)).unwrap_or(0);
            let surname = names::surname(Ethnicity::Han, &mut random);
            let beds = match kind {
                Some(_) => Cell::text(format!("约{beds}")),
                None if random.chance(2_000) => Cell::text(format!("{beds}张")),
                None => Cell::Number(f64::from(beds)),
            };
            let row = sheet.push(vec![
                Cell::text(name(township_name)),
                Cell::text(*township_name),
                beds,
                Cell::Number(f64::from(*residents)),
                Cell::Number(f64::from(*tekun_count)),
                Cell::text(names::full(Ethnicity::Han, surname, true, 1965, None, &mut random)),
                Cell::Blank,
            ]);
            let row_ref = RowRef { system: SLUG, object: "ZX", file: &file, row, key: township, parent: "" };
            truth.record_row(&row_ref, None, kind)?;
        }
        sheet.push(vec![Cell::text("合计")]);
        Ok(sheet)
    }
}

#[async_trait]
impl SimulatedSystem for RuralWelfare {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let today = self.context.today;
        if let Some(support) = status::tekun(self.context.seed, family, today).filter(|support| support.housed) {
            return self.resident(family, &family.members[0], support.since, true, truth);
        }
        if family.place.urban {
            return Ok(());
        }
        let mut random = Random::new(self.context.seed, "paying-resident", family.no);
        for person in &family.members {
            let old = age(person.who.birth, today) >= 70 && person.died.is_none();
            if old && random.chance(PAYING) {
                self.resident(family, person, days_before(today, random.between(20, 1_500)), false, truth)?;
            }
        }
        Ok(())
    }

    async fn finish(self: Box<Self>, _places: &Geography, truth: &mut GroundTruth) -> Result<(), Error> {
        for (code, county) in &self.counties {
            let centres = self.centres(code, county, truth)?;
            let staff = Sheet::new("人员", &["工作人员花名册"], &["姓名", "岗位"]);
            let path = self.context.folder.join(file(code, self.context.today));
            xlsx::write(&path, &[centres, county.residents.clone(), staff])?;
        }
        Ok(())
    }
}

fn file(county: &str, today: Date) -> String {
    format!("FW_{county}_{}.xlsx", Month::of(today).text())
}

/// Returns the name of a township's care home for the elderly, which is the same in the `tekun` system.
fn name(township: &str) -> String {
    format!("{}中心敬老院", township.trim_end_matches("办事处"))
}
