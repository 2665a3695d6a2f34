//! Rate-limited logging of rejected pushes. The operator needs it because rejected bodies are not stored, and the sender may
//! ignore the responses.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use super::Problem;
use model::event::System;
use telemetry::record;

/// Whether the sender of a rejected request was authenticated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SenderAuth {
    /// The request had a valid signature.
    Authenticated,
    /// Unauthenticated. Anyone can reach the port, so these requests must not raise alerts or flood the log.
    Anonymous,
}

/// The time at which each error code was last logged for one object.
#[derive(Default)]
pub(super) struct RejectionLog(Mutex<BTreeMap<(SenderAuth, String), Instant>>);

impl RejectionLog {
    /// Logs a push request that was rejected with a 4xx status, and returns whether it did. Each error code is logged at most
    /// once a minute, or once an hour for unauthenticated senders. An authenticated rejection also counts as a source failure.
    /// Server errors are ignored, because the sender retries them.
    pub(super) fn log_rejection(
        &self,
        system: &System,
        object: &str,
        sender: SenderAuth,
        problem: &Problem,
        now: Instant,
    ) -> bool {
        let Some(fault) = problem.1.first().filter(|_| problem.0.is_client_error()) else { return false };
        let is_authenticated = sender == SenderAuth::Authenticated;
        if is_authenticated {
            record::source_failed(system);
        }
        let interval = Duration::from_secs(if is_authenticated { 60 } else { 3600 });
        let (mut logged, reason) = (self.0.lock().unwrap_or_else(PoisonError::into_inner), (sender, fault.code.to_string()));
        if logged.get(&reason).is_some_and(|logged_at| now.saturating_duration_since(*logged_at) < interval) {
            return false;
        }
        logged.insert(reason, now);
        drop(logged);
        if is_authenticated {
            tracing::warn!(code = %fault.code, system = %system, object, "a pushed delivery was rejected and is not stored");
        } else {
            tracing::info!(code = %fault.code, system = %system, object, "a push from an unauthenticated sender was rejected");
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;

    use super::{
        super::{NOT_ACCEPTED, REUSED_ID, SIGNATURE},
        *,
    };
    use errors::{Code, Fault};

    #[test]
    fn logs_a_code_once_a_minute_or_hourly_if_unauthenticated() {
        let (log, system, start) = (RejectionLog::default(), System::from("hotline"), Instant::now());
        let is_logged = |sender: SenderAuth, status: StatusCode, code: Code, seconds: u64| {
            let problem = Problem::one(status, Fault::new(code, "no"));
            log.log_rejection(&system, "call", sender, &problem, start + Duration::from_secs(seconds))
        };
        let logged =
            [0, 3599, 3600].map(|seconds| is_logged(SenderAuth::Anonymous, StatusCode::UNAUTHORIZED, SIGNATURE, seconds));
        assert_eq!(logged, [true, false, true]);
        let logged = [0, 59, 60].map(|seconds| is_logged(SenderAuth::Authenticated, StatusCode::CONFLICT, REUSED_ID, seconds));
        assert_eq!(logged, [true, false, true]);
        assert!(!is_logged(SenderAuth::Authenticated, StatusCode::SERVICE_UNAVAILABLE, NOT_ACCEPTED, 60));
    }
}
