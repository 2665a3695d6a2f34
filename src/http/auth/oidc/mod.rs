//! OpenID Connect login for the console, alongside local accounts. It uses the authorization code flow with PKCE.
//!
//! The state between the two halves of a login is kept encrypted in a browser cookie, so any hub process can complete the
//! login. The ID token's claims supply the name, role and division at every login.

mod claims;
mod provider_client;
mod settings;
mod token;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use rand::Rng;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use ::settings::{Config, keys::Keys};
use claims::ClaimMapping;
pub use claims::{OidcUser, origin};
use errors::{Code, Fault};
use model::clock;
use provider_client::{ProviderClient, TokenResponse};
pub use settings::{login_blocking_errors, provider};
use token::{ClaimExpectations, TokenError};

/// Error code: the `[oidc]` settings are invalid.
pub const BAD_SETTINGS: Code = Code::new(8312);
/// Error code: the provider is unreachable, or its response does not follow OpenID Connect.
pub const NO_PROVIDER: Code = Code::new(8313);
/// Error code: the provider's token was rejected.
pub const TOKEN: Code = Code::new(8314);
/// Error code: the user's claims do not map to an account.
pub const NO_ACCOUNT: Code = Code::new(8315);
/// Error code: the login was not started in this browser, timed out or was cancelled.
pub const LOGIN_NOT_STARTED: Code = Code::new(8316);

/// Path of the redirect URI.
const REDIRECT_PATH: &str = "/console/login/oidc/back";
/// Time allowed for logging in at the provider, in seconds.
pub const LOGIN_TIMEOUT_SECONDS: i64 = 600;

/// RFC 6749 errors that indicate a client misconfiguration, which the user cannot fix by retrying.
const CLIENT_CONFIG_ERRORS: [&str; 4] = ["invalid_scope", "invalid_request", "unauthorized_client", "unsupported_response_type"];

/// The configured OIDC provider, with its client and claim mapping.
pub struct Provider {
    http: ProviderClient,
    mapping: ClaimMapping,
    /// The configured scopes. If empty, they are chosen from the provider's metadata.
    scopes: Vec<String>,
    /// The console's base URL, without a trailing slash.
    console: String,
}

/// The state of a login in progress, stored encrypted in a browser cookie.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LoginState {
    state: String,
    nonce: String,
    verifier: String,
    /// The page to open after the login.
    page: String,
    at: i64,
}

/// Returns all errors in the `[oidc]` settings.
pub fn faults(config: &Config) -> Vec<Fault> {
    provider(&config.oidc).err().unwrap_or_default()
}

/// Checks that the OIDC provider, if one is configured, serves its metadata and keys.
///
/// # Errors
/// The settings or the provider's responses are invalid.
pub async fn check_provider(config: &Config) -> Result<(), Vec<Fault>> {
    match provider(&config.oidc)? {
        Some(provider) => provider.check_reachable().await.map_err(|fault| vec![fault]),
        None => Ok(()),
    }
}

/// Returns a random 256-bit token as 64 hex digits.
pub fn random_token() -> String {
    let mut bytes = [0; 32];
    rand::rng().fill_bytes(&mut bytes);
    hex::encode(bytes)
}

/// The query parameters with which the provider sends the browser back. A missing parameter is empty.
#[derive(Clone, Copy)]
pub struct Callback<'a> {
    pub state: &'a str,
    pub code: &'a str,
    pub error: &'a str,
}

/// The result of a completed login at the provider.
pub struct CompletedLogin {
    /// The user's account attributes, or the reason why the claims give no account.
    pub user: Result<OidcUser, Fault>,
    /// The user's identity hash, as in [`OidcUser::origin`]. It is set even if there is no account.
    pub origin: String,
    pub page: String,
    /// The ID token, kept for logging out at the provider.
    pub token: String,
    pub sid: String,
}

impl Provider {
    /// Checks that the OIDC provider's metadata and signing keys can be fetched, or are still cached.
    pub async fn check_reachable(&self) -> Result<(), Fault> {
        self.http.keys(false).await.map(|_| ())
    }

    /// Returns whether the redirect URI uses HTTPS.
    pub fn redirect_uses_tls(&self) -> bool {
        url::Url::parse(&self.console).is_ok_and(|url| url.scheme() == "https")
    }

    /// Starts an OIDC login that will return the user to the console page `page`. Returns the provider's authorization URL and
    /// the encrypted login state to store in a cookie.
    pub async fn begin(&self, keys: &Keys, page: &str) -> Result<(String, String), Fault> {
        let metadata = self.http.metadata().await?;
        let login = LoginState {
            state: random_token(),
            nonce: random_token(),
            verifier: random_token(),
            page: page.to_owned(),
            at: clock::millis() / 1000,
        };
        let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(login.verifier.as_bytes()));
        let scopes = match self.scopes.is_empty() {
            true => metadata.scopes(&[&self.mapping.role, &self.mapping.division]),
            false => {
                self.scopes.iter().filter(|scope| *scope != "openid").fold("openid".to_owned(), |all, scope| all + " " + scope)
            }
        };
        let redirect_uri = self.redirect_uri();
        let pairs: [(&str, &str); 8] = [
            ("response_type", "code"),
            ("scope", &scopes),
            ("client_id", &self.http.client),
            ("redirect_uri", &redirect_uri),
            ("state", &login.state),
            ("nonce", &login.nonce),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ];
        let cookie = keys.seal(&serde_json::to_vec(&login).unwrap_or_default());
        Ok((with_pairs(&metadata.authorization_endpoint, &pairs), cookie))
    }

    /// Completes an OIDC login: checks the callback's `state` against `cookie`, the encrypted login state, exchanges the
    /// authorization code and verifies the ID token. Claims that map to no account give an error inside the result, in `user`.
    pub async fn finish(&self, keys: &Keys, cookie: &str, callback: Callback<'_>) -> Result<CompletedLogin, Fault> {
        let Callback { state, code, error } = callback;
        let now = clock::millis() / 1000;
        let login = keys.open(cookie).and_then(|bytes| serde_json::from_slice::<LoginState>(&bytes).ok());
        let state_matches = |login: &LoginState| bool::from(login.state.as_bytes().ct_eq(state.as_bytes()));
        if let Some(error) =
            CLIENT_CONFIG_ERRORS.into_iter().find(|known| *known == error && login.as_ref().is_some_and(state_matches))
        {
            let fault = Fault::new(NO_PROVIDER, format!("the provider rejected the hub's login request: `{error}`"));
            return Err(fault.hint("compare `[oidc]`, especially `oidc.scopes`, with what the provider allows for this client"));
        }
        let login = login.filter(|login| state_matches(login) && now - login.at <= LOGIN_TIMEOUT_SECONDS && !code.is_empty());
        let login = login.ok_or_else(|| {
            Fault::new(LOGIN_NOT_STARTED, "this login was not started in this browser, timed out, or was cancelled")
                .hint("start the login again")
        })?;
        let TokenResponse { id_token: token, access_token } =
            self.http.exchange(code, &login.verifier, &self.redirect_uri()).await?;
        let mut claims = self.open(&token).await?;
        self.expected(now).login(&claims, &login.nonce).map_err(token_rejected)?;
        self.complete(&mut claims, &access_token).await?;
        let sid = claims["sid"].as_str().unwrap_or_default().to_owned();
        let origin = claims::origin(&self.http.issuer, claims["sub"].as_str().unwrap_or_default());
        Ok(CompletedLogin { user: self.mapping.to_user(&claims), origin, page: login.page, token, sid })
    }

    /// Adds the name, role and division claims that the ID token's `claims` lack. Takes them from the userinfo endpoint, and
    /// then from the access token if the provider signed it. A claim that is not found grants nothing.
    ///
    /// If the userinfo request fails and the other claims give no account, returns that provider error. Treating it as a denial
    /// would end the user's sessions.
    async fn complete(&self, claims: &mut Value, access_token: &str) -> Result<(), Fault> {
        if access_token.is_empty() || self.mapping.has_required_claims(claims) {
            return Ok(());
        }
        let userinfo_result =
            self.http.userinfo(access_token).await.map(|extra| self.mapping.complete(claims, &extra.unwrap_or_default()));
        if !self.mapping.has_required_claims(claims)
            && let Ok(extra) = self.open(access_token).await
            && extra["iss"] == claims["iss"]
        {
            self.mapping.complete(claims, &extra);
        }
        if !self.mapping.has_required_claims(claims) && self.mapping.to_user(claims).is_err() {
            return userinfo_result;
        }
        if let Err(fault) = userinfo_result {
            tracing::warn!(reason = %fault, "cannot fetch userinfo from the OIDC provider");
        }
        Ok(())
    }

    /// Verifies an OIDC back-channel logout token. Returns the provider's session ID (`sid`) and the hash of issuer and
    /// subject, each empty if the token lacks that claim.
    pub async fn verify_logout_token(&self, token: &str) -> Result<(String, String), Fault> {
        let claims = self.open(token).await?;
        self.expected(clock::millis() / 1000).logout(&claims).map_err(token_rejected)?;
        let text = |name: &str| claims[name].as_str().unwrap_or_default().to_owned();
        let (sid, subject) = (text("sid"), text("sub"));
        let origin = if subject.is_empty() { String::new() } else { claims::origin(&self.http.issuer, &subject) };
        Ok((sid, origin))
    }

    /// Returns the URL that logs the user of this ID token out at the OIDC provider. Returns `None` if the provider has no
    /// end-session endpoint or its metadata cannot be fetched.
    pub async fn logout_url(&self, token: &str) -> Option<String> {
        let end = self.http.metadata().await.ok()?.end_session_endpoint.clone()?;
        let after = format!("{}/console/login", self.console);
        let pairs: [(&str, &str); 3] =
            [("id_token_hint", token), ("client_id", &self.http.client), ("post_logout_redirect_uri", &after)];
        Some(with_pairs(&end, &pairs))
    }

    /// Verifies a JWT's signature with the OIDC provider's keys and returns its claims, without validating them. On an unknown
    /// key or a bad signature, fetches the keys and retries once, because a rotated key may have no ID or reuse the old one.
    async fn open(&self, token: &str) -> Result<Value, Fault> {
        match token::verify_token(token, &self.http.keys(false).await?) {
            Err(TokenError::UnknownKey | TokenError::Signature) => {
                token::verify_token(token, &self.http.keys(true).await?).map_err(token_rejected)
            }
            opened => opened.map_err(token_rejected),
        }
    }

    fn expected(&self, now: i64) -> ClaimExpectations<'_> {
        ClaimExpectations { issuer: &self.http.issuer, client: &self.http.client, now }
    }

    fn redirect_uri(&self) -> String {
        format!("{}{REDIRECT_PATH}", self.console)
    }
}

fn token_rejected(error: TokenError) -> Fault {
    Fault::new(TOKEN, format!("the login was rejected: {error}"))
        .hint("start the login again. If it keeps failing, compare `[oidc]` with the provider's settings and check the clocks")
}

fn with_pairs(url: &str, pairs: &[(&str, &str)]) -> String {
    let query = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
    format!("{url}{}{query}", if url.contains('?') { '&' } else { '?' })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::role::Role;

    /// A brief `userinfo` outage must not end an officer's sessions.
    #[tokio::test]
    async fn a_userinfo_failure_is_a_provider_error_and_not_a_denial() {
        // Without an issuer URL, every request to the provider fails.
        let http = ProviderClient {
            issuer: String::new(),
            client: String::new(),
            secret: secrecy::SecretString::from(String::new()),
            allow: Vec::new(),
            ca: None,
            metadata: tokio::sync::Mutex::default(),
            keys: tokio::sync::Mutex::default(),
            failed: tokio::sync::Mutex::default(),
        };
        let mapping = ClaimMapping { name: "name".to_owned(), role: "groups".to_owned(), ..ClaimMapping::default() };
        let mut provider = Provider { http, mapping, scopes: Vec::new(), console: String::new() };
        for (with_role, groups, fails) in [("desk", Value::Null, true), ("desk", json!([]), false), ("*", Value::Null, false)] {
            provider.mapping.roles = vec![(with_role.to_owned(), Role::Viewer)];
            let mut claims = json!({ "sub": "s", "name": "li.wei", "groups": groups });
            assert_eq!(provider.complete(&mut claims, "a").await.is_err(), fails, "{with_role} {claims}");
        }
    }
}
