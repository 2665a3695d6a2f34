//! Deletes short-lived data kept for partners and senders, independently of `[retention]`.
//!
//! Deletion runs in batches. An initial load leaves millions of delivery copies from one day. A single statement would always
//! time out, and SQLite would accept no records meanwhile.

use tokio_util::sync::CancellationToken;

use db::{Error, Store};
use dispatcher::{
    mailbox,
    repository::deliveries::{self, COPY_RETENTION_MS},
};
use model::clock;
use redelivery::repository as resends;
use sources::repository::history;
use targets::repository as partner_files;

/// The deduplication window for delivery IDs, in milliseconds. It is also the longest time a copy is kept for a partner that
/// may still need it.
const DEDUP_WINDOW_MS: i64 = 30 * clock::DAY_MS;
/// Retention of stored idempotent API responses, in milliseconds.
const RESPONSE_RETENTION_MS: i64 = 2 * clock::DAY_MS;

/// Number of rows deleted per transaction, plus any with the same timestamp as the last one.
const BATCH_ROWS: u64 = 2_000;

/// Deletes the short-lived partner and API data that has expired at `now` (Unix milliseconds), such as nonces, idempotent
/// responses, delivery copies and mailbox entries. A failure in one table does not stop the others, and the first one is
/// logged.
pub async fn delete_expired(store: &Store, now: i64, cancel: &CancellationToken) {
    let (window, copies) = (now - DEDUP_WINDOW_MS, now - COPY_RETENTION_MS);
    // Use the machine clock, as signature checks do.
    let nonces = clock::system_now().unix_timestamp() * 1000;
    let results = [
        in_batches(cancel, || api::repository::delete_oldest_nonces(store, nonces, BATCH_ROWS)).await,
        in_batches(cancel, || api::repository::delete_oldest_responses(store, now - RESPONSE_RETENTION_MS, BATCH_ROWS)).await,
        // If an older delivery is pushed again, the router deduplicates it by content.
        in_batches(cancel, || history::delete_oldest_pushes(store, window, BATCH_ROWS)).await,
        in_batches(cancel, || partner_files::delete_oldest_file_items(store, window, BATCH_ROWS)).await,
        // Open resends are closed by their sender. A failed one may have waited a month, and its partner must still be able to
        // see the result.
        in_batches(cancel, || resends::delete_oldest_sent_resends(store, copies, BATCH_ROWS)).await,
        in_batches(cancel, || resends::delete_oldest_failed_resends(store, now - 2 * DEDUP_WINDOW_MS, BATCH_ROWS)).await,
        in_batches(cancel, || partner_files::delete_oldest_acknowledged_files(store, window, BATCH_ROWS)).await,
        partner_files::clear_file_bodies(store, copies, window).await,
        connectors::delete_sheets_before(store, &clock::day_of(now - clock::DAY_MS).replace('-', "")).await,
        delete_expired_copies(store, now, cancel).await,
        prune_mailboxes(store, window, cancel).await,
    ];
    if let Some(error) = results.into_iter().find_map(Result::err) {
        tracing::warn!(%error, "cannot delete expired partner data, will retry in a minute");
    }
}

/// Calls `delete` until it deletes less than a full batch.
async fn in_batches<F: Future<Output = Result<u64, Error>>>(
    cancel: &CancellationToken,
    delete: impl Fn() -> F,
) -> Result<(), Error> {
    while !cancel.is_cancelled() && delete().await? > BATCH_ROWS {}
    Ok(())
}

/// Deletes the stored copies of deliveries that have expired at `now` (Unix milliseconds). It works one partner at a time to
/// follow the database index, and includes partners that were removed from the configuration.
async fn delete_expired_copies(store: &Store, now: i64, cancel: &CancellationToken) -> Result<(), Error> {
    let (before, requested_before, mut partner) = (now - COPY_RETENTION_MS, now - DEDUP_WINDOW_MS, String::new());
    while let Some(next) = deliveries::next_partner_with_copies(store, &partner).await? {
        in_batches(cancel, || deliveries::delete_oldest_copies(store, &next, before, requested_before, BATCH_ROWS)).await?;
        partner = next;
    }
    Ok(())
}

async fn prune_mailboxes(store: &Store, before: i64, cancel: &CancellationToken) -> Result<(), Error> {
    while !cancel.is_cancelled() && mailbox::prune(store, before).await? > 0 {}
    Ok(())
}
