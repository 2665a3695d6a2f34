//! Fetches and caches access tokens with the OAuth 2.0 client credentials grant (RFC 6749, section 4.4).

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use reqwest::header::{HeaderMap, HeaderValue};
use serde::Deserialize;
use serde_json::Value;
use tokio::{sync::Mutex, time::Instant};
use url::{Url, form_urlencoded};

use super::{AuthHeader, ClientAuth, HttpRequest, Reply, ResponseOutcome, RetryingClient, parse_http_url};
use crate::{Error, login_backoff::Account};
use errors::{Code, Fault};
use files::json::{self, Limits};
use formats::{bom, options};

/// The token endpoint rejected the client's credentials.
pub const REFUSED: Code = Code::new(3470);
/// The token endpoint's response has no usable token.
pub const UNUSABLE: Code = Code::new(3471);

/// The token lifetime in seconds if the endpoint gives none. A token is renewed before its last minute or its last fifth,
/// whichever is shorter.
const DEFAULT_TTL_SECS: u64 = 300;
const MARGIN: Duration = Duration::from_secs(60);
const DISPLAY_NAME: &str = "token endpoint";

/// The authentication options of an HTTP source.
#[derive(Deserialize, Default)]
pub struct AuthOptions {
    pub token: Option<String>,
    pub token_header: Option<String>,
    pub token_url: Option<String>,
    pub client_id: Option<String>,
    pub client_secret: Option<String>,
    pub client_auth: Option<String>,
    pub scope: Option<String>,
}

impl AuthOptions {
    /// Validates the options and builds the authentication method.
    ///
    /// # Errors
    /// Options are missing or contradict each other.
    pub fn into_auth(self) -> Result<ClientAuth, Fault> {
        let Some(url) = &self.token_url else {
            for (name, given) in [("client_id", &self.client_id), ("client_secret", &self.client_secret), ("scope", &self.scope)]
            {
                if given.is_some() {
                    return Err(options::invalid_option(name, "is only valid with `token_url`"));
                }
            }
            return match self.token {
                Some(token) => AuthHeader::new(self.token_header.as_deref(), &token).map(ClientAuth::Fixed),
                None => Ok(ClientAuth::None),
            };
        };
        if self.token.is_some() {
            return Err(options::invalid_option("token", "and `token_url` are mutually exclusive"));
        }
        let url = parse_http_url("token_url", url)?;
        let (Some(id), Some(secret)) = (self.client_id, self.client_secret) else {
            return Err(options::invalid_option("token_url", "needs `client_id` and `client_secret`"));
        };
        let in_body = match self.client_auth.as_deref() {
            None | Some("basic") => false,
            Some("body") => true,
            Some(_) => return Err(options::invalid_option("client_auth", "must be `basic` or `body`")),
        };
        let login =
            [url.as_str(), secret.as_str(), self.scope.as_deref().unwrap_or_default(), if in_body { "body" } else { "basic" }];
        let account = Account::new(&id, &login, |fault| fault.code == REFUSED);
        let grant = OAuthClient {
            account,
            url,
            id,
            secret,
            scope: self.scope,
            in_body,
            header: self.token_header,
            cached: Mutex::new(None),
        };
        Ok(ClientAuth::Granted(std::sync::Arc::new(grant)))
    }
}

/// An OAuth client: its credentials and its cached access token.
pub struct OAuthClient {
    account: Account,
    url: Url,
    id: String,
    secret: String,
    scope: Option<String>,
    /// Whether the id and secret are sent in the form body instead of the `Authorization` header.
    in_body: bool,
    header: Option<String>,
    /// The cached token, shared by all objects of a system. The first caller fetches it.
    cached: Mutex<Option<CachedToken>>,
}

struct CachedToken {
    token: AuthHeader,
    renew_at: Instant,
}

impl OAuthClient {
    /// Returns the cached token, or fetches a new one if it is about to expire.
    ///
    /// # Errors
    /// The same as [`RetryingClient::send_with_retries`]. `Refused` if the endpoint rejects the client or returns no token.
    pub async fn token(&self, client: &RetryingClient) -> Result<AuthHeader, Error> {
        let mut cached = self.cached.lock().await;
        if let Some(cached) = cached.as_ref().filter(|cached| Instant::now() < cached.renew_at) {
            return Ok(cached.token.clone());
        }
        let (text, ttl) = self.account.log_in(Box::pin(self.fetch(client))).await?;
        let token = AuthHeader::new(self.header.as_deref(), &text).map_err(|_| {
            Error::Refused(unusable_token_error("the token contains characters that are not allowed in a header"))
        })?;
        let ttl = Duration::from_secs(ttl);
        let renew_at = Instant::now() + (ttl - MARGIN.min(ttl / 5));
        *cached = Some(CachedToken { token: token.clone(), renew_at });
        Ok(token)
    }

    /// Discards a token that the server rejected, unless it has already been replaced.
    pub async fn invalidate(&self, token: &AuthHeader) {
        let mut cached = self.cached.lock().await;
        if cached.as_ref().is_some_and(|cached| cached.token == *token) {
            *cached = None;
        }
    }

    /// Discards the cached token.
    pub async fn clear(&self) {
        *self.cached.lock().await = None;
    }

    async fn fetch(&self, client: &RetryingClient) -> Result<(String, u64), Error> {
        let request =
            HttpRequest { url: self.url.clone(), shown: DISPLAY_NAME, post: Some(self.form()?), reads: &[200, 400, 401, 403] };
        match client.send_with_retries(&request, None, &read).await? {
            Reply::Read(token) => Ok(token),
            Reply::Unauthorized => Err(Error::Refused(refused())),
        }
    }

    fn form(&self) -> Result<(HeaderMap, String), Error> {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("grant_type", "client_credentials");
        if let Some(scope) = &self.scope {
            form.append_pair("scope", scope);
        }
        let mut headers = HeaderMap::new();
        headers.insert("content-type", HeaderValue::from_static("application/x-www-form-urlencoded"));
        headers.insert("accept", HeaderValue::from_static("application/json"));
        if self.in_body {
            form.append_pair("client_id", &self.id).append_pair("client_secret", &self.secret);
        } else {
            // Both are form-encoded first (RFC 6749 section 2.3.1).
            let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
            let pair = STANDARD.encode(format!("{}:{}", encode(&self.id), encode(&self.secret)));
            let mut value = HeaderValue::try_from(format!("Basic {pair}")).map_err(|_| Error::Refused(refused()))?;
            value.set_sensitive(true);
            headers.insert("authorization", value);
        }
        Ok((headers, form.finish()))
    }
}

fn read(status: u16, _headers: &HeaderMap, bytes: Option<Vec<u8>>) -> ResponseOutcome<(String, u64)> {
    if status != 200 {
        return ResponseOutcome::Permanent(refused());
    }
    let limits = Limits { bytes: 64 << 10, ..Limits::default() };
    let Some(response) = bytes.and_then(|bytes| json::strict(bom::strip_utf8_bom(&bytes), &limits).ok()) else {
        return ResponseOutcome::Permanent(unusable_token_error("the response is not a JSON object"));
    };
    // Some servers wrap the token like their other responses, in `{"code": 200, "data": {…}}`.
    let response = if response.get("access_token").is_some() { &response } else { &response["data"] };
    let bearer = response["token_type"].as_str().is_none_or(|kind| kind.eq_ignore_ascii_case("bearer"));
    let token = response["access_token"].as_str().filter(|token| !token.is_empty());
    match token {
        Some(token) if bearer => ResponseOutcome::Done((token.to_owned(), token_ttl_secs(&response["expires_in"]))),
        Some(_) => ResponseOutcome::Permanent(unusable_token_error("`token_type` is not supported")),
        None => ResponseOutcome::Permanent(unusable_token_error("the response has no `access_token`")),
    }
}

/// Parses an OAuth response's `expires_in` into whole seconds, at most a day. An invalid value, such as -1 for "never", gives
/// the default lifetime. A token that expires sooner is rejected and then fetched again.
fn token_ttl_secs(expires_in: &Value) -> u64 {
    let text = expires_in.as_str().map_or_else(|| expires_in.to_string(), str::to_owned);
    text.trim().split('.').next().and_then(|whole| whole.parse::<u64>().ok()).map_or(DEFAULT_TTL_SECS, |ttl| ttl.min(86_400))
}

fn refused() -> Fault {
    let fault = Fault::new(REFUSED, "the token endpoint rejected the client credentials");
    fault.in_file(DISPLAY_NAME).hint("check `client_id`, `client_secret`, `scope` and `client_auth`")
}

fn unusable_token_error(reason: &str) -> Fault {
    let fault = Fault::new(UNUSABLE, format!("the token endpoint returned no usable token: {reason}"));
    fault.in_file(DISPLAY_NAME).expected("`access_token` of type Bearer")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_a_token_inside_an_envelope() {
        let body = br#"{"code": 200, "data": {"access_token": "t", "expires_in": 60}}"#.to_vec();
        assert!(matches!(read(200, &HeaderMap::new(), Some(body)), ResponseOutcome::Done((token, 60)) if token == "t"));
    }

    /// `expires_in` is optional, so an unusual value must not stop the source.
    #[test]
    fn accepts_a_token_with_any_expires_in() {
        for (expires_in, seconds) in
            [("3599.0", 3599), (r#""7200""#, 7200), ("0", 0), ("999999", 86_400), ("-1", 300), ("null", 300)]
        {
            let body = format!(r#"{{"access_token": "t", "expires_in": {expires_in}}}"#);
            assert!(
                matches!(read(200, &HeaderMap::new(), Some(body.into_bytes())), ResponseOutcome::Done((_, life)) if life == seconds),
                "{expires_in}"
            );
        }
    }
}
