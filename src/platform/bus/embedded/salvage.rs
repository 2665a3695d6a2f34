//! Repairs a damaged bus folder by copying the intact messages to a new one. The old folder is kept next to the new one, or
//! inside it (see `swap_in_place`).
//!
//! Lost deliveries are detected and sent again from the database. Lost records show as a reconciliation gap until their source is
//! read again.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use fjall::PersistMode;

use super::{
    EmbeddedBus,
    layout::{self, PARTITIONS_KEY, QueueRecord},
    prepare,
    recovery_reader::RecoveryReader,
    storage::{Storage, io_error_at, locked, to_bus_error},
    swap_in_place,
    unacked::UnackedRanges,
};
use crate::Error;

/// The number of runs copied in one commit.
const RUNS_PER_COMMIT: usize = 100;

/// Like [`EmbeddedBus::open`], but repairs the folder first if it is damaged.
pub(super) fn open(dir: &Path) -> Result<Arc<EmbeddedBus>, Error> {
    let repaired = sibling_path(dir, "mending");
    if !dir.exists() && repaired.exists() {
        // A repair was interrupted between its two renames.
        rename_durably(&repaired, dir)?;
        swap_in_place::log_resumed_repair(dir);
    }
    match EmbeddedBus::open(dir) {
        Err(Error::Damaged(reason)) => repair(dir, &reason).and_then(|()| EmbeddedBus::open(dir)),
        opened => opened.inspect(|_| try_remove_leftovers(dir)),
    }
}

/// Returns whether the folder `dir` holds no embedded bus and no repair of it is unfinished, so that [`open`] would create a
/// new, empty bus.
pub(super) fn has_no_bus(dir: &Path) -> bool {
    prepare::is_empty(dir).unwrap_or(false) && !sibling_path(dir, "mending").exists() && !swap_in_place::is_in_progress(dir)
}

/// Removes the leftovers of an interrupted repair, if possible. They contain personal data, and would be mistaken for the bus if
/// its folder were removed.
fn try_remove_leftovers(dir: &Path) {
    let Ok(_lock) = locked(dir) else { return };
    // Ignore a failure, because the next start tries again.
    let _ = remove_leftovers(dir);
}

fn remove_leftovers(dir: &Path) -> Result<(), Error> {
    ["mending", "remains"]
        .into_iter()
        .flat_map(|name| [sibling_path(dir, name), dir.join(name)])
        .try_for_each(|path| remove_if_exists(&path))
}

/// Returns whether the folder can be replaced by a rename. A symlink or a mount point cannot.
fn is_movable(dir: &Path) -> Result<bool, Error> {
    let (inner, outer) = (dir.join("remains"), sibling_path(dir, "remains"));
    fs::create_dir_all(&inner).map_err(|error| io_error_at(dir, &error))?;
    let movable = !dir.is_symlink() && fs::rename(&inner, &outer).is_ok();
    remove_if_exists(if movable { &outer } else { &inner })?;
    Ok(movable)
}

/// Replaces a damaged folder with a new one that holds all intact messages. Fails if another process has the folder open or is
/// repairing it.
pub(super) fn repair(dir: &Path, reason: &str) -> Result<(), Error> {
    let _lock = locked(dir)?;
    tracing::warn!(reason, "the embedded bus is damaged, starting its repair");
    swap_in_place::finish(dir)?;
    remove_leftovers(dir)?;
    let movable = is_movable(dir)?;
    let path_for = |name: &str| if movable { sibling_path(dir, name) } else { dir.join(name) };
    let (repaired, scratch) = (path_for("mending"), path_for("remains"));
    let copied = RecoveryReader::open(dir, &scratch).and_then(|reader| copy_intact(&reader, &repaired));
    // Remove a partial copy, because it contains personal data and may take the last free disk space.
    let (recovered, lost, is_exact) = copied.inspect_err(|_| drop(remove_leftovers(dir)))?;
    remove_if_exists(&scratch)?;
    let damaged_path = path_for(&swap_in_place::damaged_name());
    if movable {
        rename_durably(dir, &damaged_path)?;
        rename_durably(&repaired, dir)?;
    } else {
        swap_in_place::replace(dir, &repaired, &damaged_path)?;
    }
    tracing::error!(reason, path = %damaged_path.display(), records = recovered, "the embedded bus was damaged: the intact messages were recovered, and the old folder is kept");
    match (lost, is_exact) {
        (0, true) => {}
        (0, false) => tracing::error!("the number of messages that the embedded bus lost is unknown"),
        (_, true) => tracing::error!(records = lost, "the embedded bus lost messages"),
        (_, false) => tracing::error!(records = lost, "the embedded bus lost at least this many messages"),
    }
    Ok(())
}

fn sibling_path(dir: &Path, extension: &str) -> PathBuf {
    dir.with_extension(extension)
}

fn rename_durably(from: &Path, to: &Path) -> Result<(), Error> {
    fs::rename(from, to).and_then(|()| files::durable::flush_name(to)).map_err(|error| io_error_at(from, &error))
}

fn remove_if_exists(dir: &Path) -> Result<(), Error> {
    if dir.exists() { fs::remove_dir_all(dir).map_err(|error| Error::Storage(error.to_string())) } else { Ok(()) }
}

/// Copies all intact messages of a damaged bus to the new bus folder `new`. Returns (messages recovered, messages known to be
/// lost, whether the loss count is exact).
fn copy_intact(old: &RecoveryReader, new: &Path) -> Result<(u64, u64, bool), Error> {
    let new = Storage::open(new)?;
    let (queues, is_exact) = old.queues()?;
    let (mut recovered, mut lost) = (0, 0);
    for (key, (record, stored_count)) in queues {
        let record = QueueRecord { unacked: copy_runs(old, &new, &record)?, ..record };
        let count = record.unacked.count();
        new.messages.insert(key, record.encode()).map_err(|error| to_bus_error(&error))?;
        recovered += count;
        lost += stored_count.saturating_sub(count);
    }
    // Write this even if the count is unknown, because an empty journal would be mistaken for new damage.
    let partitions = old.get(PARTITIONS_KEY)?.map_or_else(|| vec![0_u8; 2], |count| count.to_vec());
    new.messages.insert(PARTITIONS_KEY, partitions.as_slice()).map_err(|error| to_bus_error(&error))?;
    new.database.persist(PersistMode::SyncAll).map_err(|error| to_bus_error(&error))?;
    Ok((recovered, lost, is_exact))
}

/// Copies the readable runs (disk entries of messages) of the queue that `record` describes from a damaged bus to `new`.
/// Returns the sequence numbers of the unacknowledged messages recovered. Each number is looked up separately, because a range
/// scan stops at a damaged block.
fn copy_runs(old: &RecoveryReader, new: &Storage, record: &QueueRecord) -> Result<UnackedRanges, Error> {
    let (mut batch, mut unacked) = (new.database.batch(), UnackedRanges::default());
    for last in record.unacked.first().unwrap_or(record.next)..record.next {
        let key = layout::run_key(record.id, last);
        let Some((run, bytes)) = old.run(&key, last)? else { continue };
        record.unacked.within(run).for_each(|sequence| unacked.push(sequence..sequence + 1));
        batch.insert(&new.messages, key.as_slice(), bytes);
        if batch.len() >= RUNS_PER_COMMIT {
            std::mem::replace(&mut batch, new.database.batch()).commit().map_err(|error| to_bus_error(&error))?;
        }
    }
    batch.commit().map_err(|error| to_bus_error(&error))?;
    Ok(unacked)
}
