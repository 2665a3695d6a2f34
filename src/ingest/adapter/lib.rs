//! Adapters for legacy systems: read, decode, map and publish. Each system is configured by one folder.
//!
//! `source` reads batches of raw rows with a position, `decode` turns bytes into rows, and `map` runs the adapter's VRL
//! mapping script. A new system of a supported kind needs no Rust code.

mod backpressure;
mod concurrency_limit;
pub mod event;
mod finalize_load;
pub mod golden;
pub mod ingest;
pub mod intake;
pub mod publish;
pub mod repository;
pub mod reread;
mod row_dead_letters;
mod row_mapper;
pub mod run;
pub mod sample;

pub mod source_status;
pub mod spec;
pub mod upgrade;
