//! `grassroots-registry`: one workbook per county with its communities and villages, and their committees, premises and
//! training.
//!
//! Quirks: every third county stores codes as numbers. Shares appear as 0.45, `45.56%` or 45, areas as `约600`, and classes
//! and attendees as `2/85`. A total row follows the table.
//!
//! A small province gets only some of the units, to keep demos small.

use async_trait::async_trait;
use time::Date;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{Month, days_before},
    faults::{self, DefectKind},
    places::{Geography, Locality},
    population::Family,
    random::Random,
    truth::{GroundTruth, RowRef},
    write::xlsx::{self, Cell, Sheet},
};

/// The system's slug.
pub const SLUG: &str = "grassroots-registry";
/// One community or village is generated per this many persons. The real ratio is 2,400, which would leave a demo with too few.
const PERSONS_PER_UNIT: u64 = 10;
const COLUMNS: [&str; 10] =
    ["序号", "代码", "名称", "户数", "用房面积", "两委人数", "平均年龄", "大专以上比例", "任期届满", "培训班次 / 人次"];

/// The generator for `grassroots-registry`. It writes everything at the end, because units do not depend on families.
pub struct GrassrootsRegistry {
    context: SystemContext,
}

impl GrassrootsRegistry {
    /// Creates the generator for the counties' workbooks of communities and villages. No file is written until `finish`.
    pub fn open(context: SystemContext) -> Self {
        Self { context }
    }

    fn unit(&self, place: Locality, object: &'static str, sheet: &mut Sheet, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, SLUG, place.code.parse().unwrap_or(0));
        let kind = faults::plant(None, &[DefectKind::UnknownDivision, DefectKind::WordsForNumber], &mut random);
        let code = if kind == Some(DefectKind::UnknownDivision) { "229999001001" } else { place.code };
        // Every third county stores its codes as numbers, which is lossless for twelve digits.
        let numeric = place.county().parse::<u32>().unwrap_or(0).is_multiple_of(3);
        let households = whole(150 + random.below(1_400));
        let count = whole(sheet.rows.len() as u64 + 1);
        let row = sheet.push(vec![
            Cell::Number(count),
            if numeric { Cell::Number(code.parse().unwrap_or(0.0)) } else { Cell::text(code) },
            Cell::text(place.name),
            if kind == Some(DefectKind::WordsForNumber) { Cell::text("三百余户") } else { Cell::Number(households) },
            if random.chance(500) { Cell::text("约600") } else { Cell::Number(whole(60 + random.below(900))) },
            Cell::Number(whole(3 + random.below(7))),
            Cell::Number(whole(380 + random.below(170)) / 10.0),
            share(&mut random),
            Cell::Date(days_before(self.context.today, -random.between(100, 900))),
            Cell::text(format!("{}/{}", 1 + random.below(4), 20 + random.below(90))),
        ]);
        let file = file(place.county(), self.context.today);
        let row_ref = RowRef { system: SLUG, object, file: &file, row, key: place.code, parent: "" };
        truth.record_row(&row_ref, None, kind)
    }
}

#[async_trait]
impl SimulatedSystem for GrassrootsRegistry {
    async fn family(&mut self, _family: &Family, _truth: &mut GroundTruth) -> Result<(), Error> {
        Ok(())
    }

    async fn finish(self: Box<Self>, places: &Geography, truth: &mut GroundTruth) -> Result<(), Error> {
        let all: Vec<&Locality> = places.all().collect();
        let wanted = usize::try_from(self.context.persons / PERSONS_PER_UNIT).unwrap_or(usize::MAX).clamp(300, all.len());
        let step = all.len().div_ceil(wanted);
        for (county, name) in places.counties() {
            let title = format!("{name}城乡社区台账");
            let mut sheets = ["社区", "村"].map(|sheet| Sheet::new(sheet, &[&title], &COLUMNS));
            for place in all.iter().step_by(step).filter(|place| place.county() == *county) {
                let (object, sheet) = if place.urban { ("SQ", &mut sheets[0]) } else { ("CUN", &mut sheets[1]) };
                self.unit(**place, object, sheet, truth)?;
            }
            for sheet in &mut sheets {
                sheet.push(vec![Cell::Blank, Cell::text("合计")]);
            }
            xlsx::write(&self.context.folder.join(file(county, self.context.today)), &sheets)?;
        }
        Ok(())
    }
}

fn file(county: &str, today: Date) -> String {
    format!("JC_{county}_{}.xlsx", Month::of(today).text())
}

fn whole(number: u64) -> f64 {
    f64::from(u32::try_from(number).unwrap_or(0))
}

fn share(random: &mut Random) -> Cell {
    let percent = whole(random.below(9_000) + 500) / 100.0;
    match random.below(3) {
        0 => Cell::text(format!("{percent:.2}%")),
        1 => Cell::Number(percent),
        _ => Cell::Number(percent / 100.0),
    }
}
