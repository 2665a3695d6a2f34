//! `eldercare`: the elder care platform's homes and home care orders, which [`serve`](crate::serve) serves.
//!
//! The files have one JSON object per line. Quirks: some vendors mask the ID number (`220105********0042`), times end in `Z`
//! or `+08:00`, and orders in progress have no finish time or score.

use async_trait::async_trait;
use serde_json::{Value, json};
use time::Date;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{age, clock, days_before},
    faults::{self, DefectKind, RecordedPerson, RecordingQuirks},
    names::{self, Ethnicity},
    numbers,
    places::{Geography, Locality},
    population::{Family, Person},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::lines::LineWriter,
};
use model::clock::iso_date;

/// The system's slug.
pub const SLUG: &str = "eldercare";
/// The file of care homes that the mock server reads.
pub const ORGS: &str = "orgs.ndjson";
/// The file of orders that the mock server reads.
pub const ORDERS: &str = "orders.ndjson";

const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 0, lower_case_x: false, gbk: false, padded_names: false };
/// Rate per 10,000 elderly persons who ordered home care in the last two months.
const ORDERED: u64 = 1_200;
/// Rate per 10,000 orders from vendors that mask ID numbers.
const MASKED: u64 = 1_500;
/// One care home is generated per this many persons. The real ratio is 16,000.
const PERSONS_PER_ORG: u64 = 100;
const SERVICES: [&str; 6] = ["助餐", "助洁", "助浴", "助医", "康复护理", "精神慰藉"];
/// Rate per 10,000 orders that are finished.
const DONE: u64 = 7_500;

/// The generator for `eldercare`.
pub struct Eldercare {
    context: SystemContext,
    orgs: LineWriter,
    orders: LineWriter,
}

impl Eldercare {
    /// Creates the generator for the elder care system, and its output files of care homes and home care orders.
    ///
    /// # Errors
    /// A file cannot be created.
    pub fn open(context: SystemContext) -> Result<Self, Error> {
        let (orgs, orders) = (LineWriter::create(&context.folder, ORGS)?, LineWriter::create(&context.folder, ORDERS)?);
        Ok(Self { context, orgs, orders })
    }

    fn order(&mut self, elder: &Person, place: Locality, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, SLUG, elder.who.no);
        let mut recorded = RecordedPerson::draw(&elder.who, QUIRKS, &mut random).number_optional();
        if random.chance(MASKED) {
            // A defect in a masked number could not be detected, so plant none.
            (recorded.number, recorded.kind) = (masked(&elder.who.number), None);
        }
        let kind = faults::plant(recorded.kind, &[DefectKind::ImpossibleDate, DefectKind::UnknownCode], &mut random);
        let created = days_before(self.context.today, random.between(2, 60));
        let second = random.between(8 * 3_600, 15 * 3_600);
        let done = random.chance(DONE);
        let key = format!("YL{}{:08}", iso_date(created).replace('-', ""), elder.who.no);
        let finished = time(created, second + random.between(1_800, 9_000), &mut random);
        let finished =
            if kind == Some(DefectKind::ImpossibleDate) { format!("{}-02-30T10:00:00Z", created.year()) } else { finished };
        let closed = done || kind == Some(DefectKind::ImpossibleDate);
        let order = json!({
            "orderNo": key,
            "orgId": org_id(random.below(orgs(self.context.persons))),
            "elderIdCard": recorded.number,
            "serviceType": if kind == Some(DefectKind::UnknownCode) { "陪聊" } else { random.pick(&SERVICES) },
            "divisionCode": place.code,
            "createdAt": time(created, second, &mut random),
            "finishedAt": if closed { Value::String(finished) } else { Value::Null },
            "score": if done && random.chance(7_000) { json!(random.between(3, 5)) } else { Value::Null },
            "updatedAt": time(created, second + 9_600, &mut random),
        });
        let line = self.orders.push(&order)?;
        let row_ref = RowRef { system: SLUG, object: "orders", file: ORDERS, row: line, key: &key, parent: "" };
        truth.record_row(&row_ref, Some((&elder.who, &recorded.truth_labels())), kind)
    }

    fn org(&mut self, ordinal: u64, places: &Geography, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, "elder-home", ordinal);
        let place = places.home(&mut random);
        let kind = faults::plant(None, &[DefectKind::UnknownCode, DefectKind::UnknownDivision], &mut random);
        let day_care = place.urban && random.chance(5_000);
        let beds = if day_care { 10 + random.below(20) } else { 30 + random.below(200) };
        let key = org_id(ordinal);
        let surname = names::surname(Ethnicity::Han, &mut random);
        let updated = days_before(self.context.today, random.between(1, 30));
        let org = json!({
            "orgId": key,
            "name": format!("{}{}", place.township_name.trim_end_matches("办事处"), if day_care { "日间照料中心" } else { "养老院" }),
            "type": if kind == Some(DefectKind::UnknownCode) { "宾馆" } else if day_care { "日间照料中心" } else { "养老机构" },
            "divisionCode": if kind == Some(DefectKind::UnknownDivision) { "229999001001" } else { place.code },
            "beds": beds,
            "occupied": random.below(beds + 1),
            "head": names::full(Ethnicity::Han, surname, random.chance(5_000), 1968, None, &mut random),
            "phone": numbers::mobile(5_000_000 + ordinal),
            "designated": random.chance(8_000),
            "status": random.pick(&["运营", "运营", "运营", "停业"]),
            "updatedAt": time(updated, random.between(30_000, 60_000), &mut random),
        });
        let line = self.orgs.push(&org)?;
        let row_ref = RowRef { system: SLUG, object: "orgs", file: ORGS, row: line, key: &key, parent: "" };
        truth.record_row(&row_ref, None, kind)
    }
}

#[async_trait]
impl SimulatedSystem for Eldercare {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, "home-care", family.no);
        for elder in &family.members {
            let old = age(elder.who.birth, self.context.today) >= 65 && elder.died.is_none();
            if old && random.chance(ORDERED) {
                self.order(elder, family.place, truth)?;
            }
        }
        Ok(())
    }

    async fn finish(mut self: Box<Self>, places: &Geography, truth: &mut GroundTruth) -> Result<(), Error> {
        for ordinal in 0..orgs(self.context.persons) {
            self.org(ordinal, places, truth)?;
        }
        self.orgs.finish()?;
        self.orders.finish()
    }
}

fn orgs(persons: u64) -> u64 {
    (persons / PERSONS_PER_ORG).clamp(20, 3_500)
}

fn org_id(ordinal: u64) -> String {
    format!("ORG{:06}", ordinal + 1)
}

/// Masks the eight birth date digits of an ID number with asterisks.
fn masked(number: &str) -> String {
    format!("{}********{}", number.get(..6).unwrap_or_default(), number.get(14..).unwrap_or_default())
}

/// Formats `day` and `second` (seconds since midnight in China) as RFC 3339, randomly in UTC or China time, as the vendors do.
fn time(day: Date, second: i64, random: &mut Random) -> String {
    if random.chance(5_000) {
        format!("{}T{}Z", iso_date(day), clock(second - 8 * 3_600))
    } else {
        format!("{}T{}+08:00", iso_date(day), clock(second))
    }
}
