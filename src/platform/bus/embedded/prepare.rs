//! Repairs a bus folder before fjall opens it, for states that fjall would reject forever or accept silently.

use std::{fs, io, path::Path};

use fjall::PersistMode;

use super::{
    health,
    journal::Journal,
    layout::PARTITIONS_KEY,
    storage::{Storage, entries, io_error_at, locked, to_bus_error},
};
use crate::Error;

/// Marker file that exists from before a bus is created until its journal has a commit. Without it, a new bus would look like
/// one that lost everything.
const NEW: &str = "new";

/// Prepares the bus folder `dir` for opening. A half-created folder is reset, and an empty one is marked as new. A missing
/// journal is logged as possible message loss and replaced with an empty one. A folder that cannot be inspected is left alone,
/// and opening it reports why.
pub(super) fn folder(dir: &Path) -> Result<(), Error> {
    if is_unfinished(dir).unwrap_or(false) {
        let _lock = locked(&dir.join("lock"))?;
        // Check again, because the previous lock holder may have finished the folder.
        if is_unfinished(dir).unwrap_or(false) {
            reset_unfinished(dir).map_err(|error| io_error_at(dir, &error))?;
        }
    }
    if is_empty(dir).unwrap_or(false) {
        let _ = fs::create_dir_all(dir).and_then(|()| fs::File::create(dir.join(NEW)));
    }
    if lacks_its_journal(dir).unwrap_or(false) {
        let _lock = locked(&dir.join("lock"))?;
        health::write_damage_marker(dir);
        tracing::error!(path = %dir.display(), "the journal of the embedded bus is missing or empty: messages may be lost, see `civilhub books`");
        // Create a journal, because with its own fjall counts commits from zero and drops new ones as older than the tables.
        // Avoid `0.jnl`, which would imply that it holds everything ever written.
        if Journal::all(dir).map_err(|error| io_error_at(dir, &error))?.is_empty() {
            fs::File::create_new(dir.join("1.jnl")).map_err(|error| io_error_at(dir, &error))?;
        }
    }
    Ok(())
}

/// Completes the creation of a new bus: writes its first commit and removes the [`NEW`] marker file. Does nothing if the folder
/// has no such marker.
pub(super) fn finish(dir: &Path, storage: &Storage) -> Result<(), Error> {
    let mark = dir.join(NEW);
    if !mark.exists() {
        return Ok(());
    }
    let partitions = storage.partitions()?.to_be_bytes();
    storage.messages.insert(PARTITIONS_KEY, partitions.as_slice()).map_err(|error| to_bus_error(&error))?;
    storage.database.persist(PersistMode::SyncAll).map_err(|error| to_bus_error(&error))?;
    fs::remove_file(&mark).map_err(|error| io_error_at(&mark, &error))
}

/// Returns whether `dir` holds an existing bus whose journal files are all missing or empty. A healthy bus always has a written
/// journal, because the first start writes to it, and so does an idle or stopping hub.
pub(super) fn lacks_its_journal(dir: &Path) -> io::Result<bool> {
    Ok(has_tables(dir)? && !dir.join(NEW).exists() && !Journal::all(dir)?.iter().any(Journal::is_used))
}

/// Returns whether the folder holds no bus, so that opening it creates a new one.
pub(super) fn is_empty(dir: &Path) -> io::Result<bool> {
    Ok(!has_tables(dir)? && Journal::all(dir)?.is_empty())
}

/// Returns whether the first start was interrupted while creating the folder, which then never held any messages.
fn is_unfinished(dir: &Path) -> io::Result<bool> {
    Ok(!has_tables(dir)? && matches!(Journal::all(dir)?.as_slice(), [only] if only.number() == Some(0) && !only.is_used()))
}

/// Removes the files of a bus folder whose creation was interrupted. The journal goes last, so that the next start detects an
/// interrupted cleanup.
fn reset_unfinished(dir: &Path) -> io::Result<()> {
    entries(&dir.join("keyspaces"))?.into_iter().try_for_each(fs::remove_dir_all)?;
    [dir.join("version"), dir.join("0.jnl")].into_iter().filter(|file| file.exists()).try_for_each(fs::remove_file)
}

/// Returns whether any keyspace of fjall (the storage engine) in `dir` has a table file. fjall's internal list of keyspaces has
/// one before the first message is written.
fn has_tables(dir: &Path) -> io::Result<bool> {
    for keyspace in entries(&dir.join("keyspaces"))? {
        if !entries(&keyspace.join("tables"))?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Bus, embedded::EmbeddedBus};

    /// The next start must succeed, report no damage, and use keyspace 1, the only one whose journal can be salvaged.
    #[tokio::test]
    async fn recovers_from_an_interrupted_first_start() {
        for version in [None, Some("FJL"), Some("FJL\x03")] {
            let data = tempfile::tempdir().unwrap();
            let dir = data.path();
            fs::create_dir(dir.join("keyspaces")).unwrap();
            fs::write(dir.join("lock"), "").unwrap();
            fs::write(dir.join("0.jnl"), [0_u8; 100]).unwrap();
            if let Some(version) = version {
                fs::write(dir.join("version"), version).unwrap();
            }
            let other = locked(&dir.join("lock")).unwrap();
            assert!(folder(dir).is_err(), "another process is creating the folder");
            drop(other);
            EmbeddedBus::open(dir).unwrap().close().await;
            assert!(dir.join("keyspaces/1").is_dir());
        }
    }

    /// The next start must not warn that messages may be lost.
    #[tokio::test]
    async fn bus_without_queues_is_not_reported_as_damaged() {
        let data = tempfile::tempdir().unwrap();
        let dir = data.path().join("bus");
        folder(&dir).unwrap();
        drop(Storage::open(&dir).unwrap());
        for _ in 0..2 {
            assert_eq!(health::damage(&dir), None);
            EmbeddedBus::open(&dir).unwrap().close().await;
        }
        assert!(health::traces(&dir).is_empty() && !dir.join(NEW).exists());
    }

    #[test]
    fn writes_after_a_lost_journal_survive_a_restart() {
        let data = tempfile::tempdir().unwrap();
        let open = || folder(data.path()).and_then(|()| Storage::open(data.path())).unwrap();
        let storage = open();
        finish(data.path(), &storage).unwrap();
        for _ in 0..10 {
            storage.messages.insert("key", "old").unwrap();
        }
        storage.messages.rotate_memtable_and_wait().unwrap();
        drop(storage);
        fs::remove_file(data.path().join("0.jnl")).unwrap();
        open().messages.insert("key", "new").unwrap();
        assert_eq!(open().messages.get("key").unwrap().unwrap().to_vec(), b"new");
    }
}
