//! The memory budget that all systems of a process share for decoding files.
//!
//! A source reserves what its [format needs](formats::Format::memory) before it opens a file, and keeps the reservation until
//! the last batch of that file is stored. It cannot deadlock, because a source holds one reservation at most and returns it before it
//! asks for the next one. Requests are served in the order of arrival, so that small files cannot starve a large one. A source that
//! stops reading, for a pause or after an error, closes its file and returns the reservation.

use tokio::sync::{Semaphore, SemaphorePermit};

use super::FileSource;

/// The budget in bytes: a quarter of the memory limit that the chart gives to the adapters.
pub(super) const BUDGET: u64 = 128 << 20;

/// One permit for each byte.
static FREE: Semaphore = Semaphore::const_new(BUDGET as usize);

/// A part of the budget, returned on drop.
pub(super) type Reservation = SemaphorePermit<'static>;

impl FileSource {
    /// Releases this source's share of the decoding memory budget, then waits to reserve `bytes` of it. A file that needs more
    /// than the budget gets all of it, and so is decoded alone. Returns `false` if the hub stops during the wait.
    pub(super) async fn reserve(&mut self, bytes: u64) -> bool {
        self.close_file();
        if bytes == 0 {
            return true;
        }
        let permits = u32::try_from(bytes.min(BUDGET)).unwrap_or(u32::MAX);
        self.reservation = self.waits.stop.run_until_cancelled(FREE.acquire_many(permits)).await.and_then(Result::ok);
        self.reservation.is_some()
    }

    /// Closes the open file if it has memory reserved, and gives that memory back to the budget. The next read opens the file
    /// again at the stored position.
    pub(super) fn close_file(&mut self) {
        if self.reservation.is_some() {
            self.open = None;
            self.reservation = None;
        }
    }

    /// Gives the reserved memory back to the budget if no file is open any more. Called after a batch is stored.
    pub(super) fn release_if_read(&mut self) {
        if self.open.is_none() {
            self.reservation = None;
        }
    }
}
