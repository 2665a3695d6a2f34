//! The lake target: one Delta table per dataset under `<root>/<dataset>/`, partitioned by ingest date.
//!
//! Every delivery becomes exactly one row, even across crashes (see [`write`]). The columns come from the dataset's JSON
//! Schema (see [`columns`]). A value that does not fit is rejected with an error that names the field, and nothing is dropped
//! silently. [`LakeTarget::run_maintenance`] compacts small files.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use serde_json::Value;
use tokio::sync::Mutex;
use url::Url;

use self::{
    intent_log::IntentLog,
    location::{location, table_url},
    maintain::{MaintenanceRound, SweepSchedule},
    table::Table,
    write::Writer,
};
use db::Store;
use errors::{Fault, Faults};
use model::{
    clock,
    event::{Delivery, Outcome, Target},
};

mod bucket;
mod call_limit;
mod cell;
mod checkpoint;
pub mod columns;
mod compact;
mod compaction_plan;
mod counts;
mod disk;
mod durable;
mod entry;
mod error;
mod file;
mod intent_log;
mod location;
mod maintain;
mod merge;
mod missing;
mod mount;
mod options;
mod parquet_compat;
mod partial;
mod redact_error;
mod repository;
mod rows;
pub mod step;
mod storage;
mod sweep;
mod table;
#[cfg(test)]
mod tests;
mod write;

pub use bucket::files;
pub use compact::Compacted;
pub use counts::counts;
pub use error::{
    CONFLICT, Error, FOREIGN_FEATURE, INCOMPATIBLE, LOCATION, MISSING, NO_ACCESS, NOT_MOUNTED, OVERWRITES, SCHEMA, STOPPED,
    TIMED_OUT, TYPE_MISMATCH, UNKNOWN_DATASET, UNREACHABLE,
};
pub use intent_log::busiest;
pub use maintain::MaintenanceReport;
pub use missing::{MissingRows, missing};
pub use mount::check_mounted;
pub use options::LakeOptions;
pub use storage::{access, check_folder_name, endpoint};

/// The JSON Schema from which a dataset's table gets its columns.
#[derive(Debug, Clone)]
pub struct LakeSchema {
    pub dataset: String,
    pub schema: Value,
}

impl LakeSchema {
    /// Pairs a dataset with the JSON Schema that defines the columns of its lake table. Every `$ref` in the schema must point
    /// into the same document.
    pub fn new(dataset: impl Into<String>, schema: Value) -> Self {
        Self { dataset: dataset.into(), schema }
    }
}

/// The lake as a receiver of deliveries. Share it behind an `Arc`: each table takes one batch at a time.
pub struct LakeTarget {
    writers: BTreeMap<String, Arc<Mutex<Writer>>>,
    options: Arc<LakeOptions>,
    intent_log: IntentLog,
    sweep: Mutex<SweepSchedule>,
    /// Serializes maintenance, because two runs would merge the same files.
    maintenance_lock: Mutex<()>,
}

impl LakeTarget {
    /// Opens the data lake at a directory or URL. Creates missing tables and columns, and completes or discards the writes that
    /// an earlier process left unfinished.
    ///
    /// # Errors
    /// [`NOT_MOUNTED`], a database or storage error, or all [`LOCATION`], [`SCHEMA`] and [`INCOMPATIBLE`] errors at once.
    pub async fn open(root: &str, store: Store, schemas: &[LakeSchema], options: LakeOptions) -> Result<Self, Error> {
        check_mounted(root, &store).await?;
        let root = location(root)?;
        storage::probe_conditional_writes(&root, &options.storage, options.time_limit).await?;
        let options = Arc::new(options);
        let intent_log = IntentLog(store);
        let mut writers = BTreeMap::new();
        let mut faults = Vec::new();
        for schema in schemas {
            match Self::writer(&root, schema, &intent_log, &options).await {
                Ok(writer) => {
                    writers.insert(schema.dataset.clone(), Arc::new(Mutex::new(writer)));
                }
                Err(Error::Faults(Faults(found))) => faults.extend(found),
                Err(error) => return Err(error),
            }
        }
        if !faults.is_empty() {
            return Err(Faults(faults).into());
        }
        repository::record_tables(&intent_log.0, writers.keys().map(String::as_str)).await?;
        Ok(Self { writers, options, intent_log, sweep: Mutex::default(), maintenance_lock: Mutex::default() })
    }

    async fn writer(
        root: &Url,
        schema: &LakeSchema,
        intent_log: &IntentLog,
        options: &Arc<LakeOptions>,
    ) -> Result<Writer, Error> {
        let dataset = schema.dataset.as_str();
        let columns = columns::Columns::of(schema).map_err(Faults)?;
        let url = table_url(root, dataset)?;
        let table = Table::open(dataset, url, &columns, options).await?;
        let app_id = format!("civilhub-{}/{dataset}", options.writer);
        let mut writer = Writer {
            table,
            columns,
            intent_log: intent_log.clone(),
            options: Arc::clone(options),
            app_id,
            transaction: 0,
            known_at: None,
            taken_by: 0,
            history_bytes: 0,
        };
        writer.recover().await?;
        Ok(writer)
    }

    /// Merges small files of the dataset's partition `ingest_date` (`yyyy-mm-dd`) into one file of at most `target_bytes`.
    /// Returns `None` if there are fewer than two such files. The rows are unchanged, and deliveries continue meanwhile.
    ///
    /// # Errors
    /// [`UNREACHABLE`], [`TIMED_OUT`] or [`CONFLICT`]. The table is then unchanged.
    pub async fn compact(&self, dataset: &str, ingest_date: &str, target_bytes: u64) -> Result<Option<Compacted>, Error> {
        match self.writers.get(dataset) {
            Some(writer) => compact::compact(writer, ingest_date, target_bytes).await,
            None => Err(Faults(vec![self.unknown(dataset)]).into()),
        }
    }

    /// Checkpoints, compacts and periodically vacuums all tables, repeating while files are being merged and `should_continue`
    /// returns true. Call it about once a minute.
    ///
    /// Every failure is passed to `on_error`. A failed table is skipped until the next call, because it would fail, perhaps
    /// slowly, in every round.
    pub async fn run_maintenance(&self, should_continue: impl Fn() -> bool, mut on_error: impl FnMut(Error)) {
        let _guard = self.maintenance_lock.lock().await;
        let mut failed = Vec::new();
        while should_continue() {
            let (done, failures) = self.round(&mut failed).await;
            failures.into_iter().for_each(&mut on_error);
            if done.compacted.is_empty() {
                return;
            }
        }
    }

    /// Runs one round of checkpointing, compaction and periodic vacuuming over all tables. It compacts at most one partition
    /// per table.
    ///
    /// # Errors
    /// The first failure. All other work is still done.
    pub async fn maintain(&self) -> Result<MaintenanceReport, Error> {
        let (done, failures) = self.round(&mut Vec::new()).await;
        failures.into_iter().next().map_or(Ok(done), Err)
    }

    /// Checkpoints and compacts each lake table once, vacuums the tables if a vacuum is due, and returns the report and errors.
    /// Datasets in `failed` are skipped, except in a round that vacuums. Each dataset that fails is added to `failed`.
    async fn round(&self, failed: &mut Vec<String>) -> (MaintenanceReport, Vec<Error>) {
        let sweeps = self.sweep.lock().await.is_due(&self.options);
        let mut round = MaintenanceRound::new(&self.options, sweeps);
        for (dataset, writer) in &self.writers {
            // Never skip a table during a sweep, because the next one is hours away.
            if (sweeps || !failed.contains(dataset)) && !round.table(writer).await {
                failed.push(dataset.clone());
            }
        }
        if sweeps && !failed.is_empty() {
            self.sweep.lock().await.retry_soon();
        }
        let remember = i64::try_from(self.options.dedup_window.as_millis()).unwrap_or(i64::MAX);
        round.end(self.intent_log.prune(clock::millis().saturating_sub(remember).max(0)).await)
    }

    /// Returns the size of all tables in bytes: their current data files, plus their logs and replaced files as measured by the
    /// last vacuum.
    pub async fn bytes(&self) -> i64 {
        let mut bytes = 0;
        for writer in self.writers.values() {
            let writer = writer.lock().await;
            bytes += writer.table.bytes().await + writer.history_bytes;
        }
        bytes
    }

    fn unknown(&self, dataset: &str) -> Fault {
        let known: Vec<_> = self.writers.keys().map(String::as_str).collect();
        Fault::new(UNKNOWN_DATASET, format!("the lake has no table for dataset `{dataset}`"))
            .expected(format!("one of {}", known.join(", ")))
            .hint("add its schema to `schemas/` and restart, or end the subscription")
    }

    async fn deliver_dataset(&self, dataset: &str, batch: &[&Delivery]) -> HashMap<String, Outcome> {
        let all = |outcome: Outcome| batch.iter().map(|delivery| (delivery.id.as_str().to_owned(), outcome.clone())).collect();
        let Some(writer) = self.writers.get(dataset) else { return all(Outcome::Refused(self.unknown(dataset))) };
        // A hung table keeps its lock until its own timeouts expire, so bound the wait here.
        let limit = self.options.time_limit * 4;
        let work = async { write::write(Arc::clone(writer).lock_owned().await, batch).await };
        let written = table::limited(dataset, limit, work).await.and_then(|written| written);
        written.unwrap_or_else(|error| {
            tracing::warn!(%dataset, deliveries = batch.len(), %error, "cannot write a batch to the lake");
            all(Outcome::Unavailable { fault: error.fault(), retry_after: None })
        })
    }
}

#[async_trait]
impl Target for LakeTarget {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        let mut datasets: BTreeMap<String, Vec<&Delivery>> = BTreeMap::new();
        for delivery in batch {
            datasets.entry(delivery.event.dataset_name().to_owned()).or_default().push(delivery);
        }
        let work = datasets.iter().map(|(dataset, batch)| self.deliver_dataset(dataset, batch));
        let mut outcomes: HashMap<String, Outcome> = HashMap::with_capacity(batch.len());
        for results in futures_util::future::join_all(work).await {
            outcomes.extend(results);
        }
        let missing = || Outcome::Unavailable {
            fault: Fault::new(UNREACHABLE, "no outcome was recorded for this delivery"),
            retry_after: None,
        };
        batch.iter().map(|delivery| outcomes.get(delivery.id.as_str()).cloned().unwrap_or_else(missing)).collect()
    }

    fn batch_size(&self) -> usize {
        self.options.batch_size
    }
}

/// Checks, without opening a table, that the lake at `root` is usable: an S3 server must support conditional writes, and a
/// missing local folder is created. `storage` holds the S3 options, and `limit` is the timeout per request.
///
/// # Errors
/// As for [`LakeTarget::open`].
pub async fn probe_storage(root: &str, storage: &HashMap<String, String>, limit: Duration) -> Result<(), Error> {
    storage::probe_conditional_writes(&location(root)?, storage, limit).await
}
