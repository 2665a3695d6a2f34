//! Reads rows that may be damaged.
//!
//! SQLite allows any value in any column. [`Row`] panics on a wrong type, and one invalid UTF-8 string fails the whole
//! statement. Here such a row is returned with the others and flagged.
//!
//! `kinds` has one character per column: `t` for text and `n` for a number.

use crate::codes::BROKEN;
use db::{Arg, Backend, Error, Row, Store};
use errors::Fault;

/// The largest plausible magnitude of a ledger number. Sums of smaller values cannot overflow.
pub(super) const MAX_NUMBER: i64 = 1 << 50;

/// A result row that may be damaged. A damaged row's values are best-effort, to help locate it.
pub(super) struct CheckedRow {
    row: Row,
    kinds: &'static str,
    pub is_intact: bool,
}

impl CheckedRow {
    /// Wraps a result row, and marks it as damaged unless each column has the type that `kinds` gives it: `t` for text, or `n`
    /// for an integer of plausible size.
    fn plain(row: Row, kinds: &'static str) -> Self {
        let is_intact = kinds.char_indices().all(|(column, kind)| match kind {
            't' => row.checked::<Option<&str>>(column).is_some(),
            _ => is_number(&row, column),
        });
        Self { row, kinds, is_intact }
    }

    /// Wraps a result row of the [`as_bytes`] fallback query. Marks it as damaged if a column has another type than `kinds`
    /// gives it (`t` text, `n` integer), invalid UTF-8, or an implausibly large number.
    fn of_bytes(row: Row, kinds: &'static str) -> Self {
        let is_intact = row.int(kinds.len()) == 1
            && kinds.char_indices().all(|(column, kind)| match kind {
                't' => str::from_utf8(row.checked::<&[u8]>(column).unwrap_or_default()).is_ok(),
                _ => is_number(&row, column),
            });
        Self { row, kinds, is_intact }
    }

    /// Returns a column as text, replacing invalid UTF-8. Empty for NULL or an unreadable value.
    pub fn text(&self, column: usize) -> String {
        let of_bytes = || String::from_utf8_lossy(self.row.checked::<&[u8]>(column).unwrap_or_default()).into_owned();
        self.row.checked::<String>(column).unwrap_or_else(of_bytes)
    }

    /// Returns a column as an integer, clamped to ±2^50. It is 0 for NULL or an unreadable value.
    pub fn int(&self, column: usize) -> i64 {
        self.row.checked::<i64>(column).unwrap_or_default().clamp(-MAX_NUMBER, MAX_NUMBER)
    }

    /// Builds the error for a damaged row. Its location is the first column, and the second if that is a number.
    pub fn fault(&self, table: &str) -> Fault {
        let fault = Fault::new(BROKEN, format!("a row of `{table}` has a damaged value"));
        let fault = fault.in_file(self.text(0)).hint("compare with a backup of the database");
        if self.kinds.starts_with("tn") { fault.at_row(self.int(1).unsigned_abs()) } else { fault }
    }
}

fn is_number(row: &Row, column: usize) -> bool {
    row.checked::<Option<i64>>(column).is_some_and(|number| (-MAX_NUMBER..=MAX_NUMBER).contains(&number.unwrap_or_default()))
}

/// Runs a query like [`Store::read`], but flags rows with damaged values instead of failing. `kinds` has one character per
/// column: `t` for text and `n` for an integer.
pub(super) async fn read(store: &Store, kinds: &'static str, sql: &str, args: &[Arg]) -> Result<Vec<CheckedRow>, Error> {
    let result = Box::pin(store.read(sql, args)).await;
    Box::pin(check_rows(result, store, kinds, sql, args)).await
}

/// Runs a query and flags rows with damaged values instead of failing. Returns no rows if `table` does not exist. `kinds` has
/// one character per column: `t` for text and `n` for an integer.
pub(super) async fn read_if_exists(
    store: &Store,
    table: &str,
    kinds: &'static str,
    sql: &str,
    args: &[Arg],
) -> Result<Vec<CheckedRow>, Error> {
    let result = Box::pin(store.read_if_exists(table, sql, args)).await;
    Box::pin(check_rows(result, store, kinds, sql, args)).await
}

/// Returns all rows, or the error of the first damaged one. For results that would be wrong without one of them.
pub(super) fn require_intact(table: &str, rows: Vec<CheckedRow>) -> Result<Vec<CheckedRow>, Error> {
    let fault = rows.iter().find(|row| !row.is_intact).map(|row| Error::Incompatible(Box::new(row.fault(table))));
    fault.map_or(Ok(rows), Err)
}

/// Builds a query that returns one row for each distinct value of `table.column`, which must be an index's leading column. It
/// skips from value to value instead of scanning the table. `columns` is the select list, in which the name `one` stands for
/// the value.
pub(super) fn distinct_values_sql(table: &str, column: &str, columns: &str) -> String {
    format!(
        "WITH RECURSIVE seen(one) AS (SELECT MIN({column}) FROM {table} \
         UNION ALL SELECT (SELECT MIN({column}) FROM {table} WHERE {column} > one) FROM seen WHERE one IS NOT NULL) \
         SELECT {columns} FROM seen WHERE one IS NOT NULL"
    )
}

async fn check_rows(
    result: Result<Vec<Row>, Error>,
    store: &Store,
    kinds: &'static str,
    sql: &str,
    args: &[Arg],
) -> Result<Vec<CheckedRow>, Error> {
    let is_sqlite = store.backend() == Backend::Sqlite;
    match result {
        Ok(rows) => {
            let rows: Vec<CheckedRow> = rows.into_iter().map(|row| CheckedRow::plain(row, kinds)).collect();
            if !is_sqlite || rows.iter().all(|row| row.is_intact) {
                return Ok(rows);
            }
        }
        Err(Error::Failed(_)) if is_sqlite => {}
        Err(error) => return Err(error),
    }
    // Fall back to the slower byte query. Only a row's content marks it as damaged, never a failure: this query either fails
    // too or returns intact rows unchanged.
    let rows = store.read(&as_bytes(kinds, sql), args).await?;
    Ok(rows.into_iter().map(|row| CheckedRow::of_bytes(row, kinds)).collect())
}

/// Wraps the SQLite query `sql` so that text is returned as bytes. An added last column says whether each value has the type in
/// `kinds` (`t` text, `n` integer) or is NULL. Correct bytes with a wrong type are damage too, because no search finds them.
fn as_bytes(kinds: &str, sql: &str) -> String {
    let (mut names, mut values, mut type_checks) = (Vec::new(), Vec::new(), Vec::new());
    for (column, kind) in kinds.char_indices() {
        let (cast, type_name) = if kind == 't' { ("BLOB", "text") } else { ("INTEGER", "integer") };
        names.push(format!("c{column}"));
        values.push(format!("CAST(c{column} AS {cast})"));
        type_checks.push(format!("typeof(c{column}) IN ('{type_name}', 'null')"));
    }
    format!(
        "WITH answer({}) AS ({sql}) SELECT {}, {} FROM answer",
        names.join(", "),
        values.join(", "),
        type_checks.join(" AND ")
    )
}

#[cfg(test)]
mod tests {
    use settings::keys::Keys;

    use super::*;
    use crate::{actor::Actor, full_chain, root, trace, verify::verify_by};

    /// Creates a chain `operator` with three rows and a root, and rows in other tables for an event `e` and a delivery.
    async fn filled(dir: &std::path::Path, keys: &Keys) -> Store {
        let store = Store::scratch(dir).await.unwrap();
        let mut tx = store.begin().await.unwrap();
        for _ in 0..3 {
            Actor::new("li", keys).record_decision(&mut tx, "", serde_json::json!({})).await.unwrap();
        }
        tx.commit().await.unwrap();
        root::store_if_due(&store, keys).await.unwrap();
        for sql in [
            "INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) \
             VALUES ('deliver.bank', 2, 1, 'delivered', 'e', '', '', '', '{}', '')",
            "INSERT INTO ledger_checkpoint (chain, seq, hash, at, signature) VALUES ('deliver.bank', 2, '', 0, '')",
            "INSERT INTO ledger_part (chain, first, last, before, hash, since, until, file, bytes) \
             VALUES ('deliver.bank', 1, 1, '', '', 0, 0, 'f', 0)",
            "INSERT INTO receipt (delivery_id, subscription, at, receipt) VALUES ('457fda45d9f3f8809f761ca367b10e32', 'bank', 1, '')",
        ] {
            store.write(sql, &[]).await.unwrap();
        }
        store
    }

    /// A damaged value must give an error with its location, not a panic or a hint to migrate.
    #[tokio::test]
    async fn damaged_value_is_located_and_other_chains_are_verified() {
        let values = ["x'61fd'", "CAST(x'61fd' AS TEXT)", "2.5", "9223372036854775807"];
        for (table, column, values, expected) in [
            ("ledger_root", "root", &values[..2], "ledger_root:1:"),
            ("ledger_root", "seq", &values[..], "ledger_root:"),
            ("receipt", "subscription", &values[..2], "a\u{fffd}: a row of `receipt`"),
            ("ledger_head", "hash", &values[..2], "operator:3: a signed head or checkpoint cannot be read"),
            ("ledger_checkpoint", "chain", &values[..2], "a\u{fffd}:2: a signed head or checkpoint cannot be read"),
            ("ledger_checkpoint", "seq", &values[..], "a signed head or checkpoint cannot be read"),
            ("ledger_part", "last", &values[..], "deliver.bank:1: a row of `ledger_part`"),
            ("ledger_part", "file", &values[..2], "deliver.bank:1: a row of `ledger_part`"),
            ("ledger", "chain", &values[..2], "a\u{fffd}:2: this is the first row whose `chain` is not text"),
            ("ledger", "seq", &values[..], "deliver.bank: the database has a row whose `seq` is not an integer"),
        ] {
            for value in values {
                let (dir, keys) = (tempfile::tempdir().unwrap(), Keys::dry_run());
                let store = Box::pin(filled(dir.path(), &keys)).await;
                let condition = if table == "ledger" { "event_id = 'e'" } else { "true" };
                let change = format!("UPDATE {table} SET {column} = {value} WHERE {condition}");
                store.write(&change, &[]).await.unwrap();
                let report = Box::pin(verify_by(&store, &keys.signers())).await.unwrap();
                assert!(report.faults.iter().any(|fault| fault.to_string().contains(expected)), "{change}: {report:?}");
                // The last row does not match a head with a different hash.
                assert_eq!(report.rows, if table == "ledger_head" { 2 } else { 3 }, "{change}");
                root::store_if_due(&store, &keys).await.unwrap();
                assert!(full_chain::chains(&store).await.unwrap().contains("operator"), "{change}");
            }
        }
    }

    #[tokio::test]
    async fn trace_reports_the_damaged_row_it_needs() {
        for (change, id, expected) in [
            ("ledger SET at = 'x' WHERE event_id = 'e'", "e", "deliver.bank:2: a row of `ledger`"),
            ("receipt SET at = 'x'", "457fda45d9f3f8809f761ca367b10e32", "10e32: a row of `receipt`"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let store = Box::pin(filled(dir.path(), &Keys::dry_run())).await;
            store.write(&format!("UPDATE {change}"), &[]).await.unwrap();
            let fault = Box::pin(trace::trace(&store, id)).await.unwrap_err().fault();
            assert!(fault.code == BROKEN && fault.to_string().contains(expected), "{change}: {fault}");
        }
    }
}
