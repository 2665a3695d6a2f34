//! A chain as the store has it, page by page. A page is measured by the numbers of its lines, for a row of the table may be a pack.

use super::{line::Line, packed::unpacked};
use crate::{Error, Store};

/// Lines of a page, but for the rest of a pack.
pub const LINES: i64 = 2_000;

/// The chains of which the store has anything, with or without a signed end.
///
/// # Errors
/// The store failed.
pub async fn chains(store: &Store) -> Result<Vec<String>, Error> {
    let (mut chains, mut found) = (Vec::new(), store.read("SELECT MIN(chain) FROM ledger", &[]).await?);
    while let Some(chain) = found.first().and_then(|row| row.optional_text(0)) {
        found = store.read("SELECT MIN(chain) FROM ledger WHERE chain > $1", &[chain.as_str().into()]).await?;
        chains.push(chain);
    }
    Ok(chains)
}

/// Rows of the table: the next one behind a line, and those that end within so many lines of it.
pub(super) async fn rows(store: &Store, chain: &str, seq: i64, lines: i64) -> Result<Vec<Line>, Error> {
    let columns = Line::COLUMNS;
    let sql = format!(
        "SELECT {columns} FROM ledger WHERE chain = $1 AND seq > $2 \
         AND seq < (SELECT MIN(seq) FROM ledger WHERE chain = $1 AND seq > $2) + $3 ORDER BY seq"
    );
    Ok(store.read(&sql, &[chain.into(), seq.into(), lines.into()]).await?.iter().map(Line::of).collect())
}

/// About so many lines behind one, in their order; none at the end.
///
/// # Errors
/// The store failed.
pub async fn behind(store: &Store, chain: &str, seq: i64, lines: i64) -> Result<Vec<Line>, Error> {
    Ok(rows(store, chain, seq, lines).await?.into_iter().flat_map(unpacked).filter(|line| line.seq > seq).collect())
}

/// About so many lines before the first of a batch or of a page, the newest first; none at the beginning.
///
/// # Errors
/// The store failed.
pub async fn before(store: &Store, chain: &str, seq: i64, lines: i64) -> Result<Vec<Line>, Error> {
    let columns = Line::COLUMNS;
    let sql = format!(
        "SELECT {columns} FROM ledger WHERE chain = $1 AND seq < $2 \
         AND seq > (SELECT MAX(seq) FROM ledger WHERE chain = $1 AND seq < $2) - $3 ORDER BY seq"
    );
    let rows = store.read(&sql, &[chain.into(), seq.into(), lines.into()]).await?;
    Ok(rows.iter().map(Line::of).flat_map(unpacked).rev().collect())
}

/// Going back from there, the first line that is wanted.
///
/// # Errors
/// The store failed.
pub async fn find(store: &Store, chain: &str, mut seq: i64, wanted: impl Fn(&Line) -> bool) -> Result<Option<Line>, Error> {
    loop {
        let page = before(store, chain, seq, LINES).await?;
        let Some(oldest) = page.last() else { return Ok(None) };
        seq = oldest.seq;
        if let Some(line) = page.into_iter().find(&wanted) {
            return Ok(Some(line));
        }
    }
}

/// When a line was written, or the next one that the store has.
pub(super) async fn at(store: &Store, chain: &str, seq: i64) -> Result<Option<i64>, Error> {
    let sql = "SELECT at FROM ledger WHERE chain = $1 AND seq >= $2 ORDER BY seq LIMIT 1";
    Ok(store.read(sql, &[chain.into(), seq.into()]).await?.first().map(|row| row.int(0)))
}

/// The first line that is not older than a moment; one behind the last where all are. Lines follow one another in time: it is found by
/// halves, without an index.
///
/// # Errors
/// The store failed.
pub async fn first_since(store: &Store, chain: &str, moment: i64) -> Result<i64, Error> {
    let mut low = behind(store, chain, 0, 1).await?.first().map_or(1, |line| line.seq);
    let last = store.read("SELECT MAX(seq) FROM ledger WHERE chain = $1", &[chain.into()]).await?;
    let mut high = last.first().map_or(0, |row| row.int(0)) + 1;
    while low < high {
        let middle = low.midpoint(high);
        match at(store, chain, middle).await? {
            Some(at) if at < moment => low = middle + 1,
            _ => high = middle,
        }
    }
    Ok(low)
}
