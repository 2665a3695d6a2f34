//! Writes accepted and rejected answers to the database in one transaction.

use serde_json::json;

use crate::{
    SECOND_ANSWER,
    repository::{
        answers,
        queries::{self, NewAnswer, NewRejection, QueryFault},
        requests,
    },
    storage::{VerificationStore, entry},
};
use db::{Error, Tx};
use errors::Fault;
use ledger::{Entry, Kind};
use model::clock;

/// A rejected answer.
pub(super) struct RejectedAnswer {
    pub number: String,
    /// Keyed hash of the answer, so that a resent answer maps to the same rejection.
    pub digest: String,
    pub fault: Fault,
}

/// The changes that a batch of answers writes in one transaction.
#[derive(Default)]
pub(super) struct PendingWrites {
    /// New and corrected answers.
    pub answered: Vec<NewAnswer>,
    /// Repeats of stored answers, with a later time.
    pub repeated: Vec<NewAnswer>,
    pub rejected: Vec<RejectedAnswer>,
    /// Queries whose stored answer was sent again after a correction was rejected.
    pub upheld: Vec<String>,
    /// Requests that gained an answer. `corrected` has the requests with a corrected answer.
    pub requests: Vec<String>,
    pub corrected: Vec<String>,
    pub rows: Vec<Entry>,
}

impl PendingWrites {
    pub fn is_empty(&self) -> bool {
        self.answered.is_empty() && self.repeated.is_empty() && self.rejected.is_empty() && self.upheld.is_empty()
    }
}

pub(super) async fn write(
    verifications: &VerificationStore,
    tx: &mut Tx,
    provider: &str,
    work: PendingWrites,
    notified_at: i64,
) -> Result<(), Error> {
    verifications.lock_ledger(tx).await?;
    if !work.answered.is_empty() {
        // Take the time after acquiring the lock. The next report lists answers replaced since the last report, which may
        // have been issued while we waited.
        store_answers(tx, &work.answered, clock::millis()).await?;
    }
    if !work.repeated.is_empty() {
        queries::store_repeats(tx, &work.repeated).await?;
    }
    if !work.upheld.is_empty() {
        queries::clear_faults(tx, &work.upheld).await?;
    }
    let mut entries = work.rows;
    if !work.rejected.is_empty() {
        entries.extend(store_rejections(tx, provider, &work.rejected, notified_at).await?);
    }
    if !entries.is_empty() {
        verifications.append_to_ledger(tx, entries).await?;
    }
    reopen(tx, &work.requests, &work.corrected).await
}

async fn store_answers(tx: &mut Tx, answered: &[NewAnswer], now: i64) -> Result<(), Error> {
    if answered.iter().any(|answer| !answer.replaces.is_empty()) {
        answers::keep_replaced(tx, answered, now).await?;
    }
    let touched = queries::store_answers(tx, answered, now).await?;
    // On a conflict, the caller retries against the current state.
    if touched == answered.len() as u64 {
        Ok(())
    } else {
        Err(Error::Conflict("the query was answered or cancelled concurrently".to_owned()))
    }
}

/// Stores the rejections of a provider's answers, and returns audit ledger entries for those not seen before. The queries stay
/// open for a valid answer until their deadline. `notified_at` is 0 if the provider must still be notified.
async fn store_rejections(
    tx: &mut Tx,
    provider: &str,
    rejected: &[RejectedAnswer],
    notified_at: i64,
) -> Result<Vec<Entry>, Error> {
    let rejections: Vec<NewRejection> = rejected
        .iter()
        .map(|RejectedAnswer { number, digest, fault }| NewRejection {
            number,
            digest,
            code: fault.code,
            pointer: fault.place.pointer.as_deref().unwrap_or_default(),
            expected: fault.expected.as_deref().unwrap_or_default(),
        })
        .collect();
    let inserted = answers::insert_rejections(tx, provider, &rejections, notified_at).await?;
    queries::flag_unanswered(tx, &rejections).await?;
    flag_rejected_corrections(tx, &inserted).await?;
    let to_entry = |fault: &QueryFault| entry(Kind::Refused, &fault.number, json!({ "provider": provider, "code": fault.code }));
    Ok(inserted.iter().map(to_entry).collect())
}

/// Stores the error code on answered queries whose correction was rejected. The old answer stays in force, but the decision
/// maker must know that the provider tried to change it.
///
/// `inserted` has the query number and code of each new rejection. Answers rejected for being older are ignored.
async fn flag_rejected_corrections(tx: &mut Tx, inserted: &[QueryFault]) -> Result<(), Error> {
    let older = SECOND_ANSWER.to_string();
    let flagged: Vec<&QueryFault> = inserted.iter().filter(|fault| fault.code != older).collect();
    if !flagged.is_empty() {
        queries::flag_answered(tx, &flagged).await?;
    }
    Ok(())
}

/// Reopens verification requests that already have a report, so that a new report is issued. `answered` has the numbers of
/// requests with a new answer, and `corrected` those with a corrected answer. Fails if a request in `answered` has been closed.
///
/// Call this only while holding the ledger lock. A concurrent report without the answer has then either been issued or is
/// waiting for the lock.
async fn reopen(tx: &mut Tx, answered: &[String], corrected: &[String]) -> Result<(), Error> {
    // If the request was closed since it was read, nothing would ever erase this answer.
    if !answered.is_empty() && requests::reopen_for_late_answers(tx, answered).await? {
        return Err(Error::Conflict("the request was closed".to_owned()));
    }
    if !corrected.is_empty() {
        requests::reopen_for_corrections(tx, corrected).await?;
    }
    Ok(())
}
