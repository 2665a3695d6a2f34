//! Writes a batch to a table exactly once, using an intent log.
//!
//! The steps are: look up, encode, claim, upload, commit, mark. The batch is recorded in the database before the commit, with
//! a transaction number of the writer's application id.
//!
//! Any writer that finds a pending batch looks for that number in the table. If it is there, the batch is done. Otherwise the
//! writer commits a fence and deletes the batch. The fence is an empty commit that repeats the table's last number. It takes
//! the log entry of a late commit, so a writer that is still alive fails.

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
    columns::Columns,
    error::{Error, MISSING},
    file::{self, Stats},
    intent_log::IntentLog,
    repository::{Batch, LastTransaction},
    rows::Rows,
    step::WriteStep,
    table::Table,
};
use model::{
    clock,
    event::{Delivery, Outcome},
};

/// The number of attempts when other writers have claimed part of a batch.
const ATTEMPTS: usize = 4;
/// The number of rows converted before yielding to other tasks.
const ROWS_AT_ONCE: usize = 512;

/// The writer of one table. It handles one batch at a time.
pub(super) struct Writer {
    pub table: Table,
    pub columns: Columns,
    pub intent_log: IntentLog,
    pub options: Arc<LakeOptions>,
    /// `civilhub-<writer>/<dataset>`.
    pub app_id: String,
    /// The last transaction number used.
    pub transaction: i64,
    /// The table version at which `transaction` was known to be the last number. Maintenance may advance the table without
    /// checking.
    pub known_at: Option<u64>,
    /// An upper bound on the `row_taken_at` of written rows, in Unix milliseconds. It may come from another machine's clock.
    pub taken_by: i64,
    /// Bytes of the log and of replaced files, when they were last counted.
    pub history_bytes: i64,
}

/// A batch converted to Arrow columns.
struct EncodedBatch {
    rows: RecordBatch,
    deliveries: Vec<String>,
    taken_by: i64,
}

impl Writer {
    /// Completes or discards the batch that this writer left pending in the intent log, if any. Then loads the writer's last
    /// Delta transaction number from the intent log and the table.
    pub(super) async fn recover(&mut self) -> Result<(), Error> {
        // No fence can be written to a table with unsupported features. Leave its batch pending, so that the hub can start.
        if let Some(pending) =
            self.intent_log.pending(&self.app_id).await?.filter(|_| self.table.reject_unsupported_features().is_ok())
        {
            self.resolve(&pending).await?;
        }
        let LastTransaction { txn_version: last, taken_by } = self.intent_log.last_transaction(&self.app_id).await?;
        self.transaction = self.sync_with_table(&self.app_id.clone()).await?.max(last);
        self.known_at = self.table.version();
        self.taken_by = self.taken_by.max(taken_by);
        Ok(())
    }

    /// Reopens the table if its Delta log was replaced, as by mounting a share, and marks the committed batches that the new
    /// log lacks as missing in the intent log.
    pub(super) async fn reopen_if_replaced(&mut self) -> Result<(), Error> {
        if self.table.is_in_place().await? {
            return Ok(());
        }
        // Boxed, because this large and rare future would otherwise enlarge every batch's future.
        let table = self.table.reopen(&self.columns, &self.options).boxed().await?;
        self.table = table;
        self.known_at = None;
        tracing::warn!(dataset = %self.table.dataset, "a table's log was replaced, reloading it");
        self.sync_with_table(&self.app_id.clone()).await.map(drop)
    }

    /// Refreshes the Delta table and returns its last transaction number for the writer `app_id`. If the database lists later
    /// batches as committed, the table has lost them, and they are marked as missing. Such a loss can be detected only until
    /// the next commit raises the table's number.
    async fn sync_with_table(&mut self, app_id: &str) -> Result<i64, Error> {
        // Read the intent log first, so that a concurrent commit is not mistaken for a missing batch.
        let (done, was_missing) = self.intent_log.last_done(app_id).await?;
        self.table.refresh().await?;
        let found = self.table.transaction(app_id).await?;
        if (found < done || was_missing) && self.intent_log.mark_missing(app_id, found, done).await? > 0 {
            tracing::error!(dataset = %self.table.dataset, code = %MISSING, "the table lacks rows that have a receipt");
        }
        Ok(found)
    }

    /// Settles a batch whose commit outcome is unknown. If the Delta table has its transaction number, marks it as committed.
    /// Otherwise writes an empty commit that blocks a late write of the batch, and deletes the batch from the intent log.
    pub(super) async fn resolve(&mut self, pending: &Batch) -> Result<(), Error> {
        for _ in 0..ATTEMPTS {
            let found = self.sync_with_table(&pending.app_id).await?;
            if found >= pending.txn_version {
                // The process may have died between the commit and its flush.
                self.table.flush_commit(self.table.version().unwrap_or_default()).await?;
                tracing::info!(dataset = %pending.dataset, transaction = pending.txn_version, "a pending batch was found in the table");
                return self.intent_log.finish(pending, -1).await;
            }
            let fence = Transaction::new(&pending.app_id, found);
            match self.table.append(Vec::new(), fence).await {
                Ok(_) => {
                    tracing::info!(dataset = %pending.dataset, transaction = pending.txn_version, "a pending batch is not in the table and was discarded");
                    return self.intent_log.forget(pending).await;
                }
                Err(Error::Conflict { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Err(Error::Conflict { dataset: pending.dataset.clone() })
    }

    fn reached(&self, step: WriteStep) -> Result<(), Error> {
        if self.options.step_hook.goes_on(step) { Ok(()) } else { Err(Error::Stopped) }
    }

    /// Maps the id of each delivery in `batch` that is already in the table to the committed batch that wrote it. First
    /// completes or discards any pending batch that contains one of the deliveries.
    async fn existing_batches(&mut self, batch: &[&Delivery]) -> Result<HashMap<String, Batch>, Error> {
        for _ in 0..ATTEMPTS {
            let existing = self.intent_log.batches_of(batch.iter().map(|delivery| delivery.id.as_str())).await?;
            let mut pending: Vec<&Batch> = existing.values().filter(|batch| !batch.done).collect();
            pending.sort_by_key(|batch| batch.id);
            pending.dedup();
            if pending.is_empty() {
                return Ok(existing);
            }
            for batch in pending {
                self.resolve(batch).await?;
            }
        }
        Err(Error::Conflict { dataset: self.table.dataset.clone() })
    }

    /// Converts the deliveries that have no entry in `outcomes` to Arrow columns, and adds an entry for each: a rejection if it
    /// is invalid, or else `Delivered` with an empty receipt that the caller fills in.
    async fn encode(&self, batch: &[&Delivery], outcomes: &mut HashMap<String, Outcome>) -> Result<EncodedBatch, Error> {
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
                        // A delivery that appears twice in a batch gives one row. The receipt is filled in later.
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
        Ok(EncodedBatch { rows, deliveries, taken_by })
    }

    /// Stores the batch as pending in the intent log, uploads its Parquet file, commits that to the Delta table and marks the
    /// batch as committed. Returns `None` if another writer interfered and the caller must retry.
    async fn commit(&mut self, encoded: &EncodedBatch) -> Result<Option<Batch>, Error> {
        if !self.table.is_log_complete().await? {
            // Reload the table from its log, as a reader would.
            self.table.delta.state = None;
        }
        // Clear it first, so that an interrupted check is repeated.
        self.known_at = self.known_at.filter(|&version| self.table.version() == Some(version));
        // Never refresh after the claim, because a fence only stops commits based on an earlier state.
        if self.known_at.is_none() && self.sync_with_table(&self.app_id.clone()).await? > self.transaction {
            // The intent log would not reject the number once it has pruned all batches.
            return self.recover().await.map(|()| None);
        }
        let number = self.transaction + 1;
        let Some(batch) =
            self.intent_log.claim(&self.table.dataset, &self.app_id, number, &encoded.deliveries, encoded.taken_by).await?
        else {
            self.recover().await?;
            return Ok(None);
        };
        self.taken_by = encoded.taken_by;
        self.reached(WriteStep::Claimed)?;
        let ingest_date = clock::iso_date(clock::today());
        let path = file::new_path(&ingest_date, "part");
        let bytes = match self.put(&path, &encoded.rows).await {
            Ok(bytes) => bytes,
            Err(error) => {
                // No commit was attempted, so none can arrive late.
                self.intent_log.forget(&batch).await?;
                return Err(error);
            }
        };
        self.reached(WriteStep::FileWritten)?;
        if let Err(error) = self.table.confirm(&path).await {
            // If left pending, the batch would be looked up in the other table, which may already be past its number.
            self.intent_log.forget(&batch).await?;
            return Err(error);
        }
        let mut stats = Stats::default();
        stats.add(&encoded.rows);
        let add = Action::Add(stats.action(&path, bytes, &ingest_date, true));
        let version = match self.table.append(vec![add], Transaction::new(&self.app_id, number)).await {
            // Only a new claim may be based on a newer state.
            Err(Error::Conflict { .. }) => return self.recover().await.map(|()| None),
            committed => committed?,
        };
        self.transaction = number;
        self.known_at = Some(version);
        self.reached(WriteStep::Committed)?;
        self.intent_log.finish(&batch, i64::try_from(version).unwrap_or(-1)).await?;
        self.reached(WriteStep::Marked)?;
        Ok(Some(batch))
    }

    async fn put(&self, path: &Path, rows: &RecordBatch) -> Result<u64, Error> {
        let failed = |reason: String| Error::reason(&self.table.dataset, reason);
        // Encode on this thread, because each blocking-pool thread would keep the memory that it once used for this.
        let bytes = file::encode(rows).map_err(|error| failed(error.to_string()))?;
        let size = bytes.len() as u64;
        let store = self.table.delta.object_store();
        self.table.limited(store.put(path, bytes.into())).await?.map_err(|error| failed(error.to_string()))?;
        self.table.flush(path).await?;
        Ok(size)
    }
}

/// Writes deliveries to the writer's Delta table, skipping any that were written before, and returns an outcome per delivery
/// id. The commit runs in its own task, so a cancelled caller cannot interrupt it.
pub(super) async fn write(mut writer: OwnedMutexGuard<Writer>, batch: &[&Delivery]) -> Result<HashMap<String, Outcome>, Error> {
    writer.reopen_if_replaced().await?;
    // Check before claiming a batch, because the fence commit that would undo the claim would fail too.
    writer.table.reject_unsupported_features()?;
    for _ in 0..ATTEMPTS {
        let existing = writer.existing_batches(batch).await?;
        writer.reached(WriteStep::LookedUp)?;
        let mut outcomes: HashMap<String, Outcome> =
            existing.into_iter().map(|(id, batch)| (id, Outcome::Delivered { receipt: batch.receipt() })).collect();
        let encoded = writer.encode(batch, &mut outcomes).await?;
        writer.reached(WriteStep::Encoded)?;
        if encoded.deliveries.is_empty() {
            return Ok(outcomes);
        }
        let dataset = writer.table.dataset.clone();
        let task = tokio::spawn(async move {
            let committed = writer.commit(&encoded).await;
            (writer, encoded, committed)
        });
        let (returned, encoded, committed) = task.await.map_err(|error| Error::reason(&dataset, error))?;
        if let Some(batch) = committed? {
            for id in encoded.deliveries {
                outcomes.insert(id, Outcome::Delivered { receipt: batch.receipt() });
            }
            return Ok(outcomes);
        }
        writer = returned;
    }
    Err(Error::Conflict { dataset: writer.table.dataset.clone() })
}
