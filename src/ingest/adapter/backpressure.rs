//! Backpressure for bulk loads: [`Backpressure`] slows reading to the speed of the routers.
//!
//! Adapters are several times faster than routers. Without backpressure, a first load would queue millions of records, and an
//! urgent record such as a death report would wait behind all of them.

use std::{sync::Arc, time::Duration};

use tokio::sync::Mutex;

/// The bus backlog above which loads wait. It keeps every router's batches full even though the backlog is counted only once
/// a second.
const MAX_BACKLOG: u64 = 30_000;
/// Maximum wait of the load that holds the lock, so that sources are still read when no router runs. Each load ahead in the
/// queue adds this much delay.
const MAX_WAIT: Duration = Duration::from_secs(5);
/// Interval between backlog checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A lock on which the loads of one process queue while the bus backlog is too large.
#[derive(Clone, Default)]
pub(super) struct Backpressure(Arc<Mutex<()>>);

impl Backpressure {
    /// Applies backpressure to a bulk load: waits until `backlog`, the number of records on the bus, is at most `MAX_BACKLOG`.
    /// Loads wait one at a time. Each gives up and proceeds after `MAX_WAIT`, counted from when it is first in line.
    pub(super) async fn wait_for_capacity<F: Future<Output = u64>>(&self, backlog: impl Fn() -> F) {
        let _guard = self.0.lock().await;
        let has_capacity = async {
            while backlog().await > MAX_BACKLOG {
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        let _ = tokio::time::timeout(MAX_WAIT, has_capacity).await;
    }
}
