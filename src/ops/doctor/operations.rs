//! Reports operational state from the database: pauses, held full loads, failing sources, and source records that never
//! arrived.

use std::sync::Arc;

use super::{
    Category::{Partners, Sources},
    Check, Finding,
    history::query_database,
    unserved,
};
use adapter::{
    repository::polling,
    reread::{audit, job},
    source_status::LEFT_OUT,
    spec::AdapterSpec,
};
use control::PauseTarget;
use db::Store;
use errors::Code;
use model::agreements::partner::Partner;
use settings::Config;
use sources::{
    BELOW_TOTAL,
    load::{LOAD_HELD, held_loads},
};

/// An operator has paused a source system or a partner.
pub const PAUSED: Code = Code::new(8274);
/// Records of a source never arrived.
pub const MISSING: Code = Code::new(8275);
/// The latest poll of a source failed.
pub const POLL_FAILED: Code = Code::new(8276);

pub(super) fn check(config: &Config, adapters: &[Arc<AdapterSpec>], partners: &[Partner]) -> Check {
    let providers: Vec<String> = partners.iter().filter_map(|partner| Some(partner.answers.as_ref()?.code.clone())).collect();
    let partners: Vec<String> = partners.iter().map(|partner| partner.slug.as_str().to_owned()).collect();
    let (url, adapters) = (config.store_url(), adapters.to_vec());
    Check::with_database(Sources, "pauses and audits", async move {
        query_database(&url, move |store| inspect(store, adapters, partners, providers)).await
    })
}

/// Removes operator-typed reasons and source error text from a finding, because they may name a citizen.
pub fn redact_finding(mut finding: Finding) -> Finding {
    if [PAUSED, MISSING, POLL_FAILED].contains(&finding.code) {
        finding.message.truncate([" by ", ": "].iter().filter_map(|end| finding.message.find(end)).min().unwrap_or(usize::MAX));
    }
    finding
}

async fn inspect(
    store: Store,
    adapters: Vec<Arc<AdapterSpec>>,
    partners: Vec<String>,
    providers: Vec<String>,
) -> Result<Vec<Finding>, db::Error> {
    let (paused, found) = (control::load_state(&store).await, audit::latest_results(&store).await);
    let failed = polling::poll_results(&store).await;
    let incomplete = job::incomplete(&store).await;
    let mut findings = unserved::inspect(&store, &partners).await?;
    findings.extend(unserved::queries(&store, &providers).await?);
    let is_read = |system: &str| adapters.iter().any(|spec| spec.slug.as_str() == system);
    // A source skipped at startup is never polled. The sources check reports why.
    for row in failed?.iter().filter(|row| !row.reason.is_empty() && is_read(&row.system) && row.reason != LEFT_OUT) {
        let message = format!("the last poll of source `{}` failed: {}", row.system, row.reason);
        findings.push(Finding::warn(
            Sources,
            POLL_FAILED,
            message,
            "look up the error code in the manual. The hub retries automatically",
        ));
    }
    for ((subject, name), pause) in paused?.paused {
        let (category, kind) = if subject == PauseTarget::Adapter { (Sources, "source") } else { (Partners, "partner") };
        let reason = if pause.why.is_empty() { "no reason given" } else { &pause.why };
        let message = format!("{kind} `{name}` is paused by {}: {reason}", pause.who);
        findings.push(Finding::warn(
            category,
            PAUSED,
            message,
            format!("run `civilhub {} resume {name}` to resume it", subject.as_str()),
        ));
    }
    findings.extend(found?.iter().filter(|one| is_read(&one.system)).flat_map(audit_findings));
    for system in adapters.iter().map(|spec| spec.slug.as_str()) {
        findings.extend(held_loads_warning(system, held_loads::count(&store, system).await?));
    }
    // Ignore objects that are no longer configured. They cannot be read again, so the warning would never clear.
    let is_configured =
        |system: &str, object: &str| adapters.iter().any(|spec| spec.slug.as_str() == system && spec.object(object).is_some());
    for job::IncompleteReread { system, object } in incomplete? {
        if is_configured(&system, &object) {
            findings.push(skipped_files_warning(&system, &object));
        }
    }
    Ok(findings)
}

/// Warns that a source system has `loads` full loads whose deletions await an operator's decision, or returns `None` for zero.
/// Reconciliation still balances meanwhile, and receivers keep records that the source has deleted.
fn held_loads_warning(system: &str, loads: u64) -> Option<Finding> {
    let message = format!("source `{system}` has full loads whose deletions wait for a decision: {loads}");
    let hint = "`civilhub adapter load list --state held` lists them. Ask the system's owner, then `release` or `drop` each load";
    (loads > 0).then(|| Finding::warn(Sources, LOAD_HELD, message, hint))
}

/// Warns that a reread of the source system `name` skipped unreadable files of the file pattern `object`. The file names are
/// omitted, because they may be citizens' names.
fn skipped_files_warning(name: &str, object: &str) -> Finding {
    let message = format!("a reread of source `{name}`, object `{object}`, skipped files that it could not read");
    let hint = format!(
        "`civilhub adapter reread {name} --status` lists them. Make them readable, then run `civilhub adapter reread {name}`"
    );
    Finding::warn(Sources, job::FILES_SKIPPED, message, hint)
}

fn audit_findings(audit: &audit::AuditResult) -> Vec<Finding> {
    let (name, object, mut findings) = (&audit.system, &audit.object, Vec::new());
    if audit.is_below_total() {
        let message =
            format!("the pages of source `{name}`, object `{object}`, have fewer rows than the total that the server reports");
        let hint = format!("check `first_page`, `page_size` and the parameters, then run `civilhub adapter audit {name}` again");
        findings.push(Finding::warn(Sources, BELOW_TOTAL, message, hint));
    } else if !audit.reason.is_empty() {
        let message = format!("source `{name}` could not be compared with the received records: {}", audit.reason);
        findings.push(Finding::warn(Sources, MISSING, message, format!("run `civilhub adapter audit {name}` to retry now")));
    }
    if audit.missing > 0 {
        let message = format!("{} of {} rows of source `{name}`, object `{object}`, never arrived", audit.missing, audit.seen);
        let hint = format!(
            "run `civilhub adapter reread {name}` to fetch them. A row whose timestamp moved backwards needs a new \
             timestamp. This finding remains until the next audit, which `civilhub adapter audit {name}` runs now"
        );
        findings.push(Finding::fail(Sources, MISSING, message, hint));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_missing_rows_hint_explains_how_to_clear_the_finding() {
        let one =
            audit::AuditResult { system: "toy".into(), object: "T".into(), at: 0, seen: 2, missing: 1, reason: String::new() };
        assert!(format!("{:?}", audit_findings(&one)).contains("`civilhub adapter audit toy`"));
    }
}
