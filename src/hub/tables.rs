//! The tables of the lake: one for each dataset, whatever its versions.

use std::collections::BTreeSet;

use adapter::spec::AdapterSpec;
use base::{
    error::Fault,
    schema::{DatasetSchema, SchemaRegistry},
};
use lake::{LakeSchema, columns::Columns};

pub(crate) fn of(schema: &DatasetSchema) -> LakeSchema {
    LakeSchema::new(schema.dataset.as_str(), schema.inlined.clone())
}

/// Every version gives the table its columns, and the last one of a dataset fills them: so the highest comes last.
pub(crate) fn schemas(registry: &SchemaRegistry) -> Vec<LakeSchema> {
    registry.newest().flat_map(|schema| registry.versions(&schema.dataset)).map(of).collect()
}

/// Why an adapter must not write the later versions that it names: what the schemas say, or else the columns of the lake.
pub(crate) fn version_faults(spec: &AdapterSpec, registry: &SchemaRegistry) -> Vec<Fault> {
    let mut faults = spec.version_faults(registry);
    if !faults.is_empty() {
        return faults;
    }
    let written: BTreeSet<_> = spec.objects.iter().flat_map(|object| &object.versions).collect();
    for (dataset, major) in written {
        let versions = registry.versions(dataset);
        for (old, new) in versions.iter().zip(versions.iter().skip(1)).filter(|(_, new)| (2..=*major).contains(&new.major)) {
            let Ok(before) = Columns::of(&of(old)) else { continue };
            let found = Columns::of(&of(new)).map_or_else(|found| found, |columns| before.changed_by(&columns));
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
}
