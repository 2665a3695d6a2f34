//! Publishes to a partner's own RabbitMQ exchange, with publisher confirms.

use std::time::Duration;

use async_trait::async_trait;
use lapin::{
    BasicProperties, Channel, Confirmation, Connection,
    options::{BasicPublishOptions, ConfirmSelectOptions},
};

use super::{Change, NO_DESTINATION, RECORD_REJECTED, Sink, login_rejected, server::Address, unavailable};
use errors::Fault;
use model::agreements::connector::{Amqp, Server};

const PERSISTENT: u8 = 2;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct AmqpSink {
    address: Address,
    settings: Amqp,
    link: Option<(Connection, Channel)>,
}

impl AmqpSink {
    pub fn new(server: &Server, settings: &Amqp) -> Result<Self, Fault> {
        let mut address = Address::new(server, &["amqp", "amqps"], "amqps://user@host/vhost")?;
        address.require_tls("amqps")?;
        for (url, ca_file) in address.urls.iter_mut().filter_map(|url| Some((url, server.ca_file.as_ref()?))) {
            url.query_pairs_mut().append_pair("cacertfile", &ca_file.to_string_lossy());
        }
        Ok(Self { address, settings: settings.clone(), link: None })
    }

    async fn connect(&self) -> Result<(Connection, Channel), Fault> {
        self.address.check().await?;
        let mut failure = unavailable("no connection");
        for url in &self.address.urls {
            match bus::rabbit::connect_to(url.as_str(), "civilhub", CONNECT_TIMEOUT).await {
                Ok(connection) => {
                    let channel = connection.create_channel().await.map_err(|error| classify(&error))?;
                    channel.confirm_select(ConfirmSelectOptions::default()).await.map_err(|error| classify(&error))?;
                    return Ok((connection, channel));
                }
                Err(bus::Error::Refused(_)) => failure = login_rejected(),
                Err(_) => {}
            }
        }
        Err(failure)
    }
}

#[async_trait]
impl Sink for AmqpSink {
    async fn write(&mut self, changes: &[Change]) -> Result<(), Fault> {
        let link = match self.link.take().filter(|(_, channel)| channel.status().connected()) {
            Some(link) => link,
            None => self.connect().await?,
        };
        let ((_, channel), settings) = (self.link.insert(link), &self.settings);
        // Without `mandatory`, the broker confirms and drops a message that no queue receives.
        let options = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
        let mut confirms = Vec::with_capacity(changes.len());
        for change in changes {
            let key = settings.routing_key.replace("{type}", &change.event.kind).replace("{dataset}", &change.layout.dataset);
            let (content_type, body) = change.message(settings.format);
            let properties = BasicProperties::default()
                .with_delivery_mode(PERSISTENT)
                .with_content_type(content_type.into())
                .with_message_id(change.delivery.as_str().into())
                .with_type(change.event.kind.as_str().into());
            let sent = channel.basic_publish(settings.exchange.as_str().into(), key.as_str().into(), options, &body, properties);
            confirms.push(sent.await);
        }
        // The first error is the cause. Later messages only find the channel closed.
        for confirm in confirms {
            match async { confirm?.await }.await.map_err(|error| classify(&error))? {
                Confirmation::Ack(None) => {}
                Confirmation::Ack(Some(_)) => {
                    let fault = Fault::new(NO_DESTINATION, "no queue is bound to the partner's exchange for a routing key");
                    return Err(fault.hint("have the partner bind a queue, also for `person.merged` and `person.split`"));
                }
                _ => return Err(unavailable("it did not accept a message, perhaps because a queue is full")),
            }
        }
        Ok(())
    }

    fn disconnect(&mut self) {
        self.link = None;
    }
}

fn classify(error: &lapin::Error) -> Fault {
    const ACCESS_REFUSED: u16 = 403;
    const NOT_FOUND: u16 = 404;
    const PRECONDITION_FAILED: u16 = 406;
    let lapin::ErrorKind::ProtocolError(reply) = error.kind() else { return unavailable("the connection was lost") };
    match reply.get_id() {
        ACCESS_REFUSED | NOT_FOUND => {
            Fault::new(NO_DESTINATION, "the partner's exchange does not exist, or the hub may not write to it")
                .hint("check `exchange` and the user's permissions")
        }
        PRECONDITION_FAILED if reply.get_message().as_str().contains("message size") => {
            Fault::new(RECORD_REJECTED, "the message is larger than the partner's broker allows")
        }
        code => unavailable(&format!("it replied with code {code}")),
    }
}
