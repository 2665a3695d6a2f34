//! The ground truth written next to the exports: the person behind each row, its defects, and the expected results.
//! - `persons.csv` has a line for each appearance of a person in a row.
//! - `faults.csv` has a line for each planted defect.
//! - `alerts.csv` has a line for each alert that a supervision rule must raise.
//! - `leads.csv` has a line for each person who is entitled to a benefit and does not get it.
//! - `handovers.csv` has a line for each request that belongs to the same matter as a request on another platform.
//! - `summary.json` has the counts. It is written last, so an export without it is incomplete.
//!
//! | object | key | parent |
//! |---|---|---|
//! | `DB_FAMILY`, `DB_MEMBER`, `DB_PAY` | primary key of the table | family of a member or payment |
//! | `HH` | `HHH` | |
//! | `GL_full`, `GL_delta` | `LNZH` | |
//! | `PAY`, `RET` | batch number and serial number, 24 characters | batch number |
//! | `accept` | `acceptNo` | |
//! | `report` | `<eventNo>-<divisionCode>-<seq>` as sent | |
//! | other tables | primary key, the first column | household of a payment, request of an item |
//! | `GS` | `GSBH` | |
//! | `TY`, `TK`, `BA`, `RZ` | the ID number as written | low-income certificate of `BA` |
//! | `YF` | `ZH` | |
//! | `orgs`, `orders`, `records` | `orgId`, `orderNo`, `id` | |
//! | `event`, `status`, the four dialects | `callId`, `requestNo`, the event's id: one key for all events of a call or request | |
//! | `SETTLE`, `HOSPITAL` | hospital, visit and serial number combined; hospital | visit |
//! | `ADOPTION`, `CHILD`, `RESCUE` | `registerNo`, `registerNo`, `jzdh` | |
//! | `XC`, `ZX`, `SQ`, `CUN` | county and row; township; code of the unit | |
//!
//! Rows of SOAP responses are numbered per page, and rows of workbooks as in Excel. A table in an archive is named
//! `<archive>/<table>`.
//!
//! A defect without a key applies to a whole file. Rejections are listed per row. If an adapter reads members nested in their
//! family, a member's defect rejects the family in `parent`.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::BufWriter;
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::{
    error::Error,
    faults::{DefectKind, ExpectedOutcome},
    population::TrueIdentity,
};
use model::clock::iso_date;

/// The row counts and expected outcomes of one system.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct SystemSummary {
    /// Rows written across all objects and files, including duplicates.
    pub rows: u64,
    /// Rows written, by source table, file type or endpoint.
    pub objects: BTreeMap<&'static str, u64>,
    /// Rows that the hub must reject, excluding rows of rejected files.
    pub rejected: u64,
    /// Rows that duplicate an earlier row.
    pub duplicates: u64,
    /// Stale rows, sent after a newer version.
    pub superseded: u64,
    /// Rows that the mapping script repairs.
    pub fixed: u64,
    /// Rows that carry a delete marker.
    pub deleted: u64,
    /// Files that the hub must reject entirely.
    pub rejected_files: u64,
    /// Rows in the rejected files. They are also counted in `rows`.
    pub rows_in_rejected_files: u64,
}

/// The summary of a simulation run, written to `summary.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Summary {
    /// The population size.
    pub persons: u64,
    /// The random seed.
    pub seed: u64,
    /// The date of the exports, as `yyyy-mm-dd`.
    pub today: String,
    /// The counts of each system, by slug.
    pub systems: BTreeMap<&'static str, SystemSummary>,
}

/// The location and key of a row in the exports.
#[derive(Debug, Clone, Copy, Default)]
pub struct RowRef<'a> {
    /// The system's slug.
    pub system: &'static str,
    /// The table or object name.
    pub object: &'static str,
    /// File name within the system's folder.
    pub file: &'a str,
    /// The 1-based line or record number in the file, counting headers and deleted records. 0 if rows have no order.
    pub row: u64,
    /// The row's own key.
    pub key: &'a str,
    /// The key of its parent row, such as a member's family.
    pub parent: &'a str,
}

/// Writes the ground truth files while the systems write their exports.
pub struct GroundTruth {
    folder: PathBuf,
    persons: csv::Writer<BufWriter<File>>,
    faults: csv::Writer<BufWriter<File>>,
    alerts: csv::Writer<BufWriter<File>>,
    leads: csv::Writer<BufWriter<File>>,
    handovers: csv::Writer<BufWriter<File>>,
    systems: BTreeMap<&'static str, SystemSummary>,
    /// Facts about the current family that earlier systems have exported. They determine what the rules can detect.
    shared_facts: BTreeMap<(&'static str, u64), String>,
}

impl GroundTruth {
    /// Creates the ground truth files in `<out>/truth`.
    ///
    /// # Errors
    /// A file cannot be created.
    pub fn create(out: &Path) -> Result<Self, Error> {
        let folder = out.join("truth");
        std::fs::create_dir_all(&folder).map_err(Error::file(&folder))?;
        let persons = table(
            &folder.join("persons.csv"),
            &["person", "name", "number", "birth_date", "system", "object", "key", "as_recorded"],
        )?;
        let faults = table(&folder.join("faults.csv"), &["system", "object", "file", "row", "key", "parent", "kind", "outcome"])?;
        let alerts = table(&folder.join("alerts.csv"), &["rule", "person", "system", "object", "key"])?;
        let leads = table(&folder.join("leads.csv"), &["rule", "person", "number"])?;
        let handovers = table(&folder.join("handovers.csv"), &["system", "key", "origin_system", "origin_key", "link"])?;
        Ok(Self { folder, persons, faults, alerts, leads, handovers, systems: BTreeMap::new(), shared_facts: BTreeMap::new() })
    }

    /// Forgets the notes that `share_fact` stored about the previous family. Call it before generating each family.
    pub fn next_family(&mut self) {
        self.shared_facts.clear();
    }

    /// Notes that a simulated system exported a valid row with `fact`, such as `death`, about the person with the serial number
    /// `person`. Later systems read `value` with `shared_fact` while generating the same family.
    pub fn share_fact(&mut self, fact: &'static str, person: u64, value: &str) {
        self.shared_facts.insert((fact, person), value.to_owned());
    }

    /// Returns the value that an earlier simulated system stored with `share_fact` for `fact` and the person with the serial
    /// number `person`, or `None`. Only the current family's notes are kept.
    pub fn shared_fact(&self, fact: &'static str, person: u64) -> Option<&str> {
        self.shared_facts.get(&(fact, person)).map(String::as_str)
    }

    /// Adds an exported row to the summary's row counts for its source system and table.
    pub fn row(&mut self, row_ref: &RowRef<'_>) {
        let system = self.systems.entry(row_ref.system).or_default();
        system.rows += 1;
        *system.objects.entry(row_ref.object).or_default() += 1;
    }

    /// Adds one to the summary's count of rows that the source system of `row_ref` marked as deleted.
    pub fn deleted(&mut self, row_ref: &RowRef<'_>) {
        self.systems.entry(row_ref.system).or_default().deleted += 1;
    }

    /// Counts an exported row, and logs its person in `persons.csv` and its defect `kind` in `faults.csv`, if given. `person`
    /// pairs the true identity with labels for how the row differs from it.
    ///
    /// # Errors
    /// The ground truth cannot be written.
    pub fn record_row(
        &mut self,
        row_ref: &RowRef<'_>,
        person: Option<(&TrueIdentity, &str)>,
        kind: Option<DefectKind>,
    ) -> Result<(), Error> {
        self.row(row_ref);
        if let Some((who, note)) = person {
            self.record_person(who, row_ref, note)?;
        }
        kind.map_or(Ok(()), |kind| self.fault(row_ref, kind))
    }

    /// Adds a line to `persons.csv` saying that an exported row refers to `who`. `as_recorded` labels how the row differs from
    /// the true identity, such as `exact` or `no_number`.
    ///
    /// # Errors
    /// The ground truth cannot be written.
    pub fn record_person(&mut self, who: &TrueIdentity, row_ref: &RowRef<'_>, as_recorded: &str) -> Result<(), Error> {
        let (no, birth) = (who.no.to_string(), iso_date(who.birth));
        let line = [&no, &who.name, &who.number, &birth, row_ref.system, row_ref.object, row_ref.key, as_recorded];
        self.persons.write_record(line).map_err(|error| self.write_error(error))
    }

    /// Adds a planted defect to `faults.csv` and counts its expected outcome in the summary. The defect is in one row, or in a
    /// whole file if `row_ref` has no key.
    ///
    /// # Errors
    /// The ground truth cannot be written.
    pub fn fault(&mut self, row_ref: &RowRef<'_>, kind: DefectKind) -> Result<(), Error> {
        let system = self.systems.entry(row_ref.system).or_default();
        match kind.outcome() {
            ExpectedOutcome::Rejected if row_ref.key.is_empty() => system.rejected_files += 1,
            ExpectedOutcome::Rejected => system.rejected += 1,
            ExpectedOutcome::Fixed => system.fixed += 1,
            ExpectedOutcome::Duplicate => system.duplicates += 1,
            ExpectedOutcome::Superseded => system.superseded += 1,
        }
        let row = if row_ref.row == 0 { String::new() } else { row_ref.row.to_string() };
        let line = [
            row_ref.system,
            row_ref.object,
            row_ref.file,
            &row,
            row_ref.key,
            row_ref.parent,
            kind.as_str(),
            kind.outcome().as_str(),
        ];
        self.faults.write_record(line).map_err(|error| self.write_error(error))
    }

    /// Adds one to the summary's count of rows in files that the hub must reject entirely.
    pub fn in_rejected_file(&mut self, row_ref: &RowRef<'_>) {
        self.systems.entry(row_ref.system).or_default().rows_in_rejected_files += 1;
    }

    /// Adds a line to `alerts.csv` saying that the supervision `rule`, such as R1 (paid after death), must raise an alert on
    /// this row about `who`.
    ///
    /// # Errors
    /// The ground truth cannot be written.
    pub fn alert(&mut self, rule: &str, who: &TrueIdentity, row_ref: &RowRef<'_>) -> Result<(), Error> {
        let no = who.no.to_string();
        let line = [rule, &no, row_ref.system, row_ref.object, row_ref.key];
        self.alerts.write_record(line).map_err(|error| self.write_error(error))
    }

    /// Adds a line to `leads.csv` saying that the lead `rule` should find `who`.
    ///
    /// # Errors
    /// The ground truth cannot be written.
    pub fn lead(&mut self, rule: &str, who: &TrueIdentity) -> Result<(), Error> {
        self.leads.write_record([rule, &who.no.to_string(), &who.number]).map_err(|error| self.write_error(error))
    }

    /// Adds a line to `handovers.csv` saying that the service request `key` in `system` repeats the request `number` in the
    /// system `origin`. `link` is `stated` if the request quotes that number, and otherwise `derived`.
    ///
    /// # Errors
    /// The ground truth cannot be written.
    pub fn handover(&mut self, system: &str, key: &str, origin: &str, number: &str, link: &str) -> Result<(), Error> {
        self.handovers.write_record([system, key, origin, number, link]).map_err(|error| self.write_error(error))
    }

    /// Flushes the ground truth CSV files, then writes `summary.json` with the simulation's options and row counts, and returns
    /// that summary.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn finish(mut self, persons: u64, seed: u64, today: String) -> Result<Summary, Error> {
        for table in [&mut self.persons, &mut self.faults, &mut self.alerts, &mut self.leads, &mut self.handovers] {
            table.flush().map_err(Error::file(&self.folder))?;
        }
        let summary = Summary { persons, seed, today, systems: self.systems };
        let path = self.folder.join("summary.json");
        let text = serde_json::to_string_pretty(&summary).map_err(|error| Error::file(&path)(error.into()))?;
        std::fs::write(&path, text + "\n").map_err(Error::file(&path))?;
        Ok(summary)
    }

    fn write_error(&self, error: csv::Error) -> Error {
        Error::file(&self.folder)(std::io::Error::other(error))
    }
}

fn table(path: &Path, header: &[&str]) -> Result<csv::Writer<BufWriter<File>>, Error> {
    let file = File::create(path).map_err(Error::file(path))?;
    let mut writer = csv::Writer::from_writer(BufWriter::new(file));
    writer.write_record(header).map_err(|error| Error::file(path)(std::io::Error::other(error)))?;
    Ok(writer)
}
