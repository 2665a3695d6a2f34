//! Resolves the [object IDs](ledger::objects) of records across the dataset versions that this hub has.

use std::collections::BTreeSet;

use super::Hub;
use db::Error;
use ledger::objects::{self, EventIdentity};
use model::event::{Dataset, objects_of};

impl Hub {
    /// Returns every object ID (the ID that one source record keeps across its changes) that the record with key `subject` in a
    /// source system may have, across all schema versions of its dataset.
    pub fn objects(&self, system: &str, dataset: &str, subject: &str) -> Vec<String> {
        let source = format!("/systems/{system}");
        let majors = self.later_versions(dataset).into_iter().chain([1]);
        majors.flat_map(|major| objects_of(&source, &format!("{dataset}/v{major}"), subject)).collect()
    }

    /// Returns, for each event, the ID of the schema version from which its object ID (the ID that a source record keeps across
    /// its changes) is derived. The database is queried only if a dataset has versions after the first.
    pub async fn object_schemas(&self, events: &[EventIdentity<'_>]) -> Result<Vec<String>, Error> {
        let later: BTreeSet<u32> = events.iter().flat_map(|[_, _, dataset, _]| self.later_versions(dataset)).collect();
        objects::schemas(&self.store, events, &Vec::from_iter(later)).await
    }

    fn later_versions(&self, dataset: &str) -> Vec<u32> {
        let versions = self.registry.versions(&Dataset::from(dataset));
        versions.into_iter().map(|schema| schema.major).filter(|major| *major != 1).collect()
    }
}
