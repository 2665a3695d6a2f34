//! Enforces the daily quota of person lookups per partner and agreement.

use crate::repository::{self, QuotaDay};
use db::{Error, Store};
use model::clock;

/// The result of counting a lookup against the daily quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QuotaStatus {
    /// Within the limit, or counted before.
    Within,
    /// The last lookup that the quota allows.
    Last,
    /// The quota is exceeded. The lookup is not recorded.
    Exceeded,
}

/// Counts the person lookup `id` against the calling partner's daily `limit` under a sharing agreement, and returns whether the
/// quota allows it. Repeating an id on the same day is free.
///
/// # Errors
/// The database failed.
pub async fn count(store: &Store, caller: &str, agreement: &str, id: &str, limit: u32) -> Result<QuotaStatus, Error> {
    let mut tx = store.begin().await?;
    // Serialize the caller's concurrent lookups, which could otherwise deadlock on each other's rows.
    tx.lock_named(&format!("question {caller}")).await?;
    let day = clock::iso_date(clock::today());
    let quota = QuotaDay { caller, agreement, day: &day };
    if !repository::record_lookup(&mut tx, quota, id).await? {
        return Ok(QuotaStatus::Within);
    }
    let used = repository::increment_lookups(&mut tx, quota).await?;
    if used > i64::from(limit) {
        return Ok(QuotaStatus::Exceeded);
    }
    if used == 1 {
        // Earlier days no longer count. The ledger records what was disclosed.
        repository::delete_earlier_lookups(&mut tx, quota).await?;
    }
    tx.commit().await?;
    Ok(if used == i64::from(limit) { QuotaStatus::Last } else { QuotaStatus::Within })
}
