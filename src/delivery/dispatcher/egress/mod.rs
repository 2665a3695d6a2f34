//! The HTTP client for all outbound calls to partners. It connects only to the partner's allow-listed networks, to prevent
//! SSRF.
//!
//! - It resolves names itself and connects only to the addresses that it checked, which defeats DNS rebinding.
//! - Embedded addresses (IPv4-mapped, 6to4, Teredo, NAT64) are unwrapped or rejected. Loopback needs its own allow-list
//!   entry. Link-local addresses, which include cloud metadata services, are never allowed.
//! - It follows no redirects, ignores proxy environment variables and limits the response size.
//! - Every phase has a timeout.

use std::{
    error::Error as _,
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use reqwest::{
    StatusCode,
    dns::{Addrs, Name, Resolve, Resolving},
    header::HeaderMap,
    redirect::Policy,
};
use url::Url;

use errors::{Code, Fault};
use model::agreements::network::Network;

pub mod address;

use address::check_url;
pub use address::{is_loopback, permit};

/// The partner's host name resolves to no address in its allowed networks.
pub const ADDRESS_REFUSED: Code = Code::new(6001);
/// No connection to the partner: refused, no route, or TLS failed.
pub const NO_CONNECTION: Code = Code::new(6002);
/// The partner did not respond before the timeout.
pub const TIMED_OUT: Code = Code::new(6003);
/// The partner closed the connection before or during its response.
pub const BROKEN_RESPONSE: Code = Code::new(6004);
/// The failures after which the partner may have processed the request.
pub const OUTCOME_UNKNOWN: [Code; 2] = [TIMED_OUT, BROKEN_RESPONSE];
/// The HTTP client cannot be created, because the CA file is unreadable or TLS cannot be initialised.
pub const NO_CLIENT: Code = Code::new(6023);

/// The timeouts and response size limit of a partner's HTTP client.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Timeout for DNS resolution, connecting and the TLS handshake.
    pub connect: Duration,
    /// Timeout for each read of the response.
    pub read: Duration,
    /// Timeout for the whole request, up to the last byte of the response.
    pub total: Duration,
    /// Maximum number of response body bytes to read. The rest is ignored.
    pub max_body: usize,
}

impl Limits {
    /// Derives the HTTP client's limits from the `total` request timeout: half of it for connecting, and all of it for each
    /// read. The response body is limited to 64 KiB.
    pub fn within(total: Duration) -> Self {
        Self { connect: (total / 2).max(Duration::from_millis(1)), read: total, total, max_body: 64 * 1024 }
    }
}

/// A partner's HTTP response. The body is only for interpreting the partner's result, and must never appear in an error or
/// log.
#[derive(Debug)]
pub struct PartnerResponse {
    /// The status code as received. Redirects are not followed.
    pub status: StatusCode,
    /// All response headers.
    pub headers: HeaderMap,
    /// At most [`Limits::max_body`] bytes.
    pub body: Bytes,
}

/// A transport failure. None of these implies that the message is invalid, so all are retryable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The host name resolves to no address in the partner's networks.
    #[error("the partner's host name resolves to no address in its allowed networks")]
    AddressRefused,
    /// The connection was refused, there is no route, or TLS failed.
    #[error("cannot connect to the partner")]
    NoConnection,
    /// The certificate is for another host name, or comes from an untrusted CA.
    #[error("the partner's certificate is not trusted")]
    Untrusted,
    /// A timeout expired. The partner may or may not have processed the request.
    #[error("the partner did not respond before the timeout")]
    TimedOut,
    /// The response ended early. The partner may or may not have processed the request.
    #[error("the partner's response was cut off")]
    BrokenResponse,
}

impl Error {
    /// Converts this transport failure into a `Fault` with an error code and a hint for the operator. The result contains no
    /// host name or message content.
    pub fn fault(self) -> Fault {
        let (code, hint) = match self {
            Self::AddressRefused => {
                (ADDRESS_REFUSED, "compare the partner's `allow` setting with the addresses of its host name")
            }
            Self::NoConnection => (NO_CONNECTION, "check the partner's service, the route to it and its certificate"),
            Self::Untrusted => (
                NO_CONNECTION,
                "list its CAs in `ca_file`, including intermediates, and check that the certificate is not expired and has \
                 the host in `subjectAltName`",
            ),
            Self::TimedOut => (TIMED_OUT, "check the partner's service, or raise the partner's `timeout`"),
            Self::BrokenResponse => {
                (BROKEN_RESPONSE, "the partner's service, or a proxy in front of it, closes connections early")
            }
        };
        Fault::new(code, self.to_string()).hint(hint)
    }
}

/// A DNS resolver function: the system resolver, or a substitute in tests.
pub type Lookup = Arc<dyn Fn(String) -> BoxFuture<'static, io::Result<Vec<IpAddr>>> + Send + Sync>;

/// Returns the system's DNS resolver.
pub fn system_lookup() -> Lookup {
    Arc::new(|name| {
        Box::pin(async move {
            let found = tokio::net::lookup_host((name, 0)).await?;
            Ok(found.map(|address| address.ip()).collect())
        })
    })
}

/// An HTTP client for one partner.
#[derive(Debug, Clone)]
pub struct Client {
    http: reqwest::Client,
    url: Url,
    limits: Limits,
}

impl Client {
    /// Creates a client for a URL and its allowed networks. If the PEM bundle `ca` is given, only its CAs are trusted.
    pub fn new(url: &str, allow: &[Network], limits: Limits, ca: Option<&[u8]>) -> Result<Self, Fault> {
        Self::with_lookup(url, allow, limits, ca, system_lookup())
    }

    /// Like [`Client::new`], with a custom DNS resolver.
    pub fn with_lookup(url: &str, allow: &[Network], limits: Limits, ca: Option<&[u8]>, lookup: Lookup) -> Result<Self, Fault> {
        let url = check_url(url, allow)?;
        let no_client = |reason: &str| Fault::new(NO_CLIENT, format!("cannot create the HTTP client: {reason}"));
        let mut builder = reqwest::Client::builder()
            .redirect(Policy::none())
            .no_proxy()
            .dns_resolver(Resolver { allow: allow.into(), lookup })
            .connect_timeout(limits.connect)
            .read_timeout(limits.read)
            .timeout(limits.total)
            .pool_idle_timeout(Duration::from_secs(30))
            .pool_max_idle_per_host(64)
            .user_agent(concat!("civilhub/", env!("CARGO_PKG_VERSION")));
        if let Some(pem) = ca {
            let certificates = reqwest::Certificate::from_pem_bundle(pem).unwrap_or_default();
            if certificates.is_empty() {
                return Err(no_client("`ca_file` contains no PEM certificate"));
            }
            builder = builder.tls_certs_only(certificates);
        } else if url.scheme() == "http" {
            // The client never leaves its plain HTTP URL, so it need not load the system's CAs.
            builder = builder.tls_certs_only([]);
        }
        let http = builder.build().map_err(|_| no_client("cannot initialise TLS"))?;
        Ok(Self { http, url, limits })
    }

    /// Sends one POST request to the partner's URL, without retries. Any HTTP status gives `Ok`. Only transport failures and
    /// timeouts are errors.
    pub async fn post(&self, headers: HeaderMap, body: Bytes) -> Result<PartnerResponse, Error> {
        self.exchange(self.http.post(self.url.clone()).headers(headers).body(body)).await
    }

    /// Sends one GET request to the partner's URL, without retries. Any HTTP status gives `Ok`. Only transport failures and
    /// timeouts are errors.
    pub async fn get(&self, headers: HeaderMap) -> Result<PartnerResponse, Error> {
        self.exchange(self.http.get(self.url.clone()).headers(headers)).await
    }

    /// Sends an empty `HEAD /` request to the partner's host to check connectivity. Any HTTP status gives `Ok`.
    pub async fn check_connectivity(&self) -> Result<PartnerResponse, Error> {
        self.exchange(self.http.head(self.url.join("/").map_err(|_| Error::NoConnection)?)).await
    }

    async fn exchange(&self, request: reqwest::RequestBuilder) -> Result<PartnerResponse, Error> {
        let exchange = async {
            let mut response = request.send().await.map_err(|error| classify(&error))?;
            let (status, headers) = (response.status(), std::mem::take(response.headers_mut()));
            let mut body = Vec::new();
            // Leave the rest of a long response unread, which closes the connection. The status already gives the outcome.
            while body.len() < self.limits.max_body {
                let Some(chunk) = response.chunk().await.map_err(|error| classify(&error))? else { break };
                let room = self.limits.max_body - body.len();
                body.extend_from_slice(&chunk[..chunk.len().min(room)]);
            }
            Ok(PartnerResponse { status, headers, body: body.into() })
        };
        // This outer timeout is a backstop in case some phase escapes the client's own timeout.
        let total = self.limits.total + Duration::from_millis(200);
        tokio::time::timeout(total, exchange).await.unwrap_or(Err(Error::TimedOut))
    }
}

fn classify(error: &reqwest::Error) -> Error {
    let mut cause = error.source();
    while let Some(inner) = cause {
        if inner.is::<AddressNotAllowed>() {
            return Error::AddressRefused;
        }
        // The TLS error is wrapped in an I/O error that exposes only its message.
        if inner.to_string().contains("invalid peer certificate") {
            return Error::Untrusted;
        }
        // In TLS 1.3, a server rejects the client certificate only after the connection appears established.
        if inner.to_string().contains("received fatal alert") {
            return Error::NoConnection;
        }
        cause = inner.source();
    }
    if error.is_timeout() {
        Error::TimedOut
    } else if error.is_connect() || error.is_builder() {
        Error::NoConnection
    } else {
        // The connection was established, so the partner may have read the request.
        Error::BrokenResponse
    }
}

/// The resolver's error when a name has no address in the allowed networks.
#[derive(Debug, thiserror::Error)]
#[error("the host name resolves to no allowed address")]
struct AddressNotAllowed;

struct Resolver {
    allow: Arc<[Network]>,
    lookup: Lookup,
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let (allow, found) = (Arc::clone(&self.allow), (self.lookup)(name.as_str().to_owned()));
        Box::pin(async move {
            let found = found.await?;
            let allowed: Vec<SocketAddr> = found
                .into_iter()
                .filter_map(|address| permit(address, &allow))
                .map(|address| SocketAddr::new(address, 0))
                .collect();
            if allowed.is_empty() {
                return Err(AddressNotAllowed.into());
            }
            Ok(Box::new(allowed.into_iter()) as Addrs)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;

    fn networks(texts: &[&str]) -> Vec<Network> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    async fn server(response: &'static [u8]) -> (u16, Arc<AtomicUsize>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let calls = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&calls);
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                counted.fetch_add(1, Ordering::SeqCst);
                let mut buffer = [0; 4096];
                let _ = stream.read(&mut buffer).await;
                let _ = stream.write_all(response).await;
            }
        });
        (port, calls)
    }

    fn client(url: &str, addresses: Vec<Vec<&'static str>>) -> Client {
        let calls = Arc::new(AtomicUsize::new(0));
        let lookup: Lookup = Arc::new(move |_| {
            let calls = calls.fetch_add(1, Ordering::SeqCst);
            let answer = addresses[calls.min(addresses.len() - 1)].iter().map(|text| text.parse().unwrap()).collect();
            Box::pin(async move { Ok(answer) })
        });
        Client::with_lookup(url, &networks(&["127.0.0.1/32"]), Limits::within(Duration::from_secs(3)), None, lookup).unwrap()
    }

    async fn post(client: &Client) -> Result<u16, Error> {
        client.post(HeaderMap::new(), Bytes::from_static(b"{}")).await.map(|answer| answer.status.as_u16())
    }

    const CLOSING: &[u8] = b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n";

    #[tokio::test]
    async fn connects_only_to_addresses_in_the_allowed_networks() {
        let (port, calls) = server(CLOSING).await;
        let url = format!("http://partner.example:{port}/");
        assert_eq!(post(&client(&url, vec![vec!["127.0.0.2"]])).await, Err(Error::AddressRefused));
        assert_eq!(post(&client(&url, vec![vec!["169.254.169.254", "::1"]])).await, Err(Error::AddressRefused));
        assert_eq!(calls.load(Ordering::SeqCst), 0);
        assert_eq!(post(&client(&url, vec![vec!["10.0.0.1", "127.0.0.1"]])).await, Ok(204), "only the allowed one is used");
    }

    #[tokio::test]
    async fn dns_rebinding_is_refused() {
        let (port, calls) = server(CLOSING).await;
        let client = client(&format!("http://partner.example:{port}/"), vec![vec!["127.0.0.1"], vec!["127.0.0.2"]]);
        assert_eq!(post(&client).await, Ok(204));
        assert_eq!(post(&client).await, Err(Error::AddressRefused));
        assert_eq!(calls.load(Ordering::SeqCst), 1);
    }

    #[tokio::test]
    async fn resolver_that_never_answers_times_out() {
        let lookup: Lookup = Arc::new(|_| Box::pin(std::future::pending()));
        let limits = Limits::within(Duration::from_millis(300));
        let client =
            Client::with_lookup("http://partner.example:9/", &networks(&["127.0.0.1/32"]), limits, None, lookup).unwrap();
        assert_eq!(post(&client).await, Err(Error::TimedOut));
    }

    #[test]
    fn ca_file_must_contain_a_certificate() {
        let client = |pem: &str| {
            Client::new(
                "https://partner.example/",
                &networks(&["10.0.0.0/8"]),
                Limits::within(Duration::from_secs(1)),
                Some(pem.as_bytes()),
            )
        };
        assert_eq!(client("").unwrap_err().code, NO_CLIENT);
        assert!(client(include_str!("testdata/ca.pem")).is_ok());
    }

    #[tokio::test]
    async fn redirect_is_returned_and_not_followed() {
        let (port, _) =
            server(b"HTTP/1.1 302 Found\r\nlocation: http://127.0.0.1:1/\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
                .await;
        assert_eq!(post(&client(&format!("http://partner.example:{port}/"), vec![vec!["127.0.0.1"]])).await, Ok(302));
    }

    #[tokio::test]
    async fn a_redirect_to_loopback_makes_no_connection() {
        let (inner, calls) = server(CLOSING).await;
        let answer = format!(
            "HTTP/1.1 307 Temporary Redirect\r\nlocation: http://127.0.0.1:{inner}/\r\ncontent-length: 0\r\nconnection: close\r\n\r\n"
        );
        let (port, _) = server(Box::leak(answer.into_boxed_str()).as_bytes()).await;
        assert_eq!(post(&client(&format!("http://partner.example:{port}/"), vec![vec!["127.0.0.1"]])).await, Ok(307));
        assert_eq!(calls.load(Ordering::SeqCst), 0);
    }

    #[tokio::test]
    async fn truncated_response_is_an_error() {
        let (port, _) = server(b"HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\nhalf").await;
        let client = client(&format!("http://partner.example:{port}/"), vec![vec!["127.0.0.1"]]);
        assert_eq!(post(&client).await, Err(Error::BrokenResponse));
    }
}
