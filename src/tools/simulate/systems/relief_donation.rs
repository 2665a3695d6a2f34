//! `relief-donation`: a PHP system on MySQL 5.0, simulated by a SQLite file with the same table.
//!
//! Companies give the most, and citizens give often. Quirks: all text is GBK bytes in latin1 columns, amounts are floats,
//! goods are lines of `name*quantity unit`, and the modification time is in Unix seconds.

use async_trait::async_trait;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error,
    calendar::{age, compact, days_before, unix},
    faults::{self, DefectKind},
    names,
    places::Geography,
    population::{Family, TrueIdentity},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::{
        charset::gbk_in_latin1,
        dump::Dialect,
        sqlite::cell,
        tables::{Table, Tables},
    },
};
use model::clock::iso_date;

/// The system's slug.
pub const SLUG: &str = "relief-donation";
/// The database file name in the system's folder.
pub const DATABASE: &str = "relief_donation.sqlite";
const OBJECT: &str = "jz_donation";

const TABLES: [Table; 1] = [Table {
    name: OBJECT,
    columns: &[
        ("jz_id", "int"),
        ("donor", "varchar(100)"),
        ("kind", "char(1)"),
        ("amount", "float"),
        ("goods", "text"),
        ("use_for", "varchar(200)"),
        ("receipt_no", "varchar(30)"),
        ("jz_date", "date"),
        ("mtime", "int"),
    ],
    indexes: &["mtime, jz_id"],
}];

/// Rate per 10,000 heads of household who donated.
const DONOR_RATE: u64 = 250;
/// One donating company is generated per this many persons.
const PERSONS_PER_FIRM: u64 = 100;
const FIRM_PLACES: [&str; 6] = ["吉林省", "长春市", "吉林市", "四平市", "延边州", "白山市"];
const FIRM_NAMES: [&str; 8] = ["松花江", "长白山", "北国", "金穗", "白桦", "净月", "向海", "查干湖"];
const FIRM_KINDS: [&str; 5] = ["食品有限公司", "建筑工程有限公司", "药业股份有限公司", "商会", "物流有限公司"];
const GOODS: [(&str, &str, u64); 6] = [
    ("棉被", "床", 120),
    ("矿泉水", "箱", 24),
    ("帐篷", "顶", 900),
    ("大米", "袋", 110),
    ("方便面", "箱", 48),
    ("雨靴", "双", 35),
];
const USES: [&str; 4] = ["2017年7月洪涝灾害救灾", "吉林市永吉县灾后重建", "冬春救助", "不限定用途"];

/// The generator for `relief-donation`.
pub struct ReliefDonation {
    context: SystemContext,
    tables: Tables,
    rows: u64,
}

impl ReliefDonation {
    /// Creates the generator for disaster relief donations, and its SQLite database in the system's folder.
    ///
    /// # Errors
    /// The database cannot be created.
    pub async fn open(context: SystemContext) -> Result<Self, Error> {
        let tables = Tables::create(&context.folder, "relief_donation", Dialect::MysqlLatin1, &TABLES).await?;
        Ok(Self { context, tables, rows: 0 })
    }

    fn donation(
        &mut self,
        donor: &str,
        who: Option<&TrueIdentity>,
        random: &mut Random,
        truth: &mut GroundTruth,
    ) -> Result<(), Error> {
        self.rows += 1;
        let key = self.rows.to_string();
        let kind = faults::plant(None, &[DefectKind::UnknownCode, DefectKind::NegativeAmount], random);
        let in_goods = who.is_none() && random.chance(3_500);
        let (goods, worth) = if in_goods { goods(random) } else { (String::new(), money(who.is_some(), random)) };
        let amount = if kind == Some(DefectKind::NegativeAmount) { format!("-{worth}") } else { worth };
        let kind_code = if in_goods { "2" } else { "1" };
        let day = days_before(self.context.today, random.between(1, 200));
        self.tables.push(
            0,
            vec![
                cell(&key),
                cell(&gbk_in_latin1(donor)),
                cell(if kind == Some(DefectKind::UnknownCode) { "7" } else { kind_code }),
                cell(&amount),
                cell(&gbk_in_latin1(&goods)),
                cell(&gbk_in_latin1(random.pick(&USES))),
                cell(&format!("JZ{}{:06}", &compact(day)[..6], self.rows % 1_000_000)),
                cell(&iso_date(day)),
                cell(&unix(day, random.between(8 * 3_600, 20 * 3_600)).to_string()),
            ],
        )?;
        let row_ref = RowRef { system: SLUG, object: OBJECT, file: DATABASE, key: &key, ..RowRef::default() };
        truth.record_row(&row_ref, who.map(|who| (who, "no_number")), kind)
    }
}

#[async_trait]
impl SimulatedSystem for ReliefDonation {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let mut random = Random::new(self.context.seed, SLUG, family.no);
        let Some(head) = family.members.first() else { return Ok(()) };
        let able = age(head.who.birth, self.context.today) >= 18 && head.died.is_none() && family.dibao.is_none();
        if able && random.chance(DONOR_RATE) {
            self.donation(&names::in_gbk(&head.who.name), Some(&head.who), &mut random, truth)?;
        }
        self.tables.flush_if_full().await
    }

    async fn finish(mut self: Box<Self>, _places: &Geography, truth: &mut GroundTruth) -> Result<(), Error> {
        for firm in 0..(self.context.persons / PERSONS_PER_FIRM).clamp(20, 20_000) {
            let mut random = Random::new(self.context.seed, "donating-firm", firm);
            let name = [random.pick(&FIRM_PLACES), random.pick(&FIRM_NAMES), random.pick(&FIRM_KINDS)].concat();
            self.donation(&name, None, &mut random, truth)?;
            self.tables.flush_if_full().await?;
        }
        self.tables.finish().await
    }
}

/// Generates one to three kinds of donated goods. Returns their description, with one `<name>*<count> <unit>` per line, and
/// their total value in whole yuan.
fn goods(random: &mut Random) -> (String, String) {
    let first = random.index(GOODS.len());
    let mut lines = Vec::new();
    let mut worth = 0;
    for step in 0..=random.index(3) {
        let (name, unit, price) = GOODS[(first + step) % GOODS.len()];
        let count = 10 * (1 + random.below(80));
        worth += count * price;
        lines.push(format!("{name}*{count} {unit}"));
    }
    (lines.join("\n"), worth.to_string())
}

/// Generates a donation in yuan as a float column returns it, sometimes with a tiny rounding error. A `citizen` gives up to
/// 2,000 yuan, and a company at least 10,000.
fn money(citizen: bool, random: &mut Random) -> String {
    let yuan = if citizen { 50 * (1 + random.below(40)) } else { 10_000 * (1 + random.below(200)) };
    match random.below(10) {
        0 => format!("{}.9999999", yuan - 1),
        1 => format!("{yuan}.1000001"),
        _ => yuan.to_string(),
    }
}
