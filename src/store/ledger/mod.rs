//! The ledger: hash-chained proof of what was received, delivered, rejected, and to whom a citizen's data went.
//!
//! Every writer (a router partition, a deliver lane, an adapter, an operator) has a chain of its own, so that chains never
//! wait for one another. A row hashes the row before it; the end of a chain is signed at every commit.

pub mod archive;
pub mod arrival;
pub mod books;
pub mod chain;
mod damage;
mod foreign;
pub mod handed_over;
pub mod holders;
pub mod line;
pub mod lost;
mod near;
pub mod objects;
pub mod owed;
mod packed;
pub mod page;
pub mod receipt;
pub mod root;
pub mod told;
pub mod trace;
pub mod verify;
mod walk;
pub mod whole;

use serde_json::Value;

use base::envelope::Event;

/// What a row proves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The router has counted this occurrence.
    Received,
    /// It goes to the subscriptions named in the body.
    Dispatched,
    /// One receiver has it.
    Delivered,
    /// Never acceptable as it is.
    Rejected,
    /// Set aside with its key.
    Parked,
    /// Passed on, but the step of its case was none that may be, or a publicity was too short.
    Flagged,
    /// Older than what its source object already said.
    Superseded,
    /// The source said the same again.
    Duplicate,
    /// An operator sent a dead letter on its way again.
    Replayed,
    /// An operator gave a dead letter up, with a reason.
    Discarded,
    /// An operator wrote off records that no router got, with a reason.
    WrittenOff,
    /// An operator asked for a source to be read again.
    Reread,
    /// An operator stopped the reading of a system or the deliveries to a partner for a while, and let them go on.
    Paused,
    Resumed,
    /// A human decided about persons, with a reason.
    Decided,
    /// The hub took up an agreement that is new or changed, or went on without one.
    Agreed,
    /// A human saw personal values in plain, with a reason; or the file of a person, masked.
    Seen,
    /// Somebody came into the console, left it, or was refused.
    Login,
    /// A verification was asked for, under an authorisation; or the owner of a disputed record.
    Asked,
    /// A verification or an answer was refused.
    Refused,
    /// A provider, or the owner of a disputed record, has answered.
    Answered,
    /// A report was issued.
    Reported,
    /// An authorisation was stored.
    Authorised,
    /// An authorisation was taken back.
    Revoked,
    /// The details of a verification were destroyed when their time was over.
    Destroyed,
    /// A partner or an officer disputes a field of the record.
    Disputed,
    /// The record corrects another one.
    Corrected,
    /// A dispute is over: everyone who had the wrong value has a receipt for the right one, or it was rejected.
    Closed,
    /// The writer went on from an end that its own key had not signed. A checkpoint keeps that end.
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

/// One row before it is chained. Who writes one for every record has a body that is no tree of JSON.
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
