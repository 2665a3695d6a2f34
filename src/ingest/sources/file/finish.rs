//! Runs after a position is committed: records the finished files as read, and archives or quarantines them. Each step is
//! idempotent.

use super::{
    DONE, Error, FileSource, QUARANTINE, STEP_TIMEOUT, VERIFY_TIMEOUT, blocking, blocking_on_file, database_error, disk_error,
    folder::stamp_and_digest,
    folder::{FileStamp, FinishedFile},
    state::{FilePosition, FileStage},
};
use formats::sidecar::unless_gone;

impl FileSource {
    pub(super) async fn finish(&mut self, mut state: FilePosition) -> Result<(), Error> {
        let mut read = std::mem::take(&mut state.behind);
        match state.stage {
            FileStage::Read => read.push(state),
            FileStage::Refused => self.quarantine(state).await?,
            FileStage::Gone => self.history.record_interrupted(&state).await.map_err(|error| database_error(&error))?,
            FileStage::Open | FileStage::Unconfirmed => {}
        }
        let (stamps, read): (Vec<FileStamp>, Vec<FilePosition>) = self.filter_still_present(read).await?.into_iter().unzip();
        if read.is_empty() {
            return Ok(());
        }
        self.history.add(&read).await.map_err(|error| database_error(&error))?;
        let mut done = Vec::new();
        for (stamp, state) in stamps.into_iter().zip(read) {
            if !self.is_needed_by_others(&state.file, state.content()).await? {
                self.record_unread_sheets(&state.file, &state.digest).await?;
                done.push(FinishedFile { name: state.file, digest: state.digest, stamp, sidecar: state.second });
            }
        }
        self.move_to_subfolder(done, DONE).await
    }

    async fn quarantine(&mut self, state: FilePosition) -> Result<(), Error> {
        let Some((stamp, state)) = self.filter_still_present(vec![state]).await?.pop() else { return Ok(()) };
        self.keep_as_suspect(&state).await?;
        let FilePosition { file, digest, faults, second, .. } = state;
        let (folder, name) = (self.folder.clone(), file.clone());
        let text = serde_json::to_string_pretty(&faults).unwrap_or_default();
        blocking(self.folder.path(), STEP_TIMEOUT, move || folder.write_error_report(QUARANTINE, &name, &text)).await?;
        self.move_to_subfolder(vec![FinishedFile { name: file, digest, stamp, sidecar: second }], QUARANTINE).await?;
        // The file name is not logged, because it may be a person's name.
        let code = faults.first().map(|fault| fault.code.to_string()).unwrap_or_default();
        tracing::warn!(system = %self.history.system, object = %self.history.object, %code, "a file was rejected and moved to `.quarantine/`");
        Ok(())
    }

    /// Returns the `states` whose file is still in the drop folder and has not been replaced since it was read. Each is paired
    /// with the file's current stamp (identity, size and times).
    async fn filter_still_present(&mut self, states: Vec<FilePosition>) -> Result<Vec<(FileStamp, FilePosition)>, Error> {
        if states.is_empty() {
            return Ok(Vec::new());
        }
        let folder = self.folder.clone();
        let stat_all = move || Ok(states.into_iter().map(|state| (unless_gone(folder.stamp(&state.file)), state)).collect());
        let stamps: Vec<(std::io::Result<Option<FileStamp>>, FilePosition)> =
            blocking(self.folder.path(), STEP_TIMEOUT, stat_all).await?;
        let mut present = Vec::with_capacity(stamps.len());
        for (stamp, state) in stamps {
            let stamp = stamp.map_err(|error| disk_error(&error));
            let Some(stamp) = self.skip_if_broken(&state.file, stamp).await?.flatten() else { continue };
            if stamp.text() == state.stamp || self.is_same_delivery(&state).await? {
                present.push((stamp, state));
            }
        }
        Ok(present)
    }

    /// Returns whether a file whose metadata has changed is still the delivery that `state` describes. That requires that it
    /// was fully read, has the same content and is not yet in the file history.
    ///
    /// Once the history lists it, the same name and content count as a new delivery. A rejected file that was moved back by
    /// hand gives `false`, and is read again.
    async fn is_same_delivery(&mut self, state: &FilePosition) -> Result<bool, Error> {
        let recorded = self.history.repeat_count(&state.digest).await.map_err(|error| database_error(&error))?;
        if state.stage != FileStage::Read || recorded >= Some(state.turn) {
            return Ok(false);
        }
        let (folder, file, digest) = (self.folder.clone(), state.file.clone(), state.content().to_owned());
        let same = move || Ok(unless_gone(stamp_and_digest(&folder, &file))?.is_some_and(|(_, found)| found == digest));
        let found = blocking_on_file(self.folder.path(), self.folder.file_identity(&state.file), VERIFY_TIMEOUT, same).await;
        Ok(self.skip_if_broken(&state.file, found).await? == Some(true))
    }

    /// Moves files into the archive or quarantine subfolder `to`. Archived files are then watched for growth.
    pub(super) async fn move_to_subfolder(&mut self, files: Vec<FinishedFile>, to: &'static str) -> Result<(), Error> {
        if files.is_empty() {
            return Ok(());
        }
        let folder = self.folder.clone();
        let moved = blocking(self.folder.path(), STEP_TIMEOUT, move || folder.move_to_subfolder(&files, to)).await?;
        if to == DONE {
            moved.into_iter().for_each(|moved| self.archive_watcher.add(moved));
        }
        Ok(())
    }
}
