//! Writes a SQLite file as a stand-in for a database server that test machines lack, with the same columns and quirks.

use std::path::{Path, PathBuf};

use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqliteSynchronous};
use sqlx::{ConnectOptions, Connection, QueryBuilder, Sqlite, SqliteConnection};

use crate::error::Error;

/// A nullable column value. As in Oracle, an empty string is NULL.
pub type Cell = Option<String>;

/// Converts a string to a cell, mapping the empty string to NULL.
pub fn cell(text: &str) -> Cell {
    (!text.is_empty()).then(|| text.to_owned())
}

/// Formats fen as yuan with two decimals.
pub fn yuan(fen: u64) -> String {
    format!("{}.{:02}", fen / 100, fen % 100)
}

/// Rows per `INSERT`, which stays below the limit of 32,766 parameters for up to 60 columns.
const ROWS: usize = 500;

/// Buffered rows for one table.
#[derive(Debug)]
pub struct Buffer {
    insert: String,
    rows: Vec<Vec<Cell>>,
}

impl Buffer {
    /// Creates an empty buffer for rows to insert into one SQLite table. `insert` is the `INSERT` statement up to `VALUES`.
    pub fn new(insert: impl Into<String>) -> Self {
        Self { insert: insert.into(), rows: Vec::new() }
    }

    /// Buffers a row in memory for a later insert into the SQLite table.
    pub fn push(&mut self, row: Vec<Cell>) {
        self.rows.push(row);
    }

    /// Returns whether the buffer has enough rows (four `INSERT` statements' worth) that it should be written to the database.
    pub fn full(&self) -> bool {
        self.rows.len() >= ROWS * 4
    }
}

/// A writer for a simulated system's SQLite file.
pub struct Database {
    path: PathBuf,
    connection: SqliteConnection,
}

impl Database {
    /// Creates the SQLite database at `path`, and runs the `CREATE TABLE` statements in `tables`. Journal and sync are off,
    /// because a half-written export is discarded and not recovered.
    ///
    /// # Errors
    /// The database cannot be created.
    pub async fn create<S: AsRef<str>>(path: &Path, tables: &[S]) -> Result<Self, Error> {
        let options = SqliteConnectOptions::new()
            .filename(path)
            .create_if_missing(true)
            .journal_mode(SqliteJournalMode::Off)
            .synchronous(SqliteSynchronous::Off);
        let mut connection = options.connect().await.map_err(Error::database(path))?;
        for table in tables {
            // The SQL consists only of constants of the simulated systems.
            sqlx::query(sqlx::AssertSqlSafe(table.as_ref())).execute(&mut connection).await.map_err(Error::database(path))?;
        }
        Ok(Self { path: path.to_owned(), connection })
    }

    /// Writes the buffers' rows in one transaction and empties the buffers.
    ///
    /// # Errors
    /// The database cannot be written.
    pub async fn write(&mut self, buffers: &mut [Buffer]) -> Result<(), Error> {
        let mut transaction = self.connection.begin().await.map_err(Error::database(&self.path))?;
        for buffer in buffers {
            for rows in buffer.rows.chunks(ROWS) {
                let mut query = QueryBuilder::<Sqlite>::new(buffer.insert.as_str());
                query.push_values(rows, |mut values, row| {
                    for cell in row {
                        values.push_bind(cell.clone());
                    }
                });
                query.build().execute(&mut *transaction).await.map_err(Error::database(&self.path))?;
            }
            buffer.rows.clear();
        }
        transaction.commit().await.map_err(Error::database(&self.path))
    }

    /// Closes the file so that others can open it.
    ///
    /// # Errors
    /// The last pages cannot be written.
    pub async fn close(self) -> Result<(), Error> {
        self.connection.close().await.map_err(Error::database(&self.path))
    }
}
