//! A chain from its first line to its last, through archive and store, while lines move from the one to the other.

use std::collections::BTreeSet;

use super::{
    archive::{self, Part, index},
    line::Line,
    packed::unpacked,
    page,
};
use crate::{Error, Store};
use base::{clock, error::Fault};

/// What follows a line.
pub(super) enum Piece {
    /// It may begin before that line, if it was closed a moment ago.
    Archived(Part),
    /// Rows of the table; none at the end.
    Stored(Vec<Line>),
}

/// The store is asked first: a part is noted before its rows go, so what the store lacks the archive has by then.
pub(super) async fn piece(store: &Store, chain: &str, seq: i64) -> Result<Piece, Error> {
    let rows = page::rows(store, chain, seq, page::LINES).await?;
    Ok(archive::behind(store, chain, seq).await?.map_or(Piece::Stored(rows), Piece::Archived))
}

/// The chains of which store or archive have anything, with or without a signed end.
///
/// # Errors
/// The store failed.
pub async fn chains(store: &Store) -> Result<BTreeSet<String>, Error> {
    let stored = page::chains(store).await?;
    Ok(archive::listed(store).await?.0.into_iter().map(|part| part.chain).chain(stored).collect())
}

/// Faults for the rows and parts that are too damaged to be met on the way through these chains.
///
/// # Errors
/// The store failed.
pub async fn left_out(store: &Store) -> Result<Vec<Fault>, Error> {
    let rows = page::misplaced(store).await?;
    Ok([rows, archive::listed(store).await?.1].concat())
}

/// The lines of one day, `yyyy-mm-dd`.
#[derive(Debug, Clone, Copy)]
pub enum Day<'a> {
    /// Those about the records that were read on it, whenever they were written.
    OfTheBooks(&'a str),
    Written(&'a str),
}

impl Day<'_> {
    pub fn has(self, line: &Line) -> bool {
        match self {
            Self::OfTheBooks(day) => line.bookdate == day,
            Self::Written(day) => clock::day_of(line.at) == day,
        }
    }

    async fn is_not_in(self, store: &Store, part: &Part) -> Result<bool, Error> {
        match self {
            Self::OfTheBooks(day) => index::lacks(store, part, day).await,
            Self::Written(day) => Ok(day < clock::day_of(part.since).as_str() || clock::day_of(part.until).as_str() < day),
        }
    }
}

/// Some lines behind one, in their order, and behind which to go on; nothing at the end. Where a part ends the store says, not its
/// file, which may have been changed. That, or that it cannot be read and so gives no lines, is added to `faults`.
/// Where only one day is wanted, a part without it is not opened; lines of other days may still come.
///
/// # Errors
/// The store failed.
pub async fn behind(
    store: &Store,
    chain: &str,
    seq: i64,
    day: Option<Day<'_>>,
    faults: &mut Vec<Fault>,
) -> Result<Option<(Vec<Line>, i64)>, Error> {
    match piece(store, chain, seq).await? {
        Piece::Archived(part) => {
            if let Some(day) = day
                && day.is_not_in(store, &part).await?
            {
                return Ok(Some((Vec::new(), part.last)));
            }
            let (lines, error) = match part.lines_behind(store, seq).await {
                Ok((lines, is_changed)) => (lines, is_changed.then(|| part.changed())),
                Err(error) => (Vec::new(), Some(error)),
            };
            faults.extend(error.map(|error| error.fault()));
            Ok(Some((lines, part.last)))
        }
        Piece::Stored(rows) => {
            let lines: Vec<Line> = rows.into_iter().flat_map(unpacked).filter(|line| line.seq > seq).collect();
            Ok(lines.last().map(|line| line.seq).map(|last| (lines, last)))
        }
    }
}
