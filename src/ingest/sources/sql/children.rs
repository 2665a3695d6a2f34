//! Nests the rows of child tables into their parent rows, with one query per child table and page.

use std::collections::{BTreeSet, HashMap};

use rust_decimal::Decimal;
use serde::Deserialize;
use serde_json::Value;

use super::{TOO_MANY_CHILDREN, check_name, connection::Connection, join::Join, options, query, table::Table, text};
use crate::Error;
use errors::Fault;
use mapping::data::RowData;

/// Maximum number of child rows per page held in memory.
const MAX_CHILD_ROWS: usize = 20_000;

/// Child rows, grouped by the parent's join value.
type ChildrenByParent = HashMap<String, Vec<Value>>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    name: String,
    table: String,
    on: String,
    parent: Option<String>,
    columns: Option<Vec<String>>,
    #[serde(default)]
    required_columns: Vec<String>,
    gbk_in_latin1: Option<Vec<String>>,
}

/// A child table whose rows are nested into their parent. Its options are:
///
/// - `name`: the name of the array in the parent row.
/// - `table`, `columns` and `gbk_in_latin1`: as for a parent table.
/// - `on`: the child's column that holds the parent's key.
/// - `parent`: the parent's join column. The default is the column named like `on`, or else the first key column.
pub struct ChildTable {
    name: String,
    pub table_name: String,
    pub on: String,
    pub parent: Option<String>,
    /// The type of the parent's column.
    parent_kind: String,
    columns: Vec<String>,
    /// The columns that the mapping program reads.
    required: Vec<String>,
    gbk: Vec<String>,
    table: Option<Table>,
}

impl ChildTable {
    pub fn new(given: &toml::Table) -> Result<Self, Vec<Fault>> {
        let given: Options = options::read(given)?;
        let columns = given.columns.unwrap_or_default();
        let gbk = given.gbk_in_latin1.unwrap_or_default();
        let names = columns.iter().chain([&given.on]).chain(&given.parent).chain(&gbk);
        let mut faults: Vec<Fault> = names.filter_map(|name| check_name("column", name, false)).collect();
        faults.extend(check_name("table", &given.table, true));
        faults.extend(super::check_gbk(&gbk, [&given.on]));
        let child = Self {
            name: given.name,
            table_name: given.table,
            on: given.on,
            parent: given.parent,
            parent_kind: String::new(),
            columns,
            required: given.required_columns,
            gbk,
            table: None,
        };
        if faults.is_empty() { Ok(child) } else { Err(faults) }
    }

    /// Loads the child table's definition from the database catalog, and returns the name of the column of `parent` on which it
    /// joins. `key` is the parent's key columns.
    pub async fn look_up(&mut self, connection: &Connection, parent: &Table, key: &[String]) -> Result<String, Error> {
        self.table = Some(self.table_with_column(connection, &self.on).await?);
        let same = Some(self.on.clone()).filter(|on| parent.has(on));
        let column = self.parent.clone().or(same).or_else(|| key.first().cloned()).unwrap_or_else(|| self.on.clone());
        self.parent = Some(column.clone());
        parent.kind(&column).clone_into(&mut self.parent_kind);
        Ok(column)
    }

    /// Fetches this child table's rows for all parent `rows`, and adds them to each parent as an array. The array is sorted by
    /// content, so that unchanged data gives an identical row.
    pub async fn nest(&self, connection: &Connection, rows: &mut [RowData]) -> Result<(), Error> {
        let (Some(table), Some(parent)) = (&self.table, &self.parent) else { return Ok(()) };
        let parents: BTreeSet<String> = rows.iter().map(|row| text(row, parent)).filter(|value| !value.is_empty()).collect();
        let parents: Vec<String> = parents.into_iter().collect();
        let (mut by_parent, mut pending) = (ChildrenByParent::new(), vec![parents.as_slice()]);
        let join = Join { dialect: table.dialect, from: &self.parent_kind, to: table.kind(&self.on) };
        while let Some(parents) = pending.pop().filter(|parents| !parents.is_empty()) {
            let children = fetch_matching_rows(connection, table, &self.on, &join.all_spellings(parents)).await?;
            match self.group_by_parent(join, parents, children) {
                Some(found) => by_parent.extend(found),
                None => pending.extend(parents.chunks(parents.len().div_ceil(2))),
            }
        }
        for row in rows {
            let mut nested = by_parent.get(&text(row, parent)).cloned().unwrap_or_default();
            nested.sort_by_cached_key(Value::to_string);
            row[self.name.as_str()] = Value::Array(nested);
        }
        Ok(())
    }

    /// Groups child rows by the join value in `parents` that they match. Returns `None` if a child's parent is ambiguous, in
    /// which case the caller queries fewer parents at once.
    fn group_by_parent(&self, join: Join<'_>, parents: &[String], children: Vec<RowData>) -> Option<ChildrenByParent> {
        let mut candidates = HashMap::<String, Vec<&String>>::new();
        for parent in parents {
            // The spellings of one value differ only in their padding.
            if let Some(spelling) = join.spellings(parent).first() {
                candidates.entry(normalize_for_join(spelling)).or_default().push(parent);
            }
        }
        let (mut by_parent, is_text) =
            (ChildrenByParent::new(), self.table.as_ref().is_some_and(|table| table.is_text(&self.on)));
        for child in children {
            let value = text(&child, &self.on);
            let parent = match (parents, candidates.get(&normalize_for_join(&value)).map(Vec::as_slice).unwrap_or_default()) {
                // MySQL converts any string to a number, usually 0, and so returns false matches.
                (_, []) if value.parse::<Decimal>().is_ok() && !is_text => continue,
                ([only], _) | (_, &[only]) => only,
                (_, several) => several.iter().find(|parent| ***parent == value)?,
            };
            by_parent.entry(parent.clone()).or_default().push(child.into_json());
        }
        Some(by_parent)
    }

    /// Converts values of the child table's join column (`on`) into all forms in which the parent's join column may store them,
    /// such as padded or hex-encoded.
    pub fn parent_spellings(&self, values: &[String]) -> Vec<String> {
        let Some(table) = &self.table else { return Vec::new() };
        Join { dialect: table.dialect, from: table.kind(&self.on), to: &self.parent_kind }.all_spellings(values)
    }

    /// Loads the child table's definition, including `column` even if the adapter does not list it.
    pub async fn table_with_column(&self, connection: &Connection, column: &str) -> Result<Table, Error> {
        let mut needed = vec![self.on.clone(), column.to_owned()];
        let table = connection.table(&self.table_name).await?.fold_column_case(&needed);
        table.require(&self.required)?;
        needed.extend_from_slice(&self.required);
        table.retain_columns(&self.columns, &needed)?.with_gbk(&self.gbk)
    }
}

/// Fetches all rows of a table in which `column` has one of `values`.
pub async fn fetch_matching_rows(
    connection: &Connection,
    table: &Table,
    column: &str,
    values: &[String],
) -> Result<Vec<RowData>, Error> {
    if values.is_empty() {
        return Ok(Vec::new());
    }
    let found = connection.fetch(query::children(table, column, values, MAX_CHILD_ROWS + 1), table.columns.len()).await?;
    if found.rows.len() > MAX_CHILD_ROWS || !found.complete {
        let fault =
            Fault::new(TOO_MANY_CHILDREN, format!("one page of rows has more than {MAX_CHILD_ROWS} child rows, or 16 MiB"));
        return Err(Error::Refused(fault.in_file(table.name.clone()).hint("configure the child table as a separate object")));
    }
    Ok(table.rows(found.rows))
}

/// Normalizes a value the way databases commonly do in joins, ignoring case, padding, leading zeros and a zero fraction.
pub(super) fn normalize_for_join(value: &str) -> String {
    let value = value.trim().trim_start_matches('0');
    let whole = value.split_once('.').filter(|(_, decimals)| decimals.bytes().all(|digit| digit == b'0'));
    whole.map_or(value, |(whole, _)| whole).to_lowercase()
}
