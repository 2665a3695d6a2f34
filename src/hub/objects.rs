//! Finds objects for who knows their system, dataset and subject, and not the version: the ledger does not say it.
//!
//! What adapters write is named by version 1. A later version that somebody else publishes has objects of its own.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::Hub;
use base::{
    envelope::{Dataset, object_of, objects_of},
    schema::DatasetSchema,
};
use store::Error;

impl Hub {
    /// Every name that an object may have.
    pub fn objects(&self, system: &str, dataset: &str, subject: &str) -> Vec<String> {
        let (source, mut schemas) = (format!("/systems/{system}"), self.later(dataset));
        schemas.push(format!("{dataset}/v1"));
        schemas.iter().flat_map(|schema| objects_of(&source, schema, subject)).collect()
    }

    /// For each event, given by id, system, dataset and subject, the schema that names its object. The store is asked only where
    /// a dataset has later versions.
    pub async fn naming(&self, events: &[[&str; 4]]) -> Result<Vec<String>, Error> {
        let (mut named, mut maybe) = (Vec::new(), Vec::new());
        for (place, [event, system, dataset, subject]) in events.iter().copied().enumerate() {
            named.push(format!("{dataset}/v1"));
            for schema in self.later(dataset) {
                maybe.push((place, object_of(event, &format!("/systems/{system}"), &schema, subject), schema));
            }
        }
        if maybe.is_empty() {
            return Ok(named);
        }
        let asked: Value = maybe.iter().map(|(_, object, _)| json!([object])).collect();
        let sql = "SELECT object_id, event_id FROM fence WHERE object_id IN (SELECT value ->> 0 FROM {rows}) \
                   UNION ALL SELECT object_id, event_id FROM object_past WHERE object_id IN (SELECT value ->> 0 FROM {rows})";
        let rows = self.store.read(sql, &[(&asked).into()]).await?;
        let known: BTreeSet<(String, String)> = rows.iter().map(|row| (row.text(0), row.text(1))).collect();
        for (place, object, schema) in maybe {
            if known.contains(&(object, events[place][0].to_owned())) {
                named[place] = schema;
            }
        }
        Ok(named)
    }

    fn later(&self, dataset: &str) -> Vec<String> {
        let versions = self.registry.versions(&Dataset::from(dataset));
        versions.into_iter().filter(|schema| schema.major != 1).map(DatasetSchema::id).collect()
    }
}
