//! Periodic maintenance: compacts the lake's small files and deletes expired short-lived data.

use std::{sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use crate::{expiry, storage_usage};
use db::Store;
use lake::LakeTarget;
use model::clock;
use telemetry::record;

const INTERVAL: Duration = Duration::from_secs(60);

pub fn run(lakes: Vec<Arc<LakeTarget>>, store: Store, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        loop {
            tokio::select! {
                () = cancel.cancelled() => return,
                () = tokio::time::sleep(INTERVAL) => {}
            }
            round(&lakes, &store, &cancel).await;
        }
    })
}

/// Runs the maintenance of each data lake once, then deletes expired short-lived partner and API data. Failures are logged.
pub async fn round(lakes: &[Arc<LakeTarget>], store: &Store, cancel: &CancellationToken) {
    for lake in lakes {
        lake.run_maintenance(|| !cancel.is_cancelled(), log_lake_failure).await;
    }
    match storage_usage::apparent_downtime(store).await {
        Ok(downtime) => expiry::delete_expired(store, clock::millis() - downtime, cancel).await,
        Err(error) => tracing::warn!(%error, "cannot delete expired partner data, will retry in a minute"),
    }
}

fn log_lake_failure(error: lake::Error) {
    tracing::warn!(%error, "a lake maintenance step failed, will retry");
    record::upkeep_failed("lake");
}
