//! Consumes a RabbitMQ queue. The position is the number of messages that the hub has committed.

use async_trait::async_trait;
use futures_util::StreamExt;
use lapin::{
    Channel, Connection,
    options::{BasicAckOptions, BasicConsumeOptions, BasicQosOptions, QueueDeclareOptions},
    types::FieldTable,
};
use serde_json::json;
use tokio::time::timeout;
use url::Url;

use super::{CONNECT_TIMEOUT, Consumer, FIRST_WAIT, Message, NEXT_WAIT, has_room, login_rejected, not_found, unreachable};
use crate::{Error, Position};
use model::event::System;

/// Quorum queues do not send more unacknowledged messages than this.
const MAX_PREFETCH: u16 = 2000;

pub(super) struct AmqpConsumer {
    client_name: String,
    urls: Vec<Url>,
    queue: String,
    link: Option<Link>,
}

struct Link {
    _connection: Connection,
    channel: Channel,
    deliveries: Option<lapin::Consumer>,
    /// The delivery tag of the last message that is not yet acknowledged.
    last_tag: Option<u64>,
}

impl AmqpConsumer {
    pub fn new(system: &System, urls: Vec<Url>, queue: String) -> Self {
        Self { client_name: format!("civilhub {system}"), urls, queue, link: None }
    }

    async fn connect(&self) -> Result<Link, Error> {
        let mut failure = unreachable("no connection");
        for url in &self.urls {
            match bus::rabbit::connect_to(url.as_str(), &self.client_name, CONNECT_TIMEOUT).await {
                Ok(connection) => {
                    let channel = call(&self.queue, connection.create_channel()).await?;
                    let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
                    call(&self.queue, channel.queue_declare(self.queue.as_str().into(), passive, FieldTable::default())).await?;
                    return Ok(Link { _connection: connection, channel, deliveries: None, last_tag: None });
                }
                Err(bus::Error::Refused(_)) => failure = login_rejected(),
                Err(_) => {}
            }
        }
        Err(failure)
    }
}

#[async_trait]
impl Consumer for AmqpConsumer {
    async fn receive(&mut self, position: &Position, max: usize) -> Result<(Vec<Message>, Position), Error> {
        let link = match self.link.take().filter(|link| link.channel.status().connected()) {
            Some(link) => link,
            None => Box::pin(self.connect()).await?,
        };
        let (link, queue) = (self.link.insert(link), self.queue.as_str());
        let (mut messages, mut bytes, mut wait) = (Vec::new(), 0, NEXT_WAIT);
        let prefetch = u16::try_from(max).unwrap_or(u16::MAX).min(MAX_PREFETCH);
        if link.deliveries.is_none() && max > 0 {
            call(queue, link.channel.basic_qos(prefetch, BasicQosOptions::default())).await?;
            let consume =
                link.channel.basic_consume(queue.into(), "".into(), BasicConsumeOptions::default(), FieldTable::default());
            (link.deliveries, wait) = (Some(call(queue, consume).await?), FIRST_WAIT);
        }
        let committed = position.0["messages"].as_u64().unwrap_or_default();
        while let Some(deliveries) = link.deliveries.as_mut().filter(|_| has_room(messages.len(), bytes, prefetch.into())) {
            let Ok(next) = timeout(wait, deliveries.next()).await else { break };
            let Some(Ok(delivery)) = next else { return Err(unreachable("it ended the subscription")) };
            let place = (committed + messages.len() as u64).to_string();
            link.last_tag = Some(delivery.delivery_tag);
            let message = Message { place, key: Vec::new(), body: Ok(delivery.data) };
            (bytes, wait) = (bytes + message.size(), NEXT_WAIT);
            messages.push(message);
        }
        let next = if messages.is_empty() {
            position.clone()
        } else {
            Position(json!({ "messages": committed + messages.len() as u64 }))
        };
        Ok((messages, next))
    }

    async fn acknowledge(&mut self) -> Result<(), Error> {
        let Some((tag, link)) = self.link.as_mut().and_then(|link| Some((link.last_tag.take()?, link))) else { return Ok(()) };
        call(&self.queue, link.channel.basic_ack(tag, BasicAckOptions { multiple: true })).await
    }

    fn disconnect(&mut self) {
        self.link = None;
    }
}

async fn call<T>(queue: &str, request: impl Future<Output = lapin::Result<T>>) -> Result<T, Error> {
    const ACCESS_REFUSED: u16 = 403;
    const NOT_FOUND: u16 = 404;
    let result = timeout(CONNECT_TIMEOUT, request).await.map_err(|_| unreachable("it timed out"))?;
    result.map_err(|error| match error.kind() {
        lapin::ErrorKind::ProtocolError(reply) if matches!(reply.get_id(), ACCESS_REFUSED | NOT_FOUND) => not_found(queue),
        _ => unreachable("the connection was lost"),
    })
}
