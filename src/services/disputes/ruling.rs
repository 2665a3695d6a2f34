//! Manual decisions on disputes: the owning system's office upholds or rejects a dispute, and an officer waives a receiver.

use serde::Serialize;
use serde_json::json;

use super::{
    ANSWERED, DisputeStore,
    list::{self, Dispute},
    newer_version,
    open::validate_text,
    repository,
    storage::{MAX_ATTEMPTS, entry, failed},
};
use db::Error;
use errors::Fault;
use ledger::Kind;
use model::agreements::Agreements;

/// The decision of the office that owns the disputed record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// The value is wrong. A corrected record has arrived or will follow.
    Upheld,
    /// The value is right.
    Rejected,
}

/// The state of a dispute after the decision of the office that owns the disputed record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum AnswerOutcome {
    /// The dispute is answered, by an existing newer record or by a rejection.
    Answered,
    /// The owner upheld the dispute, and the corrected record has not arrived yet.
    Awaited,
    /// The owner upheld the dispute, but the newer record that has arrived still has the disputed value.
    Unchanged,
}

/// Upholds or rejects a dispute on behalf of the office `by`.
///
/// # Errors
/// The dispute is unknown or already answered, a rejection has no reason, or the database failed.
pub async fn answer(
    disputes: &DisputeStore,
    agreements: &Agreements,
    id: &str,
    answer: Answer,
    by: &str,
    reason: &str,
) -> Result<AnswerOutcome, Fault> {
    answer_loaded(disputes, agreements, &list::find(&disputes.store, id).await?, answer, by, reason).await
}

/// Upholds or rejects a dispute that the caller has already loaded, like [`answer`]. It never overrides an answer given since
/// then.
///
/// # Errors
/// As [`answer`].
pub async fn answer_loaded(
    disputes: &DisputeStore,
    agreements: &Agreements,
    dispute: &Dispute,
    answer: Answer,
    by: &str,
    reason: &str,
) -> Result<AnswerOutcome, Fault> {
    validate_text(by, "--by")?;
    if answer == Answer::Rejected {
        validate_text(reason, "--reason")?;
    }
    if matches!(dispute.state.as_str(), "answered" | "closed") {
        return Err(answered());
    }
    let mut attempt = 1;
    loop {
        let outcome = match answer {
            Answer::Rejected => reject(disputes, dispute, by, reason).await,
            Answer::Upheld => uphold(disputes, agreements, dispute, by, reason).await,
        };
        match outcome {
            Ok(Some(outcome)) => return Ok(outcome),
            Ok(None) => return Err(answered()),
            Err(error) if attempt == MAX_ATTEMPTS => return Err(error.fault()),
            Err(_) => attempt += 1,
        }
    }
}

fn answered() -> Fault {
    Fault::new(ANSWERED, "the dispute has already been answered")
        .hint("`civilhub dispute show ID` shows the answer. Open a new dispute if the new record is also wrong")
}

/// Rejects the dispute. Returns `None` if someone else answered it first.
async fn reject(disputes: &DisputeStore, dispute: &Dispute, by: &str, reason: &str) -> Result<Option<AnswerOutcome>, Error> {
    let mut tx = disputes.store.begin().await?;
    let sealed = disputes.seal(&json!({ "reason": reason }));
    if !repository::mark_rejected(&mut tx, dispute, sealed, by).await? {
        return Ok(None);
    }
    let body = json!({ "dispute": dispute.id, "outcome": "rejected", "by": by });
    disputes.append_to_ledger(&mut tx, &[entry(Kind::Answered, dispute.about(), body)]).await?;
    disputes.audit(&mut tx, dispute.filed_under(&dispute.id), "dispute-reject", "").await?;
    tx.commit().await?;
    Ok(Some(AnswerOutcome::Answered))
}

async fn uphold(
    disputes: &DisputeStore,
    agreements: &Agreements,
    dispute: &Dispute,
    by: &str,
    reason: &str,
) -> Result<Option<AnswerOutcome>, Error> {
    match newer_version::check_for_correction(disputes, agreements, dispute).await? {
        newer_version::NewerVersionCheck::Changed(newer) | newer_version::NewerVersionCheck::Unknown(newer) => {
            Ok(newer_version::mark_corrected(disputes, agreements, dispute, &newer, by, reason)
                .await?
                .then_some(AnswerOutcome::Answered))
        }
        check => {
            let mut tx = disputes.store.begin().await?;
            if repository::mark_upheld(&mut tx, &dispute.id).await? {
                let body = json!({ "dispute": dispute.id, "outcome": "upheld", "by": by });
                disputes.append_to_ledger(&mut tx, &[entry(Kind::Answered, dispute.about(), body)]).await?;
                disputes.audit(&mut tx, dispute.filed_under(&dispute.id), "dispute-uphold", reason).await?;
                tx.commit().await?;
            } else {
                // Either it was already upheld, which is a no-op, or it was answered concurrently.
                if !repository::is_unanswered(&mut tx, &dispute.id).await? {
                    return Ok(None);
                }
            }
            Ok(Some(if matches!(check, newer_version::NewerVersionCheck::Unchanged(_)) {
                AnswerOutcome::Unchanged
            } else {
                AnswerOutcome::Awaited
            }))
        }
    }
}

/// Makes the dispute `id` stop waiting for the unreachable partner `receiver` to confirm the correction, so that it can close.
/// Logs the decision in the ledger.
///
/// # Errors
/// The dispute or receiver is unknown, the receiver already has the correct value, the reason is missing, or the database
/// failed.
pub async fn waive(disputes: &DisputeStore, id: &str, receiver: &str, reason: &str) -> Result<(), Fault> {
    validate_text(reason, "--reason")?;
    let dispute = list::find(&disputes.store, id).await?;
    let mut tx = disputes.store.begin().await.map_err(failed)?;
    let sealed = disputes.seal(&json!({ "reason": reason }));
    if !repository::waive(&mut tx, id, receiver, sealed).await.map_err(failed)? {
        let fault = Fault::new(ANSWERED, "the dispute is not waiting for this receiver");
        return Err(fault.hint("`civilhub dispute show ID` lists the receivers"));
    }
    let body = json!({ "dispute": id, "decision": "waived", "subscription": receiver });
    disputes.append_to_ledger(&mut tx, &[entry(Kind::Decided, dispute.about(), body)]).await.map_err(failed)?;
    disputes.audit(&mut tx, dispute.filed_under(&dispute.id), "waived", "").await.map_err(failed)?;
    tx.commit().await.map_err(failed)
}
