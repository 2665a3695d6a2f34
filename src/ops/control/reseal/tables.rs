//! Reads from the database catalog which tables have text columns, and their keys.

use std::collections::BTreeMap;

use db::{Backend, Error, Store, migrations};

/// The largest tables, which hold only ids and counts and are skipped. A test checks that they have no encrypted values.
const PLAIN: &[&str] = &[
    "arrival",
    "dead_tally",
    "fence",
    "lake_delivery",
    "ledger",
    "ledger_near",
    "object_past",
    "person_event",
    "push_counted",
    "receipt",
    "refused_tally",
    "tally",
];
/// Tables into which the hub copies encrypted values unchanged. They come last, so that copies made before their origin was
/// re-encrypted are included.
const COPIES: &[&str] = &["verification_earlier"];
/// The table that checks whether keys match the database. It comes last, so that the new keys alone are not accepted while
/// any value needs the old ones.
const CHECKS: &str = "identity_key_check";

const SQLITE: &str = "SELECT m.name, c.name, CAST(c.pk AS BIGINT), CAST(c.type <> 'TEXT' AS BIGINT) FROM sqlite_master m, pragma_table_info(m.name) c \
     WHERE m.type = 'table' AND m.name NOT GLOB 'sqlite_*' AND m.name NOT GLOB '_sqlx_*' ORDER BY m.name, c.cid";
const POSTGRES: &str = "SELECT CAST(c.table_name AS TEXT), CAST(c.column_name AS TEXT), CAST(COALESCE(k.ordinal_position, 0) AS BIGINT), \
     CAST(CASE WHEN c.data_type = 'text' THEN 0 ELSE 1 END AS BIGINT) FROM information_schema.columns c \
     LEFT JOIN information_schema.table_constraints p ON p.constraint_type = 'PRIMARY KEY' AND p.table_schema = c.table_schema AND p.table_name = c.table_name \
     LEFT JOIN information_schema.key_column_usage k ON k.constraint_name = p.constraint_name AND k.table_schema = p.table_schema AND k.column_name = c.column_name \
     WHERE c.table_schema = current_schema() AND c.table_name NOT LIKE '\\_sqlx%' ORDER BY c.table_name, c.ordinal_position";

/// The type of a key column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyColumnType {
    Text,
    Number,
    /// The physical location (`ctid`), for PostgreSQL tables without a key.
    Ctid,
}

impl KeyColumnType {
    /// Wraps a SQL text expression in a cast to this type.
    pub(super) fn of(self, text: &str) -> String {
        match self {
            Self::Text => text.to_owned(),
            Self::Number => format!("CAST({text} AS BIGINT)"),
            Self::Ctid => format!("CAST({text} AS tid)"),
        }
    }
}

/// A table with text columns.
pub(super) struct Table {
    pub(super) name: String,
    /// The columns of its key, in their order.
    pub(super) key: Vec<(String, KeyColumnType)>,
    pub(super) texts: Vec<String>,
}

impl Table {
    pub(super) fn is_keyed_by_ctid(&self) -> bool {
        self.key.iter().any(|(_, column_type)| *column_type == KeyColumnType::Ctid)
    }
}

/// A table's key columns by position, and its text columns.
type Columns = (BTreeMap<i64, (String, KeyColumnType)>, Vec<String>);

pub(super) async fn tables(store: &Store) -> Result<Vec<Table>, Error> {
    let sql = if store.backend() == Backend::Sqlite { SQLITE } else { POSTGRES };
    let mut found: BTreeMap<String, Columns> = BTreeMap::new();
    for row in store.read(sql, &[]).await? {
        let (key, texts) = found.entry(row.text(0)).or_default();
        let (column, key_position, is_number) = (row.text(1), row.int(2), row.int(3) == 1);
        if key_position > 0 {
            key.insert(key_position, (column.clone(), if is_number { KeyColumnType::Number } else { KeyColumnType::Text }));
        }
        if !is_number {
            texts.push(column);
        }
    }
    let keyless = match store.backend() {
        Backend::Sqlite => ("rowid".to_owned(), KeyColumnType::Number),
        Backend::Postgres => ("ctid".to_owned(), KeyColumnType::Ctid),
    };
    let tables = found.into_iter().map(|(name, (key, texts))| {
        let key = if key.is_empty() { vec![keyless.clone()] } else { key.into_values().collect() };
        Table { name, key, texts }
    });
    // The schema may contain other applications' tables.
    let ours = migrations::tables();
    let may_be_encrypted = |name: &str| ours.contains(&name) && !PLAIN.contains(&name);
    let mut tables: Vec<Table> = tables.filter(|table| !table.texts.is_empty() && may_be_encrypted(&table.name)).collect();
    tables.sort_by_key(|table| (table.name == CHECKS, COPIES.contains(&table.name.as_str())));
    Ok(tables)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A table that a migration creates with other syntax would be skipped, and its values would stay under the discarded key.
    #[tokio::test]
    async fn every_table_is_found_in_the_migrations() {
        let dir = tempfile::tempdir().unwrap();
        let (store, ours) = (Store::scratch(dir.path()).await.unwrap(), migrations::tables());
        for row in store.read(SQLITE, &[]).await.unwrap() {
            assert!(ours.contains(&row.str(0)), "{}", row.str(0));
        }
    }
}
