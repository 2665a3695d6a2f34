//! Finds indexes and keys that the migrations created but the database has lost, after a manual drop or an incomplete
//! restore. Their absence causes no errors, only slow queries or duplicate rows.

use std::{collections::BTreeMap, time::Duration};

use sqlx::Row as _;

use super::{
    health::{self, ConnectError},
    migrations,
};
use crate::catalogue;

/// An index that the database should have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Index {
    pub name: String,
    pub table: String,
    /// Whether the index enforces uniqueness.
    pub is_unique: bool,
    /// The index exists, but PostgreSQL has not finished building it.
    pub is_invalid: bool,
    /// The statement that creates or repairs the index.
    pub repair_sql: String,
}

/// Returns the indexes that the migrations create but that are missing or invalid in the database at `url`, each with the SQL
/// that repairs it. The database must be fully migrated.
///
/// # Errors
/// The database cannot be used.
pub async fn find_missing(url: &str, timeout: Duration) -> Result<Vec<Index>, ConnectError> {
    let postgres = url.starts_with("postgres");
    let rows = health::query_once(
        url,
        if postgres { catalogue::POSTGRES_INDEXES } else { catalogue::SQLITE_INDEXES }.to_owned(),
        timeout,
    )
    .await?;
    let mut existing = BTreeMap::new();
    for row in &rows {
        existing.insert(row.try_get::<String, _>(0)?, row.try_get::<i64, _>(1)? == 1);
    }
    let if_missing = |index: Index| match existing.get(&index.name) {
        None => Some(index),
        Some(false) => {
            Some(Index { is_invalid: true, repair_sql: format!("REINDEX INDEX CONCURRENTLY {}", index.name), ..index })
        }
        Some(true) => None,
    };
    Ok(expected(postgres).into_iter().filter_map(if_missing).collect())
}

fn expected(postgres: bool) -> Vec<Index> {
    let mut all: Vec<Index> = Vec::new();
    for statement in migrations::statements(if postgres { "postgres" } else { "sqlite" }) {
        let tokens: Vec<&str> = statement.split(' ').collect();
        match tokens[..] {
            ["CREATE", "INDEX", name, "ON", table, ..] | ["CREATE", "UNIQUE", "INDEX", name, "ON", table, ..] => {
                // Build concurrently, because the hub keeps writing.
                let repair_sql = statement.replacen("INDEX ", if postgres { "INDEX CONCURRENTLY " } else { "INDEX " }, 1);
                let is_unique = tokens[1] == "UNIQUE";
                all.push(Index { name: name.to_owned(), table: table.to_owned(), is_unique, is_invalid: false, repair_sql });
            }
            // SQLite cannot lose a table's keys without losing the table.
            ["CREATE", "TABLE", table, ..] if postgres => all.extend(keys(table, &statement)),
            ["DROP", "INDEX", name] => all.retain(|index| index.name != name),
            ["DROP", "TABLE", table] => all.retain(|index| index.table != table),
            _ => {}
        }
    }
    all
}

/// Returns the indexes that a `CREATE TABLE` statement creates implicitly: one for the primary key and one for each `UNIQUE`
/// column. They have PostgreSQL's default names, such as `<table>_pkey`.
fn keys(table: &str, statement: &str) -> Vec<Index> {
    let key = |name: &str, kind: &str, columns: &str| Index {
        name: format!("{table}_{name}"),
        table: table.to_owned(),
        is_unique: true,
        is_invalid: false,
        repair_sql: format!("ALTER TABLE {table} ADD {kind} ({columns})"),
    };
    let mut keys = Vec::new();
    if let Some((columns, _)) = statement.split_once("PRIMARY KEY (").and_then(|(_, rest)| rest.split_once(')')) {
        keys.push(key("pkey", "PRIMARY KEY", columns));
    }
    for (column, rest) in statement.split(['(', ',']).filter_map(|part| part.trim().split_once(' ')) {
        if rest.contains(" PRIMARY KEY") {
            keys.push(key("pkey", "PRIMARY KEY", column));
        } else if rest.contains(" UNIQUE") {
            keys.push(key(&format!("{column}_key"), "UNIQUE", column));
        }
    }
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Also fails if a new migration creates or drops an index with syntax that this module does not parse.
    #[tokio::test]
    async fn finds_and_repairs_every_dropped_index() {
        let dir = tempfile::tempdir().unwrap();
        let store = crate::Store::scratch(dir.path()).await.unwrap();
        let url = settings::sqlite::url(&dir.path().join("hub.db"));
        let missing = async || find_missing(&url, Duration::from_secs(30)).await.unwrap();
        assert_eq!(missing().await, []);
        let created = store.read("SELECT name FROM sqlite_master WHERE type = 'index' AND sql IS NOT NULL", &[]).await.unwrap();
        for row in &created {
            store.write(&format!("DROP INDEX {}", row.str(0)), &[]).await.unwrap();
        }
        let dropped = missing().await;
        assert_eq!(dropped.len(), created.len());
        let is_unique = |name: &str| dropped.iter().find(|index| index.name == name).unwrap().is_unique;
        assert!(is_unique("settlement_idem") && !is_unique("settlement_day"));
        for index in &dropped {
            store.write(&index.repair_sql, &[]).await.unwrap();
        }
        assert_eq!(missing().await, []);
    }
}
