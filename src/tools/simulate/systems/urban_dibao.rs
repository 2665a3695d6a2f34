//! `urban-dibao`: a J2EE system on Oracle, simulated by a SQLite file with the same three tables.
//!
//! Quirks:
//! - An empty string is NULL.
//! - Timestamps are 14-digit strings and are often equal, because townships import in bulk.
//! - Families are soft-deleted.
//! - Division codes have 12, 9 or 6 digits.
//! - Old payments give the bank's Chinese name instead of its code.

use async_trait::async_trait;
use time::Date;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    benefits::{self, Dibao},
    calendar::{Month, age, compact, days_before},
    faults::{self, DefectKind, ExpectedOutcome, RecordedPerson, RecordingQuirks},
    places::Geography,
    population::{Family, Person},
    random::Random,
    status,
    truth::{GroundTruth, RowRef},
    write::sqlite::{Buffer, Database, cell, yuan},
};

/// The system's slug.
pub const SLUG: &str = "urban-dibao";
/// The database file name in the system's folder.
pub const DATABASE: &str = "urban_dibao.sqlite";

// Amounts are TEXT, since SQLite would turn a NUMERIC column into floating point.
const TABLES: [&str; 6] = [
    "CREATE TABLE DB_FAMILY (FAMILY_ID VARCHAR2(32) PRIMARY KEY, DOMICILE_CODE VARCHAR2(12), HEAD_NAME VARCHAR2(50), CARD_TYPE CHAR(1), CARD_NO VARCHAR2(20), PEOPLE_NUM INTEGER, COVERED_NUM INTEGER, MONTH_INCOME TEXT, ASSIST_CLASS CHAR(1), POVERTY_CAUSE VARCHAR2(20), STATE_FLAG CHAR(2), REG_TIME VARCHAR2(14), MOD_TIME VARCHAR2(14), IS_DEL CHAR(1))",
    "CREATE TABLE DB_MEMBER (MEMBER_ID VARCHAR2(32) PRIMARY KEY, FAMILY_ID VARCHAR2(32), NAME VARCHAR2(50), ID_CARD VARCHAR2(20), RELATION VARCHAR2(2), NATION VARCHAR2(2), HEALTH CHAR(1), LABOUR CHAR(1), MOD_TIME VARCHAR2(14))",
    "CREATE TABLE DB_PAY (PAY_ID VARCHAR2(32) PRIMARY KEY, FAMILY_ID VARCHAR2(32), PAY_MONTH CHAR(6), PAY_MONEY TEXT, BANK_CODE VARCHAR2(6), ACCOUNT VARCHAR2(32), PAY_FLAG CHAR(1), MOD_TIME VARCHAR2(14))",
    "CREATE INDEX DB_FAMILY_MOD ON DB_FAMILY (MOD_TIME, FAMILY_ID)",
    "CREATE INDEX DB_MEMBER_FAMILY ON DB_MEMBER (FAMILY_ID)",
    "CREATE INDEX DB_PAY_MOD ON DB_PAY (MOD_TIME, PAY_ID)",
];
const FAMILY: &str = "INSERT INTO DB_FAMILY (FAMILY_ID, DOMICILE_CODE, HEAD_NAME, CARD_TYPE, CARD_NO, PEOPLE_NUM, COVERED_NUM, MONTH_INCOME, ASSIST_CLASS, POVERTY_CAUSE, STATE_FLAG, REG_TIME, MOD_TIME, IS_DEL) ";
const MEMBER: &str = "INSERT INTO DB_MEMBER (MEMBER_ID, FAMILY_ID, NAME, ID_CARD, RELATION, NATION, HEALTH, LABOUR, MOD_TIME) ";
const PAY: &str = "INSERT INTO DB_PAY (PAY_ID, FAMILY_ID, PAY_MONTH, PAY_MONEY, BANK_CODE, ACCOUNT, PAY_FLAG, MOD_TIME) ";

const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 150, lower_case_x: true, gbk: false, padded_names: false };
/// Number of months with payments, including the current month.
const MONTHS: i32 = 6;
/// Payments older than this many months name the bank in Chinese.
const OLD_MONTHS: i32 = 4;
const FAMILIES: usize = 0;
const MEMBERS: usize = 1;
const PAYS: usize = 2;

/// The generator for `urban-dibao`.
pub struct UrbanDibao {
    start: SystemContext,
    database: Database,
    buffers: [Buffer; 3],
}

/// The values that all rows of one family share.
struct Case<'a> {
    family: &'a Family,
    dibao: &'a Dibao,
    id: String,
    modified: String,
}

impl UrbanDibao {
    /// Creates the generator for the urban dibao system, and its SQLite database in the system's folder.
    ///
    /// # Errors
    /// The database cannot be created.
    pub async fn open(start: SystemContext) -> Result<Self, Error> {
        let database = Database::create(&start.folder.join(DATABASE), &TABLES).await?;
        Ok(Self { start, database, buffers: [Buffer::new(FAMILY), Buffer::new(MEMBER), Buffer::new(PAY)] })
    }

    fn family_row(
        &mut self,
        case: &Case<'_>,
        head: &RecordedPerson,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let row_ref = RowRef { system: SLUG, object: "DB_FAMILY", file: DATABASE, key: &case.id, ..RowRef::default() };
        let code = case.family.place.code;
        let (mut division, mut state, mut kind) = (division(code, random), case.dibao.state.to_owned(), head.kind);
        if !head.is_rejected() && random.chance(faults::UNKNOWN_DIVISION) {
            (division, kind) = ("229999001000".to_owned(), Some(DefectKind::UnknownDivision));
        } else if !head.is_rejected() && random.chance(faults::UNKNOWN_CODE) {
            (state, kind) = ("77".to_owned(), Some(DefectKind::UnknownCode));
        }
        // Without an ID number, the office recorded the nine-digit household register number.
        let (card_type, card) = match head.number.as_str() {
            "" => ("2", format!("{:09}", case.family.no)),
            number => ("1", number.to_owned()),
        };
        let income = random.below(120_000);
        let income = if random.chance(800) { None } else { Some(yuan(income)) };
        let deleted = random.chance(150);
        let registered = stamp(
            case.dibao.from.before(1).day(5 + u8::try_from(random.below(20)).unwrap_or(0)),
            34_000 + random.between(0, 9_000),
        );
        self.buffers[FAMILIES].push(vec![
            cell(&case.id),
            cell(&division),
            cell(&head.name),
            cell(card_type),
            cell(&card),
            cell(&case.family.members.len().to_string()),
            cell(&case.dibao.covered.to_string()),
            income,
            cell(&case.dibao.class.to_string()),
            cell(random.pick(&["01", "01,06", "02", "04", "04,09", "05,06", "01,07", "08", ""])),
            cell(&state),
            cell(&registered),
            cell(&case.modified),
            cell(if deleted { "1" } else { "0" }),
        ]);
        truth.row(&row_ref);
        truth.record_person(&case.family.members[0].who, &row_ref, &head.truth_labels())?;
        if deleted {
            truth.deleted(&row_ref);
        }
        let who = &case.family.members[0].who;
        if !head.number.is_empty() && !head.is_rejected() {
            truth.share_fact("owner", who.no, "");
        }
        if kind.is_none_or(|kind| kind.outcome() == ExpectedOutcome::Fixed) && !deleted && case.dibao.state == "70" {
            // A marriage before the application needs no review, even if the row's last change is older.
            truth.share_fact("urban-case", who.no, std::cmp::max(&case.modified[..8], &registered[..8]));
        }
        kind.map_or(Ok(()), |kind| truth.fault(&row_ref, kind))
    }

    fn member_row(
        &mut self,
        case: &Case<'_>,
        index: usize,
        recorded: &RecordedPerson,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let person = &case.family.members[index];
        let id = format!("{}{:02}", case.id, index + 1);
        let row_ref =
            RowRef { system: SLUG, object: "DB_MEMBER", file: DATABASE, key: &id, parent: &case.id, ..RowRef::default() };
        let short = index == 0 && random.chance(500);
        let relation = if short { "2" } else { person.relation };
        let years = age(person.who.birth, self.start.today);
        let (health, labour) = condition(years, random);
        let health = if status::disability(self.start.seed, person).is_some() { "5" } else { health };
        self.buffers[MEMBERS].push(vec![
            cell(&id),
            cell(&case.id),
            cell(&recorded.name),
            cell(&recorded.number),
            cell(relation),
            cell(person.ethnicity.code()),
            cell(health),
            cell(labour),
            cell(&case.modified),
        ]);
        truth.row(&row_ref);
        truth.record_person(&person.who, &row_ref, &recorded.truth_labels())?;
        if !recorded.number.is_empty() && !recorded.is_rejected() {
            truth.share_fact("member", person.who.no, "");
        }
        recorded.kind.map_or(Ok(()), |kind| truth.fault(&row_ref, kind))
    }

    fn pay_row(&mut self, case: &Case<'_>, months_ago: i32, random: &mut Random, truth: &mut GroundTruth) -> Result<(), Error> {
        let month = Month::of(self.start.today).before(months_ago);
        if !case.dibao.paid(month) {
            return Ok(());
        }
        let head: &Person = &case.family.members[0];
        let id = format!("{}{}", case.id, month.text());
        let row_ref = RowRef { system: SLUG, object: "DB_PAY", file: DATABASE, key: &id, parent: &case.id, ..RowRef::default() };
        let mut period = month.text();
        let mut bank = if months_ago >= OLD_MONTHS { head.bank.short_name } else { head.bank.code };
        let mut kind = None;
        if random.chance(faults::IMPOSSIBLE_DATE) {
            (period, kind) = (format!("{}13", &period[..4]), Some(DefectKind::ImpossibleDate));
        } else if random.chance(faults::UNKNOWN_CODE) {
            (bank, kind) = ("某行", Some(DefectKind::UnknownCode));
        }
        let (flag, modified) = self.pay_state(case, head, months_ago);
        self.buffers[PAYS].push(vec![
            cell(&id),
            cell(&case.id),
            cell(&period),
            cell(&yuan(case.dibao.fen)),
            cell(bank),
            cell(&head.account),
            cell(flag),
            cell(&modified),
        ]);
        truth.row(&row_ref);
        truth.record_person(&head.who, &row_ref, "no_number")?;
        truth.share_fact("paid", head.who.no, "");
        let found = truth.shared_fact("death", head.who.no).is_some() && truth.shared_fact("owner", head.who.no).is_some();
        if found && kind.is_none() && flag != "3" && head.died.is_some_and(|day| Month::of(day) < month) {
            truth.alert("R1", &head.who, &row_ref)?;
        }
        kind.map_or(Ok(()), |kind| truth.fault(&row_ref, kind))
    }

    /// Returns the `PAY_FLAG` and modification time of a family's payment from `months_ago`. The flag is `0` for the current
    /// month, `3` if the bank returned it, and otherwise `2`. A county's payments with the same month and flag all change in
    /// the same second.
    fn pay_state(&self, case: &Case<'_>, head: &Person, months_ago: i32) -> (&'static str, String) {
        let month = Month::of(self.start.today).before(months_ago);
        let second: i64 = case.family.place.county()[4..].parse().unwrap_or(0);
        if months_ago == 0 {
            return ("0", stamp(month.day(1), 28_800 + second));
        }
        let returned = benefits::return_code(self.start.seed, head.who.no, "UD", month) != "0000";
        if returned { ("3", stamp(month.day(13), 32_400 + second)) } else { ("2", stamp(month.day(12), 32_400 + second)) }
    }
}

#[async_trait]
impl SimulatedSystem for UrbanDibao {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let Some(dibao) = &family.dibao else { return Ok(()) };
        let mut random = Random::new(self.start.seed, SLUG, family.no);
        let id = format!("{}{:010}", family.place.county(), family.no);
        let case = Case { family, dibao, id, modified: modified(self.start.today, &mut random) };
        let head = RecordedPerson::draw(&family.members[0].who, QUIRKS, &mut random);
        self.family_row(&case, &head, &mut random, truth)?;
        self.member_row(&case, 0, &head, &mut random, truth)?;
        for (index, member) in family.members.iter().enumerate().skip(1) {
            let recorded = RecordedPerson::draw(&member.who, QUIRKS, &mut random);
            self.member_row(&case, index, &recorded, &mut random, truth)?;
        }
        for months_ago in (0..MONTHS).rev() {
            self.pay_row(&case, months_ago, &mut random, truth)?;
        }
        if self.buffers.iter().any(Buffer::full) {
            self.database.write(&mut self.buffers).await?;
        }
        Ok(())
    }

    async fn finish(mut self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.database.write(&mut self.buffers).await?;
        self.database.close().await
    }
}

/// Randomly shortens a 12-digit division code as this system stores it: usually unchanged, and sometimes cut to the township's
/// nine digits or the county's six.
fn division(code: &str, random: &mut Random) -> String {
    let digits = match random.below(100) {
        0..90 => 12,
        90..97 => 9,
        _ => 6,
    };
    code.get(..digits).unwrap_or(code).to_owned()
}

/// Picks a row's modification time, roughly within the 400 days before `today`, as `yyyymmddhh24miss`. A fifth of the rows come
/// from nightly imports, all at 02:00:00.
fn modified(today: Date, random: &mut Random) -> String {
    let day = days_before(today, random.between(1, 400));
    let import = random.chance(2_000);
    let second = random.between(28_800, 61_200);
    if import { stamp(Month::of(day).day(1), 7_200) } else { stamp(day, second) }
}

/// Formats `day` and `second`, the seconds since midnight, as `yyyymmddhh24miss`.
fn stamp(day: Date, second: i64) -> String {
    format!("{}{:02}{:02}{:02}", compact(day), second / 3_600, second / 60 % 60, second % 60)
}

fn condition(years: i32, random: &mut Random) -> (&'static str, &'static str) {
    match years {
        ..16 => ("1", "4"),
        16..60 => random.pick_pair(&[("1", "1"), ("2", "1"), ("3", "2"), ("4", "3"), ("2", "2")]),
        _ => random.pick_pair(&[("2", "4"), ("3", "4"), ("4", "3"), ("1", "4")]),
    }
}
