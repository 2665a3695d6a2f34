//! Publishing with pipelined confirms: all messages of a batch are sent before waiting for the first confirm.

use std::{
    future::{Future, poll_fn},
    pin::{Pin, pin},
    task::Poll,
};

use futures_util::FutureExt;
use lapin::{BasicProperties, Confirmation, PublisherConfirm, options::BasicPublishOptions};
use rustc_hash::FxHashSet;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::{
    live::{Channel, to_bus_error},
    pending::PendingBatch,
    topology::{NOWHERE_KEY, Names},
};
use crate::{Confirm, Error, Message, packing::records_in};
use model::event::cloud_event::MEDIA_TYPE;

/// The AMQP delivery mode for persistent messages, which survive a broker restart.
const PERSISTENT: u8 = 2;
/// The content type of a message with several records.
const PACK_MEDIA_TYPE: &str = "application/zstd";

type PendingPublish<'a> = Pin<Box<dyn Future<Output = lapin::Result<PublisherConfirm>> + Send + 'a>>;

/// Publishes a batch in order and waits for the publisher confirms. Returns one outcome per message, in order. A missing
/// confirm is `TimedOut` if `progress` stalls, and `Closed` if the connection is `lost`.
pub(super) async fn publish(
    channel: &Channel,
    names: &Names,
    partitions: u16,
    batch: &[Message],
    progress: &PendingBatch<'_>,
    lost: &CancellationToken,
) -> Vec<Confirm> {
    let mut pending: Vec<PendingPublish<'_>> = Vec::with_capacity(batch.len());
    for message in batch {
        let mut future: PendingPublish<'_> = Box::pin(send(channel, names, partitions, message));
        // The first poll enqueues the frames. Polling each future once in turn preserves the order of the batch.
        let first = poll_fn(|context| Poll::Ready(future.as_mut().poll(context))).await;
        pending.push(match first {
            Poll::Ready(done) => Box::pin(std::future::ready(done)),
            Poll::Pending => future,
        });
    }
    let mut confirms = Vec::with_capacity(batch.len());
    let (mut returned, mut rejection) = (FxHashSet::default(), None);
    let mut give_up = pin!(lost.run_until_cancelled(progress.stalled()));
    // Once this is set, only the confirms that have already arrived are read.
    let mut missing: Option<Confirm> = None;
    for future in pending {
        let confirmation = async { future.await?.await };
        let result = match missing.clone() {
            Some(missing) => confirmation.now_or_never().ok_or(missing),
            None => tokio::select! {
                biased;
                result = confirmation => Ok(result),
                stalled = &mut give_up => Err(missing.insert(stalled.map_or(Confirm::Closed, |()| Confirm::TimedOut)).clone()),
            },
        };
        if let Ok(Err(error)) = &result
            && rejection.is_none()
        {
            rejection = Some(to_bus_error(error)).filter(|error| matches!(error, Error::Refused(_)));
        }
        let confirm = result.map_or_else(|missing| missing, |result| read(result, &mut returned));
        if confirm == Confirm::Stored && missing.is_none() {
            progress.record_confirm();
        }
        confirms.push(confirm);
    }
    // A retry does not fix a rejection, and only the broker's text gives the cause, such as an oversized message or a missing
    // permission.
    let limit = rejection.as_ref().and_then(size_limit);
    if let Some(error) = rejection {
        tracing::warn!(%error, "the broker closed the channel of a batch");
    }
    for (confirm, message) in confirms.iter_mut().zip(batch) {
        if returned.contains(message.id.as_str()) {
            *confirm = Confirm::Returned;
        } else if let Some(limit) = limit.filter(|limit| message.body.len() > *limit) {
            *confirm = Confirm::TooLarge { limit };
        }
    }
    confirms
}

/// Extracts `max_message_size` from the broker's rejection text. AMQP does not expose it in any other way.
fn size_limit(error: &Error) -> Option<usize> {
    let Error::Refused(text) = error else { return None };
    text.split_once("message size ")?.1.split_once("max size ")?.1.trim().parse().ok()
}

/// Checks that the broker accepts messages by publishing an unroutable probe.
pub(super) async fn publish_probe(channel: &Channel, names: &Names, deadline: Instant) -> Result<(), Error> {
    let (options, properties) = (BasicPublishOptions::default(), BasicProperties::default());
    let sent = channel.basic_publish(names.deliver().into(), NOWHERE_KEY.into(), options, b"", properties);
    match timeout_at(deadline, async { sent.await?.await }).await {
        Ok(Ok(Confirmation::Ack(_))) => Ok(()),
        Ok(Ok(_)) => Err(Error::Blocked("the broker rejects messages".to_owned())),
        Ok(Err(error)) => Err(to_bus_error(&error)),
        Err(_) => Err(Error::Blocked("a probe message was not confirmed".to_owned())),
    }
}

async fn send(channel: &Channel, names: &Names, partitions: u16, message: &Message) -> lapin::Result<PublisherConfirm> {
    let options = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
    let properties = BasicProperties::default()
        .with_delivery_mode(PERSISTENT)
        .with_message_id(message.id.as_str().into())
        .with_content_type(if records_in(&message.id) > 1 { PACK_MEDIA_TYPE } else { MEDIA_TYPE }.into());
    // Until partitions are declared a record has no queue, and the broker returns it.
    let nowhere = || (names.deliver(), NOWHERE_KEY.to_owned());
    let (exchange, key) = message.route.queue(partitions).map_or_else(nowhere, |queue| names.binding(&queue));
    channel.basic_publish(exchange.into(), key.into(), options, &message.body, properties).await
}

/// Converts lapin's publisher confirmation to a `Confirm`, and adds the ID of any message that the broker returned as
/// unroutable to `returned`.
///
/// lapin attaches the oldest returned message to whichever confirm arrives next, so returns must be matched by ID. The channel
/// must therefore serve one batch at a time, or the ID could show up in another batch.
fn read(result: lapin::Result<Confirmation>, returned: &mut FxHashSet<String>) -> Confirm {
    let (confirm, bounced) = match result {
        Ok(Confirmation::Ack(bounced)) => (Confirm::Stored, bounced),
        Ok(Confirmation::Nack(bounced)) => (Confirm::Nacked, bounced),
        // The channel failed or was not in confirm mode, so the outcome is unknown.
        Ok(Confirmation::NotRequested) | Err(_) => (Confirm::Closed, None),
    };
    let id = bounced.and_then(|bounced| bounced.properties.message_id().as_ref().map(ToString::to_string));
    returned.extend(id);
    confirm
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_size_limit_from_the_rejection() {
        for (text, limit) in [
            ("PRECONDITION_FAILED - message size 2000 is larger than configured max size 1500", Some(1500)),
            ("PRECONDITION_FAILED - message size 536870913 is larger than max size 536870912", Some(512 << 20)),
            ("ACCESS_REFUSED - access to exchange 'records' in vhost '/' refused for user 'hub'", None),
        ] {
            assert_eq!(size_limit(&Error::Refused(text.to_owned())), limit, "{text}");
        }
    }
}
