//! Reads verification reports and request status, and erases request details after their retention period.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::{
    repository::{
        QueryState, answers, queries,
        requests::{self, ReportSummary},
    },
    storage::{VerificationStore, entry},
};
use db::Error;
use ledger::Kind;
use model::clock;

/// Erases the answers, persons, declarations and appeal reasons of up to 500 requests whose report is older than `days`. The
/// reports are kept. Returns the number of requests closed.
pub async fn purge_expired_details(verifications: &VerificationStore, now: i64, days: u16) -> Result<usize, Error> {
    let cutoff = now - i64::from(days) * 86_400_000;
    let due = requests::reported_before(&verifications.store, cutoff).await?;
    if due.is_empty() {
        return Ok(0);
    }
    let mut tx = verifications.store.begin().await?;
    // Without the lock, an appeal could reopen a request whose details are gone.
    verifications.lock_ledger(&mut tx).await?;
    let closed = requests::close(&mut tx, &due).await?;
    queries::erase_answers(&mut tx, &closed).await?;
    answers::delete_history(&mut tx, &closed).await?;
    // This covers all closed requests, because an appeal may arrive while its request is being closed.
    answers::erase_closed_appeal_reasons(&mut tx).await?;
    let rows = closed.iter().map(|request_no| entry(Kind::Destroyed, request_no, json!({ "days": days }))).collect();
    verifications.append_to_ledger(&mut tx, rows).await?;
    tx.commit().await?;
    Ok(closed.len())
}

/// Loads and decrypts the newest report of a verification request. Returns `None` if it has no report.
pub async fn newest(verifications: &VerificationStore, request_no: &str) -> Result<Option<Value>, Error> {
    version(verifications, request_no, None).await
}

/// Loads and decrypts one version of a verification request's report, or the newest if `version` is `None`. Returns `None` if
/// there is no such report. The field `replaced_by` names the report that superseded it.
pub async fn version(verifications: &VerificationStore, request_no: &str, version: Option<i64>) -> Result<Option<Value>, Error> {
    let Some(report) = requests::report(&verifications.store, request_no, version).await? else { return Ok(None) };
    let mut body: Value = verifications.open(&report.encrypted_body)?;
    body["version"] = report.version.into();
    body["replaced_by"] = report.replaced_by.into();
    if body["replaced_by"].is_null() {
        let refused = refused_corrections(verifications, request_no).await?;
        if !refused.is_empty() {
            body["refused_corrections"] = refused.into();
        }
    }
    Ok(Some(body))
}

/// Lists the answers that remain in force although their provider tried to correct them. This can change without a new report
/// version, so it is not stored in reports.
async fn refused_corrections(verifications: &VerificationStore, request_no: &str) -> Result<Vec<Value>, Error> {
    let answers = queries::with_rejected_correction(&verifications.store, request_no).await?;
    Ok(answers.iter().map(|(provider, member)| json!({ "provider": provider, "member": member })).collect())
}

/// Loads the verification report to show with a request's [`status`]: the version `named`, or else the newest. Returns `None`
/// if that version did not exist when the status was read.
pub async fn report_for_status(
    verifications: &VerificationStore,
    status: &Value,
    named: Option<i64>,
) -> Result<Option<Value>, Error> {
    let newest = status["report_version"].as_i64().unwrap_or_default();
    let wanted = named.unwrap_or(newest);
    if !(1..=newest).contains(&wanted) {
        return Ok(None);
    }
    version(verifications, status["request_no"].as_str().unwrap_or_default(), Some(wanted)).await
}

/// Lists the report versions up to `newest`, oldest first. The bound excludes a version issued while the status is being
/// read.
async fn versions(verifications: &VerificationStore, request_no: &str, newest: i64) -> Result<Vec<Value>, Error> {
    let reports = requests::reports(&verifications.store, request_no, newest).await?;
    let to_json = |(index, report): (usize, &ReportSummary)| {
        json!({ "version": report.version, "report_no": report.report_no, "result": report.result,
            "issued_at": clock::rfc3339_of(report.issued_at), "replaced_by": reports.get(index + 1).map(|next| &next.report_no) })
    };
    Ok(reports.iter().enumerate().map(to_json).collect())
}

/// Returns a verification request's status as JSON: its state, its reports, query counts by state, and the providers that have
/// not answered. Returns `None` if no request has this number.
pub async fn status(verifications: &VerificationStore, request_no: &str) -> Result<Option<Value>, Error> {
    let Some(request) = requests::summary(&verifications.store, request_no).await? else { return Ok(None) };
    let mut states: BTreeMap<String, i64> = BTreeMap::new();
    let (mut providers, mut waiting) = (Vec::new(), BTreeSet::new());
    for count in queries::counts(&verifications.store, request_no).await? {
        *states.entry(count.state.clone()).or_default() += count.queries;
        if count.state != QueryState::Answered.as_str() {
            waiting.insert(count.provider.clone());
        }
        providers.push(json!({ "provider": count.provider, "state": count.state, "code": count.code, "queries": count.queries }));
    }
    Ok(Some(json!({
        "request_no": request_no,
        "state": request.state,
        "report_version": request.report_version,
        "reports": versions(verifications, request_no, request.report_version).await?,
        "purpose": request.purpose,
        "division": request.division,
        "asked_by": request.asked_by,
        "queries": states,
        "not_answered": waiting,
        "providers": providers,
    })))
}
