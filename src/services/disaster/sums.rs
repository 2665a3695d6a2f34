//! Adds up and formats disaster figures, and derives the emergency response level from the totals.

use std::collections::BTreeMap;

use rust_decimal::Decimal;
use serde_json::{Value, json};

use super::{level, selection::EffectiveFigures};

pub(super) type Sums = BTreeMap<String, Decimal>;

/// Adds up the disaster figures of the `counted` areas. Returns the totals by indicator code, and for each indicator the number
/// of areas that omit it while others report it. Affected townships (`A01`) are counted instead of summed.
pub(super) fn sum<'a>(
    counted: impl IntoIterator<Item = (&'a String, &'a EffectiveFigures<'a>)>,
) -> (Sums, BTreeMap<String, usize>) {
    let (mut sums, mut stated, mut townships) = (Sums::new(), BTreeMap::<String, usize>::new(), 0_usize);
    let mut affected = Decimal::ZERO;
    for (area, EffectiveFigures { figures, .. }) in counted {
        townships += 1;
        for (code, value) in figures.iter().filter(|(code, _)| *code != "A01") {
            *sums.entry(code.clone()).or_default() += *value;
            *stated.entry(code.clone()).or_default() += 1;
        }
        affected += match figures.get("A01") {
            Some(entered) if level(area) < 4 => *entered,
            _ if figures.values().any(|value| !value.is_zero()) => Decimal::ONE,
            _ => Decimal::ZERO,
        };
    }
    if townships > 0 {
        sums.insert("A01".to_owned(), affected);
    }
    stated.retain(|_, count| *count < townships);
    (sums, stated.into_iter().map(|(code, count)| (code, townships - count)).collect())
}

/// Formats the value of the disaster indicator `code` as in `disaster-report` records: counts as JSON numbers, areas and losses
/// as strings with fixed decimals.
pub(super) fn indicator_to_json(code: &str, value: Decimal) -> Value {
    let text = match (code.as_bytes().first(), code) {
        (Some(b'C'), "C01" | "C02" | "C03" | "C04") => format!("{value:.1}"),
        (Some(b'D'), _) | (_, "E01" | "E02") => format!("{value:.2}"),
        _ => return json!(i64::try_from(value.trunc()).unwrap_or(i64::MAX)),
    };
    Value::String(text)
}

/// Returns the national emergency response level (`I`, the most severe, to `IV`) that these disaster totals reach under the
/// 2016 plan, or `None` if they reach none.
pub(super) fn emergency(sums: &Sums) -> Option<&'static str> {
    let of = |codes: &[&str]| codes.iter().filter_map(|code| sums.get(*code)).sum::<Decimal>();
    let dead = of(&["A03"]);
    let in_need = of(&["A06"]).max(of(&["A09"]));
    let rooms = of(&["B02", "B06"]);
    let steps = [
        ("I", 200, 2_000_000, 300_000),
        ("II", 100, 1_000_000, 200_000),
        ("III", 50, 500_000, 100_000),
        ("IV", 20, 100_000, 10_000),
    ];
    let reached = |threshold: i64, value: Decimal| value >= Decimal::from(threshold);
    steps
        .into_iter()
        .find(|(_, deaths, people, destroyed_rooms)| {
            reached(*deaths, dead) || reached(*people, in_need) || reached(*destroyed_rooms, rooms)
        })
        .map(|(name, ..)| name)
}
