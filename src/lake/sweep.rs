//! Removing what no reader needs any more, and counting what stays beside the rows.

use deltalake_core::{checkpoints, operations::vacuum::VacuumMode};
use futures_util::TryStreamExt as _;
use object_store::{Error as StorageError, ObjectStoreExt as _};

use super::{checkpoint, entry, error::Error, table::Table};

/// What one sweep did and saw.
pub(super) struct Swept {
    /// Files of rows.
    pub removed: usize,
    /// Bytes of the log and of replaced files.
    pub history: i64,
}

/// Removes files that no version within the retention refers to (left by a crash before its commit, or replaced by a merge), entries
/// of the log that are past it, and checkpoints that lie too close. Of a table that is not whole no file goes that its log never named.
pub(super) async fn sweep(table: &Table, checkpoint_every: u64, is_whole: bool) -> Result<Swept, Error> {
    let vacuum = table.delta.clone().vacuum().with_mode(if is_whole { VacuumMode::Full } else { VacuumMode::Lite });
    let (_, metrics) = table.patiently(vacuum.into_future()).await?.map_err(|error| table.error(error))?;
    let removed = metrics.files_deleted.len();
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
