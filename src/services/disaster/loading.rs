//! Loads disaster reports and events.

use super::{
    Report, population,
    repository::{self, EventSummary},
};
use db::{Error, Store};

/// Loads the reports of the disaster `event_no`, and of the disasters merged into it, from divisions whose code starts with
/// `prefix`. Adds each township's population if it is known.
///
/// # Errors
/// The database failed.
pub async fn load(store: &Store, event_no: &str, prefix: &str) -> Result<Vec<Report>, Error> {
    let mut reports = repository::reports(store, event_no, prefix).await?;
    let places = reports.iter().map(|report| &report.division).collect();
    let people = population::township_populations(store, &places).await?;
    for report in &mut reports {
        report.population = people.get(&report.division).copied().unwrap_or(0);
    }
    Ok(reports)
}

/// Returns the event number of the disaster that `event_no` was merged into, or `event_no` itself if it is not merged.
///
/// # Errors
/// The database failed.
pub async fn merge_target(store: &Store, event_no: &str) -> Result<String, Error> {
    Ok(repository::merge_target(store, event_no).await?.unwrap_or_else(|| event_no.to_owned()))
}

/// Lists all disaster events, most recently updated first.
///
/// # Errors
/// The database failed.
pub async fn events(store: &Store) -> Result<Vec<EventSummary>, Error> {
    events_below(store, &[""]).await
}

/// Lists the disasters reported by divisions whose code starts with one of `prefixes`, most recently updated first.
///
/// # Errors
/// The database failed.
pub async fn events_below(store: &Store, prefixes: &[&str]) -> Result<Vec<EventSummary>, Error> {
    repository::events(store, prefixes).await
}
