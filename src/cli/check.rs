//! `civilhub check`: everything that can be wrong before anything runs, off line, all at once.

use std::process::ExitCode;

use serde_json::json;

use super::{Global, output};
use affairs::{settle::policy::Policy, supervise::rule};
use base::{
    clock,
    config::keys::Keys,
    error::Fault,
    govern::partner::{Partner, Transport},
};
use hub::{Plans, Secrets};
use people::identity::link::Model;
use pipeline::deliver::webhook::Webhook;

/// Faults of the policy, the model, the rules and the console's logins.
fn tables(global: &Global) -> Vec<Fault> {
    let Ok(config) = global.config() else { return Vec::new() };
    let mut faults = rule::load(&config.paths.rules).err().unwrap_or_default();
    faults.extend(hub::oidc::faults(&config));
    faults.extend(Policy::load(&config.paths.policies.join("medical-aid.json")).err());
    faults.extend(Model::of_hub(&config.paths.policies).err());
    faults
}

pub(super) fn run(global: &Global, format: output::Format) -> anyhow::Result<ExitCode> {
    let mut warnings = Vec::new();
    let (summary, faults) = match global.config() {
        Err(faults) => (json!({}), faults.0),
        // Fixed keys: a check leaves nothing behind.
        Ok(config) => match Plans::load(&config, &Keys::dry_run(), Secrets::Optional) {
            Err(faults) => (json!({}), faults),
            Ok(plans) => {
                warnings = self::warnings(&plans);
                let doors = doors(&plans);
                let counts = json!({ "schemas": plans.registry.iter().count(), "adapters": plans.adapters.len(), "partners": plans.agreements.partners().len() });
                (counts, doors)
            }
        },
    };
    let faults: Vec<Fault> = faults.into_iter().chain(tables(global)).collect();
    if format.is_json() {
        output::json(&json!({ "checked": summary, "faults": faults, "warnings": warnings }))?;
    } else if faults.is_empty() {
        output::say!("good: {summary}");
    } else {
        output::report(&faults);
    }
    if !format.is_json() {
        warnings.iter().for_each(|warning| eprintln!("warning {warning}"));
    }
    Ok(output::findings(!faults.is_empty()))
}

/// Partners whose address, keys or certificates a running hub would not use.
fn doors(plans: &Plans) -> Vec<Fault> {
    let webhook = |partner: &Partner| match &partner.transport {
        Transport::Webhook(settings) => Webhook::new(settings).err(),
        _ => None,
    };
    let of = |partner: &Partner| {
        webhook(partner).unwrap_or_default().into_iter().map(|fault| about(fault, &partner.slug)).collect::<Vec<_>>()
    };
    plans.agreements.partners().iter().flat_map(of).collect()
}

fn about(fault: Fault, slug: &str) -> Fault {
    if fault.place.file.is_some() { fault } else { fault.in_file(format!("{slug}.toml")) }
}

/// What is no fault yet: agreements that run out, partners that nothing reaches.
fn warnings(plans: &Plans) -> Vec<String> {
    let (today, partners) = (clock::today(), plans.agreements.partners());
    partners.iter().flat_map(|partner| super::partner::warnings(partner, today)).collect()
}
