//! The folder of the embedded bus: opening it, and reading messages from it.

use std::{
    fs::{File, TryLockError},
    ops::Range,
    path::{Path, PathBuf},
};

use base::opaque::Opaque;
use fjall::{Database, Keyspace, KeyspaceCreateOptions};

use super::{
    commits,
    journal::Journal,
    layout::{self, PARTITIONS_KEY, QUEUE_PREFIX, QueueRecord},
    left::Left,
    run::{self, Stored},
};
use crate::Error;

/// Blocks of the log-structured store that are kept in memory. Consumers read each message once: a small cache serves.
const CACHE_BYTES: u64 = 4 << 20;
/// Runs that wait in memory before they go to a table; up to five times this may be alive while tables are written.
const MEMTABLE_BYTES: u64 = 4 << 20;
/// Journal kept for recovery.
const JOURNAL_BYTES: u64 = 256 << 20;

/// A message as it is read.
pub(super) struct Found {
    pub(super) sequence: u64,
    /// The sequences of its run.
    pub(super) run: Range<u64>,
    pub(super) message: Stored,
}

/// The open folder. Cloning shares it; the folder is released when the last clone is gone.
#[derive(Clone)]
pub(super) struct Storage {
    pub(super) database: Opaque<Database>,
    pub(super) messages: Opaque<Keyspace>,
}

impl Storage {
    /// Opens the folder, made if missing. Only one process may have it open.
    pub(super) fn open(dir: &Path) -> Result<Self, Error> {
        std::fs::create_dir_all(dir).map_err(|error| at(dir, &error))?;
        if lacks_a_file(dir) {
            return Err(Error::Damaged(format!("`{}`: a file is missing", dir.display())));
        }
        if commits::are_misread(dir) {
            return Err(Error::Damaged(format!("`{}`: a commit in its journal is not as it was written", dir.display())));
        }
        let database = Database::builder(dir)
            .cache_size(CACHE_BYTES)
            .max_journaling_size(JOURNAL_BYTES)
            // Of two, one would spin at full speed whenever the other one merges tables.
            .worker_threads(1)
            .open()
            .map_err(|error| match failed(&error) {
                Error::Damaged(reason) => Error::Damaged(format!("`{}`: {reason}", dir.display())),
                _ => Error::Storage(format!("`{}`: {}", dir.display(), explain(&error))),
            })?;
        let options = || KeyspaceCreateOptions::default().max_memtable_size(MEMTABLE_BYTES);
        let messages = database.keyspace("bus", options).map_err(|error| failed(&error))?;
        Ok(Self { database: Opaque::new(database), messages: Opaque::new(messages) })
    }

    /// Names and records of all queues.
    pub(super) fn queues(&self) -> Result<Vec<(String, QueueRecord)>, Error> {
        let mut queues = Vec::new();
        for entry in self.messages.prefix(QUEUE_PREFIX) {
            let (key, value) = entry.into_inner().map_err(|error| failed(&error))?;
            let name = String::from_utf8_lossy(&key[QUEUE_PREFIX.len()..]).into_owned();
            let (mut record, count) = QueueRecord::decode(&value).ok_or_else(|| damaged(&name))?;
            if record.left.count() != count {
                record.left = self.left_in_format_1(&record)?;
            }
            queues.push((name, record));
        }
        Ok(queues)
    }

    /// Each message is an entry there, which was removed when it was settled.
    fn left_in_format_1(&self, record: &QueueRecord) -> Result<Left, Error> {
        let key = |sequence| layout::run_key(record.id, sequence);
        let mut left = Left::default();
        for entry in self.messages.range(key(record.left.first().unwrap_or(record.next))..key(record.next)) {
            let sequence = layout::sequence_of(&entry.key().map_err(|error| failed(&error))?).ok_or_else(|| damaged("a key"))?;
            left.push(sequence..sequence + 1);
        }
        Ok(left)
    }

    /// Number of partitions declared so far.
    pub(super) fn partitions(&self) -> Result<u16, Error> {
        let value = self.messages.get(PARTITIONS_KEY).map_err(|error| failed(&error))?;
        let Some(value) = value else { return Ok(0) };
        let bytes = value.first_chunk::<2>().ok_or_else(|| damaged("partitions"))?;
        Ok(u16::from_be_bytes(*bytes))
    }

    /// The messages of these sequences, which ascend; no more after `max_bytes` of bodies. It ends before one that is gone.
    pub(super) fn read(&self, queue: u32, wanted: &[u64], max_bytes: usize) -> Result<Vec<Found>, Error> {
        let (mut found, mut bytes) = (Vec::new(), 0);
        let Some(first) = wanted.first() else { return Ok(found) };
        for entry in self.messages.range(layout::run_key(queue, *first)..layout::run_key(queue, u64::MAX)) {
            let (key, value) = entry.into_inner().map_err(|error| failed(&error))?;
            let last = layout::sequence_of(&key).ok_or_else(|| damaged("a key"))?;
            if last < wanted[found.len()] {
                continue;
            }
            let (run, messages) = run_of(last, &value).ok_or_else(|| damaged("a message"))?;
            for (sequence, message) in run.clone().zip(messages) {
                let next = wanted[found.len()];
                if sequence == next {
                    bytes += message.body.len();
                    found.push(Found { sequence, run: run.clone(), message });
                }
                if sequence > next || found.len() == wanted.len() || bytes >= max_bytes {
                    return Ok(found);
                }
            }
        }
        Ok(found)
    }
}

/// Whether a folder that has been in use lacks a file without which fjall takes it, or a keyspace, for new: it would remove the tables.
/// What cannot be looked at is not missing.
pub(super) fn lacks_a_file(dir: &Path) -> bool {
    let within = |part: &str| std::fs::read_dir(dir.join(part)).into_iter().flatten().flatten();
    let always = ["version", "keyspaces/0/current"].map(|file| dir.join(file));
    let mut needed = within("keyspaces").map(|keyspace| keyspace.path().join("current")).chain(always);
    // Keyspace 0 lists the others, each when it is complete.
    let lacks = needed.any(|file| matches!(file.try_exists(), Ok(false)))
        || std::fs::read_dir(dir.join("keyspaces")).is_ok_and(|keyspaces| keyspaces.count() < 2);
    lacks
        && (within("keyspaces/0/tables").next().is_some() || Journal::all(dir).is_ok_and(|all| all.iter().any(Journal::is_used)))
}

/// What is in a folder; one that is not there has nothing.
pub(super) fn entries(dir: &Path) -> std::io::Result<Vec<PathBuf>> {
    match std::fs::read_dir(dir) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        found => found?.map(|entry| entry.map(|entry| entry.path())).collect(),
    }
}

/// Keeps others from a file or folder until the answer is dropped, where it is there and its file system has locks.
pub(super) fn locked(path: &Path) -> Result<Option<File>, Error> {
    let file = File::open(path).ok();
    if matches!(file.as_ref().map(File::try_lock), Some(Err(TryLockError::WouldBlock))) {
        return Err(Error::Storage(format!("`{}`: {}", path.display(), explain(&fjall::Error::Locked))));
    }
    Ok(file)
}

/// Sequences and messages of the run that ends with `last`.
pub(super) fn run_of(last: u64, bytes: &[u8]) -> Option<(Range<u64>, Vec<Stored>)> {
    let (messages, end) = (run::unpack(bytes)?, last.checked_add(1)?);
    Some((end.checked_sub(messages.len() as u64)?..end, messages))
}

/// An error of the file system as one of the bus.
pub(super) fn at(path: &Path, error: &std::io::Error) -> Error {
    Error::Storage(format!("`{}`: {error}", path.display()))
}

/// An error of the store as one of the bus.
pub(super) fn failed(error: &fjall::Error) -> Error {
    if is_damage(error) { Error::Damaged(explain(error)) } else { Error::Storage(explain(error)) }
}

/// Whether the disk has something else than what was written to it; a folder of a newer program is not damaged.
fn is_damage(error: &fjall::Error) -> bool {
    use std::io::ErrorKind::{InvalidData, InvalidInput, NotFound, UnexpectedEof};
    match error {
        fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => {
            // Who looks for the end of a file that was cut short seeks before its start: that is invalid input.
            matches!(error.kind(), InvalidData | InvalidInput | NotFound | UnexpectedEof)
        }
        fjall::Error::Locked | fjall::Error::Poisoned | fjall::Error::KeyspaceDeleted | fjall::Error::InvalidVersion(Some(_)) => {
            false
        }
        _ => true,
    }
}

/// What went wrong in words an operator can use; none of them quotes stored data.
pub(super) fn explain(error: &fjall::Error) -> String {
    match error {
        fjall::Error::Locked => "another process has it open".to_owned(),
        fjall::Error::Poisoned => "an earlier write failed; restart the process once the disk is well".to_owned(),
        fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => error.to_string(),
        other => other.to_string(),
    }
}

pub(super) fn damaged(what: &str) -> Error {
    Error::Damaged(format!("the stored form of {what} is not as expected"))
}
