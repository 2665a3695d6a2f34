//! Adapters: a folder per legacy system, read -> decode -> map -> publish.
//!
//! `source` takes batches of raw rows with a position, `decode` turns bytes into rows, `map` runs the adapter's VRL
//! program. No Rust is needed for a new system of a known kind.

pub mod again;
pub mod decode;
pub mod event;
mod finish;
mod glob;
pub mod golden;
pub mod hand_over;
mod hands;
pub mod intake;
mod lift;
pub mod load;
mod pace;
pub mod publish;
mod refused;
pub mod run;
pub mod sample;
pub mod seen;
pub mod source;
pub mod spec;

/// The option that an object gets whose program reads `%file`.
const NAME_COUNTS: &str = "name_counts";
/// The option that the objects of an adapter with `[counter]` get: its first day, as names have it.
const COUNTED_FROM: &str = "counted_from";
