//! Probabilistic record linkage: decides from weighted evidence which records are about the same person.
//!
//! ```text
//! strings -> normalised record -> blocking keys -> candidates -> level per field -> score in bits -> link, review or new
//! ```
//!
//! The engine is pure: it uses no database, clock or randomness. The comparisons and their weights are configuration:
//! [`Rules`] come from `config/identity.toml`, and the [`Model`] is fitted by [`train`](train::train). The weights follow
//! Fellegi and Sunter: log2(m/u), where m is the probability of a similarity level between two records of the same person,
//! and u between records of different persons.
//!
//! Invariants:
//!
//! - Two different strong ID numbers are never merged into one person.
//! - Twins are distinguished by name and ID number.
//! - A shared household is never evidence that two of its members are the same person.

pub mod batch;
mod birth_year_tolerance;
pub mod blocks;
mod choose;
mod columns;
pub(super) mod common;
pub mod compare;
mod crossed_rows;
pub mod dispute;
pub mod engine;
mod false_subcluster;
mod find;
pub mod input;
mod join;
pub mod keys;
pub mod model;
pub mod name_agreement;
mod near_match;
mod odds;
mod order;
mod outcome;
pub mod people;
mod preloaded;
pub mod profile;
pub mod record;
mod refine;
mod relink;
mod rounded;
pub mod rules;
pub mod score;
mod table;
mod terms;
pub(super) mod trailing_zeros;
pub mod train;
mod twins;
pub mod value;
mod veto;

pub use engine::{Engine, LinkResult, MatchMethod, Question, Reason};
pub use input::{FieldMapping, Input};
pub use model::{Model, Weights};
pub use people::PersonNo;
pub use record::{RawRecord, Record};
pub use relink::Moved;
pub use rules::Rules;

#[cfg(test)]
mod tests;
