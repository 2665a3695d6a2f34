//! A router reads the person index into memory when it starts. For a province that takes minutes, in which the process does all
//! else; no other role reads it.

use std::{sync::Arc, time::Duration};

use tokio_util::sync::CancellationToken;

use super::Hub;

/// So long a start waits for it: a small hub is whole when it says that it runs.
pub const SOON: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_secs(1);
/// Between two looks at what other routers have decided.
const EVERY: Duration = Duration::from_secs(10);

/// Reads the index, says so by cancelling `read`, and keeps it up to date until it is stopped.
pub async fn run(hub: Arc<Hub>, read: CancellationToken, cancel: CancellationToken) {
    let tell = |done, all| tracing::info!(records = done, batch = all, "the person index is read into memory");
    let work = async {
        while let Err(error) = hub.index.prepare(&tell).await {
            tracing::warn!(%error, "the person index is read once more");
            tokio::time::sleep(PAUSE).await;
        }
        read.cancel();
        loop {
            tokio::time::sleep(EVERY).await;
            if let Err(error) = hub.index.keep_up().await {
                tracing::debug!(%error, "the decisions of others could not be read");
            }
        }
    };
    cancel.run_until_cancelled(work).await;
}
