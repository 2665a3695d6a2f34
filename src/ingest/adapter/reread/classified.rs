//! A classified reread batch: records with their actions, rejected rows and resolved dead letters.

use errors::Fault;
use model::event::{Event, Occurrence};

use super::classify::RereadAction;
use sources::load::key_store::BatchKeys;

/// How a record that differs from its object's latest version relates to it in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Differs {
    No,
    /// The record is newer and never arrived.
    Newer,
    /// The record is older, and the latest version is not a deletion.
    Older,
    /// The row exists, but the latest version is a later deletion that no full load will undo.
    Reappeared,
}

/// One record.
pub struct Item {
    pub event: Event,
    pub object: String,
    pub action: RereadAction,
    /// The record repeats the latest version of its object.
    pub repeats: bool,
    /// An older version of its object is deferred until the end of the reread.
    pub has_deferred: bool,
    pub differs: Differs,
    /// The occurrence that normal polling gives this record.
    pub first: Occurrence,
    /// The original order key of a row that comes from a dead letter.
    pub order_key: Option<i64>,
    pub row: usize,
    /// The record's index among the outputs of its row.
    pub output: usize,
}

impl Item {
    /// Prepares a reread record to be published again under its original occurrence ID and reconciliation day (`bookdate`), to
    /// complete routing that a router left unfinished. Receivers that already have it recognise the duplicate.
    pub fn resume(&mut self, bookdate: &str) {
        self.event.occurrence.clone_from(&self.first);
        bookdate.clone_into(&mut self.event.bookdate);
        self.action = match self.action {
            RereadAction::Skip => RereadAction::PublishLate,
            // A router treated it as the later version. If deferred, it might never be published. Any later version with the
            // same sequence follows it.
            RereadAction::Defer => RereadAction::Publish,
            action => action,
        };
    }

    /// Returns whether the reread record carries the occurrence ID that normal polling gives it, in which case normal polling
    /// counts it for reconciliation.
    pub fn is_resumed(&self) -> bool {
        self.event.occurrence == self.first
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
