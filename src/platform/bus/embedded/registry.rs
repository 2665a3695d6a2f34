//! The declared queues and the failure state of the embedded bus.

use std::{
    collections::HashMap,
    path::Path,
    sync::{Arc, PoisonError, RwLock},
};

use super::queue::Queue;
use crate::{Error, Route};

/// The queues, partition count and failure state, shared by publishers, consumers and the writer.
#[derive(Default)]
pub(super) struct Registry {
    inner: RwLock<Inner>,
}

#[derive(Default)]
struct Inner {
    queues: HashMap<String, Arc<Queue>>,
    partitions: u16,
    /// The error that stopped the bus, if any.
    failure: Option<Error>,
}

impl Registry {
    pub(super) fn queue(&self, name: &str) -> Option<Arc<Queue>> {
        self.read(|inner| inner.queues.get(name).cloned())
    }

    pub(super) fn all(&self) -> Vec<Arc<Queue>> {
        self.read(|inner| inner.queues.values().cloned().collect())
    }

    /// Returns the queue for a route, or `None` if none is declared for it.
    pub(super) fn route(&self, route: &Route) -> Option<Arc<Queue>> {
        self.queue(&route.queue(self.partitions())?.name())
    }

    pub(super) fn add(&self, name: String, queue: Arc<Queue>) {
        self.write(|inner| inner.queues.insert(name, queue));
    }

    pub(super) fn partitions(&self) -> u16 {
        self.read(|inner| inner.partitions)
    }

    pub(super) fn set_partitions(&self, partitions: u16) {
        self.write(|inner| inner.partitions = partitions);
    }

    /// Marks the bus as failed and wakes all waiting consumers. The first reason is kept.
    pub(super) fn fail(&self, reason: &str) {
        self.fail_with(Error::Storage(reason.to_owned()));
    }

    /// Marks the bus as permanently failed because its folder `dir` was moved or removed. This overwrites any earlier failure,
    /// so that the recovery task does not reopen the folder.
    pub(super) fn mark_gone(&self, dir: &Path) {
        self.fail_with(Error::Gone(dir.display().to_string()));
    }

    pub(super) fn fail_with(&self, error: Error) {
        self.write(|inner| {
            if inner.failure.is_none() || matches!(error, Error::Gone(_)) {
                inner.failure = Some(error);
            }
        });
        self.all().iter().for_each(|queue| queue.changed.notify_waiters());
    }

    pub(super) fn check(&self) -> Result<(), Error> {
        self.read(|inner| inner.failure.clone()).map_or(Ok(()), Err)
    }

    fn read<T>(&self, query: impl FnOnce(&Inner) -> T) -> T {
        query(&self.inner.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn write<T>(&self, change: impl FnOnce(&mut Inner) -> T) -> T {
        change(&mut self.inner.write().unwrap_or_else(PoisonError::into_inner))
    }
}
