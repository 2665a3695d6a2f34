//! Rereads archived and quarantined files in place, in the order in which they were first read.
//!
//! A file unknown to the hub is moved back to the drop folder for the regular poll. This happens if the database is older
//! than the file, or if the file was rejected whole and none of its rows was counted. A file that counts as a change under
//! its name is moved back too. A stale copy is skipped, because reading it would overwrite the files before it.

mod action;
mod entry;

use std::{path::PathBuf, time::Duration};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::{
    DONE, DropFolder, Error, FOLDER, FileSource, NextFile, Position, QUARANTINE, STEP_TIMEOUT, VERIFY_TIMEOUT, blocking,
    blocking_on_file, database_error,
    folder::stamp_and_digest,
    reader,
    retries::is_folder_error,
    sftp::SftpFetcher,
    state::{FilePosition, FileStage},
};
use crate::{Batch, Source, load::LoadRole, repository::history::file_reads};
use entry::{ArchivedFile, ReadTimes, list_folder};
use errors::Fault;
use files::permissions;
use formats::glob::matches;
use model::clock;

/// The delay between the two attempts to read a file.
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// How long a file waits for its name to become free in the drop folder, in addition to the settle time.
const NAME_WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The position of a reread: the last file started and, unless it is finished, the progress within it.
#[derive(Default, Serialize, Deserialize)]
struct RereadCursor {
    file: Option<ArchivedFile>,
    state: Option<FilePosition>,
    /// The next file, if it is waiting for its name to become free in the drop folder, and the deadline in Unix milliseconds.
    waits: Option<(ArchivedFile, i64)>,
}

impl RereadCursor {
    fn position(&self) -> Position {
        Position(serde_json::to_value(self).unwrap_or_default())
    }
}

/// A source that rereads the archived and quarantined files of one object.
pub struct FileRereader {
    /// The regular file source, pointed at the folder of the file being reread.
    files: FileSource,
    inbox: PathBuf,
    settle: Duration,
    scope: crate::RereadScope,
    /// The files still to be read, in reverse order.
    remaining: Option<Vec<ArchivedFile>>,
    /// The file that the last read was working on, or `None` if the drop folder itself failed.
    current: Option<ArchivedFile>,
}

impl FileRereader {
    pub fn new(mut files: FileSource, scope: &crate::RereadScope) -> Self {
        files.attempts_in.take_if(|_| scope.dry_run);
        let (inbox, settle) = (files.folder.path().to_owned(), files.folder.settle());
        Self { files, inbox, settle, scope: scope.clone(), remaining: None, current: None }
    }

    /// Returns the next archived or quarantined file to reread after the one in `cursor`, or `None` if none remain.
    fn next(&mut self, cursor: &RereadCursor) -> Option<ArchivedFile> {
        let remaining = self.remaining.as_mut()?;
        let is_done = |entry: &ArchivedFile| cursor.file.as_ref().is_some_and(|done| entry <= done);
        while remaining.last().is_some_and(is_done) {
            remaining.pop();
        }
        // Keep the entry until a position shows it as started, so that it is retried after a failure.
        remaining.last().cloned()
    }

    /// Downloads the files that are still on the SFTP server but no longer in the archive.
    async fn fetch(&mut self) -> Result<(), Error> {
        let Some(remote) = self.files.remote.as_ref().filter(|_| !self.scope.dry_run) else { return Ok(()) };
        let globs = self.scope.file.clone().map_or_else(|| remote.globs.clone(), |file| vec![file]);
        let missing = SftpFetcher { inbox: self.inbox.join(DONE), globs, is_reread: true, ..remote.clone() };
        let archive = missing.inbox.clone();
        blocking(&self.inbox, STEP_TIMEOUT, move || permissions::reject_foreign_symlink(&archive)).await?;
        missing.fetch().await.map(drop)
    }

    /// Lists all archived and quarantined files, unordered, together with their read times from the database.
    async fn list_stored_files(&mut self) -> Result<(Vec<ArchivedFile>, ReadTimes), Error> {
        let history = &self.files.history;
        let reads = file_reads(&history.store, history.source()).await;
        let read_times = ReadTimes::new(&reads.map_err(|error| database_error(&error))?);
        let (inbox, globs) = (self.inbox.clone(), self.files.folder.globs().to_vec());
        blocking(&self.inbox, STEP_TIMEOUT, move || {
            let mut entries = Vec::new();
            for folder in [DONE, QUARANTINE] {
                entries.extend(list_folder(&inbox, folder, &globs, &read_times)?);
            }
            Ok((entries, read_times))
        })
        .await
    }

    async fn list(&mut self) -> Result<Vec<ArchivedFile>, Error> {
        let (mut entries, read_times) = self.list_stored_files().await?;
        for entry in &mut entries {
            if entry.folder == DONE && read_times.is_reused(&entry.name) {
                Box::pin(self.date_by_content(entry, &read_times)).await?;
            }
        }
        let scope = &self.scope;
        entries.retain(|entry| {
            let named = scope.file.as_ref().is_none_or(|file| matches(file, &entry.original_name()));
            named && scope.since.is_none_or(|since| entry.at >= since)
        });
        entries.sort_by(|one, other| other.cmp(one));
        Ok(entries)
    }

    /// Raises `entry.at`, the time when an archived file was read, to the time stored for its content digest, if that is later.
    /// The name alone may give too early a time: once `retention.files` has removed a file, a later file may be archived under
    /// the same name.
    async fn date_by_content(&mut self, entry: &mut ArchivedFile, read_times: &ReadTimes) -> Result<(), Error> {
        let (folder, name) = (self.switch_folder(entry), entry.name.clone());
        let file = folder.file_identity(&name);
        let found = blocking_on_file(&self.inbox, file, VERIFY_TIMEOUT, move || stamp_and_digest(&folder, &name)).await;
        // An unreadable file is reported later, when the reread reaches it.
        let Ok((_, content)) = found else { return Ok(()) };
        let digest = self.files.history.digest(&entry.name, &content).await.map_err(|error| database_error(&error))?;
        entry.at = entry.at.max(read_times.time_by_digest(&digest).unwrap_or_default());
        Ok(())
    }

    /// Rereads up to `max` rows from the archived file that `position` points into, or else from the next archived or
    /// quarantined file. Lists those files on the first call.
    async fn read_file(&mut self, position: &Position, max: usize) -> Result<Batch, Error> {
        let mut cursor: RereadCursor = serde_json::from_value(position.0.clone()).unwrap_or_default();
        if self.remaining.is_none() {
            self.fetch().await?;
            self.remaining = Some(self.list().await?);
        }
        if let (Some(entry), Some(state)) = (cursor.file.clone(), cursor.state.take()) {
            self.current = Some(entry.clone());
            if self.files.open.is_none() {
                self.switch_folder(&entry);
            }
            let batch = self.files.continue_file(state, max).await?;
            return self.adjust_batch(entry, batch).await;
        }
        while let Some(entry) = self.next(&cursor) {
            self.current = Some(entry.clone());
            let Some(picked) = self.start_file(&entry, true).await? else { return self.wait_for_name(entry, cursor) };
            cursor.file = Some(entry.clone());
            let batch = match picked {
                NextFile::Nothing => continue,
                NextFile::Rejected(state) => reader::rejected_file_batch(&self.files.history.object, state),
                NextFile::Open(open) => self.files.fill_batch(open, Batch::default(), max).await?,
            };
            return self.adjust_batch(entry, batch).await;
        }
        // A dry run stores no position.
        self.files.release_if_read();
        Ok(Batch { next: cursor.position(), ..Batch::default() })
    }

    /// Makes the reread wait for an archived file that cannot be moved back, because its name is taken in the drop folder. The
    /// first call returns an empty batch whose position holds a deadline. Later calls fail with `Error::AwaitsPoll` until the
    /// deadline, and then skip and report the file, so that a stuck file cannot block all rereads.
    ///
    /// The position is stored before waiting. Otherwise each attempt would move a rejected file back again, and that file would
    /// take the name.
    fn wait_for_name(&mut self, entry: ArchivedFile, cursor: RereadCursor) -> Result<Batch, Error> {
        self.current = None;
        let now = clock::millis();
        match cursor.waits.filter(|(waiting, _)| *waiting == entry) {
            None => {
                let timeout_ms = i64::try_from(self.settle.saturating_add(NAME_WAIT_TIMEOUT).as_millis()).unwrap_or(i64::MAX);
                let cursor =
                    RereadCursor { file: cursor.file, state: None, waits: Some((entry, now.saturating_add(timeout_ms))) };
                Ok(Batch { next: cursor.position(), more: true, ..Batch::default() })
            }
            Some((_, until)) if now < until => {
                Err(Error::AwaitsPoll(Fault::new(FOLDER, "a file with the same name is waiting in the drop folder")))
            }
            Some(_) => Ok(skipped_file_batch(entry)),
        }
    }

    /// Points the file source at the archive or quarantine subfolder that contains `entry`, and returns that folder.
    fn switch_folder(&mut self, entry: &ArchivedFile) -> DropFolder {
        let folder = DropFolder::new(self.inbox.join(&entry.folder), self.files.folder.globs().to_vec(), Duration::ZERO);
        self.files.folder = folder.with_sidecar(self.files.format.companion());
        self.files.folder.clone()
    }

    /// Turns a batch read from the archived file `entry` into a reread batch. Rows and errors get the file's original name, and
    /// the batch gets the time of the first read and the reread's position. Deletions are disabled, because an old full file
    /// must not delete today's records.
    async fn adjust_batch(&mut self, entry: ArchivedFile, mut batch: Batch) -> Result<Batch, Error> {
        let original = entry.original_name();
        let name = |file: &str| file.replacen(&entry.name, &original, 1);
        for row in &mut batch.rows {
            row.file = name(&row.file);
        }
        for fault in batch.bad.iter_mut().flat_map(|bad| &mut bad.faults) {
            let Fault { place, .. } = fault;
            place.file = place.file.as_deref().map(name);
        }
        if let Some(load) = &mut batch.load {
            // An old full file must not delete records that it lacks today.
            (load.role, load.ended) = (LoadRole::Reread { is_full: load.role == LoadRole::Full }, false);
        }
        let state = FilePosition::decode(&batch.next);
        if let Some(state) = &state {
            self.files.keep_as_suspect(state).await?;
        }
        // A duplicate file gets the read time of its original.
        let digest = state.as_ref().map_or("", |state| state.digest.as_str());
        let record = self.files.history.find_record(digest).await.map_err(|error| database_error(&error))?;
        batch.first_read_at = Some(record.map_or(entry.at, |record| record.at));
        if state.as_ref().is_some_and(|state| state.stage == FileStage::Gone) {
            batch.bad.clear();
        }
        let state = state.filter(|state| state.stage == FileStage::Open);
        batch.next = RereadCursor { file: Some(entry), state, waits: None }.position();
        Ok(batch)
    }
}

/// Builds an empty batch that reports `entry` as skipped and moves past it.
fn skipped_file_batch(entry: ArchivedFile) -> Batch {
    let unread = Some(entry.original_name());
    Batch {
        skipped_file: unread,
        next: RereadCursor { file: Some(entry), ..RereadCursor::default() }.position(),
        more: true,
        ..Batch::default()
    }
}

#[async_trait]
impl Source for FileRereader {
    /// Reads the next batch. As in regular polling, a file that fails twice while its folder can be listed is considered
    /// broken and is skipped.
    async fn read(&mut self, position: &Position, max: usize) -> Result<Batch, Error> {
        let mut failed = None;
        loop {
            self.current = None;
            let read = Box::pin(self.read_file(position, max)).await;
            let Some(entry) = self.current.take().filter(|_| read.as_ref().is_err_and(is_folder_error)) else { return read };
            self.files.open = None;
            let folder = self.switch_folder(&entry);
            blocking(&self.inbox, STEP_TIMEOUT, move || folder.matching_names()).await?;
            if failed.as_ref() == Some(&entry) {
                return Ok(skipped_file_batch(entry));
            }
            failed = Some(entry);
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn stored(&mut self, _: &Position) -> Result<(), Error> {
        self.files.release_if_read();
        Ok(())
    }

    fn release_memory(&mut self) {
        self.files.close_file();
    }

    /// Moves archived files that are missing from the file history, as after a database restore, back to the drop folder. Files
    /// whose name is in the history are not opened, because the archive may be large and new files wait meanwhile. Stops at the
    /// first name that is taken in the drop folder.
    async fn requeue_unknown_files(&mut self) -> Result<(), Error> {
        let (mut entries, read_times) = self.list_stored_files().await?;
        entries.retain(|entry| entry.folder == DONE && read_times.time_by_name(&entry.name).is_none());
        entries.sort();
        for entry in entries {
            self.current = Some(entry.clone());
            match Box::pin(self.start_file(&entry, false)).await {
                Ok(Some(_)) => {}
                // Later files must not overtake this one. The reread moves them back in order.
                Ok(None) => break,
                // A broken file is reported later by the reread.
                Err(error) if self.current.is_some() && is_folder_error(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Always returns the empty position, which starts the reread at its first file. The arguments are ignored, because
    /// archived files are filtered by time when they are listed.
    fn since(&self, _: &str, _: &Position) -> Option<Position> {
        Some(Position::default())
    }
}
