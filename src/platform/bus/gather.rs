//! [`Gather`]: one consumer over several queues, so that many partitions fill one batch.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use async_trait::async_trait;
use futures_util::future::select_all;
use rustc_hash::FxHashMap;

use crate::{Consumer, Error, Received, Settle, Tag, buffer::TAKE_BYTES};

struct Source {
    id: u64,
    partition: u16,
    consumer: Box<dyn Consumer>,
}

/// Takes messages from its consumers in turn. Each consumer's order is kept.
#[derive(Default)]
pub struct Gather {
    /// The consumer whose turn is next comes first.
    sources: VecDeque<Source>,
    /// The messages that were received but not returned yet, each with its source's id. They survive a cancelled call.
    pending: Vec<(u64, Received)>,
    /// The source and original tag of each unsettled message.
    origins: FxHashMap<Tag, (u64, Tag)>,
    /// The counter for source ids and tags.
    next_number: u64,
}

impl Gather {
    pub fn add(&mut self, partition: u16, consumer: Box<dyn Consumer>) {
        self.next_number += 1;
        self.sources.push_back(Source { id: self.next_number, partition, consumer });
    }

    /// Closes the consumers of a partition. Their unsettled messages return to their queues.
    pub async fn remove(&mut self, partition: u16) {
        let (removed, kept): (VecDeque<_>, _) = self.sources.drain(..).partition(|source| source.partition == partition);
        self.sources = kept;
        for mut source in removed {
            self.pending.retain(|(id, _)| *id != source.id);
            source.consumer.close().await;
        }
    }

    /// Returns the partition of an unsettled message, or 0 for an unknown tag.
    pub fn partition_of(&self, tag: Tag) -> u16 {
        let source = self.origins.get(&tag).and_then(|(id, _)| self.sources.iter().find(|source| source.id == *id));
        source.map_or(0, |source| source.partition)
    }

    /// Takes the messages that are available without waiting, until `max` are pending.
    async fn sweep(&mut self, max: usize) -> Result<(), Error> {
        let mut bytes = 0;
        for _ in 0..self.sources.len() {
            if self.pending.len() >= max || bytes >= TAKE_BYTES {
                break;
            }
            let source = &mut self.sources[0];
            let messages = source.consumer.next(max - self.pending.len(), Duration::ZERO).await?;
            bytes += messages.iter().map(|received| received.body.len()).sum::<usize>();
            self.pending.extend(messages.into_iter().map(|received| (source.id, received)));
            self.sources.rotate_left(1);
        }
        Ok(())
    }

    /// Waits until any consumer has messages.
    async fn wait(&mut self, max: usize, wait: Duration) -> Result<(), Error> {
        if self.sources.is_empty() {
            tokio::time::sleep(wait).await;
            return Ok(());
        }
        let (messages, index, _) = select_all(self.sources.iter_mut().map(|source| source.consumer.next(max, wait))).await;
        let id = self.sources[index].id;
        self.pending.extend(messages?.into_iter().map(|received| (id, received)));
        Ok(())
    }
}

#[async_trait]
impl Consumer for Gather {
    async fn next(&mut self, max: usize, wait: Duration) -> Result<Vec<Received>, Error> {
        self.sweep(max).await?;
        if self.pending.is_empty() && !wait.is_zero() {
            self.wait(max, wait).await?;
        }
        let mut batch = Vec::with_capacity(max.min(self.pending.len()));
        for (source, received) in self.pending.drain(..max.min(self.pending.len())) {
            self.next_number += 1;
            let tag = Tag(self.next_number);
            self.origins.insert(tag, (source, received.tag));
            batch.push(Received { tag, ..received });
        }
        Ok(batch)
    }

    async fn settle(&mut self, verdicts: &[(Tag, Settle)]) -> Result<(), Error> {
        let mut by_source: BTreeMap<u64, Vec<(Tag, Settle)>> = BTreeMap::new();
        for (tag, verdict) in verdicts {
            if let Some((source, tag)) = self.origins.remove(tag) {
                by_source.entry(source).or_default().push((tag, *verdict));
            }
        }
        // A pending message must not overtake a requeued one.
        if verdicts.iter().any(|(_, verdict)| *verdict == Settle::Requeue) {
            for (source, received) in self.pending.drain(..) {
                by_source.entry(source).or_default().push((received.tag, Settle::Requeue));
            }
        }
        for source in &mut self.sources {
            if let Some(verdicts) = by_source.get(&source.id) {
                source.consumer.settle(verdicts).await?;
            }
        }
        Ok(())
    }

    async fn close(&mut self) {
        self.pending.clear();
        while let Some(mut source) = self.sources.pop_front() {
            source.consumer.close().await;
        }
    }
}
