//! All datasets of the schema folder.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use jsonschema::PatternCache;
use serde_json::Value;

use super::{
    codes::CodeSource,
    dataset::DatasetSchema,
    diff::{ChangeKind, diff},
    field::Field,
    inline::SchemaFolder,
    meta::MetaSchema,
};
use crate::event::Dataset;
use errors::{Code, Fault};

/// A schema file is not at `<dataset>/v<major>.json` or `common/<name>.json`.
pub const MISPLACED: Code = Code::new(4005);
/// An adapter writes a version of a dataset that does not merely widen the first.
pub const NO_SUCCESSOR: Code = Code::new(4009);
/// An event names a schema that the hub does not have.
pub const UNKNOWN_SCHEMA: Code = Code::new(4100);

/// The hint shown for an incompatible schema change.
pub const COMPATIBILITY_HINT: &str = "a new version may add optional fields, values and pattern alternatives (`old|more`). Any other change needs a dataset \
     with a new name";

/// Folder of the shared definitions; not a dataset.
const COMMON: &str = "common";

/// The compiled schemas, by `<dataset>/v<major>`.
#[derive(Debug, Default)]
pub struct SchemaRegistry {
    schemas: BTreeMap<String, DatasetSchema>,
}

impl SchemaRegistry {
    /// Reads and compiles every schema under `dir`.
    ///
    /// # Errors
    /// All errors of all files. No schema is loaded if any file is invalid.
    pub fn load(dir: &Path, codes: Arc<dyn CodeSource>) -> Result<Self, Vec<Fault>> {
        let mut faults = Vec::new();
        let folder = SchemaFolder::read(dir, &mut faults);
        let meta = MetaSchema::compile().map_err(|fault| vec![fault])?;
        let mut schemas = BTreeMap::new();
        // Most patterns come from the shared definitions.
        let patterns = PatternCache::new();
        for (file, raw) in &folder.files {
            let errors = meta.check(file, raw);
            if !errors.is_empty() {
                faults.extend(errors);
            } else if let Some(schema) = load_one(&folder, file, raw, &codes, &patterns, &mut faults) {
                schemas.insert(schema.id(), schema);
            }
        }
        if faults.is_empty() { Ok(Self { schemas }) } else { Err(faults) }
    }

    /// Returns the problems in the schemas that do not prevent the hub from using them.
    pub fn warnings(&self) -> Vec<Fault> {
        let mut found = Vec::new();
        for (id, schema) in &self.schemas {
            found.extend(schema.warnings.iter().map(|fault| fault.clone().in_file(format!("{id}.json"))));
        }
        found
    }

    /// Returns the schemas of all versions of a dataset, the highest last.
    pub fn versions(&self, dataset: &Dataset) -> Vec<&DatasetSchema> {
        let mut versions: Vec<&DatasetSchema> = self.iter().filter(|schema| schema.dataset == *dataset).collect();
        versions.sort_by_key(|schema| schema.major);
        versions
    }

    /// Describes the breaking changes from version 1 of a dataset up to `schema`, one version at a time.
    ///
    /// If there are any, adapters must not write this version, because its records would replace those that receivers hold.
    /// Direct publishers on the bus may still use it.
    pub fn breaking_changes(&self, schema: &DatasetSchema) -> Vec<String> {
        let mut breaks = Vec::new();
        for step in self.versions(&schema.dataset).into_iter().filter(|step| (2..=schema.major).contains(&step.major)) {
            let previous = step.major - 1;
            let Some(old) = self.version(&step.dataset, previous) else {
                breaks.push(format!("version {previous} is missing"));
                continue;
            };
            for change in diff(&old.inlined, &step.inlined).into_iter().filter(|change| !change.compatible) {
                let kind = serde_json::to_value(change.kind).unwrap_or_default();
                let (kind, path) = (kind.as_str().unwrap_or_default(), change.pointer.trim_start_matches('/'));
                breaks.push(format!("version {} is not compatible with {previous} (`{kind}` at `/{path}`)", step.major));
            }
        }
        breaks
    }

    /// Returns the fields of `schema` whose definition is the same in all later versions of its dataset, apart from added
    /// properties and changed titles. A record of a later version is valid for `schema` once it is limited to these fields.
    pub fn unchanged<'a>(&self, schema: &'a DatasetSchema) -> Vec<&'a Field> {
        let later = self.versions(&schema.dataset).into_iter().filter(|later| later.major > schema.major);
        let changed: Vec<String> = later
            .flat_map(|later| diff(&schema.inlined, &later.inlined))
            .filter(|change| !matches!(change.kind, ChangeKind::PropertyAdded | ChangeKind::Renamed))
            .map(|change| format!("{}/", change.pointer))
            .collect();
        let is_unchanged = |field: &&Field| {
            let path = format!("{}/", field.pointer);
            !changed.iter().any(|prefix| path.starts_with(prefix.as_str()) || prefix.starts_with(path.as_str()))
        };
        schema.fields.iter().filter(is_unchanged).collect()
    }

    /// Returns the schema version of a dataset that a new adapter should write: the highest without breaking changes since
    /// version 1, or else the lowest.
    pub fn writable(&self, dataset: &Dataset) -> Option<&DatasetSchema> {
        let versions = self.versions(dataset);
        versions.iter().copied().rfind(|schema| self.breaking_changes(schema).is_empty()).or_else(|| versions.first().copied())
    }

    /// Returns the schema of one major version of a dataset, if it exists.
    pub fn version(&self, dataset: &Dataset, major: u32) -> Option<&DatasetSchema> {
        self.get(&format!("{dataset}/v{major}"))
    }

    /// The schema an event names in `dataschema`, e.g. `person/v1`.
    pub fn get(&self, dataschema: &str) -> Option<&DatasetSchema> {
        self.schemas.get(dataschema)
    }

    /// Returns the schema that an event names in `dataschema`, or the error with which to reject the event.
    ///
    /// # Errors
    /// The schema is unknown. The error does not quote the name, because it is untrusted input.
    pub fn require(&self, dataschema: &str) -> Result<&DatasetSchema, Fault> {
        self.get(dataschema).ok_or_else(|| {
            let known: Vec<&str> = self.schemas.keys().map(String::as_str).collect();
            Fault::new(UNKNOWN_SCHEMA, "the event's `dataschema` names a schema that the hub does not have")
                .expected(format!("one of {}", known.join(", ")))
                .hint("add the schema, or correct the dataset in the adapter's mapping script")
        })
    }

    /// Returns the highest version of a dataset, used for documentation and agreements. A record is validated against its own
    /// version.
    pub fn latest(&self, dataset: &Dataset) -> Option<&DatasetSchema> {
        self.schemas.values().filter(|schema| schema.dataset == *dataset).max_by_key(|schema| schema.major)
    }

    /// Returns the schema of the highest version of every dataset.
    pub fn newest(&self) -> impl Iterator<Item = &DatasetSchema> {
        self.iter().filter(|schema| self.latest(&schema.dataset).is_some_and(|latest| latest.major == schema.major))
    }

    /// Every schema, ordered by its name.
    pub fn iter(&self) -> impl Iterator<Item = &DatasetSchema> {
        self.schemas.values()
    }
}

fn load_one(
    folder: &SchemaFolder,
    file: &str,
    raw: &Value,
    codes: &Arc<dyn CodeSource>,
    patterns: &PatternCache,
    faults: &mut Vec<Fault>,
) -> Option<DatasetSchema> {
    let mut errors = Vec::new();
    let inlined = folder.inline(file, &mut errors);
    let segments = file.split_once('/');
    // A shared file is compiled with the datasets that use it. On its own, only its references are checked.
    if segments.is_some_and(|(dataset, _)| dataset == COMMON) {
        faults.extend(errors);
        return None;
    }
    let named =
        segments.and_then(|(dataset, version)| Some((dataset, version.strip_prefix('v')?.strip_suffix(".json")?.parse().ok()?)));
    let Some((dataset, major)) = named else {
        faults.push(
            Fault::new(MISPLACED, "the file is not a version of a dataset").in_file(file).expected("`<dataset>/v<major>.json`"),
        );
        return None;
    };
    let compiled = DatasetSchema::compile(Dataset::from(dataset), major, raw.clone(), inlined, codes, patterns);
    let compiled = compiled.map_err(|faults| errors.extend(faults.into_iter().map(|fault| fault.in_file(file))));
    faults.extend(errors);
    compiled.ok()
}
