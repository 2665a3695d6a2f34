//! Chooses the next file to read from the queue of settled files. The folder is scanned again when the queue is empty.

use std::path::Path;

use super::{
    DONE, Error, FileSource, NextFile, STEP_TIMEOUT, VERIFY_TIMEOUT, blocking, blocking_on_file,
    complete::quiet_period,
    database_error,
    duplicate_content::{self, DuplicateVerdict},
    folder::{FileStamp, FinishedFile},
    folder::{original_name, stamp_and_digest},
    grown_after_archive,
    history::DuplicateCheck,
    name::compare_counters,
    state::{FileHistory, FilePosition, FileStage},
};
use formats::{glob, resource_exhaustion, sidecar};
use model::{clock, event::version};

impl FileSource {
    /// Returns the next file to read, hashed and verified, or `NextFile::Nothing` if none is ready. Scans the drop folder when
    /// the queue is empty, and fetches from the SFTP server when the folder has nothing left.
    pub(super) async fn pick_next_file(&mut self) -> Result<NextFile, Error> {
        loop {
            if let Some(picked) = self.next_waiting(&[]).await? {
                return Ok(picked);
            }
            // The search for more files may take long.
            self.release_if_read();
            self.restore_grown_files().await?;
            let ready = self.ready_names().await?;
            // A file that always fails keeps the folder from becoming empty, and must not block the SFTP fetch.
            if let Some(remote) = &self.remote
                && self.retries.have_failed(&ready)
            {
                // A failing server must not block this file's retry either. Its error is reported once the folder is empty.
                let _ = remote.fetch().await;
            }
            self.queue_files(ready).await?;
            if let Some(picked) = self.next_waiting(&[]).await? {
                return Ok(picked);
            }
            match &self.remote {
                Some(remote) if remote.fetch().await? > 0 => {}
                _ => return Ok(NextFile::Nothing),
            }
        }
    }

    /// Opens or rejects the next queued file, archiving duplicates on the way. `batch` holds the files already in the current
    /// batch.
    ///
    /// Returns `None` if the queue is empty, or if the file needs a new batch because it is rejected or repeats one in `batch`.
    /// Returns `NextFile::Nothing` if the hub is stopping or another source object must be read first.
    pub(super) async fn next_waiting(&mut self, batch: &[FilePosition]) -> Result<Option<NextFile>, Error> {
        while let Some(name) = self.waiting.pop_front() {
            self.retries.current = batch.is_empty().then(|| name.clone());
            if !self.wait_if_truncated(&name).await? {
                self.waiting.push_front(name);
                return Ok(Some(NextFile::Nothing));
            }
            let (folder, file) = (self.folder.clone(), name.clone());
            let identify = move || match stamp_and_digest(&folder, &file) {
                Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => Ok(None),
                // The file has not changed, so it keeps its position in the order.
                Err(error) if sidecar::is_disk_failure(&error) => Err(error),
                found => Ok(Some(
                    resource_exhaustion::ok_unless_exhausted(found)?
                        .filter(|(stamp, _)| folder.is_unchanged_since_scan(&file, stamp)),
                )),
            };
            let Some(found) =
                blocking_on_file(self.folder.path(), self.folder.file_identity(&name), VERIFY_TIMEOUT, identify).await?
            else {
                // A file without read permission does not block the others.
                self.has_denied_file = true;
                continue;
            };
            // A file that has changed must settle again.
            let Some((stamp, content)) = found else { continue };
            let digest = self.history.digest(&name, &content).await.map_err(|error| database_error(&error))?;
            if batch.iter().any(|state| state.digest == digest) {
                self.waiting.push_front(name);
                return Ok(None);
            }
            // Yield before duplicate detection. After the other object's file, known content may count as a change.
            if self.should_yield(&name).await? {
                self.waiting.push_front(name);
                return Ok(Some(NextFile::Nothing));
            }
            let state = FilePosition {
                second: self.folder.scanned_sidecar(&name),
                started: version::reserve_positions(1),
                rank: self.rank_of(&name, clock::millis()),
                ..FilePosition::at_start(name.clone(), digest, &stamp)
            };
            match self.open_or_skip(state, stamp, batch).await? {
                // No later file may overtake one that waited for memory.
                NextFile::Nothing if self.waits.stop.is_cancelled() => {
                    self.waiting.push_front(name);
                    return Ok(Some(NextFile::Nothing));
                }
                NextFile::Nothing => {}
                NextFile::Rejected(_) if !batch.is_empty() => {
                    // A rejected file is reported in a batch of its own.
                    self.waiting.push_front(name);
                    return Ok(None);
                }
                picked => return Ok(Some(picked)),
            }
        }
        Ok(None)
    }

    /// Runs duplicate detection on a file. Opens it if it is new data, and rejects it if that is ambiguous. A duplicate gives
    /// `NextFile::Nothing` and is archived, unless another source object still needs it. `batch` holds the files already in the
    /// current batch.
    async fn open_or_skip(&mut self, state: FilePosition, stamp: FileStamp, batch: &[FilePosition]) -> Result<NextFile, Error> {
        let before: Vec<String> = batch.iter().map(|read| read.file.clone()).collect();
        let DuplicateCheck { verdict, repeat: turn } =
            self.history.check_duplicate(&state.file, &state.digest, &before).await.map_err(|error| database_error(&error))?;
        if verdict != DuplicateVerdict::Change && self.is_needed_by_others(&state.file, state.content()).await? {
            return Ok(NextFile::Nothing);
        }
        if matches!(verdict, DuplicateVerdict::Same | DuplicateVerdict::Stale) {
            self.archive_duplicate(&state, stamp, verdict).await?;
            return Ok(NextFile::Nothing);
        }
        let turn = turn.max(self.history.first_unused_repeat(&state.digest).await.map_err(|error| database_error(&error))?);
        if verdict == DuplicateVerdict::Ambiguous {
            // Use the repeat count that it would be read with, so that reading it later closes its dead letter.
            let faults = vec![duplicate_content::ambiguous_duplicate_error(self.history.system.as_str())];
            return Ok(NextFile::Rejected(FilePosition { turn, stage: FileStage::Refused, faults, ..state }));
        }
        self.verify(FilePosition { turn, ..state }, stamp).await
    }

    /// Moves a duplicate file to the archive without reading it, and increments its duplicate count. If `verdict` is `Same`,
    /// meaning that no related file was read since the original, also stores the new name in the history of every source object
    /// that reads it.
    async fn archive_duplicate(
        &mut self,
        state: &FilePosition,
        stamp: FileStamp,
        verdict: DuplicateVerdict,
    ) -> Result<(), Error> {
        tracing::info!(system = %self.history.system, object = %self.history.object, digest = &state.digest[..16], "archiving a duplicate file");
        if verdict == DuplicateVerdict::Same {
            let readers = self.histories_for(&state.file);
            for history in readers {
                history.record_repeat(&state.file, state.content()).await.map_err(|error| database_error(&error))?;
            }
        }
        let file = FinishedFile { name: state.file.clone(), digest: state.digest.clone(), stamp, sidecar: state.second };
        self.move_to_subfolder(vec![file], DONE).await?;
        self.history.count_duplicate(state.content()).await.map_err(|error| database_error(&error))
    }

    /// Returns the histories of read files for this source object and for each other object whose patterns match the file
    /// `name`.
    pub(super) fn histories_for(&self, name: &str) -> Vec<FileHistory> {
        let others = self.others.iter().filter(|(_, globs)| globs.iter().any(|glob| glob::matches(glob, name)));
        std::iter::once(&self.history).chain(others.map(|(history, _)| history)).cloned().collect()
    }

    /// Returns whether another source object of the system still has to read the file `name`, whose content hash is `content`.
    /// The file must then stay in the drop folder.
    pub(super) async fn is_needed_by_others(&mut self, name: &str, content: &str) -> Result<bool, Error> {
        for (history, globs) in &self.others {
            let reads = |file: &str| globs.iter().any(|glob| glob::matches(glob, file));
            if !reads(name) {
                continue;
            }
            let digest = history.digest(name, content).await.map_err(|error| database_error(&error))?;
            let Some(last) = history.previous_read(name, &digest).await.map_err(|error| database_error(&error))? else {
                return Ok(true);
            };
            let mut pending = Vec::new();
            if last.file != name {
                // It may count as a change after the files that the other object has yet to read.
                let folder = self.folder.clone();
                pending = blocking(self.folder.path(), STEP_TIMEOUT, move || folder.matching_names()).await?;
                pending.retain(|file| compare_counters(file, name).then(file.as_str().cmp(name)).is_lt() && reads(file.as_str()));
            }
            let check = history.check_duplicate(name, &digest, &pending).await.map_err(|error| database_error(&error))?;
            if check.verdict == DuplicateVerdict::Change {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Moves files that grew after they were archived back to the drop folder, to be read again.
    async fn restore_grown_files(&mut self) -> Result<(), Error> {
        if !self.archive_watcher.begun {
            self.find_grown().await?;
            self.archive_watcher.begun = true;
        }
        // Work on a copy, so that the files are still watched if this check fails.
        let (archive, mut watcher) = (self.folder.child_folder(DONE), self.archive_watcher.clone());
        let (watcher, restored) = blocking(self.folder.path(), STEP_TIMEOUT, move || {
            let restored = watcher.restore_changed(&archive)?;
            Ok((watcher, restored))
        })
        .await?;
        self.archive_watcher = watcher;
        if restored > 0 {
            tracing::warn!(system = %self.history.system, object = %self.history.object, files = restored, "files grew after they were read and will be read again: raise `settle`");
        }
        Ok(())
    }

    /// Finds archived files that were written to while no hub was running and now have unknown content, and marks them to be
    /// moved back to the drop folder. The files of a copied archive have new times but known content, and stay.
    async fn find_grown(&mut self) -> Result<(), Error> {
        let (archive, globs) = (self.folder.child_folder(DONE), self.folder.globs());
        let (path, extension) = (archive.path().to_owned(), self.format.companion());
        let mut names =
            blocking(self.folder.path(), STEP_TIMEOUT, move || grown_after_archive::written_after_archiving(&path, extension))
                .await?;
        names.retain(|name| globs.iter().any(|glob| glob::matches(glob, &original_name(Path::new(name)))));
        for name in names {
            let (folder, file) = (archive.clone(), name.clone());
            let identify = move || resource_exhaustion::ok_unless_exhausted(stamp_and_digest(&folder, &file));
            let found = blocking_on_file(self.folder.path(), archive.file_identity(&name), VERIFY_TIMEOUT, identify).await?;
            let Some((_, digest)) = found else { continue };
            match self.history.repeat_count(&digest).await.map_err(|error| database_error(&error))? {
                None => self.archive_watcher.add_grown(archive.path().join(name)),
                Some(_) => {
                    let folder = archive.clone();
                    drop(
                        blocking(self.folder.path(), STEP_TIMEOUT, move || grown_after_archive::touch_unchanged(&folder, &name))
                            .await,
                    );
                }
            }
        }
        Ok(())
    }

    /// Scans the drop folder and returns the names of the files that are ready to read. If there are none but some have changed
    /// too recently, waits and scans once more.
    async fn ready_names(&mut self) -> Result<Vec<String>, Error> {
        for last in [false, true] {
            let mut folder = self.folder.clone();
            let (folder, scan) = blocking(self.folder.path(), STEP_TIMEOUT, move || {
                let scan = folder.scan()?;
                Ok((folder, scan))
            })
            .await?;
            self.folder = folder;
            if scan.unmatched > std::mem::replace(&mut self.unmatched_files, scan.unmatched) {
                tracing::warn!(system = %self.history.system, files = scan.unmatched, "files in the drop folder match no object");
            }
            if !scan.open.is_empty() {
                let (system, object, files) = (&self.history.system, &self.history.object, scan.open.len());
                tracing::info!(%system, %object, files, "files are still open for writing and are left for a later poll");
            }
            let quiet = quiet_period(self.folder.settle());
            self.has_stalled_writer = scan.open.iter().any(|name| self.folder.unchanged_for(name) > quiet);
            match scan.wait {
                _ if !scan.ready.is_empty() => return Ok(scan.ready),
                Some(wait) if !last => tokio::time::sleep(wait.min(STEP_TIMEOUT)).await,
                _ => break,
            }
        }
        Ok(Vec::new())
    }
}
