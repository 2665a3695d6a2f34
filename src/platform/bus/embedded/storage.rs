//! Opens the fjall database of the embedded bus and reads messages from it.

use std::{
    fs::{File, TryLockError},
    ops::Range,
    path::{Path, PathBuf},
};

use fjall::{Database, Keyspace, KeyspaceCreateOptions};
use model::opaque::Opaque;

use super::{
    commits,
    journal::Journal,
    layout::{self, PARTITIONS_KEY, QUEUE_PREFIX, QueueRecord},
    run::{self, StoredMessage},
    unacked::UnackedRanges,
};
use crate::Error;

/// Size of fjall's block cache, in bytes. Consumers read each message once, so a small cache is enough.
const CACHE_BYTES: u64 = 4 << 20;
/// Memtable size in bytes. Up to five times this may be in memory while tables are flushed.
const MEMTABLE_BYTES: u64 = 4 << 20;
/// Maximum size of the recovery journal, in bytes.
const JOURNAL_BYTES: u64 = 256 << 20;

/// A message read from disk, with its position in the queue.
pub(super) struct ReadMessage {
    pub(super) sequence: u64,
    /// The sequences of its run.
    pub(super) run: Range<u64>,
    pub(super) message: StoredMessage,
}

/// The open database. Clones share it, and the folder is released when the last clone is dropped.
#[derive(Clone)]
pub(super) struct Storage {
    pub(super) database: Opaque<Database>,
    pub(super) messages: Opaque<Keyspace>,
}

impl Storage {
    /// Opens or creates the database folder. Only one process can have it open.
    pub(super) fn open(dir: &Path) -> Result<Self, Error> {
        std::fs::create_dir_all(dir).map_err(|error| io_error_at(dir, &error))?;
        if lacks_a_file(dir) {
            return Err(Error::Damaged(format!("`{}`: a file is missing", dir.display())));
        }
        if commits::would_be_misread(dir) {
            return Err(Error::Damaged(format!("`{}`: a commit in its journal is corrupt", dir.display())));
        }
        let database = Database::builder(dir)
            .cache_size(CACHE_BYTES)
            .max_journaling_size(JOURNAL_BYTES)
            // With two workers, one would busy-wait whenever the other compacts tables.
            .worker_threads(1)
            .open()
            .map_err(|error| match to_bus_error(&error) {
                Error::Damaged(reason) => Error::Damaged(format!("`{}`: {reason}", dir.display())),
                _ => Error::Storage(format!("`{}`: {}", dir.display(), explain(&error))),
            })?;
        let options = || KeyspaceCreateOptions::default().max_memtable_size(MEMTABLE_BYTES);
        let messages = database.keyspace("bus", options).map_err(|error| to_bus_error(&error))?;
        Ok(Self { database: Opaque::new(database), messages: Opaque::new(messages) })
    }

    /// Returns the name and stored metadata of every queue in the embedded bus.
    pub(super) fn queues(&self) -> Result<Vec<(String, QueueRecord)>, Error> {
        let mut queues = Vec::new();
        for entry in self.messages.prefix(QUEUE_PREFIX) {
            let (key, value) = entry.into_inner().map_err(|error| to_bus_error(&error))?;
            let name = String::from_utf8_lossy(&key[QUEUE_PREFIX.len()..]).into_owned();
            let (mut record, count) = QueueRecord::decode(&value).ok_or_else(|| damaged(&name))?;
            if record.unacked.count() != count {
                record.unacked = self.unacked_in_format_1(&record)?;
            }
            queues.push((name, record));
        }
        Ok(queues)
    }

    /// Finds the sequence numbers of a queue's unacknowledged messages by scanning its entries, for a queue written in storage
    /// format 1. That format stores one entry per message and deletes it on acknowledgement.
    fn unacked_in_format_1(&self, record: &QueueRecord) -> Result<UnackedRanges, Error> {
        let key = |sequence| layout::run_key(record.id, sequence);
        let mut unacked = UnackedRanges::default();
        for entry in self.messages.range(key(record.unacked.first().unwrap_or(record.next))..key(record.next)) {
            let sequence =
                layout::sequence_of(&entry.key().map_err(|error| to_bus_error(&error))?).ok_or_else(|| damaged("a key"))?;
            unacked.push(sequence..sequence + 1);
        }
        Ok(unacked)
    }

    /// Returns the number of partitions declared so far.
    pub(super) fn partitions(&self) -> Result<u16, Error> {
        let value = self.messages.get(PARTITIONS_KEY).map_err(|error| to_bus_error(&error))?;
        let Some(value) = value else { return Ok(0) };
        let bytes = value.first_chunk::<2>().ok_or_else(|| damaged("partitions"))?;
        Ok(u16::from_be_bytes(*bytes))
    }

    /// Reads the messages with the ascending sequence numbers `wanted` from the queue with ID `queue`. Stops after `max_bytes`
    /// of bodies, or before a message that is missing.
    pub(super) fn read(&self, queue: u32, wanted: &[u64], max_bytes: usize) -> Result<Vec<ReadMessage>, Error> {
        let (mut found, mut bytes) = (Vec::new(), 0);
        let Some(first) = wanted.first() else { return Ok(found) };
        for entry in self.messages.range(layout::run_key(queue, *first)..layout::run_key(queue, u64::MAX)) {
            let (key, value) = entry.into_inner().map_err(|error| to_bus_error(&error))?;
            let last = layout::sequence_of(&key).ok_or_else(|| damaged("a key"))?;
            if last < wanted[found.len()] {
                continue;
            }
            let (run, messages) = run_of(last, &value).ok_or_else(|| damaged("a message"))?;
            for (sequence, message) in run.clone().zip(messages) {
                let next = wanted[found.len()];
                if sequence == next {
                    bytes += message.body.len();
                    found.push(ReadMessage { sequence, run: run.clone(), message });
                }
                if sequence > next || found.len() == wanted.len() || bytes >= max_bytes {
                    return Ok(found);
                }
            }
        }
        Ok(found)
    }
}

/// Returns whether a previously used bus folder lacks a file that fjall (the storage engine) needs. Without it, fjall would
/// treat the folder or a keyspace as new and delete its tables. A file that cannot be checked does not count as missing.
pub(super) fn lacks_a_file(dir: &Path) -> bool {
    let entries_of = |part: &str| std::fs::read_dir(dir.join(part)).into_iter().flatten().flatten();
    let always = ["version", "keyspaces/0/current"].map(|file| dir.join(file));
    let mut needed = entries_of("keyspaces").map(|keyspace| keyspace.path().join("current")).chain(always);
    // Keyspace 0 lists each other keyspace once that is complete.
    let lacks = needed.any(|file| matches!(file.try_exists(), Ok(false)))
        || std::fs::read_dir(dir.join("keyspaces")).is_ok_and(|keyspaces| keyspaces.count() < 2);
    lacks
        && (entries_of("keyspaces/0/tables").next().is_some()
            || Journal::all(dir).is_ok_and(|all| all.iter().any(Journal::is_used)))
}

/// Lists the entries of a folder. A missing folder counts as empty.
pub(super) fn entries(dir: &Path) -> std::io::Result<Vec<PathBuf>> {
    match std::fs::read_dir(dir) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        found => found?.map(|entry| entry.map(|entry| entry.path())).collect(),
    }
}

/// Locks a file or folder until the returned handle is dropped. Fails if another process holds the lock. Does nothing if the
/// path is missing or its file system has no locks.
pub(super) fn locked(path: &Path) -> Result<Option<File>, Error> {
    let file = File::open(path).ok();
    if matches!(file.as_ref().map(File::try_lock), Some(Err(TryLockError::WouldBlock))) {
        return Err(Error::Storage(format!("`{}`: {}", path.display(), explain(&fjall::Error::Locked))));
    }
    Ok(file)
}

/// Decodes a run (one disk entry of messages) whose last message has the sequence number `last`. Returns its range of sequence
/// numbers and its messages, or `None` if the bytes are invalid.
pub(super) fn run_of(last: u64, bytes: &[u8]) -> Option<(Range<u64>, Vec<StoredMessage>)> {
    let (messages, end) = (run::unpack(bytes)?, last.checked_add(1)?);
    Some((end.checked_sub(messages.len() as u64)?..end, messages))
}

/// Converts an I/O error at `path` to a bus error.
pub(super) fn io_error_at(path: &Path, error: &std::io::Error) -> Error {
    Error::Storage(format!("`{}`: {error}", path.display()))
}

/// Converts an error of fjall (the storage engine) to a bus error: `Damaged` for corrupt data, and `Storage` otherwise.
pub(super) fn to_bus_error(error: &fjall::Error) -> Error {
    if is_damage(error) { Error::Damaged(explain(error)) } else { Error::Storage(explain(error)) }
}

/// Returns whether an error means corrupt data. A folder written by a newer version is not corrupt.
fn is_damage(error: &fjall::Error) -> bool {
    use std::io::ErrorKind::{InvalidData, InvalidInput, NotFound, UnexpectedEof};
    match error {
        fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => {
            // Reading the trailer of a truncated file seeks before its start, which reports invalid input.
            matches!(error.kind(), InvalidData | InvalidInput | NotFound | UnexpectedEof)
        }
        fjall::Error::Locked | fjall::Error::Poisoned | fjall::Error::KeyspaceDeleted | fjall::Error::InvalidVersion(Some(_)) => {
            false
        }
        _ => true,
    }
}

/// Describes a fjall error for an operator. The text never quotes stored data.
pub(super) fn explain(error: &fjall::Error) -> String {
    match error {
        fjall::Error::Locked => "another process has it open".to_owned(),
        fjall::Error::Poisoned => "an earlier write failed: restart the process once the disk is healthy".to_owned(),
        fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => error.to_string(),
        other => other.to_string(),
    }
}

pub(super) fn damaged(what: &str) -> Error {
    Error::Damaged(format!("the stored form of {what} is invalid"))
}
