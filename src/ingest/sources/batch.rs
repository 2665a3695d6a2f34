//! The result of one read from a source: its rows, the rows that could not be decoded, and the next position.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use time::OffsetDateTime;

use crate::load::Load;
use errors::Fault;
use mapping::{Row, data::RowData};
use model::{clock, event::version::Rank};

/// A checkpoint from which a source resumes reading, opaque to everything but that source. It is stored only after every
/// record of the batch is confirmed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Position(pub Value);

/// A row that could not be decoded. Its errors hold the location. `raw` is the input as base64, used only for the dead
/// letter.
#[derive(Debug, Clone, PartialEq)]
pub struct BadRow {
    pub object: String,
    pub origin: String,
    pub faults: Vec<Fault>,
    pub raw: String,
}

/// The rows returned by one read of a source, with the position from which to continue.
#[derive(Debug, Default)]
pub struct Batch {
    pub rows: Vec<Row>,
    /// The read order of each row, if the source knows it from a file or a dead letter. Otherwise empty.
    pub order: Vec<ReadOrder>,
    /// Whether some rows may have been read before under the same origin, because a clock was set back.
    pub may_repeat: bool,
    pub bad: Vec<BadRow>,
    /// When reading a [list](super::Source::begin_list): the key columns of rows that exist but are not read. Their records
    /// are left unchanged.
    pub present: Vec<RowData>,
    /// The number of skipped non-data rows, such as totals and remarks, in files that were read to their end.
    pub skipped_rows: u64,
    /// The number of finished files without rows that contain a row-like element under another name.
    pub seem_renamed: u64,
    /// The position after this batch.
    pub next: Position,
    /// The full load or delta that the rows belong to, if the adapter distinguishes them.
    pub load: Option<Load>,
    /// Requests a reread from this point, in the form that [`Source::since`](super::Source::since) takes, because polling may
    /// have missed rows. An empty string means from the start.
    pub reread_from: Option<String>,
    /// Whether paging ended with far fewer rows than the server's reported total.
    pub is_below_total: bool,
    /// Whether pages shifted while being read, so that rows may have been skipped until the next poll.
    pub has_shifted: bool,
    /// For a file that is being reread: when its first read ended, in Unix milliseconds.
    pub first_read_at: Option<i64>,
    /// A file that failed during a reread and is skipped.
    pub skipped_file: Option<String>,
    /// Whether more data is available now. Otherwise the source waits for its next scheduled poll.
    pub more: bool,
}

impl Batch {
    /// Returns whether this batch asks for a reread of the whole source. A source does so when the adapter's columns or paging
    /// options have changed, so that the stored read position no longer applies.
    pub fn requests_full_reread(&self) -> bool {
        self.reread_from.as_deref() == Some("")
    }

    /// Returns the time that mapping scripts see as the current time. For a reread file it is that of the first read.
    pub fn clock(&self) -> OffsetDateTime {
        self.first_read_at.map_or_else(clock::now, first_read_clock)
    }
}

/// Converts the time of a first read, in Unix milliseconds, to the clock of mapping scripts. It is capped at now.
pub fn first_read_clock(at: i64) -> OffsetDateTime {
    let now = clock::now();
    OffsetDateTime::from_unix_timestamp_nanos(i128::from(at) * 1_000_000).map_or(now, |at| clock::in_china(at.min(now)))
}

/// Where a row comes in the order in which the hub first read its source.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReadOrder {
    /// The ingest position, or 0 if unknown.
    pub position: i64,
    pub rank: Rank,
}
