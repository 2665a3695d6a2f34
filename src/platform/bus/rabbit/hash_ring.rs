//! Converts the queues of version 0.2 and earlier, in which a consistent-hash exchange chose each record's partition.
//!
//! Waiting records must move to the partition that the hub now chooses, or newer records of their key could overtake them. They
//! go through a holding queue, so that the conversion can resume after a crash:
//!
//! 1. While the hash exchange exists, every partition is emptied into the holding queue. Then the exchange is deleted.
//! 2. The holding queue is emptied into the partitions, and is deleted.
//!
//! A crash can repeat a batch. The router drops the repeats by their occurrence.

use std::time::Duration;

use lapin::{
    ExchangeKind,
    options::{ExchangeDeclareOptions, ExchangeDeleteOptions, ExchangeUnbindOptions, QueueDeclareOptions, QueueDeleteOptions},
    types::{AMQPValue, FieldTable},
};
use tokio_util::sync::CancellationToken;

use super::{
    RabbitBus,
    live::{Channel, LiveConnection, with_timeout},
};
use crate::{Bus, Error, Queue, Route, Topology, intake};
use model::event::Event;

/// The subscription of the holding queue. No partner can have this name.
const HOLDING: &str = "upgrade.records";
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(500);

impl RabbitBus {
    /// Migrates the queues of an older version, which partitioned records with a consistent-hash exchange. Moves the waiting
    /// records to the partitions of `topology` and deletes that exchange. Returns at once if there is nothing to migrate.
    ///
    /// Call it before publishing or consuming: if another process is migrating the queues, this waits for it.
    ///
    /// # Errors
    /// The broker is unavailable. The next call continues the conversion.
    pub async fn leave_hash_ring(&self, topology: &Topology) -> Result<(), Error> {
        // In this order, because the holding queue is declared before the exchange is deleted.
        if !self.has_hash_exchange().await? && !self.has_holding_queue().await? {
            return Ok(());
        }
        tracing::info!("moving the waiting records of the previous version to their new partitions");
        self.declare(topology).await?;
        let live = self.link().await?;
        // The lock ends with the connection, so the conversion must end with it too.
        let converted = live.lost.run_until_cancelled(Box::pin(self.convert_under_lock(&live, topology.partitions))).await;
        converted.unwrap_or_else(|| Err(Error::Unreachable("the connection was lost".to_owned())))
    }

    async fn convert_under_lock(&self, live: &LiveConnection, partitions: u16) -> Result<(), Error> {
        let (timeout, holding) = (self.options.call_timeout, Queue::Deliver(HOLDING.into()));
        let lock = format!("{}.lock", self.names.queue(&holding));
        let channel = acquire_lock(live, &lock).await?;
        if self.has_hash_exchange().await? {
            let (records, ring) = (self.names.records(), self.names.hash_exchange());
            self.names.declare(&channel, &Topology { partitions, subscriptions: vec![HOLDING.into()] }, timeout).await?;
            let (options, arguments) = (ExchangeUnbindOptions::default(), FieldTable::default());
            with_timeout(timeout, channel.exchange_unbind(ring.as_str().into(), records.into(), "#".into(), options, arguments))
                .await?;
            for partition in 0..partitions {
                self.move_all(&Queue::Records(partition), |_| Route::Deliver(HOLDING.into())).await?;
            }
            with_timeout(timeout, channel.exchange_delete(ring.into(), ExchangeDeleteOptions::default())).await?;
        }
        if self.has_holding_queue().await? {
            self.move_all(&holding, Route::of_record).await?;
            with_timeout(timeout, channel.queue_delete(self.names.queue(&holding).into(), QueueDeleteOptions::default())).await?;
        }
        with_timeout(timeout, channel.queue_delete(lock.into(), QueueDeleteOptions::default())).await.map(drop)
    }

    /// Forwards every message of a queue along `route`, and returns when the queue is empty.
    async fn move_all(&self, queue: &Queue, route: fn(&Event) -> Route) -> Result<(), Error> {
        let (mut consumer, never) = (self.consume(queue, intake::PREFETCH).await?, CancellationToken::new());
        // Messages that the broker sent just before it counted are no longer ready, so one more read must come back empty.
        let mut was_empty = false;
        loop {
            let batch = intake::BATCH.next(consumer.as_mut(), &never).await?;
            if !batch.is_empty() {
                intake::forward(self, consumer.as_mut(), &batch, route, &never).await?;
                was_empty = false;
                continue;
            }
            if was_empty {
                return Ok(());
            }
            let found = self.inspect_queue(queue).await?;
            let (ready, consumers) = found.map_or((0, 0), |found| (found.message_count(), found.consumer_count()));
            if consumers > 1 {
                tracing::warn!(queue = queue.name(), "waiting for a process of the previous version to stop");
            }
            was_empty = ready == 0 && consumers <= 1;
        }
    }

    async fn has_hash_exchange(&self) -> Result<bool, Error> {
        let (channel, name) = (self.link().await?.channel().await?, self.names.hash_exchange());
        let passive = ExchangeDeclareOptions { passive: true, ..ExchangeDeclareOptions::default() };
        let declared = channel.exchange_declare(name.into(), ExchangeKind::Direct, passive, FieldTable::default());
        is_found(with_timeout(self.options.call_timeout, declared).await.map(|()| true))
    }

    async fn has_holding_queue(&self) -> Result<bool, Error> {
        is_found(self.inspect_queue(&Queue::Deliver(HOLDING.into())).await.map(|queue| queue.is_some()))
    }
}

/// Converts the result of a passive declare to whether the queue or exchange exists. `NOT_FOUND` gives false. So does
/// `ACCESS_REFUSED`, because the hub cannot have used a name that it has no permission for. Other results are returned
/// unchanged.
fn is_found(declared: Result<bool, Error>) -> Result<bool, Error> {
    match declared {
        Err(Error::Refused(reason)) if reason.starts_with("NOT_FOUND") || reason.starts_with("ACCESS_REFUSED") => Ok(false),
        declared => declared,
    }
}

/// Waits until this connection owns the exclusive queue `name`, which serves as a lock. Returns the channel that declared it.
async fn acquire_lock(live: &LiveConnection, name: &str) -> Result<Channel, Error> {
    loop {
        let channel = live.channel().await?;
        let options = QueueDeclareOptions { exclusive: true, ..QueueDeclareOptions::default() };
        // Override the vhost's default queue type, because only classic queues can be exclusive.
        let mut arguments = FieldTable::default();
        arguments.insert("x-queue-type".into(), AMQPValue::LongString("classic".into()));
        match with_timeout(live.call_limit, channel.queue_declare(name.into(), options, arguments)).await {
            Ok(_) => return Ok(channel),
            Err(Error::Unreachable(reason)) if reason.starts_with("RESOURCE_LOCKED") => {
                tokio::time::sleep(LOCK_RETRY_DELAY).await
            }
            Err(error) => return Err(error),
        }
    }
}
