//! `marriage`: a J2EE system on Oracle, simulated by a SQLite file with the same table.
//!
//! A couple that divorced and remarried has three rows, and a reissued certificate has its own row. Quirks: a DATE includes
//! the time 00:00, certificates from before 2004 were handwritten, and an empty string is NULL.

use async_trait::async_trait;
use time::Date;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{age, compact, days_before, moment, skip_weekend, working_hour},
    faults::{self, DefectKind, ExpectedOutcome, RecordedPerson, RecordingQuirks},
    places::Geography,
    population::{Family, Person},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::{
        dump::Dialect,
        sqlite::{Cell, cell},
        tables::{Table, Tables},
    },
};

/// The system's slug.
pub const SLUG: &str = "marriage";
/// The database file name in the system's folder.
pub const DATABASE: &str = "marriage.sqlite";
const OBJECT: &str = "HYDJ";

const TABLES: [Table; 1] = [Table {
    name: OBJECT,
    columns: &[
        ("DJID", "NUMBER(18)"),
        ("YWLX", "VARCHAR2(3)"),
        ("ZSBH", "VARCHAR2(24)"),
        ("NFXM", "VARCHAR2(60)"),
        ("NFSFZH", "VARCHAR2(18)"),
        ("NFCSRQ", "DATE"),
        ("VFXM", "VARCHAR2(60)"),
        ("VFSFZH", "VARCHAR2(18)"),
        ("DJRQ", "DATE"),
        ("DJJG", "VARCHAR2(8)"),
        ("CZSJ", "DATE"),
        ("ZXBZ", "CHAR(1)"),
    ],
    indexes: &["CZSJ, DJID"],
}];

const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 0, lower_case_x: true, gbk: true, padded_names: false };
/// Rate per 10,000 couples whose marriage is in the system.
const REGISTERED_RATE: u64 = 4_500;
/// Rate per 10,000 registered couples who divorced and remarried.
const REMARRIED_RATE: u64 = 400;
/// Rate per 10,000 dibao couples who divorced in recent weeks.
const DIVORCED_RATE: u64 = 1_000;
/// Rate per 10,000 registered couples who had a certificate reissued.
const REISSUED: u64 = 900;

/// The two parties of a registration.
#[derive(Clone, Copy)]
struct Couple<'a> {
    man: &'a Person,
    woman: &'a Person,
}

/// The generator for `marriage`.
pub struct Marriage {
    context: SystemContext,
    tables: Tables,
    rows: u64,
}

impl Marriage {
    /// Creates the generator for the marriage registry, and its SQLite database in the system's folder.
    ///
    /// # Errors
    /// The database cannot be created.
    pub async fn open(context: SystemContext) -> Result<Self, Error> {
        let tables = Tables::create(&context.folder, "marriage", Dialect::Oracle, &TABLES).await?;
        Ok(Self { context, tables, rows: 0 })
    }

    fn couple(
        &mut self,
        family: &Family,
        pair: (&Person, &Person),
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let Some(wedding) = wedding(pair.0, pair.1, self.context.today, random) else { return Ok(()) };
        self.row(family, Couple { man: pair.0, woman: pair.1 }, "IA", wedding, random, truth)?;
        let years = i64::from(age(wedding, self.context.today));
        let later = |years: i64, random: &mut Random| skip_weekend(days_before(wedding, -365 * years - random.between(1, 300)));
        if years > 12 && random.chance(REMARRIED_RATE) {
            self.row(family, Couple { man: pair.0, woman: pair.1 }, "IB", later(4, random), random, truth)?;
            self.row(family, Couple { man: pair.0, woman: pair.1 }, "IA", later(6, random), random, truth)?;
        } else if years > 3 && random.chance(REISSUED) {
            self.row(family, Couple { man: pair.0, woman: pair.1 }, "ICA", later(2, random), random, truth)?;
        }
        Ok(())
    }

    /// Occasionally writes a divorce within the last month for this family's couple, if the family has an active dibao case. It
    /// is usually later than the case's last review, which violates supervision rule R4.
    fn recent_divorce(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, "parted", family.no);
        let Some(head) = family.members.first() else { return Ok(()) };
        let covered = ["urban-case", "rural-case"].iter().any(|case| truth.shared_fact(case, head.who.no).is_some());
        let alive = |pair: &(&Person, &Person)| pair.0.died.is_none() && pair.1.died.is_none();
        let grown = |pair: &(&Person, &Person)| age(pair.0.who.birth, self.context.today) > 22;
        match family.couple().filter(alive).filter(grown).filter(|_| covered && random.chance(DIVORCED_RATE)) {
            Some(pair) => {
                let day = skip_weekend(days_before(self.context.today, random.between(3, 30)));
                self.row(family, Couple { man: pair.0, woman: pair.1 }, "IB", day, &mut random, truth)
            }
            None => Ok(()),
        }
    }

    fn row(
        &mut self,
        family: &Family,
        couple: Couple<'_>,
        business: &str,
        day: Date,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let Couple { man, woman } = couple;
        self.rows += 1;
        let key = format!("{}{:09}", family.place.county(), self.rows);
        let his = RecordedPerson::draw(&man.who, QUIRKS, random);
        let hers = RecordedPerson::draw(&woman.who, QUIRKS, random);
        let wrong = [&his, &hers]
            .into_iter()
            .find(|recorded| recorded.is_rejected())
            .or_else(|| Some(&his).filter(|his| his.kind.is_some()));
        let numbers = wrong.unwrap_or(&hers).kind;
        let kind = faults::plant(numbers, &[DefectKind::UnknownCode, DefectKind::UnknownDivision], random);
        let office = if kind == Some(DefectKind::UnknownDivision) { "229999" } else { family.place.county() };
        let cancelled = kind.is_none() && random.chance(40);
        self.tables.push(
            0,
            vec![
                cell(&key),
                cell(if kind == Some(DefectKind::UnknownCode) { "IZ" } else { business }),
                certificate(business, family.place.county(), day, self.rows),
                cell(&his.name),
                cell(&his.number),
                cell(&moment(man.who.birth, 0)),
                cell(&hers.name),
                cell(&hers.number),
                cell(&moment(day, 0)),
                cell(&format!("{office}01")),
                cell(&moment(entered(day), working_hour(random))),
                cell(if cancelled { "1" } else { "" }),
            ],
        )?;
        let row_ref = RowRef { system: SLUG, object: OBJECT, file: DATABASE, key: &key, ..RowRef::default() };
        let good =
            kind.is_none_or(|kind| kind.outcome() == ExpectedOutcome::Fixed) && !cancelled && matches!(business, "IA" | "IB");
        if good && [man, woman].iter().any(|party| truth.shared_fact("member", party.who.no).is_some()) {
            plant_r4_alert(family, day, truth)?;
        }
        truth.record_row(&row_ref, Some((&man.who, &his.truth_labels())), kind)?;
        truth.record_person(&woman.who, &row_ref, &hers.truth_labels())
    }
}

#[async_trait]
impl SimulatedSystem for Marriage {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, SLUG, family.no);
        if let Some(pair) = family.couple().filter(|_| random.chance(REGISTERED_RATE)) {
            self.couple(family, pair, &mut random, truth)?;
        }
        self.recent_divorce(family, truth)?;
        self.tables.flush_if_full().await
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.tables.finish().await
    }
}

/// Adds an expected R4 alert to the ground truth, once per family, if a marriage or divorce on `day` is later than the last
/// change of the family's active dibao case.
fn plant_r4_alert(family: &Family, day: Date, truth: &mut GroundTruth) -> Result<(), Error> {
    let head = &family.members[0].who;
    let urban = format!("{}{:010}", family.place.county(), family.no);
    let cases =
        [("urban-case", "urban-dibao", "DB_FAMILY", urban), ("rural-case", "rural-dibao", "T_HJXX", family.no.to_string())];
    for (what, system, object, key) in cases {
        let last = truth.shared_fact(what, head.no).map(str::to_owned);
        let alerted = truth.shared_fact("R4", head.no).is_some();
        if !alerted && last.is_some_and(|last| compact(day) > last) {
            truth.share_fact("R4", head.no, "");
            truth.alert("R4", head, &RowRef { system, object, key: &key, ..RowRef::default() })?;
        }
    }
    Ok(())
}

/// Picks a wedding date within eight years after the man is 22 and the woman 20. Returns `None` unless it is more than 120
/// days ago.
fn wedding(man: &Person, woman: &Person, today: Date, random: &mut Random) -> Option<Date> {
    let grown = days_before(man.who.birth, -(22 * 366)).max(days_before(woman.who.birth, -(20 * 366)));
    let day = skip_weekend(days_before(grown, -random.between(30, 8 * 365)));
    (day < days_before(today, 120)).then_some(day)
}

/// Returns the date on which a marriage registration made on `day` was entered into the simulated system. From 2006, when the
/// system started, that is `day` itself. Older registrations get a weekday about a year after the same date in 2006.
fn entered(day: Date) -> Date {
    let years = 2006 - day.year();
    if years <= 0 { day } else { skip_weekend(days_before(day, -(i64::from(years) + 1) * 366)) }
}

fn certificate(business: &str, county: &str, day: Date, serial: u64) -> Cell {
    let letters = match business {
        "IB" => "L",
        "ICA" => "BJ",
        _ => "J",
    };
    let year = day.year();
    if year < 2004 {
        return cell(&format!("{}字第{:06}号", if letters == "L" { "离" } else { "结" }, serial % 1_000_000));
    }
    cell(&format!("{letters}{county}-{year}-{:06}", serial % 1_000_000))
}
