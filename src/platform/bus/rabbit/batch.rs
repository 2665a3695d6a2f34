//! One attempt to publish a batch to RabbitMQ, and the handling of returned and nacked messages.

use std::{
    collections::BTreeSet,
    sync::{Arc, PoisonError, atomic::Ordering},
};

use futures_util::FutureExt;
use tokio::time::{Instant, timeout_at};

use super::{RabbitBus, live::LiveConnection, publish};
use crate::{Confirm, Error, Message};

/// A batch with more messages than this counts as a bulk load, unless it has priority messages.
const BULK_THRESHOLD: usize = 64;

impl RabbitBus {
    /// Waits until the broker stops blocking publishers on this connection. Returns true once it is unblocked, and false if
    /// `deadline` passes first. Messages sent while it is blocked would pile up in this process, again with every retry.
    async fn wait_unblocked(live: &LiveConnection, deadline: Instant) -> bool {
        let mut blocked = live.blocked.clone();
        matches!(timeout_at(deadline, blocked.wait_for(|blocked| !blocked)).await, Ok(Ok(_)))
    }

    /// Chooses the broker connection on which to publish a batch. More than 64 messages, none of them priority, use the
    /// separate bulk connection whenever it is up.
    ///
    /// The broker reads a connection in order and only as fast as its queues write. An urgent disaster report would wait for
    /// seconds behind the batches of a bulk load.
    async fn connection_for(&self, batch: &[Message], deadline: Instant) -> Result<Arc<LiveConnection>, Error> {
        if batch.len() > BULK_THRESHOLD && !batch.iter().any(|message| message.route.is_priority()) {
            self.bulk_needed.cancel();
            if let Some(live) = self.bulk.try_live() {
                return Ok(live);
            }
        }
        self.publishing.live(deadline).await
    }

    /// Publishes a batch once. `deadline` limits the wait for a connection and a channel, before anything is sent. If the
    /// confirms then stall, the bus leaves the node, so that the caller's retry goes to another one.
    pub(super) async fn publish_once(&self, batch: &[Message], deadline: Instant) -> Vec<Confirm> {
        let all = |confirm: Confirm| vec![confirm; batch.len()];
        let Ok(live) = self.connection_for(batch, deadline).await else { return all(Confirm::Closed) };
        if !Self::wait_unblocked(&live, deadline).await {
            return all(Confirm::TimedOut);
        }
        let slot = self.next_slot.fetch_add(1, Ordering::Relaxed);
        let publishing = match timeout_at(deadline, live.publishing(slot)).await {
            Ok(Ok(publishing)) => publishing,
            Ok(Err(_)) => return all(Confirm::Closed),
            Err(_) => return all(Confirm::TimedOut),
        };
        let Some(channel) = publishing.channel() else { return all(Confirm::Closed) };
        let mut blocked = live.blocked.clone();
        blocked.mark_unchanged();
        let progress = self.pending.begin();
        let confirms = publish::publish(channel, &self.names, self.partitions(), batch, &progress, &live.lost).boxed().await;
        // A resource alarm also delays confirms, but it applies to every node.
        let was_blocked = live.is_blocked() || blocked.has_changed().unwrap_or_default();
        if confirms.contains(&Confirm::TimedOut) && !was_blocked {
            progress.record_timeout();
            live.leave_node();
        } else if confirms.iter().all(|confirm| *confirm == Confirm::Stored) {
            progress.record_success();
        }
        // Discard the channel after a timeout, because late confirms may still arrive on it. Discard it after a nack too. A
        // channel opened while a queue had no leader may reject everything for that queue while the old leader's node is
        // down, because RabbitMQ 3.10 asks that node first. A new channel knows the new leader.
        if confirms.iter().any(|confirm| matches!(confirm, Confirm::TimedOut | Confirm::Nacked)) {
            publishing.forget();
        }
        confirms
    }

    /// Declares the exchanges, queues and bindings again in the background, so that the next publish retry finds them. Called
    /// when the broker returns a message as unroutable, which means that someone deleted a queue or a binding. Does nothing if
    /// a repair is already running.
    pub(super) fn repair(&self) {
        if self.repairing.swap(true, Ordering::Relaxed) {
            return;
        }
        let (restore, consuming, repairing) = (self.restore.clone(), self.consuming.clone(), Arc::clone(&self.repairing));
        let deadline = self.deadline_after(self.options.connect_timeout);
        self.supervisors.spawn(async move {
            let repaired = match consuming.live(deadline).await {
                Ok(live) => restore.declare(&live).await,
                Err(error) => Err(error),
            };
            repairing.store(false, Ordering::Relaxed);
            match repaired {
                Ok(()) => tracing::warn!("messages were unroutable, so the queues were declared again"),
                Err(error) => tracing::warn!(%error, "messages were unroutable, and the queues could not be declared"),
            }
        });
    }

    /// Logs and remembers which queues nacked messages. A nack comes from one queue, whereas a broker low on memory or disk
    /// sends no reply at all.
    pub(super) fn record_nacked_queues(&self, batch: &[Message], confirms: &[Confirm]) {
        let mut queues = BTreeSet::new();
        for (message, _) in batch.iter().zip(confirms).filter(|(_, confirm)| **confirm == Confirm::Nacked) {
            queues.extend(message.route.queue(self.partitions()).map(|queue| format!("`{}`", queue.name())));
        }
        let queue = queues.into_iter().collect::<Vec<_>>().join(", ");
        tracing::warn!(code = %crate::QUEUE_REFUSES, queue = queue.as_str(), "a queue rejects messages: it is full or has no leader");
        *self.nacking_queues.lock().unwrap_or_else(PoisonError::into_inner) = queue;
    }
}
