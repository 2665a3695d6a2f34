//! `tekun` (extreme poverty support): a FoxPro client in each county. One monthly archive has a DBF and a memo file per
//! county.
//!
//! Quirks: GBK, full-width spaces inside two-character names, a code page byte in only some counties, removed rows that stay
//! marked as deleted, remarks in the memo file, and blank date fields.

use std::collections::BTreeMap;

use async_trait::async_trait;

use super::{SimulatedSystem, SystemContext};
use crate::status::{self, PlantedViolation, Tekun as Support};
use crate::{
    Error,
    calendar::{Month, compact},
    faults::{self, DefectKind, RecordedPerson, RecordingQuirks},
    places::Geography,
    population::Family,
    random::Random,
    truth::{GroundTruth, RowRef},
    write::{
        dbf::{CodePage, Field, Memos, Table},
        zip::Archive,
    },
};

/// The system's slug.
pub const SLUG: &str = "tekun";
const OBJECT: &str = "TK";
const FIELDS: [Field; 11] = [
    Field { name: "XM", kind: b'C', length: 20, decimals: 0 },
    Field { name: "XB", kind: b'C', length: 2, decimals: 0 },
    Field { name: "SFZH", kind: b'C', length: 18, decimals: 0 },
    Field { name: "CSRQ", kind: b'D', length: 8, decimals: 0 },
    Field { name: "GYFS", kind: b'C', length: 1, decimals: 0 },
    Field { name: "ZLNL", kind: b'C', length: 1, decimals: 0 },
    Field { name: "JGMC", kind: b'C', length: 40, decimals: 0 },
    Field { name: "GYBZ", kind: b'N', length: 8, decimals: 2 },
    Field { name: "RYRQ", kind: b'D', length: 8, decimals: 0 },
    Field { name: "XZDM", kind: b'C', length: 9, decimals: 0 },
    Field { name: "BZ", kind: b'M', length: 10, decimals: 0 },
];
const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 0, lower_case_x: true, gbk: true, padded_names: true };
const REMARKS: [&str; 4] = ["", "", "无儿无女，由侄子照看。", "视力差，需人搀扶；每月十日领款。"];

/// The generator for `tekun`.
pub struct Tekun {
    start: SystemContext,
    counties: BTreeMap<&'static str, (Table, Memos)>,
}

impl Tekun {
    /// Creates the generator for the tekun (extreme poverty support) system. Its archive of DBF files is not written until
    /// `finish`.
    pub fn open(start: SystemContext) -> Self {
        Self { start, counties: BTreeMap::new() }
    }

    fn person(&mut self, family: &Family, support: &Support, truth: &mut GroundTruth) -> Result<(), Error> {
        let person = &family.members[0];
        let mut random = Random::new(self.start.seed, SLUG, person.who.no);
        let recorded = RecordedPerson::draw(&person.who, QUIRKS, &mut random).number_optional();
        let planted = status::planted(self.start.seed, family, self.start.today).is_some();
        let recorded = if planted { RecordedPerson::exact(&person.who) } else { recorded };
        let kind = faults::plant(recorded.kind, &[DefectKind::UnknownCode, DefectKind::UnknownDivision], &mut random)
            .filter(|_| !planted);
        let home = format!("{}中心敬老院", family.place.township_name.trim_end_matches("办事处"));
        let mode = if support.housed { "1" } else { "2" };
        let county = family.place.county();
        let (table, memos) = self.counties.entry(county).or_insert_with(|| (Table::new(&FIELDS), Memos::default()));
        let remark = random.pick(&REMARKS);
        let memo = if remark.is_empty() { String::new() } else { memos.push(remark) };
        // Give the planted case a date. An undated case does not cover the time before its first list, where the planted
        // hospital stay may fall.
        let is_dated =
            support.housed || status::planted(self.start.seed, family, self.start.today) == Some(PlantedViolation::Settled);
        let values = [
            recorded.name.clone(),
            if person.who.man { "男" } else { "女" }.to_owned(),
            recorded.number.clone(),
            if recorded.kind.is_none() && random.chance(300) { String::new() } else { compact(person.who.birth) },
            if kind == Some(DefectKind::UnknownCode) { "3" } else { mode }.to_owned(),
            support.self_care.to_string(),
            if support.housed { home } else { String::new() },
            format!("{}.00", support.yuan),
            if is_dated { compact(support.since) } else { String::new() },
            if kind == Some(DefectKind::UnknownDivision) { "229999001" } else { family.place.township() }.to_owned(),
            memo,
        ];
        let deleted = kind.is_none() && !planted && (person.died.is_some() || random.chance(200));
        let row = table.push(&values, deleted);
        let file = format!("{}/{OBJECT}{county}.DBF", archive(self.start.today));
        let row_ref = RowRef { system: SLUG, object: OBJECT, file: &file, row, key: &recorded.number, parent: "" };
        if deleted {
            truth.deleted(&row_ref);
        }
        truth.record_row(&row_ref, Some((&person.who, &recorded.truth_labels())), kind)
    }
}

#[async_trait]
impl SimulatedSystem for Tekun {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        status::tekun(self.start.seed, family, self.start.today).map_or(Ok(()), |support| self.person(family, &support, truth))
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        // Write no empty archive, because its rejection would be an unplanned defect.
        if self.counties.is_empty() {
            return Ok(());
        }
        let path = self.start.folder.join(archive(self.start.today));
        let mut zip = Archive::default();
        for (index, (county, (table, memos))) in self.counties.into_iter().enumerate() {
            let code_page = if index % 2 == 0 { CodePage::Gbk } else { CodePage::Unmarked };
            let table = table.bytes(self.start.today, code_page);
            zip.push(&format!("{OBJECT}{county}.DBF"), &table).map_err(Error::file(&path))?;
            zip.push(&format!("{OBJECT}{county}.FPT"), &memos.bytes()).map_err(Error::file(&path))?;
        }
        std::fs::write(&path, zip.bytes()).map_err(Error::file(&path))
    }
}

/// Returns the file name of the tekun system's export archive for the month of `today`, such as `TK201707.ZIP`.
fn archive(today: time::Date) -> String {
    format!("{OBJECT}{}.ZIP", Month::of(today).text())
}
