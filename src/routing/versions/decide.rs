//! [`decide`]: the only judge between the stored version of a record and an incoming one.

use model::event::{Event, version::Version};

/// The latest version of a record.
#[derive(Debug, Clone, Default)]
pub struct StoredVersion {
    pub version: Version,
    /// The version number that receivers have.
    pub sequence: i64,
    /// The operation and content hash.
    pub content_key: String,
    /// The division code, or 0 if unknown.
    pub area: i64,
    /// The ordinal among the dead letters of its partition key, or 0.
    pub ordinal: i64,
}

/// A record that is compared with its stored version.
#[derive(Clone, Copy)]
pub struct Incoming<'a> {
    pub event: &'a Event,
    pub version: Version,
    /// The ordinal of its dead letter, if it is a replay.
    pub replayed: Option<i64>,
}

/// How an incoming version relates to the stored one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// It wins and has other content.
    Changed,
    /// It has the same content. If it `wins`, it takes the stored version's position in the order.
    Duplicate { wins: bool },
    /// It loses.
    Stale,
}

/// Compares an incoming version with the stored one. `now` is in Unix milliseconds.
pub fn decide(stored: &StoredVersion, Incoming { event, version, replayed }: Incoming<'_>, now: i64) -> Decision {
    // A record that no adapter published has no position, so only its dead letter shows when it first arrived.
    let is_later = match replayed.filter(|_| version.provenance.position == 0) {
        Some(ordinal) => ordinal >= stored.ordinal,
        None => version.is_read_after(&stored.version),
    };
    let wins = if is_later { version.supersedes(&stored.version, now) } else { !stored.version.supersedes(&version, now) };
    if stored.is_repeated_by(event) {
        Decision::Duplicate { wins }
    } else if wins && !event.is_delete_in_other_county(stored.area, stored.version.source_time) {
        Decision::Changed
    } else {
        Decision::Stale
    }
}

impl StoredVersion {
    /// Returns whether `event` has the same operation and content, in the same administrative area.
    pub fn is_repeated_by(&self, event: &Event) -> bool {
        self.content_key == event.content_key() && !event.moves_from(self.area)
    }

    pub fn is_deletion(&self) -> bool {
        self.content_key.starts_with("delete:")
    }
}
