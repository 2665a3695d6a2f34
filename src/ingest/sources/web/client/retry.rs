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
use formats::options;
use model::clock;

/// The server returned a status that a retry cannot fix.
pub const STATUS: Code = Code::new(2080);
/// The response exceeds the size limit.
pub const ANSWER_TOO_LARGE: Code = Code::new(2081);

/// The hint for a failure to build the client. Loading the CA certificates is its only machine-dependent step.
const NO_CA_HINT: &str =
    "`SSL_CERT_FILE`, if set, must name a readable PEM file without a byte order mark; else install `ca-certificates`";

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
    /// Creates `Authorization: Bearer <token>`, or the bare token under another header.
    pub fn new(header: Option<&str>, token: &str) -> Result<Self, Fault> {
        let name = header.unwrap_or("authorization").to_ascii_lowercase();
        let text = if name == "authorization" && !token.contains(' ') { format!("Bearer {token}") } else { token.to_owned() };
        let name = HeaderName::try_from(name).map_err(|_| options::invalid_option("token_header", "is no header name"))?;
        let mut value =
            HeaderValue::try_from(text).map_err(|_| options::invalid_option("token", "has characters no header may have"))?;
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
    Lasting(Fault),
    /// A transient error. The request is retried after a backoff.
    Passing(Fault),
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
    pub(super) fn or_refused(self, ask: &HttpRequest<'_>) -> Result<T, Error> {
        match self {
            Self::Read(value) => Ok(value),
            Self::Unauthorized => Err(Error::Refused(refused(StatusCode::UNAUTHORIZED, ask.shown))),
        }
    }
}

/// The outcome of one attempt.
enum AttemptOutcome<T> {
    Done(Reply<T>),
    /// Retry, after the server's `Retry-After` if it gave one.
    Again(Option<Duration>, Fault),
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
        let limit = limit.ok_or_else(|| options::invalid_option("timeout", "must be a time of at most ten minutes"))?;
        let http = reqwest::Client::builder()
            .redirect(Policy::none())
            .connect_timeout(Duration::from_secs(10).min(limit))
            // A server sends nothing while it computes its response, so the read timeout must be generous.
            .read_timeout(Duration::from_secs(20).max(limit / 2).min(limit))
            .timeout(limit)
            .build()
            .map_err(|_| {
                Fault::new(options::BAD_OPTION, "no HTTP client can be made: no authority of certificates is found")
                    .hint(NO_CA_HINT)
            })?;
        Ok(Self { http, system: system.to_owned() })
    }

    /// Sends the request up to five times. Fails at once while the server's `Retry-After` for this path is in effect.
    pub async fn send_with_retries<T>(
        &self,
        ask: &HttpRequest<'_>,
        token: Option<&AuthHeader>,
        read: &ResponseReader<'_, T>,
    ) -> Result<Reply<T>, Error> {
        if let Some(left) = retry_after::remaining_block(&self.pause_key(ask)) {
            return Err(paused_error(ask, left));
        }
        let mut patience = retry_after::WAIT_BUDGET;
        let mut pauses = ExponentialBuilder::default()
            .with_min_delay(Duration::from_millis(250))
            .with_max_delay(Duration::from_secs(8))
            .with_max_times(MAX_ATTEMPTS - 1)
            .with_jitter()
            .build();
        loop {
            let (asked, fault) = match self.attempt(ask, token, read).await? {
                AttemptOutcome::Done(reply) => return Ok(reply),
                AttemptOutcome::Again(asked, fault) => (asked, fault),
            };
            let Some(own) = pauses.next() else {
                retry_after::block_path(self.pause_key(ask), asked.unwrap_or_default());
                let hint = fault.hint.clone().unwrap_or_else(|| "check the address, the network and that the system runs".into());
                let fault = Fault { message: format!("{}, {MAX_ATTEMPTS} times", fault.message), ..fault };
                return Err(Error::Unreachable(fault.in_file(ask.shown).hint(hint)));
            };
            tokio::time::sleep(retry_after::take_pause(asked.unwrap_or_default(), &mut patience).max(own)).await;
        }
    }

    /// Returns the key to which a `Retry-After` applies. It includes the path or operation, so that one paused endpoint does
    /// not block the others.
    fn pause_key(&self, ask: &HttpRequest<'_>) -> String {
        format!("{} {} {}", self.system, ask.url.origin().ascii_serialization(), ask.shown)
    }

    async fn attempt<T>(
        &self,
        ask: &HttpRequest<'_>,
        token: Option<&AuthHeader>,
        read: &ResponseReader<'_, T>,
    ) -> Result<AttemptOutcome<T>, Error> {
        let again = |pause, why: &str| Ok(AttemptOutcome::Again(pause, Fault::new(UNREACHABLE, why)));
        let response = match self.send(ask, token).await {
            Ok(response) => response,
            Err(Error::Unreachable(fault) | Error::AwaitsTurn(fault)) => return Ok(AttemptOutcome::Again(None, fault)),
            // The proxy rejected the login and the server was never reached. This must not count as the server's rejection or
            // as the end of the rows.
            Err(Error::Refused(fault)) => return Err(Error::Unreachable(fault.in_file(ask.shown))),
        };
        let status = response.status();
        let pause =
            response.headers().get("retry-after").and_then(|value| clock::retry_after(value.to_str().ok()?, clock::now()));
        if ask.reads.contains(&status.as_u16()) {
            let headers = response.headers().clone();
            let Ok(bytes) = body(response).await else { return again(None, "the answer broke off") };
            return match read(status.as_u16(), &headers, bytes) {
                ResponseOutcome::Done(value) => Ok(AttemptOutcome::Done(Reply::Read(value))),
                ResponseOutcome::Lasting(fault) => Err(Error::Refused(fault.in_file(ask.shown))),
                ResponseOutcome::Passing(fault) => Ok(AttemptOutcome::Again(pause, fault)),
            };
        }
        match status {
            StatusCode::TOO_MANY_REQUESTS => again(pause, "the server asked for a pause"),
            _ if status.is_server_error() || status == StatusCode::REQUEST_TIMEOUT => again(pause, "the server failed"),
            StatusCode::UNAUTHORIZED => Ok(AttemptOutcome::Done(Reply::Unauthorized)),
            _ => Err(Error::Refused(refused(status, ask.shown))),
        }
    }

    /// Sends the request once. A rejected proxy login is `Refused`, and is subject to login backoff.
    ///
    /// The backoff is per server, because some are reached without the proxy. It is also per system, so that none waits for
    /// another's first response.
    async fn send(&self, ask: &HttpRequest<'_>, token: Option<&AuthHeader>) -> Result<reqwest::Response, Error> {
        let (server, request) = (ask.url.origin().ascii_serialization(), self.request(ask, token));
        let login = async move {
            let fault = match request.send().await {
                Ok(response) if response.status() == StatusCode::PROXY_AUTHENTICATION_REQUIRED => status_error(407),
                Ok(response) => return Ok(response),
                Err(error) => transport_error::explain_error(&error),
            };
            let is_of_login = fault.hint.as_deref() == Some(transport_error::PROXY_LOGIN);
            Err(if is_of_login { Error::Refused(fault) } else { Error::Unreachable(fault) })
        };
        let account = Account::new("", &["proxy", PROXIES.as_str(), self.system.as_str(), server.as_str()], |_| true);
        account.log_in(Box::pin(login)).await
    }

    fn request(&self, ask: &HttpRequest<'_>, token: Option<&AuthHeader>) -> reqwest::RequestBuilder {
        let mut request = match &ask.post {
            None => self.http.get(ask.url.clone()).header("accept", "application/json"),
            Some((headers, body)) => self.http.post(ask.url.clone()).headers(headers.clone()).body(body.clone()),
        };
        if let Some(AuthHeader(name, value)) = token {
            request = request.header(name, value);
        }
        request
    }
}

fn paused_error(ask: &HttpRequest<'_>, left: Duration) -> Error {
    let minutes = left.as_secs().div_ceil(60).max(1);
    let fault = Fault::new(UNREACHABLE, "the server asked for a pause").in_file(ask.shown);
    Error::Unreachable(fault.hint(format!("it is asked again in {minutes} min, or after `civilhub adapter read-now`")))
}

fn refused(status: StatusCode, shown: &str) -> Fault {
    status_error(status.as_u16()).in_file(shown)
}

/// Builds the error for an HTTP status that a retry cannot fix.
pub fn status_error(status: u16) -> Fault {
    let hint = match status {
        401 => "check `token`, or `client_id` and `client_secret`",
        403 => "check `token`, or `client_id` and `client_secret`, and that a proxy on the way lets the hub pass",
        407 => transport_error::PROXY_LOGIN,
        300..=399 => "redirects are not followed: set the address itself",
        _ => "check the address and the parameters",
    };
    let fault = Fault::new(STATUS, format!("the server answered with status {status}"));
    fault.expected("status 200").hint(hint)
}

/// Builds the error for a response larger than [`BODY_LIMIT`].
pub fn too_large() -> Fault {
    let fault = Fault::new(ANSWER_TOO_LARGE, format!("the answer is larger than {BODY_LIMIT} bytes"));
    fault.hint("ask for smaller pages: `page_size`")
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

#[cfg(test)]
mod tests {
    use std::{
        io::{BufRead, BufReader, Write},
        net::TcpListener,
        sync::mpsc,
    };

    use super::*;

    /// It was tried five times within seconds, and again at each poll.
    #[tokio::test]
    async fn a_login_that_a_proxy_refuses_waits() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (address, (note, asked)) = (listener.local_addr().unwrap(), mpsc::channel());
        std::thread::spawn(move || {
            for mut stream in listener.incoming().map(Result::unwrap) {
                let mut lines = BufReader::new(stream.try_clone().unwrap()).lines().map(Result::unwrap);
                let first = lines.next().unwrap();
                while !lines.next().unwrap().is_empty() {}
                note.send(first).unwrap();
                stream.write_all(b"HTTP/1.1 407 No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n").unwrap();
            }
        });
        let proxy = reqwest::Proxy::all(format!("http://{address}")).unwrap();
        let line = RetryingClient { http: reqwest::Client::builder().proxy(proxy).build().unwrap(), system: String::new() };
        let read = |_: u16, _: &HeaderMap, _: Option<Vec<u8>>| ResponseOutcome::Done(());
        for (scheme, method) in [("https", "CONNECT"), ("http", "GET")] {
            for path in ["rows", "others"] {
                let url = Url::parse(&format!("{scheme}://{address}/{path}")).unwrap();
                let ask = HttpRequest { url, shown: path, post: None, reads: &[200] };
                let Err(Error::Unreachable(fault)) = line.send_with_retries::<()>(&ask, None, &read).await else {
                    panic!("{scheme} {path}")
                };
                assert!(fault.hint.unwrap().ends_with("not tried for 1 min"));
            }
            let tries: Vec<String> = asked.try_iter().collect();
            assert!(tries.len() == 1 && tries[0].starts_with(method), "{tries:?}");
        }
    }
}
