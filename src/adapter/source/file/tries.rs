//! What becomes of the order of files when a read fails.
//!
//! The folder is looked at anew and the file comes first again: a delta that is read after a later one undoes it. Only a file that
//! fails again in a folder that could be listed meanwhile is at fault itself, and lets the others pass.

use std::collections::BTreeSet;

use super::{Error, FOLDER, FileSource, STEP_LIMIT, blocking};

/// The files of one object that were tried in vain.
#[derive(Default)]
pub(super) struct Tries {
    /// The file that this read has taken off the list, unless it joins others: they must not lose their turn with it.
    pub taken: Option<String>,
    /// This read failed at a file that lets the others pass, and none is left behind it.
    pub all_passed: bool,
    failed: BTreeSet<String>,
}

impl Tries {
    /// Notes a failure; whether the files behind the one that was taken go on without it.
    pub fn lets_pass(&mut self, error: &Error) -> bool {
        self.taken.take().is_some_and(|file| is_on_the_disk(error) && !self.failed.insert(file))
    }

    /// A file has given rows: its next failure is a first one.
    pub fn forget(&mut self, file: &str) {
        self.failed.remove(file);
    }

    /// Whether there are files, and each of them has failed on the disk.
    pub fn have_failed(&self, files: &[String]) -> bool {
        !files.is_empty() && files.iter().all(|file| self.failed.contains(file))
    }

    /// Forgets files that are gone: the next of such a name is another.
    pub fn keep(&mut self, waiting: &[String]) {
        self.failed.retain(|file| waiting.contains(file));
    }
}

pub(super) fn is_on_the_disk(error: &Error) -> bool {
    matches!(error, Error::Unreachable(fault) if fault.code == FOLDER)
}

impl FileSource {
    /// What was found of a file that the position names; none if it is at fault itself. Every read begins with that file.
    pub(super) async fn unless_at_fault<T>(&mut self, file: &str, found: Result<T, Error>) -> Result<Option<T>, Error> {
        if found.as_ref().is_err_and(is_on_the_disk) {
            let folder = self.folder.clone();
            blocking(self.folder.path(), STEP_LIMIT, move || folder.names()).await?;
            if !self.tries.failed.insert(file.to_owned()) {
                return Ok(None);
            }
        }
        found.map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::UNREACHABLE;
    use base::error::Fault;

    #[test]
    fn only_a_file_that_fails_again_on_the_disk_loses_its_turn() {
        let mut tries = Tries::default();
        for (file, code, passes) in [
            (Some("a"), UNREACHABLE, false),
            (Some("a"), FOLDER, false),
            (None, FOLDER, false),
            (Some("a"), UNREACHABLE, false),
            (Some("a"), FOLDER, true),
            (Some("b"), FOLDER, false),
            (Some("a"), FOLDER, true),
        ] {
            tries.taken = file.map(str::to_owned);
            assert_eq!(tries.lets_pass(&Error::Unreachable(Fault::new(code, "it failed"))), passes, "{file:?} {code}");
        }
        tries.keep(&["b".to_owned()]);
        assert_eq!(tries.failed, BTreeSet::from(["b".to_owned()]));
        let files = ["b", "c"].map(str::to_owned);
        assert_eq!([0, 1, 2].map(|count| tries.have_failed(&files[..count])), [false, true, false]);
    }
}
