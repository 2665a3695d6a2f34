//! Pages through a chain in the database. Page sizes count entries, not table rows, because a row may be a pack.

use super::{
    damage::{self, CheckedRow},
    line::LedgerRow,
    packed::unpacked,
    verify::BROKEN,
};
use db::{Backend, Error, Store};
use errors::Fault;

/// The number of entries per page, not counting the rest of a pack.
pub const LINES: i64 = 2_000;

/// Lists the chains that have rows in the database, with or without a signed head.
///
/// # Errors
/// The database failed.
pub async fn chains(store: &Store) -> Result<Vec<String>, Error> {
    let rows = damage::read(store, "t", &damage::distinct_values_sql("ledger", "chain", "one"), &[]).await?;
    Ok(rows.iter().filter(|row| row.is_intact).map(|row| row.text(0)).collect())
}

/// Returns errors for SQLite rows that paging would miss. A row whose `chain` is not text belongs to no chain, and a text
/// `seq` sorts after all numbers.
///
/// # Errors
/// The database failed.
pub(super) async fn misplaced(store: &Store) -> Result<Vec<Fault>, Error> {
    if store.backend() != Backend::Sqlite {
        return Ok(Vec::new());
    }
    let fault = |text: &str, chain: &str| Fault::new(BROKEN, text).in_file(chain).hint("the row was inserted or modified");
    let mut faults = Vec::new();
    let sql = damage::distinct_values_sql(
        "ledger",
        "chain",
        "one, CAST((SELECT MIN(seq) FROM ledger WHERE chain = one AND seq BETWEEN 0 AND $1) AS INTEGER)",
    );
    for row in damage::read(store, "tn", &sql, &[damage::MAX_NUMBER.into()]).await? {
        if !row.is_intact {
            faults.push(fault("this is the first row whose `chain` is not text", &row.text(0)).at_row(row.int(1).unsigned_abs()));
        }
    }
    for chain in chains(store).await? {
        if last(store, &chain).await?.is_some_and(|row| !row.is_intact) {
            faults.push(fault("the database has a row whose `seq` is not an integer", &chain));
        }
    }
    Ok(faults)
}

/// The highest `seq` of a chain.
async fn last(store: &Store, chain: &str) -> Result<Option<CheckedRow>, Error> {
    Ok(damage::read(store, "n", "SELECT MAX(seq) FROM ledger WHERE chain = $1", &[chain.into()]).await?.pop())
}

/// Returns the next table row after `seq`, and the rows that end within `lines` entries of it. Packs are not expanded.
pub(super) async fn rows(store: &Store, chain: &str, seq: i64, lines: i64) -> Result<Vec<LedgerRow>, Error> {
    let columns = LedgerRow::COLUMNS;
    let sql = format!(
        "SELECT {columns} FROM ledger WHERE chain = $1 AND seq > $2 \
         AND seq < (SELECT MIN(seq) FROM ledger WHERE chain = $1 AND seq > $2) + $3 ORDER BY seq"
    );
    let rows = damage::read(store, LedgerRow::KINDS, &sql, &[chain.into(), seq.into(), lines.into()]).await?;
    let line = |row: &CheckedRow| {
        if row.is_intact { LedgerRow::of(row) } else { LedgerRow::unreadable(chain, row.int(1), &row.text(9)) }
    };
    Ok(rows.iter().map(line).collect())
}

/// Returns about `lines` entries after `seq`, in order. Empty at the end of the chain.
///
/// # Errors
/// The database failed.
pub async fn entries_after(store: &Store, chain: &str, seq: i64, lines: i64) -> Result<Vec<LedgerRow>, Error> {
    Ok(rows(store, chain, seq, lines).await?.into_iter().flat_map(unpacked).filter(|line| line.seq > seq).collect())
}

/// Returns about `lines` entries before `seq`, newest first. `seq` must be the start of a batch or page. Empty at the start
/// of the chain.
///
/// # Errors
/// The database failed.
pub async fn before(store: &Store, chain: &str, seq: i64, lines: i64) -> Result<Vec<LedgerRow>, Error> {
    let columns = LedgerRow::COLUMNS;
    let sql = format!(
        "SELECT {columns} FROM ledger WHERE chain = $1 AND seq < $2 \
         AND seq > (SELECT MAX(seq) FROM ledger WHERE chain = $1 AND seq < $2) - $3 ORDER BY seq"
    );
    let rows = damage::read(store, LedgerRow::KINDS, &sql, &[chain.into(), seq.into(), lines.into()]).await?;
    Ok(damage::require_intact("ledger", rows)?.iter().map(LedgerRow::of).flat_map(unpacked).rev().collect())
}

/// Searches backwards from `seq` for the first entry that matches `wanted`.
///
/// # Errors
/// The database failed.
pub async fn find(
    store: &Store,
    chain: &str,
    mut seq: i64,
    wanted: impl Fn(&LedgerRow) -> bool,
) -> Result<Option<LedgerRow>, Error> {
    loop {
        let page = before(store, chain, seq, LINES).await?;
        let Some(oldest) = page.last() else { return Ok(None) };
        seq = oldest.seq;
        if let Some(line) = page.into_iter().find(&wanted) {
            return Ok(Some(line));
        }
    }
}

/// Returns the write time of entry `seq`, or of the next one in the database.
pub(super) async fn at(store: &Store, chain: &str, seq: i64) -> Result<Option<i64>, Error> {
    let sql = "SELECT at FROM ledger WHERE chain = $1 AND seq >= $2 ORDER BY seq LIMIT 1";
    Ok(damage::read(store, "n", sql, &[chain.into(), seq.into()]).await?.first().map(|row| row.int(0)))
}

/// Returns the sequence number of the first entry written at or after `moment`, or one past the last. Uses binary search,
/// because entries are in time order and there is no index on time.
///
/// # Errors
/// The database failed.
pub async fn first_since(store: &Store, chain: &str, moment: i64) -> Result<i64, Error> {
    let mut low = entries_after(store, chain, 0, 1).await?.first().map_or(1, |line| line.seq);
    let mut high = last(store, chain).await?.map_or(0, |row| row.int(0)) + 1;
    while low < high {
        let middle = low.midpoint(high);
        match at(store, chain, middle).await? {
            Some(at) if at < moment => low = middle + 1,
            _ => high = middle,
        }
    }
    Ok(low)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One flipped bit must not abort a verification without a location.
    #[tokio::test]
    async fn undecodable_row_is_returned_as_unreadable() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) \
                   VALUES ('router.0', $1, 7, 'received', 'e', '', '2017-07-03', '低保', '{}', 'h')";
        for seq in 1..=4_i64 {
            store.write(sql, &[seq.into()]).await.unwrap();
        }
        let intact: Vec<LedgerRow> = before(&store, "router.0", 5, LINES).await.unwrap().into_iter().rev().collect();
        assert_eq!(entries_after(&store, "router.0", 0, LINES).await.unwrap(), intact);
        // Wrong types come first, because they do not fail the statement.
        for (change, unreadable) in [
            ("at = '7h' WHERE seq = 1", 1_usize),
            ("event_id = CAST(event_id AS BLOB) WHERE seq = 2", 2),
            ("body = CAST(x'7bfd' AS TEXT) WHERE seq = 3", 3),
        ] {
            store.write(&format!("UPDATE ledger SET {change}"), &[]).await.unwrap();
            let mut expected = intact.clone();
            for line in &mut expected[..unreadable] {
                *line = LedgerRow::unreadable("router.0", line.seq, "h");
            }
            assert_eq!(entries_after(&store, "router.0", 0, LINES).await.unwrap(), expected, "{change}");
        }
        store.write("DROP TABLE ledger", &[]).await.unwrap();
        std::assert_matches!(
            entries_after(&store, "router.0", 0, LINES).await,
            Err(Error::Failed(_)),
            "a failed statement is not a damaged row"
        );
    }
}
