//! Minimal writers for legacy file formats. They are independent of the hub's readers, so that a reader's bug cannot be
//! hidden by the same bug in a writer.

pub mod charset;
pub mod dbf;
pub mod dump;
pub mod fixed;
pub mod gb18030;
pub mod lines;
pub mod soap;
pub mod sqlite;
pub mod tables;
pub mod xlsx;
pub mod zip;
