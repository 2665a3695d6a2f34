//! Audits a source against the records that arrived from it, on demand and once a night.
//!
//! Reconciliation only covers rows that were read. The audit scans the source from the start, and every row must have left a
//! trace in the hub: a record, another version of its object, or a dead letter. For a table, the hub must have the row's current
//! version.

use std::{path::PathBuf, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use rustc_hash::FxHasher;

use super::{
    dry_run::{DryRunReport, look},
    job::{RereadRequest, request_reread},
};
pub use crate::repository::polling::{AuditResult, audit_results as latest_results};
use crate::{
    ingest::AdapterContext,
    repository::polling::{self, AuditFinding},
    spec::{AdapterSpec, SourceKind},
};
use control::PauseTarget;
use db::{Error, Store};
use errors::{Fault, Faults};
use model::clock;
use settings::keys::Keys;
use sources::{BELOW_TOTAL, SourceContext, load};
use telemetry::log::redact_numbers;

/// How many times to check for missing records, which may still be in transit.
const MAX_CHECKS: usize = 4;
const RECHECK_DELAY: Duration = Duration::from_secs(3);
/// Nightly audits start at 01:00 and are spread over three hours.
const WINDOW_START_SECS: u64 = 3600;
const WINDOW_SECS: u64 = 3 * 3600;

impl AuditResult {
    /// Returns whether the audit found that the source API reports a total that includes rows its pages do not return. Such
    /// rows cannot be audited.
    pub fn is_below_total(&self) -> bool {
        self.reason == BELOW_TOTAL.to_string()
    }
}

/// Scans a source system from the start, and stores and returns how many of its rows never reached the hub. `object` limits the
/// scan to one source object (table or file pattern).
///
/// # Errors
/// The source or the database could not be read.
pub async fn audit(
    spec: &Arc<AdapterSpec>,
    object: Option<String>,
    store: &Store,
    keys: &Keys,
    context: &SourceContext,
) -> Result<Vec<DryRunReport>, Vec<Fault>> {
    let request = RereadRequest { object, ..RereadRequest::default() };
    let mut reports = look(spec, &request, store, keys, context).await?;
    for _ in 1..MAX_CHECKS {
        if reports.iter().all(|report| report.missing == 0) {
            break;
        }
        tokio::time::sleep(RECHECK_DELAY).await;
        for report in &mut reports {
            report.recheck_missing(store).await.map_err(|error| vec![error.fault()])?;
        }
    }
    let reason = |report: &DryRunReport| if report.is_below_total { BELOW_TOTAL.to_string() } else { String::new() };
    let findings = reports.iter().map(|report| AuditFinding {
        object: &report.object,
        seen: report.rows,
        missing: report.missing,
        reason: reason(report),
    });
    let findings: Vec<AuditFinding<'_>> = findings.collect();
    polling::save_audit(store, spec.slug.as_str(), &findings).await.map_err(|error| vec![error.fault()])?;
    if request.object.is_none() {
        delete_stale_results(store, spec.slug.as_str(), &reports).await.map_err(|error| vec![error.fault()])?;
    }
    Ok(reports)
}

/// After an audit of a whole source system, deletes the results of source objects (tables or file patterns) that are not in
/// `reports`, and any failed nightly audit (stored with an empty object name).
async fn delete_stale_results(store: &Store, system: &str, reports: &[DryRunReport]) -> Result<(), Error> {
    let objects: Vec<&str> = reports.iter().map(|report| report.object.as_str()).collect();
    polling::retain_audits(store, system, &objects).await
}

/// Stores as an audit finding that polling one source object of an API returned fewer rows than the server's reported total.
/// The finding stays until an audit of the object clears it.
pub(crate) async fn record_below_total(store: &Store, system: &str, object: &str) -> Result<(), Error> {
    polling::set_audit_reason(store, system, object, &BELOW_TOTAL.to_string()).await
}

/// Checks every night, until cancelled, that all rows of the adapter in `dir` have reached the hub. The audit runs alongside
/// normal polling and changes no records. Afterwards it requests the rereads that deliver what polling missed.
pub fn nightly(dir: PathBuf, context: SourceContext, shared: AdapterContext) -> BoxFuture<'static, ()> {
    Box::pin(nightly_loop(dir, context, shared))
}

async fn nightly_loop(dir: PathBuf, context: SourceContext, shared: AdapterContext) {
    let Some(slug) = dir.file_name().map(|name| name.to_string_lossy().into_owned()) else { return };
    loop {
        clock::pause(until_next(&slug), &shared.cancel).await;
        if shared.cancel.is_cancelled() {
            return;
        }
        let folder = dir.clone();
        let spec = tokio::task::spawn_blocking(move || AdapterSpec::load(&folder)).await;
        let Ok(Ok(spec)) = spec else { continue };
        let spec = Arc::new(spec);
        let has_loads = has_polled_full_loads(&spec);
        let paused = shared.control.is_paused(PauseTarget::Adapter, &slug);
        if spec.kind.is_sent() || paused || !(spec.audited || has_loads) {
            continue;
        }
        let audited = tokio::select! {
            () = shared.cancel.cancelled() => return,
            audited = audit(&spec, None, &shared.store, &shared.keys, &context) => audited,
        };
        if let Ok(reports) = &audited {
            request_repairs(&shared.store, &shared.keys, &spec, reports).await;
        }
        if let Err(faults) = audited {
            let reason = Faults(faults).to_string();
            tracing::warn!(system = %slug, reason, "the nightly source audit failed");
            let failure = AuditFinding { object: "", seen: 0, missing: 0, reason: redact_numbers(&reason) };
            if let Err(error) = polling::save_audit(&shared.store, &slug, &[failure]).await {
                tracing::debug!(%error, "cannot save the audit result");
            }
        }
        if has_loads {
            request_deletion_scan(&shared.store, &shared.keys, &spec).await;
        }
    }
}

/// Requests a reread of each table or endpoint in which an audit found rows that polling missed. A full load needs none, because
/// its deletion scan reads every row anyway. A failure is only logged.
pub async fn request_repairs(store: &Store, keys: &Keys, spec: &AdapterSpec, reports: &[DryRunReport]) {
    let is_scanned = |object: &str| spec.object(object).is_some_and(|object| load::has_options(&object.options));
    for report in
        reports.iter().filter(|report| spec.kind != SourceKind::File && report.missing > 0 && !is_scanned(&report.object))
    {
        let request = RereadRequest { object: Some(report.object.clone()), ..RereadRequest::default() };
        if let Err(fault) = request_reread(store, keys, spec, &request, "the hub").await {
            tracing::warn!(system = %spec.slug, code = %fault.code, "cannot start a reread of the missed rows, retrying tomorrow");
        }
    }
}

/// Requests last night's scan for rows deleted at the source, if it was missed. Otherwise a hub that is off at night would
/// never delete anything. The nightly audit is not caught up, because it changes nothing and would restart on every startup.
pub async fn catch_up_deletion_scan(spec: &AdapterSpec, shared: &AdapterContext) {
    let slug = spec.slug.as_str();
    if !has_polled_full_loads(spec) || shared.control.is_paused(PauseTarget::Adapter, slug) {
        return;
    }
    match is_deletion_scan_missed(&shared.store, slug, clock::millis()).await {
        Ok(true) => request_deletion_scan(&shared.store, &shared.keys, spec).await,
        Ok(false) => {}
        Err(error) => {
            tracing::warn!(system = slug, %error, "cannot check for a missed deletion scan, deleted rows will be detected later")
        }
    }
}

/// Returns whether the source system `slug` missed its last nightly scan for deleted rows. A system that was first read after
/// its nightly start time waits for the next night.
async fn is_deletion_scan_missed(store: &Store, slug: &str, now: i64) -> Result<bool, Error> {
    let today = clock::midnight(clock::second_of(now).date()) + i64::try_from(second_of_night(slug)).unwrap_or_default() * 1000;
    let last = if today <= now { today } else { today - clock::DAY_MS };
    polling::lacks_deletion_scan(store, slug, last).await
}

fn has_polled_full_loads(spec: &AdapterSpec) -> bool {
    spec.kind != SourceKind::File && !spec.kind.is_sent() && spec.objects.iter().any(|object| load::has_options(&object.options))
}

/// Requests a reread that lists all record keys of a source system, in order to detect deleted rows. A failure is only logged.
async fn request_deletion_scan(store: &Store, keys: &Keys, spec: &AdapterSpec) {
    let request = RereadRequest { deletions: true, ..RereadRequest::default() };
    if let Err(fault) = request_reread(store, keys, spec, &request, "the hub").await {
        tracing::warn!(system = %spec.slug, code = %fault.code, "cannot start the deletion scan, retrying tomorrow");
    }
}

/// Returns when the nightly audit of the source system `slug` starts, in seconds after midnight. A hash of the name spreads the
/// systems between 01:00 and 04:00.
fn second_of_night(slug: &str) -> u64 {
    use std::hash::{Hash, Hasher};
    let mut hasher = FxHasher::default();
    slug.hash(&mut hasher);
    WINDOW_START_SECS + hasher.finish() % WINDOW_SECS
}

/// Returns the time until the next nightly audit.
fn until_next(slug: &str) -> Duration {
    let (now, day) = (clock::in_china(clock::now()), 86_400);
    let second = u64::from(now.hour()) * 3600 + u64::from(now.minute()) * 60 + u64::from(now.second());
    let at = second_of_night(slug);
    Duration::from_secs(if at > second { at - second } else { at + day - second })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A hub that is off at night, or runs as a job, must still detect deleted rows.
    #[tokio::test]
    async fn missed_nightly_deletion_scan_is_caught_up_once() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let at = |hour: i64| clock::beginning_of("2017-07-03").unwrap() + hour * 3_600_000;
        let is_missed = async |hour: i64| is_deletion_scan_missed(&store, "toy", at(hour)).await.unwrap();
        assert!(!is_missed(8).await, "it was never read");
        store.write("INSERT INTO source_turn VALUES ('toy', $1, $1, '')", &[at(8).into()]).await.unwrap();
        assert_eq!([is_missed(17).await, is_missed(24).await, is_missed(32).await], [false, false, true]);
        let sql = "INSERT INTO reread (id, system, object, turn, since, file, deliver, listing, state, position, seen, sent, mended, \
                   refused, reason, asked_at, at) VALUES ('r', 'toy', 'PAY', 0, '', '', 0, 1, 'done', 'null', 0, 0, 0, 0, '', $1, $1)";
        store.write(sql, &[at(32).into()]).await.unwrap();
        assert_eq!([is_missed(33).await, is_missed(48).await, is_missed(72).await], [false, false, true]);
    }
}
