//! Reads and rewrites the text columns of every table, and the ledger's signatures, for a key rotation.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use db::{Arg, Backend, Error, Row, Store, migrations};

/// The number of rows per query. Some rows hold a hundred records each.
const PAGE: i64 = 200;
/// The number of disk pages per query, for tables without a key.
const BLOCKS: i64 = 32;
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
enum KeyColumnType {
    Text,
    Number,
    /// The physical location (`ctid`), for PostgreSQL tables without a key.
    Ctid,
}

impl KeyColumnType {
    /// Returns SQL that casts the text expression `text` to this key column type, `BIGINT` or `tid`. For a text column the
    /// expression is unchanged.
    fn of(self, text: &str) -> String {
        match self {
            Self::Text => text.to_owned(),
            Self::Number => format!("CAST({text} AS BIGINT)"),
            Self::Ctid => format!("CAST({text} AS tid)"),
        }
    }
}

/// A table with text columns.
pub(crate) struct Table {
    pub(crate) name: String,
    /// The columns of its key, in their order.
    key: Vec<(String, KeyColumnType)>,
    texts: Vec<String>,
}

impl Table {
    pub(crate) fn is_keyed_by_ctid(&self) -> bool {
        self.key.iter().any(|(_, column_type)| *column_type == KeyColumnType::Ctid)
    }
}

/// A table's key columns by position, and its text columns.
type Columns = (BTreeMap<i64, (String, KeyColumnType)>, Vec<String>);

/// Returns the tables that may hold encrypted values, in the order in which they must be re-encrypted.
pub(crate) async fn tables(store: &Store) -> Result<Vec<Table>, Error> {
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

/// A row's key and text columns, in the order of its [`Table`].
pub(crate) struct TextRow {
    key: Vec<String>,
    texts: Vec<String>,
}

/// A page of a table.
pub(crate) struct Page {
    pub rows: Vec<TextRow>,
    /// The position to continue from, or `None` if the table has ended.
    pub next: Option<Vec<String>>,
}

/// Reads the keys and text columns of the next rows of `table`, after the position `last` or from the start.
pub(crate) async fn page(store: &Store, table: &Table, last: Option<&[String]>) -> Result<Page, Error> {
    // Qualify the columns, or `ORDER BY` would use the selected text cast, which sorts differently from a number.
    let names = table.key.iter().map(|(name, _)| format!("\"{}\".\"{name}\"", table.name)).collect::<Vec<_>>().join(", ");
    let shown = table.key.iter().map(|(name, _)| format!("CAST(\"{name}\" AS TEXT)"));
    let columns = shown.chain(table.texts.iter().map(|name| format!("\"{name}\""))).collect::<Vec<_>>().join(", ");
    let select = format!("SELECT {columns} FROM \"{}\"", table.name);
    let width = table.key.len();
    let read = |row: &Row| {
        let key = (0..width).map(|at| row.text(at)).collect();
        TextRow { key, texts: (width..width + table.texts.len()).map(|at| row.text(at)).collect() }
    };
    if table.is_keyed_by_ctid() {
        // Scan a few disk pages at a time. Rewritten rows move further on and are seen again.
        let first: i64 = last.and_then(|last| last.first()?.parse().ok()).unwrap_or_default();
        let size = format!(
            "SELECT CAST(pg_relation_size('\"{}\"') / CAST(current_setting('block_size') AS BIGINT) AS BIGINT)",
            table.name
        );
        if store.read(&size, &[]).await?.first().is_none_or(|row| row.int(0) <= first) {
            return Ok(Page { rows: Vec::new(), next: None });
        }
        let next = first + BLOCKS;
        let sql = format!("{select} WHERE ctid >= CAST($1 AS tid) AND ctid < CAST($2 AS tid)");
        let rows = store.read(&sql, &[format!("({first},0)").into(), format!("({next},0)").into()]).await?;
        return Ok(Page { rows: rows.iter().map(read).collect(), next: Some(vec![next.to_string()]) });
    }
    let value = |(at, (_, column_type)): (usize, &(String, KeyColumnType))| column_type.of(&format!("${}", at + 1));
    let after = match last {
        Some(_) => format!("WHERE ({names}) > ({})", table.key.iter().enumerate().map(value).collect::<Vec<_>>().join(", ")),
        None => String::new(),
    };
    let args: Vec<Arg> = last.into_iter().flatten().map(|text| text.as_str().into()).collect();
    let rows = store.read(&format!("{select} {after} ORDER BY {names} LIMIT {PAGE}"), &args).await?;
    let rows: Vec<TextRow> = rows.iter().map(read).collect();
    let next = rows.last().map(|row| row.key.clone());
    Ok(Page { rows, next })
}

/// Applies `reencrypt` to each text value of `rows` and writes the results, skipping values that changed in the database
/// meanwhile. Returns the number written, or `None` if no value needed re-encryption.
pub(crate) async fn rewrite(
    store: &Store,
    table: &Table,
    rows: &[TextRow],
    reencrypt: impl Fn(&str) -> Option<String>,
) -> Result<Option<u64>, Error> {
    let mut count: Option<u64> = None;
    for (at, column) in table.texts.iter().enumerate() {
        let changed: Value = rows
            .iter()
            .filter_map(|TextRow { key, texts }| {
                let mut row = vec![json!(texts[at]), json!(reencrypt(&texts[at])?)];
                row.extend(key.iter().map(|part| json!(part)));
                Some(Value::Array(row))
            })
            .collect();
        if changed.as_array().is_none_or(Vec::is_empty) {
            continue;
        }
        // Qualify the columns, because `{rows}` has its own columns `id` and `key`.
        let name = &table.name;
        let key_condition = |(at, (column, column_type)): (usize, &(String, KeyColumnType))| {
            format!("\"{name}\".\"{column}\" = {}", column_type.of(&format!("(value ->> {})", at + 2)))
        };
        let key = table.key.iter().enumerate().map(key_condition).collect::<Vec<_>>().join(" AND ");
        let sql = format!(
            "UPDATE \"{name}\" SET \"{column}\" = value ->> 1 FROM {{rows}} WHERE {key} AND \"{name}\".\"{column}\" = value ->> 0"
        );
        count = Some(count.unwrap_or_default() + store.write(&sql, &[(&changed).into()]).await?);
    }
    Ok(count)
}

/// A table of signed ledger positions.
#[derive(Clone, Copy)]
pub(crate) enum SignedTable {
    Head,
    Checkpoint,
}

impl SignedTable {
    fn name(self) -> &'static str {
        match self {
            Self::Head => "ledger_head",
            Self::Checkpoint => "ledger_checkpoint",
        }
    }
}

/// A signed position of a ledger chain.
pub(crate) struct SignedHead {
    pub chain: String,
    pub seq: i64,
    pub hash: String,
    pub signature: String,
}

/// The signature that replaces that of `head`.
pub(crate) struct NewSignature<'a> {
    pub head: &'a SignedHead,
    pub signature: String,
}

/// Returns all signed heads or checkpoints of the audit ledger's hash chains, depending on `table`.
pub(crate) async fn signed_heads(store: &Store, table: SignedTable) -> Result<Vec<SignedHead>, Error> {
    let table = table.name();
    let rows = store.read(&format!("SELECT chain, seq, hash, signature FROM {table}"), &[]).await?;
    Ok(rows
        .iter()
        .map(|row| SignedHead { chain: row.text(0), seq: row.int(1), hash: row.text(2), signature: row.text(3) })
        .collect())
}

/// Replaces the signatures of audit ledger heads or checkpoints, except those that changed meanwhile. Returns how many were
/// replaced.
pub(crate) async fn replace_signatures(store: &Store, table: SignedTable, changes: &[NewSignature<'_>]) -> Result<u64, Error> {
    let table = table.name();
    let sql = format!(
        "UPDATE {table} SET signature = value ->> 3 FROM {{rows}} WHERE chain = value ->> 0 AND seq = CAST(value ->> 1 AS BIGINT) \
         AND signature = value ->> 2"
    );
    let rows: Value =
        changes.iter().map(|new| json!([new.head.chain, new.head.seq, new.head.signature, new.signature])).collect();
    store.write(&sql, &[rows.to_string().into()]).await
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
