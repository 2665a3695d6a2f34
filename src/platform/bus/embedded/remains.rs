//! [`Remains`]: what can still be read of a damaged folder. Its tables and its journals each say much of what the other says.

use std::{collections::BTreeMap, fs, io, ops::Range, path::Path};

use fjall::Slice;

use super::{
    commits,
    journal::Journal,
    layout::{QUEUE_PREFIX, QueueRecord},
    storage::{Storage, explain, io_error_at, locked, run_of, to_bus_error},
};
use crate::Error;

/// What may be whole in a folder that does not open: all keyspaces, or that of the messages without fjall's list of them.
const PARTS: [&str; 2] = ["keyspaces", "keyspaces/1"];

/// By their keys: the record of each queue, and how many messages it counts.
type Queues = BTreeMap<Vec<u8>, (QueueRecord, u64)>;

pub(super) struct Remains {
    /// The folder with its tables, then its journals alone, as far as they open.
    readings: Vec<Reading>,
}

struct Reading {
    storage: Storage,
    /// It has every commit that was made, or fails where it has not.
    is_complete: bool,
}

impl Remains {
    /// Opens what opens. What must be changed for it is put together in `scratch`, which the caller removes.
    pub(super) fn of(dir: &Path, scratch: &Path) -> Result<Self, Error> {
        let mut tables = opened(dir)?.map(|storage| Reading { storage, is_complete: true });
        if tables.is_none() {
            // Some damage is found before fjall asks for its lock: a hub may be running on the folder.
            locked(&dir.join("lock"))?;
        }
        for (number, part) in PARTS.into_iter().enumerate() {
            if tables.is_none() && dir.join(part).is_dir() {
                tables = rebuilt(dir, Some(part), &scratch.join(number.to_string()))?;
            }
        }
        if has_another_keyspace(dir) {
            return Ok(Self { readings: tables.into_iter().collect() });
        }
        // Older journals are removed when the tables have all that they say.
        let has_first = dir.join("0.jnl").exists();
        let alone = rebuilt(dir, None, &scratch.join("journals"))?;
        let alone = alone.map(|reading| Reading { is_complete: reading.is_complete && has_first, ..reading });
        Ok(Self { readings: tables.into_iter().chain(alone).collect() })
    }

    /// The queues, and whether these are known to be all and the latest.
    pub(super) fn queues(&self) -> Result<(Queues, bool), Error> {
        let mut queues = Queues::new();
        for Reading { storage, is_complete } in &self.readings {
            let mut are_all = *is_complete;
            for entry in storage.messages.prefix(QUEUE_PREFIX) {
                let Some((key, record)) =
                    readable(entry.into_inner())?.and_then(|(key, value)| Some((key, QueueRecord::decode(&value)?)))
                else {
                    are_all = false;
                    break;
                };
                queues.entry(key.to_vec()).or_insert(record);
            }
            if are_all {
                return Ok((queues, true));
            }
        }
        Ok((queues, false))
    }

    /// The value of a key, from the first reading that has it.
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Slice>, Error> {
        for reading in &self.readings {
            if let Some(value) = readable(reading.storage.messages.get(key))?.flatten() {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }

    /// Sequences and bytes of the run under a key, which ends with `last`.
    pub(super) fn run(&self, key: &[u8], last: u64) -> Result<Option<(Range<u64>, Slice)>, Error> {
        Ok(self.get(key)?.and_then(|bytes| Some((run_of(last, &bytes)?.0, bytes))))
    }
}

/// None for what the disk does not give back. That no file can be opened now says nothing of the disk: the repair must wait.
fn readable<T>(read: fjall::Result<T>) -> Result<Option<T>, Error> {
    match read {
        Err(error) if crate::is_out_of_files(&explain(&error)) => Err(to_bus_error(&error)),
        other => Ok(other.ok()),
    }
}

/// Where fjall once made the keyspace anew, under another number, journals alone would be read as those of the first one: other messages
/// under the same keys.
fn has_another_keyspace(dir: &Path) -> bool {
    let keyspaces = fs::read_dir(dir.join("keyspaces")).into_iter().flatten().flatten();
    keyspaces.filter_map(|keyspace| keyspace.file_name().to_str()?.parse::<u64>().ok()).any(|number| number > 1)
}

/// None if it is damaged.
fn opened(dir: &Path) -> Result<Option<Storage>, Error> {
    match Storage::open(dir) {
        Err(Error::Damaged(_)) => Ok(None),
        other => other.map(Some),
    }
}

/// A new folder with the journals of `old`, and a part of it in the place of its own.
fn rebuilt(old: &Path, part: Option<&str>, new: &Path) -> Result<Option<Reading>, Error> {
    drop(Storage::open(new)?);
    let Some(is_complete) = furnish(old, part, new).map_err(|error| io_error_at(new, &error))? else { return Ok(None) };
    Ok(opened(new)?.map(|storage| Reading { storage, is_complete }))
}

/// Answers whether all commits were whole; nothing without a journal.
fn furnish(old: &Path, part: Option<&str>, new: &Path) -> io::Result<Option<bool>> {
    if let Some(part) = part {
        fs::remove_dir_all(new.join(part))?;
        link(&old.join(part), &new.join(part))?;
    }
    fs::remove_file(new.join("0.jnl"))?;
    let are_all = commits::copy(old, new)?;
    Ok((!Journal::all(new)?.is_empty()).then_some(are_all))
}

/// Tables may be large, and nobody writes into one: they need no room a second time.
fn link(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return fs::hard_link(from, to).or_else(|_| fs::copy(from, to).map(drop));
    }
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        link(&from.join(&name), &to.join(&name))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whole messages were given up for good.
    #[test]
    fn what_cannot_be_opened_just_now_is_not_lost() {
        let read = |number| readable::<()>(Err(fjall::Error::Storage(fjall::LsmError::Io(io::Error::from_raw_os_error(number)))));
        std::assert_matches!(read(5), Ok(None), "a bad sector");
        assert!(read(24).unwrap_err().fault().hint.unwrap().contains("LimitNOFILE"));

        let dir = tempfile::tempdir().unwrap();
        let _open = Storage::open(dir.path()).unwrap();
        assert!(opened(dir.path()).is_err());
    }
}
