//! `community-platform`: status updates of citizens' requests, one JSON body per line in arrival order.
//!
//! Changchun runs this platform, starting in Erdao, so all requests come from Changchun's communities. Quirks: statuses use
//! the vendor's terms, and some bodies are sent twice with one delivery ID.

use async_trait::async_trait;
use serde_json::{Value, json};

use super::{SimulatedSystem, SystemContext, assist_hall};
use crate::{
    Error,
    calendar::{age, compact, days_before, moment, working_hour},
    faults::{self, DefectKind, RecordedPerson, RecordingQuirks},
    names::{self, Ethnicity},
    places::Geography,
    population::{Family, Person},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::lines::LineWriter,
};

/// The system's slug.
pub const SLUG: &str = "community-platform";
/// The file with the request bodies.
pub const FILE: &str = "status.ndjson";
const OBJECT: &str = "status";
const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 0, lower_case_x: true, gbk: false, padded_names: false };
/// Rate per 10,000 adults in Changchun's communities who made a request in the last two months.
const REQUEST_RATE: u64 = 2_500;
/// Service item codes. The first two digits are the department.
const ITEMS: [&str; 10] = ["01001", "01005", "01010", "02001", "02005", "03001", "04002", "05001", "07001", "08001"];
const STEPS: [&str; 5] = ["已受理", "已分办", "办理中", "已办结", "已评价"];

/// Rate per 10,000 persons with an unfinished hall request who repeat it here. Half of them state its number.
const REPEATS_HALL_REQUEST: u64 = 7_000;

/// The person who made a request, and how the platform recorded them.
#[derive(Clone, Copy)]
struct Applicant<'a> {
    person: &'a Person,
    recorded: &'a RecordedPerson,
    linked: bool,
}

/// An earlier request made in a service hall.
struct HallRequest {
    number: String,
    item: String,
    day: time::Date,
}

impl HallRequest {
    /// Parses `<number> <item> <date>`, the form in which the `assist-hall` generator shares a person's unfinished service
    /// request. Returns `None` for other text.
    fn read(text: &str) -> Option<Self> {
        let [number, item, day] = text.split(' ').collect::<Vec<_>>()[..] else { return None };
        let day = model::china::date::cn_date(day).ok()?;
        Some(Self { number: number.to_owned(), item: item.to_owned(), day })
    }
}

/// The generator for `community-platform`.
pub struct CommunityPlatform {
    context: SystemContext,
    out: LineWriter,
    deliveries: u64,
}

impl CommunityPlatform {
    /// Creates the generator for the external community service platform, and its output file of webhook bodies.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn open(context: SystemContext) -> Result<Self, Error> {
        let out = LineWriter::create(&context.folder, FILE)?;
        Ok(Self { context, out, deliveries: 0 })
    }

    fn request(
        &mut self,
        person: &Person,
        family: &Family,
        hall_request: Option<&HallRequest>,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let recorded = RecordedPerson::draw(&person.who, QUIRKS, random).number_optional();
        let day = days_before(self.context.today, random.between(8, 60));
        let second = working_hour(random);
        let item = random.pick(&ITEMS);
        let (day, item) =
            hall_request.map_or((day, item), |hall_request| (days_before(hall_request.day, -1), hall_request.item.as_str()));
        let key = format!("SQ{}-{}{:08}", family.place.county(), compact(day), person.who.no);
        let clerk = names::full(Ethnicity::Han, names::surname(Ethnicity::Han, random), random.chance(3_000), 1985, None, random);
        let mut body = json!({
            "requestNo": key, "itemCode": item, "deptCode": &item[..2], "communityCode": family.place.code,
            "applicant": { "name": recorded.name, "idCard": recorded.number, "mobile": person.mobile },
            "operator": clerk, "score": Value::Null,
        });
        let linked = hall_request.filter(|_| recorded.kind.is_none());
        if let Some(hall_request) = linked {
            let stated = random.chance(5_000);
            if stated {
                body["originNo"] = json!(hall_request.number);
            }
            let link = if stated { "stated" } else { "derived" };
            truth.handover(SLUG, &key, assist_hall::SLUG, &hall_request.number, link)?;
        }
        let reached = random.index(STEPS.len());
        for (step, name) in STEPS.iter().enumerate().take(reached + 1) {
            body["status"] = json!(name);
            body["stepTime"] = json!(moment(days_before(day, -i64::try_from(step).unwrap_or(0)), second));
            if *name == "已评价" {
                body["score"] = json!(random.between(3, 5));
            }
            self.step(&key, body.clone(), Applicant { person, recorded: &recorded, linked: linked.is_some() }, random, truth)?;
        }
        Ok(())
    }

    fn step(
        &mut self,
        key: &str,
        mut body: Value,
        applicant: Applicant<'_>,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let Applicant { person, recorded, linked } = applicant;
        self.deliveries += 1;
        body["deliveryId"] = json!(format!("D{:010}", self.deliveries));
        let offers = [DefectKind::ImpossibleDate, DefectKind::UnknownCode, DefectKind::UnknownDivision];
        // Plant no defects on linked requests, because a rejected step would hide the link.
        let kind = faults::plant(recorded.kind, &offers, random).filter(|_| !linked);
        match kind {
            Some(DefectKind::ImpossibleDate) => body["stepTime"] = json!("2017-02-30 10:00:00"),
            Some(DefectKind::UnknownCode) => body["itemCode"] = json!("02099"),
            Some(DefectKind::UnknownDivision) => body["communityCode"] = json!("229999001001"),
            _ => {}
        }
        let twice = kind.is_none() && random.chance(faults::REPEAT);
        for pass in 0..=u8::from(twice) {
            let line = self.out.push(&body)?;
            let row_ref = RowRef { system: SLUG, object: OBJECT, file: FILE, row: line, key, parent: "" };
            let kind = if pass == 1 { Some(DefectKind::Repeat) } else { kind };
            truth.record_row(&row_ref, Some((&person.who, &recorded.truth_labels())), kind)?;
        }
        Ok(())
    }
}

#[async_trait]
impl SimulatedSystem for CommunityPlatform {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        if !family.place.urban || !family.place.code.starts_with("2201") {
            return Ok(());
        }
        let mut random = Random::new(self.context.seed, SLUG, family.no);
        for person in &family.members {
            let able = age(person.who.birth, self.context.today) >= 18 && person.died.is_none();
            let before = truth
                .shared_fact(assist_hall::OPEN_REQUEST_KEY, person.who.no)
                .and_then(HallRequest::read)
                .filter(|_| random.chance(REPEATS_HALL_REQUEST));
            if able && (before.is_some() || random.chance(REQUEST_RATE)) {
                self.request(person, family, before.as_ref(), &mut random, truth)?;
            }
        }
        Ok(())
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.out.finish()
    }
}
