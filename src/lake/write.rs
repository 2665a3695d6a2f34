//! The way of one batch into one table, exactly once by intent.
//!
//! Look up, encode, claim, put the file, commit, mark. The batch is noted in the store before the table has it,
//! and carries a transaction number of the writer's application id. Whoever finds an open batch (this process after
//! a failure, the next one after a crash, another writer to which the bus gave the delivery) asks the table for that
//! number: there means done, not there means forgotten, after a fence. The fence is a commit that repeats the table's
//! last number: it takes the log entry that a late commit would have taken, and makes a writer that is still alive fail.

use std::{collections::HashMap, sync::Arc};

use deltalake_core::{
    arrow::array::RecordBatch,
    kernel::{Action, Transaction},
    logstore::object_store::{ObjectStoreExt as _, path::Path},
};
use futures_util::FutureExt as _;
use tokio::sync::OwnedMutexGuard;

use super::{
    LakeOptions,
    book::{Batch, Book},
    columns::Columns,
    error::{Error, MISSING},
    file::{self, Stats},
    rows::Rows,
    step::Step,
    table::Table,
};
use base::{
    clock,
    envelope::{Delivery, Outcome},
};

/// How often a batch is looked up again because others had part of it.
const ATTEMPTS: usize = 4;
/// Rows between two chances for other tasks while columns are built.
const ROWS_AT_ONCE: usize = 512;

/// The writer of one table; one batch at a time.
pub(super) struct Writer {
    pub table: Table,
    pub columns: Columns,
    pub book: Book,
    pub options: Arc<LakeOptions>,
    /// `civilhub-<writer>/<dataset>`.
    pub app_id: String,
    /// The last transaction number used.
    pub transaction: i64,
    /// The version of the table at which that number was known to be the last. Upkeep reads on without asking.
    pub known_at: Option<u64>,
    /// Milliseconds since 1970 before which its rows were taken; another machine's clock may have said so.
    pub taken_by: i64,
    /// Bytes of the log and of replaced files, when they were last counted.
    pub history: i64,
}

/// What a batch looks like once its columns are made.
struct Encoded {
    rows: RecordBatch,
    deliveries: Vec<String>,
    taken_by: i64,
}

impl Writer {
    /// Settles what an earlier run left open, and learns the last transaction number.
    pub(super) async fn recover(&mut self) -> Result<(), Error> {
        // No fence can be written to a table with such features: its batch stays open, and the hub starts.
        if let Some(open) = self.book.pending(&self.app_id).await?.filter(|_| self.table.refuse_foreign_features().is_ok()) {
            self.resolve(&open).await?;
        }
        let (last, taken_by) = self.book.last_transaction(&self.app_id).await?;
        self.transaction = self.look(&self.app_id.clone()).await?.max(last);
        self.known_at = self.table.version();
        self.taken_by = self.taken_by.max(taken_by);
        Ok(())
    }

    /// Goes on with the table that is there, if another has taken the place of its own, and notes what that one lacks.
    pub(super) async fn follow(&mut self) -> Result<(), Error> {
        if self.table.is_in_place().await? {
            return Ok(());
        }
        // Boxed: it is large and rare, and would be a part of the future of every batch.
        let table = self.table.reopen(&self.columns, &self.options).boxed().await?;
        self.table = table;
        self.known_at = None;
        tracing::warn!(dataset = %self.table.dataset, "the log of a table is not the one that was read, and is read anew");
        self.look(&self.app_id.clone()).await.map(drop)
    }

    /// The last transaction number that the table has now. Batches that are done and beyond it are noted as missing, and only
    /// now can they be: the next commit carries a greater number than all of them.
    async fn look(&mut self, app_id: &str) -> Result<i64, Error> {
        // The book first: what another process commits meanwhile is not missing.
        let (done, was_missing) = self.book.last_done(app_id).await?;
        self.table.refresh().await?;
        let found = self.table.transaction(app_id).await?;
        if (found < done || was_missing) && self.book.compare(app_id, found, done).await? > 0 {
            tracing::error!(dataset = %self.table.dataset, code = %MISSING, "the table lacks rows that have a receipt");
        }
        Ok(found)
    }

    /// Finishes or forgets an open batch, by asking the table.
    pub(super) async fn resolve(&mut self, open: &Batch) -> Result<(), Error> {
        for _ in 0..ATTEMPTS {
            let found = self.look(&open.app_id).await?;
            if found >= open.txn_version {
                // The process may have died between the commit and its flush.
                self.table.flush_commit(self.table.version().unwrap_or_default()).await?;
                tracing::info!(dataset = %open.dataset, transaction = open.txn_version, "open batch found in the table");
                return self.book.finish(open, -1).await;
            }
            let fence = Transaction::new(&open.app_id, found);
            match self.table.append(Vec::new(), fence).await {
                Ok(_) => {
                    tracing::info!(dataset = %open.dataset, transaction = open.txn_version, "open batch forgotten: not in the table");
                    return self.book.forget(open).await;
                }
                Err(Error::Conflict { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Err(Error::Conflict { dataset: open.dataset.clone() })
    }

    fn reached(&self, step: Step) -> Result<(), Error> {
        if self.options.watch.goes_on(step) { Ok(()) } else { Err(Error::Stopped) }
    }

    /// The batches that already carry some of the deliveries; open ones are settled first.
    async fn known(&mut self, batch: &[&Delivery]) -> Result<HashMap<String, Batch>, Error> {
        for _ in 0..ATTEMPTS {
            let known = self.book.known(batch.iter().map(|delivery| delivery.id.as_str())).await?;
            let mut open: Vec<&Batch> = known.values().filter(|batch| !batch.done).collect();
            open.sort_by_key(|batch| batch.id);
            open.dedup();
            if open.is_empty() {
                return Ok(known);
            }
            for batch in open {
                self.resolve(batch).await?;
            }
        }
        Err(Error::Conflict { dataset: self.table.dataset.clone() })
    }

    /// Makes columns of what is new; what does not fit is refused on the spot.
    async fn encode(&self, batch: &[&Delivery], outcomes: &mut HashMap<String, Outcome>) -> Result<Encoded, Error> {
        let mut rows = Rows::new(&self.columns, batch.len()).not_before(self.taken_by);
        let mut deliveries = Vec::with_capacity(batch.len());
        for part in batch.chunks(ROWS_AT_ONCE) {
            for delivery in part {
                let id = delivery.id.as_str();
                if outcomes.contains_key(id) {
                    continue;
                }
                match rows.push(delivery) {
                    Ok(()) => {
                        deliveries.push(id.to_owned());
                        // The same delivery twice in one batch is one row; the outcome is filled in at the end.
                        outcomes.insert(id.to_owned(), Outcome::Delivered { receipt: String::new() });
                    }
                    Err(fault) => {
                        outcomes.insert(id.to_owned(), Outcome::Refused(*fault));
                    }
                }
            }
            tokio::task::yield_now().await;
        }
        debug_assert_eq!(rows.len(), deliveries.len());
        let taken_by = rows.taken_by();
        let rows = rows.finish().map_err(|error| Error::reason(&self.table.dataset, error))?;
        Ok(Encoded { rows, deliveries, taken_by })
    }

    /// Claims, writes and commits; the batch that carries the deliveries, or `None` when others came between.
    async fn commit(&mut self, encoded: &Encoded) -> Result<Option<Batch>, Error> {
        if !self.table.is_followed().await? {
            // The table is read anew, as a reader would.
            self.table.delta.state = None;
        }
        // Forgotten first, so that a look that breaks off is made again.
        self.known_at = self.known_at.filter(|&version| self.table.version() == Some(version));
        // Never after the claim: a fence stops only a commit that stands on a state from before it.
        if self.known_at.is_none() && self.look(&self.app_id.clone()).await? > self.transaction {
            // The book would not refuse the number once it has forgotten all batches.
            return self.recover().await.map(|()| None);
        }
        let number = self.transaction + 1;
        let Some(batch) =
            self.book.claim(&self.table.dataset, &self.app_id, number, &encoded.deliveries, encoded.taken_by).await?
        else {
            self.recover().await?;
            return Ok(None);
        };
        self.taken_by = encoded.taken_by;
        self.reached(Step::Claimed)?;
        let ingest_date = clock::iso_date(clock::today());
        let path = file::new_path(&ingest_date, "part");
        let bytes = match self.put(&path, &encoded.rows).await {
            Ok(bytes) => bytes,
            Err(error) => {
                // No commit was tried, so nothing can arrive late.
                self.book.forget(&batch).await?;
                return Err(error);
            }
        };
        self.reached(Step::FileWritten)?;
        if let Err(error) = self.table.confirm(&path).await {
            // Left open it would be looked for in the other table, which may be past its number.
            self.book.forget(&batch).await?;
            return Err(error);
        }
        let mut stats = Stats::default();
        stats.add(&encoded.rows);
        let add = Action::Add(stats.action(&path, bytes, &ingest_date, true));
        let version = match self.table.append(vec![add], Transaction::new(&self.app_id, number)).await {
            // Only a new claim may stand on a newer state.
            Err(Error::Conflict { .. }) => return self.recover().await.map(|()| None),
            committed => committed?,
        };
        self.transaction = number;
        self.known_at = Some(version);
        self.reached(Step::Committed)?;
        self.book.finish(&batch, i64::try_from(version).unwrap_or(-1)).await?;
        self.reached(Step::Marked)?;
        Ok(Some(batch))
    }

    async fn put(&self, path: &Path, rows: &RecordBatch) -> Result<u64, Error> {
        let failed = |reason: String| Error::reason(&self.table.dataset, reason);
        // Here, among other bulk work: of the threads for what blocks each would keep the memory that it once took for this.
        let bytes = file::encode(rows).map_err(|error| failed(error.to_string()))?;
        let size = bytes.len() as u64;
        let store = self.table.delta.object_store();
        self.table.limited(store.put(path, bytes.into())).await?.map_err(|error| failed(error.to_string()))?;
        self.table.flush(path).await?;
        Ok(size)
    }
}

/// Writes one batch; one outcome per delivery id. The part that changes anything runs in a task of its own: a caller
/// that stops waiting does not stop it half-way.
pub(super) async fn write(mut writer: OwnedMutexGuard<Writer>, batch: &[&Delivery]) -> Result<HashMap<String, Outcome>, Error> {
    writer.follow().await?;
    // Before a batch is noted: the commit that would forget it fails too.
    writer.table.refuse_foreign_features()?;
    for _ in 0..ATTEMPTS {
        let known = writer.known(batch).await?;
        writer.reached(Step::LookedUp)?;
        let mut outcomes: HashMap<String, Outcome> =
            known.into_iter().map(|(id, batch)| (id, Outcome::Delivered { receipt: batch.receipt() })).collect();
        let encoded = writer.encode(batch, &mut outcomes).await?;
        writer.reached(Step::Encoded)?;
        if encoded.deliveries.is_empty() {
            return Ok(outcomes);
        }
        let dataset = writer.table.dataset.clone();
        let task = tokio::spawn(async move {
            let committed = writer.commit(&encoded).await;
            (writer, encoded, committed)
        });
        let (back, encoded, committed) = task.await.map_err(|error| Error::reason(&dataset, error))?;
        if let Some(batch) = committed? {
            for id in encoded.deliveries {
                outcomes.insert(id, Outcome::Delivered { receipt: batch.receipt() });
            }
            return Ok(outcomes);
        }
        writer = back;
    }
    Err(Error::Conflict { dataset: writer.table.dataset.clone() })
}
