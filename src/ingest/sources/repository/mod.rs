//! All SQL that sources run on the hub's database.

pub mod history;
pub mod loads;
