//! Township populations, taken from the registry of communities and villages.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use serde_json::{Value, json};

use super::pad_division_code;
use db::{Error, Store, Tx};
use model::{china::division, event::Event, schema::integer};

/// Assumed persons per household when the registry only counts households. Deliberately on the high side.
const HOUSEHOLD: i64 = 3;

/// Stores the population of each community or village among the routed events.
pub(super) async fn store_populations(tx: &mut Tx, events: &[&Event]) -> Result<(), Error> {
    let units = events.iter().copied().filter(|event| event.dataset_name() == "grassroots-unit" && !event.is_deletion());
    let rows: BTreeMap<&str, Value> = units.filter_map(row).collect();
    if rows.is_empty() {
        return Ok(());
    }
    let sql = "INSERT INTO unit_population (unit, township, population) SELECT value ->> 0, value ->> 1, CAST(value ->> 2 AS BIGINT) \
               FROM {rows} WHERE true ON CONFLICT (unit) DO UPDATE SET population = excluded.population";
    tx.execute(sql, &[Value::Array(rows.into_values().collect()).to_string().into()]).await?;
    Ok(())
}

fn row(event: &Event) -> Option<(&str, Value)> {
    let record = &event.data.record;
    let unit = record["unit_code"].as_str()?;
    let people = integer(&record["population"]).or_else(|| Some(integer(&record["households"])? * HOUSEHOLD))?;
    Some((unit, json!([unit, pad_division_code(unit.get(..9)?), people])))
}

/// Returns the population of each given township. A township is omitted unless all its communities and villages are known.
pub(super) async fn township_populations(store: &Store, places: &BTreeSet<&String>) -> Result<BTreeMap<String, i64>, Error> {
    let sql = "SELECT township, COUNT(*), CAST(SUM(population) AS BIGINT) FROM unit_population \
               WHERE unit <> township AND township IN (SELECT value ->> 0 FROM {rows}) GROUP BY township";
    let rows: Vec<Value> = places.iter().map(|area| json!([area])).collect();
    let read = store.read(sql, &[Value::Array(rows).to_string().into()]).await?;
    let known = read.iter().map(|row| (row.text(0), row.int(1), row.int(2)));
    let all = known.filter(|(township, units, _)| UNITS.get(township).is_some_and(|all| units >= all));
    Ok(all.map(|(township, _, people)| (township, people)).collect())
}

/// Number of communities and villages in each township.
static UNITS: LazyLock<BTreeMap<String, i64>> = LazyLock::new(|| {
    let mut units = BTreeMap::new();
    for division in division::all().into_iter().filter(|division| division.level == 5) {
        *units.entry(format!("{:012}", division.code / 1000 * 1000)).or_insert(0) += 1;
    }
    units
});
