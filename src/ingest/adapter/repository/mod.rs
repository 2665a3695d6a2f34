//! All SQL that adapters run on the hub's database.

pub mod polling;
pub mod rereads;
