//! Signs requests for the partner API. Used by the sandbox, the command line and tests.

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use base64::Engine;
use rand::Rng;
use sfv::{FieldType, Integer, StringRef, key_ref};

use super::{
    Error,
    algorithm::{Algorithm, Sign},
    base::Message,
    digest,
    structured::{BareItem, Item, Parameters, write_list},
};

/// A signing key and its key id.
pub struct Signer<'a> {
    pub key: &'a dyn Sign,
    pub keyid: &'a str,
}

/// Returns a nonce for an HTTP message signature: 18 random bytes in unpadded URL-safe base64.
pub fn nonce() -> String {
    let mut bytes = [0_u8; 18];
    rand::rng().fill_bytes(&mut bytes);
    base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(bytes)
}

impl Signer<'_> {
    /// Signs an HTTP request (RFC 9421) by adding `signature-input`, `signature` and, if there is a body, `content-digest` to
    /// `headers`. `created` is the signing time in Unix seconds.
    pub fn sign(&self, url: &url::Url, method: &str, body: &[u8], created: i64, headers: &mut HeaderMap) -> Result<(), Error> {
        if !body.is_empty() {
            set(headers, digest::FIELD, &digest::of(body, self.key.algorithm() == Algorithm::Sm2));
        }
        let mut names = vec!["@method", "@target-uri"];
        if !body.is_empty() {
            names.push(digest::FIELD);
        }
        let authority = match (url.host_str().unwrap_or_default(), url.port()) {
            (host, Some(port)) => format!("{host}:{port}"),
            (host, None) => host.to_owned(),
        };
        let message = Message {
            method,
            scheme: url.scheme(),
            authority: &authority,
            path: url.path(),
            query: url.query(),
            headers,
            status: None,
        };
        let items: Vec<Item> = names.into_iter().map(|name| string(name).map(Item::new)).collect::<Result<_, _>>()?;
        let parameters = [
            ("created", BareItem::Integer(Integer::try_from(created).map_err(|_| Error::Clock)?)),
            ("keyid", string(self.keyid)?),
            ("nonce", string(&nonce())?),
            ("alg", string(self.key.algorithm().as_str())?),
        ];
        let parameters: Parameters = parameters.into_iter().map(|(key, value)| (key_ref(key).to_owned(), value)).collect();
        let base = message.base(&items, &parameters)?;
        let signature = self.key.sign(base.as_bytes()).map_err(|_| Error::Key)?;
        set(headers, "signature-input", &format!("sig1={}", write_list(&items, &parameters)));
        set(headers, "signature", &format!("sig1={}", Item::new(signature).serialize()));
        Ok(())
    }
}

/// Converts `text` to a structured field string (RFC 8941). Fails unless it is printable ASCII.
fn string(text: &str) -> Result<BareItem, Error> {
    StringRef::from_str(text).map(|text| BareItem::String(text.to_owned())).map_err(|_| Error::Unreadable("signature-input"))
}

fn set(headers: &mut HeaderMap, name: &'static str, value: &str) {
    if let Ok(value) = HeaderValue::from_str(value) {
        headers.insert(HeaderName::from_static(name), value);
    }
}
