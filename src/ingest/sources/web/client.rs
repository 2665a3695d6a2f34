//! The HTTP client of polled sources: a [`RetryingClient`] for requests with retries, plus authentication.

use std::sync::Arc;

use url::Url;

use crate::Error;
use errors::{Code, Fault};
use formats::options;
use urls::multi_host;

mod retry;
mod retry_after;
pub mod token;
mod transport_error;

pub use retry::{
    AuthHeader, BODY_LIMIT, HttpRequest, Reply, ResponseOutcome, ResponseReader, RetryingClient, status_error, too_large,
};
use token::OAuthClient;
pub use transport_error::check_certificate;

/// The response is one that the adapter configures as a rejected login.
pub const DENIED: Code = Code::new(3464);

/// The authentication method of the client.
#[derive(Clone)]
pub enum ClientAuth {
    None,
    Fixed(AuthHeader),
    /// Tokens from a token endpoint, renewed when they expire.
    Granted(Arc<OAuthClient>),
}

/// The authenticated HTTP client for one system.
#[derive(Clone)]
pub struct Client {
    transport: RetryingClient,
    auth: ClientAuth,
}

impl Client {
    pub fn new(transport: RetryingClient, auth: ClientAuth) -> Self {
        Self { transport, auth }
    }

    /// Sends the request and returns the response as parsed by `read`. A token that the server no longer accepts is renewed
    /// once.
    ///
    /// # Errors
    /// `Unreachable` after five failed attempts, or `Refused` at once for a permanent error in the status or body.
    pub async fn fetch<T>(&self, request: &HttpRequest<'_>, read: &ResponseReader<'_, T>) -> Result<T, Error> {
        if let ClientAuth::Granted(grant) = &self.auth {
            let token = grant.token(&self.transport).await?;
            match self.transport.send_with_retries(request, Some(&token), read).await {
                Ok(Reply::Read(value)) => return Ok(value),
                Ok(Reply::Unauthorized) => grant.invalidate(&token).await,
                Err(error) => {
                    // Some servers return 403 for an expired token, so make the next poll fetch a new one.
                    if matches!(error, Error::Refused(_)) {
                        grant.invalidate(&token).await;
                    }
                    return Err(error);
                }
            }
            let token = grant.token(&self.transport).await?;
            return self.transport.send_with_retries(request, Some(&token), read).await?.or_refused(request);
        }
        let token = if let ClientAuth::Fixed(token) = &self.auth { Some(token) } else { None };
        self.transport.send_with_retries(request, token, read).await?.or_refused(request)
    }

    /// Discards the cached OAuth token, so that the next request fetches a new one. Returns `false` if the client does not use
    /// OAuth.
    pub async fn renew(&self) -> bool {
        let ClientAuth::Granted(grant) = &self.auth else { return false };
        grant.clear().await;
        true
    }
}

/// Returns whether an error is an authentication or authorization failure, from the server or a proxy.
pub fn is_auth_failure(fault: &Fault) -> bool {
    [DENIED, token::REFUSED, token::UNUSABLE].contains(&fault.code)
        || [401, 403].into_iter().any(|status| status_error(status).message == fault.message)
}

/// Parses and validates an HTTP URL from the option `option`.
pub fn parse_http_url(option: &str, text: &str) -> Result<Url, Fault> {
    if multi_host::has_bare_password(text) {
        return Err(options::invalid_option(option, "has `#`, `/` or `?` in its password").hint(multi_host::ENCODE_PASSWORD));
    }
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https") && url.host().is_some());
    url.ok_or_else(|| options::invalid_option(option, "is not a valid URL").expected("a URL with `http` or `https`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unencoded_password_is_rejected() {
        assert!(parse_http_url("base", "http://reader:12#cd@127.0.0.1/").unwrap_err().hint.unwrap().contains("%23"));
    }
}
