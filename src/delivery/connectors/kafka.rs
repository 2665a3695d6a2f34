//! Produces to a partner's Kafka topics, idempotently and with `acks=all`. The message key is the record's key, so all versions
//! of a record stay in one partition and in order.

use std::time::Duration;

use async_trait::async_trait;
use rdkafka::{
    ClientConfig,
    error::{KafkaError, RDKafkaErrorCode},
    message::{Header, OwnedHeaders},
    producer::{FutureProducer, FutureRecord, Producer},
};
use rustc_hash::FxHashSet;

use super::{Change, INVALID_SETTINGS, NO_DESTINATION, RECORD_REJECTED, Sink, login_rejected, server::Address, unavailable};
use errors::Fault;
use model::agreements::connector::{Kafka, Server};
use sources::queue::kafka_client::{ErrorWatch, client_config};

const METADATA_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct KafkaSink {
    address: Address,
    settings: Kafka,
    config: ClientConfig,
    link: Option<Link>,
}

struct Link {
    producer: FutureProducer<ErrorWatch>,
    errors: ErrorWatch,
    /// The topics that are known to exist.
    topics: FxHashSet<String>,
}

impl KafkaSink {
    pub fn new(server: &Server, settings: &Kafka) -> Result<Self, Fault> {
        let address = Address::new(server, &["kafka", "kafkas"], "kafkas://user@host1:9093,host2:9093")?;
        address.require_tls("kafkas")?;
        let mut config = client_config(&address.urls, &settings.sasl_mechanism, server.ca_file.as_deref());
        config
            .set("enable.idempotence", "true")
            .set("acks", "all")
            .set("compression.type", "lz4")
            // The partitioner of the Java client, so that the partner can join these topics with its own.
            .set("partitioner", "murmur2_random")
            .set("message.timeout.ms", server.timeout.as_millis().to_string());
        Ok(Self { address, settings: settings.clone(), config, link: None })
    }

    async fn connect(&self) -> Result<Link, Fault> {
        self.address.check().await?;
        let errors = ErrorWatch::default();
        let producer = self.config.create_with_context(errors.clone());
        let producer = producer.map_err(|_| {
            Fault::new(INVALID_SETTINGS, "the Kafka client rejects the settings").hint("check `ca_file` and `password`")
        })?;
        Ok(Link { producer, errors, topics: FxHashSet::default() })
    }
}

impl Link {
    /// Checks that `topic` exists, and that all brokers of the cluster are in the partner's networks.
    async fn check_topic(&mut self, topic: &str, address: &Address) -> Result<(), Fault> {
        let (producer, name) = (self.producer.clone(), topic.to_owned());
        let fetch = move || {
            let metadata = producer.client().fetch_metadata(Some(&name), METADATA_TIMEOUT)?;
            let hosts: Vec<String> = metadata.brokers().iter().map(|broker| broker.host().to_owned()).collect();
            Ok::<_, KafkaError>((hosts, metadata.topics().iter().find_map(|topic| topic.error())))
        };
        let (hosts, error) = match tokio::task::spawn_blocking(fetch).await {
            Ok(Ok(metadata)) => metadata,
            _ if self.errors.is_login_rejected() => return Err(login_rejected()),
            _ => return Err(unavailable("no broker responded")),
        };
        for host in hosts {
            address.check_host(&host).await?;
        }
        error.map_or(Ok(()), |error| Err(classify(Some(error.into()), topic)))?;
        self.topics.insert(topic.to_owned());
        Ok(())
    }
}

#[async_trait]
impl Sink for KafkaSink {
    async fn write(&mut self, changes: &[Change]) -> Result<(), Fault> {
        let link = match self.link.take() {
            Some(link) => link,
            None => self.connect().await?,
        };
        let link = self.link.insert(link);
        let mut pending = Vec::with_capacity(changes.len());
        for change in changes {
            let topic = self.settings.topic.replace("{dataset}", &change.layout.dataset);
            if !link.topics.contains(&topic) {
                link.check_topic(&topic, &self.address).await?;
            }
            // Merges and splits must be applied in order, so they share one key.
            let key = if change.is_key_change() { change.event.source.clone() } else { change.key() };
            let (content_type, body) = change.message(self.settings.format);
            let headers = OwnedHeaders::new().insert(Header { key: "content-type", value: Some(content_type) });
            let sent = link.producer.send_result(FutureRecord::to(&topic).key(&key).payload(&body).headers(headers));
            pending.push((sent.map_err(|(error, _)| classify(error.rdkafka_error_code(), &topic))?, topic));
        }
        for (delivery, topic) in pending {
            let result = delivery.await.map_err(|_| unavailable("the client stopped"))?;
            result.map_err(|(error, _)| classify(error.rdkafka_error_code(), &topic))?;
        }
        Ok(())
    }

    fn disconnect(&mut self) {
        // Dropping a producer waits for its threads.
        if let Some(link) = self.link.take() {
            tokio::task::spawn_blocking(move || drop(link));
        }
    }
}

fn classify(code: Option<RDKafkaErrorCode>, topic: &str) -> Fault {
    use RDKafkaErrorCode::{
        InvalidRecord, InvalidTopic, MessageSizeTooLarge, TopicAuthorizationFailed, UnknownTopic, UnknownTopicOrPartition,
    };
    match code {
        Some(UnknownTopic | UnknownTopicOrPartition | InvalidTopic | TopicAuthorizationFailed) => {
            Fault::new(NO_DESTINATION, format!("the topic `{topic}` does not exist, or the hub may not write to it"))
                .hint("have the partner create it, or change `topic`")
        }
        Some(code @ (MessageSizeTooLarge | InvalidRecord)) => {
            Fault::new(RECORD_REJECTED, format!("Kafka rejected the message: {code}"))
        }
        Some(code) => unavailable(&code.to_string()),
        None => unavailable("the client failed"),
    }
}
