//! Reads a whole chain across the archive and the database, even while rows are being archived.

use std::collections::BTreeSet;

use crate::{
    archive::{self, Part, index},
    packed::unpacked,
    page,
    repository::{archive::part_after, chains},
    row::LedgerRow,
};
use db::{Error, Store};
use errors::Fault;
use model::clock;

/// The next segment of a chain after a given row.
pub(super) enum ChainSegment {
    /// An archive part. It may start before that row if it was archived a moment ago.
    Archived(Part),
    /// Rows of the table; none at the end.
    Stored(Vec<LedgerRow>),
}

/// Returns what follows entry `seq` in a ledger chain: the archive file that holds the next entries, or else a page of database
/// rows. Queries the database first: an archive file is registered before its rows are deleted, so no row can be missed.
pub(super) async fn next_segment(store: &Store, chain: &str, seq: i64) -> Result<ChainSegment, Error> {
    let rows = chains::rows_after(store, chain, seq, page::LINES).await?;
    Ok(part_after(store, chain, seq).await?.map_or(ChainSegment::Stored(rows), ChainSegment::Archived))
}

/// Lists the names of the audit ledger's hash chains that have rows in the database or the archive, with or without a signed
/// head.
///
/// # Errors
/// The database failed.
pub async fn chains(store: &Store) -> Result<BTreeSet<String>, Error> {
    let stored = page::chains(store).await?;
    Ok(archive::parts_with_errors(store).await?.0.into_iter().map(|part| part.chain).chain(stored).collect())
}

/// Returns errors for ledger rows and archive file records in the database that are so damaged that reading the chains in order
/// would miss them.
///
/// # Errors
/// The database failed.
pub async fn unreachable_errors(store: &Store) -> Result<Vec<Fault>, Error> {
    let rows = page::misplaced(store).await?;
    Ok([rows, archive::parts_with_errors(store).await?.1].concat())
}

/// A filter for the ledger rows of one day, `yyyy-mm-dd`.
#[derive(Debug, Clone, Copy)]
pub enum DayFilter<'a> {
    /// The rows about records read on that day, whenever the rows were written.
    BookDate(&'a str),
    Written(&'a str),
}

impl DayFilter<'_> {
    pub fn has(self, line: &LedgerRow) -> bool {
        match self {
            Self::BookDate(day) => line.bookdate == day,
            Self::Written(day) => clock::day_of(line.at) == day,
        }
    }

    async fn is_not_in(self, store: &Store, part: &Part) -> Result<bool, Error> {
        match self {
            Self::BookDate(day) => index::lacks_day(store, part, day).await,
            Self::Written(day) => Ok(day < clock::day_of(part.since).as_str() || clock::day_of(part.until).as_str() < day),
        }
    }
}

/// Returns the next entries of a ledger chain after `seq`, from the archive or the database, and the sequence number to
/// continue from. Returns `None` at the end.
///
/// A modified or unreadable archive file is added to `faults`, and the sequence number comes from the database, not the file.
/// With `day`, archive files without that day are skipped, but entries of other days may still be returned.
///
/// # Errors
/// The database failed.
pub async fn read_after(
    store: &Store,
    chain: &str,
    seq: i64,
    day: Option<DayFilter<'_>>,
    faults: &mut Vec<Fault>,
) -> Result<Option<(Vec<LedgerRow>, i64)>, Error> {
    match next_segment(store, chain, seq).await? {
        ChainSegment::Archived(part) => {
            if let Some(day) = day
                && day.is_not_in(store, &part).await?
            {
                return Ok(Some((Vec::new(), part.last)));
            }
            let (lines, error) = match part.lines_after(store, seq).await {
                Ok((lines, is_changed)) => (lines, is_changed.then(|| part.changed())),
                Err(error) => (Vec::new(), Some(error)),
            };
            faults.extend(error.map(|error| error.fault()));
            Ok(Some((lines, part.last)))
        }
        ChainSegment::Stored(rows) => {
            let lines: Vec<LedgerRow> = rows.into_iter().flat_map(unpacked).filter(|line| line.seq > seq).collect();
            Ok(lines.last().map(|line| line.seq).map(|last| (lines, last)))
        }
    }
}
