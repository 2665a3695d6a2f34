//! Errors of the simulator, with their codes for `docs/errors.md`.

use std::path::Path;

use errors::{Code, Fault, Faults};

/// An option of the simulation is out of range.
pub const OPTION_OUT_OF_RANGE: Code = Code::new(1900);
/// The output folder is not empty. Exports of two runs must not be mixed.
pub const OUTPUT_NOT_EMPTY: Code = Code::new(1901);
/// A file of the simulation cannot be read or written.
pub const FILE_FAILED: Code = Code::new(1902);
/// The simulated database cannot be written.
pub const DATABASE_FAILED: Code = Code::new(1903);
/// A line of a simulated file is malformed.
pub const RECORD_BROKEN: Code = Code::new(1904);
/// The mock server cannot listen on its address.
pub const LISTEN_FAILED: Code = Code::new(1905);
/// The hub is unreachable or keeps failing while reports are pushed.
pub const PUSH_FAILED: Code = Code::new(1906);
/// The hub rejects the signature or the URL of pushed reports.
pub const PUSH_REFUSED: Code = Code::new(1907);

/// An error of the simulator. The `Fault` values are boxed to keep every `Result` small.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// All invalid options.
    #[error(transparent)]
    Options(Faults),
    /// A file could not be read or written.
    #[error("{fault}")]
    File {
        /// The error to show, with the path.
        fault: Box<Fault>,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The simulated database could not be written.
    #[error("{fault}")]
    Database {
        /// The error to show, with the path.
        fault: Box<Fault>,
        /// The underlying database error.
        source: sqlx::Error,
    },
    /// The input of a mock or a push is malformed, or the other side rejected it.
    #[error(transparent)]
    Refused(Box<Fault>),
}

impl Error {
    /// Returns a function that wraps an I/O error with its path.
    pub fn file(path: &Path) -> impl FnOnce(std::io::Error) -> Self + use<'_> {
        move |source| {
            let fault = Fault::new(FILE_FAILED, format!("file operation failed: {source}"))
                .in_file(path.display().to_string())
                .hint("check that the folder exists, is writable and has space");
            Self::File { fault: Box::new(fault), source }
        }
    }

    /// Returns a function that wraps a database error. The driver's message is not shown, because it could quote a row.
    pub fn database(path: &Path) -> impl FnOnce(sqlx::Error) -> Self + use<'_> {
        move |source| {
            let fault = Fault::new(DATABASE_FAILED, "the simulated database failed")
                .in_file(path.display().to_string())
                .hint("check that the folder is writable and has space");
            Self::Database { fault: Box::new(fault), source }
        }
    }

    /// Wraps `fault` as `Error::Refused`, for malformed input to a mock or for a response from the hub that ends a simulated
    /// webhook push.
    pub fn refused(fault: Fault) -> Self {
        Self::Refused(Box::new(fault))
    }

    /// Returns the errors to show to the user.
    pub fn faults(&self) -> Vec<Fault> {
        match self {
            Self::Options(faults) => faults.0.clone(),
            Self::File { fault, .. } | Self::Database { fault, .. } | Self::Refused(fault) => vec![(**fault).clone()],
        }
    }
}
