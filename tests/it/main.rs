//! The integration suite: one binary, real servers. `make test` starts them; without their addresses in the
//! environment each test that needs one starts its own.
#![allow(clippy::disallowed_methods, reason = "the clients of the tests talk to servers of their own on loopback")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::too_many_lines,
    reason = "a test fails by panicking, and so do its helpers"
)]

mod alerts;
mod archive;
mod banks;
mod bench;
mod browser;
mod bus;
mod cli;
mod connectors;
mod console;
mod control;
mod correction;
mod crash;
mod defaults;
mod deliver;
mod demo;
mod deployment;
mod disaster;
mod disclosure;
mod docs;
mod doctor;
mod fuzz;
mod hostile;
mod identity;
mod intake;
mod jobs;
mod kit;
mod lake;
mod leases;
mod ledger;
mod lists;
mod loads;
mod merge_split;
mod operability;
mod operations;
mod ordinary_inputs;
mod outbox;
mod own_dataset;
mod partner_api;
mod pipeline;
mod privacy;
mod private_ca;
mod reread;
mod samples;
mod scripts;
mod service;
mod settle;
mod settlement_api;
mod simulate;
mod slow_partner;
mod source_rules;
mod sources;
mod store;
mod support;
mod telemetry;
mod traces;
mod v1;
mod v2;
mod versions;
mod written_off;
