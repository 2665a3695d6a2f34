//! [`Pace`]: a load is read as fast as the routers take it.
//!
//! Adapters are several times quicker than routers. Left alone they put the millions of a first load on the bus, and a death that is
//! reported a minute later waits behind all of them.

use std::{sync::Arc, time::Duration};

use tokio::sync::Mutex;

/// Records on the bus with which every router has full batches, though they are counted only once a second.
const AHEAD: u64 = 30_000;
/// Longest wait of the load whose turn it is. Without any router a source is still read; each load before it adds so much.
const PATIENCE: Duration = Duration::from_secs(5);
/// Between two looks.
const LOOK: Duration = Duration::from_millis(250);

/// Where the loads of a process queue.
#[derive(Clone, Default)]
pub(super) struct Pace(Arc<Mutex<()>>);

impl Pace {
    /// Returns when a load may read its next batch. `waiting` counts the records on the bus.
    pub(super) async fn room<F: Future<Output = u64>>(&self, waiting: impl Fn() -> F) {
        let _turn = self.0.lock().await;
        let room = async {
            while waiting().await > AHEAD {
                tokio::time::sleep(LOOK).await;
            }
        };
        let _ = tokio::time::timeout(PATIENCE, room).await;
    }
}
