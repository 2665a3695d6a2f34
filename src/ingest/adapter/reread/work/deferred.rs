//! Per-object state that a reread keeps until it ends. An older version is published only if no later one followed it.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{BatchProcessor, to_i64};
use crate::reread::{classified::ClassifiedBatch, classify::RereadAction, job::RereadJob};
use db::{Error, Tx};
use dead_letters::json_ids;
use model::{clock, event::Event};

/// Deferred versions published per transaction.
const DEFERRED_BATCH: i64 = 512;

/// The state of an object that is kept until the reread ends.
#[derive(Default)]
struct ObjectState {
    sequence: i64,
    /// Empty if this reread has published nothing for the object.
    content_key: String,
    index: usize,
    deferred: String,
}

impl BatchProcessor {
    /// Stores the last published version of each object, and deferred versions that may turn out to be the latest.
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
        let row = |(object, state): (&str, ObjectState)| {
            json!([object, state.sequence, state.content_key, state.index, state.deferred])
        };
        let rows = Value::Array(states.into_iter().map(row).collect()).to_string();
        let sql = "INSERT INTO reread_word (id, object_id, sequence, said, place, doubt, read_at) \
                   SELECT $2, value ->> 0, CAST(value ->> 1 AS BIGINT), value ->> 2, $3 + CAST(value ->> 3 AS BIGINT), value ->> 4, CAST($4 AS BIGINT) FROM {rows} WHERE true \
                   ON CONFLICT (id, object_id) DO UPDATE SET place = excluded.place, doubt = excluded.doubt, \
                   sequence = CASE WHEN excluded.said = '' THEN reread_word.sequence ELSE excluded.sequence END, \
                   read_at = CASE WHEN excluded.said = '' AND reread_word.said <> '' THEN reread_word.read_at ELSE excluded.read_at END, \
                   said = CASE WHEN excluded.said = '' THEN reread_word.said ELSE excluded.said END";
        tx.execute(sql, &[rows.into(), job.id.as_str().into(), clock::millis().into(), read_at.into()]).await.map(drop)
    }

    /// At the end of a reread, publishes the deferred versions that no later one followed. Returns `true` while more remain.
    pub async fn publish_deferred(&mut self, job: &RereadJob) -> Result<bool, Error> {
        let sql = "SELECT object_id, doubt FROM reread_word WHERE id = $1 AND doubt <> '' ORDER BY place, object_id LIMIT $2";
        let rows = self.reader.store.read(sql, &[job.id.as_str().into(), DEFERRED_BATCH.into()]).await?;
        let mut events: Vec<Event> = Vec::new();
        for row in &rows {
            events.extend(serde_json::from_slice(&db::sealed::open(&self.reader.keys, row.str(1))?).ok());
        }
        if !self.ingestor.publish(events.clone()).await? {
            return Ok(true);
        }
        let records: Vec<(&Event, i64)> = events.iter().zip(dead_letters::next_ordinal()..).collect();
        self.count_separately(&records).await?;
        let mut tx = self.reader.store.begin().await?;
        let objects: Vec<String> = rows.iter().map(|row| row.text(0)).collect();
        let sql = "UPDATE reread_word SET doubt = '' WHERE id = $2 AND object_id IN (SELECT value ->> 0 FROM {rows})";
        tx.execute(sql, &[json_ids(objects.iter().map(String::as_str)).into(), job.id.as_str().into()]).await?;
        job.advance(&mut tx, &job.position, false, [0, to_i64(events.len()), 0, 0]).await?;
        tx.commit().await?;
        if to_i64(rows.len()) == DEFERRED_BATCH {
            return Ok(true);
        }
        Ok(job.deletions && !self.republish_deletions(job).await?)
    }
}
