//! Delivery: one queue, one rate limit and one circuit per receiver; attempt, retry, park or dead-letter.

use base::error::{Code, Fault};

mod commit;
mod copies;
mod ended;
pub mod guard;
mod item;
mod known;
pub mod lane;
pub mod linger;
pub mod mailbox;
mod measure;
mod renew;
pub mod signing;
pub mod webhook;
pub mod worker;

/// A message of a deliver queue is not a delivery of the hub.
pub const NOT_A_DELIVERY: Code = Code::new(6501);
/// An earlier delivery of the same key is parked for this receiver: this one waits behind it.
pub const BEHIND: Code = Code::new(6502);
/// A delivery is parked, and an earlier try may have reached the receiver. Stands behind the fault for which it is parked.
pub const UNCONFIRMED: Code = Code::new(6511);

fn behind() -> Fault {
    let fault = Fault::new(BEHIND, "an earlier delivery of the same key is parked");
    fault.hint("it follows when the earlier one is replayed or discarded")
}

fn unconfirmed() -> Fault {
    let fault = Fault::new(UNCONFIRMED, "an earlier try may have reached the receiver");
    fault.hint("ask the receiver before you discard it, naming the delivery id")
}
