//! `temp-aid`: a PHP system on MySQL, simulated by a SQLite file with the same table.
//!
//! Quirks: some names were double-encoded in a server migration, an unapproved application has the date 0000-00-00 00:00:00,
//! and rows are soft-deleted.

use async_trait::async_trait;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{age, compact, days_before, moment, working_hour},
    faults::{self, DefectKind, RecordedPerson, RecordingQuirks},
    leads::{self, Hardship},
    places::{Geography, Locality},
    population::{Family, Person},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::{
        charset::twice_encoded,
        dump::Dialect,
        sqlite::{cell, yuan},
        tables::{Table, Tables},
    },
};

/// The system's slug.
pub const SLUG: &str = "temp-aid";
/// The database file name in the system's folder.
pub const DATABASE: &str = "temp_aid.sqlite";
const OBJECT: &str = "jz_apply";

const TABLES: [Table; 1] = [Table {
    name: OBJECT,
    columns: &[
        ("id", "bigint unsigned"),
        ("apply_no", "varchar(32)"),
        ("id_card", "varchar(18)"),
        ("name", "varchar(40)"),
        ("area_code", "char(12)"),
        ("reason_code", "varchar(10)"),
        ("amount", "decimal(10,2)"),
        ("status", "tinyint"),
        ("approved_at", "datetime"),
        ("updated_at", "timestamp"),
        ("deleted", "tinyint"),
    ],
    indexes: &["updated_at, id"],
}];

const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 0, lower_case_x: true, gbk: false, padded_names: false };
/// Rate per 10,000 living adults who applied in the last year.
const APPLIES: u64 = 350;
/// The system's state codes with their weights: 1 entered, 2 in review, 3 approved, 4 rejected, 5 paid.
const STATES: [(&str, u64); 5] = [("1", 8), ("2", 12), ("3", 20), ("4", 8), ("5", 52)];
const NO_DATE: &str = "0000-00-00 00:00:00";
const NAME: usize = 3;

/// The generator for `temp-aid`.
pub struct TempAid {
    start: SystemContext,
    tables: Tables,
    rows: u64,
}

impl TempAid {
    /// Creates the generator for the temporary aid system, and its SQLite database in the system's folder.
    ///
    /// # Errors
    /// The database cannot be created.
    pub async fn open(start: SystemContext) -> Result<Self, Error> {
        let tables = Tables::create(&start.folder, "temp_aid", Dialect::Mysql, &TABLES).await?;
        Ok(Self { start, tables, rows: 0 })
    }

    fn apply(
        &mut self,
        person: &Person,
        locality: Locality,
        is_granted: bool,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        self.rows += 1;
        let key = self.rows.to_string();
        let recorded = RecordedPerson::draw(&person.who, QUIRKS, random);
        let kind = faults::plant(recorded.kind, &[DefectKind::UnknownCode, DefectKind::UnknownDivision], random);
        let applied = days_before(self.start.today, random.between(10, 360));
        let decided = days_before(applied, -random.between(2, 9));
        let status = if is_granted { "5" } else { random.weighted(&STATES) };
        let approved = if matches!(status, "3" | "5") { moment(decided, working_hour(random)) } else { NO_DATE.to_owned() };
        let deleted = kind.is_none() && !is_granted && random.chance(150);
        let mut row = vec![
            cell(&key),
            cell(&format!("LS{}{}{:06}", locality.county(), compact(applied), self.rows % 1_000_000)),
            cell(&recorded.number),
            cell(&recorded.name),
            cell(if kind == Some(DefectKind::UnknownDivision) { "229999001000" } else { locality.code }),
            cell(if kind == Some(DefectKind::UnknownCode) {
                "77"
            } else {
                random.pick(&["01", "01", "01", "03", "10", "07", "99"])
            }),
            cell(&yuan(50_000 + random.below(60) * 10_000)),
            cell(status),
            cell(&approved),
            cell(&moment(decided, working_hour(random))),
            cell(if deleted { "1" } else { "0" }),
        ];
        if random.chance(300) {
            row[NAME] = cell(&twice_encoded(&recorded.name));
        }
        self.tables.push(0, row)?;
        let row_ref = RowRef { system: SLUG, object: OBJECT, file: DATABASE, key: &key, ..RowRef::default() };
        if deleted {
            truth.deleted(&row_ref);
        }
        truth.record_row(&row_ref, Some((&person.who, &recorded.truth_labels())), kind)
    }
}

#[async_trait]
impl SimulatedSystem for TempAid {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.start.seed, SLUG, family.no);
        for person in &family.members {
            let eligible = age(person.who.birth, self.start.today) >= 18 && person.died.is_none();
            if eligible && random.chance(APPLIES) {
                self.apply(person, family.place, false, &mut random, truth)?;
            }
        }
        if leads::hardship(self.start.seed, family, self.start.today) == Some(Hardship::RepeatedAid) {
            for _ in 0..2 {
                self.apply(&family.members[0], family.place, true, &mut random, truth)?;
            }
        }
        self.tables.flush_if_full().await
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.tables.finish().await
    }
}
