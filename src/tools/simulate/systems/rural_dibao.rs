//! `rural-dibao`: an ASP.NET system on SQL Server, simulated by a SQLite file with the same two tables.
//!
//! Quirks:
//! - Division codes end at the township, and the village is a name.
//! - Benefits are quarterly and incomes yearly, both `money` with four decimals.
//! - 1900-01-01 means no date, and times have a resolution of 3.33 ms.
//! - The bank is free text.
//! - The row version is one counter for the whole database.

use async_trait::async_trait;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{Month, days_before, moment, working_hour},
    faults::{self, DefectKind, ExpectedOutcome, RecordedPerson, RecordingQuirks},
    places::Geography,
    population::Family,
    random::Random,
    status::{self, PlantedViolation, RuralStatus},
    truth::{GroundTruth, RowRef},
    write::{
        dump::Dialect,
        sqlite::cell,
        tables::{Table, Tables},
    },
};

/// The system's slug.
pub const SLUG: &str = "rural-dibao";
/// The database file name in the system's folder.
pub const DATABASE: &str = "rural_dibao.sqlite";
const HOUSEHOLD: &str = "T_HJXX";
const PAYMENT: &str = "T_FFJL";

const TABLES: [Table; 2] = [
    Table {
        name: HOUSEHOLD,
        columns: &[
            ("hzbh", "int"),
            ("xzqh", "varchar(9)"),
            ("cwmc", "nvarchar(50)"),
            ("hzxm", "nvarchar(20)"),
            ("sfzh", "varchar(18)"),
            ("jtrk", "tinyint"),
            ("bzrs", "tinyint"),
            ("nsr", "money"),
            ("bzje", "money"),
            ("dbzh", "varchar(20)"),
            ("zt", "tinyint"),
            ("tbrq", "datetime"),
            ("xgsj", "datetime"),
            ("rv", "rowversion"),
        ],
        indexes: &["rv"],
    },
    Table {
        name: PAYMENT,
        columns: &[
            ("id", "bigint"),
            ("hzbh", "int"),
            ("jd", "char(6)"),
            ("je", "money"),
            ("khh", "nvarchar(30)"),
            ("zh", "varchar(30)"),
            ("ffzt", "tinyint"),
            ("rv", "rowversion"),
        ],
        indexes: &["rv", "hzbh"],
    },
];

const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 0, lower_case_x: true, gbk: true, padded_names: true };
/// Number of past quarters with payments.
const QUARTERS: i32 = 2;
/// The names that clerks type for each bank.
const BANK_NAMES: [(&str, &[&str]); 3] =
    [("JLRCU", &["农信社", "信用社", "农村信用社"]), ("PSBC", &["邮储", "邮政", "邮政储蓄"]), ("ABC", &["农行", "农业银行"])];

/// The generator for `rural-dibao`.
pub struct RuralDibao {
    context: SystemContext,
    tables: Tables,
    version: u64,
    payments: u64,
}

impl RuralDibao {
    /// Creates the generator for the rural dibao system, and its SQLite database in the system's folder.
    ///
    /// # Errors
    /// The database cannot be created.
    pub async fn open(context: SystemContext) -> Result<Self, Error> {
        let tables = Tables::create(&context.folder, "rural_dibao", Dialect::Mssql, &TABLES).await?;
        // Start just below 1,000, so that the counter gains a digit during the run, as real counters eventually do.
        Ok(Self { context, tables, version: 950, payments: 0 })
    }

    fn version(&mut self) -> String {
        self.version += 1;
        self.version.to_string()
    }

    fn household(
        &mut self,
        family: &Family,
        rural: &RuralStatus,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let head = &family.members[0];
        let planted = status::planted(self.context.seed, family, self.context.today).is_some();
        let recorded = RecordedPerson::draw(&head.who, QUIRKS, random);
        let recorded = if planted { RecordedPerson::exact(&head.who) } else { recorded };
        let kind =
            faults::plant(recorded.kind, &[DefectKind::UnknownCode, DefectKind::UnknownDivision], random).filter(|_| !planted);
        let township = if kind == Some(DefectKind::UnknownDivision) { "229999001" } else { family.place.township() };
        let state = if kind == Some(DefectKind::UnknownCode) { 7 } else { rural.state };
        let key = family.no.to_string();
        // Forms without a date were entered with SQL Server's default date.
        let entered = if random.chance(300) { "1900-01-01 00:00:00.000".to_owned() } else { moment(rural.since, 0) + ".000" };
        let changed = moment(days_before(self.context.today, random.between(1, 300)), working_hour(random));
        let version = self.version();
        self.tables.push(
            0,
            vec![
                cell(&key),
                cell(township),
                cell(&village(family.place.name, random)),
                cell(&recorded.name),
                cell(&recorded.number),
                cell(&family.members.len().to_string()),
                cell(&rural.covered.to_string()),
                cell(&money(rural.income)),
                cell(&money(rural.quarter)),
                cell(&format!("ND{}{:08}", family.place.county(), family.no)),
                cell(&state.to_string()),
                cell(&entered),
                cell(&format!("{changed}{}", random.pick(&[".000", ".003", ".007"]))),
                cell(&version),
            ],
        )?;
        let row_ref = RowRef { system: SLUG, object: HOUSEHOLD, file: DATABASE, key: &key, ..RowRef::default() };
        if kind.is_none_or(|kind| kind.outcome() == ExpectedOutcome::Fixed) && rural.state == 1 {
            // SQL Server's empty date sorts before all real dates.
            let last = std::cmp::max(&changed[..10], &entered[..10]).replace('-', "");
            truth.share_fact("rural-case", head.who.no, &last);
            truth.share_fact("member", head.who.no, "");
        }
        if planted {
            truth.alert("R2", &head.who, &row_ref)?;
        }
        truth.record_row(&row_ref, Some((&head.who, &recorded.truth_labels())), kind)
    }

    fn payment(
        &mut self,
        family: &Family,
        rural: &RuralStatus,
        back: i32,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let head = &family.members[0];
        self.payments += 1;
        let (id, family_key) = (self.payments.to_string(), family.no.to_string());
        let kind = faults::plant(None, &[DefectKind::ImpossibleDate, DefectKind::UnknownCode], random);
        let quarter = quarter(Month::of(self.context.today).before(3 * back));
        let quarter = if kind == Some(DefectKind::ImpossibleDate) { format!("{}Q5", &quarter[..4]) } else { quarter };
        let bank = if kind == Some(DefectKind::UnknownCode) {
            "某行"
        } else {
            bank_name(head.bank.code, head.bank.short_name, random)
        };
        let state = if random.chance(250) { "3" } else { "2" };
        let version = self.version();
        self.tables.push(
            1,
            vec![
                cell(&id),
                cell(&family_key),
                cell(&quarter),
                cell(&money(rural.quarter)),
                cell(bank),
                cell(&head.account),
                cell(state),
                cell(&version),
            ],
        )?;
        let row_ref =
            RowRef { system: SLUG, object: PAYMENT, file: DATABASE, key: &id, parent: &family_key, ..RowRef::default() };
        truth.record_row(&row_ref, Some((&head.who, "no_number")), kind)
    }
}

#[async_trait]
impl SimulatedSystem for RuralDibao {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let (seed, today) = (self.context.seed, self.context.today);
        let twice = status::planted(seed, family, today) == Some(PlantedViolation::Twice);
        let planted = || {
            let since = days_before(today, 400);
            twice.then_some(RuralStatus { covered: 1, income: 0, quarter: 925, state: 1, since })
        };
        let Some(rural) = status::rural(seed, family, today).or_else(planted) else { return Ok(()) };
        let mut random = Random::new(self.context.seed, SLUG, family.no);
        self.household(family, &rural, &mut random, truth)?;
        if rural.state == 1 {
            for back in (1..=QUARTERS).rev() {
                self.payment(family, &rural, back, &mut random, truth)?;
            }
        }
        self.tables.flush_if_full().await
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.tables.finish().await
    }
}

/// Returns a village committee's `name` as a clerk typed it. One time in ten it omits "committee": 东安村 for 东安村委会.
fn village(name: &str, random: &mut Random) -> String {
    match name.strip_suffix("委会") {
        Some(short) if short.ends_with('村') && random.chance(1_000) => short.to_owned(),
        _ => name.to_owned(),
    }
}

fn bank_name(code: &str, short_name: &'static str, random: &mut Random) -> &'static str {
    let names = BANK_NAMES.iter().find(|(bank, _)| *bank == code).map(|(_, names)| *names);
    names.map_or(short_name, |names| random.pick(names))
}

fn money(yuan: u64) -> String {
    format!("{yuan}.0000")
}

/// Formats a month's quarter like `2017Q3`.
fn quarter(month: Month) -> String {
    let day = month.day(1);
    format!("{:04}Q{}", day.year(), u8::from(day.month()).div_ceil(3))
}
