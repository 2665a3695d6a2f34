//! `disclosure`: the public notices of the county websites, one CSV file per day.
//!
//! Every dibao family is on the list, and applications under review or approval are posted for at least seven days. Quirks:
//! GB18030, village codes escaped for Excel, quoted amounts with a thousands separator, and dates like 2017/7/3.

use async_trait::async_trait;
use time::Date;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    benefits::Dibao,
    calendar::{compact, days_before},
    faults::{self, DefectKind},
    places::Geography,
    population::Family,
    random::Random,
    status,
    truth::{GroundTruth, RowRef},
    write::gb18030::{Trailer, TrailerFile, escape_for_excel},
};

/// The system's slug.
pub const SLUG: &str = "disclosure";
const OBJECT: &str = "GS";
const HEADER: [&str; 9] = ["GSBH", "GSLX", "CWDM", "HZXM", "BZRS", "BZJE", "KSRQ", "JSRQ", "JDDH"];
/// Number of daily files, ending yesterday.
const DAYS: i64 = 14;
/// Rate per 10,000 listed families whose notice was renewed in that period.
const RENEWED: u64 = 5_000;

/// The generator for `disclosure`.
pub struct Disclosure {
    context: SystemContext,
    files: Vec<(Date, TrailerFile)>,
}

/// The content of a notice about one family.
struct Notice {
    kind: &'static str,
    covered: usize,
    /// The monthly amount in fen.
    fen: u64,
    /// Number of days for which it is posted.
    days: i64,
}

impl Disclosure {
    /// Creates the generator for public notices, and one CSV file for each of the last `DAYS` days.
    ///
    /// # Errors
    /// A file cannot be created.
    pub fn open(context: SystemContext) -> Result<Self, Error> {
        let mut files = Vec::new();
        for back in (1..=DAYS).rev() {
            let day = days_before(context.today, back);
            let path = context.folder.join(format!("GS_{}.csv", compact(day)));
            files.push((day, TrailerFile::create(&path, ',', &HEADER)?));
        }
        Ok(Self { context, files })
    }

    fn notice(&mut self, family: &Family, notice: &Notice, random: &mut Random, truth: &mut GroundTruth) -> Result<(), Error> {
        let head = &family.members[0];
        let kind =
            faults::plant(None, &[DefectKind::ImpossibleDate, DefectKind::UnknownCode, DefectKind::UnknownDivision], random);
        let index = random.index(self.files.len());
        let (day, file) = &mut self.files[index];
        let key = format!("GS{}-{}{:08}", family.place.county(), compact(*day), family.no);
        let from = *day;
        let begins = if kind == Some(DefectKind::ImpossibleDate) { format!("{}/2/30", from.year()) } else { slashed(from) };
        let division = if kind == Some(DefectKind::UnknownDivision) { "229999001001" } else { family.place.code };
        let line = file.push(&[
            key.clone(),
            if kind == Some(DefectKind::UnknownCode) { "其它通知" } else { notice.kind }.to_owned(),
            escape_for_excel(division, random),
            head.who.name.clone(),
            notice.covered.to_string(),
            amount(notice.fen),
            begins,
            slashed(days_before(from, -notice.days)),
            format!("04{}-8{:07}", 31 + random.below(9), random.below(10_000_000)),
        ])?;
        let name = file.name();
        let row_ref = RowRef { system: SLUG, object: OBJECT, file: &name, row: line, key: &key, parent: "" };
        if kind.is_none() && notice.days < 6 {
            truth.alert("R6", &head.who, &row_ref)?;
        }
        truth.record_row(&row_ref, Some((&head.who, "no_number")), kind)
    }
}

#[async_trait]
impl SimulatedSystem for Disclosure {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, SLUG, family.no);
        let urban = family.dibao.as_ref().and_then(|dibao| notice_of(dibao, &mut random));
        let rural = || {
            let rural = status::rural(self.context.seed, family, self.context.today).filter(|rural| rural.state == 1)?;
            Some(Notice { kind: "对象名单公开", covered: rural.covered, fen: rural.quarter * 100 / 3, days: 90 })
        };
        let Some(notice) = urban.or_else(rural) else { return Ok(()) };
        if notice.days < 90 || random.chance(RENEWED) {
            self.notice(family, &notice, &mut random, truth)?;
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

/// Picks how many days a public notice of a dibao application is posted. One in eight is taken down too early, which violates
/// supervision rule R6.
fn days(random: &mut Random) -> i64 {
    if random.chance(1_250) { random.between(3, 5) } else { 7 + random.between(0, 2) }
}

fn notice_of(dibao: &Dibao, random: &mut Random) -> Option<Notice> {
    let (kind, days) = match dibao.state {
        "70" => ("对象名单公开", 90),
        "40" => ("审核公示", days(random)),
        "60" => ("审批公示", days(random)),
        "90" => ("增减停公示", 30),
        _ => return None,
    };
    Some(Notice { kind, covered: dibao.covered, fen: dibao.fen, days })
}

/// Formats fen as yuan, quoted with a thousands separator from 1,000 yuan: `"1,284.50"`.
fn amount(fen: u64) -> String {
    let (yuan, rest) = (fen / 100, fen % 100);
    if yuan < 1_000 { format!("{yuan}.{rest:02}") } else { format!("\"{},{:03}.{rest:02}\"", yuan / 1_000, yuan % 1_000) }
}

/// Formats a date like 2017/7/3.
fn slashed(day: Date) -> String {
    format!("{}/{}/{}", day.year(), u8::from(day.month()), day.day())
}
