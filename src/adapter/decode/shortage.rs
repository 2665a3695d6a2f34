//! A process that has run out of open files or threads: that says nothing about the file at hand, which waits.

use std::io;

use base::error::{Code, Fault};

/// The process lacks what it takes to read a file.
pub const SHORTAGE: Code = Code::new(2019);

/// `ENFILE` and `EMFILE`, which have no kind of their own.
const TOO_MANY_FILES: [i32; 2] = [23, 24];

/// Not `EAGAIN`: a file system may answer that for one file, which would hold up all behind it.
fn is(error: &io::Error) -> bool {
    error.raw_os_error().is_some_and(|number| TOO_MANY_FILES.contains(&number))
}

/// The fault of an error that is a shortage.
pub(crate) fn fault(error: &io::Error) -> Option<Fault> {
    is(error).then(run_out)
}

/// The fault of a shortage.
pub(crate) fn run_out() -> Fault {
    Fault::new(SHORTAGE, "the process has run out of open files or threads")
        .hint("raise its limits; `civilhub doctor` shows that of open files")
}

/// Fails where a format has failed for a shortage.
pub(crate) fn among(faults: &[Fault]) -> io::Result<()> {
    if faults.iter().any(|fault| fault.code == SHORTAGE) { Err(io::Error::from_raw_os_error(TOO_MANY_FILES[1])) } else { Ok(()) }
}

/// As [`Result::ok`], but a shortage stays an error: it must not pass for a file that is gone or has changed.
pub(crate) fn or_none<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if is(&error) => Err(error),
        other => Ok(other.ok()),
    }
}
