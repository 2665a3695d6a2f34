//! Removing what no reader needs any more, and counting what stays beside the rows.

use std::ops::RangeInclusive;

use deltalake_core::{checkpoints, operations::vacuum::VacuumMode};
use futures_util::TryStreamExt as _;
use object_store::{Error as StorageError, ObjectStoreExt as _, path::Path};

use super::{checkpoint, entry, error::Error, table::Table};

/// What one sweep did and saw.
pub(super) struct Swept {
    /// Files of rows.
    pub removed: usize,
    /// Bytes of the log and of replaced files.
    pub history: i64,
}

/// Removes files that no version within the retention refers to (left by a crash before its commit, or replaced by a merge), entries
/// of the log that are past it, and checkpoints that lie too close. All files of the `spared` days stay.
pub(super) async fn sweep(table: &Table, checkpoint_every: u64, spared: Option<RangeInclusive<String>>) -> Result<Swept, Error> {
    // `VacuumMode::Lite` would leave most replaced files for good: a checkpoint forgets them as soon as they are due.
    let vacuum = table.delta.clone().vacuum().with_mode(VacuumMode::Full).with_dry_run(spared.is_some());
    let (_, metrics) = table.patiently(vacuum.into_future()).await?.map_err(|error| table.error(error))?;
    let removed = match spared {
        Some(days) => remove_but(table, &metrics.files_deleted, &days).await?,
        None => metrics.files_deleted.len(),
    };
    if removed > 0 {
        tracing::info!(dataset = %table.dataset, files = removed, "unreferenced files removed");
    }
    table.patiently(checkpoints::cleanup_metadata(&table.delta, None)).await?.map_err(|error| table.error(error))?;
    let failed = |error: StorageError| Error::reason(&table.dataset, error);
    let Found { mut bytes, checkpoints } = table.patiently(look(table)).await?.map_err(failed)?;
    let needless =
        checkpoint::needless(table, checkpoint_every, checkpoints.iter().map(|(version, _)| *version).collect()).await?;
    for (version, size) in checkpoints.into_iter().filter(|(version, _)| needless.contains(version)) {
        match table.limited(table.delta.object_store().delete(&entry::path(&entry::checkpoint(version)))).await? {
            // Another process sweeps too.
            Ok(()) | Err(StorageError::NotFound { .. }) => bytes -= size,
            Err(error) => return Err(failed(error)),
        }
    }
    Ok(Swept { removed, history: (i64::try_from(bytes).unwrap_or(i64::MAX) - table.bytes()).max(0) })
}

/// Removes those of the files that lie in the folder of another day; how many.
async fn remove_but(table: &Table, files: &[String], days: &RangeInclusive<String>) -> Result<usize, Error> {
    let (store, mut removed) = (table.delta.object_store(), 0);
    for file in files {
        let day = file.split(['=', '/']).nth(1).map(str::to_owned);
        if day.is_none_or(|day| days.contains(&day)) {
            continue;
        }
        let path = Path::parse(file).map_err(|error| Error::reason(&table.dataset, error))?;
        match table.limited(store.delete(&path)).await? {
            Ok(()) => removed += 1,
            Err(StorageError::NotFound { .. }) => {}
            Err(error) => return Err(Error::reason(&table.dataset, error)),
        }
    }
    Ok(removed)
}

/// What lies in the folder of a table.
#[derive(Default)]
struct Found {
    bytes: u64,
    /// Version and bytes of each.
    checkpoints: Vec<(u64, u64)>,
}

async fn look(table: &Table) -> Result<Found, StorageError> {
    let (mut files, mut found) = (table.delta.object_store().list(None), Found::default());
    while let Some(file) = files.try_next().await? {
        found.bytes += file.size;
        found.checkpoints.extend(entry::checkpoint_of(&file.location).map(|version| (version, file.size)));
    }
    Ok(found)
}
