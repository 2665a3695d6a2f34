//! Maps a partner's HTTP response to a delivery outcome.

use std::time::Duration;

use reqwest::header::{HeaderMap, RETRY_AFTER};
use time::OffsetDateTime;

use errors::{Code, Fault};
use model::{clock, event::Outcome};

/// The partner asks for a pause (429 or 503).
pub const BUSY: Code = Code::new(6005);
/// The partner's service failed (408 or 5xx).
pub const SERVER_ERROR: Code = Code::new(6006);
/// The partner answered with a redirect, which is never followed.
pub const REDIRECTED: Code = Code::new(6007);
/// The partner's endpoint is gone (410).
pub const GONE: Code = Code::new(6008);
/// The partner inspected this delivery and rejected it.
pub const REFUSED: Code = Code::new(6009);
/// The partner responded with an unexpected status code.
pub const UNEXPECTED: Code = Code::new(6012);
/// The partner's endpoint rejects all requests (401, 403, 404 and other 4xx codes that concern the endpoint).
pub const ENDPOINT: Code = Code::new(6013);
/// The partner answered 2xx, but the response body reports a failure.
pub const FAILURE_IN_BODY: Code = Code::new(6061);

/// The maximum honoured `Retry-After` delay.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3600);

/// Maps a partner's complete HTTP response to a delivery outcome (delivered, rejected, or unavailable and to be retried),
/// following the table in [`super`]. `reports_failure` says whether the response body reports a failure.
pub(super) fn classify_response(status: u16, headers: &HeaderMap, reports_failure: bool, now: OffsetDateTime) -> Outcome {
    let message = |what: &str| format!("{what} (status {status})");
    let unavailable = |code, what: &str, hint: &str| Outcome::Unavailable {
        fault: Fault::new(code, message(what)).hint(hint),
        retry_after: retry_after(headers, now),
    };
    match status {
        200..=299 if reports_failure => unavailable(
            FAILURE_IN_BODY,
            "the partner's response body does not report success",
            "ask the partner why, or set `code` and `good` in the partner file if the response means success",
        ),
        200..=299 => Outcome::Delivered { receipt: format!("HTTP {status}") },
        429 | 503 => unavailable(BUSY, "the partner asks for a pause", "lower `rate_per_second` if this happens often"),
        408 | 500..=599 => unavailable(
            SERVER_ERROR,
            "the partner's service failed",
            "contact the partner: the delivery is retried automatically",
        ),
        300..=399 => {
            unavailable(REDIRECTED, "the partner responded with a redirect", "ask the partner for its current URL and set `url`")
        }
        410 => unavailable(GONE, "the partner's endpoint is gone", "ask the partner for its current URL, or end the agreement"),
        400 | 409 | 412 | 413 | 422..=424 => Outcome::Refused(
            Fault::new(REFUSED, message("the partner rejected the delivery"))
                .hint("ask the partner why, quoting the delivery id"),
        ),
        // Retry, because the URL is the same for every record. An ingress that is being redeployed, for example, returns 404
        // for everything.
        400..=499 => {
            unavailable(ENDPOINT, "the partner's endpoint rejects all requests", "check `url` and the keys on both sides")
        }
        _ => unavailable(
            UNEXPECTED,
            "the partner responded with an unexpected status",
            "contact the partner: the delivery is retried automatically",
        ),
    }
}

/// Returns the `Retry-After` delay, capped at one hour, or `None` if the header is missing or invalid.
fn retry_after(headers: &HeaderMap, now: OffsetDateTime) -> Option<Duration> {
    let pause = clock::retry_after(headers.get(RETRY_AFTER)?.to_str().ok()?, now)?;
    Some(pause.min(MAX_RETRY_AFTER))
}

#[cfg(test)]
mod tests {
    use reqwest::header::HeaderValue;
    use time::macros::datetime;

    use super::*;

    fn headers(retry_after: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(RETRY_AFTER, HeaderValue::from_static(retry_after))])
    }

    #[test]
    fn maps_each_status_to_its_outcome() {
        let now = datetime!(2017-07-03 09:00 +8);
        let name = |status| match classify_response(status, &HeaderMap::new(), false, now) {
            Outcome::Delivered { .. } => "delivered".to_owned(),
            Outcome::Refused(fault) => format!("refused {}", fault.code),
            Outcome::Unavailable { fault, .. } => format!("unavailable {}", fault.code),
        };
        for (statuses, expected) in [
            (&[200, 202, 204][..], "delivered"),
            (&[400, 409, 413, 422], "refused CH-6009"),
            (&[429, 503], "unavailable CH-6005"),
            (&[408, 500, 502, 504], "unavailable CH-6006"),
            (&[301, 302, 307, 308], "unavailable CH-6007"),
            (&[410], "unavailable CH-6008"),
            (&[401, 403, 404, 405, 407, 415], "unavailable CH-6013"),
            (&[101, 600, 999], "unavailable CH-6012"),
        ] {
            for status in statuses {
                assert_eq!(name(*status), expected, "{status}");
            }
        }
    }

    #[test]
    fn retry_after_is_seconds_or_a_date_and_bounded() {
        let now = datetime!(2017-07-03 09:00 +8);
        for (text, expected) in
            [("7", Some(7)), ("Mon, 03 Jul 2017 01:02:00 GMT", Some(120)), ("99999999999", Some(3600)), ("soon", None)]
        {
            assert_eq!(retry_after(&headers(text), now).map(|pause| pause.as_secs()), expected, "{text}");
        }
    }
}
