//! Checks that every role has a live process, and that all processes run with the same configuration files as the doctor.

use std::{collections::BTreeMap, time::Duration};

use super::{Category::Process as Processes, Check, Finding};
use db::process::{self, Process};
use errors::Code;
use model::clock;
use runtime::{catalog::digest, monitor::liveness};
use settings::{Config, keys::Keys};

/// A role that the hub should have has no process.
pub const SILENT_ROLE: Code = Code::new(8292);
/// A process runs with configuration files that differ from the local ones.
pub const OTHER_FILES: Code = Code::new(8293);
/// Several processes have the role `exchange`.
pub const TWO_EXCHANGES: Code = Code::new(8295);

const LIMIT: Duration = Duration::from_secs(8);

pub(super) fn check(config: &Config) -> Check {
    let (url, plans) = (config.store_url(), Keys::load(&config.key_file()).ok().map(|keys| digest::plans(config, &keys)));
    Check::with_database(Processes, "the processes of the hub", async move {
        process::list_from_url(&url, LIMIT).await.map(|processes| judge(&processes, plans.as_ref()))
    })
}

fn judge(processes: &[Process], plans: Option<&BTreeMap<String, String>>) -> Vec<Finding> {
    let living: Vec<&Process> = processes.iter().filter(|process| process.is_alive()).collect();
    if living.is_empty() {
        return vec![Finding::ok(Processes, "no process of the hub runs")];
    }
    let missing = liveness::roles(processes).into_iter().filter(liveness::RoleLiveness::is_missing).map(|line| {
        let since = line.silent_seconds.map(|seconds| format!("; the last was heard {seconds} s ago")).unwrap_or_default();
        let hint = format!("`civilhub serve {}`; or take the role out of `hub.roles`, if this hub does without", line.role);
        Finding::fail(Processes, SILENT_ROLE, format!("no process has the role `{}`{since}", line.role), hint)
    });
    let mut findings: Vec<Finding> = missing.collect();
    findings.extend(living.iter().filter_map(|process| outdated(process, plans?)));
    findings.extend(exchanges(&living));
    if findings.is_empty() {
        findings.push(Finding::ok(Processes, format!("{} processes have all roles and run with these files", living.len())));
    }
    findings
}

/// Warns if several processes run the `exchange` role, since they would write the same files to the banks' folders. A process
/// that has just started is not counted, because it may be replacing a killed one.
fn exchanges(living: &[&Process]) -> Option<Finding> {
    let settled = clock::millis() - process::SILENT_MS;
    let count = living.iter().filter(|process| process.covers("exchange") && process.started_at < settled).count();
    (count > 1).then(|| {
        let message = format!("{count} processes have the role `exchange`: a bank may get a file twice, or half of it");
        Finding::warn(Processes, TWO_EXCHANGES, message, "leave it to one; start the others as `router` or `api`")
    })
}

fn outdated(process: &Process, plans: &BTreeMap<String, String>) -> Option<Finding> {
    let other = process.plans.iter().filter(|(part, digest)| plans.get(*part).is_some_and(|here| here != *digest));
    let other: Vec<&str> = other.map(|(part, _)| part.as_str()).collect();
    let Process { role, host, pid, .. } = process;
    (!other.is_empty()).then(|| {
        let message = format!("`{role}` (process {pid} on `{host}`) runs with other {} than are here", other.join(", "));
        Finding::warn(Processes, OTHER_FILES, message, "it reads them when it starts: restart it if these are the right ones")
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
    fn a_hub_that_rests_misses_nobody_and_one_that_runs_does() {
        let codes = |processes: &[Process]| {
            let here = process("", "new").plans;
            judge(processes, Some(&here)).iter().map(|finding| finding.code).collect::<Vec<_>>()
        };
        assert_eq!(codes(&[Process { ended: true, ..process("router", "new") }]), [super::super::IN_ORDER]);
        assert_eq!(codes(&[process("all", "new")]), [super::super::IN_ORDER]);
        assert_eq!(codes(&[process("adapters", "new")]), [SILENT_ROLE]);
        assert_eq!(codes(&[process("all", "old")]), [OTHER_FILES]);
        assert_eq!(codes(&[process("all", "new"), process("exchange", "new")]), [TWO_EXCHANGES]);
        let successor = Process { started_at: clock::millis(), ..process("all", "new") };
        assert_eq!(codes(&[process("all", "new"), successor]), [super::super::IN_ORDER]);
    }
}
