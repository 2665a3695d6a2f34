//! The ledger archive: old rows moved from the database to files.
//!
//! A part is a compressed file with a range of rows of one chain. The database keeps each part's location, last hash and an
//! index of its ids, so ledger queries cover both the database and the archive.

pub mod close;
mod file;
mod folder;
pub(super) mod index;
pub mod purge;

use std::{collections::BTreeSet, sync::Arc};

use db::{Error, Store};

pub use crate::repository::archive::{Part, parts_with_errors};
pub use folder::{Folder, Share};

use crate::row::LedgerRow;
use crypto::sha::sha256;
use errors::{Code, Fault};

/// A part of the archive is not there, or cannot be read.
pub const ARCHIVE_UNAVAILABLE: Code = Code::new(8105);

/// The marker file with which an operator declares a directory to be the archive.
const MARKER_FILE: &str = ".civilhub";

/// Extends the range `times` (earliest, latest) to include the timestamp `at`, or starts one if it is `None`. Ledger rows are
/// not ordered by time, because a clock may have been wrong.
pub(super) fn widened(times: Option<(i64, i64)>, at: i64) -> (i64, i64) {
    times.map_or((at, at), |(since, until)| (since.min(at), until.max(at)))
}

impl Part {
    pub fn rows(&self) -> i64 {
        self.last - self.first + 1
    }

    fn unreadable_error(&self, reason: &str) -> Error {
        Error::Incompatible(Box::new(unreadable_fault(&self.file, reason)))
    }

    /// Reads all audit ledger rows from this archive part's file, in order. Fails if the file was modified.
    ///
    /// # Errors
    /// [`ARCHIVE_UNAVAILABLE`].
    pub async fn lines(&self, store: &Store) -> Result<Vec<LedgerRow>, Error> {
        self.pick(store, |_| true).await
    }

    /// Reads this archive file's ledger rows after the sequence number `seq`. Returns them with a flag that is true if the file
    /// no longer matches its stored digest. Rows are skipped by position, because their numbers may have been tampered with.
    pub(super) async fn lines_after(&self, store: &Store, seq: i64) -> Result<(Vec<LedgerRow>, bool), Error> {
        let skipped = usize::try_from(seq.saturating_sub(self.first - 1)).unwrap_or_default();
        let bytes = self.fetch(store).await?;
        let is_changed = self.is_changed(&bytes);
        Ok((self.read(bytes, |_| true).await?.into_iter().skip(skipped).collect(), is_changed))
    }

    /// Reads the ledger rows that match `wanted` from this archive part's file. Fails if the file was modified, because the
    /// result would be wrong.
    async fn pick(
        &self,
        store: &Store,
        wanted: impl Fn(&file::LinePreview<'_>) -> bool + Send + 'static,
    ) -> Result<Vec<LedgerRow>, Error> {
        let bytes = self.fetch(store).await?;
        if self.is_changed(&bytes) {
            return Err(self.changed());
        }
        self.read(bytes, wanted).await
    }

    pub(super) fn changed(&self) -> Error {
        self.unreadable_error("its content differs from what was written")
    }

    fn is_changed(&self, bytes: &[u8]) -> bool {
        !self.digest.is_empty() && self.digest != hex::encode(sha256(bytes))
    }

    async fn fetch(&self, store: &Store) -> Result<Vec<u8>, Error> {
        let files =
            store.archive.as_ref().ok_or_else(|| self.unreadable_error("no archive location is configured for this process"))?;
        files.get(&self.file).await.map_err(|error| storage_error(&self.file, &error))
    }

    async fn read(
        &self,
        bytes: Vec<u8>,
        wanted: impl Fn(&file::LinePreview<'_>) -> bool + Send + 'static,
    ) -> Result<Vec<LedgerRow>, Error> {
        let read = tokio::task::spawn_blocking(move || file::read(&bytes, wanted)).await;
        match read {
            Ok(Ok(lines)) => Ok(lines),
            Ok(Err(error)) => Err(self.unreadable_error(&error.to_string())),
            Err(_) => Err(self.unreadable_error("reading was interrupted")),
        }
    }
}

fn unreadable_fault(file: &str, reason: &str) -> Fault {
    let fault = Fault::new(ARCHIVE_UNAVAILABLE, format!("a part of the archive cannot be read: {reason}")).in_file(file);
    fault.hint("restore the file from a backup, or check `retention.archive`")
}

/// Converts an I/O error on the ledger archive file `file` to a database error with an operator hint. An [`ArchiveStorage`]
/// backend can give a more precise cause by wrapping a [`Fault`] in the I/O error.
pub fn storage_error(file: &str, error: &std::io::Error) -> Error {
    let fault = match error.get_ref().and_then(|inner| inner.downcast_ref::<Fault>()) {
        Some(fault) => fault.clone(),
        None if error.kind() == std::io::ErrorKind::NotFound => unreadable_fault(file, &error.kind().to_string()),
        None => Fault::new(ARCHIVE_UNAVAILABLE, format!("the archive directory is unusable: {}", error.kind()))
            .in_file(file)
            .hint("check that `retention.archive` is mounted, has free space, and is owned by the hub's user"),
    };
    Error::Incompatible(Box::new(fault))
}

/// Lists all parts of the ledger archive (files that each hold a range of one chain's rows), ordered by chain and first row.
///
/// # Errors
/// The database failed, or a part's row in it is damaged.
pub async fn parts(store: &Store) -> Result<Vec<Part>, Error> {
    let (parts, faults) = parts_with_errors(store).await?;
    faults.into_iter().next().map_or(Ok(parts), |fault| Err(Error::Incompatible(Box::new(fault))))
}

/// Checks that this process can access the ledger archive, by reading its newest file or, for an empty archive on a share, its
/// marker file. An unmounted share looks empty, and files written there would be lost with the machine.
///
/// # Errors
/// [`ARCHIVE_UNAVAILABLE`], or the database failed.
pub async fn check_reachable(store: &Store) -> Result<(), Error> {
    if let Some(newest) = parts(store).await?.into_iter().max_by_key(|part| part.until) {
        return newest.fetch(store).await.map(drop);
    }
    if let Some(files) = &store.archive
        && !files.may_begin().await
    {
        let fault = Fault::new(
            ARCHIVE_UNAVAILABLE,
            format!("the directory `retention.archive` has no file `{MARKER_FILE}`, and may not be mounted"),
        );
        return Err(Error::Incompatible(Box::new(
            fault.hint(format!("mount it, and create an empty file `{MARKER_FILE}` in it once")),
        )));
    }
    Ok(())
}

/// Returns the audit ledger rows with these event IDs from the archive files.
pub(super) async fn of_events(store: &Store, events: BTreeSet<String>) -> Result<Vec<LedgerRow>, Error> {
    let (mut lines, events) = (Vec::new(), Arc::new(events));
    for part in index::parts_for_events(store, events.iter().map(String::as_str)).await? {
        let events = Arc::clone(&events);
        lines.extend(part.pick(store, move |row| events.contains(row.event_id.as_ref())).await?);
    }
    Ok(lines)
}

/// Searches the ledger archive for an event, occurrence or delivery id, and returns the id of the event it belongs to, or
/// `None` if no archived row mentions it.
pub(super) async fn event_of(store: &Store, id: &str) -> Result<Option<String>, Error> {
    if !of_events(store, [id.to_owned()].into()).await?.is_empty() {
        return Ok(Some(id.to_owned()));
    }
    for part in index::parts_by_prefix(store, id).await? {
        let quoted = format!("\"{id}\"");
        let found = part.pick(store, move |row| row.body.get().contains(&quoted)).await?;
        if let Some(line) = found.into_iter().next() {
            return Ok(Some(line.event_id));
        }
    }
    Ok(None)
}
