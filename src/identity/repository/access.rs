//! Shared parts of the repository files: decoding of result rows, and execution of statements over a batch.

use serde_json::{Value, json};

use db::{Arg, Error, Pending, Row, Rows, Store, Tx};
use model::event::PersonKey;

/// The connection for a query that is needed both inside and outside a transaction.
pub(crate) enum Reader<'a> {
    Store(&'a Store),
    Tx(&'a mut Tx),
}

impl<'a> Reader<'a> {
    /// Borrows the connection for one query, so that it can be used again afterwards.
    pub(crate) fn by_ref(&mut self) -> Reader<'_> {
        match self {
            Self::Store(store) => Reader::Store(store),
            Self::Tx(tx) => Reader::Tx(tx),
        }
    }

    pub(super) fn read(self, sql: &'a str, args: &'a [Arg]) -> Pending<'a, Vec<Row>> {
        match self {
            Self::Store(store) => store.read(sql, args),
            Self::Tx(tx) => tx.read(sql, args),
        }
    }
}

/// A value that is decoded from consecutive columns of a row.
pub(super) trait FromRow {
    /// Decodes the value that starts at `column`, and advances `column` past it.
    fn read(row: &Row, column: &mut usize) -> Self;
}

fn advance(column: &mut usize) -> usize {
    *column += 1;
    *column - 1
}

impl FromRow for String {
    fn read(row: &Row, column: &mut usize) -> Self {
        row.text(advance(column))
    }
}

impl FromRow for Option<String> {
    fn read(row: &Row, column: &mut usize) -> Self {
        row.optional_text(advance(column))
    }
}

impl FromRow for PersonKey {
    fn read(row: &Row, column: &mut usize) -> Self {
        row.text(advance(column)).into()
    }
}

impl FromRow for i64 {
    fn read(row: &Row, column: &mut usize) -> Self {
        row.int(advance(column))
    }
}

impl FromRow for bool {
    fn read(row: &Row, column: &mut usize) -> Self {
        row.int(advance(column)) != 0
    }
}

/// Decodes all rows of a result.
pub(super) fn all<T: FromRow>(rows: Vec<Row>) -> Vec<T> {
    rows.into_iter().map(|row| T::read(&row, &mut 0)).collect()
}

/// Decodes the first row of a result.
pub(super) fn first<T: FromRow>(rows: Vec<Row>) -> Option<T> {
    rows.into_iter().next().map(|row| T::read(&row, &mut 0))
}

/// Executes an SQL statement that reads the batch `rows` through the table placeholder `{rows}`. The caller must have sorted
/// the rows. They are bound as `$1`, and `more` supplies `$2` onwards. Does nothing if there are no rows.
pub(super) async fn execute_rows(tx: &mut Tx, statement: &str, rows: Rows, more: &[Arg]) -> Result<(), Error> {
    if rows.is_empty() {
        return Ok(());
    }
    let args: Vec<Arg> = [rows.into()].into_iter().chain(more.iter().cloned()).collect();
    tx.execute(statement, &args).await.map(drop)
}

/// Sorts a few JSON objects by their string field `by`, and executes an SQL statement that reads them through the table
/// placeholder `{rows}`. They are bound as `$1`, and `more` supplies `$2` onwards. Does nothing if there are no rows.
pub(super) async fn execute_json_rows(
    tx: &mut Tx,
    statement: &str,
    mut rows: Vec<Value>,
    by: &str,
    more: &[Arg],
) -> Result<(), Error> {
    if rows.is_empty() {
        return Ok(());
    }
    rows.sort_by(|one, other| one[by].as_str().cmp(&other[by].as_str()));
    let args: Vec<Arg> = [Arg::Text(Value::from(rows).to_string())].into_iter().chain(more.iter().cloned()).collect();
    tx.execute(statement, &args).await.map(drop)
}

/// A merge to write: the key `old` is retired and redirects to `new`.
#[derive(Clone, Copy)]
pub(crate) struct Retirement<'a> {
    pub old: &'a str,
    pub new: &'a str,
    /// `hand` for a manual merge, `account` for a payee and a beneficiary, and `evidence` for another automatic one.
    pub reason: &'static str,
    /// ID of the triggering event or the manual decision.
    pub event: &'a str,
    pub at: i64,
}

impl Retirement<'_> {
    /// Returns the ID of this person merge. It includes the time, because a split can bring the retired key back and a later
    /// merge can retire it again.
    pub(crate) fn change_id(&self) -> String {
        format!("merged:{}:{}", self.old, self.at)
    }

    pub(super) fn json(&self) -> Value {
        json!({"old": self.old, "new": self.new, "why": self.reason, "e": self.event, "at": self.at.to_string(), "id": self.change_id()})
    }
}

/// Executes one SQL statement with the person merges as its `{rows}` table, sorted by retired key. Does nothing if there are
/// none.
pub(super) async fn execute_merges(tx: &mut Tx, statement: &str, merges: &[Retirement<'_>]) -> Result<(), Error> {
    execute_json_rows(tx, statement, merges.iter().map(Retirement::json).collect(), "old", &[]).await
}
