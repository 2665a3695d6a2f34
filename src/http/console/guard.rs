//! Console middleware: browser security headers, rate limits and cookie helpers.

use std::{num::NonZeroU32, sync::Arc};

use axum::{
    extract::Request,
    http::{HeaderMap, HeaderName, HeaderValue, header},
    middleware::Next,
    response::Response,
};
use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};

use super::{Console, TOO_MANY};
use errors::Fault;

/// Login rate limit and burst, shared by all accounts. It slows password guessing and limits its cost to the hub.
pub(super) const LOGINS_PER_SECOND: u32 = 2;
pub(super) const LOGIN_BURST: u32 = 10;
/// Page request rate limit and burst per session.
const PAGES_PER_SECOND: u32 = 10;
const PAGE_BURST: u32 = 60;

/// The Content-Security-Policy: no scripts, no external resources, no framing, and forms post only to the same origin.
const POLICY: &str =
    "default-src 'none'; style-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

static HEADERS: [(HeaderName, &str); 6] = [
    (header::CONTENT_SECURITY_POLICY, POLICY),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::X_FRAME_OPTIONS, "DENY"),
    (header::REFERRER_POLICY, "same-origin"),
    (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
    (HeaderName::from_static("permissions-policy"), "camera=(), geolocation=(), microphone=()"),
];

/// Creates a rate limiter for `per_second` requests per second with the given `burst`.
pub(super) fn limiter(per_second: u32, burst: u32) -> DefaultDirectRateLimiter {
    let number = |number| NonZeroU32::new(number).unwrap_or(NonZeroU32::MIN);
    RateLimiter::direct(Quota::per_second(number(per_second)).allow_burst(number(burst)))
}

impl Console {
    /// Counts one request against the rate limit of this console session, and fails if the limit is exceeded.
    pub(super) fn admit(&self, session: &str) -> Result<(), Fault> {
        let limiter = self.limits.get_with(session.to_owned(), || Arc::new(limiter(PAGES_PER_SECOND, PAGE_BURST)));
        limiter.check().map_err(|_| rate_limit_error())
    }

    /// Counts one login attempt against the rate limit shared by all accounts of the site `base`, and fails if the limit is exceeded.
    pub(super) fn admit_login(&self, base: &str) -> Result<(), Fault> {
        if base == super::site::PORTAL { &self.portal_logins } else { &self.logins }.check().map_err(|_| rate_limit_error())
    }
}

fn rate_limit_error() -> Fault {
    Fault::new(TOO_MANY, "too many requests").hint("wait a few seconds")
}

/// Middleware that adds the security headers to every response, and disables caching unless the handler set its own policy.
pub(super) async fn headers(request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    for (name, value) in &HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    headers.entry(header::CACHE_CONTROL).or_insert_with(|| HeaderValue::from_static("no-store"));
    response
}

/// Returns the value of the request cookie `name`.
pub(super) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let all = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut parts = all.flat_map(|text| text.split(';')).filter_map(|part| part.trim().split_once('='));
    parts.find(|(found, _)| *found == name).map(|(_, value)| value)
}

/// Returns the cookie attribute `; Secure`, or an empty string for plain HTTP on loopback. `by_tls` is true if the settings
/// say that the console is served over TLS.
pub(super) fn secure(headers: &HeaderMap, by_tls: bool) -> &'static str {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let host = text("host");
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    let is_loopback = matches!(name, "127.0.0.1" | "localhost" | "[::1]");
    // By default a local reverse proxy rewrites `Host` to loopback, so check `X-Forwarded-Proto` and the form's `Origin` too.
    let is_tls = by_tls || ["x-forwarded-proto", "origin"].into_iter().any(|name| text(name).starts_with("https"));
    if is_loopback && !is_tls { "" } else { "; Secure" }
}

/// Returns whether this request follows a login over plain HTTP, after which the browser silently drops the `Secure` session
/// cookie. The `Referer` header shows this. Returns false if the request has `Sec-Fetch-Site`, because such a browser trusts
/// the origin and keeps the cookie.
pub(super) fn drops_cookies(headers: &HeaderMap) -> bool {
    let from = headers.get(header::REFERER).and_then(|value| url::Url::parse(value.to_str().ok()?).ok());
    let plain = from.is_some_and(|from| from.scheme() == "http" && matches!(from.path(), "/console/login" | "/portal/login"));
    plain && !secure(headers, false).is_empty() && !headers.contains_key("sec-fetch-site")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(name: &'static str, value: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(HeaderName::from_static(name), HeaderValue::from_static(value))])
    }

    #[test]
    fn cookies_are_found_by_their_whole_name() {
        let headers = with("cookie", "xcivilhub=1; civilhub=2; other=civilhub=3");
        assert_eq!(cookie(&headers, "civilhub"), Some("2"));
        assert_eq!(cookie(&headers, "civil"), None);
    }

    #[test]
    fn only_a_local_browser_gets_a_cookie_without_secure() {
        for (host, expected) in
            [("127.0.0.1:8080", ""), ("localhost", ""), ("hub.example", "; Secure"), ("127.0.0.1.example:80", "; Secure")]
        {
            assert_eq!(secure(&with("host", host), false), expected, "{host}");
            assert_eq!(secure(&with("host", host), true), "; Secure", "{host}");
        }
        for (name, value, expected) in [
            ("x-forwarded-proto", "https", "; Secure"),
            ("x-forwarded-proto", "https, http", "; Secure"),
            ("origin", "https://hub.example", "; Secure"),
            ("origin", "http://127.0.0.1:8080", ""),
        ] {
            let mut headers = with("host", "127.0.0.1:8080");
            headers.insert(name, HeaderValue::from_static(value));
            assert_eq!(secure(&headers, false), expected, "{value}");
        }
    }

    /// On an intranet address without TLS, a correct password would lead back to the login page without explanation.
    #[test]
    fn detects_a_browser_that_will_drop_the_session_cookie() {
        for (host, from, trusts, expected) in [
            ("10.1.2.3:8080", "http://10.1.2.3:8080/console/login?page=/console/alerts", false, true),
            ("hub.example", "https://hub.example/console/login", false, false),
            ("hub.example", "http://portal.example/", false, false),
            ("127.0.0.1:8080", "http://127.0.0.1:8080/console/login", false, false),
            ("hub.localhost", "http://hub.localhost/console/login", true, false),
        ] {
            let mut headers = with("host", host);
            headers.extend(with("referer", from));
            if trusts {
                headers.extend(with("sec-fetch-site", "same-origin"));
            }
            assert_eq!(drops_cookies(&headers), expected, "{from}");
        }
    }

    #[test]
    fn limiter_allows_its_burst() {
        let limiter = limiter(1, 3);
        assert_eq!((0..10).filter(|_| limiter.check().is_ok()).count(), 3);
    }
}
