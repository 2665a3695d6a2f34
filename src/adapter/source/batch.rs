//! What one read of a source gives: rows, those that could not be decoded, and the position behind them.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use time::OffsetDateTime;

use crate::load::Load;
use base::{clock, error::Fault};
use map::{Row, data::Data};

/// Where to read on; opaque outside the source that made it. Stored only after every record of the batch is confirmed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Position(pub Value);

/// A row that could not be decoded. Its faults hold the place; `raw` is the input as base64, for the dead letters only.
#[derive(Debug, Clone, PartialEq)]
pub struct BadRow {
    pub object: String,
    pub origin: String,
    pub faults: Vec<Fault>,
    pub raw: String,
}

/// What one read gave.
#[derive(Debug, Default)]
pub struct Batch {
    pub rows: Vec<Row>,
    pub bad: Vec<BadRow>,
    /// Of a [list](super::Source::begin_list): the key columns of rows that are there and are not read. Their records stay as they are.
    pub present: Vec<Data>,
    /// Rows of a file that was read to its end that are no records: totals, remarks below a table.
    pub passed_over: u64,
    /// Files that were read to their end and have no rows, but what looks like one under another name.
    pub seem_renamed: u64,
    /// The position after this batch.
    pub next: Position,
    /// What full load or delta the rows belong to, where the adapter tells them apart.
    pub load: Option<Load>,
    /// From where the source is to be read again, as [`Source::since`](super::Source::since) takes it: rows came there that the normal reading may have missed.
    /// Empty for its start.
    pub again: Option<String>,
    /// The pages have ended well below what their server counts.
    pub is_below_total: bool,
    /// The pages have shifted while they were read: rows may have been passed over, which only the next poll would bring.
    pub has_shifted: bool,
    /// Of a file that is read again.
    pub first_read: Option<FirstRead>,
    /// A file that was to be read again, fails, and is passed over.
    pub unread: Option<String>,
    /// More is waiting now; else the source may rest until its schedule says otherwise.
    pub more: bool,
}

impl Batch {
    /// Whether the adapter names other columns or pages than the position is of, so that all is to be read again.
    pub(crate) fn begins_anew(&self) -> bool {
        self.again.as_deref() == Some("")
    }
}

/// Where a file stands among those of its system.
#[derive(Debug, Clone, Copy)]
pub struct FirstRead {
    /// When it was read to its end, in milliseconds since 1970.
    pub at: i64,
    /// A file came after it that is not read behind it now: one of another object, or one that was not asked for.
    pub is_overtaken: bool,
}

impl FirstRead {
    /// What the clock of programs says of it: dated today, its rows would undo all that came since, deletions too.
    pub(crate) fn clock(self) -> OffsetDateTime {
        let now = clock::now();
        let then = OffsetDateTime::from_unix_timestamp_nanos(i128::from(self.at) * 1_000_000);
        then.map_or(now, |then| clock::in_china(then.min(now)))
    }
}
