//! Assembles a running hub from its configuration. [`Hub`] opens all its resources, most modules are the background loops of its
//! roles, and the `doctor` crate diagnoses its environment.

pub mod agreement_audit;
mod agreement_terms;
mod archive;
mod backlog;
pub mod bulk;
pub mod catalog;
pub mod former_prefix;
mod hub;
pub mod monitor;
mod objects;
pub mod persons;
pub mod projections;
pub mod reload;
mod repository;
pub mod restart;
pub mod sandbox;
mod sandbox_banks;
mod subjects;
pub mod upgrade;
mod wiring;

pub use crate::catalog::{
    digest::{KEYS, config_digests as digests},
    tables::lake_faults,
};
pub use archive::archive;
pub use backlog::depths;
pub use catalog::{
    AT_START, HubDefinitions, SecretsPolicy, agreement_keys, agreements, registry, select_adapters, valid_agreements,
};
pub use hub::{Hub, load_hub_keys, person_index};
