//! What is put right in a folder before fjall sees it, because fjall would refuse it for ever or take it without a word.

use std::{fs, io, path::Path};

use super::{
    health,
    journal::Journal,
    storage::{at, entries, locked},
};
use crate::Error;

/// What cannot be looked at is left as it is: opening it tells why.
pub(super) fn folder(dir: &Path) -> Result<(), Error> {
    if is_unfinished(dir).unwrap_or(false) {
        let _lock = locked(&dir.join("lock"))?;
        // Who had the lock until now may have finished it.
        if is_unfinished(dir).unwrap_or(false) {
            begin_again(dir).map_err(|error| at(dir, &error))?;
        }
    }
    if lacks_its_journal(dir).unwrap_or(false) {
        let _lock = locked(&dir.join("lock"))?;
        health::note(dir);
        tracing::error!(path = %dir.display(), "the journal of the embedded bus is missing or empty: messages may be lost, see `civilhub books`");
        // With a journal of its own making fjall counts commits from zero, and drops new ones as older than the tables.
        // Not `0.jnl`, which stands for all that was ever written.
        if Journal::all(dir).map_err(|error| at(dir, &error))?.is_empty() {
            fs::File::create_new(dir.join("1.jnl")).map_err(|error| at(dir, &error))?;
        }
    }
    Ok(())
}

/// Each start declares its queues and each end marks them: a bus that was used has something in a journal.
pub(super) fn lacks_its_journal(dir: &Path) -> io::Result<bool> {
    Ok(has_tables(dir)? && !Journal::all(dir)?.iter().any(Journal::is_used))
}

/// The first start ended while it made the folder, which has never held anything.
fn is_unfinished(dir: &Path) -> io::Result<bool> {
    Ok(!has_tables(dir)? && matches!(Journal::all(dir)?.as_slice(), [only] if only.number() == Some(0) && !only.is_used()))
}

/// The journal goes last: by it the next start knows what this one did not finish.
fn begin_again(dir: &Path) -> io::Result<()> {
    entries(&dir.join("keyspaces"))?.into_iter().try_for_each(fs::remove_dir_all)?;
    [dir.join("version"), dir.join("0.jnl")].into_iter().filter(|file| file.exists()).try_for_each(fs::remove_file)
}

/// The list of keyspaces has a table before the first message is written.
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
    use crate::{
        Bus,
        embedded::{EmbeddedBus, storage::Storage},
    };

    /// No later start came up, or it told of damage, or the keyspace got a number whose journal is not salvaged.
    #[tokio::test]
    async fn a_first_start_that_died_leaves_nothing_in_the_way() {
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
            assert!(folder(dir).is_err(), "another process is making it");
            drop(other);
            EmbeddedBus::open(dir).unwrap().close().await;
            assert!(dir.join("keyspaces/1").is_dir());
        }
    }

    /// What was confirmed after the loss of a journal was gone at the next start.
    #[test]
    fn what_is_written_after_a_journal_went_missing_stays() {
        let data = tempfile::tempdir().unwrap();
        let open = || folder(data.path()).and_then(|()| Storage::open(data.path())).unwrap();
        let storage = open();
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
