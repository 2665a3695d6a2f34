//! The tables of the lake: one for each dataset, whatever its versions.

use base::{
    error::Fault,
    schema::{DatasetSchema, SchemaRegistry},
};
use lake::{LakeSchema, columns::Columns};

fn of(schema: &DatasetSchema) -> LakeSchema {
    LakeSchema::new(schema.dataset.as_str(), schema.inlined.clone())
}

/// The highest version has the columns of all.
pub(crate) fn schemas(registry: &SchemaRegistry) -> Vec<LakeSchema> {
    registry.newest().map(of).collect()
}

/// Why the lake would not open with a later version, or would fill a column otherwise than its readers know it.
pub(crate) fn faults(registry: &SchemaRegistry) -> Vec<Fault> {
    let mut faults = Vec::new();
    for schema in registry.iter().filter(|schema| schema.major > 1) {
        let before = registry.version(&schema.dataset, schema.major - 1).and_then(|old| Columns::of(&of(old)).ok());
        let Some(before) = before else { continue };
        let found = Columns::of(&of(schema)).map_or_else(|found| found, |columns| before.changed_by(&columns));
        faults.extend(found.into_iter().map(|fault| fault.in_file(format!("{}.json", schema.id()))));
    }
    faults
}
