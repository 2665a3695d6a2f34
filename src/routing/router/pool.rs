//! [`RouterPool`]: spreads the partitions that a process owns over a few workers.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{
    Router,
    worker::{self, Assignment, Assignments},
};
use db::Store;

/// The router workers of one process. Clones share their state.
#[derive(Clone)]
pub struct RouterPool {
    workers: Arc<Mutex<Vec<watch::Sender<Assignments>>>>,
}

impl RouterPool {
    /// Creates a pool with at least one worker. The caller [runs](Self::run_worker) each.
    pub fn new(workers: usize) -> Self {
        let workers = (0..workers.max(1)).map(|_| watch::Sender::new(BTreeMap::new())).collect();
        Self { workers: Arc::new(Mutex::new(workers)) }
    }

    /// Runs the worker with this index until cancelled.
    pub fn run_worker(&self, index: usize, router: Arc<Router>, cancel: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(worker::run(router, self.lock()[index].subscribe(), cancel))
    }

    /// Has the least busy worker route a partition until cancelled. Returns when that worker has let go of it. `store` is
    /// fenced by the partition's lease, if there is one.
    pub fn route(&self, partition: u16, store: Store, cancel: CancellationToken) -> BoxFuture<'static, ()> {
        let pool = self.clone();
        Box::pin(async move {
            let released = CancellationToken::new();
            let worker = pool.assign(partition, Assignment { store, _released: released.clone().drop_guard() });
            cancel.cancelled().await;
            worker.send_modify(|assignments| drop(assignments.remove(&partition)));
            released.cancelled().await;
        })
    }

    fn assign(&self, partition: u16, assignment: Assignment) -> watch::Sender<Assignments> {
        let workers = self.lock();
        let least_busy = (0..workers.len()).min_by_key(|index| workers[*index].borrow().len()).unwrap_or_default();
        workers[least_busy].send_modify(|assignments| drop(assignments.insert(partition, Arc::new(assignment))));
        workers[least_busy].clone()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<watch::Sender<Assignments>>> {
        self.workers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
