//! Compaction: merges the small files of one partition. The rows are unchanged, so the commit has `dataChange = false`.

use std::{collections::HashSet, sync::Arc};

use deltalake_core::{
    arrow::datatypes::{Schema, SchemaRef},
    kernel::{Action, LogicalFileView, Transaction},
    logstore::object_store::path::Path,
};
use tokio::sync::Mutex;

use super::{columns::INGEST_DATE, compaction_plan, counts, error::Error, file, merge::Merge, table::Table, write::Writer};

/// The number of commit attempts when other commits conflict.
const ATTEMPTS: usize = 20;

/// The result of one compaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Compacted {
    pub dataset: String,
    /// `yyyy-mm-dd`.
    pub ingest_date: String,
    /// The number of files that were merged into one.
    pub files: usize,
    pub rows: u64,
}

/// Merges small files of the partition `ingest_date` into one file of at most `target_bytes`. Returns `None` if there are fewer
/// than two such files. Deliveries continue, because the table is not locked during the merge itself.
///
/// # Errors
/// A storage error, or [`Error::Conflict`] if other commits always won. The files are then unchanged.
pub(super) async fn compact(writer: &Mutex<Writer>, ingest_date: &str, target_bytes: u64) -> Result<Option<Compacted>, Error> {
    let (table, options) = {
        let mut writer = writer.lock().await;
        writer.table.refresh().await?;
        (writer.table.clone(), Arc::clone(&writer.options))
    };
    let files = compaction_plan::select_files(table.files().await?, &options, ingest_date, target_bytes);
    let stated: Option<u64> = files.iter().map(counts::stated).sum();
    if files.len() < 2 {
        return Ok(None);
    }
    let path = file::new_path(ingest_date, "merged");
    let merge = Merge {
        dataset: table.dataset.clone(),
        store: table.delta.object_store(),
        schema: file_schema(&table)?,
        inputs: files.iter().map(LogicalFileView::object_store_path).collect(),
        output: path.clone(),
        limit: options.time_limit,
    };
    // Decoding and encoding are CPU-bound, so run them on a blocking thread. Their I/O still uses the runtime.
    let runtime = tokio::runtime::Handle::current();
    let merged = tokio::task::spawn_blocking(move || runtime.block_on(merge.run())).await;
    let (stats, bytes) = merged.map_err(|error| Error::reason(&table.dataset, error))??;
    let rows = stats.rows;
    if let Some(stated) = stated.filter(|stated| *stated != rows) {
        let reason = format!("the merged file has {rows} rows and its sources have {stated}");
        return Err(Error::reason(&table.dataset, reason));
    }
    table.flush(&path).await?;
    let add = Action::Add(stats.action(&path, bytes, ingest_date, false));
    commit(writer, &files, &path, add, target_bytes).await?;
    let done = Compacted { dataset: table.dataset, ingest_date: ingest_date.to_owned(), files: files.len(), rows };
    tracing::info!(dataset = %done.dataset, day = %done.ingest_date, files = done.files, rows = done.rows, "small files merged");
    Ok(Some(done))
}

/// Commits a compaction that replaces `files` with the file `merged`, which `add` describes. Fails with a conflict if any of
/// `files` has left the table, or if other commits keep coming first. All writers share one Delta application id for
/// compactions, so the second of two concurrent compactions finds its files gone.
async fn commit(
    writer: &Mutex<Writer>,
    files: &[LogicalFileView],
    merged: &Path,
    add: Action,
    target_bytes: u64,
) -> Result<(), Error> {
    let mut actions: Vec<Action> = files.iter().map(|file| Action::Remove(file.remove_action(false))).collect();
    actions.push(add);
    let mut writer = writer.lock().await;
    let table = &mut writer.table;
    let app_id = format!("civilhub-merge/{}", table.dataset);
    for _ in 0..ATTEMPTS {
        table.refresh().await?;
        let present: HashSet<String> = table.files().await?.iter().map(|file| file.path().into_owned()).collect();
        if !files.iter().all(|file| present.contains(file.path().as_ref())) {
            break;
        }
        let transaction = Transaction::new(&app_id, table.transaction(&app_id).await? + 1);
        table.confirm(merged).await?;
        if table.rewrite(actions.clone(), target_bytes, transaction).await?.is_some() {
            return Ok(());
        }
    }
    Err(Error::Conflict { dataset: table.dataset.clone() })
}

/// Returns the schema of the table's data files, including columns that this binary does not know.
fn file_schema(table: &Table) -> Result<SchemaRef, Error> {
    let state = table.delta.state().map_err(|error| table.error(error))?;
    let schema = state.snapshot().arrow_schema();
    let fields: Vec<_> = schema.fields().iter().filter(|field| field.name() != INGEST_DATE).cloned().collect();
    Ok(Arc::new(Schema::new(fields)))
}
