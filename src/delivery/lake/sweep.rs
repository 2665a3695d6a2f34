//! Vacuums a table: deletes files that no reader needs, and measures the size of its history.

use std::{collections::HashSet, ops::RangeInclusive, time::Duration};

use deltalake_core::{checkpoints, operations::vacuum::VacuumMode, table::config::TablePropertiesExt as _};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::{Error as StorageError, ObjectStoreExt as _, path::Path};

use super::{
    LakeOptions, checkpoint, entry,
    error::{Error, MISSING},
    partial,
    table::Table,
};
use errors::{Fault, Faults};
use model::clock;

/// The minimum age of a deleted file, whatever the table's retention. Only age distinguishes a concurrent delivery's file
/// from an orphan.
const MIN_FILE_AGE: Duration = Duration::from_secs(24 * 3_600);

/// The result of one sweep.
pub(super) struct SweepResult {
    /// The number of data files deleted.
    pub removed: usize,
    /// Bytes of the log and of replaced files.
    pub history: i64,
}

/// Vacuums a Delta table: deletes data files that no retained version refers to (left by a crash or replaced by compaction),
/// expired log entries and redundant checkpoints. Keeps all data files whose ingest date is in the range `spared`.
pub(super) async fn sweep(
    table: &Table,
    options: &LakeOptions,
    spared: Option<RangeInclusive<String>>,
) -> Result<SweepResult, Error> {
    table.check_retention_is_parsable()?;
    check_no_missing_files(table).await?;
    let min_age = MIN_FILE_AGE.min(options.file_retention);
    let mut files = unreferenced(table, min_age).await?;
    if let Some(days) = spared {
        files.retain(|file| file.split(['=', '/']).nth(1).is_some_and(|day| !days.contains(&day.to_owned())));
    }
    let removed = remove(table, &files).await? + remove_partial(table, min_age).await?;
    if removed > 0 {
        tracing::info!(dataset = %table.dataset, files = removed, "unreferenced files removed");
    }
    shorten_log(table).await?;
    let failed = |error: StorageError| Error::reason(&table.dataset, error);
    let FolderUsage { mut bytes, checkpoints } = table.with_long_timeout(measure_folder(table)).await?.map_err(failed)?;
    let redundant = checkpoint::deletable_checkpoints(
        table,
        options.checkpoint_every,
        checkpoints.iter().map(|(version, _)| *version).collect(),
    )
    .await?;
    for (version, size) in checkpoints.into_iter().filter(|(version, _)| redundant.contains(version)) {
        match table.limited(table.delta.object_store().delete(&entry::path(&entry::checkpoint(version)))).await? {
            // Another process may have deleted it already.
            Ok(()) | Err(StorageError::NotFound { .. }) => bytes -= size,
            Err(error) => return Err(failed(error)),
        }
    }
    Ok(SweepResult { removed, history: (i64::try_from(bytes).unwrap_or(i64::MAX) - table.bytes().await).max(0) })
}

/// Fails if the Delta log refers to data files that do not exist, as when a backup copied the files before the log. Readers
/// fail on such a table, and the older files that the missing ones replaced may be the only copy of their rows.
async fn check_no_missing_files(table: &Table) -> Result<(), Error> {
    let mut missing: HashSet<Path> = table.files().await?.iter().map(|file| file.object_store_path()).collect();
    let mut files = table.delta.object_store().list(None);
    while let Some(file) = table.limited(files.try_next()).await?.map_err(|error| Error::reason(&table.dataset, error))? {
        missing.remove(&file.location);
    }
    let Some(first) = missing.iter().min() else { return Ok(()) };
    let message =
        format!("the table of `{}` lacks {} files that its log refers to, such as {first}", table.dataset, missing.len());
    let hint = "restore them from a later backup of the lake. Until then, nothing is removed from the table";
    Err(Faults(vec![Fault::new(MISSING, message).hint(hint)]).into())
}

/// Lists the data files that no retained table version refers to and that are older than both `min_age` and the table's
/// retention. It uses a vacuum dry run, because a real vacuum would also commit and clean the log on its own terms.
async fn unreferenced(table: &Table, min_age: Duration) -> Result<Vec<String>, Error> {
    let retention = table.delta.state().map_err(|error| table.error(error))?.table_config().deleted_file_retention_duration();
    let age = chrono::Duration::from_std(retention.max(min_age)).map_err(|error| Error::reason(&table.dataset, error))?;
    // `VacuumMode::Lite` would leak most replaced files, because a checkpoint forgets them as soon as they expire.
    let vacuum = table.delta.clone().vacuum().with_mode(VacuumMode::Full).with_retention_period(age).with_dry_run(true);
    let (_, found) = table.with_long_timeout(vacuum.into_future()).await?.map_err(|error| table.error(error))?;
    Ok(found.files_deleted)
}

/// Deletes the files and returns how many existed.
async fn remove(table: &Table, files: &[String]) -> Result<usize, Error> {
    let paths: Vec<_> = files.iter().map(|file| Ok(Path::parse(file)?)).collect();
    let (mut results, mut removed) = (table.delta.object_store().delete_stream(stream::iter(paths).boxed()), 0);
    while let Some(result) = table.limited(results.next()).await? {
        match result {
            Ok(_) => removed += 1,
            Err(StorageError::NotFound { .. }) => {}
            Err(error) => return Err(Error::reason(&table.dataset, error)),
        }
    }
    Ok(removed)
}

async fn remove_partial(table: &Table, age: Duration) -> Result<usize, Error> {
    let url = table.delta.table_url();
    let Some(folder) = url.to_file_path().ok().filter(|_| url.scheme() == "file") else { return Ok(0) };
    let done = table.with_long_timeout(tokio::task::spawn_blocking(move || partial::remove(&folder, age))).await?;
    done.unwrap_or_else(|error| Err(error.into())).map_err(|error| Error::reason(&table.dataset, error))
}

/// Deletes Delta log entries older than the table's log retention, at most up to the checkpoint named in `_last_checkpoint`.
/// Without that bound, the Delta library would mistake a killed engine's partial checkpoint for a complete one.
async fn shorten_log(table: &Table) -> Result<(), Error> {
    let config = table.delta.state().map_err(|error| table.error(error))?.table_config();
    if !config.enable_expired_log_cleanup() {
        return Ok(());
    }
    let before = clock::millis().saturating_sub(i64::try_from(config.log_retention_duration().as_millis()).unwrap_or(i64::MAX));
    let last_complete = table.pointer().await?.version.min(table.version().unwrap_or_default());
    let log = table.delta.log_store();
    let cleaned = checkpoints::cleanup_expired_logs_for(last_complete, log.as_ref(), before.max(0));
    table.with_long_timeout(cleaned).await?.map(drop).map_err(|error| table.error(error))
}

/// The total size and the checkpoints of a table's directory.
#[derive(Default)]
struct FolderUsage {
    bytes: u64,
    /// The version and size in bytes of each checkpoint.
    checkpoints: Vec<(u64, u64)>,
}

async fn measure_folder(table: &Table) -> Result<FolderUsage, StorageError> {
    let (mut files, mut found) = (table.delta.object_store().list(None), FolderUsage::default());
    while let Some(file) = files.try_next().await? {
        found.bytes += file.size;
        found.checkpoints.extend(entry::checkpoint_of(&file.location).map(|version| (version, file.size)));
    }
    Ok(found)
}
