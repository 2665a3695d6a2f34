//! `econ-verify`: a Java system on PostgreSQL, simulated by a SQLite file with the same two tables.
//!
//! A household has one request, and each adult member is queried at banks and some departments. Quirks: a value that was not
//! found is NULL and not zero, and rows become visible minutes after their timestamp.

use async_trait::async_trait;
use time::Date;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{age, compact, days_before, moment, working_hour},
    faults::{self, DefectKind, RecordedPerson, RecordingQuirks},
    places::Geography,
    population::{Family, Person},
    random::Random,
    status,
    truth::{GroundTruth, RowRef},
    write::{
        dump::Dialect,
        sqlite::{Cell, cell, yuan},
        tables::{Table, Tables},
    },
};
use model::clock::iso_date;

/// The system's slug.
pub const SLUG: &str = "econ-verify";
/// The database file name in the system's folder.
pub const DATABASE: &str = "econ_verify.sqlite";
const REQUEST: &str = "hd_request";
const ITEM: &str = "hd_item";

const TABLES: [Table; 2] = [
    Table {
        name: REQUEST,
        columns: &[
            ("req_no", "text"),
            ("household_no", "text"),
            ("auth_no", "text"),
            ("auth_signed", "date"),
            ("purpose", "text"),
            ("division", "char(12)"),
            ("status", "smallint"),
            ("created_at", "timestamptz"),
            ("updated_at", "timestamptz"),
        ],
        indexes: &["updated_at, req_no"],
    },
    Table {
        name: ITEM,
        columns: &[
            ("item_id", "bigint"),
            ("req_no", "text"),
            ("person_id_no", "text"),
            ("provider", "text"),
            ("item_code", "text"),
            ("declared", "numeric(14,2)"),
            ("found", "numeric(14,2)"),
            ("as_of", "date"),
            ("result", "text"),
            ("updated_at", "timestamptz"),
        ],
        indexes: &["updated_at, item_id", "req_no"],
    },
];

const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 0, lower_case_x: false, gbk: false, padded_names: false };
/// Rate per 10,000 dibao households that were verified in recent months.
const VERIFIED: u64 = 2_500;
/// The providers and the data kind that each is queried for.
#[rustfmt::skip]
const PROVIDERS: [(&str, &str); 14] = [
    ("JLRCU", "DEPOSIT"), ("PSBC", "DEPOSIT"), ("ABC", "DEPOSIT"), ("ICBC", "DEPOSIT"), ("CCB", "DEPOSIT"), ("BOC", "DEPOSIT"),
    ("JLBANK", "DEPOSIT"), ("CMB", "WEALTH"), ("COMM", "DEPOSIT"), ("JTRCB", "DEPOSIT"), ("public-security", "VEHICLE"),
    ("housing", "HOUSE"), ("industry-commerce", "BUSINESS"), ("hrss", "WAGE"),
];

/// The provider that an item asks, and the code of the item.
#[derive(Clone, Copy)]
struct ItemQuery<'a> {
    provider: &'a str,
    code: &'a str,
}

/// The generator for `econ-verify`.
pub struct EconVerify {
    context: SystemContext,
    tables: Tables,
    items: u64,
}

/// The values that all items of one request share.
struct Request {
    no: String,
    as_of: Date,
    second: i64,
}

impl EconVerify {
    /// Creates the generator for the household asset check system, and its SQLite database in the system's folder.
    ///
    /// # Errors
    /// The database cannot be created.
    pub async fn open(context: SystemContext) -> Result<Self, Error> {
        let tables = Tables::create(&context.folder, "econ_verify", Dialect::Postgres, &TABLES).await?;
        Ok(Self { context, tables, items: 0 })
    }

    fn request(
        &mut self,
        family: &Family,
        category: &str,
        household: &str,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let as_of = days_before(self.context.today, random.between(8, 150));
        let second = working_hour(random);
        let request = Request { no: format!("HD{}{:08}", compact(as_of), family.no), as_of, second };
        let kind = faults::plant(None, &[DefectKind::UnknownCode, DefectKind::UnknownDivision], random);
        let reason = random.pick(&["NEW", "NEW", "NEW", "REVIEW", "REVIEW", "COMPLAINT"]);
        let division = if kind == Some(DefectKind::UnknownDivision) { "229999001001" } else { family.place.code };
        let status = if kind == Some(DefectKind::UnknownCode) { "7" } else { random.pick(&["2", "3", "3", "3", "3"]) };
        let signed = days_before(as_of, random.between(0, 5));
        self.tables.push(
            0,
            vec![
                cell(&request.no),
                cell(household),
                cell(&format!("SQ{}{:08}", family.place.county(), family.no)),
                cell(&iso_date(signed)),
                cell(&format!("{category}-{reason}")),
                cell(division),
                cell(status),
                cell(&zoned(as_of, second)),
                cell(&zoned(days_before(as_of, -6), second)),
            ],
        )?;
        let row_ref = RowRef { system: SLUG, object: REQUEST, file: DATABASE, key: &request.no, ..RowRef::default() };
        truth.record_row(&row_ref, None, kind)?;
        for person in &family.members {
            if age(person.who.birth, self.context.today) >= 18 && person.died.is_none() {
                self.person(person, &request, random, truth)?;
            }
        }
        Ok(())
    }

    /// Writes the `hd_item` rows for one household member of an asset check, one for each of two to six providers. The ID
    /// number is typed once, so a typo appears in all of these rows.
    fn person(&mut self, person: &Person, request: &Request, random: &mut Random, truth: &mut GroundTruth) -> Result<(), Error> {
        let recorded = RecordedPerson::draw(&person.who, QUIRKS, random);
        let first = random.index(PROVIDERS.len());
        for step in 0..random.index(5) + 2 {
            let (provider, code) = PROVIDERS[(first + step) % PROVIDERS.len()];
            self.item(person, &recorded, ItemQuery { provider, code }, request, random, truth)?;
        }
        Ok(())
    }

    fn item(
        &mut self,
        person: &Person,
        recorded: &RecordedPerson,
        query: ItemQuery<'_>,
        request: &Request,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let ItemQuery { provider, code } = query;
        self.items += 1;
        let key = self.items.to_string();
        let kind = faults::plant(recorded.kind, &[DefectKind::UnknownCode], random);
        let code = if kind == Some(DefectKind::UnknownCode) { "GOLD" } else { code };
        let (result, found) = outcome(random);
        let declared = if random.chance(2_000) { cell(&yuan(random.below(900) * 10_000)) } else { cell("0.00") };
        self.tables.push(
            1,
            vec![
                cell(&key),
                cell(&request.no),
                cell(&recorded.number),
                cell(provider),
                cell(code),
                declared,
                found,
                cell(&iso_date(request.as_of)),
                cell(result),
                cell(&zoned(days_before(request.as_of, -random.between(1, 5)), request.second)),
            ],
        )?;
        let row_ref = RowRef { system: SLUG, object: ITEM, file: DATABASE, key: &key, parent: &request.no, ..RowRef::default() };
        truth.record_row(&row_ref, Some((&person.who, &recorded.truth_labels())), kind)
    }
}

#[async_trait]
impl SimulatedSystem for EconVerify {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, SLUG, family.no);
        let rural = status::rural(self.context.seed, family, self.context.today).is_some();
        let verified = random.chance(VERIFIED);
        let urban = format!("{}{:010}", family.place.county(), family.no);
        if verified && family.dibao.is_some() {
            self.request(family, "UD", &urban, &mut random, truth)?;
        } else if verified && rural {
            self.request(family, "RD", &family.no.to_string(), &mut random, truth)?;
        }
        self.tables.flush_if_full().await
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.tables.finish().await
    }
}

fn outcome(random: &mut Random) -> (&'static str, Cell) {
    match random.below(100) {
        0..30 => ("FOUND", cell(&yuan(random.below(4_000_000)))),
        30..33 => ("FOUND", cell("0.00")),
        33..36 => ("MISMATCH", None),
        36..39 => ("PARTIAL", None),
        _ => ("NONE", None),
    }
}

fn zoned(day: Date, second: i64) -> String {
    moment(day, second) + "+08"
}
