//! Builds the in-memory index from the database when a router starts, and catches it up before each decision.

use std::sync::atomic::Ordering;

use tokio::sync::MutexGuard;

use super::{
    StoreIndex, decision_lock, load,
    match_context::MatchContext,
    memory_index::{MemoryIndex, seq_index},
    number::Class,
    standard::NormalisedQuery,
};
use db::{Arg, Error, Row, Slices, Store, Tx};

/// Number of rows read per query.
const PAGE: i64 = 5_000;

const SELECT_REVISION: &str = "SELECT turn, (SELECT COALESCE(MAX(seq), 0) FROM person) FROM identity_turn WHERE name = 'index'";
const RECORDS: &str = "SELECT MAX(reference_id), COUNT(*) \
     FROM (SELECT reference_id FROM source_record WHERE reference_id > $1 ORDER BY reference_id LIMIT $2) AS slice";
/// Selects the distinct statements of the next page of persons, with their record counts. Grouping matters because every bill
/// of a patient is a record, for years.
const STATEMENTS: &str = "SELECT s.person_key, (SELECT t.sealed FROM statement t WHERE t.said_id = s.said_id), \
     (SELECT p.seq FROM person p WHERE p.person_key = s.person_key), COUNT(*) FROM source_record s \
     WHERE s.person_key > $1 AND s.person_key <= (SELECT MAX(person_key) FROM \
        (SELECT person_key FROM source_record WHERE person_key > $1 ORDER BY person_key LIMIT $2) AS slice) \
     GROUP BY s.person_key, s.said_id ORDER BY s.person_key";
/// Selects the statements that moved to another person, with their previous person.
///
/// The lower bound is on both tables. PostgreSQL may use a merge join, and would scan an unbounded table from its start for
/// every page.
const MOVED: &str = "SELECT m.said_id, t.sealed, p.seq, m.person_key FROM statement_moved m JOIN statement t ON t.said_id = m.said_id \
     JOIN person p ON p.person_key = m.person_key WHERE (m.said_id, m.person_key) > ($1, $2) AND t.said_id >= $1 \
     ORDER BY m.said_id, m.person_key LIMIT $3";
const NUMBERS: &str = "SELECT i.number_hash, p.seq, i.class FROM person_identifier i \
     JOIN person p ON p.person_key = i.person_key WHERE i.active = 1 AND i.number_hash > $1 ORDER BY i.number_hash LIMIT $2";
const HOLDERS: &str = "SELECT i.number_hash, p.seq FROM {rows} CROSS JOIN person_identifier i CROSS JOIN person p \
     WHERE i.number_hash = value ->> 0 AND i.active = 1 AND p.person_key = i.person_key";
/// Selects a page of redirects. The bound appears twice, as in [`MOVED`].
const REDIRECTS: &str = "SELECT r.old_key, o.seq, n.seq FROM person_redirect r JOIN person o ON o.person_key = r.old_key \
     JOIN person n ON n.person_key = r.new_key WHERE r.old_key > $1 AND o.person_key > $1 ORDER BY r.old_key LIMIT $2";
const NAMES: &str =
    "SELECT CAST(n.hash AS TEXT), n.records, n.hash FROM name_count n WHERE n.hash > CAST($1 AS BIGINT) ORDER BY n.hash LIMIT $2";
/// The initial paging cursor for name hashes: `i64::MIN`.
const FIRST_NAME: &str = "-9223372036854775808";

/// Number of other processes' decisions that are applied in one step.
const REVISIONS_PER_STEP: i64 = 32;
/// Selects the persons changed between two decision counters, with the redirect target of those that were retired.
const CHANGED: &str = "SELECT p.seq, n.seq FROM person p LEFT JOIN person_redirect r ON r.old_key = p.person_key \
     LEFT JOIN person n ON n.person_key = r.new_key WHERE p.turn > $1 AND p.turn <= $2 ORDER BY p.seq";
const CHANGED_MOVED: &str = "SELECT m.said_id, t.sealed, p.seq FROM statement_moved m JOIN statement t ON t.said_id = m.said_id \
     JOIN person p ON p.person_key = m.person_key WHERE m.turn > $1 AND m.turn <= $2";
/// Selects the ID numbers that those persons held by mistake and that nobody holds now.
const RELEASED: &str = "SELECT i.number_hash FROM person p CROSS JOIN person_identifier i \
     WHERE p.turn > $1 AND p.turn <= $2 AND i.person_key = p.person_key AND i.active = 0 \
     AND NOT EXISTS (SELECT 1 FROM person_identifier held WHERE held.number_hash = i.number_hash AND held.active = 1)";
const CHANGED_NAMES: &str = "SELECT hash, records FROM name_count WHERE turn > $1 AND turn <= $2";

impl StoreIndex {
    /// Builds the in-memory index from the database. Call it before first use, or the first batch waits for it. `progress`
    /// receives the number of records done and the total.
    ///
    /// # Errors
    /// The cryptographic keys do not match, or the database failed.
    pub async fn prepare(&self, progress: &(dyn Fn(u64, u64) + Send + Sync)) -> Result<(), Error> {
        self.keys_checked.get_or_try_init(|| self.check_keys()).await?;
        self.is_preparing.store(true, Ordering::Relaxed);
        drop(self.lock_memory_index(progress).await?);
        Box::pin(self.backfill_zero_numbers()).await?;
        self.refresh().await?;
        self.is_preparing.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Applies other processes' decisions to the in-memory index, without taking the decision lock. Otherwise a standby
    /// router would have days of changes to read at its first decision.
    ///
    /// # Errors
    /// The database failed.
    pub async fn refresh(&self) -> Result<(), Error> {
        let Ok(mut index) = self.memory.try_lock() else { return Ok(()) };
        let revision = decision_lock::current_revision(&self.store).await?;
        if forget_if_ahead(&self.context, &mut index, revision) {
            drop(index);
            return self.lock_memory_index(&|_, _| {}).await.map(drop);
        }
        if index.revision.is_some_and(|applied| applied < revision) {
            catch_up(&mut self.store.begin().await?, &self.context, &mut index, revision).await?;
            self.bytes.store(index.bytes(), Ordering::Relaxed);
        }
        Ok(())
    }

    /// Locks the in-memory index, building it first if necessary.
    pub(super) async fn lock_memory_index(
        &self,
        progress: &(dyn Fn(u64, u64) + Send + Sync),
    ) -> Result<MutexGuard<'_, MemoryIndex>, Error> {
        let mut index = self.memory.lock().await;
        if index.revision.is_none() {
            *index = build(&self.store, &self.context, progress).await?;
            self.bytes.store(index.bytes(), Ordering::Relaxed);
        }
        Ok(index)
    }

    /// Returns whether [`Self::prepare`] has started and not yet succeeded.
    pub fn is_preparing(&self) -> bool {
        self.is_preparing.load(Ordering::Relaxed)
    }

    /// Estimates the size of the in-memory index in bytes, without the cache of person states. Does not wait for a running
    /// decision.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Estimates the size of the in-memory index in bytes per person.
    pub async fn bytes_per_person(&self) -> usize {
        let index = self.memory.lock().await;
        index.bytes() / usize::try_from(index.last).unwrap_or_default().max(1)
    }
}

/// Reads the whole index without a lock. Concurrent changes are picked up later by their decision counter.
async fn build(store: &Store, context: &MatchContext, progress: &(dyn Fn(u64, u64) + Send + Sync)) -> Result<MemoryIndex, Error> {
    let mut index = MemoryIndex::new(&context.rules);
    let all = Slices::new(store, RECORDS, &[]).sum().await?.unsigned_abs();
    let rows = store.read(SELECT_REVISION, &[]).await?;
    let (revision, last) = rows.first().map_or((0, 0), |row| (row.int(0), row.int(1)));
    index.last = last;
    let mut done = 0;
    pages(store, STATEMENTS, "", |rows| {
        for row in rows {
            // The oldest records have no statement.
            if let Some(sealed) = row.optional_str(1) {
                index.put(&context.open_index_entry(sealed)?, seq_index(row.int(2)));
            }
            done += row.int(3).unsigned_abs();
        }
        progress(done, all.max(done));
        Ok(())
    })
    .await?;
    index_moved_statements(store, context, &mut index).await?;
    let is_strong = |row: &Row| row.text(2) == Class::Strong.as_str();
    pages(store, NUMBERS, "", |rows| each(rows, |row| index.set_holder(&row.text(0), seq_index(row.int(1)), is_strong(row))))
        .await?;
    pages(store, REDIRECTS, "", |rows| each(rows, |row| index.redirect(seq_index(row.int(1)), seq_index(row.int(2))))).await?;
    pages(store, NAMES, FIRST_NAME, |rows| {
        index.names.extend(rows.iter().map(|row| (row.int(2), count(row))));
        Ok(())
    })
    .await?;
    index.revision = Some(revision);
    Ok(index)
}

/// Indexes the moved statements under their previous persons. Paged separately, because their key has two columns.
async fn index_moved_statements(store: &Store, context: &MatchContext, index: &mut MemoryIndex) -> Result<(), Error> {
    let (mut statement_id, mut person) = (String::new(), String::new());
    loop {
        let rows = store.read(MOVED, &[Arg::Text(statement_id), Arg::Text(person), Arg::Int(PAGE)]).await?;
        let Some(last) = rows.last() else { return Ok(()) };
        (statement_id, person) = (last.text(0), last.text(3));
        for row in &rows {
            index.put(&context.open_index_entry(&row.text(1))?, seq_index(row.int(2)));
        }
    }
}

/// Builds a minimal in-memory index with only the holders of the queries' ID numbers.
pub(super) async fn of_holders(tx: &mut Tx, context: &MatchContext, queries: &[&NormalisedQuery]) -> Result<MemoryIndex, Error> {
    let mut index = MemoryIndex::new(&context.rules);
    let numbers = Arg::rows(queries.iter().filter_map(|queries| Some(&queries.evidence()?.hash)));
    for row in tx.read(HOLDERS, &[numbers]).await? {
        index.set_holder(&row.text(0), seq_index(row.int(1)), false);
    }
    Ok(index)
}

fn each(rows: &[Row], act: impl FnMut(&Row)) -> Result<(), Error> {
    rows.iter().for_each(act);
    Ok(())
}

/// Runs a query that pages by its first column, and passes each page to `act`.
async fn pages(store: &Store, sql: &str, first: &str, mut act: impl FnMut(&[Row]) -> Result<(), Error>) -> Result<(), Error> {
    let mut after = first.to_owned();
    loop {
        let rows = store.read(sql, &[Arg::Text(after), Arg::Int(PAGE)]).await?;
        let Some(last) = rows.last() else { return Ok(()) };
        after = last.text(0);
        act(&rows)?;
    }
}

/// Clears the in-memory index if it is ahead of the database, as after a failover to a lagging standby. Returns whether it
/// did.
///
/// Otherwise it would return keys that do not exist, and map ID numbers to sequence numbers that other persons get next.
pub(super) fn forget_if_ahead(context: &MatchContext, index: &mut MemoryIndex, revision: i64) -> bool {
    let is_ahead = index.revision.is_some_and(|applied| applied > revision);
    if is_ahead {
        tracing::error!("the database has lost identity decisions, rebuilding the in-memory person index");
        *index = MemoryIndex::new(&context.rules);
    }
    is_ahead
}

/// Applies other processes' decisions up to the counter `revision`. A person changed again since then is picked up by that later
/// decision.
pub(super) async fn catch_up(tx: &mut Tx, context: &MatchContext, index: &mut MemoryIndex, revision: i64) -> Result<(), Error> {
    let Some(mut applied) = index.revision.filter(|applied| *applied != revision) else { return Ok(()) };
    while applied < revision {
        let next = revision.min(applied + REVISIONS_PER_STEP);
        apply_changes(tx, context, index, &[Arg::Int(applied), Arg::Int(next)]).await?;
        applied = next;
    }
    index.revision = Some(revision);
    Ok(())
}

async fn apply_changes(tx: &mut Tx, context: &MatchContext, index: &mut MemoryIndex, revisions: &[Arg]) -> Result<(), Error> {
    let mut active = Vec::new();
    for row in tx.read(CHANGED, revisions).await? {
        match row.int(1) {
            0 => active.push(seq_index(row.int(0))),
            new => index.redirect(seq_index(row.int(0)), seq_index(new)),
        }
    }
    for page in active.chunks(load::PAGE) {
        load::read(tx, context, page).await?.iter().for_each(|state| index.update_person(state));
    }
    tx.read(RELEASED, revisions).await?.iter().for_each(|row| index.release(row.str(0)));
    for row in tx.read(CHANGED_MOVED, revisions).await? {
        index.put(&context.open_index_entry(&row.text(1))?, seq_index(row.int(2)));
    }
    for row in tx.read(CHANGED_NAMES, revisions).await? {
        index.names.insert(row.int(0), count(&row));
    }
    Ok(())
}

/// Reads the record count from a row of name counts.
fn count(row: &Row) -> u32 {
    u32::try_from(row.int(1)).unwrap_or(u32::MAX)
}
