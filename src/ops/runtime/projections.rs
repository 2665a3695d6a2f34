//! The projections through which the business services follow routed records.

use std::sync::Arc;

use async_trait::async_trait;

use db::{Error, RecordProjection, Tx};
use model::event::Event;
use settings::keys::Keys;

/// Returns the projections (tables derived from routed records) that the router updates, in write order: disaster reports,
/// public disclosure notices and community services.
pub fn registers() -> Arc<[Box<dyn RecordProjection>]> {
    Arc::new([Box::new(Disasters), Box::new(Notices), Box::new(Services)])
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
