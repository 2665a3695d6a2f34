//! Pages through a chain in the database. Page sizes count entries, not table rows, because a row may be a pack.

use crate::{codes::BROKEN, packed::unpacked, repository::chains, row::LedgerRow};
use db::{Backend, Error, Store};
use errors::Fault;

pub use crate::repository::chains::chains_with_rows as chains;

/// The number of entries per page, not counting the rest of a pack.
pub const LINES: i64 = 2_000;

/// Returns errors for damaged SQLite ledger rows that paging through the chains would miss. A row whose `chain` is not text
/// belongs to no chain, and a text `seq` sorts after all numbers. Always empty on PostgreSQL.
///
/// # Errors
/// The database failed.
pub(super) async fn misplaced(store: &Store) -> Result<Vec<Fault>, Error> {
    if store.backend() != Backend::Sqlite {
        return Ok(Vec::new());
    }
    let fault = |text: &str, chain: &str| Fault::new(BROKEN, text).in_file(chain).hint("the row was inserted or modified");
    let mut faults = Vec::new();
    for row in chains::rows_with_damaged_chain(store).await? {
        faults.push(fault("this is the first row whose `chain` is not text", &row.chain).at_row(row.seq.unsigned_abs()));
    }
    for chain in chains(store).await? {
        if chains::last_seq(store, &chain).await?.is_some_and(|row| !row.is_intact) {
            faults.push(fault("the database has a row whose `seq` is not an integer", &chain));
        }
    }
    Ok(faults)
}

/// Returns about `lines` entries of a ledger chain after the sequence number `seq`, in order, from the database only. Empty at
/// the end of the chain.
///
/// # Errors
/// The database failed.
pub async fn entries_after(store: &Store, chain: &str, seq: i64, lines: i64) -> Result<Vec<LedgerRow>, Error> {
    Ok(chains::rows_after(store, chain, seq, lines).await?.into_iter().flat_map(unpacked).filter(|line| line.seq > seq).collect())
}

/// Returns about `lines` entries of a ledger chain before the sequence number `seq`, newest first, from the database only.
/// Empty at the start of the chain.
///
/// `seq` must not be inside a pack (many entries in one row). Pass the first entry of an append, or the oldest entry of a page
/// already read.
///
/// # Errors
/// The database failed.
pub async fn before(store: &Store, chain: &str, seq: i64, lines: i64) -> Result<Vec<LedgerRow>, Error> {
    Ok(chains::rows_before(store, chain, seq, lines).await?.into_iter().flat_map(unpacked).rev().collect())
}

/// Returns the newest entry of a ledger chain before the sequence number `seq` that matches `wanted`, or `None`. The archive is
/// not searched.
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

/// Returns the sequence number of a ledger chain's first entry in the database written at or after `moment` (Unix
/// milliseconds), or one past the last. Uses binary search, because entries are in time order and there is no index on time.
///
/// # Errors
/// The database failed.
pub async fn first_since(store: &Store, chain: &str, moment: i64) -> Result<i64, Error> {
    let mut low = entries_after(store, chain, 0, 1).await?.first().map_or(1, |line| line.seq);
    let mut high = chains::last_seq(store, chain).await?.map_or(0, |last| last.seq) + 1;
    while low < high {
        let middle = low.midpoint(high);
        match chains::write_time(store, chain, middle).await? {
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
