//! The network side of the simulation: mock systems that answer requests, and systems that push to the hub.

pub mod mock;
pub mod mock_banks;
pub mod pull;
pub mod push;
mod query_files;
mod query_http;
mod row_index;
pub mod soap;
mod webhooks;
