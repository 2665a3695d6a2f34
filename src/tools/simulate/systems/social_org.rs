//! `social-org`: an ASP.NET system on SQL Server, simulated by a SQLite file with the same table.
//!
//! Quirks: capital is in units of 10,000 yuan with four decimals. Some organisations registered before 2016 have only a
//! certificate number and no credit code. The modification time comes from a clock that is three minutes fast.

use async_trait::async_trait;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{age, days_before, moment, working_hour},
    faults::{self, DefectKind},
    names, numbers,
    places::Geography,
    population::{Family, Person},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::{
        dump::Dialect,
        sqlite::cell,
        tables::{Table, Tables},
    },
};

/// The system's slug.
pub const SLUG: &str = "social-org";
/// The database file name in the system's folder.
pub const DATABASE: &str = "social_org.sqlite";
const OBJECT: &str = "ORG_BASE";

const TABLES: [Table; 1] = [Table {
    name: OBJECT,
    columns: &[
        ("ORG_ID", "uniqueidentifier"),
        ("USCC", "char(18)"),
        ("REG_NO", "varchar(30)"),
        ("ORG_NAME", "nvarchar(100)"),
        ("ORG_TYPE", "char(1)"),
        ("FRDB", "nvarchar(20)"),
        ("ZCZJ", "decimal(18,4)"),
        ("YWZGDW", "nvarchar(60)"),
        ("DJRQ", "datetime"),
        ("ZT", "char(1)"),
        ("LastModified", "datetime2"),
    ],
    indexes: &["LastModified, ORG_ID"],
}];

/// Rate per 10,000 heads of household who lead an organisation. Far above the real rate, so that small demos have some.
const LEADS: u64 = 350;
/// Rate per 10,000 organisations whose credit code names a different registry than their certificate (rule R9).
const OTHER_REGISTER: u64 = 1_500;
/// Seconds by which the server's clock is fast.
const CLOCK_SKEW_SECS: i64 = 180;
const FIELDS: [&str; 8] = ["书画", "象棋", "老年体育", "养蜂", "食用菌", "蒲公英", "阳光", "人参种植"];

/// The generator for `social-org`.
pub struct SocialOrg {
    start: SystemContext,
    tables: Tables,
    rows: u64,
}

impl SocialOrg {
    /// Creates the generator for the registry of social organisations, and its SQLite database in the system's folder.
    ///
    /// # Errors
    /// The database cannot be created.
    pub async fn open(start: SystemContext) -> Result<Self, Error> {
        let tables = Tables::create(&start.folder, "social_org", Dialect::Mssql, &TABLES).await?;
        Ok(Self { start, tables, rows: 0 })
    }

    fn organisation(
        &mut self,
        family: &Family,
        head: &Person,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        self.rows += 1;
        let key = numbers::uuid(random).to_uppercase();
        let county = family.place.county();
        let org_type = random.weighted(&[("1", 50), ("2", 48), ("3", 2)]);
        let kind = faults::plant(None, &[DefectKind::WrongCreditCode, DefectKind::UnknownCode], random);
        let registry_mismatch =
            kind.is_none() && Random::new(self.start.seed, "other-register", head.who.no).chance(OTHER_REGISTER);
        let register = if registry_mismatch { other_register(county) } else { county };
        let mut code = numbers::uscc(org_type.chars().next().unwrap_or('1'), register, head.who.no);
        if kind == Some(DefectKind::WrongCreditCode) {
            let last = if code.ends_with('0') { '1' } else { '0' };
            code.truncate(17);
            code.push(last);
        }
        let registered = days_before(self.start.today, random.between(60, 4_000));
        if kind.is_none() && registered.year() < 2016 && random.chance(500) && !registry_mismatch {
            code.clear();
        }
        let capital = if org_type == "3" { 200 + random.below(800) } else { 3 + random.below(30) };
        let changed = moment(days_before(self.start.today, random.between(1, 59)), working_hour(random) + CLOCK_SKEW_SECS);
        self.tables.push(
            0,
            vec![
                cell(&key),
                cell(&code),
                cell(&format!("吉{}社证字第{:06}号", county, self.rows % 1_000_000)),
                cell(&name(family.place.township_name, org_type, random)),
                cell(org_type),
                cell(&names::in_gbk(&head.who.name)),
                cell(&format!("{capital}.{}", random.pick(&["0000", "0000", "5000"]))),
                cell(random.pick(&["民政局", "文化广电局", "农业局", "体育局", "教育局", "科学技术协会"])),
                cell(&(moment(registered, 0) + ".000")),
                cell(if kind == Some(DefectKind::UnknownCode) {
                    "8"
                } else {
                    random.pick(&["1", "1", "1", "1", "1", "2", "3", "5"])
                }),
                cell(&format!("{changed}.{:07}", random.below(10_000_000))),
            ],
        )?;
        let row_ref = RowRef { system: SLUG, object: OBJECT, file: DATABASE, key: &key, ..RowRef::default() };
        if registry_mismatch {
            truth.alert("R9", &head.who, &row_ref)?;
        }
        truth.record_row(&row_ref, Some((&head.who, "no_number")), kind)
    }
}

#[async_trait]
impl SimulatedSystem for SocialOrg {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.start.seed, SLUG, family.no);
        let Some(head) = family.members.first() else { return Ok(()) };
        let eligible = (25..75).contains(&age(head.who.birth, self.start.today)) && head.died.is_none();
        if eligible && random.chance(LEADS) {
            self.organisation(family, head, &mut random, truth)?;
        }
        self.tables.flush_if_full().await
    }

    async fn finish(self: Box<Self>, _places: &Geography, _truth: &mut GroundTruth) -> Result<(), Error> {
        self.tables.finish().await
    }
}

/// Returns a county code other than `county`, for planting a social credit code that names the wrong registry (rule R9).
fn other_register(county: &str) -> &'static str {
    if county == "220105" { "220104" } else { "220105" }
}

fn name(township: &str, org_type: &str, random: &mut Random) -> String {
    let area = township.trim_end_matches("办事处");
    let field = random.pick(&FIELDS);
    match org_type {
        "2" => format!("{area}{field}社会工作服务中心"),
        "3" => format!("{area}{field}公益基金会"),
        _ => format!("{area}{field}协会"),
    }
}
