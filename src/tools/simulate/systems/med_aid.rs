//! `med-aid`: the legacy settlement service's daily file, as responses of its SOAP interface.
//!
//! Only people with tekun, dibao or veteran status are treated, and amounts add up exactly. Quirks: the payload declares GBK
//! inside a UTF-8 envelope. A reversed settlement has a second row with negative amounts, flagged 02, or from old sites
//! flagged 00 with a negative total.

use async_trait::async_trait;
use time::Date;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{compact, days_before, moment, working_hour},
    faults::{self, DefectKind, RecordedPerson, RecordingQuirks},
    leads::{self, Hardship},
    places::Geography,
    population::{Family, Person},
    random::Random,
    status::{self, PlantedViolation},
    truth::{GroundTruth, RowRef},
    write::soap::SoapPageWriter,
};

/// The system's slug.
pub const SLUG: &str = "med-aid";
const SETTLE: &str = "querySettle";
const HOSPITAL: &str = "queryHospital";
/// Number of designated hospitals per county.
const HOSPITALS: u64 = 4;
/// The category of a patient whose family is impoverished by illness.
const IMPOVERISHED: &str = "06";
const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 0, lower_case_x: true, gbk: true, padded_names: false };
/// Rate per 10,000 entitled persons who were in hospital in recent weeks.
const TREATED: u64 = 1_200;
const DISEASES: [&str; 8] = ["I63.9", "I25.1", "J18.9", "E11.9", "N18.0", "K80.2", "C34.9", "M51.2"];

const HOSPITAL_NAMES: [&str; 4] = ["人民医院", "中医院", "第二医院", "社区卫生服务中心"];

/// One stay in a hospital.
#[derive(Clone, Copy)]
struct Stay<'a> {
    hospital: &'a str,
    visit: &'a str,
    admitted: Date,
    discharged: Date,
}

/// The generator for `med-aid`.
pub struct MedAid {
    context: SystemContext,
    pages: SoapPageWriter,
}

/// The amounts of a hospital bill, in fen.
#[derive(Clone, Copy)]
struct Bill {
    total: i64,
    in_scope: i64,
    basic: i64,
    critical: i64,
    aid: i64,
}

impl MedAid {
    /// Creates the generator for medical aid settlements, with an empty SOAP page writer.
    pub fn open(context: SystemContext) -> Self {
        let pages = SoapPageWriter::new(&context.folder, SETTLE);
        Self { context, pages }
    }

    fn visit(
        &mut self,
        person: &Person,
        category: &str,
        county: &str,
        planted: bool,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, SLUG, person.who.no);
        let recorded = RecordedPerson::draw(&person.who, QUIRKS, &mut random);
        let offers = [DefectKind::ImpossibleDate, DefectKind::UnknownCode, DefectKind::WrongSum];
        let recorded = if planted { RecordedPerson::exact(&person.who) } else { recorded };
        let kind = faults::plant(recorded.kind, &offers, &mut random).filter(|_| !planted);
        let discharged = days_before(self.context.today, random.between(1, 40));
        let admitted = days_before(discharged, random.between(2, 20));
        let bill = bill(category, &mut random);
        let visit = format!("ZY{}{:08}", compact(admitted), person.who.no);
        let hospital = hospital(county, random.below(HOSPITALS));
        let stay = Stay { hospital: &hospital, visit: &visit, admitted, discharged };
        let reversed = kind.is_none() && !planted && category != IMPOVERISHED && random.chance(300);
        let flag = if reversed { "01" } else { "00" };
        self.row(person, &recorded, category, stay, "settle", bill, flag, kind, &mut random, truth)?;
        if planted {
            let key = format!("{hospital}{visit}1");
            truth.alert("R5", &person.who, &RowRef { system: SLUG, object: "SETTLE", key: &key, ..RowRef::default() })?;
        }
        if reversed {
            let Bill { total, in_scope, basic, critical, aid } = bill;
            let reversal = Bill { total: -total, in_scope: -in_scope, basic: -basic, critical: -critical, aid: -aid };
            let flag = random.pick(&["02", "02", "02", ""]);
            self.row(person, &recorded, category, stay, "reverse", reversal, flag, None, &mut random, truth)?;
        }
        Ok(())
    }

    #[allow(clippy::too_many_arguments, reason = "a settlement is these things and its twin changes three of them")]
    fn row(
        &mut self,
        person: &Person,
        recorded: &RecordedPerson,
        category: &str,
        stay: Stay<'_>,
        call: &str,
        bill: Bill,
        flag: &str,
        kind: Option<DefectKind>,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        let Stay { hospital, visit, admitted, discharged } = stay;
        let off = i64::from(kind == Some(DefectKind::WrongSum));
        let personal = bill.total - bill.basic - bill.critical - bill.aid + off;
        let discharge =
            if kind == Some(DefectKind::ImpossibleDate) { format!("{}0230", discharged.year()) } else { compact(discharged) };
        // A reversal happens on the next day.
        let back = i64::from(call == "reverse");
        let settled = moment(days_before(discharged, -back), working_hour(random));
        let file = self.pages.file();
        let row = self.pages.push(&[
            ("hospitalId", hospital),
            ("visitNo", visit),
            ("seq", "1"),
            ("callName", call),
            ("idCard", &recorded.number),
            ("serviceType", "1"),
            ("category", if kind == Some(DefectKind::UnknownCode) { "11" } else { category }),
            ("snapshot", &format!("{}01", &compact(admitted)[..6])),
            ("insuranceType", "390"),
            ("inDate", &compact(admitted)),
            ("leaveDate", &discharge),
            ("diseaseCode", random.pick(&DISEASES)),
            ("totalExpense", &yuan(bill.total)),
            ("insuranceExpense", &yuan(bill.in_scope)),
            ("insurancePay", &yuan(bill.basic)),
            ("illnessPay", &yuan(bill.critical)),
            ("assistPay", &yuan(bill.aid)),
            ("personalPay", &yuan(personal)),
            ("strikeFlag", flag),
            ("policyVersion", "JL2017.1"),
            ("settleTime", &settled),
            ("updateTime", &settled),
        ])?;
        let key = format!("{hospital}{visit}1");
        let row_ref = RowRef { system: SLUG, object: "SETTLE", file: &file, row, key: &key, parent: visit };
        truth.record_row(&row_ref, Some((&person.who, &recorded.truth_labels())), kind)
    }
}

#[async_trait]
impl SimulatedSystem for MedAid {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let (seed, today) = (self.context.seed, self.context.today);
        let has_tekun = status::tekun(seed, family, today).is_some();
        let poor = family.dibao.as_ref().is_some_and(|dibao| dibao.state == "70")
            || status::rural(seed, family, today).is_some_and(|rural| rural.state == 1);
        let mut random = Random::new(seed, "in-hospital", family.no);
        let has_high_costs = leads::hardship(seed, family, today) == Some(Hardship::MedicalCosts);
        if has_high_costs {
            self.visit(&family.members[0], IMPOVERISHED, family.place.county(), false, truth)?;
        }
        for person in family.members.iter().skip(usize::from(has_high_costs)).filter(|person| person.died.is_none()) {
            let veteran = status::veteran(seed, person, family.place.urban, today).is_some();
            let category = match () {
                () if has_tekun => "01",
                () if poor => "02",
                () if veteran => "05",
                () => continue,
            };
            let wrong = status::planted(seed, family, today) == Some(PlantedViolation::Settled);
            if wrong {
                self.visit(person, "02", family.place.county(), true, truth)?;
            } else if random.chance(TREATED) {
                self.visit(person, category, family.place.county(), false, truth)?;
            }
        }
        Ok(())
    }

    async fn finish(self: Box<Self>, places: &Geography, truth: &mut GroundTruth) -> Result<(), Error> {
        let Self { context, pages: settlements } = *self;
        settlements.finish()?;
        let mut pages = SoapPageWriter::new(&context.folder, HOSPITAL);
        for (county, name) in places.counties() {
            for ordinal in 0..HOSPITALS {
                let file = pages.file();
                let key = hospital(county, ordinal);
                let row = pages.push(&[
                    ("hospitalId", &key),
                    ("hospitalName", &format!("{name}{}", HOSPITAL_NAMES[usize::try_from(ordinal).unwrap_or(0)])),
                    ("hospitalType", if ordinal == 3 { "2" } else { "1" }),
                    ("grade", ["三级乙等", "二级甲等", "二级乙等", "一级甲等"][usize::try_from(ordinal).unwrap_or(0)]),
                    ("divisionCode", &format!("{county}000000")),
                    ("contractBegin", "20170101"),
                    ("contractEnd", &contract_end(context.today)),
                    ("status", "1"),
                    ("updateTime", "2017-01-01 00:00:00"),
                ])?;
                let row_ref = RowRef { system: SLUG, object: "HOSPITAL", file: &file, row, key: &key, parent: "" };
                truth.record_row(&row_ref, None, None)?;
            }
        }
        pages.finish()
    }
}

/// Returns the end of a designated hospital's contract as `yyyymmdd`: the end of 2017 or, if `today` is later, the end of the
/// following year.
fn contract_end(today: Date) -> String {
    let year = if today.year() > 2017 { today.year() + 1 } else { 2017 };
    format!("{year}1231")
}

fn hospital(county: &str, ordinal: u64) -> String {
    format!("{county}H{:05}", ordinal + 1)
}

/// Generates a hospital bill below all caps. Medical aid pays all covered costs left after insurance for `category` 01 (tekun
/// recipients), and 70 % of them for other categories.
fn bill(category: &str, random: &mut Random) -> Bill {
    let total = if category == IMPOVERISHED { random.between(9_000_000, 15_000_000) } else { random.between(80_000, 1_500_000) };
    let in_scope = total - total / 10 - random.between(0, 9_000);
    let basic = in_scope * 55 / 100;
    let critical = ((in_scope - 1_000_000) / 2).clamp(0, 1_000_000);
    let base = in_scope - basic - critical;
    let aid = if category == "01" { base } else { (base * 70 + 50) / 100 };
    Bill { total, in_scope, basic, critical, aid }
}

fn yuan(fen: i64) -> String {
    format!("{}{}.{:02}", if fen < 0 { "-" } else { "" }, fen.abs() / 100, fen.abs() % 100)
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;

    /// Contracts that all ended in 2017 would leave a demo with no hospital that can settle.
    #[tokio::test]
    async fn hospitals_are_under_contract_on_the_simulated_date() {
        for (today, end) in [(date!(2017 - 07 - 20), "20171231"), (date!(2030 - 12 - 31), "20311231")] {
            let dir = tempfile::tempdir().unwrap();
            let system = Box::new(MedAid::open(SystemContext { folder: dir.path().to_owned(), seed: 1, today, persons: 1 }));
            system.finish(&Geography::load(), &mut GroundTruth::create(dir.path()).unwrap()).await.unwrap();
            let page = std::fs::read_to_string(dir.path().join("queryHospital.00001.xml")).unwrap();
            assert!(page.contains(&format!("<contractEnd>{end}</contractEnd>")), "{today}");
        }
    }
}
