//! The partner API client that `listen`, `trigger` and `resend` share.

use std::{path::PathBuf, time::Duration};

use axum::http::{HeaderMap, HeaderValue, header};
use secrecy::{ExposeSecret, SecretString};
use serde_json::Value;

use super::call::{fault, http};
use crypto::signature::{
    algorithm::{self, Sign},
    sign::Signer,
};
use errors::Fault;
use model::clock;

/// Maximum number of attempts for a request that the hub marks as retryable.
const MAX_ATTEMPTS: u32 = 5;

#[derive(clap::Args)]
pub(super) struct Access {
    /// URL of the hub.
    #[arg(long, env = "CIVILHUB_PARTNER_URL", default_value = "http://127.0.0.1:8090")]
    hub: url::Url,
    /// File with the private key from `partner keygen`.
    #[arg(long, env = "CIVILHUB_PARTNER_KEY")]
    key: PathBuf,
    /// Key id, such as bank-icbc/1.
    #[arg(long, env = "CIVILHUB_PARTNER_KEYID")]
    keyid: String,
}

/// An API client that signs its requests with a partner's key.
pub(super) struct SigningClient {
    client: reqwest::Client,
    hub: url::Url,
    key: Box<dyn Sign>,
    keyid: String,
    secret: SecretString,
}

impl Access {
    pub fn open(self) -> Result<SigningClient, Fault> {
        let secret = files::text_file::read(&self.key).map_err(|error| fault(format!("the key cannot be read: {error}")))?;
        let secret = SecretString::from(secret);
        Ok(SigningClient { client: http()?, hub: self.hub, key: algorithm::secret(&secret)?, keyid: self.keyid, secret })
    }
}

impl SigningClient {
    /// Derives a 32-byte secret for `purpose` by hashing it with the partner's private key. The same key and purpose always
    /// give the same secret.
    pub fn derived(&self, purpose: &str) -> [u8; 32] {
        use sha2::{Digest, Sha256};
        Sha256::new().chain_update(purpose).chain_update([0]).chain_update(self.secret.expose_secret().trim()).finalize().into()
    }

    /// Sends a signed request to the partner API and returns the JSON response. Errors that the hub marks as retryable are
    /// retried with the same `idempotency_key`, up to `MAX_ATTEMPTS` attempts in all. Any other non-2xx response fails at once.
    pub async fn signed_request(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
        idempotency_key: &str,
    ) -> Result<Value, Fault> {
        let url = self.hub.join(path).map_err(|_| fault("the hub URL is invalid"))?;
        let mut attempt = 1;
        loop {
            let (status, wait, response) = self.send_once(method, &url, body, idempotency_key).await?;
            if (200..300).contains(&status) {
                return Ok(response);
            }
            if response["retryable"] != true || attempt == MAX_ATTEMPTS {
                return Err(response_error(status, &response));
            }
            attempt += 1;
            tokio::time::sleep(wait).await;
        }
    }

    async fn send_once(
        &self,
        method: &str,
        url: &url::Url,
        body: Option<&Value>,
        idempotency_key: &str,
    ) -> Result<(u16, Duration, Value), Fault> {
        let body = body.map(Value::to_string).unwrap_or_default().into_bytes();
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        if method == "POST" {
            let idempotency_key =
                HeaderValue::from_str(idempotency_key).map_err(|_| fault("the Idempotency-Key is not a valid header value"))?;
            headers.insert("idempotency-key", idempotency_key);
        }
        let signer = Signer { key: self.key.as_ref(), keyid: &self.keyid };
        let signed = signer.sign(url, method, &body, clock::now().unix_timestamp(), &mut headers);
        signed.map_err(|error| fault(error.to_string()))?;
        let method = reqwest::Method::from_bytes(method.as_bytes()).map_err(|_| fault("there is no such method"))?;
        let sent = self.client.request(method, url.clone()).headers(headers).body(body).send().await;
        let response = sent.map_err(|_| fault("the hub cannot be reached").hint("check the URL and that the hub is running"))?;
        let status = response.status().as_u16();
        let wait =
            response.headers().get(header::RETRY_AFTER).and_then(|value| clock::retry_after(value.to_str().ok()?, clock::now()));
        let text = response.text().await.map_err(|_| fault("the response was interrupted"))?;
        Ok((status, wait.unwrap_or(Duration::from_secs(1)), serde_json::from_str(&text).unwrap_or_default()))
    }
}

/// Converts an error response from the hub into an error that includes the hub's code.
fn response_error(status: u16, response: &Value) -> Fault {
    let text = |name: &str| response[name].as_str().unwrap_or_default();
    fault(format!("the hub responded with {status}: {} {} (trace {})", text("code"), text("detail"), text("trace_id")))
        .hint(text("hint"))
}
