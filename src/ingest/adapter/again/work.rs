//! Processes a reread batch: publishes its records, then updates the position, counts and dead letters in one transaction.

use std::{collections::BTreeMap, sync::Arc};

use rustc_hash::FxHashSet;
use serde_json::{Value, json};

use super::{judge::Fate, order::Order, parts::Parts, reader::Reader};
use crate::{
    ingest::{AdapterContext, Ingestor, insert_new_occurrences, rejection_entry},
    row_dead_letters,
    spec::AdapterSpec,
};
use db::{Error, Tx};
use dead_letters::{
    DeadLetter, json_ids,
    replayed::{self, CloseReason, ClosedDeadLetter},
};
use ledger::{Entry, Kind, source_counts};
use model::{clock, event::Event};
use sources::{
    Batch,
    load::{book, gone},
};
use telemetry::record;
use versions::latest::REDELIVERY_MARKER;

mod behind;
mod doubts;

/// The reason stored in the ledger and with closed dead letters.
const WHY: &str = "its source was read again";

/// Counts of records and rejected rows, by book date.
type Days = BTreeMap<String, (i64, i64)>;

/// Publishes and commits the results of one reread.
pub struct Work {
    reader: Reader,
    hand_over: Ingestor,
}

impl Work {
    pub async fn new(spec: Arc<AdapterSpec>, job: &Order, shared: AdapterContext) -> Result<Self, Error> {
        let (store, keys) = (shared.store.clone(), shared.keys.clone());
        let ingestor = Ingestor::new(Arc::clone(&spec), "again", shared).await?;
        Ok(Self { reader: Reader::new(spec, store, keys, &job.id, job.deliver), hand_over: ingestor })
    }

    /// Processes a batch and advances the job's position. Returns `false` if cancelled first.
    pub async fn take(&mut self, job: &Order, batch: &Batch, next: &Value) -> Result<bool, Error> {
        if job.position.is_null() && !job.deletions && !self.deletions(job).await? {
            return Ok(false);
        }
        record::rows_read(&self.reader.spec.slug, batch.rows.len() + batch.bad.len());
        let Some(mut parts) = Box::pin(self.read_behind_routers(batch)).await? else { return Ok(false) };
        self.reader.note_present(&job.object, batch, &mut parts);
        self.mark(job, &parts).await?;
        let outgoing = parts.items.iter().filter(|item| matches!(item.fate, Fate::News | Fate::Late));
        if !self.hand_over.publish(outgoing.clone().map(|item| item.event.clone()).collect()).await? {
            return Ok(false);
        }
        self.hand_over.columns.observe_rows(&batch.rows);
        let result = self.commit(job, batch, &parts, next).await;
        let result = self.settled(result).await;
        if matches!(result, Err(Error::Taken(_))) {
            let sent: Vec<_> = outgoing
                .filter(|item| !item.is_resumed())
                .map(|item| (&item.event, item.turn.unwrap_or_else(dead_letters::next_ordinal)))
                .collect();
            self.count_apart(&sent).await?;
        }
        result.map(|()| true)
    }

    /// Counts published records in a separate transaction, because a stopped reread will not process them again.
    async fn count_apart(&self, sent: &[(&Event, i64)]) -> Result<(), Error> {
        let (mut tx, mut days) = (self.reader.store.begin().await?, Days::new());
        count(&mut tx, sent, &mut days).await?;
        for (day, counts) in days {
            source_counts::add(&mut tx, self.reader.spec.slug.as_str(), &day, counts).await?;
        }
        tx.commit().await
    }

    /// Republishes the deletions of full loads that no router has counted. This runs before any row that they would undo, but
    /// after a deletion scan, which shows which keys have returned. Reconciliation already includes them. Returns `false` if
    /// cancelled first.
    async fn deletions(&self, job: &Order) -> Result<bool, Error> {
        gone::sweep(&self.reader.store, &job.system).await?;
        let mut after = String::new();
        loop {
            let kept = gone::kept(&self.reader.store, &self.reader.keys, &job.system, &after).await?;
            let Some((last, _)) = kept.last() else { return Ok(true) };
            after.clone_from(last);
            let total = number(kept.len());
            let events: Vec<Event> = kept.into_iter().filter_map(|(_, event)| event).collect();
            let sent = number(events.len());
            // Skip damaged rows. Nothing else removes them, and they would block every reread of the system.
            if sent < total {
                let (system, code) = (job.system.as_str(), db::sealed::UNDECRYPTABLE);
                tracing::warn!(system, code = %code, rows = total - sent, "stored deletions cannot be decrypted");
            }
            if !self.hand_over.publish(events).await? {
                return Ok(false);
            }
            let mut tx = self.reader.store.begin().await?;
            job.advance(&mut tx, &job.position, false, [0, sent, 0, total - sent]).await?;
            tx.commit().await?;
        }
    }

    async fn settled(&mut self, result: Result<(), Error>) -> Result<(), Error> {
        match result {
            Ok(()) => self.hand_over.chain.committed(),
            Err(_) => self.hand_over.chain.reload(&self.reader.store).await?,
        }
        result
    }

    /// Marks the latest version of unchanged records that must be redelivered, so that the router treats the repeat as a change.
    async fn mark(&self, job: &Order, parts: &Parts) -> Result<(), Error> {
        let outgoing = parts.items.iter().filter(|item| job.deliver && item.fate == Fate::News);
        let rows: Vec<Value> = outgoing.map(|item| json!([item.object, item.event.content_key(), REDELIVERY_MARKER])).collect();
        if rows.is_empty() {
            return Ok(());
        }
        let sql = "UPDATE fence SET said = fence.said || (value ->> 2) FROM {rows} \
                   WHERE fence.object_id = value ->> 0 AND fence.said = value ->> 1";
        self.reader.store.write(sql, &[Value::Array(rows).to_string().into()]).await.map(drop)
    }

    async fn commit(&mut self, job: &Order, batch: &Batch, parts: &Parts, next: &Value) -> Result<(), Error> {
        let system = self.reader.spec.slug.clone();
        let dead_letters = self.letters(batch, parts);
        let mut tx = self.reader.store.begin().await?;
        let mut days = Days::new();
        let counted = parts.items.iter().filter(|item| !matches!(item.fate, Fate::Quiet | Fate::Doubt) && !item.is_resumed());
        let counted: Vec<(&Event, i64)> =
            counted.map(|item| (&item.event, item.turn.unwrap_or_else(dead_letters::next_ordinal))).collect();
        count(&mut tx, &counted, &mut days).await?;
        let mut entries = row_dead_letters::close(&mut tx, &system, parts.over.iter().map(String::as_str), WHY).await?;
        entries.extend(replace(&mut tx, &parts.replaced, &mut days).await?);
        let resolved = entries.len();
        let inserted = dead_letters::file(&mut tx, &self.reader.keys, &dead_letters).await?;
        days.entry(clock::iso_date(clock::today())).or_default().1 += number(inserted.new);
        entries.extend(dead_letters.iter().filter(|dead_letter| inserted.ids.contains(&dead_letter.id)).map(rejection_entry));
        for (day, counts) in days {
            source_counts::add(&mut tx, system.as_str(), &day, counts).await?;
        }
        if let Some(load) = &batch.load {
            let book = book::Book { system: &system, object: &job.object, load, keys: &self.reader.keys };
            book.note(&mut tx, &parts.notes, batch.bad.len()).await?;
        }
        self.remember(&mut tx, job, parts, batch.first_read.map_or(0, |first| first.at)).await?;
        if batch.unread.is_some() {
            // The skipped file may hold later versions than the deferred ones, and publishing those would undo them. The
            // exception is an object for which this reread already published an earlier version, which the deferred one must
            // override.
            let sql = "UPDATE reread_word SET doubt = '' WHERE id = $1 AND doubt <> '' AND said = ''";
            tx.execute(sql, &[job.id.as_str().into()]).await?;
        }
        self.hand_over.columns.persist(&mut tx, &system).await?;
        self.hand_over.chain.append(&mut tx, &entries).await?;
        let sent = parts.items.iter().filter(|item| matches!(item.fate, Fate::News | Fate::Late)).count();
        let counts = [batch.rows.len() + batch.bad.len(), sent, resolved, dead_letters.len()].map(number);
        job.advance(&mut tx, next, false, counts).await?;
        tx.commit().await
    }

    fn letters(&self, batch: &Batch, parts: &Parts) -> Vec<DeadLetter> {
        let today = clock::iso_date(clock::today());
        let rejected = parts.refused.iter();
        let mapped = rejected
            .map(|(row, faults)| self.hand_over.mapping_dead_letter(&batch.rows[*row], faults.clone(), clock::now(), &today));
        mapped.chain(batch.bad.iter().map(|bad| self.hand_over.decode_dead_letter(bad, &today))).collect()
    }
}

/// Counts records that were not counted before, each on its book date.
async fn count(tx: &mut Tx, records: &[(&Event, i64)], days: &mut Days) -> Result<(), Error> {
    let mut inserted: FxHashSet<String> = insert_new_occurrences(tx, records).await?.into_iter().collect();
    for (event, _) in records {
        if inserted.remove(event.occurrence.as_str()) {
            days.entry(event.bookdate.clone()).or_default().0 += 1;
        }
    }
    Ok(())
}

/// Closes the dead letters of records that the router rejected. Their replacements are counted instead.
async fn replace(tx: &mut Tx, dead_letter_ids: &[String], days: &mut Days) -> Result<Vec<Entry>, Error> {
    if dead_letter_ids.is_empty() {
        return Ok(Vec::new());
    }
    let ids: Vec<&str> = dead_letter_ids.iter().map(String::as_str).collect();
    let closed = replayed::close(tx, &ids, CloseReason::Replaced(WHY)).await?;
    let occurrences: Vec<String> = closed.iter().map(|dead_letter| dead_letter.occurrence.clone()).collect();
    let sql = "DELETE FROM arrival WHERE occurrence IN (SELECT value ->> 0 FROM {rows}) \
               AND COALESCE(state = 'rejected', FALSE) RETURNING bookdate";
    for row in tx.read(sql, &[json_ids(occurrences.iter().map(String::as_str)).into()]).await? {
        days.entry(row.text(0)).or_default().0 -= 1;
    }
    let entry = |dead_letter: ClosedDeadLetter| Entry {
        kind: Kind::Replayed,
        event_id: dead_letter.event_id,
        system: dead_letter.system,
        bookdate: dead_letter.bookdate,
        dataset: dead_letter.dataset,
        body: json!({ "occurrence": dead_letter.occurrence, "stage": dead_letter.stage, "reason": WHY }),
    };
    Ok(closed.into_iter().map(entry).collect())
}

fn number(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
