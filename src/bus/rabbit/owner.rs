//! Whose the queues of a prefix are. Two hubs on the same queues would each deliver the other's records to their own partners.
//!
//! The exchange `<prefix>owner` carries nothing. It names its hub in `alternate-exchange`, the one argument that the broker compares
//! when an exchange is declared again.

use lapin::{
    ExchangeKind,
    options::{ExchangeDeclareOptions, ExchangeDeleteOptions},
    types::{AMQPValue, FieldTable},
};

use super::{RabbitBus, live::limited};
use crate::{Error, FOREIGN, PRIORITY, Queue, Topology, is_declared_otherwise};
use base::error::Fault;

impl RabbitBus {
    /// Makes the queues those of the hub with this mark. Those of another hub are taken over if they are empty and nobody reads them:
    /// it was given up, or it is refused at its next start.
    ///
    /// # Errors
    /// Another hub uses them, or the broker is away.
    pub async fn claim(&self, owner: &str, topology: &Topology) -> Result<(), Fault> {
        let claimed = async {
            if self.mark(owner).await? {
                return Ok(true);
            }
            if !self.is_in_use(topology).await? {
                let (channel, name) = (self.link().await?.channel().await?, self.names.owner());
                limited(self.options.call_timeout, channel.exchange_delete(name.into(), ExchangeDeleteOptions::default()))
                    .await?;
            }
            // Also beside queues in use: another process of this hub may have taken them over meanwhile.
            self.mark(owner).await
        };
        if claimed.await.map_err(|error: Error| error.fault())? {
            return Ok(());
        }
        let fault = Fault::new(FOREIGN, format!("the queues `{}…` are in use by a hub with other keys", self.options.prefix));
        let hint =
            "give each hub a `bus.prefix` or a vhost of its own; if they are this hub's, stop the other and delete the exchange";
        Err(fault.hint(format!("{hint} `{}`", self.names.owner())))
    }

    /// False if the mark is another's.
    async fn mark(&self, owner: &str) -> Result<bool, Error> {
        let (channel, name) = (self.link().await?.channel().await?, self.names.owner());
        let mut arguments = FieldTable::default();
        arguments.insert("alternate-exchange".into(), AMQPValue::LongString(format!("{name}.{owner}").into()));
        let options = ExchangeDeclareOptions { durable: true, internal: true, ..ExchangeDeclareOptions::default() };
        match limited(self.options.call_timeout, channel.exchange_declare(name.into(), ExchangeKind::Fanout, options, arguments))
            .await
        {
            // Permissions that name each exchange know nothing of this one.
            Err(Error::Refused(text)) => Ok(!is_declared_otherwise(&text)),
            declared => declared.map(|()| true),
        }
    }

    async fn is_in_use(&self, topology: &Topology) -> Result<bool, Error> {
        let records = (0..topology.partitions).chain([PRIORITY]).map(Queue::Records);
        for queue in records.chain(topology.subscriptions.iter().cloned().map(Queue::Deliver)).chain([Queue::Dead]) {
            if self.look_at(&queue).await?.is_some_and(|queue| queue.message_count() > 0 || queue.consumer_count() > 0) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
