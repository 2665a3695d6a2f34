//! Delays reading a file that ends in the middle of a line. It may be a paused upload, in which an amount of 1200 would be
//! read as 12.
//!
//! The file may also be intact, so it is read once it counts as [complete](super::complete). Later files wait behind it to
//! preserve their order.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    time::Duration,
};

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{Error, FileSource, STEP_TIMEOUT, blocking_on_file, complete::quiet_period};

/// Number of bytes at the end of a file that are searched for a line terminator.
const TAIL: u64 = 64 * 1024;

/// Tracks the time that one object spends waiting for truncated files.
#[derive(Default)]
pub(super) struct UploadWaits {
    /// The time waited since the object last had nothing to read.
    pub spent: Duration,
    /// Cancels the wait. A hub that is stopping or reloading adapters serves no requests until its sources have ended.
    pub stop: CancellationToken,
}

impl FileSource {
    /// If a file ends in the middle of a line, waits until its upload completes or it changes. Returns `true` to go on with the
    /// file, and `false` if the hub is stopping.
    ///
    /// The waits of one poll add up to at most one quiet period (the time that an upload must stay unchanged), so that such
    /// files cannot starve other source objects.
    pub(super) async fn wait_if_truncated(&mut self, name: &str) -> Result<bool, Error> {
        let remaining = quiet_period(self.folder.settle()).saturating_sub(self.folder.unchanged_for(name).max(self.waits.spent));
        // A file fetched by SFTP no longer grows.
        if remaining.is_zero() || self.remote.is_some() || !self.format.may_be_cut() {
            return Ok(true);
        }
        let (folder, file) = (self.folder.clone(), name.to_owned());
        // The next step reports an unreadable file.
        let check = move || Ok(folder.open(&file).is_ok_and(|(file, _)| looks_truncated(file)));
        if !blocking_on_file(self.folder.path(), self.folder.file_identity(name), STEP_TIMEOUT, check).await? {
            return Ok(true);
        }
        let started = Instant::now();
        // The step that follows notices a file that has changed.
        self.await_complete(name, remaining).await?;
        self.waits.spent += started.elapsed();
        Ok(!self.waits.stop.is_cancelled())
    }
}

/// Returns whether the last line of a file lacks the terminator that the other lines have.
pub(super) fn looks_truncated(file: File) -> bool {
    tail(file).is_ok_and(|tail| ends_mid_line(&tail))
}

fn tail(mut file: File) -> io::Result<Vec<u8>> {
    let (size, mut bytes) = (file.metadata()?.len(), Vec::new());
    file.seek(SeekFrom::Start(size.saturating_sub(TAIL)))?;
    file.take(TAIL).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Returns whether the bytes contain line terminators but do not end with one. Trailing UTF-16 zero bytes and the DOS
/// end-of-file mark are ignored.
fn ends_mid_line(tail: &[u8]) -> bool {
    let is_end = |byte: u8| matches!(byte, b'\n' | b'\r');
    let last = tail.iter().copied().rfind(|byte| !matches!(*byte, 0 | 0x1a));
    last.is_some_and(|last| !is_end(last)) && tail.iter().copied().any(is_end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unterminated_last_line_looks_truncated() {
        for text in ["A\n12", "A\r\n12", "A\0\n\x001\0", "A\n12\0\0"] {
            assert!(ends_mid_line(text.as_bytes()), "{text:?}");
        }
        for text in ["", "A12", "A\n12\n", "A\r12\r", "A\r\n12\r\n\x1a", "A\0\n\0"] {
            assert!(!ends_mid_line(text.as_bytes()), "{text:?}");
        }
    }
}
