//! Detects drift in live sources by comparing the columns they last sent with the columns their adapters know.

use std::{collections::BTreeMap, sync::Arc};

use super::{Drift, HIDDEN};
use crate::{
    AnalyzedObject, analyze_scripts,
    coverage::{ignore_key, parent_maps_it},
    fields,
    flow::FieldPath,
    scaffold::data_keys,
};
use adapter::spec::{AdapterSpec, ObjectSpec, SourceKind};
use db::Store;
use errors::Fault;
use sources::{
    file::sheets::SHEETS,
    repository::history::{SourceColumns, source_columns},
};

/// The columns that an adapter knows for one source object (table or file pattern).
#[derive(Debug, Clone)]
pub struct KnownColumns {
    /// Each column, and whether the source itself is known to have it. If not, it only appears in a script, which several
    /// objects may share.
    columns: BTreeMap<String, bool>,
    /// Whether every row has every column.
    is_tabular: bool,
}

/// Returns, by source object name, the top-level columns that an adapter knows from `adapter.toml`, its samples and its mapping
/// scripts.
pub fn known(spec: &AdapterSpec) -> BTreeMap<String, KnownColumns> {
    let table = |object: &ObjectSpec| {
        let format = object.options.get("format").and_then(toml::Value::as_str).unwrap_or("csv");
        spec.kind == SourceKind::Sql || spec.kind == SourceKind::File && matches!(format, "csv" | "dbf" | "fixed" | "xlsx")
    };
    let all = analyze_scripts(spec);
    let of = |analyzed: &AnalyzedObject<'_>| {
        let known = fields::of_object(analyzed, &fields::samples(spec, analyzed.object));
        let mut columns: BTreeMap<String, bool> = BTreeMap::new();
        for (path, origin) in known {
            if let (false, Some(name)) = (path.meta, path.parts.into_iter().next()) {
                *columns.entry(name).or_default() |= origin != fields::FieldOrigin::Program;
            }
        }
        // An installed hub has no samples, and only samples show which columns of this table another object maps.
        for name in all.iter().flat_map(|other| other.flow.reads.keys()).filter_map(|path| path.parts.get(2)) {
            if parent_maps_it(&all, analyzed, &FieldPath::row(vec![name.clone()])) {
                columns.entry(name.clone()).or_default();
            }
        }
        (analyzed.object.name.clone(), KnownColumns { columns, is_tabular: table(analyzed.object) })
    };
    all.iter().map(of).collect()
}

/// Compares the columns that each source last sent with the columns `known` to its adapter. Returns the differences by source
/// system, each paired with the name of its source object (table or file pattern).
///
/// # Errors
/// Fails if the database is unavailable.
pub async fn source_drift(
    store: &Store,
    adapters: &[Arc<AdapterSpec>],
    known: &BTreeMap<String, BTreeMap<String, KnownColumns>>,
) -> Result<BTreeMap<String, Vec<(String, Drift)>>, Fault> {
    let mut drifts: BTreeMap<String, Vec<(String, Drift)>> = BTreeMap::new();
    for SourceColumns { system, object, columns: seen } in source_columns(store).await.map_err(|error| error.fault())? {
        if let Some((object, _)) = object.rsplit_once(SHEETS) {
            // Report each sheet once, however many workbooks contain it.
            let reported = drifts.entry(system).or_default();
            let unread = seen.iter().map(|sheet| (object.to_owned(), Drift::sheet(sheet)));
            let new: Vec<_> = unread.filter(|one| !reported.contains(one)).collect();
            reported.extend(new);
            continue;
        }
        let spec = adapters.iter().find(|spec| spec.slug.as_str() == system);
        let known = known.get(&system).and_then(|objects| objects.get(&object));
        if let (Some(spec), Some(known)) = (spec, known) {
            let found = known.drift(spec, &object, &seen).into_iter().map(|drift| (object.clone(), drift));
            drifts.entry(system).or_default().extend(found);
        }
    }
    Ok(drifts)
}

impl KnownColumns {
    /// Returns the columns in `seen` (last sent by the source) that the adapter neither knows nor ignores and, for tabular
    /// sources, the known columns that are now missing. Names that start with an underscore belong to the hub and are skipped.
    pub fn drift(&self, spec: &AdapterSpec, object: &str, seen: &[String]) -> Vec<Drift> {
        let ignored = |name: &str| ignore_key(&spec.ignore, object, &FieldPath::row(vec![name.to_owned()])).is_some();
        let is_named = |name: &&String| !name.is_empty() && !name.starts_with('_');
        let new = seen.iter().filter(is_named).filter(|name| !self.columns.contains_key(*name) && !ignored(name));
        let expected = self.columns.iter().filter(|(_, expected)| self.is_tabular && **expected).map(|(name, _)| name);
        let missing = expected.filter(is_named).filter(|name| !seen.contains(name));
        // Mask names that may be personal data. If a file has no header, a citizen's row is read as the header, and JSON keys
        // may be data too.
        let has_header = seen.iter().any(|name| self.columns.contains_key(name));
        let new = new.map(|name| if has_header && !data_keys::is_personal(name) { name.as_str() } else { HIDDEN });
        let new = new.map(|name| Drift::new(format!("column {name}"), None, Some("is there")));
        new.chain(missing.map(|name| Drift::new(format!("column {name}"), Some("is there"), None))).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path as FilePath;

    use super::*;

    #[test]
    fn new_and_vanished_columns_are_drift() {
        let spec = AdapterSpec::load(FilePath::new("../../../adapters/funeral")).unwrap();
        let objects = known(&spec);
        let (object, known) = objects.first_key_value().unwrap();
        let mut seen: Vec<String> = known.columns.keys().cloned().collect();
        assert_eq!(known.drift(&spec, object, &seen), []);
        let removed = std::mem::replace(&mut seen[0], "BRAND_NEW".to_owned());
        seen.push("_of_the_hub".to_owned());
        let found: Vec<String> = known.drift(&spec, object, &seen).into_iter().map(|drift| drift.what).collect();
        assert_eq!(found, ["column BRAND_NEW".to_owned(), format!("column {removed}")]);
        // A person's name among the columns, and then a citizen's row read as the header.
        seen.push("王建国".to_owned());
        for seen in [seen, vec!["尿毒症".to_owned()]] {
            let found = format!("{:?}", known.drift(&spec, object, &seen));
            assert!(found.contains("column ***") && !found.contains("王建国") && !found.contains("尿毒症"), "{found}");
        }
    }

    /// The binary and the image include no samples, and the doctor must not report mapped columns as new.
    #[test]
    fn a_column_that_a_parent_maps_is_known_without_samples() {
        for (system, object, column) in [("econ-verify", "hd_item", "declared"), ("urban-dibao", "DB_MEMBER", "RELATION")] {
            let mut spec = AdapterSpec::load(&FilePath::new("../../../adapters").join(system)).unwrap();
            spec.dir = spec.dir.join("elsewhere");
            let drifts = known(&spec)[object].drift(&spec, object, &[column.to_owned(), "BRAND_NEW".to_owned()]);
            assert_eq!(drifts.into_iter().map(|drift| drift.what).collect::<Vec<_>>(), ["column BRAND_NEW"]);
        }
    }
}
