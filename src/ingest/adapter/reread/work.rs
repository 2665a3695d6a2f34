//! Processes a reread batch: publishes its records, then updates the position, counts and dead letters in one transaction.

use std::{collections::BTreeMap, sync::Arc};

use rustc_hash::FxHashSet;
use serde_json::{Value, json};

use super::{classified::ClassifiedBatch, job::RereadJob, reader::Reader};
use crate::{
    ingest::{AdapterContext, Ingestor, insert_new_occurrences, rejection_entry},
    repository::{polling, rereads::StepCounts},
    row_dead_letters,
    spec::AdapterSpec,
};
use db::{Error, Tx};
use dead_letters::{
    DeadLetter,
    replayed::{self, CloseReason, ClosedDeadLetter},
};
use ledger::{Entry, Kind, source_counts};
use model::{clock, event::Event};
use sources::{Batch, load::tombstone_outbox};
use telemetry::record;

/// The reason stored in the ledger and with closed dead letters.
const CLOSE_REASON: &str = "its source was read again";

/// Counts of records and rejected rows, by book date.
type DailyCounts = BTreeMap<String, (i64, i64)>;

/// Publishes and commits the results of one reread.
pub struct BatchProcessor {
    reader: Reader,
    ingestor: Ingestor,
}

impl BatchProcessor {
    pub async fn new(spec: Arc<AdapterSpec>, job: &RereadJob, shared: AdapterContext) -> Result<Self, Error> {
        let (store, keys) = (shared.store.clone(), shared.keys.clone());
        let ingestor = Ingestor::new(Arc::clone(&spec), "again", shared).await?;
        Ok(Self { reader: Reader::new(spec, store, keys, &job.id, job.deliver), ingestor })
    }

    /// Classifies a reread batch, publishes the records that must be sent, and commits `next` as the job's position. Returns
    /// `false` if cancelled before publishing finished.
    pub async fn process(&mut self, job: &RereadJob, batch: &Batch, next: &Value) -> Result<bool, Error> {
        if job.position.is_null() && !job.deletions && !self.republish_deletions(job).await? {
            return Ok(false);
        }
        record::rows_read(&self.reader.spec.slug, batch.rows.len() + batch.bad.len());
        let parts = Box::pin(self.reader.read(&mut self.ingestor.mapper, &job.object, batch)).await?;
        let outgoing = parts.items.iter().filter(|item| item.is_outgoing());
        if !self.ingestor.publish(outgoing.clone().map(|item| item.event.clone()).collect()).await? {
            return Ok(false);
        }
        self.ingestor.columns.observe_rows(&batch.rows);
        let result = self.commit(job, batch, &parts, next).await;
        let result = self.sync_chain(result).await;
        if matches!(result, Err(Error::Conflict(_))) {
            let sent: Vec<_> = outgoing.filter(|item| item.is_counted()).map(|item| &item.event).collect();
            self.count_separately(&sent).await?;
        }
        result.map(|()| true)
    }

    /// Adds the published records `sent` to the daily reconciliation counts, in a separate transaction. They must be counted
    /// even if the reread was stopped, because it will not process them again.
    async fn count_separately(&self, sent: &[&Event]) -> Result<(), Error> {
        let (mut tx, mut days) = (self.reader.store.begin().await?, DailyCounts::new());
        count(&mut tx, sent, &mut days).await?;
        for (day, (records, rejected)) in days {
            source_counts::add(&mut tx, self.reader.spec.slug.as_str(), &day, records, rejected).await?;
        }
        tx.commit().await
    }

    /// Republishes the deletion events that full loads (snapshots) left in the outbox and that no router has counted.
    /// Reconciliation already includes them. Returns `false` if cancelled before all were published.
    ///
    /// An ordinary reread calls this first, before any row that the deletions would undo. A scan for deleted rows calls it
    /// last, once it knows which keys have returned.
    pub async fn republish_deletions(&self, job: &RereadJob) -> Result<bool, Error> {
        tombstone_outbox::sweep(&self.reader.store, &job.system).await?;
        let mut after = String::new();
        loop {
            let kept = tombstone_outbox::pending_tombstones(&self.reader.store, &self.reader.keys, &job.system, &after).await?;
            let Some((last, _)) = kept.last() else { return Ok(true) };
            after.clone_from(last);
            let total = to_i64(kept.len());
            let events: Vec<Event> = kept.into_iter().filter_map(|(_, event)| event).collect();
            let sent = to_i64(events.len());
            // Skip damaged rows. Nothing else removes them, and they would block every reread of the system.
            if sent < total {
                let (system, code) = (job.system.as_str(), db::sealed::UNDECRYPTABLE);
                tracing::warn!(system, code = %code, rows = total - sent, "stored deletions cannot be decrypted");
            }
            if !self.ingestor.publish(events).await? {
                return Ok(false);
            }
            let mut tx = self.reader.store.begin().await?;
            job.advance(&mut tx, &job.position, false, StepCounts { sent, rejected: total - sent, ..StepCounts::default() })
                .await?;
            tx.commit().await?;
        }
    }

    async fn sync_chain(&mut self, result: Result<(), Error>) -> Result<(), Error> {
        match result {
            Ok(()) => self.ingestor.chain.committed(),
            Err(_) => self.ingestor.chain.reload(&self.reader.store).await?,
        }
        result
    }

    async fn commit(&mut self, job: &RereadJob, batch: &Batch, parts: &ClassifiedBatch, next: &Value) -> Result<(), Error> {
        let system = self.reader.spec.slug.clone();
        let dead_letters = self.dead_letters(batch, parts);
        let mut tx = self.reader.store.begin().await?;
        let mut days = DailyCounts::new();
        let counted: Vec<&Event> = parts.items.iter().filter(|item| item.is_counted()).map(|item| &item.event).collect();
        count(&mut tx, &counted, &mut days).await?;
        let mut entries =
            row_dead_letters::close(&mut tx, &system, parts.resolved.iter().map(String::as_str), CLOSE_REASON).await?;
        entries.extend(replace(&mut tx, &parts.replaced, &mut days).await?);
        let resolved = entries.len();
        let inserted = dead_letters::file(&mut tx, &self.reader.keys, &dead_letters).await?;
        days.entry(clock::iso_date(clock::today())).or_default().1 += to_i64(inserted.new);
        entries.extend(dead_letters.iter().filter(|dead_letter| inserted.ids.contains(&dead_letter.id)).map(rejection_entry));
        for (day, (records, rejected)) in days {
            source_counts::add(&mut tx, system.as_str(), &day, records, rejected).await?;
        }
        self.ingestor.record_keys(&mut tx, &job.object, batch, &parts.batch_keys).await?;
        polling::save_ingest_position(&mut tx, system.as_str()).await?;
        self.ingestor.columns.persist(&mut tx, &system).await?;
        self.ingestor.chain.append(&mut tx, &entries).await?;
        let sent = parts.items.iter().filter(|item| item.is_outgoing()).count();
        let counts = StepCounts {
            seen: to_i64(batch.rows.len() + batch.bad.len()),
            sent: to_i64(sent),
            resolved: to_i64(resolved),
            rejected: to_i64(dead_letters.len()),
        };
        job.advance(&mut tx, next, false, counts).await?;
        tx.commit().await
    }

    fn dead_letters(&self, batch: &Batch, parts: &ClassifiedBatch) -> Vec<DeadLetter> {
        let today = clock::iso_date(clock::today());
        let rejected = parts.rejected.iter();
        let mapped = rejected
            .map(|(row, faults)| self.ingestor.mapping_dead_letter(&batch.rows[*row], faults.clone(), clock::now(), &today));
        mapped.chain(batch.bad.iter().map(|bad| self.ingestor.decode_dead_letter(bad, &today))).collect()
    }
}

/// Stores the occurrences of `records` and adds each new one to `days`, under its book date (reconciliation day).
async fn count(tx: &mut Tx, records: &[&Event], days: &mut DailyCounts) -> Result<(), Error> {
    let mut inserted: FxHashSet<String> = insert_new_occurrences(tx, records).await?.into_iter().collect();
    for event in records {
        if inserted.remove(event.occurrence.as_str()) {
            days.entry(event.bookdate.clone()).or_default().0 += 1;
        }
    }
    Ok(())
}

/// Closes the dead letters of router-rejected records that a reread replaced, and subtracts them from `days`, because their
/// replacements are counted instead. Returns the ledger entries to append.
async fn replace(tx: &mut Tx, dead_letter_ids: &[String], days: &mut DailyCounts) -> Result<Vec<Entry>, Error> {
    if dead_letter_ids.is_empty() {
        return Ok(Vec::new());
    }
    let ids: Vec<&str> = dead_letter_ids.iter().map(String::as_str).collect();
    let closed = replayed::close(tx, &ids, CloseReason::Replaced(CLOSE_REASON)).await?;
    let occurrences: Vec<&str> = closed.iter().map(|dead_letter| dead_letter.occurrence.as_str()).collect();
    for bookdate in ledger::repository::arrival::delete_rejected_arrivals(tx, &occurrences).await? {
        days.entry(bookdate).or_default().0 -= 1;
    }
    let entry = |dead_letter: ClosedDeadLetter| Entry {
        kind: Kind::Replayed,
        event_id: dead_letter.event_id,
        system: dead_letter.system,
        bookdate: dead_letter.bookdate,
        dataset: dead_letter.dataset,
        body: json!({ "occurrence": dead_letter.occurrence, "stage": dead_letter.stage, "reason": CLOSE_REASON }),
    };
    Ok(closed.into_iter().map(entry).collect())
}

fn to_i64(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
