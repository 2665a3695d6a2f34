//! Writes a partner's deliveries to CSV files or workbooks that a clerk can open.
//!
//! A daily file is written again, with all of that day's rows, for each batch. A delivery therefore counts as done only when it
//! is in the partner's folder. The rows are stored after the upload, so a crash in between only repeats the upload.

mod folder;
mod render;

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use rustc_hash::FxHashSet;
use tokio::sync::Mutex;

use super::{
    Change, Sink,
    repository::{self, Series},
    unavailable,
};
use errors::Fault;
pub(super) use folder::Folder;
use model::{agreements::connector::Spreadsheet, clock};
use render::Row;
use runtime::Hub;

/// The most rows in one file. This bounds the cost of writing a daily file again, and stays below the limit of old Excel versions.
const MAX_ROWS: usize = 30_000;

/// One lock for each partner, whose deliveries and resends are written by different targets.
static WRITERS: std::sync::Mutex<BTreeMap<String, Arc<Mutex<()>>>> = std::sync::Mutex::new(BTreeMap::new());

pub(super) struct SpreadsheetSink {
    pub hub: Arc<Hub>,
    pub partner: String,
    pub settings: Spreadsheet,
    pub folder: Folder,
}

impl SpreadsheetSink {
    /// Adds `changes`, which belong to one dataset, to today's last file or starts a new file.
    async fn write_dataset(&self, changes: &[&Change]) -> Result<(), Fault> {
        let (store, keys, failed) = (&self.hub.store, &self.hub.keys, |error: db::Error| error.fault());
        let (layout, day) = (Arc::clone(&changes[0].layout), clock::today_in_digits());
        let series = Series { partner: &self.partner, dataset: &layout.dataset, day: &day };
        let (last, batches) = repository::last_file(store, &series).await.map_err(failed)?;
        // A file whose rows cannot be decrypted is left as it is.
        let batches: Option<Vec<Vec<Row>>> = batches.iter().map(|body| serde_json::from_slice(&keys.open(body)?).ok()).collect();
        let mut rows: Vec<Row> = batches.into_iter().flatten().flatten().collect();
        let known: FxHashSet<&str> = rows.iter().map(|row| row.delivery.as_str()).collect();
        let new: Vec<Row> =
            changes.iter().filter(|change| !known.contains(change.delivery.as_str())).map(|change| Row::of(change)).collect();
        if new.is_empty() {
            return Ok(());
        }
        let continues = self.settings.is_daily && !rows.is_empty() && rows.len() + new.len() <= MAX_ROWS;
        let part = repository::unused_number(store, &day, last + i64::from(!continues)).await.map_err(failed)?;
        if part != last {
            rows.clear();
        }
        let (first_row, body) = (rows.len() as i64, keys.seal(&serde_json::to_vec(&new).unwrap_or_default()));
        rows.extend(new);
        let (format, columns) = (self.settings.format, Arc::clone(&layout));
        let bytes = tokio::task::spawn_blocking(move || render::file(format, &columns, &rows)).await;
        let bytes = bytes.unwrap_or_else(|_| Err(unavailable("the file cannot be built")))?;
        self.folder.put(format!("{}_{day}_{part:03}.{}", layout.dataset, render::extension(format)), bytes).await?;
        repository::append(store, &series, part, first_row, body).await.map_err(failed)
    }
}

#[async_trait]
impl Sink for SpreadsheetSink {
    async fn write(&mut self, changes: &[Change]) -> Result<(), Fault> {
        let writer = Arc::clone(
            WRITERS.lock().unwrap_or_else(std::sync::PoisonError::into_inner).entry(self.partner.clone()).or_default(),
        );
        let _writing = writer.lock().await;
        let mut by_dataset: BTreeMap<&String, Vec<&Change>> = BTreeMap::new();
        changes.iter().for_each(|change| by_dataset.entry(&change.layout.dataset).or_default().push(change));
        for changes in by_dataset.values() {
            self.write_dataset(changes).await?;
        }
        Ok(())
    }

    fn disconnect(&mut self) {}
}
