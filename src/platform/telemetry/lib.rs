//! Metrics, logs and traces. They never contain personal data.
//!
//! - [`metric`] declares the metrics, and [`record`] is the only way to update them.
//! - [`stage`] times a pipeline stage and gives it a log span.
//! - [`trace`] carries W3C trace contexts across the bus, and [`export`] sends spans and metrics to a collector.
//! - [`age`] estimates the age of a queue's oldest message.
//! - [`log`] writes logs with allow-listed fields.

pub mod age;
pub mod export;
pub mod label;
pub mod log;
mod meter;
pub mod metric;
pub mod passive_health;
mod process;
pub mod record;
mod sampling;
pub mod stage;
#[cfg(test)]
mod tidy;
pub mod trace;

pub use meter::text;
