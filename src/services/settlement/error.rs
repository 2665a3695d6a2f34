//! The error type of settlement calls.

use errors::{Code, Fault};

/// A settlement request is malformed.
pub const BAD_REQUEST: Code = Code::new(7215);

/// The failure of a settlement call.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// The request was rejected.
    #[error(transparent)]
    Refused(#[from] Fault),
    /// The outcome is unknown. The caller must query by idempotency key.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
}

impl From<db::Error> for Error {
    fn from(error: db::Error) -> Self {
        Self::Unknown(error.to_string())
    }
}

impl Error {
    /// Converts this settlement error into the error to show to the caller. An unknown outcome gets a hint to query by the
    /// idempotency key and never resend with a new key.
    pub fn fault(self) -> Fault {
        match self {
            Self::Refused(fault) => fault,
            Self::Unknown(text) => {
                Fault::new(db::UNREACHABLE, text).hint("query by the idempotency key, and never resend with a new key")
            }
        }
    }
}
