//! All SQL of this crate. Each file owns the tables that its header names.

pub mod archive;
pub mod arrival;
pub mod books;
pub mod chains;
mod checked;
pub mod receipts;
