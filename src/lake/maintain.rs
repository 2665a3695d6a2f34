//! Upkeep of the tables: checkpoints, merges and sweeps. What fails in one table, or in one of its days, keeps no other from it.

use tokio::sync::Mutex;

use super::{
    LakeOptions, checkpoint,
    compact::{self, Compacted},
    error::Error,
    small, sweep,
    table::Table,
    write::Writer,
};
use base::clock;

/// A sweep that failed is tried again after an hour.
const AGAIN_MS: i64 = 3_600_000;

/// What one round of upkeep did.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Upkeep {
    /// At most one merge for each table.
    pub compacted: Vec<Compacted>,
    /// Datasets whose log got a checkpoint.
    pub checkpoints: Vec<String>,
    /// Files removed because no version within the retention refers to them.
    pub removed: usize,
    /// Old batches forgotten by the book.
    pub forgotten: u64,
}

/// One round over all tables.
pub(super) struct Round<'a> {
    options: &'a LakeOptions,
    sweeps: bool,
    done: Upkeep,
    failures: Vec<Error>,
}

impl<'a> Round<'a> {
    pub(super) fn new(options: &'a LakeOptions, sweeps: bool) -> Self {
        Self { options, sweeps, done: Upkeep::default(), failures: Vec::new() }
    }

    /// Looks after a table; false if anything in it failed.
    pub(super) async fn table(&mut self, writer: &Mutex<Writer>) -> bool {
        let before = self.failures.len();
        self.look_after(writer).await;
        self.failures.len() == before
    }

    /// One that was never written to needs nothing.
    async fn look_after(&mut self, writer: &Mutex<Writer>) {
        let Some(table) = self.noted(fresh(writer).await).filter(|table| table.version() > Some(0)) else { return };
        if self.noted(checkpoint::write(&table, self.options.checkpoint_every).await) == Some(true) {
            self.done.checkpoints.push(table.dataset.clone());
        }
        let files = self.noted(table.files().await).unwrap_or_default();
        for day in small::due(files, self.options) {
            if let Some(merged) = self.noted(compact::compact(writer, &day, self.options.target_bytes).await).flatten() {
                self.done.compacted.push(merged);
                break;
            }
        }
        if self.sweeps {
            let swept = swept(writer, self.options).await;
            let Some(swept) = self.noted(swept) else { return };
            self.done.removed += swept.removed;
            writer.lock().await.history = swept.history;
        }
    }

    /// Ends with what the book has forgotten.
    pub(super) fn end(mut self, forgotten: Result<u64, Error>) -> (Upkeep, Vec<Error>) {
        self.done.forgotten = self.noted(forgotten).unwrap_or_default();
        (self.done, self.failures)
    }

    fn noted<T>(&mut self, result: Result<T, Error>) -> Option<T> {
        result.map_err(|error| self.failures.push(error)).ok()
    }
}

/// The table as it is now; deliveries go on beside whoever has it.
async fn fresh(writer: &Mutex<Writer>) -> Result<Table, Error> {
    let mut writer = writer.lock().await;
    writer.follow().await?;
    writer.table.refresh().await?;
    writer.table.refuse_foreign_features()?;
    Ok(writer.table.clone())
}

/// Sweeps a table by its log alone, and spares the days of rows that it lacks: files that the log does not name may be their only copy.
async fn swept(writer: &Mutex<Writer>, options: &LakeOptions) -> Result<sweep::Swept, Error> {
    // The writer moves on to this round's checkpoint: the sweep may remove the entries of the log that its state stood on.
    let mut table = fresh(writer).await?;
    let (book, app_id) = {
        let writer = writer.lock().await;
        (writer.book.clone(), writer.app_id.clone())
    };
    // The book first: what is committed meanwhile is not missing.
    let (done, _) = book.last_done(&app_id).await?;
    // A state that was carried forward may stand on another log, such as one that lay under a share before that was mounted.
    table.read_anew().await?;
    let found = table.transaction(&app_id).await?;
    let lost = book.lost(&app_id, found, done).await?;
    // Merges of the week before may be lost too, and a batch that is noted before midnight may be written after it.
    let spared = lost.map(|(from, to)| clock::day_of((from - small::WEEK_MS).max(0))..=clock::day_of(to + clock::DAY_MS));
    sweep::sweep(&table, options, spared).await
}

/// When the next sweep is due, in milliseconds since 1970. The first round has one: a process may never become older than their distance.
#[derive(Default)]
pub(super) struct Due(i64);

impl Due {
    pub(super) fn is_due(&mut self, options: &LakeOptions) -> bool {
        let now = clock::millis();
        let due = now >= self.0;
        if due {
            self.0 = now.saturating_add(i64::try_from(options.sweep_every.as_millis()).unwrap_or(i64::MAX));
        }
        due
    }

    /// After one that failed: its alert lasts as long as the fault, and no longer.
    pub(super) fn hasten(&mut self) {
        self.0 = self.0.min(clock::millis() + AGAIN_MS);
    }
}
