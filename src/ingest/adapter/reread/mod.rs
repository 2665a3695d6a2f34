//! Rereads a source alongside normal polling (`civilhub reread`).
//!
//! Normal polling never returns to rows that a faulty mapping script rejected or dropped, because its position has moved on. A
//! reread starts from the beginning, or from a given time, with its own position. Each record is compared with the stored state
//! (`prior_state`). Unchanged records are not sent again, and changed records are delivered as usual. A row that was rejected
//! earlier replaces its dead letter in the reconciliation of the original day.
//!
//! A reread is an ordinary read: it publishes records with their provenance, and the router judges them. The comparison only
//! spares the bus the records that would change nothing.
//!
//! `job` stores the request, and `run` executes it batch by batch between normal polls. `dry_run` only reports what would happen.

mod after_restore;
pub mod audit;
mod classified;
mod dead_letter_source;
pub mod dry_run;
pub mod job;
mod missed_updates;
mod prior_state;
mod reader;
mod request;
pub mod run;
mod sources;
pub mod stall;
mod unread;
mod work;

pub use sources::options_of;
