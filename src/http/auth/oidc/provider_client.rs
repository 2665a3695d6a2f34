//! The HTTP client for the OIDC provider: discovery, keys, token exchange and userinfo. All requests go through the egress
//! allow-list.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::sync::Mutex;

use super::{NO_PROVIDER, token::Key};
use dispatcher::egress::{self, Client, Limits, PartnerResponse};
use errors::Fault;
use model::agreements::network::Network;

/// Total timeout of a request, which is short because a user is waiting.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long the provider's metadata and keys are cached.
const CACHE_TTL: Duration = Duration::from_secs(3600);
/// Minimum interval between key refreshes. Anyone can trigger one by sending a token with an unknown key.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// The provider's metadata (OpenID Connect Discovery).
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Metadata {
    issuer: String,
    pub authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    pub end_session_endpoint: Option<String>,
    userinfo_endpoint: Option<String>,
    #[serde(default)]
    scopes_supported: Vec<String>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Value>,
}

/// The token endpoint's response to an authorization code.
#[derive(Deserialize)]
pub(super) struct TokenResponse {
    pub id_token: String,
    #[serde(default)]
    pub access_token: String,
}

/// The optional scopes that carry the claims the hub needs, in addition to `openid` and `profile`.
const CLAIM_SCOPES: [&str; 3] = ["email", "groups", "roles"];

impl Metadata {
    /// Returns the space-separated OIDC scopes to request: `openid`, `profile`, and those of `CLAIM_SCOPES` that the provider
    /// supports, since it would reject others. `groups` is requested only if it is in `claims`, the names of the claims that
    /// the hub needs. Keycloak lists the scopes of all its clients, and not every client has `groups`.
    pub fn scopes(&self, claims: &[&str]) -> String {
        let needed = CLAIM_SCOPES.into_iter().filter(|scope| *scope != "groups" || claims.contains(scope));
        let supported = needed.filter(|scope| self.scopes_supported.iter().any(|supported| supported == scope));
        ["openid", "profile"].into_iter().chain(supported).collect::<Vec<_>>().join(" ")
    }
}

type CachedValue<T> = Mutex<Option<(Instant, Arc<T>)>>;

/// The client for one OIDC provider, with its credentials and caches.
pub(super) struct ProviderClient {
    pub issuer: String,
    pub client: String,
    pub secret: SecretString,
    pub allow: Vec<Network>,
    /// The provider's own CA certificates, in PEM.
    pub ca: Option<Vec<u8>>,
    pub metadata: CachedValue<Metadata>,
    pub keys: CachedValue<Vec<Key>>,
    /// The time and error of the last failed request for metadata or keys.
    pub failed: CachedValue<Fault>,
}

impl ProviderClient {
    /// Returns the provider's metadata, cached for up to an hour.
    pub async fn metadata(&self) -> Result<Arc<Metadata>, Fault> {
        let mut cached = self.metadata.lock().await;
        if let Some((_, metadata)) = cached.as_ref().filter(|(at, _)| at.elapsed() < CACHE_TTL) {
            return Ok(Arc::clone(metadata));
        }
        let url = format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/'));
        let found: Metadata = self.public("its discovery document", &url).await?;
        if found.issuer != self.issuer {
            return Err(unusable("its metadata names a different issuer")
                .expected("an `issuer` identical to `oidc.issuer`, including any trailing slash"));
        }
        // The browser is sent there with the login parameters, so the URL must be as secure as the issuer's.
        let scheme = if self.issuer.starts_with("http:") { "http" } else { "https://" };
        if !found.authorization_endpoint.starts_with(scheme) {
            return Err(unusable("its authorization endpoint is not a secure URL").expected("https"));
        }
        let found = Arc::new(found);
        *cached = Some((Instant::now(), Arc::clone(&found)));
        Ok(found)
    }

    /// Returns the OIDC provider's signing keys, cached for up to an hour. With `refresh`, used when no known key verifies a
    /// token, fetches them again unless they are under five seconds old.
    pub async fn keys(&self, refresh: bool) -> Result<Arc<Vec<Key>>, Fault> {
        let metadata = self.metadata().await?;
        let mut cached = self.keys.lock().await;
        let max_age = if refresh { MIN_REFRESH_INTERVAL } else { CACHE_TTL };
        if let Some((_, keys)) = cached.as_ref().filter(|(at, _)| at.elapsed() < max_age) {
            return Ok(Arc::clone(keys));
        }
        let published = self.public::<KeySet>("`jwks_uri`", &metadata.jwks_uri).await?.keys;
        let found: Arc<Vec<Key>> = Arc::new(published.into_iter().filter_map(Key::read).collect());
        *cached = Some((Instant::now(), Arc::clone(&found)));
        Ok(found)
    }

    /// Fetches the userinfo claims for an access token. Returns `None` if the provider has no such endpoint.
    pub async fn userinfo(&self, access: &str) -> Result<Option<Value>, Fault> {
        let metadata = self.metadata().await?;
        let Some(url) = &metadata.userinfo_endpoint else { return Ok(None) };
        let bearer =
            HeaderValue::from_str(&format!("Bearer {access}")).map_err(|_| unusable("its access token cannot be sent"))?;
        let headers = HeaderMap::from_iter([(header::AUTHORIZATION, bearer)]);
        // Use GET, because Casdoor does not accept POST here.
        self.get("`userinfo_endpoint`", url, headers).await.map(Some)
    }

    /// Exchanges an authorization code and its PKCE `verifier` for the ID and access tokens at the provider's token endpoint.
    pub async fn exchange(&self, code: &str, verifier: &str, redirect_uri: &str) -> Result<TokenResponse, Fault> {
        let metadata = self.metadata().await?;
        let pairs =
            [("grant_type", "authorization_code"), ("code", code), ("redirect_uri", redirect_uri), ("code_verifier", verifier)];
        let (client, methods) = (self.client(&metadata.token_endpoint)?, &metadata.token_endpoint_auth_methods_supported);
        let supports = |name: &str| methods.iter().any(|method| method == name);
        // If the metadata lists no methods, the standard's default is `client_secret_basic`.
        let is_basic = !self.secret.expose_secret().is_empty() && (methods.is_empty() || supports("client_secret_basic"));
        let (headers, form) = self.form(is_basic, &pairs)?;
        let mut response = client.post(headers, Bytes::from(form)).await;
        // The metadata lists the methods of all clients, and this client may be registered for the other one.
        if is_basic && supports("client_secret_post") && response.as_ref().is_ok_and(is_invalid_client) {
            let (headers, form) = self.form(false, &pairs)?;
            response = client.post(headers, Bytes::from(form)).await;
        }
        if response.as_ref().is_ok_and(is_invalid_client) {
            let expected = "`oidc.client_id` and `oidc.client_secret` as the provider has them";
            return Err(unusable("it rejected the hub's client ID or secret").expected(expected));
        }
        read("`token_endpoint`", response)
    }

    /// Builds the headers and form body of a token request from `pairs`. The client credentials go in a Basic header if
    /// `is_basic`, and otherwise in the form.
    fn form(&self, is_basic: bool, pairs: &[(&str, &str)]) -> Result<(HeaderMap, String), Fault> {
        let mut form = url::form_urlencoded::Serializer::new(String::new());
        form.extend_pairs(pairs);
        let mut headers = HeaderMap::from_iter([
            (header::CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded")),
            (header::ACCEPT, HeaderValue::from_static("application/json")),
        ]);
        let secret = self.secret.expose_secret();
        if is_basic {
            headers.insert(header::AUTHORIZATION, basic(&self.client, secret)?);
        } else {
            form.append_pair("client_id", &self.client);
            if !secret.is_empty() {
                form.append_pair("client_secret", secret);
            }
        }
        Ok((headers, form.finish()))
    }

    /// Fetches the provider's metadata or key set from `url`; `endpoint` names it in errors. A failure is cached briefly,
    /// because unauthenticated users can trigger this fetch. Otherwise each request would queue for another attempt, and logins
    /// would wait behind them all.
    async fn public<T: DeserializeOwned>(&self, endpoint: &str, url: &str) -> Result<T, Fault> {
        let mut failed = self.failed.lock().await;
        if let Some((_, fault)) = failed.as_ref().filter(|(at, _)| at.elapsed() < MIN_REFRESH_INTERVAL) {
            return Err(Fault::clone(fault));
        }
        let found = self.get(endpoint, url, HeaderMap::new()).await;
        *failed = found.as_ref().err().map(|fault: &Fault| (Instant::now(), Arc::new(fault.clone())));
        found
    }

    async fn get<T: DeserializeOwned>(&self, endpoint: &str, url: &str, headers: HeaderMap) -> Result<T, Fault> {
        read(endpoint, self.client(url)?.get(headers).await)
    }

    fn client(&self, url: &str) -> Result<Client, Fault> {
        Client::new(url, &self.allow, Limits::within(TIMEOUT), self.ca.as_deref())
    }
}

/// Builds the Basic authentication header, with the client ID and secret form-encoded (RFC 6749, section 2.3.1).
fn basic(client: &str, secret: &str) -> Result<HeaderValue, Fault> {
    let encoded = |text: &str| url::form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
    let text = STANDARD.encode(format!("{}:{}", encoded(client), encoded(secret)));
    HeaderValue::from_str(&format!("Basic {text}")).map_err(|_| unusable("the secret cannot be sent"))
}

/// Returns whether the provider rejected the client credentials (RFC 6749, section 5.2).
fn is_invalid_client(response: &PartnerResponse) -> bool {
    response.status == StatusCode::UNAUTHORIZED
        || serde_json::from_slice::<Value>(&response.body).is_ok_and(|body| body["error"] == "invalid_client")
}

/// Parses the OIDC provider's response body as JSON, and fails if the request failed or the status is not 2xx. `endpoint` names
/// the requested endpoint in error messages.
fn read<T: DeserializeOwned>(endpoint: &str, response: Result<PartnerResponse, egress::Error>) -> Result<T, Fault> {
    let response = response.map_err(|error| match error {
        egress::Error::Untrusted => unusable(&format!("{endpoint}: its certificate is not trusted"))
            .hint("set its CA file in `oidc.ca_file`. The certificate must be valid today and list the host in `subjectAltName`"),
        _ => unusable(&format!("{endpoint}: the request failed, see {} in docs/errors.md", error.fault().code)),
    })?;
    if !response.status.is_success() {
        return Err(unusable(&format!("{endpoint} answered with status {}", response.status.as_u16())));
    }
    serde_json::from_slice(&response.body)
        .map_err(|_| unusable(&format!("{endpoint} did not return a valid OpenID Connect response")))
}

fn unusable(reason: &str) -> Fault {
    let fault = Fault::new(NO_PROVIDER, format!("the OIDC provider cannot be used: {reason}"));
    fault.hint("log in with a local account, and compare `[oidc]` with the provider's settings")
}

#[cfg(test)]
mod tests {
    use axum::{
        Json, Router,
        routing::{get, post},
    };
    use serde_json::json;

    use super::*;

    /// Returns a client for a mock provider that advertises both authentication methods but accepts the secret only in the form,
    /// and serves userinfo only by GET.
    async fn mock_client(secret: &str, keys: &str) -> ProviderClient {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let issuer = format!("http://{}", listener.local_addr().unwrap());
        let metadata_json = json!({ "issuer": issuer, "authorization_endpoint": issuer, "jwks_uri": format!("{issuer}{keys}"),
            "token_endpoint": format!("{issuer}/token"), "userinfo_endpoint": format!("{issuer}/me"),
            "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"] });
        let token = |form: String| async move {
            let is_known = form.ends_with("client_secret=a%2Bb");
            Json(if is_known { json!({ "id_token": "t" }) } else { json!({ "error": "invalid_client" }) })
        };
        let app: Router = Router::new()
            .route("/token", post(token))
            .route(
                "/keys",
                get(|| async { Json(json!({ "keys": [{ "kty": "RSA", "x": null }, { "kty": "new", "x": [1] }, 7] })) }),
            )
            .route("/me", get(|headers: HeaderMap| async move { Json(headers.contains_key(header::AUTHORIZATION)) }));
        tokio::spawn(async move { axum::serve(listener, app).await });
        let described: Metadata = serde_json::from_value(metadata_json).unwrap();
        ProviderClient {
            issuer,
            client: "hub".to_owned(),
            secret: SecretString::from(secret.to_owned()),
            allow: vec!["127.0.0.0/8".parse().unwrap()],
            ca: None,
            metadata: Mutex::new(Some((Instant::now(), Arc::new(described)))),
            keys: Mutex::default(),
            failed: Mutex::default(),
        }
    }

    /// Otherwise any unauthenticated token would trigger a request to the failing provider.
    #[tokio::test]
    async fn a_failed_provider_request_is_not_retried_at_once() {
        let client = mock_client("", "").await;
        let failed_at = async || {
            assert!(client.keys(true).await.is_err(), "it has no such page");
            client.failed.lock().await.as_ref().unwrap().0
        };
        let (first, second) = (failed_at().await, failed_at().await);
        assert!(second == first || second >= first + MIN_REFRESH_INTERVAL);
    }

    #[tokio::test]
    async fn uses_the_request_methods_that_the_provider_accepts() {
        let (right, wrong) = (mock_client("a+b", "").await, mock_client("another", "").await);
        assert_eq!(right.exchange("c", "v", "b").await.unwrap().id_token, "t");
        assert_eq!(right.userinfo("a").await.unwrap(), Some(json!(true)));
        let fault = wrong.exchange("c", "v", "b").await.map(|_| ()).unwrap_err();
        assert!(fault.to_string().contains("`oidc.client_secret`"), "{fault}");
    }

    #[test]
    fn requests_only_scopes_that_the_provider_supports() {
        let of = |known: &str, claim: &str| {
            let text =
                format!(r#"{{ "issuer": "i", "authorization_endpoint": "a", "token_endpoint": "t", "jwks_uri": "j" {known} }}"#);
            serde_json::from_str::<Metadata>(&text).unwrap().scopes(&[claim])
        };
        let scopes = |known: &str| of(known, "groups");
        assert_eq!(of(r#", "scopes_supported": ["groups", "roles"]"#, "realm_access.roles"), "openid profile roles");
        assert_eq!(scopes(""), "openid profile");
        assert_eq!(
            scopes(r#", "scopes_supported": ["openid", "roles", "profile", "email", "phone"]"#),
            "openid profile email roles"
        );
        assert_eq!(
            scopes(r#", "scopes_supported": ["openid", "email", "groups", "offline_access"]"#),
            "openid profile email groups"
        );
    }

    #[tokio::test]
    async fn an_unparsable_key_is_skipped() {
        assert_eq!(mock_client("", "/keys").await.keys(true).await.unwrap().len(), 1);
    }

    #[test]
    fn an_untrusted_certificate_has_its_own_message() {
        let message = read::<Value>("its discovery document", Err(egress::Error::Untrusted)).unwrap_err().to_string();
        assert!(message.contains("not trusted") && message.contains("`oidc.ca_file`"), "{message}");
    }
}
