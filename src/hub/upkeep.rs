//! Upkeep: merging small files of the lake, forgetting what was kept for some days.

use std::{sync::Arc, time::Duration};

use tokio_util::sync::CancellationToken;

use crate::expiry;
use base::clock;
use lake::LakeTarget;
use store::Store;

const EVERY: Duration = Duration::from_secs(60);

pub async fn run(lakes: Vec<Arc<LakeTarget>>, store: Store, cancel: CancellationToken) {
    loop {
        tokio::select! {
            () = cancel.cancelled() => return,
            () = tokio::time::sleep(EVERY) => {}
        }
        for lake in &lakes {
            merge(lake, &cancel).await;
        }
        expiry::forget(&store, clock::millis(), &cancel).await;
    }
}

/// One merge after another while there is something to merge.
async fn merge(lake: &LakeTarget, cancel: &CancellationToken) {
    while !cancel.is_cancelled() {
        match lake.maintain().await {
            Ok(upkeep) if !upkeep.compacted.is_empty() => {}
            Ok(_) => return,
            Err(error) => {
                tracing::warn!(%error, "the upkeep of the lake is tried again in a minute");
                return;
            }
        }
    }
}
