//! The business services that the hub runs in addition to routing records: disputes, disaster reports, public notices, asset
//! verification, service requests, medical aid settlement and supervision.

pub mod amount_units;
pub mod community;
pub mod correction;
pub mod disaster;
pub mod disclosure;
mod residence;
pub mod settlement;
pub mod supervise;
pub mod verification;

use std::sync::Arc;

use async_trait::async_trait;
use serde_json::Value;

use base::{config::keys::Keys, domain::text::compact_upper, envelope::Event};
use store::{Error, RecordProjection, Tx};

/// Returns the projections that the router updates from routed records, in the order in which it writes them.
pub fn registers() -> Arc<[Box<dyn RecordProjection>]> {
    Arc::new([Box::new(Disasters), Box::new(Notices), Box::new(Services)])
}

/// Reads a field of JSON Schema type `integer`. That includes `3.0`, which mapping scripts produce when they divide or round.
fn integer(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_number()?.to_string().strip_suffix(".0")?.parse().ok())
}

/// Transposes the versions of several objects into rounds: all first versions, then all second versions, and so on. One SQL
/// statement can change each row only once.
fn rounds<T>(objects: impl IntoIterator<Item = Vec<T>>) -> Vec<Vec<T>> {
    let mut rounds = Vec::<Vec<T>>::new();
    for versions in objects {
        rounds.resize_with(rounds.len().max(versions.len()), Vec::new);
        rounds.iter_mut().zip(versions).for_each(|(round, version)| round.push(version));
    }
    rounds
}

/// Parses yes or no as forms and exports write it, ignoring case and character width. An empty string means no.
fn yes_or_no(text: &str) -> Option<bool> {
    match compact_upper(text, 8).as_str() {
        "1" | "1.0" | "TRUE" | "T" | "YES" | "Y" | "是" => Some(true),
        "" | "0" | "0.0" | "FALSE" | "F" | "NO" | "N" | "否" => Some(false),
        _ => None,
    }
}

struct Disasters;
struct Notices;
struct Services;

#[async_trait]
impl RecordProjection for Disasters {
    fn follows(&self, dataset: &str) -> bool {
        matches!(dataset, "disaster-report" | "grassroots-unit")
    }

    async fn note(&self, tx: &mut Tx, keys: &Keys, events: &[&Event]) -> Result<(), Error> {
        disaster::store_reports(tx, keys, events.iter().copied()).await
    }
}

#[async_trait]
impl RecordProjection for Notices {
    fn follows(&self, dataset: &str) -> bool {
        matches!(dataset, "disclosure-notice" | "assistance-case")
    }

    async fn note(&self, tx: &mut Tx, keys: &Keys, events: &[&Event]) -> Result<(), Error> {
        disclosure::store_notices(tx, keys, events.iter().copied()).await
    }
}

#[async_trait]
impl RecordProjection for Services {
    fn follows(&self, dataset: &str) -> bool {
        community::follows(dataset)
    }

    async fn note(&self, tx: &mut Tx, keys: &Keys, events: &[&Event]) -> Result<(), Error> {
        community::store_events(tx, keys, events.iter().copied()).await
    }
}
