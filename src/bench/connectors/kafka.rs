//! The Kafka transport and source beside `rdkafka`, with an idempotent producer. The cluster must create topics on demand.

use std::time::{Duration, Instant};

use anyhow::Context;
use rdkafka::{
    ClientConfig, Message, Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
    producer::{FutureProducer, FutureRecord, Producer},
};

use super::{BATCH, Comparison, Load};
use model::agreements::connector::{ConnectorKind, Kafka, MessageFormat};

const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn compare(load: &Load<'_>, url: &str) -> anyhow::Result<Vec<Comparison>> {
    let (own, topic, messages) = (format!("{}-bare", load.name), &load.name, load.messages().await?);
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", url.trim_start_matches("kafka://"));
    let setup: FutureProducer = config.create()?;
    setup.client().fetch_metadata(Some(topic), TIMEOUT)?;
    let partitions =
        setup.client().fetch_metadata(Some(&own), TIMEOUT)?.topics().iter().map(|topic| topic.partitions().len()).sum::<usize>();

    let started = Instant::now();
    let producer: FutureProducer = config.clone().set("enable.idempotence", "true").set("compression.type", "lz4").create()?;
    for batch in messages.chunks(BATCH) {
        let send = |(key, body): &(String, Vec<u8>)| {
            producer.send_result(FutureRecord::to(&own).key(key).payload(body)).map_err(|(error, _)| error)
        };
        for delivery in batch.iter().map(send).collect::<Result<Vec<_>, _>>()? {
            delivery.await?.map_err(|(error, _)| error)?;
        }
    }
    let bare_out = started.elapsed();

    let started = Instant::now();
    let consumer: BaseConsumer = config.set("group.id", &own).set("fetch.queue.backoff.ms", "10").create()?;
    let mut list = TopicPartitionList::new();
    (0..partitions as i32).try_for_each(|partition| list.add_partition_offset(&own, partition, Offset::Beginning))?;
    consumer.assign(&list)?;
    for _ in &messages {
        let message = consumer.poll(TIMEOUT).context("the topic lacks messages")??;
        serde_json::from_slice::<serde_json::Value>(message.payload().unwrap_or_default())?;
    }
    let bare_in = started.elapsed();

    let settings = Kafka { topic: topic.clone(), format: MessageFormat::CloudEvents, sasl_mechanism: String::new() };
    let hub_out = load.deliver(url, ConnectorKind::Kafka(settings)).await?;
    let hub_in = load.consume("kafka", url, ("topic", topic)).await?;
    Ok(vec![load.compare("to kafka", hub_out, bare_out), load.compare("from kafka", hub_in, bare_in)])
}
