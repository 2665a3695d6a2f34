//! Checks this machine's clock against the clocks of other servers.

use super::{Category::Clock, Finding, Status};
use runtime::monitor::restore_detection::WRONG_CLOCK;

/// Clock skew, in seconds, above which the check fails. Signed requests are rejected beyond a few minutes, and record
/// versions are ordered by time.
const FAIL_SKEW_SECS: i64 = 120;
/// Clock skew, in seconds, above which the check warns.
const WARN_SKEW_SECS: i64 = 30;

/// The offset of this machine's clock from another server's clock.
#[derive(Debug, Clone)]
pub struct ClockOffset {
    /// The name of the other server.
    pub server: String,
    /// How far this machine is ahead, in milliseconds. It is negative if this machine is behind.
    pub ahead: i64,
    /// Whether the other server belongs to the hub's own infrastructure.
    pub internal: bool,
}

pub(super) fn judge(readings: &[ClockOffset]) -> Vec<Finding> {
    if readings.is_empty() {
        return vec![Finding::ok(Clock, "no other clock is reachable to compare with")];
    }
    let agrees = |reading: &ClockOffset| reading.ahead.abs() <= WARN_SKEW_SECS * 1000;
    let confirmed = readings.iter().any(agrees);
    readings.iter().map(|reading| assess_offset(reading, confirmed)).collect()
}

/// Rates this machine's clock offset from one server as OK, a warning or a failure. If another clock agrees with this machine's
/// (`confirmed`), an external clock that differs is probably wrong itself and causes only a warning.
fn assess_offset(reading: &ClockOffset, confirmed: bool) -> Finding {
    let seconds = (reading.ahead + reading.ahead.signum() * 500) / 1000;
    let direction = if seconds < 0 { "behind" } else { "ahead of" };
    let message = format!("this machine's clock is {} s {direction} that of {}", seconds.abs(), reading.server);
    let hint = "synchronise the clock with NTP (`timedatectl`, chrony). If only one of several clocks differs, that one is wrong";
    let status = match seconds.abs() {
        skew if skew <= WARN_SKEW_SECS => return Finding::ok(Clock, message),
        skew if skew <= FAIL_SKEW_SECS || (confirmed && !reading.internal) => Status::Warn,
        _ => Status::Fail,
    };
    Finding::new(Clock, status, WRONG_CLOCK, message, hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(seconds: i64, internal: bool) -> ClockOffset {
        ClockOffset { server: "x".to_owned(), ahead: seconds * 1000, internal }
    }

    #[test]
    fn skew_is_only_a_warning_if_one_external_clock_differs() {
        let status = |readings: &[ClockOffset]| judge(readings).iter().map(|finding| finding.status).max();
        assert_eq!(status(&[]), Some(Status::Ok));
        assert_eq!(status(&[reading(600, false)]), Some(Status::Fail));
        assert_eq!(status(&[reading(-600, true), reading(0, false)]), Some(Status::Fail));
        assert_eq!(status(&[reading(0, true), reading(600, false)]), Some(Status::Warn));
        assert_eq!(status(&[reading(2, true)]), Some(Status::Ok));
        assert_eq!(status(&[reading(60, true)]), Some(Status::Warn));
    }
}
