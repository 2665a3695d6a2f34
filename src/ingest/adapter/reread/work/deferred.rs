//! Per-object state that a reread keeps until it ends. An older version is published only if no later one followed it.

use std::collections::BTreeMap;

use super::{BatchProcessor, to_i64};
use crate::repository::rereads::{self, ObjectState, StepCounts};
use crate::reread::{classified::ClassifiedBatch, classify::RereadAction, job::RereadJob};
use db::{Error, Tx};
use model::event::Event;

/// Deferred versions published per transaction.
const DEFERRED_BATCH: i64 = 512;

impl BatchProcessor {
    /// Stores, for each record in the batch, the last version that this reread published and any deferred version that may turn
    /// out to be the latest. `read_at` is when the batch's file was first read.
    pub(super) async fn save_versions(
        &self,
        tx: &mut Tx,
        job: &RereadJob,
        parts: &ClassifiedBatch,
        read_at: i64,
    ) -> Result<(), Error> {
        // One row per object, because a statement may not update a row twice.
        let mut states: BTreeMap<&str, ObjectState> = BTreeMap::new();
        for (index, item) in parts.items.iter().enumerate() {
            let event = &item.event;
            if item.action == RereadAction::Publish {
                states.insert(
                    &item.object,
                    ObjectState { sequence: event.sequence, content_key: event.content_key(), index, deferred: String::new() },
                );
            } else if item.action == RereadAction::Defer {
                let state = states.entry(&item.object).or_default();
                (state.index, state.deferred) = (index, self.reader.keys.seal(&event.to_bytes()));
            } else if item.repeats && item.has_deferred {
                states.entry(&item.object).or_default().deferred.clear();
            }
        }
        if states.is_empty() {
            return Ok(());
        }
        rereads::save_versions(tx, &job.id, states.into_iter().collect(), read_at).await
    }

    /// At the end of a reread, publishes one batch of the deferred record versions that no later version followed. Returns
    /// `true` if more may remain or publishing was cancelled.
    pub async fn publish_deferred(&mut self, job: &RereadJob) -> Result<bool, Error> {
        let deferred = rereads::deferred_versions(&self.reader.store, &job.id, DEFERRED_BATCH).await?;
        let mut events: Vec<Event> = Vec::new();
        for version in &deferred {
            events.extend(serde_json::from_slice(&db::sealed::open(&self.reader.keys, &version.event)?).ok());
        }
        if !self.ingestor.publish(events.clone()).await? {
            return Ok(true);
        }
        let records: Vec<(&Event, i64)> = events.iter().zip(dead_letters::next_ordinal()..).collect();
        self.count_separately(&records).await?;
        let mut tx = self.reader.store.begin().await?;
        rereads::clear_deferred(&mut tx, &job.id, &deferred).await?;
        job.advance(&mut tx, &job.position, false, StepCounts { sent: to_i64(events.len()), ..StepCounts::default() }).await?;
        tx.commit().await?;
        if to_i64(deferred.len()) == DEFERRED_BATCH {
            return Ok(true);
        }
        Ok(job.deletions && !self.republish_deletions(job).await?)
    }
}
