//! Resolves a batch of person queries: loads the candidates, then decides and writes under the decision lock, with
//! retries after a lost race.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use async_trait::async_trait;

use super::StoreIndex;
use crate::index::{
    AccountMention, ClearedNumber, PersonIndex, PersonQuery, Resolution,
    batch::Batch,
    batch_types::Decision,
    catch_up::catch_up,
    encoding::Chunks,
    household::{self, Family, FamilyRef},
    load::{self, Preloaded},
    match_context::Statement,
    memory_index::{Changed, MemoryIndex},
    prepare,
    reassign::RecordMark,
    remark,
    source_records::StoredRecords,
    standard::NormalisedQuery,
    timings::Phase,
    write,
};
use crate::repository::{self, Reader};
use db::{Error, Tx};
use model::event::PersonKey;

/// Maximum attempts for a batch that hits write conflicts. Each conflict means that another process made progress.
const MAX_ATTEMPTS: u32 = 20;
/// Maximum backoff between two attempts.
const MAX_BACKOFF: Duration = Duration::from_millis(200);

impl StoreIndex {
    /// Makes one attempt to match a batch of queries to persons and commit the result. Returns one resolution per query. The
    /// caller retries on `Error::Conflict`.
    ///
    /// It catches up and loads the candidates before it takes the decision lock. If another process has decided in the meantime,
    /// it applies that process's deltas under the lock and selects the candidates again, reading only those that are new or
    /// have changed. The decisions are therefore the same as if everything had been loaded under the lock.
    async fn attempt(
        &self,
        normalised: &[(&NormalisedQuery, Arc<Statement>)],
        stored: &StoredRecords,
    ) -> Result<Vec<Resolution>, Error> {
        let (store, context) = (&self.store, &*self.context);
        let queries: Vec<&NormalisedQuery> = normalised.iter().map(|(query, _)| *query).collect();
        let clock = self.timings.clock();
        let mut memory = self.lock_memory_index().await?;
        let clock = self.timings.lap(Phase::Wait, clock);
        if memory.revision < Some(stored.revision) {
            self.bring_up_to_date(&mut memory, &|_, _| {}).await?;
        }
        let (applied, mut reread) = (memory.revision.unwrap_or_default(), None);
        if stored.revision != applied {
            reread = Some(StoredRecords::read(Reader::Store(store), context, &queries).await?);
        }
        let mut preloaded = Preloaded::default();
        let records = reread.as_ref().unwrap_or(stored);
        let mut batch = load::load(Reader::Store(store), context, &memory, normalised, records, &mut preloaded).await?;
        let clock = self.timings.lap(Phase::Load, clock);

        let mut tx = store.begin().await?;
        let head = repository::lock_head_and_increment(&mut tx, applied).await?;
        let clock = self.timings.lap(Phase::Wait, clock);
        if prepare::forget_if_diverged(context, &mut memory, &head) {
            // The next attempt rebuilds the in-memory index without holding the decision lock.
            return Err(Error::Conflict("the database is behind the in-memory person index".to_owned()));
        }
        if head.revision != applied {
            let changed = catch_up(Reader::Tx(&mut tx), context, &mut memory, head.revision).await?;
            if preloaded.evict(&changed, &queries) {
                reread = Some(StoredRecords::read(Reader::Tx(&mut tx), context, &queries).await?);
            }
            let records = reread.as_ref().unwrap_or(stored);
            batch = load::load(Reader::Tx(&mut tx), context, &memory, normalised, records, &mut preloaded).await?;
        }
        let clock = self.timings.lap(Phase::Load, clock);
        batch.now = model::clock::millis();
        let decisions: Vec<_> = normalised.iter().map(|(query, statement)| batch.decide(query, statement)).collect();
        self.timings.lap(Phase::Decide, clock);
        if batch.is_empty() {
            // This rolls back the increment of the revision.
            drop(tx);
        } else {
            self.commit(tx, &mut memory, &mut batch, head.revision + 1).await?;
        }
        drop(memory);
        let resolutions = queries.iter().zip(decisions);
        Ok(resolutions.map(|(query, (decision, record))| resolution(&batch, query, decision, record)).collect())
    }

    /// Writes a decided batch and its delta as `revision`, commits, and applies the delta to this router's in-memory index.
    async fn commit(&self, mut tx: Tx, memory: &mut MemoryIndex, batch: &mut Batch<'_>, revision: i64) -> Result<(), Error> {
        let clock = self.timings.clock();
        write::write(&mut tx, batch, &self.context).await?;
        let (delta, id) = (memory.delta_of(batch), rand::random_range(1..i64::MAX));
        let chunks = Chunks::new(&self.context, id, revision).seal(&delta)?;
        repository::insert_delta(&mut tx, revision, id, &chunks).await?;
        let clock = self.timings.lap(Phase::Write, clock);
        tx.commit().await?;
        let clock = self.timings.lap(Phase::Commit, clock);
        memory.apply_delta(&delta, revision, id, &mut Changed::default());
        memory.cache_persons_of(batch, &self.context.rules);
        self.bytes.store(memory.bytes(), Ordering::Relaxed);
        self.timings.lap(Phase::UpdateIndex, clock);
        let (merged, reviews) = (batch.merges.len(), batch.pending_reviews.len());
        if merged + reviews > 0 {
            tracing::debug!(merged, reviews, "identity: merged persons or raised review tasks");
        }
        Ok(())
    }

    /// Matches queries to existing persons, found by source reference or ID number, without writing anything. Returns `None` if
    /// matching would have to create or merge persons.
    async fn look_up(&self, normalised: &[&NormalisedQuery]) -> Result<Option<Vec<Resolution>>, Error> {
        if normalised.is_empty() {
            return Ok(Some(Vec::new()));
        }
        let mut tx = self.store.begin().await?;
        let memory = prepare::of_holders(&mut tx, &self.context, normalised).await?;
        let stored = StoredRecords::read(Reader::Tx(&mut tx), &self.context, normalised).await?;
        let normalised: Vec<(&NormalisedQuery, Arc<Statement>)> =
            normalised.iter().map(|normalised| (*normalised, self.context.statement_of(normalised))).collect();
        let mut preloaded = Preloaded::default();
        let mut batch = load::load(Reader::Tx(&mut tx), &self.context, &memory, &normalised, &stored, &mut preloaded).await?;
        drop(tx);
        let decisions: Vec<_> = normalised.iter().map(|(normalised, statement)| batch.decide(normalised, statement)).collect();
        let are_known = batch.merges.is_empty() && decisions.iter().all(|(decision, _)| !batch.person(decision.person).is_new);
        // Moves are not stored either, so each query keeps the person that it was first given.
        let resolutions = normalised
            .iter()
            .zip(decisions)
            .map(|((normalised, _), (decision, _))| resolution(&batch, normalised, decision, None));
        Ok(are_known.then(|| resolutions.collect()))
    }

    async fn decide(&self, normalised: &[&NormalisedQuery], stored: &StoredRecords) -> Result<Vec<Resolution>, Error> {
        if normalised.is_empty() {
            return Ok(Vec::new());
        }
        let clock = self.timings.clock();
        let normalised: Vec<(&NormalisedQuery, Arc<Statement>)> =
            normalised.iter().map(|normalised| (*normalised, self.context.statement_of(normalised))).collect();
        self.timings.lap(Phase::Normalise, clock);
        for attempt_no in 1..=MAX_ATTEMPTS {
            match Box::pin(self.attempt(&normalised, stored)).await {
                Err(Error::Conflict(_)) if attempt_no < MAX_ATTEMPTS => {}
                result => return result,
            }
            let pause = MAX_BACKOFF.min(Duration::from_millis(2 << attempt_no.min(8)));
            // Add jitter, so that two routers that collided do not collide again.
            let share: f64 = rand::random_range(0.5..1.0);
            tokio::time::sleep(pause.mul_f64(share)).await;
        }
        Err(Error::Conflict(format!("the batch hit write conflicts on its persons {MAX_ATTEMPTS} times")))
    }
}

#[async_trait]
impl PersonIndex for StoreIndex {
    async fn resolve(&self, batch: &[PersonQuery]) -> Result<Vec<Resolution>, Error> {
        let partial = self.resolve_unchanged(batch).await?;
        let rest = self.decide(&partial.unresolved(), &partial.stored).await?;
        Ok(partial.into_resolutions(rest))
    }

    async fn recall(&self, batch: &[PersonQuery]) -> Result<Vec<Resolution>, Error> {
        let mut partial = self.resolve_unchanged(batch).await?;
        let matched = self.look_up(&partial.unresolved()).await?;
        partial.resolve_replayed(&self.store, matched.unwrap_or_default()).await?;
        let rest = match self.look_up(&partial.unresolved()).await? {
            Some(rest) => rest,
            None => self.decide(&partial.unresolved(), &partial.stored).await?,
        };
        Ok(partial.into_resolutions(rest))
    }

    async fn accounts(&self, mentions: &[AccountMention]) -> Result<BTreeMap<PersonKey, PersonKey>, Error> {
        self.link_accounts(mentions).await
    }

    async fn emptied(&self, mentions: &[ClearedNumber]) -> Result<(), Error> {
        self.review_cleared_numbers(mentions).await
    }

    async fn households(&self, families: &[Family]) -> Result<Vec<String>, Error> {
        household::observe(&self.store, &self.context.keys, families).await
    }

    async fn recall_households(&self, families: &[FamilyRef]) -> Result<Vec<Option<String>>, Error> {
        household::look_up_keys(&self.store, &self.context.keys, families).await
    }

    async fn delete_families(&self, families: &[FamilyRef]) -> Result<(), Error> {
        household::delete(&self.store, &self.context.keys, families).await
    }
}

fn resolution(batch: &Batch<'_>, query: &NormalisedQuery, decision: Decision, record: Option<&str>) -> Resolution {
    let Decision { person, evidence, created, remarks } = decision;
    // A later query of the batch may have shown that the record is somebody else's.
    let person = record.and_then(|id| batch.by_reference.get(id)).map_or(person, |known| known.person);
    let remarks = remarks.into_iter().map(remark::quality).chain(remark::on_number(query)).collect();
    Resolution {
        key: batch.person(person).key.clone(),
        record: record.map_or(RecordMark::NONE, RecordMark::of),
        evidence,
        created,
        remarks,
    }
}
