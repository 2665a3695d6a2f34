//! Decides what a reread does with an archived file: read it in place, skip it, or move it back to the drop folder.

use std::{cmp::Ordering, time::Duration};

use super::{FileRereader, entry::ArchivedFile};
use crate::file::{
    DONE, DropFolder, Error, NextFile, QUARANTINE, STEP_TIMEOUT, VERIFY_TIMEOUT, blocking, blocking_on_file, database_error,
    duplicate_content::DuplicateVerdict,
    folder::stamp_and_digest,
    name::compare_dates,
    state::{FilePosition, FileRecord},
};
use formats::{
    glob::matches,
    sidecar::{is_disk_failure, unless_gone},
};

/// The action that a reread takes for one file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FileAction {
    Read,
    Skip,
    /// Move the file back to the drop folder.
    MoveBack,
    /// Move the file back and treat it as a change. It was a suspected duplicate, and an operator has requested it by name.
    MoveBackAsChange,
}

impl FileRereader {
    /// Starts rereading one archived file: opens it, skips it, or moves it back to the drop folder for the regular poll. If
    /// `opens` is false, it is never opened.
    ///
    /// Returns `NextFile::Nothing` unless the file was opened or rejected. Returns `None` if the file is missing from the
    /// history but cannot be moved back, because its name is taken.
    pub(super) async fn start_file(&mut self, entry: &ArchivedFile, opens: bool) -> Result<Option<NextFile>, Error> {
        let (folder, name) = (self.switch_folder(entry), entry.name.clone());
        let file = folder.file_identity(&name);
        let dry_run = self.scope.dry_run;
        let identify = move || match stamp_and_digest(&folder, &name) {
            // A file that the hub may not read is not missing. Report the error to the requester.
            Err(error) if !dry_run && is_disk_failure(&error) => Err(error),
            found => unless_gone(found),
        };
        let found = blocking_on_file(&self.inbox, file, VERIFY_TIMEOUT, identify).await?;
        let Some((stamp, content)) = found else { return Ok(Some(NextFile::Nothing)) };
        let original = entry.original_name();
        let digest = self.files.history.digest(&original, &content).await.map_err(|error| database_error(&error))?;
        let last = self.files.history.previous_read(&original, &digest).await.map_err(|error| database_error(&error))?;
        let action = match &last {
            Some(last) => self.choose_action(entry, &original, &digest, last).await?,
            None => FileAction::MoveBack,
        };
        let is_unknown = last.is_none() && entry.folder == DONE;
        let (started, read_at) = last.as_ref().map_or((0, entry.at), |last| (last.position, last.at));
        let repeat = last.filter(|last| last.digest == digest).map_or(0, |last| last.repeats);
        let rank = self.files.rank_of(&original, read_at);
        let start = FilePosition { started, rank, ..FilePosition::at_start(entry.name.clone(), digest, &stamp) };
        if matches!(action, FileAction::MoveBack | FileAction::MoveBackAsChange) && !self.scope.dry_run {
            let (folder, name) = (self.files.folder.clone(), entry.name.clone());
            let moved = blocking(&self.inbox, STEP_TIMEOUT, move || folder.move_back(&name)).await;
            // A full or inaccessible drop folder is not the file's fault, so the reread waits and does not skip it.
            if moved.inspect_err(|_| self.current = None)? {
                if action == FileAction::MoveBackAsChange {
                    self.mark_as_intended(&original, &start).await?;
                }
                return Ok(Some(NextFile::Nothing));
            }
            // If read in place, it would be overwritten by the earlier file of the same name that was just moved back.
            if is_unknown {
                return Ok(None);
            }
        }
        if !opens || matches!(action, FileAction::Skip | FileAction::MoveBackAsChange) {
            return Ok(Some(NextFile::Nothing));
        }
        self.files.verify(FilePosition { turn: repeat, ..start }, stamp).await.map(Some)
    }

    /// Decides whether the reread reads, skips or moves back an archived file whose content was read before. `original` is its
    /// name in the drop folder, and `last` is the earlier read of that content.
    async fn choose_action(
        &mut self,
        entry: &ArchivedFile,
        original: &str,
        digest: &str,
        last: &FileRecord,
    ) -> Result<FileAction, Error> {
        let (history, requested) = (&self.files.history, self.scope.file.as_deref());
        if entry.folder == QUARANTINE {
            let check = history.check_duplicate(original, digest, &[]).await.map_err(|error| database_error(&error))?;
            if check.verdict == DuplicateVerdict::Ambiguous {
                return Ok(if requested == Some(original) { FileAction::MoveBackAsChange } else { FileAction::Skip });
            }
        }
        if last.file == original {
            return Ok(FileAction::Read);
        }
        // After a restore, the files between the two copies have already been moved back to the drop folder.
        let drop_folder = DropFolder::new(self.inbox.clone(), self.files.folder.globs().to_vec(), Duration::ZERO);
        let mut waiting = blocking(&self.inbox, STEP_TIMEOUT, move || drop_folder.matching_names())
            .await
            .inspect_err(|_| self.current = None)?;
        // Files of later days are read after this one and do not affect the decision.
        waiting.retain(|file| compare_dates(file, original) != Some(Ordering::Greater));
        let case = history.build_case(original, digest, last, &waiting).await.map_err(|error| database_error(&error))?;
        Ok(match case.verdict() {
            DuplicateVerdict::Change => FileAction::MoveBack,
            // Its rows would get the date in its name, under which they were never read.
            _ if case.is_renamed => FileAction::Skip,
            DuplicateVerdict::Stale | DuplicateVerdict::Ambiguous if requested.is_none_or(|file| matches(file, &last.file)) => {
                FileAction::Skip
            }
            _ => FileAction::Read,
        })
    }

    /// Stores, for every source object that reads the file named `original`, that an operator has declared it new data and not
    /// a duplicate.
    async fn mark_as_intended(&mut self, original: &str, state: &FilePosition) -> Result<(), Error> {
        let readers = self.files.histories_for(original);
        for history in readers {
            history.mark_as_intended(original, state).await.map_err(|error| database_error(&error))?;
        }
        Ok(())
    }
}
