//! Refused deliveries as the operator learns of them: nothing of them is kept, and their sender may not read its answers.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use super::Problem;
use base::{envelope::System, telemetry::record};

/// Anybody can be refused, and must not fill the log.
const QUIET: Duration = Duration::from_secs(60);

/// When the log last told of each code, for one object.
#[derive(Default)]
pub(super) struct Refusals(Mutex<BTreeMap<String, Instant>>);

impl Refusals {
    /// Counts a refusal, and says whether the log was told. A failure of the hub is none: its sender repeats.
    pub(super) fn note(&self, system: &System, object: &str, problem: &Problem, now: Instant) -> bool {
        let Some(fault) = problem.1.first().filter(|_| problem.0.is_client_error()) else { return false };
        record::source_failed(system);
        let (mut told, code) = (self.0.lock().unwrap_or_else(PoisonError::into_inner), fault.code.to_string());
        if told.get(&code).is_some_and(|then| now.saturating_duration_since(*then) < QUIET) {
            return false;
        }
        tracing::warn!(code = %code, system = %system, object, "a pushed delivery was refused, and is not kept");
        told.insert(code, now);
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
    use base::error::{Code, Fault};

    /// Only the sender knew of them.
    #[test]
    fn each_reason_is_told_once_a_minute() {
        let (refusals, system, start) = (Refusals::default(), System::from("hotline"), Instant::now());
        let is_told = |status: StatusCode, code: Code, seconds: u64| {
            refusals.note(&system, "call", &Problem::one(status, Fault::new(code, "no")), start + Duration::from_secs(seconds))
        };
        assert_eq!([0, 59, 60].map(|seconds| is_told(StatusCode::UNAUTHORIZED, SIGNATURE, seconds)), [true, false, true]);
        assert!(is_told(StatusCode::CONFLICT, REUSED_ID, 60));
        assert!(!is_told(StatusCode::SERVICE_UNAVAILABLE, NOT_ACCEPTED, 60));
    }
}
