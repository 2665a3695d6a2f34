//! Parses and validates the schema versions that an object writes, as in `datasets = ["person/v2"]`. The default is
//! version 1.

use std::collections::BTreeMap;

use errors::Fault;
use model::{
    event::Dataset,
    schema::{
        SchemaRegistry,
        registry::{COMPATIBILITY_HINT, NO_SUCCESSOR, UNKNOWN_SCHEMA},
    },
    toml_reader::Section,
};

use super::{AdapterSpec, ObjectSpec, SPEC_VALUE};

/// Parses a source object's `datasets` key, such as `["person/v2"]`, into the dataset names and a map of the schema versions
/// above 1. Returns `None` if the key is missing or not a list of strings.
pub(super) fn read(table: &Section<'_>) -> Option<(Vec<Dataset>, BTreeMap<Dataset, u32>)> {
    let (mut datasets, mut versions) = (Vec::new(), BTreeMap::new());
    for declared in table.required_texts("datasets")? {
        let (name, version) = declared.split_once('/').unwrap_or((declared.as_str(), "v1"));
        let dataset = Dataset::from(name);
        match version.strip_prefix('v').and_then(|major| major.parse::<u32>().ok()) {
            Some(major @ 1..) if *versions.entry(dataset.clone()).or_insert(major) == major => {}
            _ => {
                let expected = "one version of each dataset, such as `person` or `person/v2`";
                table.report_error(SPEC_VALUE, "datasets", format!("`{declared}` has an invalid version"), expected);
            }
        }
        datasets.push(dataset);
    }
    versions.retain(|_, major| *major > 1);
    Some((datasets, versions))
}

impl ObjectSpec {
    /// Returns the major schema version in which this source object writes `dataset`. The default is 1.
    pub fn version(&self, dataset: &Dataset) -> u32 {
        self.versions.get(dataset).copied().unwrap_or(1)
    }
}

/// Adds a hint to an unknown-schema error: how to list versions if `dataset` exists, otherwise the most similar known dataset,
/// or all known datasets if none is close.
fn with_nearest(fault: Fault, dataset: &Dataset, registry: &SchemaRegistry) -> Fault {
    if registry.latest(dataset).is_some() {
        return fault.hint("`civilhub schema list` shows the known versions");
    }
    let known: Vec<&str> = registry.newest().map(|schema| schema.dataset.as_str()).collect();
    fault.suggest_closest(dataset.as_str(), &known, &format!("write its schema, or use one of: {}", known.join(", ")))
}

impl AdapterSpec {
    /// Returns an error for each dataset that one of the adapter's source objects writes in version 1 and that has no schema.
    /// The router would reject all records of that dataset.
    pub fn missing_schemas(&self, registry: &SchemaRegistry) -> Vec<Fault> {
        let file = self.dir.join("adapter.toml").display().to_string();
        let mut faults = Vec::new();
        for object in &self.objects {
            let is_missing = |dataset: &&Dataset| object.version(dataset) == 1 && registry.version(dataset, 1).is_none();
            for dataset in object.datasets.iter().filter(is_missing) {
                let fault = Fault::new(UNKNOWN_SCHEMA, format!("`{}` writes `{dataset}`, which has no schema", object.name));
                faults.push(with_nearest(fault.in_file(file.as_str()), dataset, registry));
            }
        }
        faults
    }

    /// Returns an error for each schema version above 1 that the adapter declares and that does not exist or has breaking
    /// changes from version 1.
    pub fn version_faults(&self, registry: &SchemaRegistry) -> Vec<Fault> {
        let mut faults = Vec::new();
        for object in &self.objects {
            for (dataset, major) in &object.versions {
                let writes = format!("`{}` writes `{dataset}/v{major}`", object.name);
                let Some(schema) = registry.version(dataset, *major) else {
                    let fault = Fault::new(UNKNOWN_SCHEMA, format!("{writes}, which has no schema"));
                    faults.push(with_nearest(fault, dataset, registry));
                    continue;
                };
                for reason in registry.breaking_changes(schema) {
                    faults.push(Fault::new(NO_SUCCESSOR, format!("{writes}, but {reason}")).hint(COMPATIBILITY_HINT));
                }
            }
        }
        let file = self.dir.join("adapter.toml").display().to_string();
        faults.into_iter().map(|fault| fault.in_file(file.as_str())).collect()
    }
}
