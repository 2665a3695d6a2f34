//! The file source: reads the drop folder `<inbox>/<system>/` in name order, and full files and deltas in date order.
//!
//! A file goes through these steps:
//!
//! 1. It settles, is hashed, and is verified as a whole.
//! 2. Its rows are read in batches until the position says `read`. Small files share a batch.
//! 3. It is recorded in `file_seen` and moved to `.done/`. If several objects read it, such as a workbook with several sheets,
//!    the last of them moves it.
//!
//! Each step is idempotent. After a crash, rows are read again with the same origin, and the steps after the stored position are
//! repeated.
//!
//! A file that is rejected whole gives one bad row and moves to `.quarantine/` with a `.fault.json` report. It is read again if
//! it is moved back.

use std::{collections::VecDeque, path::Path, sync::Arc, time::Duration};

use tokio::{task::JoinError, time::error::Elapsed};

use super::{Error, Position, UNREACHABLE};
use crate::load::LoadConfig;
use errors::{Code, Fault};
use formats::{Format, RowReader, resource_exhaustion, sidecar::DiskErrorTracker};

pub mod archive;
mod attempt;
mod backlog;
mod batches;
mod budget;
mod complete;
mod duplicate_content;
mod finish;
pub mod folder;
mod grown_after_archive;
mod history;
mod name;
mod next_file;
pub mod probe;
mod reader;
mod reread;
mod retries;
mod setup;
pub mod sftp;
pub mod sheets;
mod state;
pub mod threads;
mod truncated;

pub use complete::use_short_quiet_period;
pub use duplicate_content::AMBIGUOUS_DUPLICATE;
pub use grown_after_archive::purge_expired;
pub use name::may_be_parts;
pub use setup::{ARCHIVE_PASSWORD, FileSelection, add_sibling_row_paths, open, open_for_reread, parse_file_options, sftp_target};

use attempt::Attempt;
use backlog::SiblingObjects;
use budget::Reservation;
use folder::{DropFolder, FileStamp};
use grown_after_archive::ArchiveWatcher;
use retries::FileRetries;
use sftp::SftpFetcher;
use state::{FileHistory, FilePosition};
use truncated::UploadWaits;

/// A file was changed or removed while it was being read.
pub const FILE_CHANGED: Code = Code::new(2060);
/// The drop folder cannot be read or written.
pub const FOLDER: Code = Code::new(2061);

/// The subfolder for fully read files. Rejected files go to [`QUARANTINE`].
const DONE: &str = ".done";
pub const QUARANTINE: &str = ".quarantine";

/// The timeout for hashing and verifying a whole file. It allows for a gigabyte on a slow disk.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(600);
/// The timeout for one batch of rows, one scan or one move.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum blocking threads per drop folder. Normal operation needs fewer.
const THREADS: usize = 4;

/// The source that reads the files of one source object (a file pattern of an adapter) from a drop folder.
struct FileSource {
    folder: DropFolder,
    history: FileHistory,
    /// The file histories and globs of the system's other objects. A workbook with several sheets is read by several objects.
    others: Vec<(FileHistory, Vec<String>)>,
    siblings: SiblingObjects,
    workbooks: Vec<sheets::WorkbookSelection>,
    format: Arc<dyn Format>,
    /// The options from which a child process builds the same decoder.
    options: toml::Table,
    loads: Option<LoadConfig>,
    remote: Option<SftpFetcher>,
    open: Option<OpenFile>,
    /// The memory for the file that is open, or whose last batch is not stored yet.
    reservation: Option<Reservation>,
    /// The folder for records of attempts. A dry run has none, because it writes nothing.
    attempts_in: Option<DropFolder>,
    attempt: Option<Attempt>,
    /// Files that were ready at the last scan and have not been started.
    waiting: VecDeque<String>,
    retries: FileRetries,
    /// The position returned with the last batch.
    last_position: Position,
    /// Whether the next batch is limited to one file. Set after a failed batch, to isolate the bad file.
    single_file: bool,
    /// Whether a file was skipped because the hub has no permission to read it.
    has_denied_file: bool,
    /// Whether a file was skipped because a process kept it open for writing for the whole quiet period.
    has_stalled_writer: bool,
    /// The number of unmatched files last reported.
    unmatched_files: usize,
    archive_watcher: ArchiveWatcher,
    /// The time spent waiting for files that look truncated.
    waits: UploadWaits,
}

/// A file that is being read, with its progress and row reader.
struct OpenFile {
    state: FilePosition,
    stamp: FileStamp,
    rows: Box<dyn RowReader>,
    disk: DiskErrorTracker,
}

enum NextFile {
    Nothing,
    Rejected(FilePosition),
    Open(OpenFile),
}

/// Runs blocking disk `work` on the limited threads of the drop folder `folder`. An I/O error, or exceeding the timeout
/// `limit`, gives `Error::Unreachable`.
async fn blocking<T: Send + 'static>(
    folder: &Path,
    limit: Duration,
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    flatten_result(threads::run(folder, THREADS, limit, work).await, limit)
}

/// Runs blocking `work` that reads one file's content, with the same timeout and errors as [`blocking`]. `file` is that file's
/// [`DropFolder::file_identity`].
async fn blocking_on_file<T: Send + 'static>(
    folder: &Path,
    file: String,
    limit: Duration,
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    flatten_result(threads::run_on(file, folder, THREADS, limit, work).await, limit)
}

fn flatten_result<T>(done: Result<Result<std::io::Result<T>, JoinError>, Elapsed>, limit: Duration) -> Result<T, Error> {
    let fault = |reason: String| Fault::new(FOLDER, format!("cannot access the drop folder: {reason}"));
    let hint = "check that the folder is mounted, has free space, and is readable and writable";
    match done {
        Ok(Ok(Ok(done))) => Ok(done),
        Ok(Ok(Err(error))) => Err(disk_error(&error)),
        Ok(Err(_)) => Err(Error::Unreachable(fault("a task was aborted".to_owned()))),
        Err(_) => Err(Error::Unreachable(fault(format!("timed out after {} s", limit.as_secs())).hint(hint))),
    }
}

fn disk_error(error: &std::io::Error) -> Error {
    if let Some(fault) = resource_exhaustion::as_exhaustion_error(error) {
        return Error::Unreachable(fault);
    }
    let fault = Fault::new(FOLDER, format!("cannot access the drop folder: {}", error.kind()));
    Error::Unreachable(fault.hint("check that the folder is mounted, has free space, and is readable and writable"))
}

fn database_error(error: &db::Error) -> Error {
    Error::Unreachable(Fault::new(UNREACHABLE, "the hub's database is unavailable").hint(error.fault().to_string()))
}
