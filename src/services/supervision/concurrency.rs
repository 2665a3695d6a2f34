//! Optimistic concurrency control between rule engines, and between an engine and an officer.
//!
//! A household or an account can span shards, so two engines may evaluate the same record at once, one of them with outdated
//! facts. Every saved result therefore gets the next revision and a row in `supervision_result`, which lists the records that
//! it evaluated and the records whose alerts it wrote. Before saving, an engine reads the rows that were added since it began.
//! Two results conflict on a record if one wrote its alerts and the other evaluated it. The later result then leaves that
//! record to another batch, and saves the rest.

use std::fmt::Write;

use rustc_hash::FxHashSet;

use super::repository;
use db::{Error, Tx};
use identity::repository::persons;
use model::clock;

/// How long a row of `supervision_result` is kept, in milliseconds. A batch that takes longer is discarded if other results
/// were saved meanwhile.
const RETENTION: i64 = 15 * 60 * 1000;

/// A set of records, as 32-bit hashes of their IDs. A hash collision only causes a record to be evaluated again.
#[derive(Default)]
struct ObjectHashes(FxHashSet<u32>);

impl ObjectHashes {
    /// FNV-1a, which gives the same value in every process.
    fn hash(id: &str) -> u32 {
        id.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
    }

    fn encode(ids: &FxHashSet<&str>) -> String {
        ids.iter().fold(String::new(), |mut text, id| {
            let _ = write!(text, "{:x} ", Self::hash(id));
            text
        })
    }

    fn add_encoded(&mut self, text: &str) {
        self.0.extend(text.split_whitespace().filter_map(|hash| u32::from_str_radix(hash, 16).ok()));
    }

    fn contains(&self, id: &str) -> bool {
        self.0.contains(&Self::hash(id))
    }
}

/// The IDs of the records that a result concerns.
#[derive(Default)]
pub(super) struct Footprint<'a> {
    pub evaluated: FxHashSet<&'a str>,
    /// The records whose alerts the result raises, updates or ends.
    pub written: FxHashSet<&'a str>,
}

impl<'a> Footprint<'a> {
    /// Registers the result of a batch that began at `revision`, and blocks other results until commit. Call it before locking
    /// any alert.
    ///
    /// Returns the records on which the result conflicts with another. The caller must not write their alerts, and must leave
    /// the facts that affect them due. Returns `None` if the other results are no longer known, so that nothing may be saved.
    pub async fn register(mut self, tx: &mut Tx, revision: i64) -> Result<Option<FxHashSet<&'a str>>, Error> {
        persons::increment_rules_revision(tx).await?;
        let Some(others) = repository::results_since(tx, revision).await? else { return Ok(None) };
        let (mut evaluated, mut written) = (ObjectHashes::default(), ObjectHashes::default());
        for other in &others {
            evaluated.add_encoded(&other.evaluated);
            written.add_encoded(&other.written);
        }
        let mut conflicts: FxHashSet<&str> = self.evaluated.iter().copied().filter(|id| written.contains(id)).collect();
        conflicts.extend(self.written.iter().copied().filter(|id| evaluated.contains(id)));
        // Omit the conflicts, or two engines that retry the same record could reject each other forever.
        self.evaluated.retain(|id| !conflicts.contains(id));
        self.written.retain(|id| !conflicts.contains(id));
        self.append(tx).await?;
        Ok(Some(conflicts))
    }

    /// Adds the row for the current revision, which the transaction must have incremented, and deletes expired rows.
    pub async fn append(&self, tx: &mut Tx) -> Result<(), Error> {
        let now = clock::millis();
        let result = repository::SavedResult {
            evaluated: ObjectHashes::encode(&self.evaluated),
            written: ObjectHashes::encode(&self.written),
        };
        repository::append_result(tx, result, now).await?;
        repository::delete_results_before(tx, now - RETENTION).await
    }
}
