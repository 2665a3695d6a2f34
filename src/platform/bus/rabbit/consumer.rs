//! A RabbitMQ consumer on its own channel. A background task reads ahead up to the prefetch limit.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use futures_util::{FutureExt, StreamExt, future::BoxFuture};
use lapin::{
    message::Delivery,
    options::{BasicAckOptions, BasicConsumeOptions, BasicQosOptions, BasicRejectOptions},
    types::FieldTable,
};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout_at},
};
use tokio_util::sync::CancellationToken;

use super::{
    consumer_channel::ConsumerChannel,
    live::{LastDelivery, LiveConnection, to_bus_error, with_timeout},
};
use crate::{Consumer, Error, Received, Settle, Tag, packing::records_in};

/// Soft limit on the total body size of one fetch, in bytes. The data derived from a batch must fit into one SQL statement.
const FETCH_BYTES: usize = 16 << 20;

/// A RabbitMQ consumer. Dropping it closes its channel, and the broker then redelivers its unacknowledged messages.
pub(super) struct RabbitConsumer {
    channel: ConsumerChannel,
    incoming: mpsc::Receiver<Received>,
    /// Cancelled when the channel closes or its connection is abandoned. The buffered messages then go to other consumers.
    closed: CancellationToken,
    /// The broker's reason for closing the channel, such as its `consumer_timeout`.
    close_reason: Arc<OnceLock<String>>,
    /// The unacknowledged messages by tag. They are kept because requeued messages are redelivered from here.
    unacked: BTreeMap<u64, Received>,
    /// Tags of the requeued messages. They stay with this consumer, because the broker would put them behind the prefetched
    /// ones.
    requeued: BTreeSet<u64>,
    /// Number of records received from the broker and not yet acknowledged, for `depth`.
    unsettled: Arc<AtomicU64>,
}

impl RabbitConsumer {
    pub(super) async fn start(
        live: &LiveConnection,
        consumer_channel: ConsumerChannel,
        queue: &str,
        prefetch: u16,
        unsettled: Arc<AtomicU64>,
    ) -> Result<Self, Error> {
        let ConsumerChannel { channel, call_limit, .. } = &consumer_channel;
        let prefetch = prefetch.max(1);
        with_timeout(*call_limit, channel.basic_qos(prefetch, BasicQosOptions::default())).await?;
        let consuming = channel.basic_consume(queue.into(), "".into(), BasicConsumeOptions::default(), FieldTable::default());
        let deliveries = with_timeout(*call_limit, consuming).await?;
        let (sender, incoming) = mpsc::channel(usize::from(prefetch));
        let closed = live.abandoned.child_token();
        let close_reason = Arc::new(OnceLock::new());
        let (reason, count) = (Arc::clone(&close_reason), Arc::clone(&unsettled));
        tokio::spawn(read_ahead(deliveries, sender, closed.clone(), reason, count, live.last_delivery.clone()));
        Ok(Self {
            channel: consumer_channel,
            incoming,
            closed,
            close_reason,
            unacked: BTreeMap::new(),
            requeued: BTreeSet::new(),
            unsettled,
        })
    }

    fn check(&self) -> Result<(), Error> {
        if self.closed.is_cancelled() || !self.channel.channel.status().connected() {
            let reason = self.close_reason.get().map(|text| format!(": {text}")).unwrap_or_default();
            return Err(Error::Unreachable(format!("the channel of this consumer is closed{reason}")));
        }
        Ok(())
    }

    fn hold(&mut self, received: &Received) {
        self.unacked.insert(received.tag.0, received.clone());
    }

    /// Removes up to `max` messages from this consumer's local requeue list and returns them, oldest first and flagged as
    /// redelivered.
    fn take_requeued(&mut self, max: usize) -> Vec<Received> {
        let mut taken = Vec::new();
        while taken.len() < max
            && let Some(tag) = self.requeued.pop_first()
        {
            taken.extend(self.unacked.get(&tag).map(|received| Received { redelivered: true, ..received.clone() }));
        }
        taken
    }
}

async fn read_ahead(
    mut deliveries: lapin::Consumer,
    sender: mpsc::Sender<Received>,
    closed: CancellationToken,
    close_reason: Arc<OnceLock<String>>,
    unsettled: Arc<AtomicU64>,
    last_delivery: LastDelivery,
) {
    // The stream fails or ends when the channel is closed or the queue is deleted. Keep reading even if the receiver was
    // dropped, until its owner closes the channel. lapin cancels a consumer that is dropped earlier.
    while let Some(next) = deliveries.next().await {
        let delivery = match next {
            Ok(delivery) => delivery,
            Err(error) => {
                if let Error::Refused(reason) = to_bus_error(&error) {
                    let _ = close_reason.set(reason);
                }
                break;
            }
        };
        let received = received(delivery);
        unsettled.fetch_add(records_in(&received.id), Ordering::Relaxed);
        last_delivery.record();
        let _ = sender.send(received).await;
    }
    closed.cancel();
}

fn received(delivery: Delivery) -> Received {
    let id = delivery.properties.message_id().as_ref().map(ToString::to_string).unwrap_or_default();
    let user = delivery.properties.user_id().as_ref().map(ToString::to_string);
    Received { user, tag: Tag(delivery.delivery_tag), id, body: delivery.data.into(), redelivered: delivery.redelivered }
}

/// Plans the ack frames for the delivery tags in `acks`, given all `unsettled` tags in ascending order. Returns the highest tag
/// that one multiple-ack frame can cover, if any, and the remaining tags, which are acknowledged singly.
fn group(unsettled: impl Iterator<Item = u64>, acks: &BTreeSet<u64>) -> (Option<u64>, Vec<u64>) {
    let run = unsettled.take_while(|tag| acks.contains(tag)).last();
    let rest = acks.iter().copied().filter(|tag| run.is_none_or(|run| *tag > run)).collect();
    (run, rest)
}

#[async_trait]
impl Consumer for RabbitConsumer {
    async fn next(&mut self, max: usize, wait: Duration) -> Result<Vec<Received>, Error> {
        self.check()?;
        let mut batch = self.take_requeued(max);
        if batch.is_empty() && max > 0 && !wait.is_zero() {
            let deadline = Instant::now() + wait;
            let closed = self.closed.clone();
            tokio::select! {
                biased;
                () = closed.cancelled() => return self.check().map(|()| Vec::new()),
                first = timeout_at(deadline, self.incoming.recv()) => match first {
                    Ok(Some(first)) => batch.push(first),
                    Ok(None) => closed.cancel(),
                    Err(_) => {}
                },
            }
        }
        let mut bytes: usize = batch.iter().map(|received| received.body.len()).sum();
        while batch.len() < max
            && bytes < FETCH_BYTES
            && let Ok(more) = self.incoming.try_recv()
        {
            bytes += more.body.len();
            batch.push(more);
        }
        self.check()?;
        batch.iter().for_each(|received| self.hold(received));
        Ok(batch)
    }

    async fn settle(&mut self, verdicts: &[(Tag, Settle)]) -> Result<(), Error> {
        self.check()?;
        let mut acks = BTreeSet::new();
        let mut dead = BTreeSet::new();
        for (tag, verdict) in verdicts {
            // Skip a tag that was already settled, because settling it again would close the channel.
            match (self.unacked.contains_key(&tag.0), verdict) {
                (false, _) => {}
                (true, Settle::Ack) => drop(acks.insert(tag.0)),
                (true, Settle::Dead) => drop(dead.insert(tag.0)),
                (true, Settle::Requeue) => drop(self.requeued.insert(tag.0)),
            }
        }
        acks.retain(|tag| !dead.contains(tag));
        let open = self.unacked.keys().copied().filter(|tag| !dead.contains(tag));
        let (run, rest) = group(open, &acks);

        let ConsumerChannel { channel, burst, call_limit, .. } = &mut self.channel;
        let mut frames = Frames::default();
        for tag in &dead {
            frames.push(channel.basic_reject(*tag, BasicRejectOptions { requeue: false }).boxed()).await;
        }
        if let Some(tag) = run {
            frames.push(channel.basic_ack(tag, BasicAckOptions { multiple: true }).boxed()).await;
        }
        for tag in rest {
            frames.push(channel.basic_ack(tag, BasicAckOptions { multiple: false }).boxed()).await;
        }
        burst.record_frames(frames.0.len());
        with_timeout(*call_limit, frames.sent()).await?;
        for tag in acks.union(&dead) {
            let records = self.unacked.remove(tag).map_or(0, |received| records_in(&received.id));
            self.unsettled.fetch_sub(records, Ordering::Relaxed);
            self.requeued.remove(tag);
        }
        Ok(())
    }
}

/// AMQP frames being sent, in the order in which they were pushed.
#[derive(Default)]
struct Frames<'a>(Vec<BoxFuture<'a, lapin::Result<()>>>);

impl<'a> Frames<'a> {
    async fn push(&mut self, mut frame: BoxFuture<'a, lapin::Result<()>>) {
        // The first poll enqueues the frame. Awaiting each in turn would cost a round trip to the I/O thread per frame.
        let first = std::future::poll_fn(|context| std::task::Poll::Ready(frame.as_mut().poll(context))).await;
        self.0.push(match first {
            std::task::Poll::Ready(done) => Box::pin(std::future::ready(done)),
            std::task::Poll::Pending => frame,
        });
    }

    async fn sent(self) -> lapin::Result<()> {
        for frame in self.0 {
            frame.await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_ack_frame_covers_the_run_from_the_oldest() {
        let acks = |tags: &[u64]| tags.iter().copied().collect::<BTreeSet<_>>();
        assert_eq!(group(1..=6, &acks(&[1, 2, 3])), (Some(3), vec![]));
        assert_eq!(group(1..=6, &acks(&[1, 2, 4, 5])), (Some(2), vec![4, 5]), "3 is still unacknowledged");
        assert_eq!(group([1, 2, 4, 5].into_iter(), &acks(&[1, 2, 4, 5])), (Some(5), vec![]), "3 is already settled");
        assert_eq!(group(1..=6, &acks(&[2, 3])), (None, vec![2, 3]));
        assert_eq!(group(std::iter::empty(), &acks(&[])), (None, vec![]));
    }
}
