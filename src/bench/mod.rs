//! The benchmarks behind `civilhub bench`. They compare the hub with a plain relay on the same bus, person matching with
//! known ground truth, and each decoder with its underlying library.

pub mod adapters;
pub mod connectors;
pub mod indexing;
pub mod linking;
pub mod meter;
pub mod partners;
pub mod people;
pub mod pipeline;
pub mod relay;
pub mod skew;
pub mod soak;
pub mod trickle;
pub mod year;
