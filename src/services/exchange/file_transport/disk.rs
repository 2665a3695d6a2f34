//! Access to a bank's exchange folder on a local disk or network share.

use std::{
    fs::{DirEntry, File, Metadata},
    io::{ErrorKind, Read},
    os::unix::fs::MetadataExt,
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

use super::inbox_listing::{self, Stamp};
use errors::Fault;
use sources::file::threads;
use verification::files::FOLDER_UNAVAILABLE;

/// Timeout for a listing, or for reading or writing one file.
const DISK_TIMEOUT: Duration = Duration::from_secs(120);

/// Runs a blocking operation on a bank's folder in a dedicated thread, and fails with `FOLDER_UNAVAILABLE` on an I/O error or
/// timeout, because a network share can hang. Only one call per folder runs at a time, so a retry cannot write to a file that a
/// timed-out call is still writing.
pub(super) async fn on_disk<T: Send + 'static>(
    folder: &Path,
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Result<T, Fault> {
    let kind = match threads::run(folder, 1, DISK_TIMEOUT, work).await {
        Ok(Ok(Ok(done))) => return Ok(done),
        Ok(Ok(Err(error))) => error.kind(),
        Ok(Err(_)) => ErrorKind::Other,
        Err(_) => ErrorKind::TimedOut,
    };
    Err(Fault::new(FOLDER_UNAVAILABLE, format!("cannot access the partner's folder: {kind}"))
        .hint("check that the folder is mounted, has free space, and is readable and writable"))
}

/// Lists the regular files of a folder with their sizes and modification times. A missing folder is empty.
pub(super) fn listing(folder: &Path) -> std::io::Result<Vec<(String, Stamp)>> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        other => other?,
    };
    let regular = entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));
    let stamped = regular.map(|entry| {
        let name = entry.file_name().to_string_lossy().into_owned();
        let stamp = stamp(&entry, &name).unwrap_or_default();
        (name, stamp)
    });
    Ok(stamped.collect())
}

/// Returns the size and modification time (Unix seconds) of a bank's `.ACK`, `.RSP` or `.ERR` file. Returns `None` if its
/// metadata is unreadable, and for hidden and other files, which are never read.
fn stamp(entry: &DirEntry, name: &str) -> Option<Stamp> {
    let metadata = inbox_listing::finished(name).then(|| entry.metadata().ok()).flatten()?;
    let written = metadata.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some((metadata.len(), i64::try_from(written.as_secs()).ok()?))
}

/// Removes the file at `path` if the already opened `file` contains exactly `expected`, and `path` still refers to that
/// unchanged file. `path` is checked last, because reading from a network share takes a while.
pub(super) fn remove_if_unchanged(path: &Path, file: File, expected: &[u8]) -> std::io::Result<()> {
    let fingerprint = |file: Metadata| (file.ino(), file.len(), file.mtime(), file.mtime_nsec());
    let (opened, mut bytes) = (fingerprint(file.metadata()?), Vec::new());
    file.take(expected.len() as u64 + 1).read_to_end(&mut bytes)?;
    if bytes == expected && fingerprint(std::fs::metadata(path)?) == opened { std::fs::remove_file(path) } else { Ok(()) }
}
