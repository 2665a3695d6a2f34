//! What fjall cuts off a journal when it opens the folder: everything from the first entry that it cannot read, without a word.

use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
};

use super::{health, storage::entries};

/// With these bytes fjall ends each commit in its journal.
pub(super) const COMMITTED: &[u8] = b"FJL\x03";
/// Bytes that are looked at in one go.
const BLOCK: u64 = 1 << 16;

/// A journal as it is before the folder is opened.
pub(super) struct Journal {
    path: PathBuf,
    /// Its length without the zeros that wait to be written over.
    written: u64,
    /// It ends as a commit does: no write broke off there.
    pub(super) is_committed: bool,
}

impl Journal {
    /// Those of a folder, the oldest first.
    pub(super) fn all(dir: &Path) -> io::Result<Vec<Self>> {
        let mut all = entries(dir)?.into_iter().filter(|path| is_journal(path)).map(Self::at).collect::<io::Result<Vec<_>>>()?;
        all.sort_by_key(Self::number);
        Ok(all)
    }

    fn at(path: PathBuf) -> io::Result<Self> {
        let mut file = File::open(&path)?;
        let mut written = file.metadata()?.len();
        while written > 0 {
            let block = before(&mut file, written, BLOCK)?;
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
        let is_committed = before(&mut file, written, COMMITTED.len() as u64)? == COMMITTED;
        Ok(Self { path, written, is_committed })
    }

    /// Whether anything was written to it.
    pub(super) fn is_used(&self) -> bool {
        self.written > 0
    }

    /// None where fjall has not named it.
    pub(super) fn number(&self) -> Option<u64> {
        number(&self.path)
    }

    /// What was written. fjall begins another journal after some 64 MB.
    pub(super) fn read(&self) -> io::Result<Vec<u8>> {
        before(&mut File::open(&self.path)?, self.written, self.written)
    }

    /// Bytes that were written and are there no more. A journal that is gone is in the tables.
    pub(super) fn cut(&self) -> u64 {
        fs::metadata(&self.path).map_or(0, |now| self.written.saturating_sub(now.len()))
    }

    /// Tells what opening its folder has cut off.
    pub(super) fn tell(&self, dir: &Path) {
        let (bytes, path) = (self.cut(), self.path.display());
        if bytes > 0 && self.is_committed {
            health::note(dir);
            tracing::error!(bytes, %path, "the journal of the embedded bus was damaged and is cut: messages may be lost, see `civilhub books`");
        } else if bytes > 0 {
            tracing::warn!(bytes, %path, "the journal of the embedded bus broke off in a write: its end is cut");
        }
    }
}

/// Whether fjall takes it for one.
pub(super) fn is_journal(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "jnl")
}

/// The number in its name; a later journal has a higher one.
pub(super) fn number(path: &Path) -> Option<u64> {
    path.file_stem()?.to_str()?.parse().ok()
}

/// Up to `most` bytes that end at `end`.
fn before(file: &mut File, end: u64, most: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(end.min(most)).map_err(io::Error::other)?];
    file.seek(SeekFrom::Start(end.saturating_sub(most)))?;
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}
