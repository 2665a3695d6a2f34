//! `smart-community`: four vendors with four dialects of one webhook, and one file of request bodies each.
//! - 东站 uses camelCase and Unix milliseconds.
//! - 建国 uses Chinese keys and `yyyy-MM-dd HH:mm:ss`.
//! - 丰满 uses snake_case and Unix seconds.
//! - 船营 uses XML in GBK and 14-digit timestamps.
//!
//! A grid code is the community's code plus three digits. Most events name no person.

use async_trait::async_trait;
use serde_json::json;
use time::Date;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{age, clock, compact, days_before, moment, unix},
    faults::{self, DefectKind, RecordedPerson, RecordingQuirks},
    names,
    places::{Geography, Locality},
    population::{Family, Person},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::lines::LineWriter,
};

/// The system's slug.
pub const SLUG: &str = "smart-community";
/// Each vendor's file of request bodies. 船营's bodies are XML.
pub const FILES: [&str; 4] = ["dongzhan.ndjson", "jianguo.ndjson", "fengman.ndjson", "chuanying.gbk"];
/// Each vendor's webhook path and object name, in the order of [`FILES`].
pub const DIALECTS: [&str; 4] = ["dongzhan", "jianguo", "fengman", "chuanying"];
/// Each vendor's subdistrict or district: 二道区东站街道, 临江市建国街道, 丰满区, 船营区.
const DIVISIONS: [&str; 4] = ["220105004", "220681001", "220211", "220204"];

const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 6_000, lower_case_x: false, gbk: false, padded_names: false };
/// Rate per 10,000 adults in a vendor's area who reported something in the last month.
const REPORTS: u64 = 6_000;
/// Each vendor's names for event types.
const TYPES: [[&str; 3]; 4] = [
    ["临时救助", "低保申请", "居家养老"],
    ["高龄津贴", "老年优待证", "急难救助"],
    ["home_care", "dibao", "temp_aid"],
    ["LS", "DB", "YL"],
];
/// Each vendor's names for event states.
const STATES: [[&str; 3]; 4] =
    [["已受理", "处理中", "已办结"], ["新建", "办理中", "办结"], ["accepted", "processing", "done"], ["1", "2", "3"]];

/// The generator for `smart-community`.
pub struct SmartCommunity {
    start: SystemContext,
    files: Vec<LineWriter>,
    rows: u64,
}

/// An event before it is rendered in a vendor's dialect.
struct Event<'a> {
    id: &'a str,
    grid: &'a str,
    kind: &'a str,
    name: &'a str,
    number: &'a str,
    mobile: &'a str,
    status: &'a str,
    day: Date,
    second: i64,
}

impl SmartCommunity {
    /// Creates the generator for smart community events, and one output file of webhook bodies per vendor.
    ///
    /// # Errors
    /// A file cannot be created.
    pub fn open(start: SystemContext) -> Result<Self, Error> {
        let files = FILES.into_iter().map(|file| lines(&start, file)).collect::<Result<_, _>>()?;
        Ok(Self { start, files, rows: 0 })
    }

    fn event(&mut self, dialect: usize, person: &Person, locality: Locality, truth: &mut GroundTruth) -> Result<(), Error> {
        self.rows += 1;
        let mut random = Random::new(self.start.seed, SLUG, person.who.no);
        let recorded = RecordedPerson::draw(&person.who, QUIRKS, &mut random).number_optional();
        let kind = faults::plant(recorded.kind, &[DefectKind::UnknownCode, DefectKind::UnknownDivision], &mut random);
        let id = format!("{}{:09}", ["DZ", "JG", "FM", "CY"][dialect], self.rows);
        let community = if kind == Some(DefectKind::UnknownDivision) { "229999001001" } else { locality.code };
        let grid = format!("{community}{:03}", 1 + random.below(12));
        let event = Event {
            id: &id,
            grid: &grid,
            kind: if kind == Some(DefectKind::UnknownCode) { "ufo" } else { TYPES[dialect][random.index(3)] },
            name: if recorded.number.is_empty() { "" } else { &recorded.name },
            number: &recorded.number,
            mobile: if recorded.number.is_empty() { "" } else { &person.mobile },
            status: STATES[dialect][random.index(3)],
            day: days_before(self.start.today, random.between(1, 30)),
            second: random.between(6 * 3_600, 22 * 3_600),
        };
        let twice = kind.is_none() && random.chance(faults::REPEAT);
        for pass in 0..=u8::from(twice) {
            let line = self.files[dialect].push(&body(dialect, &event))?;
            let row_ref =
                RowRef { system: SLUG, object: DIALECTS[dialect], file: FILES[dialect], row: line, key: &id, parent: "" };
            let kind = if pass == 1 { Some(DefectKind::Repeat) } else { kind };
            let person = (!recorded.number.is_empty()).then(|| (&person.who, recorded.truth_labels()));
            truth.record_row(&row_ref, person.as_ref().map(|(who, note)| (*who, note.as_str())), kind)?;
        }
        Ok(())
    }
}

#[async_trait]
impl SimulatedSystem for SmartCommunity {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let Some(dialect) = dialect(family) else { return Ok(()) };
        let mut random = Random::new(self.start.seed, "grid-event", family.no);
        for person in &family.members {
            let eligible = age(person.who.birth, self.start.today) >= 16 && person.died.is_none();
            if eligible && random.chance(REPORTS) {
                self.event(dialect, person, family.place, truth)?;
            }
        }
        Ok(())
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.files.into_iter().try_for_each(LineWriter::finish)
    }
}

fn lines(start: &SystemContext, file: &'static str) -> Result<LineWriter, Error> {
    if file.ends_with(".gbk") { LineWriter::create_gbk(&start.folder, file) } else { LineWriter::create(&start.folder, file) }
}

/// Returns the index in `DIALECTS` of the vendor that serves a family's urban community, or `None` if no vendor does.
fn dialect(family: &Family) -> Option<usize> {
    DIVISIONS.iter().position(|prefix| family.place.urban && family.place.code.starts_with(prefix))
}

fn body(dialect: usize, event: &Event<'_>) -> String {
    let Event { id, grid, kind, name, number, mobile, status, day, second } = *event;
    let unix = unix(day, second);
    match dialect {
        0 => json!({ "eventId": id, "gridCode": grid, "type": kind, "status": status, "residentIdCard": number,
            "residentName": name, "residentMobile": mobile, "ts": unix * 1_000 })
        .to_string(),
        1 => json!({ "总数": 1, "数据": [{ "事件编号": id, "网格编码": grid, "类型": kind, "状态": status, "身份证号": number,
            "居民姓名": name, "手机": mobile, "时间": moment(day, second) }] })
        .to_string(),
        2 => json!({ "events": [{ "id": id, "grid_code": grid, "type": kind, "status": status, "resident_id_card": number,
            "resident_name": name, "resident_mobile": mobile, "ts": unix }] })
        .to_string(),
        _ => format!(
            "<?xml version=\"1.0\" encoding=\"GBK\"?><EVENTS><EVENT><ID>{id}</ID><GRIDCODE>{grid}</GRIDCODE><TYPE>{kind}</TYPE>\
             <STATUS>{status}</STATUS><RESIDENTIDCARD>{number}</RESIDENTIDCARD><RESIDENTNAME>{}</RESIDENTNAME>\
             <RESIDENTMOBILE>{mobile}</RESIDENTMOBILE><TS>{}{}</TS></EVENT></EVENTS>",
            names::in_gbk(name),
            compact(day),
            clock(second).replace(':', "")
        ),
    }
}
