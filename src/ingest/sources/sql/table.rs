//! The definition of a source table from the database catalog, and the conversion of its query results into rows.

use super::{
    TABLE,
    dialect::{Dialect, TABLE_ALIAS, gbk},
    sort_profile::SortProfile,
};
use crate::Error;
use errors::{Fault, nearest};
use formats::{options, required::MISSING_COLUMN_HINT};
use mapping::data::{Cells, ColumnNames, PackedStrings, RowData};

/// The name and type of a column to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    pub kind: String,
    /// Whether the column holds GBK, which is read as bytes and decoded by the hub.
    pub gbk: bool,
}

/// A source table with the columns to read, its dialect and its sort behaviour.
#[derive(Debug, Clone)]
pub struct Table {
    pub dialect: Dialect,
    /// Whether parameters are written `$1` instead of `?`.
    pub numbered: bool,
    /// The name as spelled in the database, with the schema if the adapter gives one.
    pub name: String,
    pub columns: Vec<Column>,
    /// Whether the column names are lowercase in the database and uppercase in the adapter.
    pub folded: bool,
    pub order: SortProfile,
}

impl Table {
    /// Uppercases the table's column names if they are all lowercase in the database, and the adapter writes all `needed`
    /// columns in uppercase.
    pub fn fold_column_case(mut self, needed: &[String]) -> Self {
        let upper = |name: &String| !self.has(name) && self.has(&name.to_lowercase()) && *name == name.to_uppercase();
        let lower = self.columns.iter().all(|column| column.name == column.name.to_lowercase());
        self.folded = lower && !needed.is_empty() && needed.iter().all(upper);
        if self.folded {
            for column in &mut self.columns {
                column.name = column.name.to_uppercase();
            }
        }
        self
    }

    /// Returns the `FROM` expression: the aliased table. If its column names were uppercased to match the adapter, it is
    /// wrapped in a subquery that renames them.
    pub fn relation(&self) -> String {
        let (table, quote) = (self.dialect.quote_table(&self.name), |name: &str| self.dialect.quote(name));
        // MySQL column names are case-insensitive. Before 5.7, a subquery here would copy the whole table for each statement.
        if !self.folded || matches!(self.dialect, Dialect::MySql | Dialect::OldMySql) {
            return format!("{table} {TABLE_ALIAS}");
        }
        let selected = |column: &Column| self.dialect.column_ref(&column.name.to_lowercase());
        let column = |column: &Column| format!("{} AS {}", selected(column), quote(&column.name));
        let columns: Vec<String> = self.columns.iter().map(column).collect();
        let table = if self.dialect == Dialect::Sqlite { format!("{table} {TABLE_ALIAS}") } else { table };
        format!("(SELECT {} FROM {table}) {TABLE_ALIAS}", columns.join(", "))
    }

    /// Returns the qualified reference to a column of [`Self::relation`], for sorting and comparing. An unqualified name
    /// would refer to the selected string, and PostgreSQL would sort 1000 before 101.
    pub fn column(&self, name: &str) -> String {
        let column = format!("{TABLE_ALIAS}.{}", self.dialect.quote(name));
        let column = if self.order.is_enum_by_text(name) { self.dialect.enum_label(&column) } else { column };
        if self.order.is_padded(name) { self.dialect.padded(&column) } else { column }
    }

    /// Returns the column expression for an equality test with a parameter. PostgreSQL cannot compare an enum with text
    /// without a cast.
    pub fn comparable(&self, name: &str) -> String {
        let needs_cast = self.is_enum(name) && matches!(self.dialect, Dialect::Postgres | Dialect::Kingbase);
        if needs_cast { self.dialect.enum_label(&self.column(name)) } else { self.column(name) }
    }

    /// Returns whether a column is an `ENUM` or `SET` that is sorted in declaration order.
    pub fn is_enum(&self, column: &str) -> bool {
        self.is_declared_enum(column) && !self.order.is_enum_by_text(column)
    }

    pub fn is_declared_enum(&self, column: &str) -> bool {
        let has_enums = matches!(self.dialect, Dialect::MySql | Dialect::OldMySql | Dialect::Postgres | Dialect::Kingbase);
        has_enums && matches!(self.kind(column).split(' ').next(), Some("enum" | "set"))
    }

    /// Returns whether an SQLite column has no type affinity, like a computed column of a view. A parameter then stays a
    /// string, which sorts after all numbers and before all blobs.
    pub fn is_untyped(&self, column: &str) -> bool {
        let kind = self.kind(column).to_ascii_lowercase();
        self.dialect == Dialect::Sqlite && (kind.is_empty() || kind == "any" || kind.contains("blob"))
    }

    pub fn kind(&self, column: &str) -> &str {
        self.columns.iter().find(|known| known.name == column).map_or("", |known| &known.kind)
    }

    /// Returns whether the database compares a column's values as strings. This is assumed for all SQLite columns, because
    /// SQLite has no time type.
    pub fn is_text(&self, column: &str) -> bool {
        self.dialect == Dialect::Sqlite || self.is_declared_text(column)
    }

    pub fn is_declared_text(&self, column: &str) -> bool {
        let kind = self.kind(column).to_ascii_lowercase();
        ["char", "text", "clob", "string"].iter().any(|text| kind.contains(text)) || self.is_declared_enum(column)
    }

    /// Returns the polling overlap `wanted`, in milliseconds, rounded up to whole days if `column` is a date column, because
    /// the database drops the time of day.
    pub fn overlap(&self, column: &str, wanted: i64) -> i64 {
        let has_time = matches!(self.dialect, Dialect::Oracle | Dialect::Dameng | Dialect::Sqlite);
        if has_time || !self.kind(column).eq_ignore_ascii_case("date") {
            wanted
        } else {
            (wanted + model::clock::DAY_MS - 1) / model::clock::DAY_MS * model::clock::DAY_MS
        }
    }

    /// Returns whether a column is an SQL Server `rowversion`.
    pub fn has_row_versions(&self, column: &str) -> bool {
        let kind = self.kind(column).to_ascii_lowercase();
        self.dialect == Dialect::Mssql && matches!(kind.as_str(), "timestamp" | "rowversion")
    }

    pub fn has(&self, column: &str) -> bool {
        self.columns.iter().any(|known| known.name == column)
    }

    /// Fails unless the table has all `required` columns, which the mapping script reads.
    pub fn require(&self, required: &[String]) -> Result<(), Error> {
        let missing: Vec<&str> = required.iter().map(String::as_str).filter(|name| !self.has(name)).collect();
        let Some(first) = missing.first() else { return Ok(()) };
        let similar = nearest(first, self.columns.iter().map(|column| &column.name));
        let hint = similar
            .map_or_else(|| MISSING_COLUMN_HINT.to_owned(), |similar| format!("did you mean `{similar}`? {MISSING_COLUMN_HINT}"));
        let message = format!("the table has no column `{}`, which the mapping script reads", missing.join("`, `"));
        Err(Error::Refused(Fault::new(TABLE, message).in_file(self.name.clone()).at_column(*first).hint(hint)))
    }

    /// Keeps only the `wanted` and `needed` columns, or all if `wanted` is empty. Fails if one of them is missing.
    pub fn retain_columns(mut self, wanted: &[String], needed: &[String]) -> Result<Self, Error> {
        if let Some(missing) = wanted.iter().chain(needed).find(|name| !self.has(name)) {
            let known: Vec<&str> = self.columns.iter().map(|column| column.name.as_str()).collect();
            let fault =
                options::unknown_name(TABLE, "column", missing, &known).in_file(self.name.clone()).at_column(missing.clone());
            return Err(Error::Refused(fault));
        }
        if !wanted.is_empty() {
            self.columns.retain(|column| wanted.contains(&column.name) || needed.contains(&column.name));
        }
        Ok(self)
    }

    /// Marks the given columns as holding GBK. Fails if one of them is missing.
    pub fn with_gbk(mut self, gbk: &[String]) -> Result<Self, Error> {
        self = self.retain_columns(&[], gbk)?;
        for column in &mut self.columns {
            column.gbk |= gbk.contains(&column.name);
        }
        Ok(self)
    }

    pub fn select(&self) -> String {
        let text = |column: &Column| match column.gbk {
            true => self.dialect.as_gbk(&column.name, &column.kind),
            false => self.dialect.as_text(&column.name, &column.kind),
        };
        self.columns.iter().map(text).collect::<Vec<_>>().join(", ")
    }

    pub fn names(&self) -> ColumnNames {
        self.columns.iter().map(|column| column.name.clone()).collect()
    }

    /// Converts query results into rows for the mapping script.
    pub fn rows(&self, rows: Vec<PackedStrings>) -> Vec<RowData> {
        let names = self.names();
        let is_unchanged = self.columns.iter().all(|column| !column.gbk && !self.dialect.needs_normalizing(&column.kind));
        let row = |texts: PackedStrings| if is_unchanged { texts } else { self.normalize_row(&texts) };
        rows.into_iter().map(|texts| Cells::new(&names, row(texts)).into()).collect()
    }

    fn normalize_row(&self, texts: &PackedStrings) -> PackedStrings {
        let mut finished = PackedStrings::with_capacity(texts.len(), texts.all().len());
        for (column, text) in self.columns.iter().zip(texts.iter()) {
            finished.push(text.and_then(|text| self.value(column, text)).as_deref());
        }
        finished
    }

    fn value(&self, column: &Column, text: &str) -> Option<String> {
        if column.gbk {
            return Some(gbk::read(self.dialect, text));
        }
        let text = self.dialect.normalize_value(&column.kind, text.to_owned());
        (!(text.is_empty() && self.dialect.empty_is_null())).then_some(text)
    }
}

/// The result of a query: rows of strings, and whether it was read to its end.
pub struct QueryResult {
    pub rows: Vec<PackedStrings>,
    pub complete: bool,
}

impl QueryResult {
    /// Creates an empty, complete result.
    pub fn empty() -> Self {
        Self { rows: Vec::new(), complete: true }
    }

    /// Returns the first value of the first row.
    pub fn value(&self) -> Option<&str> {
        self.rows.first()?.get(0)
    }
}
