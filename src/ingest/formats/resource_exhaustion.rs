//! Detects that the process has run out of file descriptors or threads. This is not an error in the current file, which is
//! retried later.

use std::io;

use errors::{Code, Fault};

/// The process lacks the file descriptors or threads needed to read a file.
pub const RESOURCES_EXHAUSTED: Code = Code::new(2019);

/// The error numbers `ENFILE` and `EMFILE`, which have no `io::ErrorKind`.
const TOO_MANY_FILES: [i32; 2] = [23, 24];

/// Returns whether an I/O error means that the process or system has run out of file descriptors. `EAGAIN` is excluded, because
/// a file system may return it for one file, which would then block all later files.
fn is_exhaustion(error: &io::Error) -> bool {
    error.raw_os_error().is_some_and(|number| TOO_MANY_FILES.contains(&number))
}

/// Returns the `RESOURCES_EXHAUSTED` error if `error` means that file descriptors have run out, and `None` for any other I/O
/// error.
pub fn as_exhaustion_error(error: &io::Error) -> Option<Fault> {
    is_exhaustion(error).then(exhaustion_error)
}

/// Builds the error that says that the process has run out of open files or threads.
pub fn exhaustion_error() -> Fault {
    Fault::new(RESOURCES_EXHAUSTED, "the process has run out of open files or threads")
        .hint("raise its limits (`civilhub doctor` shows the open file limit)")
}

/// Fails with the I/O error `EMFILE` if any of a decoder's errors says that the process ran out of open files or threads, so
/// that the file is retried instead of rejected.
pub fn fail_if_exhausted(faults: &[Fault]) -> io::Result<()> {
    if faults.iter().any(|fault| fault.code == RESOURCES_EXHAUSTED) {
        Err(io::Error::from_raw_os_error(TOO_MANY_FILES[1]))
    } else {
        Ok(())
    }
}

/// Like [`Result::ok`], but keeps running out of file descriptors as an error, so that it is not mistaken for a missing or
/// changed file.
pub fn ok_unless_exhausted<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if is_exhaustion(&error) => Err(error),
        other => Ok(other.ok()),
    }
}
