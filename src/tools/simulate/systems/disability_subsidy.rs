//! `disability-subsidy`: a Spring Boot system on PostgreSQL, simulated by a SQLite file with the same table.
//!
//! Quirks: an open-ended subsidy has the end date `infinity` or none, and certificate numbers have 20 characters, or 22 if
//! reissued.
//!
//! The living subsidy (DL) goes to dibao families. The care subsidy (DC) goes to the two most severe grades, except tekun
//! recipients, whose care is already paid.

use async_trait::async_trait;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{Month, days_before, moment},
    faults::{self, DefectKind, RecordedPerson, RecordingQuirks},
    leads, numbers,
    places::Geography,
    population::{Family, Person},
    random::Random,
    status::{self, Disability, PlantedViolation},
    truth::{GroundTruth, RowRef},
    write::{
        dump::Dialect,
        sqlite::cell,
        tables::{Table, Tables},
    },
};
use model::clock::iso_date;

/// The system's slug.
pub const SLUG: &str = "disability-subsidy";
/// The database file name in the system's folder.
pub const DATABASE: &str = "disability_subsidy.sqlite";
const OBJECT: &str = "subsidy";

const TABLES: [Table; 1] = [Table {
    name: OBJECT,
    columns: &[
        ("id", "uuid"),
        ("person_id", "char(18)"),
        ("cert_no", "varchar(22)"),
        ("subsidy_type", "char(2)"),
        ("grade", "smallint"),
        ("amount", "numeric(8,2)"),
        ("valid_from", "date"),
        ("valid_to", "date"),
        ("updated_at", "timestamptz"),
    ],
    indexes: &["updated_at, id"],
}];

const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 0, lower_case_x: false, gbk: false, padded_names: false };

/// The generator for `disability-subsidy`.
pub struct DisabilitySubsidy {
    context: SystemContext,
    tables: Tables,
}

impl DisabilitySubsidy {
    /// Creates the generator for the disability subsidy system, and its SQLite database in the system's folder.
    ///
    /// # Errors
    /// The database cannot be created.
    pub async fn open(context: SystemContext) -> Result<Self, Error> {
        let tables = Tables::create(&context.folder, "disability_subsidy", Dialect::Postgres, &TABLES).await?;
        Ok(Self { context, tables })
    }

    fn subsidy(
        &mut self,
        person: &Person,
        disability: &Disability,
        subsidy_type: &str,
        random: &mut Random,
        planted: bool,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let key = numbers::uuid(random);
        let mut recorded = RecordedPerson::draw(&person.who, QUIRKS, random);
        if recorded.number.len() == 15 {
            // This system is too new to have 15-digit ID numbers.
            (recorded.number, recorded.kind) = (person.who.number.clone(), None);
        }
        if planted {
            recorded = RecordedPerson::exact(&person.who);
        }
        let kind = faults::plant(recorded.kind, &[DefectKind::UnknownCode], random).filter(|_| !planted);
        let from = Month::of(days_before(self.context.today, random.between(40, 540))).day(1);
        let until = match (person.died, random.below(10)) {
            (Some(day), _) => iso_date(Month::of(day).day(28)),
            _ if planted => "infinity".to_owned(),
            (None, 0..5) => "infinity".to_owned(),
            (None, 5..8) => String::new(),
            (None, _) => iso_date(days_before(self.context.today, -random.between(100, 900))),
        };
        let amount = if subsidy_type == "DL" { "70.00" } else { random.pick(&["80.00", "100.00", "120.00"]) };
        let changed = days_before(self.context.today, random.between(1, 39));
        self.tables.push(
            0,
            vec![
                cell(&key),
                cell(&recorded.number),
                cell(&disability.certificate),
                cell(if kind == Some(DefectKind::UnknownCode) { "DX" } else { subsidy_type }),
                cell(&disability.grade.to_string()),
                cell(amount),
                cell(&iso_date(from)),
                cell(&until),
                cell(&format!("{}.{:06}+08", moment(changed, random.between(28_800, 61_200)), random.below(1_000_000))),
            ],
        )?;
        let row_ref = RowRef { system: SLUG, object: OBJECT, file: DATABASE, key: &key, ..RowRef::default() };
        if planted {
            truth.alert("R3", &person.who, &row_ref)?;
        }
        truth.record_row(&row_ref, Some((&person.who, &recorded.truth_labels())), kind)
    }
}

#[async_trait]
impl SimulatedSystem for DisabilitySubsidy {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let (seed, today) = (self.context.seed, self.context.today);
        let poor = family.dibao.is_some() || status::rural(seed, family, today).is_some();
        let has_tekun = status::tekun(seed, family, today).is_some();
        if status::planted(seed, family, today) == Some(PlantedViolation::Care) {
            let person = &family.members[0];
            let disability = Disability { category: 4, grade: 1, certificate: format!("{}41", person.who.number) };
            self.subsidy(person, &disability, "DC", &mut Random::new(seed, "planted-care", family.no), true, truth)?;
        }
        for person in &family.members {
            let Some(disability) = status::disability(seed, person) else { continue };
            let mut random = Random::new(seed, SLUG, person.who.no);
            let missed = leads::missed_subsidy(seed, family, person);
            if poor && missed != Some("DL") {
                self.subsidy(person, &disability, "DL", &mut random, false, truth)?;
            }
            if disability.grade <= 2 && !has_tekun && missed != Some("DC") {
                self.subsidy(person, &disability, "DC", &mut random, false, truth)?;
            }
        }
        self.tables.flush_if_full().await
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.tables.finish().await
    }
}
