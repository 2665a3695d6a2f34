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
    Proven,
    /// Unauthenticated. Anyone can reach the port, so these requests must not raise alerts or flood the log.
    Anybody,
}

/// The time at which each error code was last logged for one object.
#[derive(Default)]
pub(super) struct RejectionLog(Mutex<BTreeMap<(SenderAuth, String), Instant>>);

impl RejectionLog {
    /// Records a rejected request and returns whether it was logged. Server errors are ignored, because the sender retries
    /// them.
    pub(super) fn log_rejection(
        &self,
        system: &System,
        object: &str,
        sender: SenderAuth,
        problem: &Problem,
        now: Instant,
    ) -> bool {
        let Some(fault) = problem.1.first().filter(|_| problem.0.is_client_error()) else { return false };
        let is_proven = sender == SenderAuth::Proven;
        if is_proven {
            record::source_failed(system);
        }
        let quiet = Duration::from_secs(if is_proven { 60 } else { 3600 });
        let (mut told, reason) = (self.0.lock().unwrap_or_else(PoisonError::into_inner), (sender, fault.code.to_string()));
        if told.get(&reason).is_some_and(|then| now.saturating_duration_since(*then) < quiet) {
            return false;
        }
        told.insert(reason, now);
        drop(told);
        if is_proven {
            tracing::warn!(code = %fault.code, system = %system, object, "a pushed delivery was refused, and is not kept");
        } else {
            tracing::info!(code = %fault.code, system = %system, object, "a push of an unproven sender was turned away");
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

    /// Only the sender knew of them.
    #[test]
    fn a_reason_is_told_once_a_minute_and_that_of_anybody_once_an_hour() {
        let (refusals, system, start) = (RejectionLog::default(), System::from("hotline"), Instant::now());
        let is_told = |sender: SenderAuth, status: StatusCode, code: Code, seconds: u64| {
            let problem = Problem::one(status, Fault::new(code, "no"));
            refusals.log_rejection(&system, "call", sender, &problem, start + Duration::from_secs(seconds))
        };
        let told = [0, 3599, 3600].map(|seconds| is_told(SenderAuth::Anybody, StatusCode::UNAUTHORIZED, SIGNATURE, seconds));
        assert_eq!(told, [true, false, true]);
        let told = [0, 59, 60].map(|seconds| is_told(SenderAuth::Proven, StatusCode::CONFLICT, REUSED_ID, seconds));
        assert_eq!(told, [true, false, true]);
        assert!(!is_told(SenderAuth::Proven, StatusCode::SERVICE_UNAVAILABLE, NOT_ACCEPTED, 60));
    }
}
