//! Retry rules that preserve the order of files after a failed read.
//!
//! The folder is scanned again and the same file is retried first, because a delta read after a later one would overwrite it.
//! A file is skipped only if it fails again while the folder can be listed, which shows that the file itself is broken.

use std::collections::BTreeSet;

use super::{Error, FOLDER, FileSource, STEP_TIMEOUT, blocking};

/// Tracks the files of one object whose reads have failed.
#[derive(Default)]
pub(super) struct FileRetries {
    /// The file that the current read started with. It is not set for a file appended to a batch, so that the earlier files
    /// are not skipped with it.
    pub current: Option<String>,
    /// Whether this read failed on a file that is now skipped, with no files waiting after it.
    pub all_skipped: bool,
    failed: BTreeSet<String>,
}

impl FileRetries {
    /// Notes that reading the current file failed with `error`, and returns whether to skip that file so that later files can
    /// be read. Returns `true` only if this is a disk error and the file has had one before.
    pub fn should_skip(&mut self, error: &Error) -> bool {
        self.current.take().is_some_and(|file| is_folder_error(error) && !self.failed.insert(file))
    }

    /// Forgets an earlier disk error of `file` once it has yielded rows, so that its next error is retried instead of causing
    /// it to be skipped.
    pub fn forget(&mut self, file: &str) {
        self.failed.remove(file);
    }

    /// Returns whether `files` is not empty and each of them has had a disk error.
    pub fn have_failed(&self, files: &[String]) -> bool {
        !files.is_empty() && files.iter().all(|file| self.failed.contains(file))
    }

    /// Forgets the failures of files that are no longer waiting. A later file of the same name is a different file.
    pub fn retain_waiting(&mut self, waiting: &[String]) {
        self.failed.retain(|file| waiting.contains(file));
    }
}

pub(super) fn is_folder_error(error: &Error) -> bool {
    matches!(error, Error::Unreachable(fault) if fault.code == FOLDER)
}

impl FileSource {
    /// Turns a repeated disk error on `file` into `Ok(None)`, which tells the caller to skip the file. A successful result
    /// `found` becomes `Some`. Other errors are passed on, as is a failure to list the folder. This keeps a broken file that
    /// the stored position refers to from failing every read.
    pub(super) async fn skip_if_broken<T>(&mut self, file: &str, found: Result<T, Error>) -> Result<Option<T>, Error> {
        if found.as_ref().is_err_and(is_folder_error) {
            let folder = self.folder.clone();
            blocking(self.folder.path(), STEP_TIMEOUT, move || folder.matching_names()).await?;
            if !self.retries.failed.insert(file.to_owned()) {
                return Ok(None);
            }
        }
        found.map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::UNREACHABLE;
    use errors::Fault;

    #[test]
    fn file_is_skipped_only_after_a_second_disk_error() {
        let mut retries = FileRetries::default();
        for (file, code, is_skipped) in [
            (Some("a"), UNREACHABLE, false),
            (Some("a"), FOLDER, false),
            (None, FOLDER, false),
            (Some("a"), UNREACHABLE, false),
            (Some("a"), FOLDER, true),
            (Some("b"), FOLDER, false),
            (Some("a"), FOLDER, true),
        ] {
            retries.current = file.map(str::to_owned);
            assert_eq!(retries.should_skip(&Error::Unreachable(Fault::new(code, "it failed"))), is_skipped, "{file:?} {code}");
        }
        retries.retain_waiting(&["b".to_owned()]);
        assert_eq!(retries.failed, BTreeSet::from(["b".to_owned()]));
        let files = ["b", "c"].map(str::to_owned);
        assert_eq!([0, 1, 2].map(|count| retries.have_failed(&files[..count])), [false, true, false]);
    }
}
