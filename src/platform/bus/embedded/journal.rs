//! Detects journal truncation. When fjall opens a folder, it silently drops everything from the first journal entry that it
//! cannot read.

use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
};

use super::{health, storage::entries};

/// The bytes with which fjall ends each commit in its journal.
pub(super) const COMMITTED: &[u8] = b"FJL\x03";
/// Number of bytes read at a time when scanning backwards.
const BLOCK: u64 = 1 << 16;

/// The state of a journal file before fjall opens the folder.
pub(super) struct Journal {
    path: PathBuf,
    /// Length in bytes without the preallocated trailing zeros.
    written: u64,
    /// The journal ends with a commit marker, so no write was interrupted.
    pub(super) is_committed: bool,
}

impl Journal {
    /// Returns the journals of a folder, oldest first.
    pub(super) fn all(dir: &Path) -> io::Result<Vec<Self>> {
        let mut all = entries(dir)?.into_iter().filter(|path| is_journal(path)).map(Self::at).collect::<io::Result<Vec<_>>>()?;
        all.sort_by_key(Self::number);
        Ok(all)
    }

    fn at(path: PathBuf) -> io::Result<Self> {
        let mut file = File::open(&path)?;
        let mut written = file.metadata()?.len();
        while written > 0 {
            let block = read_before(&mut file, written, BLOCK)?;
            let zeros = if block == vec![0; block.len()] {
                block.len()
            } else {
                block.iter().rev().take_while(|byte| **byte == 0).count()
            };
            written -= zeros as u64;
            if zeros < block.len() {
                break;
            }
        }
        let is_committed = read_before(&mut file, written, COMMITTED.len() as u64)? == COMMITTED;
        Ok(Self { path, written, is_committed })
    }

    /// Returns whether anything was written to the journal.
    pub(super) fn is_used(&self) -> bool {
        self.written > 0
    }

    /// Returns the journal's number, or `None` if fjall did not name the file.
    pub(super) fn number(&self) -> Option<u64> {
        number(&self.path)
    }

    /// Reads the written part of the journal into memory. fjall starts a new journal after about 64 MB.
    pub(super) fn read(&self) -> io::Result<Vec<u8>> {
        read_before(&mut File::open(&self.path)?, self.written, self.written)
    }

    /// Returns how many written bytes the journal file has lost since this value was created. A deleted journal counts as 0,
    /// because it was flushed to the storage engine's tables.
    pub(super) fn truncated_bytes(&self) -> u64 {
        fs::metadata(&self.path).map_or(0, |now| self.written.saturating_sub(now.len()))
    }

    /// Logs how many bytes the storage engine cut from this journal when it opened the bus folder `dir`. Lost commits are an
    /// error and leave a damage marker file. An interrupted write is a warning.
    pub(super) fn log_truncation(&self, dir: &Path) {
        let (bytes, path) = (self.truncated_bytes(), self.path.display());
        if bytes > 0 && self.is_committed {
            health::write_damage_marker(dir);
            tracing::error!(bytes, %path, "the journal of the embedded bus was damaged and has been truncated: messages may be lost, see `civilhub books`");
        } else if bytes > 0 {
            tracing::warn!(bytes, %path, "the journal of the embedded bus ended in an interrupted write, which has been truncated");
        }
    }
}

/// Returns whether fjall treats the file as a journal.
pub(super) fn is_journal(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "jnl")
}

/// Returns the number in a journal's file name, or `None` if the name is not a number. Later journals have higher numbers.
pub(super) fn number(path: &Path) -> Option<u64> {
    path.file_stem()?.to_str()?.parse().ok()
}

/// Reads up to `limit` bytes that end at offset `end`.
fn read_before(file: &mut File, end: u64, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(end.min(limit)).map_err(io::Error::other)?];
    file.seek(SeekFrom::Start(end.saturating_sub(limit)))?;
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}
