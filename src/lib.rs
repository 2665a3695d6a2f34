//! The `civilhub` binary's library: its commands, and the roles of a running hub.
//!
//! Each lower layer is a folder of crates next to this file. ARCHITECTURE.md describes how a record flows through
//! them.

pub mod bench;
pub mod cli;
pub mod demo;
mod repository;
pub mod roles;
