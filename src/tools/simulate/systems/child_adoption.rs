//! `child-adoption`: adoptions and children in need, as responses of the national template's SOAP service.
//!
//! Quirks: the adopted child's ID number is often missing, and a family may have one or two adopters. In the population, an
//! adopted child is a child of the family, and a child in need lives with a grandparent.

use async_trait::async_trait;
use time::Date;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{age, compact, days_before, moment, skip_weekend, working_hour},
    faults::{self, DefectKind, RecordedPerson, RecordingQuirks},
    places::Geography,
    population::{Family, Person},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::soap::SoapPageWriter,
};
use model::clock::iso_date;

/// The system's slug.
pub const SLUG: &str = "child-adoption";
const ADOPTIONS: &str = "queryAdoption";
const CHILDREN: &str = "queryChild";
const CHILD_QUIRKS: RecordingQuirks = RecordingQuirks { missing: 5_000, lower_case_x: false, gbk: false, padded_names: false };
const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 0, lower_case_x: false, gbk: false, padded_names: false };
/// Rate per 10,000 children who are adopted.
const ADOPTED: u64 = 350;
/// Rate per 10,000 children who get a state allowance. Far above the real rate, so that small demos have some.
const IN_NEED: u64 = 400;

/// The generator for `child-adoption`.
pub struct ChildAdoption {
    context: SystemContext,
    adoptions: SoapPageWriter,
    children: SoapPageWriter,
}

impl ChildAdoption {
    /// Creates the generator for the adoption and child welfare system, with an empty SOAP page writer for each of its two
    /// operations.
    pub fn open(context: SystemContext) -> Self {
        let pages = |operation| SoapPageWriter::new(&context.folder, operation);
        let (adoptions, children) = (pages(ADOPTIONS), pages(CHILDREN));
        Self { context, adoptions, children }
    }

    fn adopted(
        &mut self,
        child: &Person,
        family: &Family,
        parents: (&Person, &Person),
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, SLUG, child.who.no);
        let Some(day) = registered(child, parents.0, parents.1, self.context.today, &mut random) else { return Ok(()) };
        let young = RecordedPerson::draw(&child.who, CHILD_QUIRKS, &mut random).number_optional();
        let (him, her) = (
            RecordedPerson::draw(&parents.0.who, QUIRKS, &mut random),
            RecordedPerson::draw(&parents.1.who, QUIRKS, &mut random),
        );
        let wrong = [&him, &her].into_iter().find(|recorded| recorded.is_rejected());
        let numbers = wrong.and_then(|recorded| recorded.kind).or(young.kind).or(him.kind).or(her.kind);
        let kind = faults::plant(numbers, &[DefectKind::ImpossibleDate, DefectKind::UnknownCode], &mut random);
        let key = format!("{}-{}-{:08}", family.place.county(), day.year(), child.who.no);
        let date = if kind == Some(DefectKind::ImpossibleDate) { format!("{}-02-30", day.year()) } else { iso_date(day) };
        let file = self.adoptions.file();
        let row = self.adoptions.push(&[
            ("registerNo", &key),
            ("adopteeName", &young.name),
            ("adopteeIdCard", &young.number),
            ("birthday", &iso_date(child.who.birth)),
            ("childSource", if kind == Some(DefectKind::UnknownCode) { "9" } else { random.pick(&["1", "2", "3", "4"]) }),
            ("adopter1Name", &him.name),
            ("adopter1IdCard", &him.number),
            ("adopter2Name", &her.name),
            ("adopter2IdCard", &her.number),
            ("registerDate", &date),
            ("officeDivision", &format!("{}000000", family.place.county())),
            ("updateTime", &moment(day, working_hour(&mut random))),
        ])?;
        let row_ref = RowRef { system: SLUG, object: "ADOPTION", file: &file, row, key: &key, parent: "" };
        truth.record_row(&row_ref, Some((&child.who, &young.truth_labels())), kind)?;
        truth.record_person(&parents.0.who, &row_ref, &him.truth_labels())?;
        truth.record_person(&parents.1.who, &row_ref, &her.truth_labels())
    }

    fn in_need(&mut self, child: &Person, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, CHILDREN, child.who.no);
        let recorded = RecordedPerson::draw(&child.who, QUIRKS, &mut random).number_optional();
        let kind = faults::plant(recorded.kind, &[DefectKind::UnknownCode, DefectKind::UnknownDivision], &mut random);
        let key = format!("ET{}{:08}", family.place.county(), child.who.no);
        let updated = days_before(self.context.today, random.between(1, 50));
        let file = self.children.file();
        let since = compact(days_before(self.context.today, random.between(60, 700)));
        let row = self.children.push(&[
            ("registerNo", &key),
            ("adopteeName", &recorded.name),
            ("adopteeIdCard", &recorded.number),
            ("birthday", &iso_date(child.who.birth)),
            ("childKind", if kind == Some(DefectKind::UnknownCode) { "3" } else { random.pick(&["1", "2"]) }),
            ("divisionCode", if kind == Some(DefectKind::UnknownDivision) { "229999001001" } else { family.place.code }),
            ("allowance", random.pick(&["600.00", "1000.00"])),
            ("beginMonth", &since[..6]),
            ("status", random.pick(&["1", "1", "1", "2"])),
            ("updateTime", &moment(updated, working_hour(&mut random))),
        ])?;
        let row_ref = RowRef { system: SLUG, object: "CHILD", file: &file, row, key: &key, parent: "" };
        truth.record_row(&row_ref, Some((&child.who, &recorded.truth_labels())), kind)
    }
}

#[async_trait]
impl SimulatedSystem for ChildAdoption {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, "children", family.no);
        for child in family.members.iter().filter(|person| matches!(person.relation, "20" | "30")) {
            let years = age(child.who.birth, self.context.today);
            let (adopted, needy) = (random.chance(ADOPTED), random.chance(IN_NEED));
            if years < 14
                && adopted
                && let Some(parents) = family.couple()
            {
                self.adopted(child, family, parents, truth)?;
            } else if years < 18 && needy && family.members.len() == 2 {
                self.in_need(child, family, truth)?;
            }
        }
        Ok(())
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.adoptions.finish()?;
        self.children.finish()
    }
}

/// Picks an adoption's registration date: a weekday within about two years after the child is born and both adopters are
/// thirty. Returns `None` if that date is not before `today`.
fn registered(child: &Person, man: &Person, woman: &Person, today: Date, random: &mut Random) -> Option<Date> {
    let thirty = |person: &Person| days_before(person.who.birth, -(30 * 366));
    let first = thirty(man).max(thirty(woman)).max(days_before(child.who.birth, -60));
    let day = skip_weekend(days_before(first, -random.between(10, 700)));
    (day < today).then_some(day)
}
