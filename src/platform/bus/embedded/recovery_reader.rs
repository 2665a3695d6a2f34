//! [`RecoveryReader`] reads the intact data of a damaged bus folder. Tables and journals largely duplicate each other, so either
//! can fill the other's gaps.

use std::{collections::BTreeMap, fs, io, ops::Range, path::Path};

use fjall::Slice;

use super::{
    commits,
    journal::Journal,
    layout::{QUEUE_PREFIX, QueueRecord},
    storage::{Storage, explain, io_error_at, locked, run_of, to_bus_error},
};
use crate::Error;

/// The parts that may be intact in a folder that does not open: all keyspaces, or only the message keyspace without fjall's
/// keyspace list.
const TABLE_FOLDERS: [&str; 2] = ["keyspaces", "keyspaces/1"];

/// Each queue's record and stored message count, by storage key.
type Queues = BTreeMap<Vec<u8>, (QueueRecord, u64)>;

pub(super) struct RecoveryReader {
    /// The views that could be opened: first the folder with its tables, then its journals alone.
    views: Vec<View>,
}

struct View {
    storage: Storage,
    /// Whether this view has every commit, or reports an error where one is missing.
    is_complete: bool,
}

impl RecoveryReader {
    /// Opens the damaged bus folder `dir` to recover its messages. It tries two ways of reading it, called views: with the
    /// storage engine's table files, and from the journals alone. Views that need modified files are assembled in `scratch`,
    /// which the caller removes.
    pub(super) fn open(dir: &Path, scratch: &Path) -> Result<Self, Error> {
        let mut tables = open_unless_damaged(dir)?.map(|storage| View { storage, is_complete: true });
        if tables.is_none() {
            // Some damage is detected before fjall takes its lock, so check that no hub is running on the folder.
            locked(&dir.join("lock"))?;
        }
        for (number, part) in TABLE_FOLDERS.into_iter().enumerate() {
            if tables.is_none() && dir.join(part).is_dir() {
                tables = rebuild(dir, Some(part), &scratch.join(number.to_string()))?;
            }
        }
        if has_another_keyspace(dir) {
            return Ok(Self { views: tables.into_iter().collect() });
        }
        // fjall deletes older journals once they are flushed to the tables. Without the first one, the journals alone are
        // incomplete.
        let has_first = dir.join("0.jnl").exists();
        let journals_only = rebuild(dir, None, &scratch.join("journals"))?;
        let journals_only = journals_only.map(|view| View { is_complete: view.is_complete && has_first, ..view });
        Ok(Self { views: tables.into_iter().chain(journals_only).collect() })
    }

    /// Returns the metadata of every queue that can still be read from the damaged folder, and whether that list is known to be
    /// complete and up to date.
    pub(super) fn queues(&self) -> Result<(Queues, bool), Error> {
        let mut queues = Queues::new();
        for View { storage, is_complete } in &self.views {
            let mut is_exact = *is_complete;
            for entry in storage.messages.prefix(QUEUE_PREFIX) {
                let Some((key, record)) =
                    readable(entry.into_inner())?.and_then(|(key, value)| Some((key, QueueRecord::decode(&value)?)))
                else {
                    is_exact = false;
                    break;
                };
                queues.entry(key.to_vec()).or_insert(record);
            }
            if is_exact {
                return Ok((queues, true));
            }
        }
        Ok((queues, false))
    }

    /// Returns the value of a storage key from the first view of the damaged folder that can read it, or `None` if it is
    /// missing or corrupt in all.
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Slice>, Error> {
        for view in &self.views {
            if let Some(value) = readable(view.storage.messages.get(key))?.flatten() {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }

    /// Returns the sequence numbers and encoded bytes of the run (messages stored as one entry) under `key`, whose last message
    /// is `last`. Returns `None` if the run is missing or corrupt.
    pub(super) fn run(&self, key: &[u8], last: u64) -> Result<Option<(Range<u64>, Slice)>, Error> {
        Ok(self.get(key)?.and_then(|bytes| Some((run_of(last, &bytes)?.0, bytes))))
    }
}

/// Returns the value of a successful storage read, or `None` if the read failed, because that data is lost. Running out of file
/// descriptors stays an error: the data may be intact, so the repair must wait.
fn readable<T>(read: fjall::Result<T>) -> Result<Option<T>, Error> {
    match read {
        Err(error) if crate::is_out_of_files(&explain(&error)) => Err(to_bus_error(&error)),
        other => Ok(other.ok()),
    }
}

/// Returns whether fjall (the storage engine) has ever recreated the message keyspace in `dir` under a number above 1. Recovery
/// must then not use the journals alone. They would be read as keyspace 1, which has different messages under the same keys.
fn has_another_keyspace(dir: &Path) -> bool {
    let keyspaces = fs::read_dir(dir.join("keyspaces")).into_iter().flatten().flatten();
    keyspaces.filter_map(|keyspace| keyspace.file_name().to_str()?.parse::<u64>().ok()).any(|number| number > 1)
}

/// Opens the storage, or returns `None` if it is damaged.
fn open_unless_damaged(dir: &Path) -> Result<Option<Storage>, Error> {
    match Storage::open(dir) {
        Err(Error::Damaged(_)) => Ok(None),
        other => other.map(Some),
    }
}

/// Builds and opens a bus folder `new` from the valid journal commits of `old` and, optionally, the table files in its
/// subfolder `part`. Returns `None` if `old` has no journal or the result is still damaged.
fn rebuild(old: &Path, part: Option<&str>, new: &Path) -> Result<Option<View>, Error> {
    drop(Storage::open(new)?);
    let Some(is_complete) = populate(old, part, new).map_err(|error| io_error_at(new, &error))? else { return Ok(None) };
    Ok(open_unless_damaged(new)?.map(|storage| View { storage, is_complete }))
}

/// Fills the empty bus folder `new` with the valid journal commits of `old` and, optionally, its subfolder `part`. Returns
/// whether no commit was lost, or `None` if there is no journal.
fn populate(old: &Path, part: Option<&str>, new: &Path) -> io::Result<Option<bool>> {
    if let Some(part) = part {
        fs::remove_dir_all(new.join(part))?;
        link_tree(&old.join(part), &new.join(part))?;
    }
    fs::remove_file(new.join("0.jnl"))?;
    let is_complete = commits::copy_valid(old, new)?;
    Ok((!Journal::all(new)?.is_empty()).then_some(is_complete))
}

/// Hard-links a file or folder recursively, falling back to a copy. Tables can be large and are immutable, so links are safe and
/// save space.
fn link_tree(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return fs::hard_link(from, to).or_else(|_| fs::copy(from, to).map(drop));
    }
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        link_tree(&from.join(&name), &to.join(&name))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Running out of file descriptors must not make the repair give up intact messages.
    #[test]
    fn transient_open_failure_is_not_data_loss() {
        let read = |number| readable::<()>(Err(fjall::Error::Storage(fjall::LsmError::Io(io::Error::from_raw_os_error(number)))));
        std::assert_matches!(read(5), Ok(None), "a bad sector counts as lost data");
        assert!(read(24).unwrap_err().fault().hint.unwrap().contains("LimitNOFILE"));

        let dir = tempfile::tempdir().unwrap();
        let _open = Storage::open(dir.path()).unwrap();
        assert!(open_unless_damaged(dir.path()).is_err());
    }
}
