//! Decides when an upload is complete.
//!
//! A file that has not changed for `settle` may be an upload that pauses. That is good enough for upserts, which a later read of the
//! whole file corrects. Deletions, a last line without its line end, and the removal from an SFTP server need more: a marker file
//! from the sender, or a much longer [quiet period](quiet_period).
//!
//! After its last row, a full file stays in the drop folder in the stage [`FileStage::Unconfirmed`]. Its load ends, and may delete, only
//! when the file is confirmed to be complete. If the file grows instead, that load is abandoned and the file is read again.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use tokio::time::Instant;

use super::{
    Error, FileSource, STEP_TIMEOUT, VERIFY_TIMEOUT, blocking, blocking_on_file, database_error,
    folder::stamp_and_digest,
    reader,
    state::{FilePosition, FileStage},
};
use crate::{
    Batch,
    repository::loads::{self, KeySet},
};
use errors::{Code, Fault};
use formats::sidecar::unless_gone;
use model::clock;

/// A file is not read because a process keeps it open for writing.
const STILL_OPEN: Code = Code::new(2101);

/// The longest quiet period, unless `settle` itself is longer.
const LONGEST_QUIET: Duration = Duration::from_secs(600);
/// How often a file is checked during its quiet period.
pub(super) const POLL: Duration = Duration::from_millis(500);

static IS_SINGLE_RUN: AtomicBool = AtomicBool::new(false);

/// Shortens the time that an uploaded file must stay unchanged to count as complete, for this whole process. Call it in a
/// one-off run that exits when its sources are read, because someone is waiting for that run.
pub fn use_short_quiet_period() {
    IS_SINGLE_RUN.store(true, Ordering::Relaxed);
}

/// Returns how long a file without an `.ok` marker must stay unchanged to count as complete: 30 times `settle`, up to ten
/// minutes, but at least `settle`. By default that is 60 s, and 15 s in a one-off run.
pub(super) fn quiet_period(settle: Duration) -> Duration {
    let period = settle.saturating_mul(30).min(LONGEST_QUIET);
    settle.max(if IS_SINGLE_RUN.load(Ordering::Relaxed) { period / 4 } else { period })
}

/// The error for a file that has stayed open for writing, unchanged, for the whole quiet period.
pub(super) fn still_open_error() -> Fault {
    Fault::new(STILL_OPEN, "a file in the drop folder is not read, because a process still has it open for writing")
        .hint("ask the sender to finish and close it, or create `<name>.ok` if it is complete")
}

/// The result of waiting for an upload to complete.
#[derive(PartialEq, Eq)]
pub(super) enum UploadOutcome {
    Complete,
    Changed,
    Removed,
    /// The hub is stopping.
    Undecided,
}

impl FileSource {
    /// Postpones the end of a full load whose file may be truncated, so that the load deletes no records yet. If `batch` ends
    /// such a load, returns it with the file marked as unconfirmed. Other batches are unchanged, as are files fetched by SFTP
    /// and formats that prove their own completeness.
    pub(super) fn defer_end(&self, mut batch: Batch) -> Batch {
        // The SFTP fetch has already waited for the upload to complete.
        if self.format.may_be_cut()
            && self.remote.is_none()
            && let Some(load) = batch.load.as_mut().filter(|load| load.ended && load.is_snapshot())
            && let Some(state) = FilePosition::decode(&batch.next)
        {
            load.ended = false;
            batch.next = FilePosition { stage: FileStage::Unconfirmed, ..state }.position();
        }
        batch
    }

    /// Checks that the file of a full load was completely uploaded, after its last row was read. It waits for the upload only
    /// if the load would delete records.
    ///
    /// The returned batch ends the load if the file is complete, and abandons the load if the file changed or disappeared. If
    /// that is still undecided, the batch keeps the read position.
    pub(super) async fn confirm_end(&mut self, state: FilePosition) -> Result<Batch, Error> {
        let mut upload = UploadOutcome::Complete;
        if self.lacks_known_keys(&state).await? {
            let (system, object) = (&self.history.system, &self.history.object);
            tracing::info!(%system, %object, "the full load is checking that its file is complete before deleting");
            let checked = self.check_unchanged(&state).await;
            upload = self.skip_if_broken(&state.file, checked).await?.unwrap_or(UploadOutcome::Removed);
        }
        Ok(match upload {
            UploadOutcome::Complete => {
                let state = FilePosition { stage: FileStage::Read, ..state };
                Batch { load: self.load_of_file(&state), next: state.position(), more: true, ..Batch::default() }
            }
            UploadOutcome::Changed => {
                Batch { next: FilePosition { stage: FileStage::Gone, ..state }.position(), more: true, ..Batch::default() }
            }
            UploadOutcome::Removed => reader::changed_file_batch(&self.history.object, state),
            UploadOutcome::Undecided => Batch { next: state.position(), ..Batch::default() },
        })
    }

    /// Returns whether any record key stored from earlier loads is missing from this full file. If none is, the load deletes
    /// nothing and need not wait for the upload to be confirmed.
    async fn lacks_known_keys(&mut self, state: &FilePosition) -> Result<bool, Error> {
        let Some(load) = self.load_of_file(state) else { return Ok(false) };
        let keys = KeySet { system: self.history.system.as_str(), name: &load.keys };
        let found = loads::has_key_outside(&self.history.store, keys, &load.id).await;
        found.map_err(|error| database_error(&error))
    }

    /// Waits until the file's upload is complete, and checks that it still has the content that was read. Returns `Undecided`
    /// if the hub is stopping or a process still has the file open for writing.
    async fn check_unchanged(&mut self, state: &FilePosition) -> Result<UploadOutcome, Error> {
        let upload = self.await_complete(&state.file, quiet_period(self.folder.settle())).await?;
        if upload != UploadOutcome::Complete {
            return Ok(upload);
        }
        let (folder, read) = (self.folder.clone(), state.clone());
        let check = move || {
            let name = read.file.as_str();
            if !folder.has_marker(name) && !folder.open_for_writing(&BTreeSet::from([name])).is_empty() {
                return Ok(None);
            }
            // A file with another stamp may have the same content, for example after a change of its owner.
            let is_same = folder.stamp_if_there(name)?.is_some_and(|stamp| stamp.text() == read.stamp)
                || unless_gone(stamp_and_digest(&folder, name))?.is_some_and(|(_, content)| content == read.content());
            Ok(Some(if is_same { UploadOutcome::Complete } else { UploadOutcome::Changed }))
        };
        let upload = blocking_on_file(self.folder.path(), self.folder.file_identity(&state.file), VERIFY_TIMEOUT, check).await?;
        // The next poll checks again.
        self.has_stalled_writer |= upload.is_none();
        Ok(upload.unwrap_or(UploadOutcome::Undecided))
    }

    /// Waits until a file has its `.ok` marker or has been unchanged for the quiet period. A file that is still unchanged after
    /// `limit` also counts as complete. Returns early if it changes or disappears, or the hub stops.
    pub(super) async fn await_complete(&mut self, name: &str, limit: Duration) -> Result<UploadOutcome, Error> {
        let (quiet, started, mut first) = (quiet_period(self.folder.settle()), Instant::now(), None);
        loop {
            let (folder, file) = (self.folder.clone(), name.to_owned());
            let sample = move || Ok((folder.stamp_if_there(&file)?, folder.has_marker(&file)));
            let (stamp, has_marker) = blocking(self.folder.path(), STEP_TIMEOUT, sample).await?;
            let Some(stamp) = stamp else { return Ok(UploadOutcome::Removed) };
            if *first.get_or_insert_with(|| stamp.written()) != stamp.written() {
                return Ok(UploadOutcome::Changed);
            }
            let remaining = quiet.saturating_sub(stamp.age()).min(limit.saturating_sub(started.elapsed()));
            if has_marker || remaining.is_zero() {
                return Ok(UploadOutcome::Complete);
            }
            clock::pause(remaining.min(POLL), &self.waits.stop).await;
            if self.waits.stop.is_cancelled() {
                return Ok(UploadOutcome::Undecided);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_quiet_period_grows_with_settle_up_to_ten_minutes() {
        let seconds = |settle| quiet_period(Duration::from_secs(settle)).as_secs();
        assert_eq!([0, 2, 60, 3600].map(seconds), [0, 60, 600, 3600]);
    }
}
