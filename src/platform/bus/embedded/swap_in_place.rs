//! Replaces a damaged bus with a repaired one inside the same folder. This is needed when the folder is a symlink or a mount
//! point and cannot be renamed.
//!
//! The swap takes several renames. The name of the new bus's subfolder records the progress, so the next process that opens the
//! folder can finish it.

use std::{fs, io, path::Path};

use super::{
    journal::is_journal,
    storage::{entries, io_error_at},
};
use crate::Error;

/// The subfolder name while the new bus is complete and the surrounding files still belong to the old bus.
const REPAIRED: &str = "mended";
/// The subfolder name after the old bus has been moved away. The surrounding files then belong to the new bus.
const INCOMING: &str = "coming";
/// The name prefix of damaged bus folders and damage marker files.
pub(super) const DAMAGED_PREFIX: &str = "damaged-";

/// Replaces the damaged bus in the folder `dir` with its repaired copy from `repaired`, and keeps the damaged files at
/// `damaged_path`. Both paths are inside `dir`. The caller must hold the lock of `dir`.
pub(super) fn replace(dir: &Path, repaired: &Path, damaged_path: &Path) -> Result<(), Error> {
    fs::rename(repaired, dir.join(REPAIRED)).and_then(|()| resume(dir, damaged_path)).map_err(|error| io_error_at(dir, &error))
}

/// Finishes replacing the damaged bus in `dir` with its repaired copy, if an earlier process was interrupted while doing so.
/// The caller holds the lock of `dir`.
pub(super) fn finish(dir: &Path) -> Result<(), Error> {
    if !is_in_progress(dir) {
        return Ok(());
    }
    resume(dir, &dir.join(damaged_name())).map_err(|error| io_error_at(dir, &error))?;
    log_resumed_repair(dir);
    Ok(())
}

pub(super) fn is_in_progress(dir: &Path) -> bool {
    dir.join(REPAIRED).exists() || dir.join(INCOMING).exists()
}

/// Logs that an interrupted repair of the bus in `dir` has finished, that messages may be lost, and that the old files, which
/// hold personal data, are kept. The interrupted repair logged none of this.
pub(super) fn log_resumed_repair(dir: &Path) {
    tracing::error!(path = %dir.display(), "the embedded bus was damaged, and an interrupted repair has now finished: messages may be lost, see `civilhub \
         books`. The old files are kept in folders with `damaged-` in their names");
}

/// Returns a timestamped name under which to keep a damaged bus.
pub(super) fn damaged_name() -> String {
    format!("{DAMAGED_PREFIX}{}", model::clock::millis())
}

fn resume(dir: &Path, damaged_path: &Path) -> io::Result<()> {
    let (repaired, incoming) = (dir.join(REPAIRED), dir.join(INCOMING));
    if repaired.try_exists()? {
        fs::create_dir_all(damaged_path)?;
        move_bus(dir, damaged_path)?;
        fs::rename(&repaired, &incoming)?;
    }
    if incoming.try_exists()? {
        move_bus(&incoming, dir)?;
        fs::remove_dir_all(&incoming)?;
    }
    Ok(())
}

/// Moves the files of an embedded bus from the folder `from` to `to`, and syncs `to`. Only the storage engine's own files are
/// moved, because a volume also has `lost+found`.
fn move_bus(from: &Path, to: &Path) -> io::Result<()> {
    for path in entries(from)? {
        let name = path.file_name().unwrap_or_default();
        if is_journal(&path) || matches!(name.to_str(), Some("version" | "lock" | "keyspaces")) {
            fs::rename(&path, to.join(name))?;
        }
    }
    files::durable::flush_folder(to)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Bus,
        embedded::{salvage, storage::Storage},
    };

    fn with_partitions(dir: &Path, count: u16) {
        let key = crate::embedded::layout::PARTITIONS_KEY;
        Storage::open(dir).unwrap().messages.insert(key, count.to_be_bytes().as_slice()).unwrap();
    }

    async fn partitions(dir: &Path) -> u16 {
        let bus = salvage::open(dir).unwrap();
        let count = bus.core.registry.partitions();
        bus.close().await;
        count
    }

    /// Renaming the symlink would move the bus off its volume and leave the old data there.
    #[tokio::test]
    async fn repair_keeps_a_symlinked_folder_in_place() {
        let data = tempfile::tempdir().unwrap();
        let (dir, volume) = (data.path().join("bus"), data.path().join("volume"));
        with_partitions(&volume, 3);
        std::os::unix::fs::symlink(&volume, &dir).unwrap();
        fs::remove_file(dir.join("version")).unwrap();
        assert_eq!(partitions(&dir).await, 3);
        assert!(dir.is_symlink());
        assert_eq!(fs::read_dir(data.path()).unwrap().count(), 2);
        assert_eq!(fs::read_dir(&volume).unwrap().count(), 5, "the four parts of a bus, plus the damaged folder");
    }

    #[tokio::test]
    async fn interrupted_swap_is_finished() {
        let data = tempfile::tempdir().unwrap();
        let (early, late) = (data.path().join("early"), data.path().join("late"));
        with_partitions(&early, 1);
        with_partitions(&early.join(REPAIRED), 2);
        fs::remove_file(early.join("0.jnl")).unwrap();
        with_partitions(&late.join(INCOMING), 2);
        fs::rename(late.join(INCOMING).join("0.jnl"), late.join("0.jnl")).unwrap();
        assert_eq!((partitions(&early).await, partitions(&late).await), (2, 2));
    }
}
