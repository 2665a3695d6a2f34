//! [`Hands`]: how much the polled systems of a process hold at once. Thirty systems that are read for the first time each have a
//! batch of rows, and a batch weighs many times its rows while it is mapped and published.

use std::sync::Arc;

use tokio::sync::{Semaphore, SemaphorePermit};

/// Rows that all systems together read ahead, and the fewest and most of one batch. Routers gather their own batches.
const ROWS: usize = 4_096;
const FEWEST: usize = 512;
const MOST: usize = 2_048;

/// Shared by all polled systems.
#[derive(Clone)]
pub struct Hands(Arc<Shared>);

struct Shared {
    /// More batches than there are processors would only wait beside one another.
    turns: Semaphore,
    /// Each [`Reader`] has a clone.
    readers: Arc<()>,
}

impl Default for Hands {
    fn default() -> Self {
        let turns = Semaphore::new(1 + std::thread::available_parallelism().map_or(1, usize::from));
        Self(Arc::new(Shared { turns, readers: Arc::default() }))
    }
}

impl Hands {
    /// Waits for the turn to map and publish, which ends with what is given.
    pub(super) async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        // It is never closed.
        self.0.turns.acquire().await.ok()
    }

    /// Counts a system among those that are being read, until what is given is dropped.
    pub(super) fn reader(&self) -> Reader {
        Reader(Arc::clone(&self.0.readers))
    }
}

/// One of the systems that are being read.
pub(super) struct Reader(Arc<()>);

impl Reader {
    /// Rows of its next batch: its share of all.
    pub(super) fn rows(&self) -> usize {
        (ROWS / (Arc::strong_count(&self.0) - 1).max(1)).clamp(FEWEST, MOST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_are_small_while_many_systems_are_read() {
        let hands = Hands::default();
        let (one, mut others) = (hands.reader(), Vec::new());
        for (count, rows) in [(0, MOST), (1, MOST), (3, 1_024), (27, FEWEST), (0, MOST)] {
            others.resize_with(count, || hands.clone().reader());
            assert_eq!(one.rows(), rows, "beside {count}");
        }
    }
}
