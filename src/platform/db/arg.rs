//! Statement parameters ([`Arg`]) and how they are bound for each database backend.

use sqlx::AssertSqlSafe;

use super::{
    Backend, Store,
    nul::{escaped_without_nul, without_nul},
    rows::{self, Cells, Rows},
};

/// A parameter of a statement.
#[derive(Debug, Clone)]
pub enum Arg {
    Text(String),
    Int(i64),
    Null,
    Rows(Rows),
}

impl Arg {
    /// Builds the SQL parameter that a `{rows}` placeholder expands to a table, with one row for each tuple or single value in
    /// `rows`.
    pub fn rows(rows: impl IntoIterator<Item = impl Cells>) -> Self {
        Self::Rows(rows.into_iter().collect())
    }
}

impl From<Rows> for Arg {
    fn from(rows: Rows) -> Self {
        Self::Rows(rows)
    }
}
impl From<&str> for Arg {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}
impl From<String> for Arg {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}
impl From<i64> for Arg {
    fn from(number: i64) -> Self {
        Self::Int(number)
    }
}
impl From<&serde_json::Value> for Arg {
    fn from(value: &serde_json::Value) -> Self {
        Self::Text(value.to_string())
    }
}
impl From<Option<String>> for Arg {
    fn from(text: Option<String>) -> Self {
        text.map_or(Self::Null, Self::Text)
    }
}

impl Store {
    fn expand_rows(&self, sql: &str) -> String {
        match self.backend {
            Backend::Sqlite => rows::over_jsonb(sql),
            Backend::Postgres => sql.replace("{rows}", "jsonb_array_elements(CAST($1 AS jsonb)) AS t(value)"),
        }
    }
}

/// Rewrites `= $n` in SQL as `= (SELECT $n)`, so that the query plan does not depend on the parameter's value.
///
/// For a value newer than its statistics, such as a new source system, partner or day, PostgreSQL estimates one row and
/// compares all matching rows with the whole `{rows}` parameter. For a subquery it uses the average estimate.
fn hide_values_from_planner(sql: &str) -> String {
    rows::replace_numbered(sql, " = $", |number| format!(" = (SELECT ${number})"))
}

pub(super) fn bind(store: &Store, sql: &str, args: &[Arg]) -> sqlx::query::Query<'static, sqlx::Any, sqlx::any::AnyArguments> {
    let has_rows = sql.contains("{rows}");
    let generic_sql = (has_rows && store.backend == Backend::Postgres).then(|| hide_values_from_planner(sql));
    let sql = generic_sql.as_deref().unwrap_or(sql);
    let columns = match (store.backend, args.first()) {
        (Backend::Postgres, Some(Arg::Rows(rows))) => rows.columns(),
        _ => None,
    };
    let text =
        columns.as_ref().map_or_else(|| store.expand_rows(sql), |columns| rows::over_columns(sql, columns.len(), args.len()));
    let mut columns = columns.into_iter().flatten();
    let query = args.iter().enumerate().fold(sqlx::query(AssertSqlSafe(text)), |query, (index, arg)| match arg {
        Arg::Text(text) if has_rows && index == 0 => query.bind(escaped_without_nul(text).into_owned()),
        Arg::Text(text) => query.bind(without_nul(text).into_owned()),
        Arg::Int(number) => query.bind(*number),
        Arg::Null => query.bind(None::<String>),
        Arg::Rows(rows) if store.backend == Backend::Sqlite => query.bind(rows.jsonb()),
        Arg::Rows(rows) => query.bind(columns.next().unwrap_or_else(|| rows.json())),
    });
    columns.fold(query, sqlx::query::Query::bind)
}
