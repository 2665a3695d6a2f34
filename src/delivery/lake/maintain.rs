//! Table maintenance: checkpoints, compaction and sweeps (vacuum). A failure in one table or partition does not stop the
//! others.

use tokio::sync::Mutex;

use super::{
    LakeOptions, checkpoint,
    compact::{self, Compacted},
    compaction_plan,
    error::Error,
    sweep,
    table::Table,
    write::Writer,
};
use model::clock;

/// The delay before a failed sweep is retried: one hour.
const SWEEP_RETRY_MS: i64 = 3_600_000;

/// The result of one maintenance round.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MaintenanceReport {
    /// At most one merge for each table.
    pub compacted: Vec<Compacted>,
    /// Datasets whose log got a checkpoint.
    pub checkpoints: Vec<String>,
    /// Files removed because no version within the retention refers to them.
    pub removed: usize,
    /// The number of old batches pruned from the intent log.
    pub pruned: u64,
}

/// One maintenance round over all tables.
pub(super) struct MaintenanceRound<'a> {
    options: &'a LakeOptions,
    sweeps: bool,
    report: MaintenanceReport,
    failures: Vec<Error>,
}

impl<'a> MaintenanceRound<'a> {
    pub(super) fn new(options: &'a LakeOptions, sweeps: bool) -> Self {
        Self { options, sweeps, report: MaintenanceReport::default(), failures: Vec::new() }
    }

    /// Checkpoints and compacts one table, and vacuums it if this round does so. Returns `false` if any step failed, and keeps
    /// the errors for the end of the round.
    pub(super) async fn table(&mut self, writer: &Mutex<Writer>) -> bool {
        let before = self.failures.len();
        self.maintain_table(writer).await;
        self.failures.len() == before
    }

    /// Writes a Delta log checkpoint if one is needed, compacts at most one partition, and vacuums the table if this round does
    /// so. Skips a table that was never written to.
    async fn maintain_table(&mut self, writer: &Mutex<Writer>) {
        let Some(table) = self.collect_error(refreshed_table(writer).await).filter(|table| table.version() > Some(0)) else {
            return;
        };
        if self.collect_error(checkpoint::write(&table, self.options.checkpoint_every).await) == Some(true) {
            self.report.checkpoints.push(table.dataset.clone());
        }
        let files = self.collect_error(table.files().await).unwrap_or_default();
        for day in compaction_plan::due(files, self.options) {
            if let Some(merged) = self.collect_error(compact::compact(writer, &day, self.options.target_bytes).await).flatten() {
                self.report.compacted.push(merged);
                break;
            }
        }
        if self.sweeps {
            let swept = sweep_table(writer, self.options).await;
            let Some(swept) = self.collect_error(swept) else { return };
            self.report.removed += swept.removed;
            writer.lock().await.history_bytes = swept.history;
        }
    }

    /// Ends the maintenance round and returns its report and all its errors. `pruned` is the number of old batches deleted from
    /// the intent log, or the error from deleting them.
    pub(super) fn end(mut self, pruned: Result<u64, Error>) -> (MaintenanceReport, Vec<Error>) {
        self.report.pruned = self.collect_error(pruned).unwrap_or_default();
        (self.report, self.failures)
    }

    fn collect_error<T>(&mut self, result: Result<T, Error>) -> Option<T> {
        result.map_err(|error| self.failures.push(error)).ok()
    }
}

/// Returns a refreshed snapshot of the table. Holding it does not block deliveries.
async fn refreshed_table(writer: &Mutex<Writer>) -> Result<Table, Error> {
    let mut writer = writer.lock().await;
    writer.reopen_if_replaced().await?;
    writer.table.refresh().await?;
    writer.table.reject_unsupported_features()?;
    Ok(writer.table.clone())
}

/// Vacuums a Delta table: deletes the files that its freshly read log no longer needs. If the table has lost committed rows,
/// all data files from the days around those writes are kept, because an unreferenced file may be the only copy of those rows.
async fn sweep_table(writer: &Mutex<Writer>, options: &LakeOptions) -> Result<sweep::SweepResult, Error> {
    // Move the writer to this round's checkpoint, because the sweep may delete the log entries that its state is based on.
    let mut table = refreshed_table(writer).await?;
    let (intent_log, app_id) = {
        let writer = writer.lock().await;
        (writer.intent_log.clone(), writer.app_id.clone())
    };
    // Read the intent log first, so that a concurrent commit is not mistaken for a missing batch.
    let (done, _) = intent_log.last_done(&app_id).await?;
    // Cached state may be based on another log, such as one under the mount point before the share was mounted.
    table.reload_from_log().await?;
    let found = table.transaction(&app_id).await?;
    let lost = intent_log.lost_range(&app_id, found, done).await?;
    // Merges of the previous week may be lost too, and a batch recorded before midnight may be written after it.
    let spared =
        lost.map(|(from, to)| clock::day_of((from - compaction_plan::WEEK_MS).max(0))..=clock::day_of(to + clock::DAY_MS));
    sweep::sweep(&table, options, spared).await
}

/// The time of the next vacuum, in Unix milliseconds. The first maintenance round always vacuums, because a process may not
/// live for a whole interval.
#[derive(Default)]
pub(super) struct SweepSchedule(i64);

impl SweepSchedule {
    pub(super) fn is_due(&mut self, options: &LakeOptions) -> bool {
        let now = clock::millis();
        let due = now >= self.0;
        if due {
            self.0 = now.saturating_add(i64::try_from(options.sweep_every.as_millis()).unwrap_or(i64::MAX));
        }
        due
    }

    /// Brings the next vacuum of the lake forward to at most an hour from now. Called after a failure, so that the alert lasts
    /// only as long as the problem.
    pub(super) fn retry_soon(&mut self) {
        self.0 = self.0.min(clock::millis() + SWEEP_RETRY_MS);
    }
}
