//! Implements [`Source`] for drop folders: builds the next batch from the open file or from the waiting files.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use tokio_util::sync::CancellationToken;

use super::{
    FOLDER, FileSource, NextFile, OpenFile, STEP_TIMEOUT, VERIFY_TIMEOUT, blocking,
    complete::still_open_error,
    folder::FileStamp,
    name, reader,
    state::{FilePosition, FileStage},
};
use crate::ReadOrder;
use crate::{Batch, Error, Position, Source, load::Load};
use errors::Fault;
use formats::sidecar::unless_gone;
use model::{clock, event::version::Rank};

/// Maximum number of files in one batch.
const MAX_FILES_PER_BATCH: usize = 64;

#[async_trait]
impl Source for FileSource {
    async fn read(&mut self, position: &Position, max: usize) -> Result<Batch, Error> {
        if *position != self.last_position {
            // The last batch was not committed. Scan again so that its files are read again in order.
            self.waiting.clear();
            self.single_file = true;
        }
        self.retries.current = None;
        let single_file = std::mem::replace(&mut self.single_file, true);
        let read = match FilePosition::decode(position).filter(|state| state.stage == FileStage::Unconfirmed) {
            Some(state) => self.confirm_end(state).await,
            None => match self.read_file(position, max).await {
                Ok(batch) if !single_file && self.loads.is_none() => self.append_waiting_files(batch, max).await,
                read => read.map(|batch| self.defer_end(batch)),
            },
        };
        let is_skipped = read.as_ref().is_err_and(|error| self.retries.should_skip(error));
        self.retries.all_skipped = is_skipped && self.waiting.is_empty();
        if read.is_err() && !is_skipped {
            self.waiting.clear();
        }
        let batch = read?;
        self.last_position = batch.next.clone();
        self.single_file = false;
        Ok(batch)
    }

    async fn stored(&mut self, position: &Position) -> Result<(), Error> {
        if let Some(state) = FilePosition::decode(position) {
            self.finish(state).await?;
        }
        self.release_if_read();
        Ok(())
    }

    fn release_memory(&mut self) {
        self.close_file();
    }

    /// Returns whether `error` means that the drop folder or server is unavailable. The adapter's later source objects must
    /// then wait, so that they do not overtake this one. A broken file or a rejection by the server gives `false`.
    fn blocks_later_objects(&self, error: &Error) -> bool {
        matches!(error, Error::Unreachable(_)) && !self.retries.all_skipped
    }

    fn take_skip_reason(&mut self) -> Option<Fault> {
        let is_stalled = std::mem::take(&mut self.has_stalled_writer);
        if self.waiting.is_empty() && std::mem::take(&mut self.has_denied_file) {
            let fault = Fault::new(FOLDER, "the hub's user has no permission to read a file in the drop folder");
            return Some(fault.hint("correct the file's permissions and the sender's umask"));
        }
        is_stalled.then(still_open_error)
    }

    fn take_yielded_to(&mut self) -> Option<String> {
        self.siblings.yielded_to.take()
    }

    fn stop_with(&mut self, cancel: &CancellationToken) {
        self.waits.stop.clone_from(cancel);
        if let Some(remote) = &mut self.remote {
            remote.stop.clone_from(cancel);
        }
    }
}

impl FileSource {
    /// Reads up to `max` rows from the file that `position` points into, or else from the next waiting file. First archives any
    /// files that `position` marks as finished.
    async fn read_file(&mut self, position: &Position, max: usize) -> Result<Batch, Error> {
        if let Some(state) = FilePosition::decode(position) {
            // The process may have crashed between committing this position and archiving the files.
            self.finish(state.clone()).await?;
            let state = FilePosition { behind: Vec::new(), ..state };
            match state.stage {
                FileStage::Open => {
                    let read = self.continue_file(state.clone(), max).await;
                    let batch = self.skip_if_broken(&state.file, read).await?;
                    return Ok(batch.unwrap_or_else(|| reader::changed_file_batch(&self.history.object, state)));
                }
                // The file may have returned unchanged. Resume it, because its earlier rows are already counted.
                FileStage::Gone => {
                    let opened = self.reopen_file(FilePosition { stage: FileStage::Open, ..state.clone() }).await;
                    match self.skip_if_broken(&state.file, opened).await? {
                        Some(NextFile::Open(open)) => return self.fill_batch(open, Batch::default(), max).await,
                        Some(NextFile::Rejected(state)) => return Ok(reader::rejected_file_batch(&self.history.object, state)),
                        Some(NextFile::Nothing) | None => {}
                    }
                }
                FileStage::Unconfirmed | FileStage::Read | FileStage::Refused => {}
            }
        }
        match self.pick_next_file().await? {
            NextFile::Nothing => {
                self.waits.spent = Duration::ZERO;
                Ok(Batch { next: position.clone(), ..Batch::default() })
            }
            NextFile::Rejected(state) => Ok(reader::rejected_file_batch(&self.history.object, state)),
            NextFile::Open(open) => self.fill_batch(open, Batch::default(), max).await,
        }
    }

    /// Adds further waiting files to the batch while it has room, so that many small files share one publish and commit.
    async fn append_waiting_files(&mut self, mut batch: Batch, max: usize) -> Result<Batch, Error> {
        while batch.rows.len() + batch.bad.len() < max {
            let Some(mut ended) = FilePosition::decode(&batch.next).filter(|state| state.stage == FileStage::Read) else { break };
            let mut finished = std::mem::take(&mut ended.behind);
            finished.push(ended);
            if finished.len() == MAX_FILES_PER_BATCH {
                break;
            }
            let Some(NextFile::Open(mut open)) = self.next_waiting(&finished).await? else { break };
            // Files of one batch get the same timestamp and are later ordered by the bytes of their names. So `10` must not
            // join a batch after `9`.
            if finished.last().is_some_and(|last| open.state.file < last.file) {
                self.waiting.push_front(open.state.file);
                break;
            }
            open.state.behind = finished;
            batch = self.fill_batch(open, batch, max).await?;
        }
        Ok(batch)
    }

    pub(super) async fn verify(&mut self, state: FilePosition, stamp: FileStamp) -> Result<NextFile, Error> {
        if let Some(outcome) = Box::pin(self.admit(&state)).await? {
            return Ok(outcome);
        }
        let (folder, format, file) = (self.folder.clone(), Arc::clone(&self.format), state.file.clone());
        self.decode(&file, VERIFY_TIMEOUT, move || reader::verify(&folder, &*format, state, stamp)).await
    }

    /// Reads up to `max` more rows of a partly read file from `state`, reopening the file if this process no longer has it
    /// open. If the file has changed or gone, the batch reports that instead.
    pub(super) async fn continue_file(&mut self, state: FilePosition, max: usize) -> Result<Batch, Error> {
        let (folder, file) = (self.folder.clone(), state.file.clone());
        let stamp = blocking(self.folder.path(), STEP_TIMEOUT, move || Ok(folder.stamp(&file).ok())).await?;
        // A file with another stamp may have the same content, after a change of owner or a new copy.
        if let Some(open) = self.open.take().filter(|open| open.state == state && Some(open.stamp) == stamp) {
            return self.fill_batch(open, Batch::default(), max).await;
        }
        match self.reopen_file(state.clone()).await? {
            NextFile::Open(open) => self.fill_batch(open, Batch::default(), max).await,
            NextFile::Rejected(state) => Ok(reader::rejected_file_batch(&self.history.object, state)),
            NextFile::Nothing if self.waits.stop.is_cancelled() => Ok(Batch { next: state.position(), ..Batch::default() }),
            NextFile::Nothing => Ok(reader::changed_file_batch(&self.history.object, state)),
        }
    }

    /// Reopens a file after the last committed row. Returns `NextFile::Nothing` if the file has changed or gone or the hub is
    /// stopping, and `NextFile::Rejected` if decoding it crashes the process.
    async fn reopen_file(&mut self, state: FilePosition) -> Result<NextFile, Error> {
        if let Some(outcome) = Box::pin(self.admit(&state)).await? {
            return Ok(outcome);
        }
        let (folder, format, file) = (self.folder.clone(), Arc::clone(&self.format), state.file.clone());
        let open = self.decode(&file, VERIFY_TIMEOUT, move || unless_gone(reader::resume(&folder, &*format, state))).await?;
        Ok(open.map_or(NextFile::Nothing, NextFile::Open))
    }

    /// Appends rows of the open file to `batch`, up to `max` rows.
    pub(super) async fn fill_batch(&mut self, open: OpenFile, batch: Batch, max: usize) -> Result<Batch, Error> {
        let (folder, object) = (self.folder.clone(), self.history.object.clone());
        let file = open.state.file.clone();
        let (mut batch, open) =
            self.decode(&file, STEP_TIMEOUT, move || reader::fill(&folder, &object, open, batch, max)).await?;
        self.reset_crash_count();
        self.retries.forget(&file);
        self.open = open.map(|open| OpenFile { state: FilePosition { behind: Vec::new(), ..open.state }, ..open });
        batch.load = FilePosition::decode(&batch.next).and_then(|state| self.load_of_file(&state));
        Ok(batch)
    }

    /// Returns the rank that the name of a file implies, if the file is first read at `read_at` (Unix milliseconds).
    pub(super) fn rank_of(&self, file: &str, read_at: i64) -> Rank {
        let list = self.loads.as_ref().map_or(&self.history.object, |loads| &loads.keys);
        let is_delta = self.loads.as_ref().is_some_and(|loads| !loads.is_full(file));
        name::rank(file, list, is_delta, &clock::day_of(read_at).replace('-', ""))
    }

    /// Describes the full load or delta that this file contains, marked as ended once the file is completely read. Returns
    /// `None` if the source object has no `load` option, or if the file was rejected or disappeared before its end.
    pub(super) fn load_of_file(&self, state: &FilePosition) -> Option<Load> {
        let load = Load {
            order: ReadOrder { position: state.started, rank: state.rank },

            ..self.loads.as_ref()?.of_file(&state.file, &state.load_id())
        };
        match state.stage {
            FileStage::Open | FileStage::Unconfirmed => Some(load),
            FileStage::Read => Some(Load { ended: true, ..load }),
            FileStage::Refused | FileStage::Gone => None,
        }
    }
}
