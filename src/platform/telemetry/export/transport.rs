//! The HTTP client through which `opentelemetry-otlp` reaches the collector. It uses no proxy and follows no redirect, so that
//! header secrets reach only the configured host.

use std::{io::Read, sync::OnceLock, time::Duration};

use opentelemetry_http::{Bytes, HttpClient, HttpError, Request, Response};
use opentelemetry_otlp::{Protocol, WithExportConfig, WithHttpConfig};
use reqwest::{blocking::Client, redirect::Policy};
use url::Url;

use super::variables::Signal;

/// The endpoint that the library sees. The real URL may contain a password or a key, and the library quotes its endpoint in errors.
const PLACEHOLDER_ENDPOINT: &str = "http://collector.invalid/";
/// How much of a response is read, so that the connection can be reused.
const MAX_RESPONSE_BYTES: u64 = 64 << 10;

/// Configures an exporter builder to post `signal` to `url`. The library's default policy retries transient errors.
pub(super) fn configure<B: WithExportConfig + WithHttpConfig>(builder: B, signal: Signal, url: Url) -> B {
    let timeout = signal.timeout();
    builder
        .with_protocol(Protocol::HttpBinary)
        .with_endpoint(PLACEHOLDER_ENDPOINT)
        .with_timeout(timeout)
        .with_headers(signal.headers())
        .with_http_client(Transport { url, timeout, client: OnceLock::new() })
}

struct Transport {
    url: Url,
    timeout: Duration,
    /// A blocking client panics on a Tokio thread. It is created by the first request, which runs on the exporter's own thread.
    client: OnceLock<Option<Client>>,
}

impl std::fmt::Debug for Transport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Transport").finish_non_exhaustive()
    }
}

#[async_trait::async_trait]
impl HttpClient for Transport {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let client = self.client.get_or_init(|| Client::builder().redirect(Policy::none()).no_proxy().build().ok());
        let (head, body) = request.into_parts();
        let request = client.as_ref().ok_or("TLS cannot be initialised")?.post(self.url.clone());
        let received =
            request.headers(head.headers).body(body).timeout(self.timeout).send().map_err(reqwest::Error::without_url)?;
        // The body is discarded, because a collector may echo a secret and the library would log it.
        let mut response = Response::new(Bytes::new());
        *response.status_mut() = received.status();
        *response.headers_mut() = received.headers().clone();
        let _ = std::io::copy(&mut received.take(MAX_RESPONSE_BYTES), &mut std::io::sink());
        Ok(response)
    }
}
