//! Explains HTTP transport errors. The library's messages are never passed on, because they contain the URL with its query.

use std::{error::Error, time::Duration};

use reqwest::redirect::Policy;
use url::Url;

use crate::UNREACHABLE;
use errors::Fault;
use urls::multi_host;

/// The hint for a proxy that requires authentication.
pub const PROXY_LOGIN: &str =
    "write the proxy as `http://user:password@host:port` in `HTTP_PROXY` and `HTTPS_PROXY`, or add the server to `NO_PROXY`";

const NOT_TRUSTED: &str = "the certificate of the server is not trusted";

/// Returns an error if the TLS certificate of the server at the URL `address` is not trusted. Any other outcome gives `None`.
/// It sends `HEAD /` without credentials or a proxy.
pub async fn check_certificate(address: &str) -> Option<Fault> {
    let server = Url::parse(address).ok().filter(|url| url.scheme() == "https")?.origin().ascii_serialization();
    let client = reqwest::Client::builder().redirect(Policy::none()).no_proxy().timeout(Duration::from_secs(5)).build().ok()?;
    let error = client.head(server).send().await.err()?;
    Some(explain_error(&error)).filter(|fault| fault.message == NOT_TRUSTED)
}

/// Converts an HTTP transport error into an error for the operator. It names a proxy or certificate as the cause where
/// possible, so that the operator does not investigate a healthy server.
pub fn explain_error(error: &(dyn Error + 'static)) -> Fault {
    let mut cause = Some(error);
    while let Some(inner) = cause {
        if let Some((message, hint)) = match_known_error(&inner.to_string()) {
            return Fault::new(UNREACHABLE, message).hint(hint);
        }
        cause = inner.source();
    }
    Fault::new(UNREACHABLE, "the server did not respond")
}

/// Returns a description and a hint if `message` is a known certificate or proxy error. It matches the text, because the error
/// types are private to the libraries.
fn match_known_error(message: &str) -> Option<(&'static str, &'static str)> {
    if multi_host::certificate_rejection(message).is_some() {
        let hint = "check its validity dates and that `subjectAltName` includes the host. Add its CA, or that of a \
             TLS-intercepting proxy, to this machine's trusted CAs";
        return Some((NOT_TRUSTED, hint));
    }
    Some(match message.strip_prefix("tunnel error: ")? {
        "proxy authorization required" => ("the proxy requires authentication", PROXY_LOGIN),
        _ => (
            "the proxy did not connect to the server",
            "check that both are running and that the proxy allows this host and port, or add the server to `NO_PROXY`",
        ),
    })
}

#[cfg(test)]
mod tests {
    use std::{
        io::{self, BufRead, BufReader, Write},
        net::TcpListener,
    };

    use super::*;

    /// Returns the error for a proxy that responds to a tunnel request with `status`.
    async fn proxy_error(status: u16) -> Fault {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut lines = BufReader::new(stream.try_clone().unwrap()).lines();
            while !lines.next().unwrap().unwrap().is_empty() {}
            stream.write_all(format!("HTTP/1.1 {status} No\r\n\r\n").as_bytes()).unwrap();
        });
        let client = reqwest::Client::builder().proxy(reqwest::Proxy::all(format!("http://{address}")).unwrap());
        let error = client.build().unwrap().get(format!("https://{address}/rows")).send().await.unwrap_err();
        explain_error(&error)
    }

    #[tokio::test]
    async fn proxy_and_certificate_errors_differ_from_an_unavailable_server() {
        assert_eq!(proxy_error(407).await.message, "the proxy requires authentication");
        assert_eq!(proxy_error(403).await.message, "the proxy did not connect to the server");
        let explained = |message: &str| explain_error(&io::Error::other(message.to_owned())).message;
        assert_eq!(explained("invalid peer certificate: UnknownIssuer"), "the certificate of the server is not trusted");
        assert_eq!(explained("connection refused"), "the server did not respond");
    }
}
