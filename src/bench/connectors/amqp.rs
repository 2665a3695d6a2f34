//! The RabbitMQ transport and source beside `lapin`, with persistent messages and publisher confirms.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use futures_util::StreamExt;
use lapin::{
    BasicProperties, Channel, Connection, ConnectionProperties,
    options::{BasicAckOptions, QueueDeclareOptions},
};

use super::{BATCH, Comparison, Load};
use model::agreements::connector::{Amqp, ConnectorKind, MessageFormat};

pub(super) async fn compare(load: &Load<'_>, url: &str) -> anyhow::Result<Vec<Comparison>> {
    let ((_connection, channel), queue) = (connect(url).await?, load.name.as_str());
    channel.queue_declare(queue.into(), QueueDeclareOptions { durable: true, ..Default::default() }, Default::default()).await?;
    let bare_out = publish(url, queue, &load.messages().await?).await?;
    let bare_in = consume(url, queue, load.records.len()).await?;
    let settings = Amqp { exchange: String::new(), routing_key: queue.to_owned(), format: MessageFormat::CloudEvents };
    let hub_out = load.deliver(url, ConnectorKind::Amqp(settings)).await?;
    let hub_in = load.consume("amqp", url, ("queue", queue)).await?;
    channel.queue_delete(queue.into(), Default::default()).await?;
    Ok(vec![load.compare("to amqp", hub_out, bare_out), load.compare("from amqp", hub_in, bare_in)])
}

async fn connect(url: &str) -> anyhow::Result<(Connection, Channel)> {
    let connection = Box::pin(Connection::connect(url, ConnectionProperties::default())).await?;
    let channel = connection.create_channel().await?;
    Ok((connection, channel))
}

async fn publish(url: &str, queue: &str, messages: &[(String, Vec<u8>)]) -> anyhow::Result<Duration> {
    let started = Instant::now();
    let (_connection, channel) = connect(url).await?;
    channel.confirm_select(Default::default()).await?;
    for batch in messages.chunks(BATCH) {
        let mut confirms = Vec::with_capacity(batch.len());
        for (_, body) in batch {
            let properties = BasicProperties::default().with_delivery_mode(2);
            confirms.push(channel.basic_publish("".into(), queue.into(), Default::default(), body, properties).await?);
        }
        for confirm in confirms {
            ensure!(confirm.await?.is_ack(), "the broker rejected a message");
        }
    }
    Ok(started.elapsed())
}

async fn consume(url: &str, queue: &str, count: usize) -> anyhow::Result<Duration> {
    let started = Instant::now();
    let (connection, channel) = connect(url).await?;
    channel.basic_qos(BATCH as u16, Default::default()).await?;
    let mut deliveries = channel.basic_consume(queue.into(), "".into(), Default::default(), Default::default()).await?;
    for number in 1..=count {
        let delivery = deliveries.next().await.context("the broker ended the subscription")??;
        serde_json::from_slice::<serde_json::Value>(&delivery.data)?;
        if number % BATCH == 0 || number == count {
            channel.basic_ack(delivery.delivery_tag, BasicAckOptions { multiple: true }).await?;
        }
    }
    let elapsed = started.elapsed();
    connection.close(200, "".into()).await?;
    Ok(elapsed)
}
