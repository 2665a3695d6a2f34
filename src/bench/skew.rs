//! Benchmarks skewed data against ordinary data: one person with thousands of payments, one account under thousands of names,
//! and families that share members or a head. A skewed record must cost no more than any other.

use std::{sync::Arc, time::Duration};

use serde::Serialize;
use serde_json::{Value, json};
use time::{Date, Month};
use tokio_util::sync::CancellationToken;

use super::{
    meter::{Measure, Meter},
    pipeline::{Rows, dead_letter_error, delivered_count, payment, start_with},
};
use crate::repository::{self, Total};
use errors::Fault;
use mapping::Row;
use runtime::Hub;
use simulate::numbers;
use supervision::{engine::RuleEngine, rule};

/// The number of accounts used in rotation for ordinary payments.
const ACCOUNTS: u64 = 10_000;
/// The family size. `CHAIN` is the number of consecutive families that share members, giving 299 persons.
const SIZE: u64 = 3;
const CHAIN: u64 = 149;
/// The characters from which names are generated.
const SURNAMES: &str = "王李张刘陈杨赵黄周吴";
const GIVEN: &str = "国建明华文军平志伟芳英秀兰玉桂春红丽玲霞德永海金庆忠诚福贵林";

/// A benchmark scenario with ordinary or skewed data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum SkewScenario {
    Payments,
    OnePerson,
    OneAccount,
    Families,
    Clans,
    OneApplicant,
}

impl SkewScenario {
    pub const ALL: [Self; 6] =
        [Self::Payments, Self::OnePerson, Self::OneAccount, Self::Families, Self::Clans, Self::OneApplicant];

    pub fn title(self) -> &'static str {
        match self {
            Self::Payments => "payments to 10,000 accounts",
            Self::OnePerson => "payments to one person",
            Self::OneAccount => "payments to one account under thousands of names",
            Self::Families => "families of three",
            Self::Clans => "families of three in a chain of three hundred persons",
            Self::OneApplicant => "families of three, all with one head",
        }
    }

    /// Returns the baseline to compare this benchmark scenario with: `Payments` for the three payment scenarios, and `Families`
    /// for the three family scenarios. The baselines have evenly distributed data.
    pub fn ordinary(self) -> Self {
        match self {
            Self::Payments | Self::OnePerson | Self::OneAccount => Self::Payments,
            Self::Families | Self::Clans | Self::OneApplicant => Self::Families,
        }
    }

    /// Returns how many records one source row is mapped to: one for a payment, and two for a family (a household and an
    /// assistance case).
    fn records(self) -> u64 {
        if self.ordinary() == Self::Families { 2 } else { 1 }
    }

    /// Returns how many source rows to generate for this scenario: `records` for `Payments` and `OneAccount`, and a fifth of
    /// `records` for the others. The result is at least one.
    pub fn share(self, records: u64) -> u64 {
        let share = if matches!(self, Self::Payments | Self::OneAccount) { 1 } else { 5 };
        (records / share).max(1)
    }

    fn object(self) -> (&'static str, &'static str) {
        if self.ordinary() == Self::Families { ("urban-dibao", "DB_FAMILY") } else { ("fund-payment", "PAY") }
    }

    fn row(self, n: u64) -> Row {
        match self {
            Self::Payments => payment(n, n % ACCOUNTS, &name(n % ACCOUNTS)),
            Self::OnePerson => payment(n, 1, &name(1)),
            Self::OneAccount => payment(n, 1, &name(n)),
            Self::Families => family(n, n * SIZE, n * SIZE),
            // The last member of each family is the first member of the next.
            Self::Clans => {
                let first = n / CHAIN * CHAIN * SIZE + n % CHAIN * (SIZE - 1);
                family(n, first, first)
            }
            Self::OneApplicant => family(n, 0, n * SIZE),
        }
    }
}

/// Sends `rows` payments or families through the hub, and measures the time until all are delivered and the supervision (fraud
/// detection) rules have evaluated them.
///
/// # Errors
/// The hub rejected records, or the database failed.
pub async fn run(hub: &Arc<Hub>, scenario: SkewScenario, rows: u64) -> Result<Measure, Fault> {
    let rules = rule::load(&hub.config.paths.rules).map_err(|mut faults| faults.swap_remove(0))?;
    for rule in &rules {
        rule.prepare();
    }
    let cancel = CancellationToken::new();
    let engine = RuleEngine::new(hub.store.clone(), hub.keys.clone(), rules);
    let meter = Meter::start();
    let pipeline = start_with(hub, scenario.object(), Box::new(Rows { count: rows, row: move |n| scenario.row(n) }), None)?;
    let (_, owned) = tokio::sync::watch::channel((0..supervision::SHARDS).collect());
    let supervision = tokio::spawn(Arc::new(engine).run(owned, cancel.clone()));
    let outcome = loop {
        tokio::time::sleep(Duration::from_millis(10)).await;
        if let Some(fault) = dead_letter_error(hub).await {
            break Err(fault);
        }
        if delivered_count(hub).await >= rows * scenario.records() && due(hub).await? == 0 {
            break Ok(meter.stop(rows));
        }
    };
    cancel.cancel();
    let _ = supervision.await;
    pipeline.stop().await;
    outcome
}

/// Counts the supervision facts (the current values of records that the fraud rules read) that still await evaluation by those
/// rules.
async fn due(hub: &Hub) -> Result<i64, Fault> {
    repository::total(&hub.store, Total::DueFacts).await.map_err(|error| error.fault())
}

/// Returns one of 9,000 generated person names. The same `n` always gives the same name.
fn name(n: u64) -> String {
    let pick = |characters: &str, index: u64| {
        let characters: Vec<char> = characters.chars().collect();
        characters[usize::try_from(index).unwrap_or_default() % characters.len()]
    };
    [pick(SURNAMES, n), pick(GIVEN, n / 10), pick(GIVEN, n / 300)].iter().collect()
}

/// Generates family row `n` in the format of the urban allowance system. `head` is the serial number of the head of the family,
/// and the other members are numbered after `first`. Each serial number yields a unique resident ID number.
fn family(n: u64, head: u64, first: u64) -> Row {
    let reference = format!("F{n:07}");
    let member = |index: u64| {
        let person = if index == 0 { head } else { first + index };
        json!({
            "MEMBER_ID": format!("M{person:07}"), "FAMILY_ID": reference, "NAME": name(person), "ID_CARD": number(person),
            "RELATION": if index == 0 { "02" } else { "99" }, "MOD_TIME": "20170703090000"
        })
    };
    let members: Vec<Value> = (0..SIZE).map(member).collect();
    let data = json!({
        "FAMILY_ID": reference, "DOMICILE_CODE": "220171001001", "HEAD_NAME": members[0]["NAME"], "CARD_TYPE": "1",
        "CARD_NO": members[0]["ID_CARD"], "PEOPLE_NUM": SIZE, "COVERED_NUM": SIZE, "MONTH_INCOME": "900.00", "ASSIST_CLASS": "B",
        "STATE_FLAG": "70", "REG_TIME": "20170601093000", "MOD_TIME": "20170703090000", "IS_DEL": "0", "MEMBERS": members
    });
    Row {
        object: "DB_FAMILY".to_owned(),
        origin: format!("bench/{reference}"),
        file: "DB_FAMILY".to_owned(),
        number: n + 1,
        data: data.into(),
        meta: json!({}).into(),
    }
}

/// Derives a unique resident ID number from the serial number `person`, using one of 20,000 birth dates and a counter per date.
fn number(person: u64) -> String {
    let first = Date::from_calendar_date(1950, Month::January, 1).unwrap_or(Date::MIN);
    let day = i64::try_from(person * 7_919 % 20_000).unwrap_or_default();
    let order = u32::try_from(person / 20_000).unwrap_or_default() + 1;
    numbers::resident_id("220171", first + time::Duration::days(day), order)
}
