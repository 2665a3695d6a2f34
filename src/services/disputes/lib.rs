//! Data correction: a partner or an officer disputes a field, the owning system answers, and every receiver of the wrong
//! value is updated.
//!
//! A dispute moves through `opened` -> `sent` -> `answered` -> `closed`. While `sent`, it is in the queue of the owning
//! system's office, with a deadline in working days. The answer is either a corrected record, ingested like any other, or a
//! rejection with a reason. The router delivers the corrected record to all partners whose agreements cover it, and [`worker`]
//! tracks the receipts. Partners that got the wrong value but may not get the corrected record are asked to delete it
//! ([`withdraw`]).
//!
//! The hub does not keep records, so it compares keyed hashes of the values that it sent ([`compare`]). Each step commits
//! together with its ledger entries, and all IDs are deterministic, so a step can safely be repeated after a crash.

use serde_json::Value;

use errors::Code;
use model::event::stored_id;

mod backoff;
mod compare;
pub mod list;
mod newer_version;
pub mod open;
mod receipt_wait;
mod repository;
pub mod ruling;
mod storage;
pub mod values;
mod versions;
pub mod withdraw;
pub mod worker;

pub use repository::{
    UnassignedDispute, assign_dispute_divisions, disputes_without_division, division_of_dispute, open_disputes_by_division,
};
pub use storage::{CHAIN, DisputeStore};

#[cfg(test)]
mod tests;

/// The disputed record was not delivered to the party that disputes it.
pub const NOT_RECEIVED: Code = Code::new(7601);
/// The copy of the delivery has expired, so the dispute must name the event instead.
pub const NO_COPY: Code = Code::new(7602);
/// The field was not received.
pub const NO_FIELD: Code = Code::new(7603);
/// A claim, a reason or an office is missing or too long.
pub const INVALID_TEXT: Code = Code::new(7604);
/// There is no such dispute.
pub const NO_DISPUTE: Code = Code::new(7605);
/// The dispute is already answered, or the receiver needs no waiver.
pub const ANSWERED: Code = Code::new(7606);
/// The partner has the delivery, but the hub has not recorded it yet.
pub const RECEIPT_PENDING: Code = Code::new(7607);

/// Maximum length of a claim or a reason, in characters.
pub const MAX_TEXT_CHARS: usize = 1000;

/// The party that opens a dispute.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Disputant {
    /// A partner that received the record, by slug.
    Partner(String),
    /// An officer of the department.
    Office,
}

impl Disputant {
    /// Returns the string under which the party that opened a dispute is stored: the partner's slug, or `@office` for an
    /// officer. No partner slug starts with `@`, so the two cannot collide.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Partner(slug) => slug,
            Self::Office => "@office",
        }
    }
}

/// Identifies the record that a dispute is about.
#[derive(Debug, Clone)]
pub enum DisputeTarget {
    /// A delivery ID. Usable only while the delivery's copy is retained.
    Delivery(String),
    /// A version of a source record, identified by its event attributes. Without an event ID, the newest version is meant.
    Record { source: String, dataschema: String, subject: String, event: Option<String> },
}

impl DisputeTarget {
    /// Returns a copy of the target in which an event ID as delivered to a partner is converted to the ID that the hub stores.
    /// Also returns the original ID, or `None` if nothing was converted.
    fn with_stored_id(&self) -> (Self, Option<String>) {
        let (mut stored, mut delivered) = (self.clone(), None);
        if let Self::Record { event: Some(event), .. } = &mut stored
            && stored_id(event) != event.as_str()
        {
            let id = stored_id(event).to_owned();
            delivered = Some(std::mem::replace(event, id));
        }
        (stored, delivered)
    }
}

/// The complaint in a dispute: the field, the problem and the proposed value.
#[derive(Debug, Clone)]
pub struct Claim {
    /// JSON pointer into the record.
    pub pointer: String,
    /// Free-text description of the problem.
    pub problem: String,
    /// The correct value, if known.
    pub proposed: Option<Value>,
}

/// Converts a JSON pointer such as `/members/0/name` to the field path used in agreements, `members.name`.
fn dotted(pointer: &str) -> String {
    let parts = pointer.split('/').skip(1).filter(|part| !part.bytes().all(|byte| byte.is_ascii_digit()));
    parts.map(|part| part.replace("~1", "/").replace("~0", "~")).collect::<Vec<_>>().join(".")
}
