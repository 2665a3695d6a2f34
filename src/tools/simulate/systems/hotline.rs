//! `hotline`: call centre events, one JSON body per line in arrival order.
//!
//! A call produces one event. A complaint produces several as it is assigned and concluded. Quirks: a later event sometimes
//! arrives before an earlier event, which is then stale, and some bodies arrive twice.

use async_trait::async_trait;
use serde_json::{Value, json};

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{age, compact, days_before, moment, working_hour},
    faults::{self, DefectKind},
    places::Geography,
    population::{Family, Person},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::lines::LineWriter,
};

/// The system's slug.
pub const SLUG: &str = "hotline";
/// The file with the request bodies.
pub const FILE: &str = "events.ndjson";
const OBJECT: &str = "event";
/// Rate per 10,000 adults who called in the last two months.
const CALLS: u64 = 200;
/// Complaint categories from the hub's code list. Four in five calls are requests for advice instead.
const COMPLAINTS: [&str; 7] = ["01", "02", "03", "04", "06", "07", "09"];
/// Rate per 10,000 assigned complaints that are about the unit that they are assigned to.
const OWN_UNIT: u64 = 2_500;
const STEPS: [&str; 4] = ["已登记", "已转办", "核查中", "已办结"];
const COMPLAINT_TEXTS: [&str; 4] = [
    "反映该户家庭条件较好，不应享受低保，请核实。",
    "反映申请提交后长期未办理，请督促。",
    "反映窗口人员服务态度生硬。",
    "反映邻居有轿车仍领取低保金。",
];

/// The generator for `hotline`.
pub struct Hotline {
    context: SystemContext,
    out: LineWriter,
}

impl Hotline {
    /// Creates the generator for call centre events, and its output file of webhook bodies.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn open(context: SystemContext) -> Result<Self, Error> {
        let out = LineWriter::create(&context.folder, FILE)?;
        Ok(Self { context, out })
    }

    fn call(&mut self, caller: &Person, family: &Family, random: &mut Random, truth: &mut GroundTruth) -> Result<(), Error> {
        let day = days_before(self.context.today, random.between(5, 60));
        let second = working_hour(random);
        let key = format!("RX{}{:08}", compact(day), caller.who.no);
        let advice = random.chance(8_000);
        let steps = if advice { 1 } else { 1 + random.index(STEPS.len()) };
        let mut event = json!({
            "callId": key,
            "caller": caller.mobile,
            "category": if advice { "08" } else { random.pick(&COMPLAINTS) },
            "divisionCode": family.place.code,
            "content": if advice { "咨询低保申请条件和所需材料。" } else { random.pick(&COMPLAINT_TEXTS) },
        });
        if !advice {
            // Callers give only the surname of the neighbour they complain about, so invent one.
            event["targetName"] = json!(format!("{}某", random.pick(&["王", "李", "张", "刘", "赵", "孙"])));
        }
        let disorder = steps > 1 && random.chance(600);
        let county = format!("{}000000", family.place.county());
        // Plant a complaint about the county's bureau that is assigned to that bureau (rule R10), without other defects.
        let is_own_unit = steps > 1 && !disorder && Random::new(self.context.seed, "own-unit", caller.who.no).chance(OWN_UNIT);
        if is_own_unit {
            event["divisionCode"] = json!(county);
            // These categories concern a household or a care home. Use favouritism for a complaint about the bureau.
            if matches!(event["category"].as_str(), Some("02" | "04" | "09")) {
                event["category"] = json!("01");
            }
        }
        for step in order(steps, disorder) {
            if step > 0 {
                event["handlerCode"] = json!(county);
            }
            event["status"] = json!(if advice { "当场答复" } else { STEPS[step] });
            event["eventTime"] = json!(moment(days_before(day, -i64::try_from(step).unwrap_or(0)), second));
            // Out-of-order calls get no other defects, because a rejected event could not supersede another.
            let fault =
                if disorder || is_own_unit { Some((disorder && step + 2 == steps).then_some(DefectKind::Stale)) } else { None };
            self.event(&key, event.clone(), fault, caller, random, truth)?;
        }
        if is_own_unit {
            truth.alert(
                "R10",
                &caller.who,
                &RowRef { system: SLUG, object: OBJECT, file: FILE, key: &key, ..RowRef::default() },
            )?;
        }
        Ok(())
    }

    fn event(
        &mut self,
        key: &str,
        mut event: Value,
        fault: Option<Option<DefectKind>>,
        caller: &Person,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let offers = [DefectKind::ImpossibleDate, DefectKind::UnknownCode, DefectKind::UnknownDivision];
        let kind = fault.unwrap_or_else(|| faults::plant(None, &offers, random));
        match kind {
            Some(DefectKind::ImpossibleDate) => event["eventTime"] = json!("2017-02-30 10:00:00"),
            Some(DefectKind::UnknownCode) => event["category"] = json!("77"),
            Some(DefectKind::UnknownDivision) => event["divisionCode"] = json!("229999001001"),
            _ => {}
        }
        let twice = fault.is_none() && kind.is_none() && random.chance(faults::REPEAT);
        for pass in 0..=u8::from(twice) {
            let line = self.out.push(&event)?;
            let row_ref = RowRef { system: SLUG, object: OBJECT, file: FILE, row: line, key, parent: "" };
            let kind = if pass == 1 { Some(DefectKind::Repeat) } else { kind };
            truth.record_row(&row_ref, Some((&caller.who, "no_number")), kind)?;
        }
        Ok(())
    }
}

#[async_trait]
impl SimulatedSystem for Hotline {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, SLUG, family.no);
        for person in &family.members {
            let able = age(person.who.birth, self.context.today) >= 18 && person.died.is_none();
            if able && random.chance(CALLS) {
                self.call(person, family, &mut random, truth)?;
            }
        }
        Ok(())
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.out.finish()
    }
}

/// Returns the indexes `0..steps` of a call's events in the order in which they reach the hub. With `disorder`, the last two
/// are swapped.
fn order(steps: usize, disorder: bool) -> Vec<usize> {
    let mut order: Vec<usize> = (0..steps).collect();
    if disorder {
        order.swap(steps - 2, steps - 1);
    }
    order
}
