//! A classified reread batch: records with their actions, rejected rows and resolved dead letters.

use errors::Fault;
use model::event::{Event, Occurrence};
use sources::load::key_store::BatchKeys;

/// What to do with a reread record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RereadAction {
    /// The record is unchanged, or older than the latest version.
    Skip,
    /// The record is published, and receivers should get it.
    Deliver,
    /// The record is published only so that the router counts it, stores it or notes its version.
    Publish,
    /// The record was already published, but the process died before counting it.
    AlreadyPublished,
}

/// How a record that differs from its object's latest version relates to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Differs {
    No,
    /// The record is newer and never arrived.
    Newer,
    /// The record is older, and no full load would restore it.
    Older,
    /// The row is back at an earlier state with the same time.
    Undone,
}

/// One record.
pub struct Item {
    pub event: Event,
    pub object: String,
    pub action: RereadAction,
    pub differs: Differs,
    /// Whether the record loses against the latest version.
    pub is_stale: bool,
    /// The occurrence that normal polling gives this record.
    pub first: Occurrence,
    pub row: usize,
}

impl Item {
    pub fn is_outgoing(&self) -> bool {
        matches!(self.action, RereadAction::Deliver | RereadAction::Publish)
    }

    /// Returns whether the reread counts the record for reconciliation. It does not if the record keeps its first occurrence.
    pub fn is_counted(&self) -> bool {
        self.action != RereadAction::Skip && self.event.occurrence != self.first
    }
}

/// Something that had not arrived when checked: a record's occurrence and object, or the dead letter id of a row.
#[derive(Debug, Clone)]
pub struct Missing {
    pub id: String,
    pub object: String,
}

/// A batch whose records have been classified.
#[derive(Default)]
pub struct ClassifiedBatch {
    pub items: Vec<Item>,
    /// Rows that the mapping script rejects, by index in the batch.
    pub rejected: Vec<(usize, Vec<Fault>)>,
    /// Dead letters of rows that now map successfully. `replaced` holds those of records that the router rejected.
    pub resolved: Vec<String>,
    pub replaced: Vec<String>,
    /// The keys of published records, for full loads.
    pub batch_keys: BatchKeys,
    /// Records and rejected rows that never arrived.
    pub missing: Vec<Missing>,
}
