//! Writes a database system's tables in two forms: a SQLite file that the hub can read, and a SQL dump for the original
//! server.

use std::fmt::Write as _;
use std::path::Path;

use super::dump::{Dialect, Dump};
use super::sqlite::{Buffer, Cell, Database};
use crate::error::Error;

/// A table definition in the original server's types.
#[derive(Debug, Clone, Copy)]
pub struct Table {
    /// The table name.
    pub name: &'static str,
    /// The name and type of each column. The first is the primary key.
    pub columns: &'static [(&'static str, &'static str)],
    /// The column lists of additional indexes, such as the watermark's.
    pub indexes: &'static [&'static str],
}

/// A writer for a system's SQLite file and SQL dump.
pub struct Tables {
    tables: &'static [Table],
    database: Database,
    buffers: Vec<Buffer>,
    dump: Dump,
}

impl Tables {
    /// Creates `<name>.sqlite` and `<name>.sql` in a folder.
    ///
    /// # Errors
    /// A file cannot be created.
    pub async fn create(folder: &Path, name: &str, dialect: Dialect, tables: &'static [Table]) -> Result<Self, Error> {
        let statements: Vec<String> = tables.iter().flat_map(sqlite_statements).collect();
        let database = Database::create(&folder.join(format!("{name}.sqlite")), &statements).await?;
        let dump = Dump::create(&folder.join(format!("{name}.sql")), dialect, tables)?;
        let buffers = tables.iter().map(|table| Buffer::new(insert(table))).collect();
        Ok(Self { tables, database, buffers, dump })
    }

    /// Writes a row to the SQL dump and buffers it for the SQLite file. `table` is an index into the tables given to `create`.
    ///
    /// # Errors
    /// The SQL dump cannot be written.
    pub fn push(&mut self, table: usize, row: Vec<Cell>) -> Result<(), Error> {
        self.dump.row(&self.tables[table], &row)?;
        self.buffers[table].push(row);
        Ok(())
    }

    /// Writes the buffered rows to the database if a buffer is full.
    ///
    /// # Errors
    /// The database cannot be written.
    pub async fn flush_if_full(&mut self) -> Result<(), Error> {
        if self.buffers.iter().any(Buffer::full) { self.database.write(&mut self.buffers).await } else { Ok(()) }
    }

    /// Writes the remaining rows and closes both files.
    ///
    /// # Errors
    /// A file cannot be written.
    pub async fn finish(mut self) -> Result<(), Error> {
        self.database.write(&mut self.buffers).await?;
        self.dump.finish()?;
        self.database.close().await
    }
}

fn sqlite_statements(table: &Table) -> Vec<String> {
    let mut columns = String::new();
    for (position, (name, kind)) in table.columns.iter().enumerate() {
        let key = if position == 0 { " PRIMARY KEY" } else { "" };
        let comma = if position == 0 { "" } else { ", " };
        let _ = write!(columns, "{comma}{name} {}{key}", sqlite_type(kind));
    }
    let mut statements = vec![format!("CREATE TABLE {} ({columns})", table.name)];
    for (position, index) in table.indexes.iter().enumerate() {
        statements.push(format!("CREATE INDEX {0}_{position} ON {0} ({index})", table.name));
    }
    statements
}

/// Returns the SQLite type for the source database's column type `kind`: `INTEGER` for integers and `rowversion`, which are
/// compared as numbers, `REAL` for `float`, and otherwise `TEXT`. Amounts and times become text, because SQLite would turn
/// `1110.0000` into 1110.
fn sqlite_type(kind: &str) -> &'static str {
    let kind = kind.to_ascii_lowercase();
    match kind {
        _ if kind.contains("int") || kind == "rowversion" => "INTEGER",
        _ if kind == "float" => "REAL",
        _ => "TEXT",
    }
}

fn insert(table: &Table) -> String {
    let names: Vec<&str> = table.columns.iter().map(|(name, _)| *name).collect();
    format!("INSERT INTO {} ({}) ", table.name, names.join(", "))
}
