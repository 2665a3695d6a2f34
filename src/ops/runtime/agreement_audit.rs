//! Records a running hub's sharing agreements in the ledger, and retries while the database is unavailable.

use std::{sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use crate::Hub;
pub use crate::agreement_terms::{ADDED, CHAIN, CHANGED, REMOVED, all_terms_ever, write};
use model::clock;

/// Delay between retries.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Appends to the audit ledger how this process's sharing agreements differ from the terms recorded there. Returns false if the
/// database failed, in which case the caller should run [`retry_recording`].
pub async fn record_changes(hub: &Hub) -> bool {
    let written = Box::pin(write(&hub.store, &hub.keys, &hub.agreements, &hub.process.host)).await;
    written.inspect_err(|error| tracing::warn!(%error, "cannot record the agreements in the ledger, will retry")).is_ok()
}

/// Retries writing the changes of the sharing agreements to the audit ledger, every five seconds, until it succeeds or is
/// cancelled.
pub fn retry_recording(hub: Arc<Hub>, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        loop {
            clock::pause(RETRY_DELAY, &cancel).await;
            if cancel.is_cancelled() || record_changes(&hub).await {
                return;
            }
        }
    })
}
