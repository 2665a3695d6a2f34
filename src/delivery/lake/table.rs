//! One Delta table, with its state cached and updated incrementally.
//!
//! The log is not replayed for each batch. When the outcome of an operation is unknown, the state is dropped and reloaded at
//! the next use.

mod log;
mod open;
mod retention;

use std::time::Duration;

use bytes::Bytes;
use deltalake_core::{
    DeltaTable, DeltaTableError,
    kernel::LogicalFileView,
    kernel::{
        Action, Transaction,
        transaction::{CommitBuilder, CommitProperties, PROTOCOL, TransactionError},
    },
    logstore::{
        commit_uri_from_version,
        object_store::{Error as StorageError, ObjectStoreExt as _, path::Path},
    },
    protocol::{DeltaOperation, SaveMode},
    table::state::DeltaTableState,
};

use super::{
    columns::INGEST_DATE,
    durable::FileSyncer,
    error::{Error, FOREIGN_FEATURE},
};
use errors::{Fault, Faults};

/// The timeout multiplier for operations that read a whole table.
const LONG_TIMEOUT_FACTOR: u32 = 20;

/// One table and its loaded state.
#[derive(Clone)]
pub(super) struct Table {
    pub dataset: String,
    pub delta: DeltaTable,
    durable: FileSyncer,
    /// The version and content of the last commit read from a local directory, which identify its log. The library would
    /// apply its state to any other log.
    ///
    /// Device and inode cannot be used: they change on some shares, and a new directory can reuse them.
    last_commit: Option<(u64, Bytes)>,
    timeout: Duration,
}

/// Awaits a storage operation, and fails with `Error::TimedOut` for `dataset` if it takes longer than `limit`.
pub(super) async fn limited<T>(dataset: &str, limit: Duration, work: impl Future<Output = T>) -> Result<T, Error> {
    let timed_out = |_| Error::TimedOut { dataset: dataset.to_owned(), seconds: limit.as_secs() };
    tokio::time::timeout(limit, work).await.map_err(timed_out)
}

/// Loads the table's state up to the latest commit in its Delta log and caches its file list, which maintenance would otherwise
/// reread every minute.
async fn update(delta: &mut DeltaTable) -> Result<(), DeltaTableError> {
    delta.update_state().await?;
    delta.state = Some(DeltaTableState::new(delta.eager_snapshot().await?));
    Ok(())
}

impl Table {
    /// Loads the commits that any writer has made since the last refresh.
    pub(super) async fn refresh(&mut self) -> Result<(), Error> {
        let mut delta = self.delta.clone();
        if !self.is_log_complete().await? {
            delta.state = None;
        }
        let read = self.limited(update(&mut delta)).await?;
        read.map_err(|error| self.error(error))?;
        self.remember_last_commit(delta.version()).await?;
        self.delta = delta;
        Ok(())
    }

    /// Discards the cached table state and rebuilds it from the Delta log, as a new reader would.
    pub(super) async fn reload_from_log(&mut self) -> Result<(), Error> {
        let mut delta = self.delta.clone();
        delta.state = None;
        let read = self.with_long_timeout(update(&mut delta)).await?;
        read.map_err(|error| self.error(error))?;
        self.delta = delta;
        Ok(())
    }

    /// Returns whether the Delta log at the table's local path is still the log that was last read. Mounting or unmounting a
    /// network share replaces it. Always true for an object store.
    pub(super) async fn is_in_place(&self) -> Result<bool, Error> {
        let Some((version, text)) = &self.last_commit else { return Ok(true) };
        Ok(self.entry(*version).await?.as_ref() == Some(text))
    }

    /// Checks, before a commit, that the new data `file` exists and that the table's Delta log has not been replaced. Mounting
    /// a share over the folder can swap in a copy of the table that has the log but not the file. Does nothing for an object
    /// store.
    pub(super) async fn confirm(&self, file: &Path) -> Result<(), Error> {
        if self.last_commit.is_none() {
            return Ok(());
        }
        let store = self.delta.object_store();
        self.limited(store.head(file)).await?.map_err(|error| Error::reason(&self.dataset, error))?;
        self.check_log_not_replaced().await
    }

    async fn remember_last_commit(&mut self, version: Option<u64>) -> Result<(), Error> {
        let Some(version) = version.filter(|_| self.delta.table_url().scheme() == "file") else { return Ok(()) };
        let text = self.entry(version).await?;
        // Check afterwards, so that the old and the new commit are known to be from the same log.
        self.check_log_not_replaced().await?;
        self.last_commit = text.map(|text| (version, text));
        Ok(())
    }

    async fn check_log_not_replaced(&self) -> Result<(), Error> {
        if self.is_in_place().await? { Ok(()) } else { Err(Error::reason(&self.dataset, "its log was replaced by another one")) }
    }

    /// Returns the content of the Delta log's commit file for `version`, or `None` if that file is missing.
    async fn entry(&self, version: u64) -> Result<Option<Bytes>, Error> {
        let (store, path) = (self.delta.object_store(), commit_uri_from_version(Some(version)));
        let read = async { store.get(&path).await?.bytes().await };
        match self.limited(read).await? {
            Ok(text) => Ok(Some(text)),
            Err(StorageError::NotFound { .. }) => Ok(None),
            Err(error) => Err(Error::reason(&self.dataset, error)),
        }
    }

    /// Loads the table's state from its Delta log if an earlier operation dropped the cached state.
    async fn loaded(&mut self) -> Result<(), Error> {
        if self.delta.state.is_none() { self.refresh().await } else { Ok(()) }
    }

    /// Fails if another engine enabled a writer feature that the hub does not support.
    ///
    /// This includes two that the library accepts: deletion vectors, whose deleted rows a merge would restore, and
    /// catalog-managed commits, because the hub has no catalog.
    pub(super) fn reject_unsupported_features(&self) -> Result<(), Error> {
        let Some(state) = &self.delta.state else { return Ok(()) };
        let has = |feature| state.protocol().writer_features().into_iter().flatten().any(|one| one.to_string() == feature);
        let features = match PROTOCOL.can_write_to(state) {
            Err(error) => error.to_string(),
            Ok(()) if has("deletionVectors") => "deletion vectors".to_owned(),
            Ok(()) if has("catalogManaged") => "commits through a catalog".to_owned(),
            Ok(()) => return Ok(()),
        };
        let message = format!("the table of `{}` uses Delta features that the hub cannot write ({features})", self.dataset);
        let hint =
            "stop the hub and restore its `_delta_log` to the state before they were enabled, or move the table out of the lake";
        Err(Faults(vec![Fault::new(FOREIGN_FEATURE, message).hint(hint)]).into())
    }

    pub(super) fn version(&self) -> Option<u64> {
        self.delta.version()
    }

    /// Returns the last transaction number that the loaded Delta table has for the writer `app_id`, or 0 if it has none.
    pub(super) async fn transaction(&self, app_id: &str) -> Result<i64, Error> {
        let state = self.delta.state().map_err(|error| self.error(error))?;
        let log = self.delta.log_store();
        let found = self.limited(state.transaction_version(log.as_ref(), app_id)).await?;
        Ok(found.map_err(|error| self.error(error))?.unwrap_or(0))
    }

    /// Commits `actions` as an append tagged with the writer's Delta `transaction`, and returns the new table version.
    /// Concurrent appends by other writers are allowed.
    ///
    /// Returns [`Error::Conflict`] after a concurrent commit with the same application id, or a concurrent column change.
    /// Beyond a column change, the Delta library would not notice an empty commit that was written to block this write.
    pub(super) async fn append(&mut self, actions: Vec<Action>, transaction: Transaction) -> Result<u64, Error> {
        let write =
            DeltaOperation::Write { mode: SaveMode::Append, partition_by: Some(vec![INGEST_DATE.to_owned()]), predicate: None };
        match self.commit(actions, write, properties().with_application_transaction(transaction)).await? {
            Ok(version) => Ok(version),
            Err(TransactionError::CommitConflict(_) | TransactionError::MaxCommitAttempts(_)) => {
                self.delta.state = None;
                Err(Error::Conflict { dataset: self.dataset.clone() })
            }
            Err(error) => Err(Error::table(&self.dataset, error)),
        }
    }

    /// Commits a compaction directly on top of the loaded table version, and returns the new version, or `None` if another
    /// commit came first. It never retries, because the Delta library's own conflict check misses two compactions that remove
    /// the same file.
    pub(super) async fn rewrite(
        &mut self,
        actions: Vec<Action>,
        target_bytes: u64,
        transaction: Transaction,
    ) -> Result<Option<u64>, Error> {
        let optimize = DeltaOperation::Optimize { predicate: None, target_size: i64::try_from(target_bytes).unwrap_or(i64::MAX) };
        let properties = properties().with_max_retries(0).with_application_transaction(transaction);
        match self.commit(actions, optimize, properties).await? {
            Ok(version) => Ok(Some(version)),
            Err(TransactionError::CommitConflict(_) | TransactionError::MaxCommitAttempts(_)) => Ok(None),
            Err(error) => Err(Error::table(&self.dataset, error)),
        }
    }

    /// Commits `actions` to the Delta log, fsyncs the commit, and returns the new table version. The inner error is a rejected
    /// transaction. The outer error means that the outcome is unknown or the storage failed.
    async fn commit(
        &mut self,
        actions: Vec<Action>,
        operation: DeltaOperation,
        properties: CommitProperties,
    ) -> Result<Result<u64, TransactionError>, Error> {
        self.loaded().await?;
        let log = self.delta.log_store();
        let committed = {
            let state = self.delta.state().map_err(|error| self.error(error))?;
            let commit = CommitBuilder::from(properties).with_actions(actions).build(Some(state), log, operation);
            let write = async { commit.into_prepared_commit_future().await?.await };
            self.limited(write).await
        };
        let committed = match committed {
            Ok(Ok(committed)) => committed,
            Ok(Err(DeltaTableError::Transaction { source })) => return Ok(Err(source)),
            failed => {
                self.delta.state = None;
                failed?.map_err(|error| self.error(error))?;
                return Err(Error::Conflict { dataset: self.dataset.clone() });
            }
        };
        let version = committed.version;
        // The rows are now in the table. A failure from here on leaves the batch pending, and recovery finds it.
        self.flush_commit(version).await?;
        // Reload the commit, so that no receipt is issued for an unreadable one.
        self.delta.state = None;
        let done = self.limited(committed.into_future()).await?.map_err(|error| self.error(error))?;
        self.delta.state = Some(done.snapshot);
        self.remember_last_commit(Some(version)).await?;
        Ok(Ok(version))
    }

    /// Fsyncs the Delta log's commit file for `version`. Does nothing for an object store.
    pub(super) async fn flush_commit(&self, version: u64) -> Result<(), Error> {
        self.flush(&commit_uri_from_version(Some(version))).await
    }

    /// Fsyncs a file of the table.
    pub(super) async fn flush(&self, file: &Path) -> Result<(), Error> {
        self.limited(self.durable.flush(file)).await?.map_err(|error| Error::reason(&self.dataset, error))
    }

    /// Returns the total size of the table's current data files in bytes, or 0 if they cannot be listed.
    pub(super) async fn bytes(&self) -> i64 {
        self.files().await.map_or(0, |files| files.iter().map(LogicalFileView::size).sum())
    }

    /// Returns the table's current data files.
    pub(super) async fn files(&self) -> Result<Vec<LogicalFileView>, Error> {
        let state = self.with_long_timeout(self.delta.eager_snapshot()).await?.map_err(|error| self.error(error))?;
        Ok(state.log_data().iter().collect())
    }

    pub(super) async fn with_long_timeout<T>(&self, work: impl Future<Output = T>) -> Result<T, Error> {
        limited(&self.dataset, self.timeout * LONG_TIMEOUT_FACTOR, work).await
    }

    pub(super) async fn limited<T>(&self, work: impl Future<Output = T>) -> Result<T, Error> {
        limited(&self.dataset, self.timeout, work).await
    }

    pub(super) fn error(&self, error: DeltaTableError) -> Error {
        Error::table(&self.dataset, error)
    }
}

/// Returns Delta commit properties that turn off automatic checkpoints and log cleanup, because [`super::maintain`] performs
/// those tasks.
fn properties() -> CommitProperties {
    CommitProperties::default().with_create_checkpoint(false).with_cleanup_expired_logs(Some(false))
}
