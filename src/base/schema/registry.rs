//! All datasets of the schema folder.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use serde_json::Value;

use super::{codes::CodeSource, dataset::DatasetSchema, diff::diff, inline::Folder, meta::MetaSchema};
use crate::{
    envelope::Dataset,
    error::{Code, Fault},
};

/// A schema file is not at `<dataset>/v<major>.json` or `common/<name>.json`.
pub const MISPLACED: Code = Code::new(4005);
/// A version of a dataset does not go on from the one before it.
pub const NO_SUCCESSOR: Code = Code::new(4009);
/// An event names a schema that the hub does not have.
pub const UNKNOWN_SCHEMA: Code = Code::new(4100);

/// What to do about a change that is not compatible.
pub const ONLY_WIDER: &str = "a new version may add optional fields, values, and choices of a pattern (`old|more`); all else needs a dataset of another name";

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
    /// Every fault of every file at once; no schema is served from a folder with a fault.
    pub fn load(dir: &Path, codes: Arc<dyn CodeSource>) -> Result<Self, Vec<Fault>> {
        let mut faults = Vec::new();
        let folder = Folder::read(dir, &mut faults);
        let meta = MetaSchema::compile().map_err(|fault| vec![fault])?;
        let mut schemas = BTreeMap::new();
        for (file, raw) in &folder.files {
            let wrong = meta.check(file, raw);
            if !wrong.is_empty() {
                faults.extend(wrong);
            } else if let Some(schema) = load_one(&folder, file, raw, &codes, &mut faults) {
                schemas.insert(schema.id(), schema);
            }
        }
        let registry = Self { schemas };
        // A file with a fault would look like a missing version.
        if faults.is_empty() {
            faults.extend(registry.iter().filter(|schema| schema.major > 1).flat_map(|schema| registry.breaks(schema)));
        }
        if faults.is_empty() { Ok(registry) } else { Err(faults) }
    }

    /// Versions travel side by side, under the same agreements and into the same table: each only widens the one before.
    fn breaks(&self, schema: &DatasetSchema) -> Vec<Fault> {
        let (file, before) = (format!("{}.json", schema.id()), schema.major - 1);
        let Some(old) = self.version(&schema.dataset, before) else {
            let fault = Fault::new(NO_SUCCESSOR, format!("version {before} is missing")).in_file(file);
            return vec![fault.hint("count versions from 1 and keep them all: stored records name theirs")];
        };
        let broken = diff(&old.inlined, &schema.inlined).into_iter().filter(|change| !change.compatible);
        let faults = broken.map(|change| {
            let kind = serde_json::to_value(change.kind).unwrap_or_default();
            let message = format!("not compatible with version {before}: `{}`", kind.as_str().unwrap_or_default());
            Fault::new(NO_SUCCESSOR, message).in_file(file.as_str()).at_pointer(change.pointer).hint(ONLY_WIDER)
        });
        faults.collect()
    }

    /// One version of a dataset.
    pub fn version(&self, dataset: &Dataset, major: u32) -> Option<&DatasetSchema> {
        self.get(&format!("{dataset}/v{major}"))
    }

    /// The schema an event names in `dataschema`, e.g. `person/v1`.
    pub fn get(&self, dataschema: &str) -> Option<&DatasetSchema> {
        self.schemas.get(dataschema)
    }

    /// As [`Self::get`], with the fault to reject an event by.
    ///
    /// # Errors
    /// The schema is not known; the name is not repeated, for it came with the event.
    pub fn require(&self, dataschema: &str) -> Result<&DatasetSchema, Fault> {
        self.get(dataschema).ok_or_else(|| {
            let known: Vec<&str> = self.schemas.keys().map(String::as_str).collect();
            Fault::new(UNKNOWN_SCHEMA, "the event's `dataschema` names a schema that the hub does not have")
                .expected(format!("one of {}", known.join(", ")))
                .hint("add the schema, or correct the dataset in the adapter's program")
        })
    }

    /// The highest version of a dataset. It has every field of the others, with the same kind and sensitivity, so it describes
    /// a record of any. It is not the one to judge a record by: that is the version which the record travels as.
    pub fn latest(&self, dataset: &Dataset) -> Option<&DatasetSchema> {
        self.schemas.values().filter(|schema| schema.dataset == *dataset).max_by_key(|schema| schema.major)
    }

    /// The highest version of every dataset.
    pub fn newest(&self) -> impl Iterator<Item = &DatasetSchema> {
        self.iter().filter(|schema| self.latest(&schema.dataset).is_some_and(|latest| latest.major == schema.major))
    }

    /// Every schema, ordered by its name.
    pub fn iter(&self) -> impl Iterator<Item = &DatasetSchema> {
        self.schemas.values()
    }
}

fn load_one(
    folder: &Folder,
    file: &str,
    raw: &Value,
    codes: &Arc<dyn CodeSource>,
    faults: &mut Vec<Fault>,
) -> Option<DatasetSchema> {
    let mut wrong = Vec::new();
    let inlined = folder.inline(file, &mut wrong);
    let place = file.split_once('/');
    // A shared file is compiled with the datasets that use it; alone only its references are of interest.
    if place.is_some_and(|(dataset, _)| dataset == COMMON) {
        faults.extend(wrong);
        return None;
    }
    let named =
        place.and_then(|(dataset, version)| Some((dataset, version.strip_prefix('v')?.strip_suffix(".json")?.parse().ok()?)));
    let Some((dataset, major)) = named else {
        faults.push(
            Fault::new(MISPLACED, "the file is not a version of a dataset").in_file(file).expected("`<dataset>/v<major>.json`"),
        );
        return None;
    };
    let compiled = DatasetSchema::compile(Dataset::from(dataset), major, raw.clone(), inlined, codes);
    let compiled = compiled.map_err(|faults| wrong.extend(faults.into_iter().map(|fault| fault.in_file(file))));
    faults.extend(wrong);
    compiled.ok()
}
