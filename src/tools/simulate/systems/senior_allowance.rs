//! `senior-allowance`: a Delphi client that uploads a monthly full file and daily deltas to an FTP server.
//!
//! Quirks:
//! - The encoding is GB18030, with four-byte characters.
//! - Numbers are escaped for Excel, as `="22…"` or with an apostrophe.
//! - Full files are comma-separated and deltas tab-separated. Both have a header line and the trailer `EOF,<rows>,<md5>`.
//! - Of two deltas before the full file, one has a wrong digest and one a wrong count. Both must be rejected entirely.

use std::path::Path;

use async_trait::async_trait;
use time::Date;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    benefits::SeniorBenefit,
    calendar::{compact, days_before},
    faults::{self, DefectKind, ExpectedOutcome, RecordedPerson, RecordingQuirks},
    places::{Geography, Locality},
    population::{Family, Person},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::gb18030::{Trailer, TrailerFile, escape_for_excel},
};

/// The system's slug.
pub const SLUG: &str = "senior-allowance";
const FULL: &str = "GL_full";
const DELTA: &str = "GL_delta";
const HEADER: [&str; 9] = ["LNZH", "XM", "SFZH", "CSRQ", "HKDM", "JTJE", "YHKH", "ZT", "CZLX"];
const SFZH: usize = 2;
const CSRQ: usize = 3;
const HKDM: usize = 4;
const JTJE: usize = 5;
const ZT: usize = 7;

const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 50, lower_case_x: false, gbk: false, padded_names: false };
/// Number of daily deltas after the full file, ending today.
const DELTA_DAYS: i64 = 12;
/// Rate per 10,000 recipients who appear in a delta.
const CHANGED: u64 = 2_000;
/// Number of rows in each file with a wrong trailer.
const SAMPLE: usize = 5;

/// The generator for `senior-allowance`.
pub struct SeniorAllowance {
    start: SystemContext,
    full: TrailerFile,
    deltas: Vec<TrailerFile>,
    /// Rows to repeat at the end of the full file.
    repeated_rows: Vec<([String; 8], String)>,
    /// The first valid rows, reused in the files with a wrong trailer.
    sample: Vec<[String; 8]>,
}

impl SeniorAllowance {
    /// Creates the generator for the old-age allowance system, with its full export file and one delta file for each of the
    /// last `DELTA_DAYS` days.
    ///
    /// # Errors
    /// A file cannot be created.
    pub fn open(start: SystemContext) -> Result<Self, Error> {
        let full = full_file(&start.folder, days_before(start.today, DELTA_DAYS))?;
        let mut deltas = Vec::new();
        for days_ago in (0..DELTA_DAYS).rev() {
            deltas.push(delta_file(&start.folder, days_before(start.today, days_ago))?);
        }
        Ok(Self { start, full, deltas, repeated_rows: Vec::new(), sample: Vec::new() })
    }

    fn elder(
        &mut self,
        person: &Person,
        senior: &SeniorBenefit,
        locality: Locality,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let mut random = Random::new(self.start.seed, SLUG, person.who.no);
        let recorded = RecordedPerson::draw(&person.who, QUIRKS, &mut random);
        let mut row = self.row(person, senior, &recorded, locality, &mut random);
        let changed = random.chance(CHANGED);
        // A new recipient appears only in a delta.
        if changed && random.chance(2_000) {
            return self.delta_row(person, &row, "A", &recorded, &mut random, truth);
        }
        let kind = plant(&mut row, &recorded, &mut random);
        self.full_row(person, &row, &recorded, kind, truth)?;
        if kind.is_none() && random.chance(faults::REPEAT) {
            self.repeated_rows.push((row.clone(), row[0].clone()));
        }
        if !changed {
            return Ok(());
        }
        let operation = if row[ZT] == "死亡" { "D" } else { "C" };
        self.update_for_delta(&mut row, person, senior, &recorded, locality);
        self.delta_row(person, &row, operation, &recorded, &mut random, truth)
    }

    /// Builds an old-age allowance recipient's CSV row: the first eight columns of `HEADER`, which full and delta files share.
    fn row(
        &self,
        person: &Person,
        senior: &SeniorBenefit,
        recorded: &RecordedPerson,
        locality: Locality,
        random: &mut Random,
    ) -> [String; 8] {
        let full_day = days_before(self.start.today, DELTA_DAYS);
        let dead = person.died.is_some_and(|day| day <= full_day) && !senior.unreported_death;
        let state = if dead {
            "死亡"
        } else if random.chance(200) {
            "停发"
        } else {
            "正常"
        };
        [
            format!("{}{:09}", locality.county(), person.who.no),
            recorded.name.clone(),
            escape_for_excel(&recorded.number, random),
            compact(person.who.birth),
            escape_for_excel(locality.code, random),
            format!("{}.0", senior.fen / 100),
            escape_for_excel(&person.account, random),
            state.to_owned(),
        ]
    }

    /// Changes a recipient's `row` from the full export into its later version for a delta file: raises the amount by ten yuan,
    /// and removes the planted date, division and status defects.
    fn update_for_delta(
        &self,
        row: &mut [String; 8],
        person: &Person,
        senior: &SeniorBenefit,
        recorded: &RecordedPerson,
        locality: Locality,
    ) {
        row[SFZH].clone_from(&recorded.number);
        row[CSRQ] = compact(person.who.birth);
        locality.code.clone_into(&mut row[HKDM]);
        row[JTJE] = format!("{}.0", senior.fen / 100 + 10);
        if row[ZT] == "待定" {
            "正常".clone_into(&mut row[ZT]);
        }
    }

    fn full_row(
        &mut self,
        person: &Person,
        row: &[String; 8],
        recorded: &RecordedPerson,
        kind: Option<DefectKind>,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let line = self.full.push(row)?;
        let file = self.full.name();
        let row_ref = RowRef { system: SLUG, object: FULL, file: &file, row: line, key: &row[0], parent: "" };
        truth.row(&row_ref);
        truth.record_person(&person.who, &row_ref, &recorded.truth_labels())?;
        if self.sample.len() < SAMPLE && kind.is_none() {
            self.sample.push(row.clone());
        }
        if kind.is_none_or(|kind| kind.outcome() == ExpectedOutcome::Fixed) && !recorded.number.is_empty() {
            truth.share_fact("senior", person.who.no, "");
        }
        kind.map_or(Ok(()), |kind| truth.fault(&row_ref, kind))
    }

    fn delta_row(
        &mut self,
        person: &Person,
        row: &[String; 8],
        operation: &str,
        recorded: &RecordedPerson,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let day = random.index(self.deltas.len());
        let delta = &mut self.deltas[day];
        let fields: Vec<&str> = row.iter().map(String::as_str).chain([operation]).collect();
        let line = delta.push(&fields)?;
        let file = delta.name();
        let row_ref = RowRef { system: SLUG, object: DELTA, file: &file, row: line, key: &row[0], parent: "" };
        truth.row(&row_ref);
        if operation == "D" {
            truth.deleted(&row_ref);
        }
        truth.record_person(&person.who, &row_ref, &recorded.truth_labels())?;
        if operation != "D" && !recorded.is_rejected() && !recorded.number.is_empty() {
            truth.share_fact("senior", person.who.no, "");
        }
        recorded.kind.map_or(Ok(()), |kind| truth.fault(&row_ref, kind))
    }

    /// Writes two delta files dated before the full export, one with a wrong digest and one with a wrong row count in its
    /// trailer. The hub must reject both entirely.
    fn write_bad_trailer_files(&self, truth: &mut GroundTruth) -> Result<(), Error> {
        for (days_earlier, trailer) in [(2, Trailer::WrongDigest), (1, Trailer::WrongCount)] {
            let day = days_before(self.start.today, DELTA_DAYS + days_earlier);
            let mut delta = delta_file(&self.start.folder, day)?;
            let file = delta.name();
            let file_ref = RowRef { system: SLUG, object: DELTA, file: &file, ..RowRef::default() };
            for row in &self.sample {
                let fields: Vec<&str> = row.iter().map(String::as_str).chain(["C"]).collect();
                let line = delta.push(&fields)?;
                let row_ref = RowRef { row: line, key: &row[0], ..file_ref };
                truth.row(&row_ref);
                truth.in_rejected_file(&row_ref);
            }
            delta.finish(trailer)?;
            truth.fault(&file_ref, DefectKind::WrongTrailer)?;
        }
        Ok(())
    }
}

#[async_trait]
impl SimulatedSystem for SeniorAllowance {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        for person in &family.members {
            if let Some(senior) = &person.senior {
                self.elder(person, senior, family.place, truth)?;
            }
        }
        Ok(())
    }

    async fn finish(mut self: Box<Self>, _places: &Geography, truth: &mut GroundTruth) -> Result<(), Error> {
        self.write_bad_trailer_files(truth)?;
        let file = self.full.name();
        for (row, key) in &self.repeated_rows {
            let line = self.full.push(row)?;
            let row_ref = RowRef { system: SLUG, object: FULL, file: &file, row: line, key, parent: "" };
            truth.row(&row_ref);
            truth.fault(&row_ref, DefectKind::Repeat)?;
        }
        self.full.finish(Trailer::Valid)?;
        for delta in self.deltas {
            delta.finish(Trailer::Valid)?;
        }
        Ok(())
    }
}

fn full_file(folder: &Path, day: Date) -> Result<TrailerFile, Error> {
    TrailerFile::create(&folder.join(format!("{FULL}_{}.csv", compact(day))), ',', &HEADER[..8])
}

fn delta_file(folder: &Path, day: Date) -> Result<TrailerFile, Error> {
    TrailerFile::create(&folder.join(format!("{DELTA}_{}.csv", compact(day))), '\t', &HEADER)
}

fn plant(row: &mut [String; 8], recorded: &RecordedPerson, random: &mut Random) -> Option<DefectKind> {
    if recorded.kind.is_some() {
        return recorded.kind;
    }
    if random.chance(faults::IMPOSSIBLE_DATE) {
        row[CSRQ] = format!("{}0230", &row[CSRQ][..4]);
        return Some(DefectKind::ImpossibleDate);
    }
    if random.chance(faults::UNKNOWN_CODE) {
        "待定".clone_into(&mut row[ZT]);
        return Some(DefectKind::UnknownCode);
    }
    if random.chance(faults::UNKNOWN_DIVISION) {
        "229999001001".clone_into(&mut row[HKDM]);
        return Some(DefectKind::UnknownDivision);
    }
    None
}
