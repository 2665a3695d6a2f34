//! The ledger: a hash-chained audit log of what was received, delivered and rejected, and to whom a citizen's data went.
//!
//! Every writer (a router partition, a delivery lane, an adapter, an operator) has its own chain, so writers never wait for
//! one another. Each row includes the previous row's hash, and the head of a chain is signed at every commit.

pub mod actor;
pub mod archive;
pub mod books;
pub mod chain;
mod codes;
pub mod full_chain;
pub mod holders;
pub mod internal_events;
pub mod line;
pub mod objects;
mod pack_index;
mod packed;
pub mod page;
pub mod receipt;
pub mod repository;
pub mod root;
mod row;
mod signature;
pub mod source_counts;
pub mod trace;
mod unverified_head;
pub mod verify;
mod walk;
pub mod writeoff;

use serde_json::Value;

use model::event::Event;

pub use repository::arrival;

/// The type of event that a ledger row records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The router has counted this appearance of the record.
    Received,
    /// The record was dispatched to the subscriptions named in the body.
    Dispatched,
    /// A receiver accepted the record.
    Delivered,
    /// The record was rejected as invalid.
    Rejected,
    /// The record was parked as a dead letter, which blocks later records with its partition key.
    Parked,
    /// The record was passed on, but its case made an illegal transition or had a short notice period.
    Flagged,
    /// The record is older than the latest version that the hub has of it.
    Superseded,
    /// The source sent the same content again.
    Duplicate,
    /// An operator replayed a dead letter.
    Replayed,
    /// An operator discarded a dead letter, with a reason.
    Discarded,
    /// An operator wrote off records that no router got, with a reason.
    WrittenOff,
    /// An operator asked for a source to be read again.
    Reread,
    /// An operator paused a system or a partner. `Resumed` records the end of the pause.
    Paused,
    Resumed,
    /// A user made a decision, such as about persons, with a reason.
    Decided,
    /// The hub loaded a new or changed agreement, or dropped one.
    Agreed,
    /// A user viewed unmasked personal values with a reason, or a person's masked file.
    Seen,
    /// A console login, logout or rejected login.
    Login,
    /// An asset verification was requested under a citizen's authorisation, or the system that owns a disputed record was asked
    /// about it.
    Asked,
    /// An asset verification request, or a provider's answer, was rejected.
    Refused,
    /// A verification provider, such as a bank, or the system that owns a disputed record has answered.
    Answered,
    /// An asset verification report was issued.
    Reported,
    /// An authorisation was stored.
    Authorised,
    /// An authorisation was revoked.
    Revoked,
    /// The details of a verification were destroyed at the end of their retention period.
    Destroyed,
    /// A partner or an officer disputes a field of the record.
    Disputed,
    /// The record corrects another one.
    Corrected,
    /// A dispute was closed: either every receiver of the wrong value got the correction, or it was rejected.
    Closed,
    /// The writer continued from a head that its own key had not signed. A checkpoint preserves that head.
    Continued,
}

impl Kind {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Received => "received",
            Self::Dispatched => "dispatched",
            Self::Delivered => "delivered",
            Self::Rejected => "rejected",
            Self::Parked => "parked",
            Self::Flagged => "flagged",
            Self::Superseded => "superseded",
            Self::Duplicate => "duplicate",
            Self::Replayed => "replayed",
            Self::Discarded => "discarded",
            Self::WrittenOff => "written-off",
            Self::Reread => "reread",
            Self::Paused => "paused",
            Self::Resumed => "resumed",
            Self::Decided => "decided",
            Self::Agreed => "agreed",
            Self::Seen => "seen",
            Self::Login => "login",
            Self::Asked => "asked",
            Self::Refused => "refused",
            Self::Answered => "answered",
            Self::Reported => "reported",
            Self::Authorised => "authorised",
            Self::Revoked => "revoked",
            Self::Destroyed => "destroyed",
            Self::Disputed => "disputed",
            Self::Corrected => "corrected",
            Self::Closed => "closed",
            Self::Continued => "continued",
        }
    }
}

/// A ledger row before it is chained. Hot paths use a typed body `B` instead of a JSON tree.
#[derive(Debug, Clone)]
pub struct Entry<B = Value> {
    pub kind: Kind,
    pub event_id: String,
    pub system: String,
    pub bookdate: String,
    pub dataset: String,
    /// Occurrence, subscription, purpose, person keys, codes. No personal data.
    pub body: B,
}

impl<B> Entry<B> {
    pub fn of<R>(kind: Kind, event: &Event<R>, body: B) -> Self {
        Self {
            kind,
            event_id: event.id.as_str().to_owned(),
            system: event.system_name().to_owned(),
            bookdate: event.bookdate.clone(),
            dataset: event.dataset_name().to_owned(),
            body,
        }
    }
}
