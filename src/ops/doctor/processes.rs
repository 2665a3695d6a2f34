//! Checks that every role has a live process, and that all processes run with the same configuration files as the doctor.

use std::{collections::BTreeMap, time::Duration};

use super::{Category::Process as Processes, Check, Finding};
use db::process::{self, Process};
use errors::Code;
use runtime::{catalog::digest, monitor::liveness};
use settings::{Config, keys::Keys};

/// A role that the hub should have has no process.
pub const SILENT_ROLE: Code = Code::new(8292);
/// A process runs with configuration files that differ from the local ones.
pub const OTHER_FILES: Code = Code::new(8293);

const TIMEOUT: Duration = Duration::from_secs(8);

pub(super) fn check(config: &Config) -> Check {
    let (url, digests) =
        (config.store_url(), Keys::load(&config.key_file()).ok().map(|keys| digest::config_digests(config, &keys)));
    Check::with_database(Processes, "the processes of the hub", async move {
        process::list_from_url(&url, TIMEOUT).await.map(|processes| judge(&processes, digests.as_ref()))
    })
}

fn judge(processes: &[Process], digests: Option<&BTreeMap<String, String>>) -> Vec<Finding> {
    let alive: Vec<&Process> = processes.iter().filter(|process| process.is_alive()).collect();
    if alive.is_empty() {
        return vec![Finding::ok(Processes, "no hub process is running")];
    }
    let missing = liveness::roles(processes).into_iter().filter(liveness::RoleLiveness::is_missing).map(|liveness_row| {
        let since = liveness_row.silent_seconds.map(|seconds| format!(" (last heartbeat {seconds} s ago)")).unwrap_or_default();
        let hint = format!(
            "run `civilhub serve {}`, or remove the role from `hub.roles` if this hub does not need it",
            liveness_row.role
        );
        Finding::fail(Processes, SILENT_ROLE, format!("no process has the role `{}`{since}", liveness_row.role), hint)
    });
    let mut findings: Vec<Finding> = missing.collect();
    findings.extend(alive.iter().filter_map(|process| outdated(process, digests?)));
    if findings.is_empty() {
        findings.push(Finding::ok(Processes, format!("{} processes cover all roles and run with these files", alive.len())));
    }
    findings
}

fn outdated(process: &Process, digests: &BTreeMap<String, String>) -> Option<Finding> {
    let other = process.plans.iter().filter(|(part, digest)| digests.get(*part).is_some_and(|local| local != *digest));
    let other: Vec<&str> = other.map(|(part, _)| part.as_str()).collect();
    let Process { role, host, pid, .. } = process;
    (!other.is_empty()).then(|| {
        let message =
            format!("`{role}` (process {pid} on `{host}`) runs with {} that differ from the local ones", other.join(", "));
        Finding::warn(Processes, OTHER_FILES, message, "it loads them at startup: restart it if the local ones are correct")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(role: &str, partners: &str) -> Process {
        let plans = BTreeMap::from([("partners".to_owned(), partners.to_owned()), ("rules".to_owned(), "r".to_owned())]);
        Process { role: role.to_owned(), expects: vec!["router".to_owned()], plans, ..Process::default() }
    }

    #[test]
    fn missing_roles_are_reported_only_while_the_hub_is_running() {
        let codes = |processes: &[Process]| {
            let local = process("", "new").plans;
            judge(processes, Some(&local)).iter().map(|finding| finding.code).collect::<Vec<_>>()
        };
        assert_eq!(codes(&[Process { ended: true, ..process("router", "new") }]), [super::super::NO_PROBLEM]);
        assert_eq!(codes(&[process("all", "new")]), [super::super::NO_PROBLEM]);
        assert_eq!(codes(&[process("adapters", "new")]), [SILENT_ROLE]);
        assert_eq!(codes(&[process("all", "old")]), [OTHER_FILES]);
        assert_eq!(codes(&[process("all", "new"), process("exchange", "new")]), [super::super::NO_PROBLEM]);
    }
}
