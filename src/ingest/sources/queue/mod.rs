//! Sources that read a vendor's own messages from a RabbitMQ queue or a Kafka topic.
//!
//! A message is acknowledged only after its records are on the hub's bus and its dead letters are in the database.

use std::time::Duration;

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use serde::Deserialize;
use sha2::{Digest, Sha256};
use url::Url;

use crate::{BATCH_BYTES, BadRow, Batch, Error, ObjectOptions, Position, Source, Sources, build_per_object, source_options};
use errors::{Code, Fault};
use formats::options;
use mapping::{Row, data::empty_metadata};
use model::event::System;
use urls::multi_host;

mod amqp;
mod canal;
mod debezium;
#[cfg(feature = "kafka")]
mod kafka;
#[cfg(feature = "kafka")]
pub mod kafka_client;
mod message;

pub use message::MessageFormat;

/// The broker cannot be reached, or failed.
pub const BROKER_UNREACHABLE: Code = Code::new(2130);
/// The broker rejects the login, or the queue or topic does not exist.
pub const BROKER_REFUSED: Code = Code::new(2131);
/// A message is not in the object's format, or describes a change that cannot be mapped.
pub const INVALID_MESSAGE: Code = Code::new(2132);
/// Kafka deleted messages before the hub read them.
pub const MESSAGES_EXPIRED: Code = Code::new(2133);

/// How long a new consumer waits for its first message.
const FIRST_WAIT: Duration = Duration::from_secs(2);
/// How long a batch waits for one more message.
const NEXT_WAIT: Duration = Duration::from_millis(20);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

struct Message {
    /// The position of the message in its queue. It is the same when an uncommitted message is read again.
    place: String,
    /// The Kafka key, or empty.
    key: Vec<u8>,
    /// The body, which is empty for a tombstone, or an error that stands for missing messages.
    body: Result<Vec<u8>, Fault>,
}

impl Message {
    fn size(&self) -> usize {
        self.body.as_ref().map_or(0, Vec::len)
    }
}

/// The client of one queue or topic.
#[async_trait]
trait Consumer: Send {
    /// Receives the messages after `position` until `max` are read, the batch is full or none is waiting. Returns them with
    /// the position after them. With `max` 0, it only checks the connection.
    async fn receive(&mut self, position: &Position, max: usize) -> Result<(Vec<Message>, Position), Error>;

    /// Acknowledges all messages received so far.
    async fn acknowledge(&mut self) -> Result<(), Error>;

    /// Closes the connection, so that the broker delivers the unacknowledged messages again.
    fn disconnect(&mut self);
}

fn has_room(messages: usize, bytes: usize, max: usize) -> bool {
    messages < max && bytes < BATCH_BYTES
}

/// Messages that were returned as a batch and are not yet acknowledged.
struct Pending {
    from: Position,
    next: Position,
    messages: Vec<Message>,
}

struct QueueSource {
    object: ObjectOptions,
    /// The name of the queue or topic.
    name: String,
    format: MessageFormat,
    consumer: Box<dyn Consumer>,
    pending: Option<Pending>,
}

#[async_trait]
impl Source for QueueSource {
    async fn read(&mut self, position: &Position, max: usize) -> Result<Batch, Error> {
        // After a failed commit, return the same messages again. Requeueing them would count against the queue's delivery limit.
        let pending = match self.pending.take() {
            Some(pending) if pending.from == *position => pending,
            stale => {
                match stale {
                    Some(pending) if pending.next == *position => self.stored(position).await?,
                    Some(_) => self.consumer.disconnect(),
                    None => {}
                }
                let received = self.consumer.receive(position, max).await;
                let (messages, next) = received.inspect_err(|_| self.consumer.disconnect())?;
                Pending { from: position.clone(), next, messages }
            }
        };
        let mut batch = Batch { next: pending.next.clone(), more: !pending.messages.is_empty(), ..Batch::default() };
        pending.messages.iter().for_each(|message| self.decode_into(&mut batch, message));
        self.pending = batch.more.then_some(pending);
        Ok(batch)
    }

    async fn stored(&mut self, _: &Position) -> Result<(), Error> {
        self.pending = None;
        self.consumer.acknowledge().await.inspect_err(|_| self.consumer.disconnect())
    }
}

impl QueueSource {
    fn decode_into(&self, batch: &mut Batch, message: &Message) {
        let (object, body) = (&self.object.name, message.body.as_deref().unwrap_or_default());
        // The digest keeps origins distinct when a topic is recreated and its offsets start again.
        let origin = format!("{}/{}/{}", self.name, message.place, hex::encode(&Sha256::digest(body)[..8]));
        let rows = message.body.as_ref().map_err(|fault| vec![fault.clone()]);
        match rows.and_then(|body| self.format.rows(body, &message.key, &self.object.key)) {
            Ok(rows) => batch.rows.extend(rows.into_iter().enumerate().map(|(index, data)| Row {
                object: object.clone(),
                origin: format!("{origin}#{}", index + 1),
                file: self.name.clone(),
                number: 0,
                data: data.into(),
                meta: empty_metadata(),
            })),
            Err(faults) => {
                let faults = faults.into_iter().map(|fault| fault.in_file(self.name.as_str())).collect();
                batch.bad.push(BadRow { object: object.clone(), origin, faults, raw: STANDARD.encode(body) });
            }
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AmqpOptions {
    url: String,
    password: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct QueueTable {
    queue: String,
    #[serde(default)]
    format: MessageFormat,
}

/// Creates the sources of a system that publishes to RabbitMQ, one for each queue.
pub(crate) fn open_amqp(system: &System, source: &toml::Table, objects: &[ObjectOptions]) -> Result<Sources, Vec<Fault>> {
    let given: AmqpOptions = source_options(source)?;
    let urls = broker_urls(&given.url, given.password.as_deref(), "amqp")?;
    build(objects, |object| {
        let QueueTable { queue, format } = options::read(&object.source_specific())?;
        Ok((queue.clone(), format, Box::new(amqp::AmqpConsumer::new(system, urls.clone(), queue))))
    })
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "kafka"), expect(dead_code))]
struct KafkaOptions {
    url: String,
    password: Option<String>,
    sasl_mechanism: Option<String>,
    ca_file: Option<std::path::PathBuf>,
    group: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TopicTable {
    topic: String,
    #[serde(default)]
    format: MessageFormat,
}

/// Creates the sources of a system that produces to Kafka, one for each topic.
pub(crate) fn open_kafka(system: &System, source: &toml::Table, objects: &[ObjectOptions]) -> Result<Sources, Vec<Fault>> {
    let given: KafkaOptions = source_options(source)?;
    let urls = broker_urls(&given.url, given.password.as_deref(), "kafka")?;
    build(objects, |object| {
        let TopicTable { topic, format } = options::read(&object.source_specific())?;
        cfg_select! {
            feature = "kafka" => Ok((topic.clone(), format, Box::new(kafka::KafkaConsumer::new(system, &given, &urls, topic)))),
            _ => {
                let _ = (system, &urls, topic, format);
                let fault = Fault::new(BROKER_REFUSED, "this build of civilhub has no Kafka client");
                Err(vec![fault.hint("build with `cargo build --features kafka`")])
            }
        }
    })
}

type Subscription = (String, MessageFormat, Box<dyn Consumer>);

fn build(
    objects: &[ObjectOptions],
    subscribe: impl Fn(&ObjectOptions) -> Result<Subscription, Vec<Fault>>,
) -> Result<Sources, Vec<Fault>> {
    let made = build_per_object(objects, |object| {
        let (name, format, consumer) = subscribe(object)?;
        Ok(QueueSource { object: object.clone(), name, format, consumer, pending: None })
    })?;
    // Two consumers of one queue would each get a part of its messages.
    if let Some((_, source)) = made.iter().find(|(_, one)| made.iter().filter(|(_, other)| other.name == one.name).count() > 1) {
        let fault = Fault::new(options::BAD_OPTION, format!("more than one object reads `{}`", source.name));
        return Err(vec![fault.hint("use one object, and let its script branch on `.__table` or another field")]);
    }
    Ok(made.into_iter().map(|(name, source)| (name, Box::new(source) as Box<dyn Source>)).collect())
}

/// Parses a URL with one or more hosts and the scheme `plain`, or its TLS variant.
fn broker_urls(text: &str, password: Option<&str>, plain: &str) -> Result<Vec<Url>, Vec<Fault>> {
    let parse = |text: &String| {
        let mut url = Url::parse(text).ok().filter(|url| url.has_host() && url.scheme().trim_end_matches('s') == plain)?;
        if let Some(password) = password {
            url.set_password(Some(&password.replace('%', "%25"))).ok()?;
        }
        Some(url)
    };
    let urls: Option<Vec<Url>> = multi_host::split_hosts(text).iter().map(parse).collect();
    urls.filter(|urls| !urls.is_empty() && !multi_host::has_bare_password(text)).ok_or_else(|| {
        vec![options::invalid_option("url", "is not the URL of a broker").expected(format!("`{plain}s://user@host:port`"))]
    })
}

fn unreachable(reason: &str) -> Error {
    let fault = Fault::new(BROKER_UNREACHABLE, format!("the source's broker failed: {reason}"));
    Error::Unreachable(fault.hint("check `url`, the network, and that the broker is running"))
}

fn login_rejected() -> Error {
    let fault = Fault::new(BROKER_REFUSED, "the source's broker rejected the login");
    Error::Refused(fault.hint("check the user and the password, and the virtual host or `sasl_mechanism`"))
}

fn not_found(name: &str) -> Error {
    let fault = Fault::new(BROKER_REFUSED, format!("`{name}` does not exist on the source's broker, or the hub may not read it"));
    Error::Refused(fault.hint("create the queue or topic, and check the user's permissions"))
}
