//! The demo: a simulated province, its legacy systems, a stub bank and the hub, all in one process.

pub mod activity;
pub mod bank;
pub mod detection_score;
pub mod hospital;
pub mod province;
pub mod sources;
