//! The [objects](store::ledger::objects) of records, in the versions of datasets that this hub has.

use std::collections::BTreeSet;

use super::Hub;
use base::envelope::{Dataset, objects_of};
use store::{
    Error,
    ledger::objects::{self, Said},
};

impl Hub {
    /// Every name that an object may have.
    pub fn objects(&self, system: &str, dataset: &str, subject: &str) -> Vec<String> {
        let source = format!("/systems/{system}");
        let majors = self.later(dataset).into_iter().chain([1]);
        majors.flat_map(|major| objects_of(&source, &format!("{dataset}/v{major}"), subject)).collect()
    }

    /// For each event the schema that names its object. The store is asked only where a dataset has later versions.
    pub async fn naming(&self, events: &[Said<'_>]) -> Result<Vec<String>, Error> {
        let later: BTreeSet<u32> = events.iter().flat_map(|[_, _, dataset, _]| self.later(dataset)).collect();
        objects::schemas(&self.store, events, &Vec::from_iter(later)).await
    }

    fn later(&self, dataset: &str) -> Vec<u32> {
        let versions = self.registry.versions(&Dataset::from(dataset));
        versions.into_iter().map(|schema| schema.major).filter(|major| *major != 1).collect()
    }
}
