//! Loads the person index into a router's memory at startup, keeps it current and saves its snapshots. Without a snapshot,
//! loading takes minutes for a province, during which the process does its other work. No other role loads it.

use std::{sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use super::Hub;

/// How long startup waits for the index, so that a small hub is fully ready when it reports that it runs.
pub const STARTUP_WAIT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Interval between checks for other routers' identity decisions.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
/// Number of those intervals between two checks for whether a snapshot is due.
const REFRESHES_PER_SNAPSHOT_CHECK: u32 = 6;

/// Loads the person index into memory, retrying on errors, and signals completion by cancelling `loaded`. Then reads other
/// routers' identity decisions into the index every ten seconds and saves a snapshot when one is due, until `cancel` fires.
pub fn run(hub: Arc<Hub>, loaded: CancellationToken, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let log_progress = |done, total| tracing::info!(records = done, batch = total, "loading the person index into memory");
        let work = async {
            while let Err(error) = hub.index.prepare(&log_progress).await {
                tracing::warn!(%error, "cannot load the person index, will retry");
                tokio::time::sleep(RETRY_DELAY).await;
            }
            loaded.cancel();
            loop {
                match hub.index.save_snapshot_if_due().await {
                    Ok(true) => tracing::info!("saved a snapshot of the person index"),
                    Ok(false) => {}
                    Err(error) => tracing::warn!(%error, "cannot save a snapshot of the person index"),
                }
                for _ in 0..REFRESHES_PER_SNAPSHOT_CHECK {
                    tokio::time::sleep(REFRESH_INTERVAL).await;
                    if let Err(error) = hub.index.refresh().await {
                        tracing::debug!(%error, "cannot read the identity decisions of other routers");
                    }
                }
            }
        };
        cancel.run_until_cancelled(work).await;
    })
}
