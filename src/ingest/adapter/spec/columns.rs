//! Passes the columns that a mapping program reads to the source of its object, which checks that they exist.

use std::collections::BTreeSet;

use toml::{Table, Value};

use super::ObjectSpec;
use mapping::required::Column;

/// The option of a table, child table or file format that lists those columns.
const REQUIRED_COLUMNS: &str = "required_columns";
/// The hub adds this field to the deleted rows of a DBF.
const DBF_DELETED: &str = "_deleted";

impl ObjectSpec {
    /// Returns the options to pass to this object's source. For a table or a tabular file format, adds the columns that the
    /// mapping script reads, so that the source can check that they exist.
    pub fn source_options(&self) -> Table {
        let mut options = self.options.clone();
        if options.contains_key("table") {
            self.add_to_table_options(&mut options);
        } else if matches!(options.get("format").and_then(Value::as_str), Some("csv" | "dbf" | "fixed" | "xlsx")) {
            options.insert(REQUIRED_COLUMNS.to_owned(), self.required_of_files().into());
        }
        options
    }

    /// Returns the columns that the mapping script reads from a database table and its child tables. Empty for other kinds of
    /// source.
    ///
    /// For `.A || .B`, both columns are required. A table has only one layout at a time, so the fallback handles a NULL and not
    /// a missing column.
    pub(crate) fn required_of_table(&self) -> BTreeSet<Column> {
        if !self.options.contains_key("table") {
            return BTreeSet::new();
        }
        self.mapper.required_columns(&self.name).into_iter().flatten().collect()
    }

    fn add_to_table_options(&self, options: &mut Table) {
        let mut paths = self.required_of_table();
        let children = options.get_mut("children").and_then(Value::as_array_mut).into_iter().flatten();
        for child in children.filter_map(Value::as_table_mut) {
            let name = child.get("name").and_then(Value::as_str);
            let of_child = paths.extract_if(.., |path| path.first().map(String::as_str) == name);
            let columns: Vec<String> = of_child.filter_map(|path| path.get(1).cloned()).collect();
            child.insert(REQUIRED_COLUMNS.to_owned(), columns.into());
        }
        let columns: Vec<String> = paths.iter().filter_map(|path| path.first().cloned()).collect();
        options.insert(REQUIRED_COLUMNS.to_owned(), columns.into());
    }

    fn required_of_files(&self) -> Vec<Vec<String>> {
        let names = |paths: BTreeSet<Column>| paths.iter().filter_map(|path| path.first().cloned()).collect::<Vec<_>>();
        let is_optional = |name: &String| name == DBF_DELETED || self.columns_of_others.contains(name);
        let required = self.mapper.required_columns(&self.name).into_iter().map(names);
        required.filter(|alternatives| !alternatives.iter().any(is_optional)).collect()
    }

    fn listed_columns(&self) -> Option<BTreeSet<String>> {
        let columns = self.options.get("columns")?.as_array()?;
        Some(columns.iter().filter_map(Value::as_str).map(str::to_owned).collect())
    }
}

/// Sets `columns_of_others` on each source object that lists its `columns`. It holds the columns listed only by other objects
/// with the same mapping script, and these are optional for this object. For example, a full file and its deltas may share a
/// script but have different layouts.
pub(super) fn compare_layouts(objects: &mut [ObjectSpec]) {
    let layouts: Vec<_> = objects.iter().filter_map(|object| Some((object.program.clone(), object.listed_columns()?))).collect();
    for object in objects {
        let Some(own) = object.listed_columns() else { continue };
        let others = layouts.iter().filter(|(program, _)| *program == object.program);
        object.columns_of_others = others.flat_map(|(_, columns)| columns.difference(&own).cloned()).collect();
    }
}
