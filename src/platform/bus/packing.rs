//! [`PackingBus`]: sends many records in one compressed message, because a broker's cost is mostly per message.
//!
//! Callers still publish, receive and settle single records. A message is acknowledged once all its records are, so a crash
//! can redeliver records that were already settled. Only [`Depth::ready`] counts messages.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicU16, AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use rustc_hash::FxHashMap;

use crate::{Bus, Confirm, Consumer, Depth, Error, Message, Queue, Received, Settle, Tag, Topology, buffer::Buffer, pack};

/// The most records in one message.
pub const MAX_RECORDS: u16 = 64;
/// The largest message with several records, in bytes before compression. A larger record travels alone.
const MAX_BYTES: usize = 256 << 10;
/// A message with several records has the id `pack:<records>:<random>`.
pub(crate) const ID_PREFIX: &str = "pack:";
/// The fewest messages that a consumer prefetches, unless it asks for even fewer records.
const MIN_PREFETCH: u16 = 16;

/// Returns the number of records in the message with this id.
pub(crate) fn records_in(id: &str) -> u64 {
    let count = id.strip_prefix(ID_PREFIX).and_then(|rest| rest.split(':').next()?.parse::<u64>().ok());
    count.unwrap_or(1).clamp(1, MAX_RECORDS.into())
}

/// Returns the id and body of each record in a message. Anything but a valid pack is one record.
pub(crate) fn unpack(id: String, body: Bytes) -> Vec<(String, Bytes)> {
    let records = id.starts_with(ID_PREFIX).then(|| pack::decode(&body, MAX_BYTES)).flatten();
    records.filter(|records| !records.is_empty()).unwrap_or_else(|| vec![(id, body)])
}

/// A bus wrapper that packs the records of a batch by partition.
pub struct PackingBus {
    inner: Arc<dyn Bus>,
    partitions: AtomicU16,
    /// Starts at [`MAX_BYTES`], and shrinks if the broker has a lower limit.
    max_bytes: AtomicUsize,
}

impl PackingBus {
    pub fn new(inner: Arc<dyn Bus>) -> Self {
        Self { inner, partitions: AtomicU16::new(0), max_bytes: AtomicUsize::new(MAX_BYTES) }
    }

    /// Divides a batch into the groups that travel together, each as indexes into the batch. Each queue's order is kept.
    fn group(&self, batch: &[Message]) -> Vec<Vec<usize>> {
        let (partitions, max_bytes) = (self.partitions.load(Ordering::Relaxed), self.max_bytes.load(Ordering::Relaxed));
        let mut groups: Vec<Vec<usize>> = Vec::new();
        // The index and size of each partition's last group.
        let mut last: FxHashMap<u16, (usize, usize)> = FxHashMap::default();
        for (index, message) in batch.iter().enumerate() {
            let Some(Queue::Records(partition)) = message.route.queue(partitions) else {
                groups.push(vec![index]);
                continue;
            };
            let size = pack::size(message);
            match last.get_mut(&partition) {
                Some((group, bytes)) if groups[*group].len() < MAX_RECORDS.into() && *bytes + size <= max_bytes => {
                    groups[*group].push(index);
                    *bytes += size;
                }
                _ => {
                    last.insert(partition, (groups.len(), size));
                    groups.push(vec![index]);
                }
            }
        }
        groups
    }
}

fn message_of(batch: &[Message], group: &[usize]) -> std::io::Result<Message> {
    let records: Vec<&Message> = group.iter().map(|index| &batch[*index]).collect();
    if let [single] = records[..] {
        return Ok(single.clone());
    }
    let id = format!("{ID_PREFIX}{}:{:016x}", records.len(), rand::random::<u64>());
    Ok(Message { route: records[0].route.clone(), id, body: pack::encode(&records)?.into() })
}

#[async_trait]
impl Bus for PackingBus {
    async fn declare(&self, topology: &Topology) -> Result<(), Error> {
        self.partitions.fetch_max(topology.partitions, Ordering::Relaxed);
        self.inner.declare(topology).await
    }

    async fn publish(&self, batch: Vec<Message>) -> Vec<Confirm> {
        let (groups, mut confirms) = (self.group(&batch), vec![Confirm::Closed; batch.len()]);
        let Ok(messages) = groups.iter().map(|group| message_of(&batch, group)).collect() else { return confirms };
        for (group, confirm) in groups.iter().zip(self.inner.publish(messages).await) {
            match confirm {
                // Its records may all be within the limit, so they are retried in smaller messages.
                Confirm::TooLarge { limit } if group.len() > 1 => drop(self.max_bytes.fetch_min(limit / 2, Ordering::Relaxed)),
                confirm => group.iter().for_each(|index| confirms[*index] = confirm.clone()),
            }
        }
        confirms
    }

    async fn consume(&self, queue: &Queue, prefetch: u16) -> Result<Box<dyn Consumer>, Error> {
        if !matches!(queue, Queue::Records(_) | Queue::Dead) {
            return self.inner.consume(queue, prefetch).await;
        }
        let inner = self.inner.consume(queue, (prefetch / MAX_RECORDS).max(prefetch.min(MIN_PREFETCH))).await?;
        let (packed, records, open) = Default::default();
        Ok(Box::new(UnpackingConsumer { inner, packed, records, open, next_tag: 0 }))
    }

    async fn depth(&self, queue: &Queue) -> Result<Depth, Error> {
        self.inner.depth(queue).await
    }

    fn held(&self, queue: &Queue) -> u64 {
        self.inner.held(queue)
    }

    async fn remove_if_unused(&self, queue: &Queue) -> Result<bool, Error> {
        self.inner.remove_if_unused(queue).await
    }

    async fn read_marker(&self) -> Result<Option<Vec<u8>>, Error> {
        self.inner.read_marker().await
    }

    async fn write_marker(&self, value: &[u8]) -> Result<(), Error> {
        self.inner.write_marker(value).await
    }

    async fn takes_messages(&self) -> Result<(), Error> {
        self.inner.takes_messages().await
    }

    fn refusal(&self) -> Error {
        self.inner.refusal()
    }

    async fn close(&self) {
        self.inner.close().await;
    }
}

/// A message whose records are not all settled.
struct OpenMessage {
    tag: Tag,
    unsettled: usize,
    /// The message is dead-lettered if any of its records is.
    verdict: Settle,
}

struct UnpackingConsumer {
    inner: Box<dyn Consumer>,
    /// The received messages, which stay compressed until their records are needed.
    packed: VecDeque<Received>,
    records: Buffer,
    /// The unpacked messages, by the tag of their first record.
    open: BTreeMap<Tag, OpenMessage>,
    next_tag: u64,
}

impl UnpackingConsumer {
    fn unpack(&mut self, Received { tag, id, body, redelivered, .. }: Received) {
        let records = unpack(id, body);
        self.open.insert(Tag(self.next_tag), OpenMessage { tag, unsettled: records.len(), verdict: Settle::Ack });
        for (id, body) in records {
            self.records.push(Received { tag: Tag(self.next_tag), id, body, redelivered, user: None });
            self.next_tag += 1;
        }
    }
}

#[async_trait]
impl Consumer for UnpackingConsumer {
    async fn next(&mut self, max: usize, wait: Duration) -> Result<Vec<Received>, Error> {
        // Ask even if enough is buffered, because an error means that the buffered records now belong to another consumer.
        let is_empty = self.packed.is_empty() && self.records.ready() == 0;
        let messages = self.inner.next(max, if is_empty { wait } else { Duration::ZERO }).await?;
        self.packed.extend(messages);
        while self.records.ready() < max
            && let Some(message) = self.packed.pop_front()
        {
            self.unpack(message);
        }
        Ok(self.records.take(max))
    }

    async fn settle(&mut self, verdicts: &[(Tag, Settle)]) -> Result<(), Error> {
        let mut finished = Vec::new();
        for (tag, verdict) in self.records.settle(verdicts) {
            let Some((&first, message)) = self.open.range_mut(..=tag).next_back() else { continue };
            message.unsettled -= 1;
            if verdict == Settle::Dead {
                message.verdict = verdict;
            }
            if message.unsettled == 0 {
                finished.push((message.tag, message.verdict));
                self.open.remove(&first);
            }
        }
        self.inner.settle(&finished).await
    }
}
