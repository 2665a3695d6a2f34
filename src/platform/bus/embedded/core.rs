//! State shared by publishers and consumers: access to the writer thread and to the disk, each with a timeout.

use std::{
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
    time::Duration,
};

use tokio::{
    sync::{Semaphore, oneshot},
    time::timeout,
};

use super::{
    registry::Registry,
    request::{Reply, Request},
    storage::Storage,
};
use crate::Error;

/// Timeout for disk operations, so that a hung disk does not block a caller forever.
pub(super) const DISK_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of the runs queued for the writer, in KiB. Further publishers wait (backpressure).
const WAITING_KIB: u32 = 32 << 10;

/// The state that the bus shares with its consumers.
pub(super) struct Core {
    pub(super) registry: Arc<Registry>,
    requests: mpsc::Sender<Request>,
    storage: Mutex<Option<Storage>>,
    budget: Arc<Semaphore>,
    consumers: AtomicU64,
}

impl Core {
    pub(super) fn new(registry: Arc<Registry>, requests: mpsc::Sender<Request>, storage: Storage) -> Self {
        let budget = Arc::new(Semaphore::new(WAITING_KIB as usize));
        Self { registry, requests, storage: Mutex::new(Some(storage)), budget, consumers: AtomicU64::new(0) }
    }

    pub(super) fn next_consumer(&self) -> u64 {
        self.consumers.fetch_add(1, Ordering::Relaxed)
    }

    /// Sends the request that `request` builds to the writer thread and waits until it is committed. Fails if the bus has
    /// failed, the write fails, or 30 seconds pass.
    pub(super) async fn send_to_writer(&self, request: impl FnOnce(Reply) -> Request) -> Result<(), Error> {
        self.registry.check()?;
        let (reply, result) = oneshot::channel();
        self.requests.send(request(reply)).map_err(|_| Error::Storage("the writer thread has exited".to_owned()))?;
        match timeout(DISK_TIMEOUT, result).await {
            Ok(Ok(Ok(()))) => Ok(()),
            // Prefer the registry's error, which has the specific kind of failure.
            Ok(Ok(Err(reason))) => self.registry.check().and(Err(Error::Storage(reason))),
            Ok(Err(_)) => Err(Error::Storage("the writer thread has exited".to_owned())),
            Err(_) => Err(Error::Storage(format!("the disk did not respond within {} s", DISK_TIMEOUT.as_secs()))),
        }
    }

    /// Reserves `bytes` of the memory budget for batches that wait for the writer thread, until the permit is dropped. Returns
    /// `None` if there is no room within 30 seconds.
    pub(super) async fn admit(&self, bytes: usize) -> Option<tokio::sync::OwnedSemaphorePermit> {
        // A batch larger than the limit takes all permits and so is written alone.
        let kib = u32::try_from(bytes / 1_024 + 1).unwrap_or(WAITING_KIB).min(WAITING_KIB);
        timeout(DISK_TIMEOUT, Arc::clone(&self.budget).acquire_many_owned(kib)).await.ok()?.ok()
    }

    /// Runs `work`, a read of the bus storage, on the blocking thread pool. Fails if the bus is closed or the read takes more
    /// than 30 seconds.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Storage) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let storage = self.storage.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let storage = storage.ok_or_else(|| Error::Storage("it is closed".to_owned()))?;
        match timeout(DISK_TIMEOUT, tokio::task::spawn_blocking(move || work(&storage))).await {
            Ok(Ok(done)) => done,
            Ok(Err(_)) => Err(Error::Storage("a disk read was aborted".to_owned())),
            Err(_) => Err(Error::Storage(format!("the disk did not respond within {} s", DISK_TIMEOUT.as_secs()))),
        }
    }

    /// Drops the storage handle that readers use and asks the writer thread to close the bus folder. The returned channel
    /// reports when the writer has closed it.
    pub(super) fn begin_close(&self) -> oneshot::Receiver<Result<(), String>> {
        drop(self.storage.lock().unwrap_or_else(PoisonError::into_inner).take());
        let (reply, result) = oneshot::channel();
        // If the writer has exited, it has already closed.
        let _ = self.requests.send(Request::Close { reply });
        result
    }
}
