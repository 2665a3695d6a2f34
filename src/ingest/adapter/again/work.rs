//! What a batch that is read again does: records go to the bus, then position, counts and letters change in one transaction.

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

/// Stands in the ledger and beside closed letters.
const WHY: &str = "its source was read again";

/// Counts of a day of the books: records, refused rows.
type Days = BTreeMap<String, (i64, i64)>;

/// Hands over what one reading finds.
pub struct Work {
    reader: Reader,
    hand_over: Ingestor,
}

impl Work {
    pub async fn new(spec: Arc<AdapterSpec>, order: &Order, shared: AdapterContext) -> Result<Self, Error> {
        let (store, keys) = (shared.store.clone(), shared.keys.clone());
        let hand_over = Ingestor::new(Arc::clone(&spec), "again", shared).await?;
        Ok(Self { reader: Reader::new(spec, store, keys, &order.id, order.deliver), hand_over })
    }

    /// Takes a batch and moves the position of its order. False if cancelled before.
    pub async fn take(&mut self, order: &Order, batch: &Batch, next: &Value) -> Result<bool, Error> {
        if order.position.is_null() && !order.deletions && !self.deletions(order).await? {
            return Ok(false);
        }
        record::rows_read(&self.reader.spec.slug, batch.rows.len() + batch.bad.len());
        let Some(mut parts) = Box::pin(self.read_behind_routers(batch)).await? else { return Ok(false) };
        self.reader.note_present(&order.object, batch, &mut parts);
        self.mark(order, &parts).await?;
        let going = parts.items.iter().filter(|item| matches!(item.fate, Fate::News | Fate::Late));
        if !self.hand_over.publish(going.clone().map(|item| item.event.clone()).collect()).await? {
            return Ok(false);
        }
        self.hand_over.columns.observe_rows(&batch.rows);
        let done = self.commit(order, batch, &parts, next).await;
        let done = self.settled(done).await;
        if matches!(done, Err(Error::Taken(_))) {
            let sent: Vec<_> = going
                .filter(|item| !item.is_resumed())
                .map(|item| (&item.event, item.turn.unwrap_or_else(dead_letters::next_ordinal)))
                .collect();
            self.count_apart(&sent).await?;
        }
        done.map(|()| true)
    }

    /// Counts what is on the bus, whatever becomes of its reading: one that was stopped does not come by again.
    async fn count_apart(&self, sent: &[(&Event, i64)]) -> Result<(), Error> {
        let (mut tx, mut days) = (self.reader.store.begin().await?, Days::new());
        count(&mut tx, sent, &mut days).await?;
        for (day, counts) in days {
            source_counts::add(&mut tx, self.reader.spec.slug.as_str(), &day, counts).await?;
        }
        tx.commit().await
    }

    /// Deletions of full loads that no router has counted go once more, before any row that they would undo; but behind a list,
    /// which shows whose keys are back. The books have them already. False if cancelled before.
    async fn deletions(&self, order: &Order) -> Result<bool, Error> {
        gone::sweep(&self.reader.store, &order.system).await?;
        let mut after = String::new();
        loop {
            let kept = gone::kept(&self.reader.store, &self.reader.keys, &order.system, &after).await?;
            let Some((last, _)) = kept.last() else { return Ok(true) };
            after.clone_from(last);
            let all = number(kept.len());
            let events: Vec<Event> = kept.into_iter().filter_map(|(_, event)| event).collect();
            let sent = number(events.len());
            // Nothing would ever take a damaged one away, and no reading of the system would get beyond it.
            if sent < all {
                let (system, code) = (order.system.as_str(), db::sealed::UNDECRYPTABLE);
                tracing::warn!(system, code = %code, rows = all - sent, "deletions that are kept cannot be opened");
            }
            if !self.hand_over.publish(events).await? {
                return Ok(false);
            }
            let mut tx = self.reader.store.begin().await?;
            order.advance(&mut tx, &order.position, false, [0, sent, 0, all - sent]).await?;
            tx.commit().await?;
        }
    }

    async fn settled(&mut self, done: Result<(), Error>) -> Result<(), Error> {
        match done {
            Ok(()) => self.hand_over.chain.committed(),
            Err(_) => self.hand_over.chain.reload(&self.reader.store).await?,
        }
        done
    }

    /// Marks the last word of what is to be delivered although it has not changed: the router takes its repeat for news.
    async fn mark(&self, order: &Order, parts: &Parts) -> Result<(), Error> {
        let going = parts.items.iter().filter(|item| order.deliver && item.fate == Fate::News);
        let rows: Vec<Value> = going.map(|item| json!([item.object, item.event.content_key(), REDELIVERY_MARKER])).collect();
        if rows.is_empty() {
            return Ok(());
        }
        let sql = "UPDATE fence SET said = fence.said || (value ->> 2) FROM {rows} \
                   WHERE fence.object_id = value ->> 0 AND fence.said = value ->> 1";
        self.reader.store.write(sql, &[Value::Array(rows).to_string().into()]).await.map(drop)
    }

    async fn commit(&mut self, order: &Order, batch: &Batch, parts: &Parts, next: &Value) -> Result<(), Error> {
        let system = self.reader.spec.slug.clone();
        let letters = self.letters(batch, parts);
        let mut tx = self.reader.store.begin().await?;
        let mut days = Days::new();
        let counted = parts.items.iter().filter(|item| !matches!(item.fate, Fate::Quiet | Fate::Doubt) && !item.is_resumed());
        let counted: Vec<(&Event, i64)> =
            counted.map(|item| (&item.event, item.turn.unwrap_or_else(dead_letters::next_ordinal))).collect();
        count(&mut tx, &counted, &mut days).await?;
        let mut entries = row_dead_letters::close(&mut tx, &system, parts.over.iter().map(String::as_str), WHY).await?;
        entries.extend(replace(&mut tx, &parts.replaced, &mut days).await?);
        let mended = entries.len();
        let filed = dead_letters::file(&mut tx, &self.reader.keys, &letters).await?;
        days.entry(clock::iso_date(clock::today())).or_default().1 += number(filed.new);
        entries.extend(letters.iter().filter(|letter| filed.ids.contains(&letter.id)).map(rejection_entry));
        for (day, counts) in days {
            source_counts::add(&mut tx, system.as_str(), &day, counts).await?;
        }
        if let Some(load) = &batch.load {
            let book = book::Book { system: &system, object: &order.object, load, keys: &self.reader.keys };
            book.note(&mut tx, &parts.notes, batch.bad.len()).await?;
        }
        self.remember(&mut tx, order, parts, batch.first_read.map_or(0, |first| first.at)).await?;
        if batch.unread.is_some() {
            // That file may have what came after the words in doubt: sent on, they would undo it. But where this reading has sent
            // an earlier word already, the one in doubt has to overrule that.
            let sql = "UPDATE reread_word SET doubt = '' WHERE id = $1 AND doubt <> '' AND said = ''";
            tx.execute(sql, &[order.id.as_str().into()]).await?;
        }
        self.hand_over.columns.persist(&mut tx, &system).await?;
        self.hand_over.chain.append(&mut tx, &entries).await?;
        let sent = parts.items.iter().filter(|item| matches!(item.fate, Fate::News | Fate::Late)).count();
        let counts = [batch.rows.len() + batch.bad.len(), sent, mended, letters.len()].map(number);
        order.advance(&mut tx, next, false, counts).await?;
        tx.commit().await
    }

    fn letters(&self, batch: &Batch, parts: &Parts) -> Vec<DeadLetter> {
        let today = clock::iso_date(clock::today());
        let refused = parts.refused.iter();
        let mapped = refused
            .map(|(row, faults)| self.hand_over.mapping_dead_letter(&batch.rows[*row], faults.clone(), clock::now(), &today));
        mapped.chain(batch.bad.iter().map(|bad| self.hand_over.decode_dead_letter(bad, &today))).collect()
    }
}

/// Counts records that were not counted before, each on its day.
async fn count(tx: &mut Tx, records: &[(&Event, i64)], days: &mut Days) -> Result<(), Error> {
    let mut fresh: FxHashSet<String> = insert_new_occurrences(tx, records).await?.into_iter().collect();
    for (event, _) in records {
        if fresh.remove(event.occurrence.as_str()) {
            days.entry(event.bookdate.clone()).or_default().0 += 1;
        }
    }
    Ok(())
}

/// Closes letters of records that the router rejected: others have taken their place, and are counted instead.
async fn replace(tx: &mut Tx, letters: &[String], days: &mut Days) -> Result<Vec<Entry>, Error> {
    if letters.is_empty() {
        return Ok(Vec::new());
    }
    let ids: Vec<&str> = letters.iter().map(String::as_str).collect();
    let closed = replayed::close(tx, &ids, CloseReason::Replaced(WHY)).await?;
    let occurrences: Vec<String> = closed.iter().map(|letter| letter.occurrence.clone()).collect();
    let sql = "DELETE FROM arrival WHERE occurrence IN (SELECT value ->> 0 FROM {rows}) \
               AND COALESCE(state = 'rejected', FALSE) RETURNING bookdate";
    for row in tx.read(sql, &[json_ids(occurrences.iter().map(String::as_str)).into()]).await? {
        days.entry(row.text(0)).or_default().0 -= 1;
    }
    let entry = |letter: ClosedDeadLetter| Entry {
        kind: Kind::Replayed,
        event_id: letter.event_id,
        system: letter.system,
        bookdate: letter.bookdate,
        dataset: letter.dataset,
        body: json!({ "occurrence": letter.occurrence, "stage": letter.stage, "reason": WHY }),
    };
    Ok(closed.into_iter().map(entry).collect())
}

fn number(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
