//! Reads verification reports and request status, and erases request details after their retention period.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::storage::{VerificationStore, entry};
use db::{Error, Row};
use ledger::Kind;
use model::clock;

/// Erases the answers, persons, declarations and appeal reasons of up to 500 requests whose report is older than `days`. The
/// reports are kept. Returns the number of requests closed.
pub async fn purge_expired_details(verifications: &VerificationStore, now: i64, days: u16) -> Result<usize, Error> {
    let cutoff = now - i64::from(days) * 86_400_000;
    // A request is older than its report, so recent requests need not be read.
    let sql = "SELECT v.request_no FROM verification v WHERE v.state = 'REPORTED' AND v.at < $1 \
               AND (SELECT r.at FROM verification_report r WHERE r.request_no = v.request_no AND r.version = v.version) < $1 \
               ORDER BY v.at LIMIT 500";
    let due = verifications.store.read(sql, &[cutoff.into()]).await?;
    if due.is_empty() {
        return Ok(0);
    }
    let names = Value::Array(due.iter().map(|row| json!([row.text(0)])).collect()).to_string();
    let mut tx = verifications.store.begin().await?;
    // Without the lock, an appeal could reopen a request whose details are gone.
    verifications.lock_ledger(&mut tx).await?;
    // A request whose report is being reissued is `OPEN`, and is skipped.
    let sql = "UPDATE verification SET state = 'CLOSED', members = '', declared = '' WHERE (state || '') = 'REPORTED' \
               AND request_no IN (SELECT value ->> 0 FROM {rows}) RETURNING request_no";
    let closed = tx.read(sql, &[names.into()]).await?;
    let names = Value::Array(closed.iter().map(|row| json!([row.text(0)])).collect()).to_string();
    let sql = "UPDATE verification_query SET answer = '' WHERE request_no IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[names.as_str().into()]).await?;
    for table in ["verification_earlier", "verification_refusal"] {
        let sql = format!(
            "DELETE FROM {table} WHERE query_no IN (SELECT query_no FROM verification_query WHERE request_no IN (SELECT value ->> 0 FROM {{rows}}))"
        );
        tx.execute(&sql, &[names.as_str().into()]).await?;
    }
    // Clear the reasons of all closed requests. The released version left them behind, and an appeal may arrive while its
    // request is being closed.
    let sql = "UPDATE verification_appeal SET reason = '' WHERE reason <> '' \
               AND (SELECT v.state FROM verification v WHERE v.request_no = verification_appeal.request_no) = 'CLOSED'";
    tx.execute(sql, &[]).await?;
    let rows = closed.iter().map(|row| entry(Kind::Destroyed, &row.text(0), json!({ "days": days }))).collect();
    verifications.append_to_ledger(&mut tx, rows).await?;
    tx.commit().await?;
    Ok(closed.len())
}

/// Loads the newest report of a request.
pub async fn newest(verifications: &VerificationStore, request_no: &str) -> Result<Option<Value>, Error> {
    version(verifications, request_no, None).await
}

/// Loads one version of a request's report, by default the newest. `replaced_by` names the report that superseded it.
pub async fn version(verifications: &VerificationStore, request_no: &str, version: Option<i64>) -> Result<Option<Value>, Error> {
    let sql = "SELECT r.version, r.body, (SELECT n.report_no FROM verification_report n \
               WHERE n.request_no = r.request_no AND n.version > r.version ORDER BY n.version LIMIT 1) FROM verification_report r \
               WHERE r.request_no = $1 AND (r.version = $2 OR $2 = 0) ORDER BY r.version DESC LIMIT 1";
    let rows = verifications.store.read(sql, &[request_no.into(), version.unwrap_or_default().into()]).await?;
    let Some(row) = rows.first() else { return Ok(None) };
    let mut body: Value = verifications.open(&row.text(1))?;
    body["version"] = row.int(0).into();
    body["replaced_by"] = row.optional_text(2).into();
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
    let sql = "SELECT q.provider, q.member FROM verification_query q WHERE q.request_no = $1 AND (q.state || '') = 'ANSWERED' \
               AND q.fault <> '' AND NOT EXISTS (SELECT 1 FROM verification_query n WHERE n.request_no = q.request_no \
               AND (n.provider || '') = q.provider AND n.member = q.member AND n.turn > q.turn AND (n.state || '') = 'ANSWERED') \
               ORDER BY q.provider, q.member";
    let rows = verifications.store.read(sql, &[request_no.into()]).await?;
    Ok(rows.iter().map(|row| json!({ "provider": row.text(0), "member": row.int(1) })).collect())
}

/// Loads the report to show with a [`status`]: the version `named`, or else the newest. Never returns a report issued after
/// the status was read.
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
    let sql =
        "SELECT version, report_no, result, at FROM verification_report WHERE request_no = $1 AND version <= $2 ORDER BY version";
    let rows = verifications.store.read(sql, &[request_no.into(), newest.into()]).await?;
    let to_json = |(at, row): (usize, &Row)| {
        json!({ "version": row.int(0), "report_no": row.text(1), "result": row.optional_text(2).filter(|result| !result.is_empty()),
            "issued_at": clock::rfc3339_of(row.int(3)), "replaced_by": rows.get(at + 1).map(|next| next.text(1)) })
    };
    Ok(rows.iter().enumerate().map(to_json).collect())
}

/// Returns a request's status: its state, its reports, query counts by state, and the providers that have not answered.
pub async fn status(verifications: &VerificationStore, request_no: &str) -> Result<Option<Value>, Error> {
    let sql = "SELECT state, version, at, purpose, division, asked_by FROM verification WHERE request_no = $1";
    let rows = verifications.store.read(sql, &[request_no.into()]).await?;
    let Some(head) = rows.first() else { return Ok(None) };
    // After an appeal, only the provider's newest round of queries counts.
    let sql = "SELECT q.provider, q.state, q.fault, COUNT(*) FROM verification_query q WHERE q.request_no = $1 AND q.turn = \
               (SELECT MAX(n.turn) FROM verification_query n WHERE n.request_no = q.request_no AND n.provider = q.provider) \
               GROUP BY q.provider, q.state, q.fault ORDER BY q.provider, q.state, q.fault";
    let mut states: BTreeMap<String, i64> = BTreeMap::new();
    let (mut providers, mut waiting) = (Vec::new(), BTreeSet::new());
    for row in verifications.store.read(sql, &[request_no.into()]).await? {
        *states.entry(row.text(1)).or_default() += row.int(3);
        if row.text(1) != "ANSWERED" {
            waiting.insert(row.text(0));
        }
        providers.push(json!({ "provider": row.text(0), "state": row.text(1), "code": row.optional_text(2).filter(|code| !code.is_empty()), "queries": row.int(3) }));
    }
    Ok(Some(json!({
        "request_no": request_no,
        "state": head.text(0),
        "report_version": head.int(1),
        "reports": versions(verifications, request_no, head.int(1)).await?,
        "purpose": head.text(3),
        "division": head.text(4),
        "asked_by": head.text(5),
        "queries": states,
        "not_answered": waiting,
        "providers": providers,
    })))
}
