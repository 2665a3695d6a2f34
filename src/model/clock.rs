//! Time and date helpers. The hub uses China Standard Time everywhere.
//!
//! Legacy systems write local time without a zone. China has had no daylight saving time since 1991, so a fixed offset is
//! correct for all timestamps that the hub creates.

use std::{
    sync::atomic::{AtomicI64, Ordering},
    time::Duration,
};

use rustix::time::{ClockId, clock_gettime};
use time::{
    Date, OffsetDateTime, UtcOffset,
    format_description::well_known::{Rfc2822, Rfc3339},
    macros::{format_description, offset},
};

/// UTC+8.
pub const CHINA: UtcOffset = offset!(+8);

/// The length of a day in milliseconds.
pub const DAY_MS: i64 = 86_400_000;

/// The upper limit for configured durations: a thousand years. It can be added to or subtracted from today, and its
/// milliseconds fit an `i64`.
const MAX_DURATION: Duration = Duration::from_secs(365_000 * 86_400);

/// The offset of the hub's clock from the system clock, in seconds. Non-zero only in a sandbox.
static SANDBOX_OFFSET: AtomicI64 = AtomicI64::new(0);

/// Returns the current time in China Standard Time. In a sandbox, it includes the time by which the clock was moved forward.
pub fn now() -> OffsetDateTime {
    system_now().saturating_add(time::Duration::seconds(SANDBOX_OFFSET.load(Ordering::Relaxed)))
}

/// Returns the system time in China Standard Time, even if a sandbox has moved the hub's clock forward. Signatures are verified
/// against it, because signers do not know that offset.
#[allow(clippy::disallowed_methods, reason = "the one place that reads the machine's clock")]
pub fn system_now() -> OffsetDateTime {
    in_china(OffsetDateTime::now_utc())
}

/// Returns the user and system CPU time of this process, with nanosecond resolution. Includes threads that have exited.
pub fn cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or_default())
}

/// Sleeps for `time`, or until the token is cancelled.
pub async fn pause(time: Duration, cancel: &tokio_util::sync::CancellationToken) {
    cancel.run_until_cancelled(tokio::time::sleep(time)).await;
}

/// Moves this process's clock forward, so that deadlines of several days can be tested in seconds. Only for the sandbox.
pub fn advance(by: Duration) {
    SANDBOX_OFFSET.fetch_add(i64::try_from(by.as_secs()).unwrap_or_default(), Ordering::Relaxed);
}

/// The present calendar day in China.
pub fn today() -> Date {
    now().date()
}

/// Converts a time to UTC+8. The last hours of the year 9999, which some systems use for "no end", are returned unchanged
/// because the conversion would overflow.
pub fn in_china(moment: OffsetDateTime) -> OffsetDateTime {
    moment.checked_to_offset(CHINA).unwrap_or(moment)
}

/// Converts Unix milliseconds to a time in UTC+8, truncated to the second. Returns the Unix epoch if the value is out of
/// range.
pub fn second_of(millis: i64) -> OffsetDateTime {
    in_china(OffsetDateTime::from_unix_timestamp(millis.div_euclid(1000)).unwrap_or(OffsetDateTime::UNIX_EPOCH))
}

/// Formats a time as RFC 3339 in UTC+8, truncated to milliseconds, e.g. `2017-07-03T09:00:00+08:00`.
pub fn rfc3339(moment: OffsetDateTime) -> String {
    let moment = in_china(moment);
    let moment = moment.replace_nanosecond(moment.nanosecond() / 1_000_000 * 1_000_000).unwrap_or(moment);
    moment.format(&Rfc3339).unwrap_or_default()
}

/// Formats Unix milliseconds as RFC 3339, truncated to the second. Returns an empty string if the value is out of range.
pub fn rfc3339_of(millis: i64) -> String {
    OffsetDateTime::from_unix_timestamp(millis.div_euclid(1000)).map(rfc3339).unwrap_or_default()
}

/// Parses a `yyyy-mm-dd` date.
pub fn parse_day(text: &str) -> Option<Date> {
    Date::parse(text, format_description!("[year]-[month]-[day]")).ok()
}

/// Formats a date as `yyyy-mm-dd`, the format of reconciliation days.
pub fn iso_date(day: Date) -> String {
    format!("{:04}-{:02}-{:02}", day.year(), u8::from(day.month()), day.day())
}

/// Returns today's date in the format used in file names, e.g. `20170703`.
pub fn today_in_digits() -> String {
    iso_date(today()).replace('-', "")
}

/// Returns the `yyyy-mm-dd` date in China of a time in Unix milliseconds.
pub fn day_of(millis: i64) -> String {
    iso_date(second_of(millis).date())
}

/// Returns the start of a `yyyy-mm-dd` day in China, in Unix milliseconds.
pub fn beginning_of(day: &str) -> Option<i64> {
    parse_day(day).map(midnight)
}

/// Returns the start of a day in China, in Unix milliseconds.
pub fn midnight(day: Date) -> i64 {
    millis_of(day.midnight().assume_offset(CHINA))
}

/// Returns the current time in Unix milliseconds, the unit of the database's time columns.
pub fn millis() -> i64 {
    millis_of(now())
}

/// Converts a time to Unix milliseconds.
pub fn millis_of(moment: OffsetDateTime) -> i64 {
    moment.unix_timestamp() * 1000 + i64::from(moment.millisecond())
}

/// Parses a configured duration: `500ms`, `20s`, `5m`, `2h` or `1d`. A value such as `9999999d` means forever and is capped
/// at a thousand years.
pub fn duration(text: &str) -> Option<Duration> {
    let text = text.trim();
    let split = text.find(|c: char| !c.is_ascii_digit())?;
    let number: u64 = text[..split].parse().ok()?;
    let time = match text[split..].trim() {
        "ms" => Duration::from_millis(number),
        "s" => Duration::from_secs(number),
        "m" => Duration::from_secs(number.checked_mul(60)?),
        "h" => Duration::from_secs(number.checked_mul(3600)?),
        "d" => Duration::from_secs(number.checked_mul(86_400)?),
        _ => return None,
    };
    Some(time.min(MAX_DURATION))
}

/// Parses a `Retry-After` header, given in seconds or as an HTTP date (RFC 9110, section 10.2.3). The caller must cap the
/// delay.
pub fn retry_after(text: &str, now: OffsetDateTime) -> Option<Duration> {
    if let Ok(seconds) = text.trim().parse() {
        return Some(Duration::from_secs(seconds));
    }
    let until = OffsetDateTime::parse(text.trim(), &Rfc2822).ok()?;
    Some(Duration::try_from(until - now).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_retry_after_as_seconds_or_date() {
        let nine_in_china = second_of(1_499_043_600_000);
        for (text, seconds) in [
            (" 7 ", Some(7)),
            ("Mon, 03 Jul 2017 01:02:00 GMT", Some(120)),
            ("Mon, 03 Jul 2017 00:00:00 GMT", Some(0)),
            ("-1", None),
            ("soon", None),
        ] {
            assert_eq!(retry_after(text, nine_in_china), seconds.map(Duration::from_secs), "{text}");
        }
    }

    #[test]
    fn a_day_begins_at_midnight_in_china() {
        let midnight = 1_499_011_200_000;
        assert_eq!([midnight - 1, midnight].map(day_of), ["2017-07-02", "2017-07-03"]);
        assert_eq!([beginning_of("2017-07-03"), beginning_of("2017-7"), beginning_of("")], [Some(midnight), None, None]);
    }

    #[test]
    fn truncates_times_downwards_also_before_1970() {
        let shown = [1_499_011_200_999, -1, i64::MAX].map(rfc3339_of);
        assert_eq!(shown, ["2017-07-03T00:00:00+08:00", "1970-01-01T07:59:59+08:00", ""]);
        let after = |micros: i64| millis_of(OffsetDateTime::UNIX_EPOCH + time::Duration::microseconds(micros));
        assert_eq!([1_001_999, -1].map(after), [1_001, -1]);
    }

    /// Without the cap, these values would overflow a date, the lake's `i64` milliseconds and an `Instant`, in that order.
    #[test]
    fn caps_huge_durations_to_avoid_overflow() {
        for text in ["9999999d", "200000000000d", "18446744073709551615s"] {
            let time = duration(text).unwrap();
            assert!((system_now() - time).unix_timestamp() < 0, "{text}");
            assert!(i64::try_from(time.as_millis()).is_ok(), "{text}");
            assert!(std::time::Instant::now().checked_add(time).is_some(), "{text}");
        }
    }

    #[test]
    fn parses_durations() {
        for (text, millis) in
            [("500ms", 500), ("20s", 20_000), ("5m", 300_000), ("2h", 7_200_000), ("1d", 86_400_000), ("0s", 0), ("5 s", 5_000)]
        {
            assert_eq!(duration(text), Some(Duration::from_millis(millis)), "{text}");
        }
        for text in ["", "s", "5", "-5s", "1.5s", "5 weeks", "5S", "99999999999999999999s", "18446744073709551615d", "５s"] {
            assert_eq!(duration(text), None, "{text}");
        }
    }
}
