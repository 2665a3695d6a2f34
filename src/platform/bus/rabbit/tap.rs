//! Taps a queue: shows copies of the messages that arrive from now on.
//!
//! Waiting messages cannot be inspected safely. A quorum queue with a single active consumer rejects `basic.get`, and
//! consuming and requeuing would count as a delivery and change the order.
//!
//! So a temporary queue is bound next to the real one. It is exclusive to this connection and keeps only the newest [`TAP_QUEUE_LENGTH`]
//! messages, so it never blocks a publisher.

use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use lapin::{
    options::{BasicConsumeOptions, QueueBindOptions, QueueDeclareOptions},
    types::{AMQPValue, FieldTable},
};
use tokio::time::{Instant, timeout_at};

use super::{
    connect_settings::ConnectSettings,
    live::{connect, with_timeout},
    topology::Names,
};
use crate::{Error, Queue, packing};

/// Number of messages that the tap queue holds before it drops the oldest.
const TAP_QUEUE_LENGTH: i32 = 1000;
/// Timeout for each broker request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Passes the ID and body of a copy of each record arriving at `queue` to `show`, until `limit` are shown or `time` has
/// passed. The queue itself is not consumed. Returns the number shown. `on_ready` is called as soon as no new message can be
/// missed.
///
/// # Errors
/// The broker is unavailable, rejects a request, or has no such queue.
pub async fn tap(
    url: &str,
    prefix: &str,
    queue: &Queue,
    limit: usize,
    time: Duration,
    on_ready: impl FnOnce(),
    mut show: impl FnMut(&str, Bytes),
) -> Result<usize, Error> {
    let settings = ConnectSettings::new(url, "civilhub tap".to_owned(), REQUEST_TIMEOUT, REQUEST_TIMEOUT)?;
    let (live, _blocked) = connect(&settings, 0, true).await?;
    let names = Names::new(prefix);
    let channel = live.channel().await?;
    // Require the real queue. Otherwise only the tap would receive messages, and publishers would believe that they were
    // stored.
    let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
    with_timeout(REQUEST_TIMEOUT, channel.queue_declare(names.queue(queue).as_str().into(), passive, FieldTable::default()))
        .await?;
    let temporary = QueueDeclareOptions { exclusive: true, auto_delete: true, ..QueueDeclareOptions::default() };
    let mut arguments = FieldTable::default();
    arguments.insert("x-max-length".into(), AMQPValue::LongInt(TAP_QUEUE_LENGTH));
    let copy = with_timeout(REQUEST_TIMEOUT, channel.queue_declare("".into(), temporary, arguments)).await?;
    let (exchange, key) = names.binding(queue);
    let bind = channel.queue_bind(
        copy.name().clone(),
        exchange.as_str().into(),
        key.as_str().into(),
        QueueBindOptions::default(),
        FieldTable::default(),
    );
    with_timeout(REQUEST_TIMEOUT, bind).await?;
    let options = BasicConsumeOptions { no_ack: true, exclusive: true, ..BasicConsumeOptions::default() };
    let mut consumer =
        with_timeout(REQUEST_TIMEOUT, channel.basic_consume(copy.name().clone(), "tap".into(), options, FieldTable::default()))
            .await?;
    on_ready();
    let (deadline, mut shown) = (Instant::now() + time, 0);
    while shown < limit {
        let Ok(Some(delivery)) = timeout_at(deadline, consumer.next()).await else { break };
        let delivery = delivery.map_err(|error| Error::Unreachable(error.to_string()))?;
        let id = delivery.properties.message_id().as_ref().map(ToString::to_string).unwrap_or_default();
        for (id, body) in packing::unpack(id, delivery.data.into()).into_iter().take(limit - shown) {
            show(&id, body);
            shown += 1;
        }
    }
    live.close().await;
    Ok(shown)
}
