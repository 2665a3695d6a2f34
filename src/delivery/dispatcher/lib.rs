//! Delivery to receivers, each with its own queue, rate limit and circuit breaker. A delivery succeeds, is retried, or is
//! parked as a dead letter.

use errors::{Code, Fault};

mod agreement_expired;
mod commit;
pub mod egress;
mod item;
pub mod lane;
pub mod linger;
pub mod mailbox;
mod metrics;
mod refresh_person_keys;
pub mod repository;
pub mod signing;
mod skip_delivered;
pub mod webhook;
pub mod worker;

/// A message in a delivery queue is not a valid delivery from the hub.
pub const NOT_A_DELIVERY: Code = Code::new(6501);
/// The delivery waits behind an earlier parked delivery with the same key and receiver.
pub const BLOCKED_BY_EARLIER: Code = Code::new(6502);
/// An earlier attempt of this parked delivery may have reached the receiver. This code follows the error that caused the
/// parking.
pub const UNCONFIRMED: Code = Code::new(6511);

fn blocked_error() -> Fault {
    let fault = Fault::new(BLOCKED_BY_EARLIER, "an earlier delivery of the same key is parked");
    fault.hint("it is sent once the earlier one is replayed or discarded")
}

fn unconfirmed() -> Fault {
    let fault = Fault::new(UNCONFIRMED, "an earlier attempt may have reached the receiver");
    fault.hint("before discarding it, ask the receiver about this delivery id")
}
