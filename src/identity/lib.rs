//! Identity resolution: the master person index, and the manual decisions about it.

pub mod index;
pub mod linkage;
pub mod repository;
pub mod stewardship;

pub use index::upgrade;
