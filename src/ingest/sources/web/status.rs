//! [`StatusCheck`] distinguishes a failure from an empty page when the adapter configures no result code.

use std::sync::{Mutex, PoisonError};

use errors::{Code, Fault};
use files::json::status::Status;

/// The service returned a code that does not mean success.
pub const RETURN_CODE: Code = Code::new(3461);

/// Checks the responses of one endpoint. The last response with rows shows how this server reports success, which settles codes
/// such as 0 and 1 that mean success on some servers and failure on others.
#[derive(Default)]
pub struct StatusCheck {
    success: Mutex<Option<Status>>,
}

impl StatusCheck {
    /// Fails if the success flag or return code in an API response's body reports a failure. A response with rows fails only on
    /// a false flag. Otherwise its `status` is remembered as this server's way of reporting success, to judge later responses
    /// without rows.
    ///
    /// # Errors
    /// The response reports a failure.
    pub fn check(&self, status: Status, has_rows: bool) -> Result<(), Fault> {
        let mut success = self.success.lock().unwrap_or_else(PoisonError::into_inner);
        let has_failed = match status.flag {
            Some(flag) => !flag && (has_rows || !status.says_no_data),
            None => !has_rows && !is_empty_page(&status, success.as_ref()),
        };
        if has_failed {
            // The code and the message are not quoted: they may contain anything.
            let fault = Fault::new(RETURN_CODE, "the response reports a failure");
            return Err(
                fault.hint("contact the operator of the service. If such a response means success, set `code` and `good`")
            );
        }
        if has_rows {
            *success = Some(status);
        }
        Ok(())
    }
}

/// Returns whether a response without rows and without a success flag is an empty page rather than a failure. `success` is the
/// status of the last response that had rows.
fn is_empty_page(status: &Status, success: Option<&Status>) -> bool {
    if status.says_no_data || success == Some(status) {
        return true;
    }
    let has_good_code = match success {
        _ if status.code.is_none() => true,
        Some(success) if success.code == status.code => true,
        Some(success) if success.has_conventional_code() => false,
        _ => status.has_conventional_code(),
    };
    has_good_code && !status.is_failure()
}
