//! Consumes all partitions of a Kafka topic. The position holds the next offset of each partition.
//!
//! The hub's database is the authority for offsets. They are also committed to the consumer group, so that Kafka's tools show
//! the lag.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use rdkafka::{
    ClientConfig, Message as _, Offset, TopicPartitionList,
    consumer::{BaseConsumer, CommitMode, Consumer as _},
    error::{KafkaError, RDKafkaErrorCode},
};
use serde_json::json;
use url::Url;

use super::{
    CONNECT_TIMEOUT, Consumer, FIRST_WAIT, KafkaOptions, MESSAGES_EXPIRED, Message, NEXT_WAIT, has_room,
    kafka_client::{ErrorWatch, client_config},
    login_rejected, not_found, unreachable,
};
use crate::{Error, Position};
use errors::Fault;
use model::event::System;

/// How often the topic is checked for new partitions. The check also detects that the brokers are down.
const METADATA_INTERVAL: Duration = Duration::from_secs(30);

type Offsets = BTreeMap<i32, i64>;

pub(super) struct KafkaConsumer {
    config: ClientConfig,
    topic: String,
    link: Option<Link>,
}

struct Link {
    client: BaseConsumer<ErrorWatch>,
    topic: String,
    /// The next offset to read from each assigned partition.
    offsets: Offsets,
    checked_at: Option<Instant>,
}

impl KafkaConsumer {
    pub fn new(system: &System, options: &KafkaOptions, urls: &[Url], topic: String) -> Self {
        let mut config =
            client_config(urls, options.sasl_mechanism.as_deref().unwrap_or("SCRAM-SHA-256"), options.ca_file.as_deref());
        config
            .set("group.id", options.group.clone().unwrap_or_else(|| format!("civilhub-{system}")))
            .set("enable.auto.commit", "false")
            .set("auto.offset.reset", "error")
            .set("queued.max.messages.kbytes", "16384")
            .set("fetch.queue.backoff.ms", "10");
        Self { config, topic, link: None }
    }
}

#[async_trait]
impl Consumer for KafkaConsumer {
    async fn receive(&mut self, position: &Position, max: usize) -> Result<(Vec<Message>, Position), Error> {
        let stored: Offsets = serde_json::from_value(position.0["offsets"].clone()).unwrap_or_default();
        // Another process may have read on while this one did not hold the lease.
        if self
            .link
            .as_ref()
            .is_some_and(|link| stored.iter().any(|(id, offset)| link.offsets.get(id).is_some_and(|own| own != offset)))
        {
            self.disconnect();
        }
        let (link, config, topic) = (self.link.take(), self.config.clone(), self.topic.clone());
        let read = move || {
            let mut link = match link {
                Some(link) => link,
                None => {
                    let client = config.create_with_context(ErrorWatch::default());
                    let client =
                        client.map_err(|_| unreachable("the client rejects `ca_file`, `sasl_mechanism` or the login"))?;
                    Link { client, topic, offsets: Offsets::new(), checked_at: None }
                }
            };
            link.receive(&stored, max).map(|messages| (link, messages))
        };
        let (link, messages) = tokio::task::spawn_blocking(read).await.map_err(|_| unreachable("the client stopped"))??;
        let next = if messages.is_empty() { position.clone() } else { Position(json!({ "offsets": link.offsets })) };
        self.link = Some(link);
        Ok((messages, next))
    }

    async fn acknowledge(&mut self) -> Result<(), Error> {
        // This commit is only for monitoring, so its failure loses nothing.
        if let Some(link) = &self.link {
            let _ = link.partition_list(&link.offsets).and_then(|list| link.client.commit(&list, CommitMode::Async));
        }
        Ok(())
    }

    fn disconnect(&mut self) {
        // Dropping a client waits for its threads.
        if let Some(link) = self.link.take() {
            tokio::task::spawn_blocking(move || drop(link));
        }
    }
}

impl Link {
    fn receive(&mut self, stored: &Offsets, max: usize) -> Result<Vec<Message>, Error> {
        let (mut messages, mut bytes) = (Vec::new(), 0);
        let mut wait = if self.checked_at.is_none() { FIRST_WAIT } else { NEXT_WAIT };
        if self.checked_at.is_none_or(|at| at.elapsed() > METADATA_INTERVAL) {
            messages = self.assign_new_partitions(stored).map_err(|error| self.classify(&error))?;
            self.checked_at = Some(Instant::now());
        }
        while has_room(messages.len(), bytes, max) {
            let Some(next) = self.client.poll(wait) else { break };
            let next = next.map_err(|error| self.classify(&error))?;
            self.offsets.insert(next.partition(), next.offset() + 1);
            let place = format!("{}/{}", next.partition(), next.offset());
            let message = Message {
                place,
                key: next.key().unwrap_or_default().to_vec(),
                body: Ok(next.payload().unwrap_or_default().to_vec()),
            };
            (bytes, wait) = (bytes + message.size(), NEXT_WAIT);
            messages.push(message);
        }
        Ok(messages)
    }

    /// Starts reading the partitions that are not yet assigned. Returns an error message for each one whose stored offset no
    /// longer exists.
    fn assign_new_partitions(&mut self, stored: &Offsets) -> Result<Vec<Message>, KafkaError> {
        let metadata = self.client.fetch_metadata(Some(&self.topic), CONNECT_TIMEOUT)?;
        if let Some(error) = metadata.topics().iter().find_map(|topic| topic.error()) {
            return Err(KafkaError::MetadataFetch(error.into()));
        }
        let (mut starts, mut gaps) = (Offsets::new(), Vec::new());
        let partitions = metadata.topics().iter().flat_map(|topic| topic.partitions()).map(|partition| partition.id());
        for id in partitions.filter(|id| !self.offsets.contains_key(id)) {
            let (low, high) = self.client.fetch_watermarks(&self.topic, id, CONNECT_TIMEOUT)?;
            let offset = stored.get(&id).copied().unwrap_or(low);
            let exists = (low..=high).contains(&offset);
            starts.insert(id, if exists { offset } else { low });
            if !exists {
                let fault = Fault::new(
                    MESSAGES_EXPIRED,
                    format!("partition {id} no longer has offset {offset}, so reading continues at {low}"),
                );
                let body = Err(fault.hint("have the source send its data again, and raise the topic's retention"));
                gaps.push(Message { place: format!("{id}/{offset}-{low}"), key: Vec::new(), body });
            }
        }
        if !starts.is_empty() {
            self.client.incremental_assign(&self.partition_list(&starts)?)?;
            self.offsets.extend(starts);
        }
        Ok(gaps)
    }

    fn partition_list(&self, offsets: &Offsets) -> Result<TopicPartitionList, KafkaError> {
        let mut list = TopicPartitionList::new();
        offsets.iter().try_for_each(|(id, offset)| list.add_partition_offset(&self.topic, *id, Offset::Offset(*offset)))?;
        Ok(list)
    }

    fn classify(&self, error: &KafkaError) -> Error {
        use RDKafkaErrorCode::{InvalidTopic, TopicAuthorizationFailed, UnknownTopic, UnknownTopicOrPartition};
        // Polling runs the error callback. The client is dropped after any error, so a polled message is read again.
        while self.client.poll(Duration::ZERO).is_some_and(|event| event.is_err()) {}
        match error.rdkafka_error_code() {
            Some(UnknownTopic | UnknownTopicOrPartition | InvalidTopic | TopicAuthorizationFailed) => not_found(&self.topic),
            _ if self.client.context().is_login_rejected() => login_rejected(),
            code => unreachable(&code.map_or_else(|| "the client failed".to_owned(), |code| code.to_string())),
        }
    }
}
