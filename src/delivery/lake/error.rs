//! The lake's errors and their codes.

use deltalake_core::DeltaTableError;

use super::redact_error::redact_message;
use errors::{Code, Fault, Faults};

/// The lake's root is neither a directory nor a URL that this build supports.
pub const LOCATION: Code = Code::new(6300);
/// A dataset's schema cannot become the columns of a table.
pub const SCHEMA: Code = Code::new(6301);
/// A table in the lake has a column of another type than the schema asks for.
pub const INCOMPATIBLE: Code = Code::new(6302);
/// The object store rejects the hub's credentials.
pub const NO_ACCESS: Code = Code::new(6303);
/// The object store overwrites existing objects instead of honouring conditional writes.
pub const OVERWRITES: Code = Code::new(6304);
/// Another engine has given a table a feature of Delta that the hub cannot write.
pub const FOREIGN_FEATURE: Code = Code::new(6305);
/// The folder of the lake has none of its tables, so its share is probably not mounted.
pub const NOT_MOUNTED: Code = Code::new(6306);
/// A delivery is of a dataset for which the lake has no table.
pub const UNKNOWN_DATASET: Code = Code::new(6310);
/// A value does not fit the column of its field.
pub const TYPE_MISMATCH: Code = Code::new(6311);
/// The lake's storage failed.
pub const UNREACHABLE: Code = Code::new(6320);
/// The lake's storage timed out.
pub const TIMED_OUT: Code = Code::new(6321);
/// Commits repeatedly conflicted with other writers of the table.
pub const CONFLICT: Code = Code::new(6322);
/// The writer was stopped between two steps.
pub const STOPPED: Code = Code::new(6323);
/// A table lacks rows that have a receipt.
pub const MISSING: Code = Code::new(6324);

/// A failure of a whole lake operation. No delivery is lost, and the same deliveries can be sent again.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The configuration, a schema or an existing table is invalid. Retrying does not help.
    #[error(transparent)]
    Faults(#[from] Faults),
    #[error(transparent)]
    Store(#[from] db::Error),
    /// The table or its storage failed.
    #[error("the table of `{dataset}` failed: {reason}")]
    Table { dataset: String, reason: String },
    #[error("the table of `{dataset}` did not respond within {seconds} s")]
    TimedOut { dataset: String, seconds: u64 },
    /// Another writer committed first on every attempt.
    #[error("the table of `{dataset}` is being changed by another writer")]
    Conflict { dataset: String },
    /// See [`super::step::StepHook`].
    #[error("stopped between two steps")]
    Stopped,
}

impl Error {
    pub(super) fn table(dataset: &str, error: impl Into<DeltaTableError>) -> Self {
        Self::reason(dataset, error.into().to_string())
    }

    pub(super) fn reason(dataset: &str, reason: impl ToString) -> Self {
        Self::Table { dataset: dataset.to_owned(), reason: redact_message(&reason.to_string()) }
    }

    /// Converts this lake error to a `Fault` with an error code and a hint for the operator. If it holds several faults,
    /// returns the first.
    pub fn fault(&self) -> Fault {
        let (code, hint) = match self {
            Self::Faults(Faults(faults)) => {
                return faults.first().cloned().unwrap_or_else(|| Fault::new(SCHEMA, "no schema was given"));
            }
            Self::Store(error) => return error.fault(),
            Self::Table { .. } => {
                (UNREACHABLE, "check `lake.url`: free space, permissions and network. The deliveries are retried")
            }
            Self::TimedOut { .. } => (TIMED_OUT, "check the network to the object store, or raise the lake's timeout"),
            Self::Conflict { .. } => (CONFLICT, "run fewer lake writers, or let each wait longer for bigger batches"),
            Self::Stopped => (STOPPED, "restart the process: the pending batch is then completed or discarded"),
        };
        Fault::new(code, self.to_string()).hint(hint)
    }
}
