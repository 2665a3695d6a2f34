//! The stored state of each object: its latest version, its facts, and the copies that were delivered.

pub mod alert_deadline;
pub mod copies;
pub mod decide;
pub mod facts;
pub mod latest;
pub mod repository;

pub use repository::partners as subjects;
