//! The consume loop of a router worker, over a set of partitions that changes with its process's leases.

use std::{collections::BTreeMap, error::Error, panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures_util::FutureExt;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{Router, batch::BatchHandler};
use bus::{Consumer, Queue, batcher::Batcher, gather::Gather};
use db::Store;
use model::clock;
use poison::{
    PoisonTracker,
    work::{RETRY_DELAY, work},
};
use telemetry::{record, stage::Stage};

/// Timeout for the first record of a batch. It also bounds how long a change of partitions goes unnoticed.
const WAIT: Duration = Duration::from_millis(500);

/// A partition that a worker may route.
pub(crate) struct Assignment {
    /// A database handle that is fenced by the partition's lease.
    pub store: Store,
    /// Tells the owner of the lease when nothing refers to this assignment any more.
    pub _released: DropGuard,
}

pub(crate) type Assignments = BTreeMap<u16, Arc<Assignment>>;

pub(crate) async fn run(router: Arc<Router>, mut assigned: watch::Receiver<Assignments>, cancel: CancellationToken) {
    while let Some(true) = cancel.run_until_cancelled(has_partitions(&mut assigned)).await {
        // Treat a panic like any failure. Messages in flight are redelivered, and attempt counting finds a poison message.
        let ended = AssertUnwindSafe(Box::pin(session(&router, &mut assigned, &cancel))).catch_unwind().await;
        if let Err(reason) = ended.unwrap_or_else(|_| Err("a record caused a panic".into())).map_err(|error| error.to_string()) {
            tracing::warn!(reason, "restarting a router worker");
            record::batch_repeated(Stage::Route);
            clock::pause(RETRY_DELAY, &cancel).await;
        }
    }
}

/// Waits until the worker has a partition. Returns `false` if its pool is gone.
async fn has_partitions(assigned: &mut watch::Receiver<Assignments>) -> bool {
    assigned.wait_for(|assignments| !assignments.is_empty()).await.is_ok()
}

/// Routes batches until cancelled or no partition is left. Fails if the setup or a consumer does.
async fn session(
    router: &Router,
    assigned: &mut watch::Receiver<Assignments>,
    cancel: &CancellationToken,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let mut tracker = PoisonTracker::open(&router.store, "route", router.probe.as_ref()).await?;
    let (mut current, mut consumer) = (Assignments::new(), Gather::default());
    let mut handler = BatchHandler::new(router.clone(), 0);
    assigned.mark_changed();
    while !cancel.is_cancelled() {
        if assigned.has_changed()? {
            let wanted = assigned.borrow_and_update().clone();
            follow(router, &mut consumer, &mut current, wanted).await?;
            let Some(first) = current.keys().next() else { break };
            let store = router.store.fenced_like(current.values().map(|assignment| &assignment.store));
            handler = BatchHandler::new(Router { store, ..router.clone() }, *first);
        }
        let max = router.store.batch(router.batch);
        let batch = Batcher { max, enough: max / 2, wait: WAIT, linger: router.linger }.next(&mut consumer, cancel).await?;
        handler.partitions = batch.iter().map(|received| consumer.partition_of(received.tag)).collect();
        work(&mut handler, &mut tracker, &mut consumer, &batch, cancel).await?;
    }
    consumer.close().await;
    Ok(())
}

/// Closes the consumers of the partitions that are no longer `wanted`, and opens those of new ones. Each partition has a
/// consumer on the bus and one on the outbox.
async fn follow(
    router: &Router,
    consumer: &mut Gather,
    current: &mut Assignments,
    wanted: Assignments,
) -> Result<(), bus::Error> {
    for (partition, assignment) in std::mem::take(current) {
        if wanted.get(&partition).is_some_and(|other| Arc::ptr_eq(other, &assignment)) {
            current.insert(partition, assignment);
        } else {
            consumer.remove(partition).await;
        }
    }
    for (partition, assignment) in wanted {
        if current.insert(partition, Arc::clone(&assignment)).is_none() {
            let queue = Queue::Records(partition);
            consumer.add(partition, router.bus.consume(&queue, router.prefetch).await?);
            consumer
                .add(partition, Box::new(router.outbox.with_store(assignment.store.clone()).consume(&queue, router.prefetch)));
        }
    }
    Ok(())
}
