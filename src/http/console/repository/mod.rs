//! The console's SQL: its own tables, and the reads that join the tables of several other crates.

pub mod accounts;
pub mod approvals;
pub mod joins;
pub mod portal;
