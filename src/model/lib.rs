//! The data model: events, schemas, sharing agreements and the rules of Chinese civil affairs data.
//!
//! Nothing here uses the network or the database.

pub mod agreements;
pub mod cases;
pub mod china;
pub mod clock;
pub mod event;
pub mod opaque;
pub mod schema;
pub mod toml_reader;
