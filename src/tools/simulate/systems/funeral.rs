//! `funeral`: the crematoria's FoxPro system, with one DBF file per day for all crematoria.
//!
//! Quirks:
//! - The encoding is GBK, and the code page byte is set only on even days.
//! - Mistaken entries stay in the file, marked as deleted.
//! - About 6 % of rows have no ID number, and unidentified persons are named 无名氏.
//!
//! The first six digits of `HHH` are the crematorium's county. `SWYY` is the cause of death: 01 illness, 02 accident, 03 old
//! age, 09 other. `GHCL` uses the hub's list `funeral_method`.

use std::collections::BTreeMap;

use async_trait::async_trait;
use time::Date;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{age, compact, days_before},
    faults::{self, DefectKind, ExpectedOutcome, RecordedPerson, RecordingQuirks},
    names::{self, Ethnicity},
    places::{Geography, Locality},
    population::{Family, Person, TrueIdentity},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::dbf::{CodePage, Field, Table},
};

/// The system's slug.
pub const SLUG: &str = "funeral";
const OBJECT: &str = "HH";

const FIELDS: [Field; 12] = [
    Field { name: "HHH", kind: b'C', length: 12, decimals: 0 },
    Field { name: "XM", kind: b'C', length: 20, decimals: 0 },
    Field { name: "XB", kind: b'C', length: 2, decimals: 0 },
    Field { name: "NL", kind: b'N', length: 3, decimals: 0 },
    Field { name: "SFZH", kind: b'C', length: 18, decimals: 0 },
    Field { name: "SWRQ", kind: b'D', length: 8, decimals: 0 },
    Field { name: "SWYY", kind: b'C', length: 2, decimals: 0 },
    Field { name: "HHRQ", kind: b'D', length: 8, decimals: 0 },
    Field { name: "HHSJ", kind: b'C', length: 5, decimals: 0 },
    Field { name: "GHCL", kind: b'C', length: 1, decimals: 0 },
    Field { name: "JM", kind: b'N', length: 8, decimals: 2 },
    Field { name: "JBR", kind: b'C', length: 20, decimals: 0 },
];
const HHH: usize = 0;
const SWRQ: usize = 5;
const HHSJ: usize = 8;
const GHCL: usize = 9;

const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 600, lower_case_x: true, gbk: true, padded_names: true };
/// Rate per 10,000 cremations of an extra mistaken entry, marked as deleted.
const DELETED: u64 = 100;
/// Number of unidentified persons per 10,000 identified persons.
const UNKNOWN: u64 = 60;
/// Rate per 10,000 of a date of death in month 13. No unknown codes are planted, because none would get a death record
/// rejected.
const WRONG_MONTH: u64 = 20;

/// The generator for `funeral`. It buffers rows by day, because serial numbers follow the order within a day.
pub struct Funeral {
    context: SystemContext,
    days: BTreeMap<Date, Vec<Cremation>>,
}

struct Cremation {
    county: &'static str,
    /// The time of cremation, in minutes since midnight.
    minute: i64,
    /// `None` for unidentified persons and mistaken entries.
    who: Option<TrueIdentity>,
    truth_labels: String,
    values: [String; 12],
    kind: Option<DefectKind>,
    deleted: bool,
    /// Set if the row is written again, as a duplicate or a stale version.
    repeat: Option<DefectKind>,
}

impl Funeral {
    /// Creates the generator for the crematoria's daily DBF files. No file is written until `finish`.
    pub fn open(context: SystemContext) -> Self {
        Self { context, days: BTreeMap::new() }
    }

    /// Buffers the row for a person's cremation, and sometimes an extra deleted or unidentified row. Returns true if the hub
    /// will accept the person's row and it has an ID number.
    fn cremate(&mut self, person: &Person, died: Date, family: &Family, random: &mut Random) -> bool {
        let recorded = RecordedPerson::draw(&person.who, QUIRKS, random);
        let cremated = days_before(died, -random.between(1, 3));
        let relative = relative(family, person);
        let mut row = self.row(family.place, person.who.man, age(person.who.birth, died), died, cremated, random);
        row.values[1].clone_from(&recorded.name);
        row.values[4].clone_from(&recorded.number);
        row.values[11] = relative;
        row.who = Some(person.who.clone());
        row.truth_labels = recorded.truth_labels();
        row.kind = recorded.kind;
        plant(&mut row, &recorded, died, random);
        if random.chance(DELETED) {
            let mut mistake = self.row(family.place, person.who.man, 0, died, cremated, random);
            mistake.values[1].clone_from(&row.values[1]);
            mistake.deleted = true;
            self.days.entry(cremated).or_default().push(mistake);
        }
        if random.chance(UNKNOWN) {
            let years = i32::try_from(random.between(30, 80)).unwrap_or(50);
            let mut unknown = self.row(family.place, random.chance(7_000), years, died, cremated, random);
            "无名氏".clone_into(&mut unknown.values[1]);
            self.days.entry(cremated).or_default().push(unknown);
        }
        let rejected = row.kind.is_some_and(|kind| kind.outcome() == ExpectedOutcome::Rejected);
        let named = !recorded.number.is_empty() && !rejected;
        self.days.entry(cremated).or_default().push(row);
        named
    }

    fn row(&self, place: Locality, man: bool, years: i32, died: Date, cremated: Date, random: &mut Random) -> Cremation {
        let minute = random.between(7 * 60, 14 * 60);
        let waived = if random.chance(4_000) { random.pick(&["500.00", "800.00", "1260.00"]) } else { "0.00" };
        let values = [
            String::new(),
            String::new(),
            if man { "男" } else { "女" }.to_owned(),
            if years > 0 { years.to_string() } else { String::new() },
            String::new(),
            compact(died),
            random.pick(&["01", "01", "01", "03", "03", "02", "09"]).to_owned(),
            compact(cremated),
            format!("{:02}:{:02}", minute / 60, minute % 60),
            random.pick(&["1", "1", "2", "2", "2", "3", "9"]).to_owned(),
            waived.to_owned(),
            String::new(),
        ];
        Cremation {
            county: place.county(),
            minute,
            who: None,
            truth_labels: String::new(),
            values,
            kind: None,
            deleted: false,
            repeat: None,
        }
    }
}

#[async_trait]
impl SimulatedSystem for Funeral {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, SLUG, family.no);
        for person in &family.members {
            if let Some(died) = person.died
                && self.cremate(person, died, family, &mut random)
            {
                truth.share_fact("death", person.who.no, "");
            }
        }
        Ok(())
    }

    async fn finish(self: Box<Self>, _places: &Geography, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut serials = BTreeMap::new();
        for (day, mut rows) in self.days {
            rows.sort_by_key(|row| (row.county, row.minute));
            let file = format!("HH{}.DBF", &compact(day)[2..]);
            let table = fill(&file, &mut rows, &mut serials, truth)?;
            let code_page = if day.day() % 2 == 0 { CodePage::Gbk } else { CodePage::Unmarked };
            table.write(&self.context.folder.join(&file), day, code_page)?;
        }
        Ok(())
    }
}

/// Builds the DBF table of one day's cremations, with duplicate and stale rows at the end, and logs the rows in the ground
/// truth. `serials` has each county's last cremation number, and is advanced.
fn fill(
    file: &str,
    rows: &mut [Cremation],
    serials: &mut BTreeMap<&'static str, u32>,
    truth: &mut GroundTruth,
) -> Result<Table, Error> {
    let mut table = Table::new(&FIELDS);
    for row in rows.iter_mut() {
        let serial = serials.entry(row.county).or_default();
        *serial += 1;
        row.values[HHH] = format!("{}{serial:06}", row.county);
        put(&mut table, file, row, row.kind, truth)?;
    }
    for row in rows.iter_mut().filter(|row| row.repeat.is_some()) {
        if row.repeat == Some(DefectKind::Stale) {
            // Simulate the clerk's first draft: an hour earlier, with the ashes not yet placed.
            row.values[HHSJ] = format!("{:02}:{:02}", row.minute / 60 - 1, row.minute % 60);
            "9".clone_into(&mut row.values[GHCL]);
        }
        put(&mut table, file, row, row.repeat, truth)?;
    }
    Ok(table)
}

fn put(table: &mut Table, file: &str, row: &Cremation, kind: Option<DefectKind>, truth: &mut GroundTruth) -> Result<(), Error> {
    let number = table.push(&row.values, row.deleted);
    let row_ref = RowRef { system: SLUG, object: OBJECT, file, row: number, key: &row.values[HHH], parent: "" };
    truth.row(&row_ref);
    if row.deleted {
        truth.deleted(&row_ref);
    }
    if let Some(who) = &row.who {
        truth.record_person(who, &row_ref, &row.truth_labels)?;
    }
    kind.map_or(Ok(()), |kind| truth.fault(&row_ref, kind))
}

/// Randomly gives a cremation row an impossible date of death, or marks it to be written again as a duplicate or stale version.
/// Does nothing if `recorded` already has an ID number defect.
fn plant(row: &mut Cremation, recorded: &RecordedPerson, died: Date, random: &mut Random) {
    if recorded.kind.is_some() {
        return;
    }
    if random.chance(faults::IMPOSSIBLE_DATE) {
        row.values[SWRQ] = format!("{}0230", died.year());
        row.kind = Some(DefectKind::ImpossibleDate);
    } else if random.chance(WRONG_MONTH) {
        row.values[SWRQ] = format!("{}1301", died.year());
        row.kind = Some(DefectKind::ImpossibleDate);
    } else if random.chance(faults::REPEAT) {
        row.repeat = Some(DefectKind::Repeat);
    } else if random.chance(faults::STALE) {
        row.repeat = Some(DefectKind::Stale);
    }
}

/// Returns the name of the person who arranged the cremation of `dead`: a living family member, or else an invented village
/// clerk.
fn relative(family: &Family, dead: &Person) -> String {
    let other = family.members.iter().find(|member| member.who.no != dead.who.no && member.died.is_none());
    other.map_or_else(
        || {
            let mut random = Random::new(dead.who.no, "relative", family.no);
            let surname = names::surname(Ethnicity::Han, &mut random);
            names::in_gbk(&names::full(Ethnicity::Han, surname, true, 1970, None, &mut random))
        },
        |other| names::in_gbk(&other.who.name),
    )
}
