//! Township populations, taken from the registry of communities and villages.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use super::{
    pad_division_code,
    repository::{self, UnitPopulation},
};
use db::{Error, Store, Tx};
use model::{china::division, event::Event, schema::integer};

/// Assumed persons per household when the registry only counts households. Deliberately on the high side.
const HOUSEHOLD: i64 = 3;

/// Stores the population of each community or village among the routed events.
pub(super) async fn store_populations(tx: &mut Tx, events: &[&Event]) -> Result<(), Error> {
    let units = events.iter().copied().filter(|event| event.dataset_name() == "grassroots-unit" && !event.is_deletion());
    let rows: BTreeMap<&str, _> = units.filter_map(population_of).map(|one| (one.unit, one)).collect();
    if rows.is_empty() {
        return Ok(());
    }
    let units: Vec<_> = rows.into_values().collect();
    repository::save_populations(tx, &units).await
}

fn population_of(event: &Event) -> Option<UnitPopulation<'_>> {
    let record = &event.data.record;
    let unit = record["unit_code"].as_str()?;
    let people = integer(&record["population"]).or_else(|| Some(integer(&record["households"])? * HOUSEHOLD))?;
    Some(UnitPopulation { unit, township: pad_division_code(unit.get(..9)?), people })
}

/// Returns the population of each given township. A township is omitted unless all its communities and villages are known.
pub(super) async fn township_populations(store: &Store, places: &BTreeSet<&String>) -> Result<BTreeMap<String, i64>, Error> {
    let known = repository::township_populations(store, places).await?;
    let complete = known.into_iter().filter(|one| UNITS.get(&one.township).is_some_and(|all| one.units >= *all));
    Ok(complete.map(|one| (one.township, one.people)).collect())
}

/// Number of communities and villages in each township.
static UNITS: LazyLock<BTreeMap<String, i64>> = LazyLock::new(|| {
    let mut units = BTreeMap::new();
    for division in division::all().into_iter().filter(|division| division.level == 5) {
        *units.entry(format!("{:012}", division.code / 1000 * 1000)).or_insert(0) += 1;
    }
    units
});
