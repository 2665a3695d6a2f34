//! Copies whole tables from SQLite to PostgreSQL. Table names must come from [`sqlite_tables`].

use std::collections::BTreeMap;

use sqlx::AnyConnection;

use db::{Error, Tx};

/// The maximum number of rows per batch.
const ROWS: i64 = 256;
/// The size at which a batch is closed, in bytes. One row may hold a whole file, and PostgreSQL limits JSON to 256 MiB.
const BYTES: i64 = 16 << 20;
const TABLES: &str =
    "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT GLOB 'sqlite_*' AND name NOT GLOB '_sqlx_*' ORDER BY name";
const COLUMNS: &str = "SELECT CAST(column_name AS TEXT), CAST(data_type AS TEXT) FROM information_schema.columns \
     WHERE table_schema = current_schema() AND table_name = $1 ORDER BY ordinal_position";

/// Locks a SQLite file exclusively. Fails with a conflict if another connection has it open.
pub(crate) async fn try_exclusive_lock(connection: &mut AnyConnection) -> Result<(), Error> {
    let sql = "PRAGMA busy_timeout = 1000; PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE; COMMIT";
    sqlx::query(sql).execute(connection).await.map(drop).map_err(Error::from)
}

/// Returns the names of the hub's tables in a SQLite database.
pub(crate) async fn sqlite_tables(tx: &mut Tx) -> Result<Vec<String>, Error> {
    Ok(tx.read(TABLES, &[]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns the last hash of each non-empty hash chain of the audit ledger, by chain name.
pub(crate) async fn ledger_hashes(tx: &mut Tx) -> Result<BTreeMap<String, String>, Error> {
    let rows = tx.read("SELECT chain, hash FROM ledger_head WHERE seq > 0", &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.text(1))).collect())
}

/// Returns the number of rows of a table.
pub(crate) async fn count(tx: &mut Tx, table: &str) -> Result<u64, Error> {
    let rows = tx.read(&format!("SELECT COUNT(*) FROM {table}"), &[]).await?;
    Ok(rows.first().map_or(0, |row| row.int(0).unsigned_abs()))
}

/// Returns whether a table has any row.
pub(crate) async fn has_rows(tx: &mut Tx, table: &str) -> Result<bool, Error> {
    Ok(!tx.read(&format!("SELECT CAST(1 AS BIGINT) FROM {table} LIMIT 1"), &[]).await?.is_empty())
}

/// Deletes all rows of a table.
pub(crate) async fn delete_all(tx: &mut Tx, table: &str) -> Result<(), Error> {
    tx.execute(&format!("DELETE FROM {table}"), &[]).await.map(drop)
}

/// Updates the query planner's statistics of a table.
pub(crate) async fn analyze(tx: &mut Tx, table: &str) -> Result<(), Error> {
    tx.execute(&format!("ANALYZE {table}"), &[]).await.map(drop)
}

/// Makes PostgreSQL number new outbox rows after the copied ones, so that they keep their order.
pub(crate) async fn continue_outbox_ids(tx: &mut Tx) -> Result<(), Error> {
    let sql = "SELECT setval(pg_get_serial_sequence('outbox', 'id'), highest) FROM (SELECT GREATEST((SELECT MAX(id) FROM outbox), \
               (SELECT MAX(attempted_id) FROM outbox_consumer)) AS highest) AS copied WHERE highest > 0";
    tx.read(sql, &[]).await.map(drop)
}

/// Copies all rows of a table from SQLite (`old`) to PostgreSQL (`new`) in batches, and returns their number.
pub(crate) async fn copy_rows(old: &mut Tx, new: &mut Tx, table: &str) -> Result<u64, Error> {
    let columns: Vec<(String, bool)> =
        new.read(COLUMNS, &[table.into()]).await?.iter().map(|row| (row.text(0), row.text(1) == "bigint")).collect();
    let names = columns.iter().map(|(name, _)| format!("\"{name}\"")).collect::<Vec<_>>().join(", ");
    let value = |(at, (_, number)): (usize, &(String, bool))| {
        if *number { format!("CAST(value ->> {at} AS BIGINT)") } else { format!("value ->> {at}") }
    };
    let values = columns.iter().enumerate().map(value).collect::<Vec<_>>().join(", ");
    let next = next_rows(table, &names, &columns, BYTES);
    let insert = format!("INSERT INTO {table} ({names}) SELECT {values} FROM {{rows}}");
    let (mut last, mut moved) = (i64::MIN, 0);
    loop {
        let page = old.read(&next, &[last.into()]).await?;
        let Some(page) = page.first().filter(|page| page.int(1) > 0) else { break };
        last = page.int(0);
        moved += new.execute(&insert, &[page.text(2).into()]).await?;
    }
    Ok(moved)
}

/// Builds the SQLite query for the next batch of rows after rowid `$1`: at least one row, and up to about `bytes` of text. The
/// query returns the last rowid, the row count and the rows as JSON. In `columns`, `true` marks a number.
fn next_rows(table: &str, names: &str, columns: &[(String, bool)], bytes: i64) -> String {
    // Measure only text columns, whose lengths are in the row header. For a number, SQLite would read all text before it.
    let texts = columns.iter().filter(|(_, number)| !number);
    let sizes: Vec<String> = texts.map(|(name, _)| format!(" + COALESCE(octet_length(\"{name}\"), 0)")).collect();
    let (size, remaining) = (sizes.concat(), format!("FROM {table} WHERE rowid > $1 ORDER BY rowid"));
    let fitting = format!(
        "SELECT COUNT(*) FROM (SELECT SUM(size_) OVER (ORDER BY rowid_) - size_ AS earlier \
         FROM (SELECT rowid AS rowid_, 0{size} AS size_ {remaining} LIMIT {ROWS})) WHERE earlier < {bytes}"
    );
    format!(
        "SELECT CAST(MAX(rowid_) AS BIGINT), COUNT(*), json_group_array(json_array({names})) \
         FROM (SELECT rowid AS rowid_, {names} {remaining} LIMIT ({fitting}))"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use db::Store;

    /// Unacknowledged backfill files can exceed what PostgreSQL accepts in one statement.
    #[tokio::test]
    async fn long_rows_are_copied_in_smaller_batches() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        for (pack, length) in [(1_i64, 60_usize), (2, 60), (3, 500), (4, 99), (5, 1)] {
            let sql = "INSERT INTO latest (pack, records, body) VALUES ($1, 1, $2)";
            store.write(sql, &[pack.into(), "x".repeat(length).into()]).await.unwrap();
        }
        let next = next_rows("latest", "pack, body", &[("pack".to_owned(), true), ("body".to_owned(), false)], 100);
        let (mut last, mut counts) = (i64::MIN, Vec::new());
        for _ in 0..4 {
            let page = store.read(&next, &[last.into()]).await.unwrap().pop().unwrap();
            counts.push(page.int(1));
            last = page.int(0);
        }
        assert_eq!(counts, [2, 1, 2, 0]);
        let numbers = next_rows("latest", "pack", &[("pack".to_owned(), true)], 1);
        assert_eq!(store.read(&numbers, &[i64::MIN.into()]).await.unwrap()[0].int(1), 5, "numbers are not measured");
    }
}
