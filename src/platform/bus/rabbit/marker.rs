//! Keeps one small value on the broker, in a queue that holds only its newest message.
//!
//! It is a classic queue, because a quorum queue drops a message that has been read and requeued 20 times.

use std::time::Duration;

use lapin::{
    BasicProperties, Channel, ExchangeKind,
    options::{
        BasicGetOptions, BasicNackOptions, BasicPublishOptions, ConfirmSelectOptions, ExchangeDeclareOptions, QueueBindOptions,
        QueueDeclareOptions,
    },
    types::{AMQPValue, FieldTable},
};

use super::live::{LiveConnection, with_timeout};
use crate::Error;

const PERSISTENT: u8 = 2;

pub(super) async fn read(live: &LiveConnection, name: &str, limit: Duration) -> Result<Option<Vec<u8>>, Error> {
    let channel = live.channel().await?;
    with_timeout(limit, async {
        declare(&channel, name).await?;
        let Some(message) = channel.basic_get(name.into(), BasicGetOptions::default()).await? else { return Ok(None) };
        message.delivery.nack(BasicNackOptions { requeue: true, multiple: false }).await?;
        Ok(Some(message.delivery.data))
    })
    .await
}

pub(super) async fn write(live: &LiveConnection, name: &str, value: &[u8], limit: Duration) -> Result<(), Error> {
    let channel = live.channel().await?;
    with_timeout(limit, async {
        declare(&channel, name).await?;
        // The hub's user may lack write permission on the default exchange, whose name does not have the prefix.
        let durable = ExchangeDeclareOptions { durable: true, ..ExchangeDeclareOptions::default() };
        channel.exchange_declare(name.into(), ExchangeKind::Fanout, durable, FieldTable::default()).await?;
        channel.queue_bind(name.into(), name.into(), "".into(), QueueBindOptions::default(), FieldTable::default()).await?;
        channel.confirm_select(ConfirmSelectOptions::default()).await?;
        let properties = BasicProperties::default().with_delivery_mode(PERSISTENT);
        channel.basic_publish(name.into(), "".into(), BasicPublishOptions::default(), value, properties).await?.await.map(drop)
    })
    .await
}

async fn declare(channel: &Channel, name: &str) -> lapin::Result<()> {
    let mut arguments = FieldTable::default();
    arguments.insert("x-queue-type".into(), AMQPValue::LongString("classic".into()));
    arguments.insert("x-max-length".into(), AMQPValue::LongInt(1));
    let durable = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
    channel.queue_declare(name.into(), durable, arguments).await.map(drop)
}
