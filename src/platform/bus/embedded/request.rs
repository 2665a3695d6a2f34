//! Requests from publishers and consumers to the writer thread.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::{queue::Queue, run::Run};

/// The channel that reports a successful commit, or the reason for its failure.
pub(super) type Reply = oneshot::Sender<Result<(), String>>;

/// A request to the writer thread.
pub(super) enum Request {
    Declare {
        names: Vec<String>,
        partitions: u16,
        reply: Reply,
    },
    /// Stores runs in their queues. The permit releases their memory reservation once they are written.
    Publish {
        runs: Vec<(Arc<Queue>, Run)>,
        permit: OwnedSemaphorePermit,
        reply: Reply,
    },
    Settle {
        queue: Arc<Queue>,
        consumer: u64,
        acks: Vec<u64>,
        dead: Vec<u64>,
        reply: Reply,
    },
    /// Advances the delivery mark, because messages below `upto` are about to be delivered.
    AdvanceMark {
        queue: Arc<Queue>,
        upto: u64,
        reply: Reply,
    },
    /// Rewrites a few existing bytes to check that the disk is writable.
    Touch {
        reply: Reply,
    },
    Close {
        reply: Reply,
    },
}

impl Request {
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Publish { runs, .. } => runs.iter().map(|(_, run)| run.bytes.len()).sum(),
            _ => 0,
        }
    }
}
