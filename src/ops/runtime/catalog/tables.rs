//! The lake's table schemas: one table per dataset, shared by all its versions.

use std::collections::BTreeSet;

use adapter::spec::AdapterSpec;
use errors::Fault;
use lake::{LakeSchema, columns::Columns};
use model::{
    agreements::partner::{Partner, Transport},
    schema::{DatasetSchema, SchemaRegistry},
};

pub fn lake_schema(schema: &DatasetSchema) -> LakeSchema {
    LakeSchema::new(schema.dataset.as_str(), schema.inlined.clone())
}

/// Returns the lake schemas of all dataset versions, with each dataset's highest version last. Every version contributes
/// columns, and the last one is used to fill them.
pub(crate) fn schemas(registry: &SchemaRegistry) -> Vec<LakeSchema> {
    registry.newest().flat_map(|schema| registry.versions(&schema.dataset)).map(lake_schema).collect()
}

/// Returns the schema errors that would keep the data lake from opening, or none if no partner uses the lake transport. Every
/// dataset is checked, because the lake has a table for each regardless of agreements.
pub fn lake_faults(partners: &[Partner], registry: &SchemaRegistry) -> Vec<Fault> {
    if partners.iter().any(|partner| matches!(partner.transport, Transport::Lake)) { faults(registry) } else { Vec::new() }
}

fn faults(registry: &SchemaRegistry) -> Vec<Fault> {
    let mut faults = Vec::new();
    for newest in registry.newest() {
        let mut earlier: Vec<Columns> = Vec::new();
        for schema in registry.versions(&newest.dataset) {
            let found = Columns::of(&lake_schema(schema)).map(|columns| {
                let clashes = earlier.iter().map(|old| old.clashing_with(&columns)).find(|clashes| !clashes.is_empty());
                earlier.push(columns);
                clashes.unwrap_or_default()
            });
            faults.extend(
                found.unwrap_or_else(|found| found).into_iter().map(|fault| fault.in_file(format!("{}.json", schema.id()))),
            );
        }
    }
    faults
}

/// Checks that each dataset schema version that an adapter writes is compatible with the earlier versions. Returns the schema
/// incompatibilities or, if there are none, the incompatible changes to data lake columns.
pub fn version_faults(spec: &AdapterSpec, registry: &SchemaRegistry) -> Vec<Fault> {
    let mut faults = spec.version_faults(registry);
    if !faults.is_empty() {
        return faults;
    }
    let written: BTreeSet<_> = spec.objects.iter().flat_map(|object| &object.versions).collect();
    for (dataset, major) in written {
        let versions = registry.versions(dataset);
        for (old, new) in versions.iter().zip(versions.iter().skip(1)).filter(|(_, new)| (2..=*major).contains(&new.major)) {
            let Ok(old_columns) = Columns::of(&lake_schema(old)) else { continue };
            let found = Columns::of(&lake_schema(new)).map_or_else(|found| found, |columns| old_columns.changed_by(&columns));
            faults.extend(found.into_iter().map(|fault| fault.in_file(format!("{}.json", new.id()))));
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use std::{fs, sync::Arc};

    use serde_json::json;

    use super::*;

    #[test]
    fn the_lake_gets_every_version_and_the_highest_last() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("a")).unwrap();
        for name in ["v1", "v2", "v10"] {
            let schema = json!({ "title": name, "type": "object", "additionalProperties": false,
                "properties": { name: { "type": "string", "x-sensitivity": 1 } } });
            fs::write(dir.path().join(format!("a/{name}.json")), schema.to_string()).unwrap();
        }
        let registry = SchemaRegistry::load(dir.path(), Arc::new(|_: &str, _: &str| Some(true))).unwrap();
        let titles: Vec<_> = schemas(&registry).iter().map(|lake| lake.schema["title"].clone()).collect();
        assert_eq!(titles, ["v1", "v2", "v10"]);
    }

    /// An incompatible version keeps the lake from opening at the next start, even if no adapter uses it.
    #[test]
    fn an_unused_schema_version_must_still_fit_the_lake() {
        for (name, kind, code) in
            [("b", "string", None), ("b c", "string", Some(lake::SCHEMA)), ("a", "integer", Some(lake::INCOMPATIBLE))]
        {
            let dir = tempfile::tempdir().unwrap();
            fs::create_dir(dir.path().join("a")).unwrap();
            for (version, name, kind) in [("v1", "a", "string"), ("v2", name, kind)] {
                let schema = json!({ "title": version, "type": "object", "additionalProperties": false,
                    "properties": { name: { "type": kind, "x-sensitivity": 1 } } });
                fs::write(dir.path().join(format!("a/{version}.json")), schema.to_string()).unwrap();
            }
            let registry = SchemaRegistry::load(dir.path(), Arc::new(|_: &str, _: &str| Some(true))).unwrap();
            let found: Vec<_> = faults(&registry).into_iter().map(|fault| (fault.code, fault.place.file)).collect();
            assert_eq!(found, Vec::from_iter(code.map(|code| (code, Some("a/v2.json".to_owned())))), "{name}");
            assert!(lake_faults(&[], &registry).is_empty());
        }
    }
}
