//! Telling when a hub has nothing left to do.

use std::{sync::atomic::Ordering, time::Duration};

use super::Running;
use affairs::service;
use people::desk::notify;
use pipeline::{backfill, replay};

impl Running {
    /// Whether every source has been read to its end, every replay has been sent and every queue is empty.
    pub async fn drained(&self) -> bool {
        if !self.idle.iter().all(|idle| idle.load(Ordering::Acquire)) {
            return false;
        }
        if self.replays && !matches!(replay::pending(&self.hub.store).await, Ok(false)) {
            return false;
        }
        if self.replays && !matches!(backfill::pending(&self.hub.store).await, Ok(false)) {
            return false;
        }
        if self.replays && !matches!(notify::pending(&self.hub.store).await, Ok(false)) {
            return false;
        }
        if self.serves && !matches!(service::drive::pending(&self.hub.store).await, Ok(false)) {
            return false;
        }
        for queue in self.hub.queues() {
            match self.hub.bus.depth(&queue).await {
                Ok(depth) if depth.ready + depth.unsettled == 0 => {}
                _ => return false,
            }
        }
        true
    }

    /// Returns when the hub has had nothing to do for a moment.
    pub async fn wait_until_drained(&self) {
        let mut quiet = 0;
        while quiet < 3 {
            tokio::time::sleep(Duration::from_millis(400)).await;
            quiet = if self.drained().await { quiet + 1 } else { 0 };
        }
    }
}
