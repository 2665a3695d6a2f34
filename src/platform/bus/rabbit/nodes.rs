//! Chooses the cluster node that the connections of one bus use.
//!
//! A node that is cut off from the majority may keep running, as on RabbitMQ 4.2, where `pause_minority` has no effect. It
//! accepts connections and answers heartbeats, but confirms no message and completes no declaration. The connection that notices
//! this reports the node here, so that the other connections leave it too.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::broadcast;

/// The node to try first, and reports of stalled nodes. A node is identified by its index in the URL.
pub(super) struct NodeChoice {
    first: AtomicUsize,
    stalled: broadcast::Sender<usize>,
}

impl Default for NodeChoice {
    fn default() -> Self {
        Self { first: AtomicUsize::new(0), stalled: broadcast::Sender::new(4) }
    }
}

impl NodeChoice {
    /// Returns the index at which a connection attempt starts. The caller wraps it around the number of nodes.
    pub(super) fn first(&self) -> usize {
        self.first.load(Ordering::Relaxed)
    }

    /// Makes the following connection attempts try `node` last.
    pub(super) fn try_last(&self, node: usize) {
        self.first.store(node + 1, Ordering::Relaxed);
    }

    /// Asks the idle connections to `node` to reconnect, and makes them try that node last.
    pub(super) fn report_stalled(&self, node: usize) {
        self.try_last(node);
        let _ = self.stalled.send(node);
    }

    /// Subscribes to the reports of stalled nodes.
    pub(super) fn stalled_nodes(&self) -> broadcast::Receiver<usize> {
        self.stalled.subscribe()
    }
}
