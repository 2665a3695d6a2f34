//! A handler's decision about a message. A single component turns it into an ack, a pause, a parked row or a dead letter.

use errors::Fault;

/// A handler's decision about a message. Handlers never ack messages themselves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Disposition {
    /// The message was processed or needs no processing, and can be acked.
    Accept,
    /// A temporary failure that the message did not cause. Retry after a pause.
    Retry,
    /// Park the message until an operator decides. Later records with the same key wait behind it.
    Park(Fault),
    /// The message is invalid. Dead-letter it with all errors found.
    Reject(Vec<Fault>),
}
