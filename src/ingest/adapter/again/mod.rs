//! Reading a source again, beside its normal reading.
//!
//! What a faulty program refused or dropped is gone for the normal reading: its position has moved on. Here a source is read from
//! its start, or from a moment, with a position of its own. Of every record the store is asked what the hub has heard of it
//! ([`heard`]): what is as it was goes nowhere, what has changed goes the way of all records, and a row that was refused takes the
//! place of its dead letter in the books of its day.
//!
//! [`order`] keeps what somebody asked for; [`run`] does it batch by batch, between the turns of the normal reading: the two never
//! read at the same time, so the later word of an object is the newer one. [`look`] only says what would happen.

mod asked;
pub mod audit;
mod heard;
mod judge;
mod letters;
pub mod look;
pub mod order;
mod parts;
mod passed;
mod reader;
mod restored;
pub mod run;
mod sources;
pub mod stall;
mod unread;
mod work;

pub use sources::options_of;
