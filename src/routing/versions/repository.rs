//! All SQL of this crate. Each file owns the tables that its header names.

pub mod alert_list;
pub mod facts;
pub mod objects;
pub mod partners;
