//! Counts the outstanding deliveries per receiver. Dispatching increments the count and settling decrements it. A queue that
//! was purged or restored from a backup is detected because it holds fewer messages.

use std::collections::BTreeMap;

use crate::repository::receipts;
use db::{Error, Store, Tx};

pub use crate::repository::receipts::{receivers_with_outstanding as receivers, some_are_uncounted};

/// Applies `changes`, pairs of partner and signed difference, to each partner's count of deliveries that are dispatched but not
/// finished. Call it in the transaction that counts the same deliveries for reconciliation.
///
/// # Errors
/// The database failed.
pub async fn add<S: AsRef<str> + Sync>(tx: &mut Tx, changes: &[(S, i64)]) -> Result<(), Error> {
    let mut sums: BTreeMap<&str, i64> = BTreeMap::new();
    for (subscription, messages) in changes {
        *sums.entry(subscription.as_ref()).or_default() += messages;
    }
    sums.retain(|_, messages| *messages != 0);
    if sums.is_empty() {
        return Ok(());
    }
    receipts::add_outstanding(tx, &sums).await
}

/// Sums the stored increments of each partner's count of unfinished deliveries into one row per partner.
///
/// `quiet` lists partners with nothing in flight. If such a partner's total is negative, it is reset to 0. Negative totals come
/// from deliveries sent before counting began, and would hide lost ones.
///
/// # Errors
/// The database failed.
pub async fn merge_rows(store: &Store, quiet: &[&String]) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    let rows = receipts::take_outstanding(&mut tx).await?;
    add(&mut tx, &rows).await?;
    receipts::delete_negative_outstanding(&mut tx, quiet).await?;
    tx.commit().await
}
