//! Community services: what a citizen asks for on one of several platforms is one matter for one of eleven departments.
//!
//! What platforms say of requests is kept with the router's batch ([`note`]). [`drive`] finds the matter that a request is
//! about (`link`), gives it to the department of its item, and tells platforms how far it is (`tell`). Departments answer
//! by steps ([`act`]); which are legal stands in `config/transitions.csv`, what the states of a hub system's case mean in
//! `config/service_cases.csv`. The clock runs in workdays ([`due`]).
//!
//! A change of a matter, and what is to be told of it, are one transaction, and a matter has a version: of two processes
//! that change it the second begins anew. Ids are derived, so a death between telling and noting it repeats nothing.

use std::sync::Arc;

use base::{config::keys::Keys, error::Code, govern::Agreements};
use store::Store;

pub mod act;
pub mod agreed;
mod applicant;
mod crowd;
pub mod drive;
pub mod due;
mod follow;
pub mod intake;
pub mod items;
mod leave;
pub mod link;
pub mod list;
pub mod matter;
mod news;
mod page;
pub mod partners;
pub mod persons;
mod request;
mod tell;
mod telling;
mod work;

pub use news::{follows, note};

#[cfg(test)]
mod tests;

/// There is no such matter, or it is another department's.
pub const NO_MATTER: Code = Code::new(7701);
/// The step is not legal in the present state.
pub const ILLEGAL_STEP: Code = Code::new(7702);
/// A reason, a decision or an office is missing or too long.
pub const NO_WORDS: Code = Code::new(7703);
/// A newer step of the department is known already.
pub const OVERTAKEN: Code = Code::new(7704);
/// There is no such department.
pub const NO_DEPARTMENT: Code = Code::new(7705);
/// There is no such request, or several platforms have its number.
pub const NO_REQUEST: Code = Code::new(7706);
/// The request cannot be handed over or separated.
pub const NO_LINK: Code = Code::new(7707);
/// A score is none of 1 to 5.
pub const NO_SCORE: Code = Code::new(7708);

/// The system that speaks of matters, in events, books and the ledger.
pub const SYSTEM: &str = "community-services";

/// The matter has ended: nobody does anything with it any more but judge it.
pub const OVER: Code = Code::new(7709);

/// How often a change is tried of a matter that another process changes too.
const TRIES: u32 = 5;

/// What community services work with.
#[derive(Clone)]
pub struct Desk {
    pub store: Store,
    pub keys: Keys,
    pub agreements: Arc<Agreements>,
    /// The user of a command, whom the ledger names with what is done by hand; none in a running hub.
    pub officer: Option<String>,
}
