//! [`ReopeningBus`]: an embedded bus that recovers automatically.
//!
//! After a failed write it reopens as soon as the disk works again. After corruption it continues with the intact data. If
//! its folder was removed, it stays closed.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};

use async_trait::async_trait;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{EmbeddedBus, salvage};
use crate::{Bus, Confirm, Consumer, Depth, Error, Message, Queue, Topology};

/// Interval between health checks, and between attempts to reopen the folder.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

type CurrentBus = Mutex<Arc<EmbeddedBus>>;

/// An embedded bus that reopens itself after a failure, so that a full disk does not stop a long-running hub permanently.
pub struct ReopeningBus {
    current: Arc<CurrentBus>,
    stop: CancellationToken,
}

impl ReopeningBus {
    /// Opens the bus like [`EmbeddedBus::open`] and starts the recovery task. Needs a Tokio runtime.
    pub fn open(dir: &Path) -> Result<Arc<Self>, Error> {
        let (current, stop) = (Arc::new(Mutex::new(salvage::open(dir)?)), CancellationToken::new());
        tokio::spawn(reopen_on_failure(dir.to_owned(), Arc::downgrade(&current), stop.clone()));
        Ok(Arc::new(Self { current, stop }))
    }

    fn bus(&self) -> Arc<EmbeddedBus> {
        Arc::<EmbeddedBus>::clone(&lock(&self.current))
    }
}

fn lock(current: &CurrentBus) -> MutexGuard<'_, Arc<EmbeddedBus>> {
    current.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Checks the embedded bus periodically and reopens it after a failure, repairing a damaged folder first. Queues and partitions
/// persist in the folder. Consumers of the failed bus get an error and subscribe again. Ends when `stop` fires, the bus is
/// dropped, or the folder is gone.
async fn reopen_on_failure(dir: PathBuf, current: Weak<CurrentBus>, stop: CancellationToken) {
    while timeout(CHECK_INTERVAL, stop.cancelled()).await.is_err() {
        let Some(current) = current.upgrade() else { return };
        let bus = Arc::<EmbeddedBus>::clone(&lock(&current));
        let Err(failure) = bus.core.registry.check() else { continue };
        // Close first, because only one bus may have the folder open.
        bus.close().await;
        // Closing checks the folder only the first time, and a disk may stay full for hours, so check again.
        if salvage::has_no_bus(&dir) {
            bus.core.registry.mark_gone(&dir);
        }
        // Do not create a new bus. It would hide the loss and obstruct an operator who is restoring the folder.
        if let Err(gone @ Error::Gone(_)) = bus.core.registry.check() {
            let fault = gone.fault();
            tracing::error!(code = %fault.code, error = %fault, "the embedded bus accepts no messages until the hub is restarted");
            return;
        }
        let folder = dir.clone();
        let open = move || match failure {
            Error::Damaged(reason) => salvage::repair(&folder, &reason).and_then(|()| EmbeddedBus::open(&folder)),
            _ => salvage::open(&folder),
        };
        match tokio::task::spawn_blocking(open).await {
            Ok(Ok(reopened)) if stop.is_cancelled() => reopened.close().await,
            Ok(Ok(reopened)) => {
                *lock(&current) = reopened;
                tracing::info!("the embedded bus was reopened");
            }
            Ok(Err(error)) => tracing::warn!(%error, "the embedded bus cannot be reopened yet"),
            Err(_) => tracing::warn!("the embedded bus cannot be reopened yet"),
        }
    }
}

#[async_trait]
impl Bus for ReopeningBus {
    async fn declare(&self, topology: &Topology) -> Result<(), Error> {
        self.bus().declare(topology).await
    }

    async fn publish(&self, batch: Vec<Message>) -> Vec<Confirm> {
        self.bus().publish(batch).await
    }

    fn is_atomic(&self) -> bool {
        self.bus().is_atomic()
    }

    async fn consume(&self, queue: &Queue, prefetch: u16) -> Result<Box<dyn Consumer>, Error> {
        self.bus().consume(queue, prefetch).await
    }

    async fn depth(&self, queue: &Queue) -> Result<Depth, Error> {
        self.bus().depth(queue).await
    }

    async fn takes_messages(&self) -> Result<(), Error> {
        self.bus().takes_messages().await
    }

    async fn close(&self) {
        self.stop.cancel();
        self.bus().close().await;
    }
}

impl Drop for ReopeningBus {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng, rngs::StdRng};

    use super::*;
    use crate::Route;

    #[tokio::test]
    async fn reopens_after_a_failed_write() {
        let folder = tempfile::tempdir().unwrap();
        let bus = ReopeningBus::open(folder.path()).unwrap();
        bus.declare(&Topology { partitions: 1, subscriptions: vec!["bank".into()] }).await.unwrap();
        let publish = async |id: &str| {
            let message = Message { route: Route::Deliver("bank".into()), id: id.to_owned(), body: b"{}".as_slice().into() };
            bus.publish(vec![message]).await.remove(0)
        };
        assert_eq!(publish("a").await, Confirm::Stored);
        bus.bus().core.registry.fail("the disk is full");
        assert_eq!(publish("b").await, Confirm::Nacked);
        for _ in 0..300 {
            if publish("b").await == Confirm::Stored {
                break;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        assert_eq!(bus.depth(&Queue::Deliver("bank".into())).await.unwrap().ready, 2);
        bus.close().await;
    }

    /// If an operator frees a full disk by removing the folder, an empty bus must not silently replace it.
    #[tokio::test]
    async fn removed_folder_is_not_recreated() {
        let case = async |was_closed: bool| {
            let data = tempfile::tempdir().unwrap();
            let folder = data.path().join("bus");
            let bus = EmbeddedBus::open(&folder).unwrap();
            bus.core.registry.fail("the disk is full");
            if was_closed {
                bus.close().await;
            }
            std::fs::remove_dir_all(&folder).unwrap();
            let current = Arc::new(Mutex::new(Arc::clone(&bus)));
            let watch = reopen_on_failure(folder.clone(), Arc::downgrade(&current), CancellationToken::new());
            timeout(Duration::from_secs(30), watch).await.unwrap();
            assert_eq!(bus.takes_messages().await.unwrap_err().fault().code, crate::GONE);
            assert!(!folder.exists());
        };
        tokio::join!(case(false), case(true));
    }

    /// Returns the largest table file, which holds the messages.
    fn table(folder: &Path) -> PathBuf {
        let tables = std::fs::read_dir(folder.join("keyspaces/1/tables")).unwrap().map(|entry| entry.unwrap().path());
        tables.max_by_key(|path| path.metadata().unwrap().len()).unwrap()
    }

    async fn fill_bus(folder: &Path, count: u64) {
        let bus = ReopeningBus::open(folder).unwrap();
        bus.declare(&Topology { partitions: 1, subscriptions: vec!["bank".into()] }).await.unwrap();
        // Random bodies cannot be compressed, so they fill tables.
        let mut noise = StdRng::seed_from_u64(count);
        let mut message = |n| {
            let mut body = vec![0; 2_048];
            noise.fill_bytes(&mut body);
            Message { route: Route::Deliver("bank".into()), id: format!("{n}"), body: body.into() }
        };
        for batch in 0..count / 500 {
            bus.publish((batch * 500..(batch + 1) * 500).map(&mut message).collect()).await;
        }
        bus.close().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn damaged_table_is_recovered_from_the_journal() {
        const COUNT: usize = 12_000;
        let data = tempfile::tempdir().unwrap();
        let folder = data.path().join("bus");
        fill_bus(&folder, COUNT as u64).await;
        let table = table(&folder);
        let mut bytes = std::fs::read(&table).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(&table, bytes).unwrap();

        let bus = ReopeningBus::open(&folder).unwrap();
        let (mut ids, began) = (std::collections::BTreeSet::new(), std::time::Instant::now());
        while ids.len() < COUNT && began.elapsed() < Duration::from_secs(60) {
            // When the damage is found midway, the consumer fails and its messages are redelivered.
            let Ok(mut consumer) = bus.consume(&Queue::Deliver("bank".into()), 20_000).await else { continue };
            while let Ok(batch) = consumer.next(1_000, Duration::from_millis(300)).await {
                if batch.is_empty() {
                    break;
                }
                ids.extend(batch.into_iter().map(|message| message.id));
            }
        }
        assert_eq!(ids.len(), COUNT, "the journal has the messages that the table lost");
        bus.close().await;
        let names = std::fs::read_dir(data.path()).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        assert_eq!(names.filter(|name| name.starts_with("bus.damaged-")).count(), 1, "the damaged folder is kept for inspection");
    }

    /// One bit is flipped in the checksum of the last commit.
    #[tokio::test(flavor = "multi_thread")]
    async fn damaged_commit_does_not_lose_earlier_ones() {
        let data = tempfile::tempdir().unwrap();
        let folder = data.path().join("bus");
        fill_bus(&folder, 1_500).await;
        let journal = folder.join("0.jnl");
        let mut bytes = std::fs::read(&journal).unwrap();
        let end = memchr::memmem::rfind(&bytes, b"FJL\x03").unwrap();
        bytes[end - 1] ^= 1;
        std::fs::write(&journal, bytes).unwrap();
        let bus = ReopeningBus::open(&folder).unwrap();
        assert!((1_000..=1_500).contains(&bus.depth(&Queue::Deliver("bank".into())).await.unwrap().ready));
        bus.close().await;
    }

    /// The journal still has every message.
    #[tokio::test(flavor = "multi_thread")]
    async fn damaged_or_missing_metadata_file_loses_no_messages() {
        let files = ["version", "keyspaces/0/current", "keyspaces/0/tables/0", "keyspaces/1/current", "keyspaces/1/v0"];
        for (file, is_gone) in files.into_iter().flat_map(|file| [(file, false), (file, true)]) {
            let data = tempfile::tempdir().unwrap();
            let folder = data.path().join("bus");
            fill_bus(&folder, 500).await;
            std::fs::remove_file(folder.join(file)).unwrap();
            if !is_gone {
                std::fs::write(folder.join(file), "?").unwrap();
            }
            let bus = ReopeningBus::open(&folder).unwrap();
            assert_eq!(bus.depth(&Queue::Deliver("bank".into())).await.unwrap().ready, 500, "{file}, gone: {is_gone}");
            bus.close().await;
            assert_eq!(std::fs::read_dir(data.path()).unwrap().count(), 2, "the new folder and the old one");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn unrecoverable_folder_is_replaced_by_an_empty_bus() {
        let data = tempfile::tempdir().unwrap();
        let folder = data.path().join("bus");
        fill_bus(&folder, 500).await;
        std::fs::write(folder.join("version"), "?").unwrap();
        std::fs::remove_file(folder.join("0.jnl")).unwrap();
        let bus = ReopeningBus::open(&folder).unwrap();
        bus.declare(&Topology { partitions: 1, subscriptions: vec!["bank".into()] }).await.unwrap();
        assert_eq!(bus.depth(&Queue::Deliver("bank".into())).await.unwrap(), Depth::default());
        bus.close().await;
    }
}
