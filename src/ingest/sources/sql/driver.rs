//! The timeouts, errors and markers that the native and ODBC drivers share.

use std::time::Duration;

use crate::{Error, UNREACHABLE};
use errors::{Code, Fault};

/// The source database rejected the login.
pub const LOGIN_REFUSED: Code = Code::new(2078);

/// The connect timeout. [`STATEMENT_TIMEOUT`] is the timeout for one statement.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
pub const STATEMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// The marker for a value that is not valid UTF-8, which causes its row to be rejected. It is a Unicode noncharacter, so it
/// does not occur in data.
pub const NOT_UTF8: char = '\u{ffff}';
pub const NOT_UTF8_TEXT: &str = "\u{ffff}";

/// Builds the retryable error for an unavailable database.
pub fn unreachable(message: String) -> Error {
    Error::Unreachable(Fault::new(UNREACHABLE, message).hint("check `url`, the network, and that the database is running"))
}

/// Builds the error for a login that the database rejected with `code`.
pub fn login_refused(code: &str) -> Error {
    let fault = Fault::new(LOGIN_REFUSED, format!("the database rejected the login, {code}"));
    Error::Refused(
        fault.hint(
            "check user and password in `url`, and that the account is not locked and may use this database from this machine",
        ),
    )
}
