//! Sends an HTTP request with retries, exponential backoff, timeouts and a size limit. It honours `Retry-After` and follows
//! no redirects.

use std::{env, sync::LazyLock, time::Duration};

use backon::{BackoffBuilder, ExponentialBuilder};
use reqwest::{
    StatusCode,
    header::{HeaderMap, HeaderName, HeaderValue},
    redirect::Policy,
};
use url::Url;

use super::{retry_after, transport_error};
use crate::{Error, UNREACHABLE, login_backoff::Account};
use errors::{Code, Fault};
use formats::{inflate, options};
use model::clock;

/// The server returned a status that a retry cannot fix.
pub const STATUS: Code = Code::new(2080);
/// The response exceeds the size limit.
pub const RESPONSE_TOO_LARGE: Code = Code::new(2081);

/// The hint for a failure to build the client. Loading the CA certificates is its only machine-dependent step.
const NO_CA_HINT: &str =
    "if `SSL_CERT_FILE` is set, it must name a readable PEM file without a byte order mark. Otherwise install `ca-certificates`";

/// Maximum size of a response body in bytes.
pub const BODY_LIMIT: usize = 8 << 20;
/// Maximum number of attempts per request.
const MAX_ATTEMPTS: usize = 5;
/// The largest configurable request timeout.
const MAX_TIMEOUT: Duration = Duration::from_secs(600);

/// The proxy environment variables. They identify the proxy account, so that corrected credentials are tried at once.
static PROXIES: LazyLock<String> = LazyLock::new(|| {
    let names = ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "NO_PROXY"];
    format!("{:?}", names.map(|name| [env::var_os(name), env::var_os(name.to_ascii_lowercase())]))
});

/// The name and value of an authentication header.
#[derive(Clone, PartialEq, Eq)]
pub struct AuthHeader(HeaderName, HeaderValue);

impl AuthHeader {
    /// Creates `Authorization: Bearer <token>`. The token is sent as it is if `header` names another header, or if it contains
    /// a space.
    pub fn new(header: Option<&str>, token: &str) -> Result<Self, Fault> {
        let name = header.unwrap_or("authorization").to_ascii_lowercase();
        let text = if name == "authorization" && !token.contains(' ') { format!("Bearer {token}") } else { token.to_owned() };
        let name =
            HeaderName::try_from(name).map_err(|_| options::invalid_option("token_header", "is not a valid header name"))?;
        let mut value = HeaderValue::try_from(text)
            .map_err(|_| options::invalid_option("token", "contains characters that are not allowed in a header"))?;
        value.set_sensitive(true);
        Ok(Self(name, value))
    }
}

/// An HTTP request, with the statuses whose body is to be parsed.
pub struct HttpRequest<'a> {
    pub url: Url,
    /// The name of the request in errors. The URL is not shown, because its query may hold a token.
    pub shown: &'a str,
    /// The headers and body of a POST, or `None` for a GET.
    pub post: Option<(HeaderMap, String)>,
    /// Statuses whose body is read.
    pub reads: &'a [u16],
}

/// The result of parsing a response: a value, a permanent error or a retryable error.
pub enum ResponseOutcome<T> {
    Done(T),
    /// A permanent error that a retry cannot fix.
    Permanent(Fault),
    /// A transient error. The request is retried after a backoff.
    Transient(Fault),
}

/// A callback that parses a response from its status, headers and body. The body is `None` if it exceeds [`BODY_LIMIT`].
pub type ResponseReader<'a, T> = dyn Fn(u16, &HeaderMap, Option<Vec<u8>>) -> ResponseOutcome<T> + Send + Sync + 'a;

/// A parsed response, or a rejection of the credentials.
pub enum Reply<T> {
    Read(T),
    /// Status 401.
    Unauthorized,
}

impl<T> Reply<T> {
    pub(super) fn or_refused(self, request: &HttpRequest<'_>) -> Result<T, Error> {
        match self {
            Self::Read(value) => Ok(value),
            Self::Unauthorized => Err(Error::Refused(refused(StatusCode::UNAUTHORIZED, request.shown))),
        }
    }
}

/// The outcome of one attempt.
enum AttemptOutcome<T> {
    Done(Reply<T>),
    /// Retry, after the server's `Retry-After` if it gave one.
    Retry(Option<Duration>, Fault),
}

/// An HTTP client with retries and without authentication.
#[derive(Clone)]
pub struct RetryingClient {
    http: reqwest::Client,
    /// The system to which `Retry-After` pauses apply. A server may rate-limit each system separately.
    system: String,
}

impl RetryingClient {
    /// Creates the client. `timeout` limits a whole request, such as `90s`, and defaults to one minute.
    pub fn new(system: &str, timeout: Option<&str>) -> Result<Self, Fault> {
        let given = timeout.map_or(Some(60_000), options::parse_duration_millis).and_then(|millis| u64::try_from(millis).ok());
        let limit = given.map(Duration::from_millis).filter(|limit| !limit.is_zero() && *limit <= MAX_TIMEOUT);
        let limit = limit.ok_or_else(|| options::invalid_option("timeout", "must be a duration of at most ten minutes"))?;
        let http = reqwest::Client::builder()
            .redirect(Policy::none())
            .connect_timeout(Duration::from_secs(10).min(limit))
            // A server sends nothing while it computes its response, so the read timeout must be generous.
            .read_timeout(Duration::from_secs(20).max(limit / 2).min(limit))
            .timeout(limit)
            .build()
            .map_err(|_| {
                Fault::new(options::BAD_OPTION, "cannot create the HTTP client: no CA certificates were found").hint(NO_CA_HINT)
            })?;
        Ok(Self { http, system: system.to_owned() })
    }

    /// Sends the request, with up to five attempts and exponential backoff, and parses the response with `read`. Fails at once
    /// while the server's `Retry-After` for this path is in effect.
    pub async fn send_with_retries<T>(
        &self,
        request: &HttpRequest<'_>,
        token: Option<&AuthHeader>,
        read: &ResponseReader<'_, T>,
    ) -> Result<Reply<T>, Error> {
        if let Some(remaining) = retry_after::remaining_block(&self.pause_key(request)) {
            return Err(paused_error(request, remaining));
        }
        let mut budget = retry_after::WAIT_BUDGET;
        let mut pauses = ExponentialBuilder::default()
            .with_min_delay(Duration::from_millis(250))
            .with_max_delay(Duration::from_secs(8))
            .with_max_times(MAX_ATTEMPTS - 1)
            .with_jitter()
            .build();
        loop {
            let (requested_pause, fault) = match self.attempt(request, token, read).await? {
                AttemptOutcome::Done(reply) => return Ok(reply),
                AttemptOutcome::Retry(requested_pause, fault) => (requested_pause, fault),
            };
            let Some(backoff) = pauses.next() else {
                retry_after::block_path(self.pause_key(request), requested_pause.unwrap_or_default());
                let hint =
                    fault.hint.clone().unwrap_or_else(|| "check the URL, the network, and that the system is running".into());
                let fault = Fault { message: format!("{} after {MAX_ATTEMPTS} attempts", fault.message), ..fault };
                return Err(Error::Unreachable(fault.in_file(request.shown).hint(hint)));
            };
            tokio::time::sleep(retry_after::take_pause(requested_pause.unwrap_or_default(), &mut budget).max(backoff)).await;
        }
    }

    /// Returns the key under which a `Retry-After` pause for this request is stored: the source system, the server, and the
    /// path or SOAP operation. One paused endpoint thus does not block the others.
    fn pause_key(&self, request: &HttpRequest<'_>) -> String {
        format!("{} {} {}", self.system, request.url.origin().ascii_serialization(), request.shown)
    }

    async fn attempt<T>(
        &self,
        request: &HttpRequest<'_>,
        token: Option<&AuthHeader>,
        read: &ResponseReader<'_, T>,
    ) -> Result<AttemptOutcome<T>, Error> {
        let retry = |pause, reason: &str| Ok(AttemptOutcome::Retry(pause, Fault::new(UNREACHABLE, reason)));
        let response = match self.send(request, token).await {
            Ok(response) => response,
            Err(Error::Unreachable(fault) | Error::AwaitsPoll(fault)) => return Ok(AttemptOutcome::Retry(None, fault)),
            // The proxy rejected the login and the server was never reached. This must not count as the server's rejection or
            // as the end of the rows.
            Err(Error::Refused(fault)) => return Err(Error::Unreachable(fault.in_file(request.shown))),
        };
        let status = response.status();
        let pause =
            response.headers().get("retry-after").and_then(|value| clock::retry_after(value.to_str().ok()?, clock::now()));
        if request.reads.contains(&status.as_u16()) {
            let headers = response.headers().clone();
            let Ok(bytes) = body(response).await else { return retry(None, "the response was interrupted") };
            let Ok(bytes) = decompress(&headers, bytes) else { return retry(None, "the gzip response is damaged") };
            return match read(status.as_u16(), &headers, bytes) {
                ResponseOutcome::Done(value) => Ok(AttemptOutcome::Done(Reply::Read(value))),
                ResponseOutcome::Permanent(fault) => Err(Error::Refused(fault.in_file(request.shown))),
                ResponseOutcome::Transient(fault) => Ok(AttemptOutcome::Retry(pause, fault)),
            };
        }
        match status {
            StatusCode::TOO_MANY_REQUESTS => retry(pause, "the server asked for a pause"),
            _ if status.is_server_error() || status == StatusCode::REQUEST_TIMEOUT => retry(pause, "the server failed"),
            StatusCode::UNAUTHORIZED => Ok(AttemptOutcome::Done(Reply::Unauthorized)),
            _ => Err(Error::Refused(refused(status, request.shown))),
        }
    }

    /// Sends the request once. A rejected proxy login gives a `Refused` error, and is subject to login backoff.
    ///
    /// The backoff is per server, because some are reached without the proxy. It is also per source system, so that no system
    /// waits for another's first response.
    async fn send(&self, http_request: &HttpRequest<'_>, token: Option<&AuthHeader>) -> Result<reqwest::Response, Error> {
        let (server, request) = (http_request.url.origin().ascii_serialization(), self.request(http_request, token));
        let login = async move {
            let fault = match request.send().await {
                Ok(response) if response.status() == StatusCode::PROXY_AUTHENTICATION_REQUIRED => status_error(407),
                Ok(response) => return Ok(response),
                Err(error) => transport_error::explain_error(&error),
            };
            let is_login_failure = fault.hint.as_deref() == Some(transport_error::PROXY_LOGIN);
            Err(if is_login_failure { Error::Refused(fault) } else { Error::Unreachable(fault) })
        };
        let account = Account::new("", &["proxy", PROXIES.as_str(), self.system.as_str(), server.as_str()], |_| true);
        account.log_in(Box::pin(login)).await
    }

    fn request(&self, http_request: &HttpRequest<'_>, token: Option<&AuthHeader>) -> reqwest::RequestBuilder {
        let mut request = match &http_request.post {
            None => self.http.get(http_request.url.clone()).header("accept", "application/json"),
            Some((headers, body)) => self.http.post(http_request.url.clone()).headers(headers.clone()).body(body.clone()),
        };
        if let Some(AuthHeader(name, value)) = token {
            request = request.header(name, value);
        }
        request
    }
}

fn paused_error(request: &HttpRequest<'_>, remaining: Duration) -> Error {
    let minutes = remaining.as_secs().div_ceil(60).max(1);
    let fault = Fault::new(UNREACHABLE, "the server asked for a pause").in_file(request.shown);
    Error::Unreachable(fault.hint(format!("it will be retried in {minutes} min, or after `civilhub adapter read-now`")))
}

fn refused(status: StatusCode, shown: &str) -> Fault {
    status_error(status.as_u16()).in_file(shown)
}

/// Builds the error for an HTTP status that a retry cannot fix.
pub fn status_error(status: u16) -> Fault {
    let hint = match status {
        401 => "check `token`, or `client_id` and `client_secret`",
        403 => "check `token`, or `client_id` and `client_secret`, and that no proxy blocks the hub",
        407 => transport_error::PROXY_LOGIN,
        405 => "if the list is requested by POST, set `method = \"POST\"`",
        300..=399 => "redirects are not followed: configure the final URL",
        _ => "check the URL and the parameters",
    };
    let fault = Fault::new(STATUS, format!("the server responded with status {status}"));
    fault.expected("status 200").hint(hint)
}

/// Builds the error for a response larger than [`BODY_LIMIT`].
pub fn too_large() -> Fault {
    let fault = Fault::new(RESPONSE_TOO_LARGE, format!("the response is larger than {BODY_LIMIT} bytes"));
    fault.hint("reduce `page_size`")
}

/// Reads the body. Returns `None` if it exceeds the limit, regardless of `Content-Length`.
async fn body(mut response: reqwest::Response) -> Result<Option<Vec<u8>>, reqwest::Error> {
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if bytes.len() + chunk.len() > BODY_LIMIT {
            return Ok(None);
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(Some(bytes))
}

/// Decompresses a body whose `Content-Encoding` is gzip. Returns `None` if the result exceeds the limit.
fn decompress(headers: &HeaderMap, bytes: Option<Vec<u8>>) -> std::io::Result<Option<Vec<u8>>> {
    let is_gzip = headers.get("content-encoding").is_some_and(|coding| coding.as_bytes().eq_ignore_ascii_case(b"gzip"));
    let Some(packed) = bytes.as_deref().filter(|bytes| is_gzip && !bytes.is_empty()) else { return Ok(bytes) };
    inflate::gunzip(packed, BODY_LIMIT as u64)
}

#[cfg(test)]
mod tests {
    use std::{
        io::{BufRead, BufReader, Write},
        net::TcpListener,
        sync::mpsc,
    };

    use super::*;

    /// It must not be retried five times within seconds, and again at each poll.
    #[tokio::test]
    async fn rejected_proxy_login_starts_a_backoff() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (address, (sender, requests)) = (listener.local_addr().unwrap(), mpsc::channel());
        std::thread::spawn(move || {
            for mut stream in listener.incoming().map(Result::unwrap) {
                let mut lines = BufReader::new(stream.try_clone().unwrap()).lines().map(Result::unwrap);
                let first = lines.next().unwrap();
                while !lines.next().unwrap().is_empty() {}
                sender.send(first).unwrap();
                stream.write_all(b"HTTP/1.1 407 No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n").unwrap();
            }
        });
        let proxy = reqwest::Proxy::all(format!("http://{address}")).unwrap();
        let client = RetryingClient { http: reqwest::Client::builder().proxy(proxy).build().unwrap(), system: String::new() };
        let read = |_: u16, _: &HeaderMap, _: Option<Vec<u8>>| ResponseOutcome::Done(());
        for (scheme, method) in [("https", "CONNECT"), ("http", "GET")] {
            for path in ["rows", "others"] {
                let url = Url::parse(&format!("{scheme}://{address}/{path}")).unwrap();
                let request = HttpRequest { url, shown: path, post: None, reads: &[200] };
                let Err(Error::Unreachable(fault)) = client.send_with_retries::<()>(&request, None, &read).await else {
                    panic!("{scheme} {path}")
                };
                assert!(fault.hint.unwrap().ends_with("not retried for 1 min"));
            }
            let tries: Vec<String> = requests.try_iter().collect();
            assert!(tries.len() == 1 && tries[0].starts_with(method), "{tries:?}");
        }
    }
}
