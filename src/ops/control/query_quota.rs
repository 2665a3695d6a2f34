//! Enforces the daily quota of person lookups per partner and agreement.

use db::{Arg, Error, Store};
use model::clock;

/// Records a lookup. Affects no row if it was already counted today.
const RECORD_LOOKUP: &str = "INSERT INTO question (partner, agreement, day, id, at) VALUES ($1, $2, $3, $4, $5) \
     ON CONFLICT (id) DO UPDATE SET agreement = excluded.agreement, day = excluded.day, at = excluded.at \
     WHERE question.day <> excluded.day";
/// Increments the day's total, which an extra row keeps in `at`. Counting ten thousand rows per lookup would delay
/// settlements.
const ADD: &str = "INSERT INTO question (partner, agreement, day, id, at) VALUES ($1, $2, $3, $4, $5) \
     ON CONFLICT (id) DO UPDATE SET at = CASE WHEN question.day = excluded.day THEN question.at + 1 ELSE 1 END, \
     day = excluded.day RETURNING at";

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

/// Counts the lookup `id` against a caller's daily `limit` under an agreement. Repeating an id on the same day is free.
///
/// # Errors
/// The database failed.
pub async fn count(store: &Store, caller: &str, agreement: &str, id: &str, limit: u32) -> Result<QuotaStatus, Error> {
    let mut tx = store.begin().await?;
    // Serialize the caller's concurrent lookups, which could otherwise deadlock on each other's rows.
    tx.lock_named(&format!("question {caller}")).await?;
    let day = clock::iso_date(clock::today());
    let args = |id: &str, at: i64| -> [Arg; 5] { [caller.into(), agreement.into(), day.as_str().into(), id.into(), at.into()] };
    let (lookup, sum) = (args(id, clock::millis()), args(&format!("sum {caller} {agreement}"), 1));
    if tx.execute(RECORD_LOOKUP, &lookup).await? == 0 {
        return Ok(QuotaStatus::Within);
    }
    let used = tx.read(ADD, &sum).await?.first().map_or(0, |row| row.int(0));
    if used > i64::from(limit) {
        return Ok(QuotaStatus::Exceeded);
    }
    if used == 1 {
        // Earlier days no longer count. The ledger records what was disclosed.
        tx.execute("DELETE FROM question WHERE partner = $1 AND agreement = $2 AND day < $3", &sum[..3]).await?;
    }
    tx.commit().await?;
    Ok(if used == i64::from(limit) { QuotaStatus::Last } else { QuotaStatus::Within })
}
