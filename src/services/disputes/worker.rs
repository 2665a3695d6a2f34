//! The background task that advances disputes: it queues them for the owner, detects corrected records, collects receipts and
//! closes them.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::{
    DisputeStore,
    backoff::ReceiptBackoff,
    list::{self, COLUMNS, Dispute},
    newer_version::{NewerVersionCheck, check_for_correction, mark_corrected},
    storage::entry,
    versions::{self, Recipient},
    withdraw,
};
use bus::Bus;
use db::Error;
use ledger::Kind;
use model::{agreements::Agreements, clock};

const PAUSE: Duration = Duration::from_secs(1);
/// Page size for reading disputes.
const PAGE: i64 = 500;
/// SQL condition that matches disputes with an outstanding receipt.
const AWAITS_RECEIPT: &str =
    "EXISTS (SELECT 1 FROM dispute_receiver r WHERE r.dispute_id = dispute.id AND r.state IN ('due', 'sent'))";

/// Advances open disputes once a second until cancelled.
pub async fn run(bus: Arc<dyn Bus>, disputes: DisputeStore, agreements: Arc<Agreements>, cancel: CancellationToken) {
    let mut backoff = ReceiptBackoff::default();
    while !cancel.is_cancelled() {
        if let Err(error) = pass(bus.as_ref(), &disputes, &agreements, &mut backoff).await {
            tracing::warn!(code = %error.fault().code, "dispute pass failed, retrying");
        }
        clock::pause(PAUSE, &cancel).await;
    }
}

/// Advances every open dispute once, and returns the number closed.
///
/// # Errors
/// For at least one dispute, the database or the bus failed or another process got there first. Completed work is kept.
pub async fn step(bus: &dyn Bus, disputes: &DisputeStore, agreements: &Agreements) -> Result<usize, Error> {
    pass(bus, disputes, agreements, &mut ReceiptBackoff::default()).await
}

/// Like [`step`], but skips disputes that await receipts and were checked recently.
async fn pass(
    bus: &dyn Bus,
    disputes: &DisputeStore,
    agreements: &Agreements,
    backoff: &mut ReceiptBackoff,
) -> Result<usize, Error> {
    // A failing dispute must not block the others.
    let mut failed = None;
    for dispute in in_state(disputes, "state = 'opened'").await? {
        failed = queue(disputes, &dispute).await.err().or(failed);
    }
    // Only disputes whose record has a new version since the last check.
    let has_new_version = "state = 'sent' AND EXISTS (SELECT 1 FROM fence f WHERE f.object_id = dispute.object_id \
                AND f.event_id <> dispute.event_id AND f.event_id <> dispute.checked_event)";
    for dispute in in_state(disputes, has_new_version).await? {
        failed = check_newer_version(disputes, agreements, &dispute).await.err().or(failed);
    }
    let mut closed = 0;
    let ready = in_state(disputes, &format!("state = 'answered' AND NOT {AWAITS_RECEIPT}")).await?;
    let due = backoff.due(in_state(disputes, &format!("state = 'answered' AND {AWAITS_RECEIPT}")).await?, Instant::now());
    for dispute in ready.into_iter().chain(due) {
        match finish(bus, disputes, agreements, &dispute).await {
            Ok(done) => closed += usize::from(done),
            Err(error) => failed = Some(error),
        }
    }
    failed.map_or(Ok(closed), Err)
}

async fn check_newer_version(disputes: &DisputeStore, agreements: &Agreements, dispute: &Dispute) -> Result<(), Error> {
    match check_for_correction(disputes, agreements, dispute).await? {
        NewerVersionCheck::Changed(newer) => {
            mark_corrected(disputes, agreements, dispute, &newer, "record", "").await.map(|_| ())
        }
        NewerVersionCheck::Unchanged(newer) => record_comparison(disputes, dispute, &newer.last, "unchanged").await,
        NewerVersionCheck::Unknown(newer) => record_comparison(disputes, dispute, &newer.last, "unknown").await,
        NewerVersionCheck::Nothing(last) => record_comparison(disputes, dispute, &last, "").await,
        NewerVersionCheck::Pending => Ok(()),
    }
}

async fn finish(bus: &dyn Bus, disputes: &DisputeStore, agreements: &Agreements, dispute: &Dispute) -> Result<bool, Error> {
    if dispute.outcome == "corrected" {
        withdraw::publish_due(bus, disputes, agreements, dispute).await?;
        record_receipts(disputes, dispute).await?;
    }
    close(disputes, dispute).await
}

/// Loads all disputes that match an SQL condition, page by page.
async fn in_state(disputes: &DisputeStore, condition: &str) -> Result<Vec<Dispute>, Error> {
    let sql = format!("{COLUMNS} WHERE {condition} AND id > $1 ORDER BY id LIMIT $2");
    let mut found: Vec<Dispute> = Vec::new();
    loop {
        let after = found.last().map(|last| last.id.clone()).unwrap_or_default();
        let page = disputes.store.read(&sql, &[after.into(), PAGE.into()]).await?;
        found.extend(page.iter().map(Dispute::of));
        if (page.len() as i64) < PAGE {
            return Ok(found);
        }
    }
}

/// Moves a new dispute into the queue of the owning system's office.
async fn queue(disputes: &DisputeStore, dispute: &Dispute) -> Result<(), Error> {
    let mut tx = disputes.store.begin().await?;
    let sql = "UPDATE dispute SET state = 'sent' WHERE id = $1 AND COALESCE(state = 'opened', FALSE)";
    if tx.execute(sql, &[dispute.id.as_str().into()]).await? == 0 {
        return Ok(());
    }
    let body = json!({ "dispute": dispute.id, "desk": dispute.system, "due": dispute.due_on });
    disputes.append_to_ledger(&mut tx, &[entry(Kind::Asked, dispute.about(), body)]).await?;
    tx.commit().await
}

/// Stores the comparison result for a newer version, so that it is compared only once.
async fn record_comparison(disputes: &DisputeStore, dispute: &Dispute, last: &str, result: &str) -> Result<(), Error> {
    // A repeat of the same content keeps the previous result.
    let sql = "UPDATE dispute SET checked_event = $2, checked = CASE WHEN $3 = '' THEN checked ELSE $3 END \
               WHERE id = $1 AND COALESCE(state = 'sent', FALSE)";
    disputes.store.write(sql, &[dispute.id.as_str().into(), last.into(), result.into()]).await.map(|_| ())
}

/// Records the receipts that have arrived. A receipt for a version newer than the correction also counts.
async fn record_receipts(disputes: &DisputeStore, dispute: &Dispute) -> Result<(), Error> {
    let mut open = list::receivers(&disputes.store, &dispute.id).await?;
    open.retain(|one| one.state == "sent");
    if open.is_empty() {
        return Ok(());
    }
    let versions = versions::with_withdrawals(&disputes.store, &dispute.object_id, None).await?;
    let since = versions.iter().position(|version| version.event_id == dispute.fix_event).unwrap_or(versions.len());
    let corrected =
        |name: &str| versions[since..].iter().filter_map(|version| version.to(name)).map(Recipient::delivery).collect::<Vec<_>>();
    let mut candidates: Vec<(String, String)> = Vec::new();
    for one in &open {
        let mut deliveries = if one.kind == "version" { corrected(&one.subscription) } else { Vec::new() };
        deliveries.push(one.delivery_id.clone());
        candidates.extend(deliveries.into_iter().map(|delivery| (one.subscription.clone(), delivery)));
    }
    let ids: Vec<String> = candidates.iter().map(|(_, delivery)| delivery.clone()).collect();
    // The corrected record may be older than `retention.receipts`, so consult the ledger too.
    let mut receipts = Box::pin(versions::receipts_from_ledger(&disputes.store, &versions, &ids)).await?;
    receipts.extend(versions::receipts(&disputes.store, &ids).await?);
    let mut rows: BTreeMap<&str, Value> = BTreeMap::new();
    for (name, delivery) in &candidates {
        if let Some((at, receipt)) = receipts.get(delivery) {
            rows.entry(name).or_insert_with(|| json!({ "s": name, "d": delivery, "r": receipt, "at": at.to_string() }));
        }
    }
    if rows.is_empty() {
        return Ok(());
    }
    let sql = "UPDATE dispute_receiver SET state = 'received', delivery_id = value ->> 'd', receipt = value ->> 'r', at = CAST(value ->> 'at' AS BIGINT) \
               FROM {rows} WHERE dispute_id = $2 AND subscription = value ->> 's' AND state = 'sent'";
    let rows: Vec<Value> = rows.into_values().collect();
    disputes.store.write(sql, &[Value::from(rows).to_string().into(), dispute.id.as_str().into()]).await.map(|_| ())
}

/// Closes an answered dispute if no receipt is outstanding. Returns whether it was closed.
async fn close(disputes: &DisputeStore, dispute: &Dispute) -> Result<bool, Error> {
    let mut tx = disputes.store.begin().await?;
    let sql = "UPDATE dispute SET state = 'closed', closed_at = $2 WHERE id = $1 AND COALESCE(state = 'answered', FALSE) AND NOT EXISTS \
               (SELECT 1 FROM dispute_receiver r WHERE r.dispute_id = $1 AND r.state IN ('due', 'sent'))";
    if tx.execute(sql, &[dispute.id.as_str().into(), clock::millis().into()]).await? == 0 {
        return Ok(false);
    }
    let receivers = list::receivers_in(&mut tx, &dispute.id).await?;
    let to: Vec<Value> = receivers.iter().map(|one| json!([one.subscription, one.kind, one.state, one.delivery_id])).collect();
    let body = json!({ "dispute": dispute.id, "outcome": dispute.outcome, "to": to });
    disputes.append_to_ledger(&mut tx, &[entry(Kind::Closed, dispute.about(), body)]).await?;
    tx.commit().await?;
    Ok(true)
}
