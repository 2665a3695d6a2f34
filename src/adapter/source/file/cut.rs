//! A file that ends in the middle of a line may be an upload that pauses: read now, an amount of 1200 would be 12.
//!
//! It may as well be whole, so it only lies longer. It keeps its turn meanwhile, or files without a last line end would lose their
//! order. Who has a file open cannot be asked: that is another user, container or machine.

use std::{
    io::{self, Read, Seek, SeekFrom},
    time::Duration,
};

use tokio_util::sync::CancellationToken;

use super::{Error, FileSource, Folder, STEP_LIMIT, reading};
use base::clock;

/// So many times `settle` such a file lies unchanged.
const LONGER: u32 = 5;
/// But no longer than this: many whole files lack their last line end.
const LONGEST: Duration = Duration::from_secs(10);
/// Bytes at the end of a file in which a line end is looked for.
const TAIL: u64 = 64 * 1024;

/// The waits of one object.
#[derive(Default)]
pub(super) struct Waits {
    /// Since nothing was left to read.
    pub spent: Duration,
    /// Ends them: a hub that stops, or takes up changed adapters, answers nobody until its sources have ended.
    pub stop: CancellationToken,
}

impl FileSource {
    /// Waits for the rest of a file that looks cut. All files of one turn together wait no longer than one may, so that a stream of
    /// them keeps no other object from its turn. False if stopped before.
    pub(super) async fn wait_if_cut(&mut self, name: &str) -> Result<bool, Error> {
        let longer = self.folder.settle().saturating_mul(LONGER).min(LONGEST);
        let left = longer.saturating_sub(self.folder.lain(name).max(self.waits.spent));
        // What was fetched grows no more.
        if left.is_zero() || self.remote.is_some() || !self.format.may_be_cut() {
            return Ok(true);
        }
        let (folder, file) = (self.folder.clone(), name.to_owned());
        // What cannot be read is told by the step that follows.
        let look = move || Ok(tail(&folder, &file).is_ok_and(|tail| is_cut(&tail)));
        if !reading(self.folder.path(), self.folder.which(name), STEP_LIMIT, look).await? {
            return Ok(true);
        }
        self.waits.spent += left;
        clock::pause(left, &self.waits.stop).await;
        Ok(!self.waits.stop.is_cancelled())
    }
}

fn tail(folder: &Folder, name: &str) -> io::Result<Vec<u8>> {
    let ((mut file, stamp), mut bytes) = (folder.open(name)?, Vec::new());
    file.seek(SeekFrom::Start(stamp.written().0.saturating_sub(TAIL)))?;
    file.take(TAIL).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Whether lines have ends, and the last has none. Zeros of UTF-16 and the end mark of DOS are no line.
fn is_cut(tail: &[u8]) -> bool {
    let is_end = |byte: u8| matches!(byte, b'\n' | b'\r');
    let last = tail.iter().copied().rfind(|byte| !matches!(*byte, 0 | 0x1a));
    last.is_some_and(|last| !is_end(last)) && tail.iter().copied().any(is_end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_last_line_that_differs_from_the_others_looks_cut() {
        for text in ["A\n12", "A\r\n12", "A\0\n\x001\0", "A\n12\0\0"] {
            assert!(is_cut(text.as_bytes()), "{text:?}");
        }
        for text in ["", "A12", "A\n12\n", "A\r12\r", "A\r\n12\r\n\x1a", "A\0\n\0"] {
            assert!(!is_cut(text.as_bytes()), "{text:?}");
        }
    }
}
