//! Talking to the provider: its description, its keys, and the token for a code. Everything goes through the guard.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use axum::http::{HeaderMap, HeaderValue, header};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::sync::Mutex;

use super::{NO_PROVIDER, token::Key};
use base::{error::Fault, govern::network::Network};
use pipeline::deliver::guard::{self, Answer, Client, Limits};

/// From connecting to the last byte: somebody waits for it.
const LIMIT: Duration = Duration::from_secs(10);
/// How long the provider's description and keys are good without asking again.
const KEPT: Duration = Duration::from_secs(3600);
/// A key of an unknown name makes the hub ask for new ones; this often at most, whoever sends such tokens.
const KEYS_EVERY: Duration = Duration::from_secs(5);

/// What the provider says of itself (OpenID Connect Discovery).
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
    keys: Vec<Key>,
}

/// What the provider gives for a code.
#[derive(Deserialize)]
pub(super) struct Granted {
    pub id_token: String,
    #[serde(default)]
    pub access_token: String,
}

/// Scopes under which providers tell what the hub asks of a person, beside those of every login.
const TELLING: [&str; 3] = ["email", "groups", "roles"];

impl Metadata {
    /// What a login asks for: one that the provider does not know would be refused. Keycloak names those of all its clients, and
    /// `groups` is none that each has: it is asked for only where one of the `claims` needs it.
    pub fn scopes(&self, claims: &[&str]) -> String {
        let needed = TELLING.into_iter().filter(|scope| *scope != "groups" || claims.contains(scope));
        let known = needed.filter(|scope| self.scopes_supported.iter().any(|known| known == scope));
        ["openid", "profile"].into_iter().chain(known).collect::<Vec<_>>().join(" ")
    }
}

type Kept<T> = Mutex<Option<(Instant, Arc<T>)>>;

/// The way to one provider.
pub(super) struct Wire {
    pub issuer: String,
    pub client: String,
    pub secret: SecretString,
    pub allow: Vec<Network>,
    /// PEM of its own authorities.
    pub ca: Option<Vec<u8>>,
    pub metadata: Kept<Metadata>,
    pub keys: Kept<Vec<Key>>,
}

impl Wire {
    /// The provider's description; an hour old at most.
    pub async fn metadata(&self) -> Result<Arc<Metadata>, Fault> {
        let mut kept = self.metadata.lock().await;
        if let Some((_, metadata)) = kept.as_ref().filter(|(at, _)| at.elapsed() < KEPT) {
            return Ok(Arc::clone(metadata));
        }
        let url = format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/'));
        let found: Metadata = self.get(&url).await?;
        if found.issuer != self.issuer {
            return Err(unusable("it calls itself by another name").expected("`issuer` as in `oidc.issuer`"));
        }
        // The browser is sent there with what the login is about: as safe as the way of the hub itself.
        let scheme = if self.issuer.starts_with("http:") { "http" } else { "https://" };
        if !found.authorization_endpoint.starts_with(scheme) {
            return Err(unusable("its page for logins has no safe address").expected("https"));
        }
        let found = Arc::new(found);
        *kept = Some((Instant::now(), Arc::clone(&found)));
        Ok(found)
    }

    /// The provider's keys; `fresh` where a token names one that is not among them.
    pub async fn keys(&self, fresh: bool) -> Result<Arc<Vec<Key>>, Fault> {
        let metadata = self.metadata().await?;
        let mut kept = self.keys.lock().await;
        let good = if fresh { KEYS_EVERY } else { KEPT };
        if let Some((_, keys)) = kept.as_ref().filter(|(at, _)| at.elapsed() < good) {
            return Ok(Arc::clone(keys));
        }
        let found = Arc::new(self.get::<KeySet>(&metadata.jwks_uri).await?.keys);
        *kept = Some((Instant::now(), Arc::clone(&found)));
        Ok(found)
    }

    /// What the provider says of who has this access token; nothing where it has no such page.
    pub async fn userinfo(&self, access: &str) -> Result<Option<Value>, Fault> {
        let metadata = self.metadata().await?;
        let Some(url) = &metadata.userinfo_endpoint else { return Ok(None) };
        let bearer =
            HeaderValue::from_str(&format!("Bearer {access}")).map_err(|_| unusable("its access token cannot be sent"))?;
        let headers = HeaderMap::from_iter([(header::AUTHORIZATION, bearer)]);
        read(self.client(url)?.post(headers, Bytes::new()).await).map(Some)
    }

    /// The tokens for a code.
    pub async fn exchange(&self, code: &str, verifier: &str, back: &str) -> Result<Granted, Fault> {
        let metadata = self.metadata().await?;
        let pairs = [("grant_type", "authorization_code"), ("code", code), ("redirect_uri", back), ("code_verifier", verifier)];
        let (headers, form) = self.form(&metadata, &pairs)?;
        let answer = self.client(&metadata.token_endpoint)?.post(headers, Bytes::from(form)).await;
        read(answer)
    }

    /// A form with which the hub says who it is, in the way that the provider takes.
    fn form(&self, metadata: &Metadata, pairs: &[(&str, &str)]) -> Result<(HeaderMap, String), Fault> {
        let mut form = url::form_urlencoded::Serializer::new(String::new());
        form.extend_pairs(pairs);
        let mut headers = HeaderMap::from_iter([
            (header::CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded")),
            (header::ACCEPT, HeaderValue::from_static("application/json")),
        ]);
        let (secret, methods) = (self.secret.expose_secret(), &metadata.token_endpoint_auth_methods_supported);
        // Without a word about it the standard's own way holds.
        if !secret.is_empty() && (methods.is_empty() || methods.iter().any(|method| method == "client_secret_basic")) {
            headers.insert(header::AUTHORIZATION, basic(&self.client, secret)?);
        } else {
            form.append_pair("client_id", &self.client);
            if !secret.is_empty() {
                form.append_pair("client_secret", secret);
            }
        }
        Ok((headers, form.finish()))
    }

    async fn get<T: DeserializeOwned>(&self, url: &str) -> Result<T, Fault> {
        read(self.client(url)?.get().await)
    }

    fn client(&self, url: &str) -> Result<Client, Fault> {
        Client::new(url, &self.allow, Limits::within(LIMIT), self.ca.as_deref())
    }
}

/// Name and secret, each encoded as in a form (RFC 6749, 2.3.1).
fn basic(client: &str, secret: &str) -> Result<HeaderValue, Fault> {
    let encoded = |text: &str| url::form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
    let text = STANDARD.encode(format!("{}:{}", encoded(client), encoded(secret)));
    HeaderValue::from_str(&format!("Basic {text}")).map_err(|_| unusable("the secret cannot be sent"))
}

fn read<T: DeserializeOwned>(answer: Result<Answer, guard::Error>) -> Result<T, Fault> {
    let answer = answer.map_err(|error| unusable(&format!("{} in docs/errors.md says why", error.fault().code)))?;
    if !answer.status.is_success() {
        return Err(unusable(&format!("it answered with status {}", answer.status.as_u16())));
    }
    serde_json::from_slice(&answer.body).map_err(|_| unusable("its answer is not as OpenID Connect has it"))
}

fn unusable(why: &str) -> Fault {
    let fault = Fault::new(NO_PROVIDER, format!("the provider of logins cannot be used: {why}"));
    fault.hint("log in with an account of the hub, and compare `[oidc]` with the provider")
}

#[cfg(test)]
mod tests {
    use super::Metadata;

    #[test]
    fn a_login_asks_for_what_the_provider_knows() {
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
}
