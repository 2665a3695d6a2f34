//! What a start reads beside schemas, adapters and partners: settings of log and traces, the model, the rules, the policy, the archive.

use super::{Category::Configuration, Check, Finding, Status};
use affairs::{settle::policy::Policy, supervise::rule};
use base::{
    config::Config,
    error::Fault,
    telemetry::{export, log},
};
use people::identity::link::Model;

/// What keeps a hub from starting, as far as that is known off line and without secrets.
pub fn stops(config: &Config) -> Vec<Fault> {
    [log::fault(&config.log), export::fault(&config.traces), Model::of_hub(&config.paths.policies).err()]
        .into_iter()
        .flatten()
        .collect()
}

/// What a hub starts with, and then has no supervision or no settlement.
pub fn impairs(config: &Config) -> Vec<Fault> {
    let mut faults = rule::load(&config.paths.rules).err().unwrap_or_default();
    faults.extend(Policy::load(&config.paths.policies.join("medical-aid.json")).err());
    faults
}

pub(super) fn check(config: &Config) -> Check {
    let config = config.clone();
    Check::local(Configuration, "what a start reads", move || {
        // A folder would be made by opening it.
        let archive = config.archive_url().starts_with("s3:").then(|| crate::retention::archive(&config).err()).flatten();
        let fail = |fault: Fault| Finding::fault(Configuration, &fault);
        let warn = |fault: Fault| Finding { status: Status::Warn, ..fail(fault) };
        stops(&config).into_iter().chain(archive).map(fail).chain(impairs(&config).into_iter().map(warn)).collect::<Vec<_>>()
    })
}
