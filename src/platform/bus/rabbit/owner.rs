//! Records which hub owns the queues of a prefix. Two hubs on the same queues would deliver each other's records to their own
//! partners.
//!
//! The exchange `<prefix>owner` carries no messages. It names its hub in `alternate-exchange`, the only argument that the
//! broker compares when an exchange is redeclared.

use lapin::{
    ExchangeKind,
    options::{ExchangeDeclareOptions, ExchangeDeleteOptions},
    types::{AMQPValue, FieldTable},
};

use super::{RabbitBus, live::with_timeout};
use crate::{Error, FOREIGN, Queue, Topology, has_different_arguments};
use errors::Fault;

impl RabbitBus {
    /// Marks the queues with this bus's prefix as belonging to the hub identified by `owner`, so that no other hub uses them.
    ///
    /// Another hub's queues are taken over if they are empty and have no consumers. That hub was abandoned, or will be rejected
    /// at its next start.
    ///
    /// # Errors
    /// Another hub uses the queues, or the broker is unavailable.
    pub async fn claim(&self, owner: &str, topology: &Topology) -> Result<(), Fault> {
        let claimed = async {
            if self.declare_owner(owner).await? {
                return Ok(true);
            }
            if !self.is_in_use(topology).await? {
                let (channel, name) = (self.link().await?.channel().await?, self.names.owner());
                with_timeout(self.options.call_timeout, channel.exchange_delete(name.into(), ExchangeDeleteOptions::default()))
                    .await?;
            }
            // Try again even if the queues are in use, because another process of this hub may have claimed them meanwhile.
            self.declare_owner(owner).await
        };
        if claimed.await.map_err(|error: Error| error.fault())? {
            return Ok(());
        }
        let fault = Fault::new(FOREIGN, format!("the queues `{}…` are in use by a hub with other keys", self.options.prefix));
        let hint = "give each hub its own `bus.prefix` or vhost. If the queues belong to this hub, stop the other hub and delete \
             the exchange";
        Err(fault.hint(format!("{hint} `{}`", self.names.owner())))
    }

    /// Declares the exchange `<prefix>owner`, whose arguments record that the queues belong to the hub `owner`. Returns false
    /// if it already names another hub.
    async fn declare_owner(&self, owner: &str) -> Result<bool, Error> {
        let (channel, name) = (self.link().await?.channel().await?, self.names.owner());
        let mut arguments = FieldTable::default();
        arguments.insert("alternate-exchange".into(), AMQPValue::LongString(format!("{name}.{owner}").into()));
        let options = ExchangeDeclareOptions { durable: true, internal: true, ..ExchangeDeclareOptions::default() };
        match with_timeout(
            self.options.call_timeout,
            channel.exchange_declare(name.into(), ExchangeKind::Fanout, options, arguments),
        )
        .await
        {
            // Ignore other rejections, because permissions that list each exchange by name do not include this one.
            Err(Error::Refused(text)) => Ok(!has_different_arguments(&text)),
            declared => declared.map(|()| true),
        }
    }

    async fn is_in_use(&self, topology: &Topology) -> Result<bool, Error> {
        let records = Queue::records(topology.partitions).chain([Queue::Intake]);
        for queue in records.chain(topology.subscriptions.iter().cloned().map(Queue::Deliver)).chain([Queue::Dead]) {
            if self.inspect_queue(&queue).await?.is_some_and(|queue| queue.message_count() > 0 || queue.consumer_count() > 0) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
