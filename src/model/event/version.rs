//! Orders the versions of one record.
//!
//! Two orders are known. The source gives each version a time, and the hub knows in which order it read them. The source's time
//! normally decides, and the read order breaks ties. [`Version::supersedes`] lists the cases in which the time is no evidence.

mod position;
mod rank;
#[cfg(test)]
mod tests;

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use super::Event;
use crate::clock;
pub use position::{last_position, reserve_positions, resume_after};
pub use rank::{FileName, Rank};

/// How far a source's clock may be ahead of the hub's before its times are distrusted, in milliseconds.
const CLOCK_SKEW_MS: i64 = 300_000;
/// How much older than the read of a future-dated version its correction may be, in milliseconds. Files are often dated at
/// the start of the previous day.
const CORRECTION_AGE_MS: i64 = 2 * clock::DAY_MS;

/// Why a version exists, which determines what its time means. The numbers are stored in the database.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Cause {
    /// The source reported a change.
    #[default]
    Source = 0,
    /// The record has no time of its own, and is dated by the hub's clock.
    Clock = 1,
    /// A full load lists the record.
    Snapshot = 2,
    /// A full load lacks the record, so the hub deleted it.
    Absent = 3,
    /// A bank's response that the router has ordered after its payment, whatever their dates.
    Response = 4,
}

impl Cause {
    /// Converts a stored number. An unknown one gives [`Self::Source`].
    pub fn from_number(number: i64) -> Self {
        [Self::Clock, Self::Snapshot, Self::Absent, Self::Response]
            .into_iter()
            .find(|cause| *cause as i64 == number)
            .unwrap_or_default()
    }
}

/// How the hub came to read a version. An adapter attaches it to each event, and partners never receive it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Provenance {
    /// The [ingest position](reserve_positions) of the row at its first read, or 0 if unknown. A reread keeps it.
    pub position: i64,
    pub rank: Rank,
    pub cause: Cause,
    /// The latest source time that this version replaces, if that is not its own time.
    pub replaces_until: Option<i64>,
    /// Whether the record is delivered even if it is unchanged.
    pub redeliver: bool,
}

impl From<Provenance> for String {
    fn from(Provenance { position, rank, cause, replaces_until, redeliver }: Provenance) -> Self {
        // Hexadecimal, because a long decimal number looks like an ID number to the redaction of logs.
        let until = replaces_until.map(|until| format!("{until:x}")).unwrap_or_default();
        format!("{position:x}.{:x}.{}.{until}.{}", rank.0, cause as i64, u8::from(redeliver))
    }
}

impl TryFrom<String> for Provenance {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let mut parts = text.split('.').map(|part| u64::from_str_radix(part, 16).ok().map(u64::cast_signed));
        let [Some(position), Some(rank), Some(cause), replaces_until, Some(redeliver)] =
            std::array::from_fn(|_| parts.next().flatten())
        else {
            return Err("not a provenance");
        };
        Ok(Self { position, rank: Rank(rank), cause: Cause::from_number(cause), replaces_until, redeliver: redeliver != 0 })
    }
}

/// Everything that orders one version of a record against another.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Version {
    /// The `sequence` that the mapping script gave it: a time in Unix milliseconds, or a counter.
    pub source_time: i64,
    pub provenance: Provenance,
}

impl Version {
    /// Returns the version of an event that no router has changed yet.
    pub fn of<R>(event: &Event<R>) -> Self {
        Self { source_time: event.sequence, provenance: event.provenance.unwrap_or_default() }
    }

    /// Returns whether this version comes after `stored` in read order. File names decide if they can, and otherwise the ingest
    /// positions. A version without a position has just arrived.
    pub fn is_read_after(&self, stored: &Self) -> bool {
        let (this, stored) = (&self.provenance, &stored.provenance);
        this.rank.order(stored.rank).map_or(this.position == 0 || this.position >= stored.position, Ordering::is_gt)
    }

    /// Returns whether this version replaces one that comes `earlier` in read order. `now` is in Unix milliseconds.
    pub fn supersedes(&self, earlier: &Self, now: i64) -> bool {
        if self.reach() >= earlier.source_time {
            return true;
        }
        let has_older_time = self.source_time < earlier.source_time;
        match (earlier.provenance.cause, self.provenance.cause) {
            // The hub's clock only shows when a file arrived.
            (Cause::Clock, Cause::Clock | Cause::Absent) if has_older_time => true,
            // A row that returns to a list keeps its old time.
            (Cause::Absent, Cause::Snapshot) => true,
            (Cause::Absent, _) if earlier.provenance.rank.order(self.provenance.rank) == Some(Ordering::Less) => true,
            (Cause::Response, _) => false,
            // The source's clock was ahead. A deletion takes its time from other records, which may still be ahead.
            (_, Cause::Absent) => earlier.is_future_dated(now),
            _ => {
                earlier.is_future_dated(now)
                    && !self.is_future_dated(now)
                    && self.source_time >= earlier.read_at(now) - CORRECTION_AGE_MS
            }
        }
    }

    /// Returns this version as it is stored after replacing `stored`. It keeps replacing everything that `stored` replaced, so
    /// that a reread cannot bring an earlier version back.
    #[must_use]
    pub fn after(mut self, stored: &Self) -> Self {
        if stored.reach() > self.reach() {
            self.provenance.replaces_until = Some(stored.reach());
        }
        self
    }

    fn reach(&self) -> i64 {
        self.provenance.replaces_until.unwrap_or(self.source_time)
    }

    /// Returns when the hub read this version, in Unix milliseconds and not after `now`.
    fn read_at(&self, now: i64) -> i64 {
        if self.provenance.position > 0 { now.min(self.provenance.position / 1_000_000) } else { now }
    }

    fn is_future_dated(&self, now: i64) -> bool {
        self.source_time > self.read_at(now) + CLOCK_SKEW_MS
    }
}
