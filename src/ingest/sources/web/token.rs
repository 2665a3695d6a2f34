//! Fetches and caches access tokens with the OAuth 2.0 client credentials grant (RFC 6749, section 4.4).

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use reqwest::header::{HeaderMap, HeaderValue};
use serde::Deserialize;
use serde_json::Value;
use tokio::{sync::Mutex, time::Instant};
use url::{Url, form_urlencoded};

use super::client::{AuthHeader, ClientAuth, HttpRequest, Reply, ResponseOutcome, RetryingClient, parse_http_url};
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
const SHOWN: &str = "token endpoint";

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
                    return Err(options::invalid_option(name, "is of use with `token_url` only"));
                }
            }
            return match self.token {
                Some(token) => AuthHeader::new(self.token_header.as_deref(), &token).map(ClientAuth::Fixed),
                None => Ok(ClientAuth::None),
            };
        };
        if self.token.is_some() {
            return Err(options::invalid_option("token", "and `token_url` exclude each other"));
        }
        let url = parse_http_url("token_url", url)?;
        let (Some(id), Some(secret)) = (self.client_id, self.client_secret) else {
            return Err(options::invalid_option("token_url", "needs `client_id` and `client_secret`"));
        };
        let in_body = match self.client_auth.as_deref() {
            None | Some("basic") => false,
            Some("body") => true,
            Some(_) => return Err(options::invalid_option("client_auth", "is neither `basic` nor `body`")),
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
            held: Mutex::new(None),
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
    held: Mutex<Option<CachedToken>>,
}

struct CachedToken {
    token: AuthHeader,
    renew: Instant,
}

impl OAuthClient {
    /// Returns the cached token, or fetches a new one if it is about to expire.
    ///
    /// # Errors
    /// The same as [`RetryingClient::send_with_retries`]. `Refused` if the endpoint rejects the client or returns no token.
    pub async fn token(&self, line: &RetryingClient) -> Result<AuthHeader, Error> {
        let mut held = self.held.lock().await;
        if let Some(held) = held.as_ref().filter(|held| Instant::now() < held.renew) {
            return Ok(held.token.clone());
        }
        let (text, life) = self.account.log_in(Box::pin(self.fetch(line))).await?;
        let token = AuthHeader::new(self.header.as_deref(), &text)
            .map_err(|_| Error::Refused(unusable_token_error("the token has characters no header may have")))?;
        let life = Duration::from_secs(life);
        let renew = Instant::now() + (life - MARGIN.min(life / 5));
        *held = Some(CachedToken { token: token.clone(), renew });
        Ok(token)
    }

    /// Discards a token that the server rejected, unless it has already been replaced.
    pub async fn invalidate(&self, token: &AuthHeader) {
        let mut held = self.held.lock().await;
        if held.as_ref().is_some_and(|held| held.token == *token) {
            *held = None;
        }
    }

    /// Discards the cached token.
    pub async fn clear(&self) {
        *self.held.lock().await = None;
    }

    async fn fetch(&self, line: &RetryingClient) -> Result<(String, u64), Error> {
        let ask = HttpRequest { url: self.url.clone(), shown: SHOWN, post: Some(self.form()?), reads: &[200, 400, 401, 403] };
        match line.send_with_retries(&ask, None, &read).await? {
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
        return ResponseOutcome::Lasting(refused());
    }
    let limits = Limits { bytes: 64 << 10, ..Limits::default() };
    let Some(answer) = bytes.and_then(|bytes| json::strict(bom::strip_utf8_bom(&bytes), &limits).ok()) else {
        return ResponseOutcome::Lasting(unusable_token_error("the answer is no JSON object"));
    };
    let bearer = answer["token_type"].as_str().is_none_or(|kind| kind.eq_ignore_ascii_case("bearer"));
    let token = answer["access_token"].as_str().filter(|token| !token.is_empty());
    match token {
        Some(token) if bearer => ResponseOutcome::Done((token.to_owned(), token_ttl_secs(&answer["expires_in"]))),
        Some(_) => ResponseOutcome::Lasting(unusable_token_error("`token_type` is of no use")),
        None => ResponseOutcome::Lasting(unusable_token_error("the answer has no `access_token`")),
    }
}

/// Parses `expires_in` into whole seconds, at most a day. An invalid value such as -1 for "never" gives the default. A token
/// that expires sooner is rejected and then fetched again.
fn token_ttl_secs(said: &Value) -> u64 {
    let text = said.as_str().map_or_else(|| said.to_string(), str::to_owned);
    text.trim().split('.').next().and_then(|whole| whole.parse::<u64>().ok()).map_or(DEFAULT_TTL_SECS, |life| life.min(86_400))
}

fn refused() -> Fault {
    let fault = Fault::new(REFUSED, "the token endpoint does not take the client");
    fault.in_file(SHOWN).hint("check `client_id`, `client_secret`, `scope` and `client_auth`")
}

fn unusable_token_error(why: &str) -> Fault {
    let fault = Fault::new(UNUSABLE, format!("the token endpoint gave no token of use: {why}"));
    fault.in_file(SHOWN).expected("`access_token` of type Bearer")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A source was not read for the form of a number that it need not have given.
    #[test]
    fn a_token_is_taken_whatever_is_said_of_its_life() {
        for (said, seconds) in [("3599.0", 3599), (r#""7200""#, 7200), ("0", 0), ("999999", 86_400), ("-1", 300), ("null", 300)] {
            let body = format!(r#"{{"access_token": "t", "expires_in": {said}}}"#);
            assert!(
                matches!(read(200, &HeaderMap::new(), Some(body.into_bytes())), ResponseOutcome::Done((_, life)) if life == seconds),
                "{said}"
            );
        }
    }
}
