//! Webhook signatures according to Standard Webhooks 1.0 (<https://github.com/standard-webhooks/standard-webhooks>).
//!
//! - `webhook-id` is the delivery id, and is the same on every retry.
//! - `webhook-timestamp` is the Unix time in seconds.
//! - `webhook-signature` is a space-separated list of `v1,<base64 of HMAC-SHA256>` and `v1a,<base64 of Ed25519>`, each over
//!   `<id>.<timestamp>.<body>`.
//!
//! During a key rotation both the current and the next key sign, and a receiver accepts a message if any signature is valid.
//!
//! Current libraries check `v2a` instead of `v1a`: Ed25519 over the SHA-256 of `<endpoint>.<id>.<timestamp>.<body>`. Both are
//! sent if the endpoint has a name, which is the name of its partner.

use base64::{Engine, engine::general_purpose::STANDARD};
use ed25519_dalek::{Signature, Signer as _, SigningKey, VerifyingKey};
use hmac::{Hmac, KeyInit, Mac};
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use secrecy::{ExposeSecret, SecretString};
use sha2::{Digest, Sha256};

use errors::{Code, Fault};
use model::agreements::partner::Signing;

/// A signing key cannot be read.
pub const BAD_KEY: Code = Code::new(6022);

/// The header with the message id, which is the same on every attempt.
pub const ID: HeaderName = HeaderName::from_static("webhook-id");
/// The header with the Unix time of this attempt, in seconds.
pub const TIMESTAMP: HeaderName = HeaderName::from_static("webhook-timestamp");
/// Header with the signatures.
pub const SIGNATURE: HeaderName = HeaderName::from_static("webhook-signature");

/// Allowed clock skew between sender and receiver, in seconds. The standard's own implementations also use five minutes.
pub const TOLERANCE: i64 = 300;

/// A key that signs.
#[derive(Clone)]
enum Key {
    Hmac(Hmac<Sha256>),
    Ed25519(Box<SigningKey>),
}

/// A webhook signer. It uses the current key and, during a key rotation, also the next key.
#[derive(Clone)]
pub struct Signer {
    keys: Vec<Key>,
    /// The endpoint name to which `v2a` signatures are bound.
    endpoint: Option<String>,
}

impl Signer {
    /// Parses keys in the standard's format, with an optional prefix. An HMAC key is `whsec_` and base64 of 24 to 64 bytes.
    /// An Ed25519 key is `whsk_` and base64 of the 32-byte seed, or of the seed and public key.
    pub fn new(scheme: Signing, secrets: &[SecretString]) -> Result<Self, Fault> {
        let keys = secrets.iter().map(|secret| key(scheme, secret)).collect::<Result<Vec<_>, _>>()?;
        if keys.is_empty() {
            return Err(Fault::new(BAD_KEY, "there is no signing key").hint("set the partner's `secret`"));
        }
        Ok(Self { keys, endpoint: None })
    }

    /// Makes each Ed25519 key also produce a Standard Webhooks `v2a` signature, which covers the name `endpoint` as well as the
    /// message. Dots in the name become hyphens, because a dot separates the signed fields.
    #[must_use]
    pub fn for_endpoint(mut self, endpoint: &str) -> Self {
        self.endpoint = Some(endpoint.replace('.', "-"));
        self
    }

    /// Signs a message with every key and returns the value of the `webhook-signature` header. `timestamp` is the Unix time in
    /// seconds.
    pub fn sign(&self, id: &str, timestamp: i64, body: &[u8]) -> String {
        let content = content(id, timestamp, body);
        let digest = self.endpoint.as_ref().map(|endpoint| Sha256::digest([endpoint.as_bytes(), b".", &content].concat()));
        let mut signatures = Vec::new();
        for key in &self.keys {
            match key {
                Key::Hmac(mac) => {
                    let mut mac = mac.clone();
                    mac.update(&content);
                    signatures.push(format!("v1,{}", STANDARD.encode(mac.finalize().into_bytes())));
                }
                Key::Ed25519(key) => {
                    signatures.push(format!("v1a,{}", STANDARD.encode(key.sign(&content).to_bytes())));
                    signatures
                        .extend(digest.as_ref().map(|digest| format!("v2a,{}", STANDARD.encode(key.sign(digest).to_bytes()))));
                }
            }
        }
        signatures.join(" ")
    }

    /// Returns the id, timestamp and signature headers for a message.
    pub fn headers(&self, id: &str, timestamp: i64, body: &[u8]) -> HeaderMap {
        let signature = self.sign(id, timestamp, body);
        let mut headers = HeaderMap::new();
        for (name, value) in [(ID, id.to_owned()), (TIMESTAMP, timestamp.to_string()), (SIGNATURE, signature)] {
            // Hex, digits and base64 are always valid header values. Any other invalid id is omitted, so the receiver rejects
            // the message.
            if let Ok(value) = HeaderValue::from_str(&value) {
                headers.insert(name, value);
            }
        }
        headers
    }

    /// Returns the `whpk_` Ed25519 public keys with which receivers verify signatures. HMAC secrets are never returned.
    pub fn public_keys(&self) -> Vec<String> {
        let keys = self.keys.iter().filter_map(|key| match key {
            Key::Hmac(_) => None,
            Key::Ed25519(key) => Some(format!("whpk_{}", STANDARD.encode(key.verifying_key().to_bytes()))),
        });
        keys.collect()
    }
}

fn key(scheme: Signing, secret: &SecretString) -> Result<Key, Fault> {
    let (prefix, form) = match scheme {
        Signing::Ed25519 => ("whsk_", "`whsk_` and base64 of 32 bytes"),
        Signing::HmacSha256 => ("whsec_", "`whsec_` and base64 of 24 to 64 bytes"),
    };
    let bad = || Fault::new(BAD_KEY, "invalid signing key").expected(form).hint("docs/webhooks.md explains how to create one");
    let text = secret.expose_secret().trim();
    let bytes = STANDARD.decode(text.strip_prefix(prefix).unwrap_or(text)).map_err(|_| bad())?;
    match scheme {
        Signing::HmacSha256 if (24..=64).contains(&bytes.len()) => Hmac::new_from_slice(&bytes).map(Key::Hmac).map_err(|_| bad()),
        Signing::Ed25519 => {
            let seed: [u8; 32] = match bytes.len() {
                32 | 64 => bytes[..32].try_into().map_err(|_| bad())?,
                _ => return Err(bad()),
            };
            let key = SigningKey::from_bytes(&seed);
            // Reject a public key that does not match its seed, because nobody could verify the signatures.
            if bytes.len() == 64 && key.verifying_key().as_bytes() != &bytes[32..] {
                return Err(bad());
            }
            Ok(Key::Ed25519(Box::new(key)))
        }
        Signing::HmacSha256 => Err(bad()),
    }
}

fn content(id: &str, timestamp: i64, body: &[u8]) -> Vec<u8> {
    [id.as_bytes(), b".", timestamp.to_string().as_bytes(), b".", body].concat()
}

/// The reason why a webhook signature is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A header is missing or not text, or the timestamp is no number.
    #[error("a webhook header is missing or invalid")]
    Header,
    /// The timestamp is too old or too new, which may indicate a replay attack.
    #[error("the timestamp is too far from the receiver's clock")]
    Clock,
    /// The message was signed with another key, or modified in transit.
    #[error("no signature matches")]
    Signature,
}

/// A webhook signature verifier, used for inbound webhooks, the sandbox and tests.
#[derive(Default)]
pub struct Verifier {
    macs: Vec<Hmac<Sha256>>,
    keys: Vec<VerifyingKey>,
}

impl Verifier {
    /// Parses `whsec_` secrets and `whpk_` public keys. Several are allowed for key rotation.
    pub fn new(keys: &[SecretString]) -> Result<Self, Fault> {
        let bad = || Fault::new(BAD_KEY, "the key cannot be read").expected("`whsec_` or `whpk_` and base64");
        let mut verifier = Self::default();
        for text in keys {
            let text = text.expose_secret().trim();
            if let Some(public) = text.strip_prefix("whpk_") {
                let bytes: [u8; 32] = STANDARD.decode(public).ok().and_then(|bytes| bytes.try_into().ok()).ok_or_else(bad)?;
                verifier.keys.push(VerifyingKey::from_bytes(&bytes).map_err(|_| bad())?);
            } else {
                match key(Signing::HmacSha256, &SecretString::from(text))? {
                    Key::Hmac(mac) => verifier.macs.push(mac),
                    Key::Ed25519(_) => return Err(bad()),
                }
            }
        }
        Ok(verifier)
    }

    /// Verifies a message's timestamp and signature. `now` is the receiver's Unix time in seconds.
    pub fn verify(&self, headers: &HeaderMap, body: &[u8], now: i64) -> Result<(), Error> {
        let header = |name: &HeaderName| headers.get(name).and_then(|value| value.to_str().ok()).ok_or(Error::Header);
        let (id, signatures) = (header(&ID)?, header(&SIGNATURE)?);
        let timestamp: i64 = header(&TIMESTAMP)?.parse().map_err(|_| Error::Header)?;
        if now.abs_diff(timestamp) > TOLERANCE.unsigned_abs() {
            return Err(Error::Clock);
        }
        let content = content(id, timestamp, body);
        // Check at most sixteen signatures. That is enough for any rotation, and bounds the cost of a hostile header.
        let is_valid = signatures.split(' ').take(16).any(|signature| self.is_valid_signature(signature, &content));
        if is_valid { Ok(()) } else { Err(Error::Signature) }
    }

    fn is_valid_signature(&self, signature: &str, content: &[u8]) -> bool {
        let Some((version, text)) = signature.split_once(',') else { return false };
        let Ok(bytes) = STANDARD.decode(text) else { return false };
        match version {
            "v1" => self.macs.iter().any(|mac| {
                let mut mac = mac.clone();
                mac.update(content);
                mac.verify_slice(&bytes).is_ok()
            }),
            "v1a" => Signature::from_slice(&bytes)
                .is_ok_and(|signature| self.keys.iter().any(|key| key.verify_strict(content, &signature).is_ok())),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    const V2A: &str = "v2a,xOUiX/qShYODdg++vogzsq2n2uJXkShh7zrcluiHt/Uv1q5UrgBJp0GlwYqNb9/wZOr76DPuo9IET68mQZzZBg==";

    fn secret(text: &str) -> SecretString {
        SecretString::from(text)
    }

    fn seed(byte: u8) -> SecretString {
        secret(&format!("whsk_{}", STANDARD.encode([byte; 32])))
    }

    /// The test vector from the standard's own test suites.
    #[test]
    fn matches_the_standard_test_vector() {
        let signer = Signer::new(Signing::HmacSha256, &[secret(SECRET)]).unwrap();
        let signature = signer.sign("msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, br#"{"test": 2432232314}"#);
        assert_eq!(signature, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }

    #[test]
    fn both_keys_sign_during_a_key_rotation() {
        let signer = Signer::new(Signing::Ed25519, &[seed(1), seed(2)]).unwrap();
        let headers = signer.headers("d1", 1_000, b"{}");
        assert_eq!(headers[&SIGNATURE].to_str().unwrap().matches("v1a,").count(), 2);
        for public in signer.public_keys() {
            let verifier = Verifier::new(&[secret(&public)]).unwrap();
            assert_eq!(verifier.verify(&headers, b"{}", 1_000), Ok(()));
            assert_eq!(verifier.verify(&headers, b"{} ", 1_000), Err(Error::Signature));
            assert_eq!(verifier.verify(&headers, b"{}", 1_301), Err(Error::Clock));
            assert_eq!(verifier.verify(&headers, b"{}", 699), Err(Error::Clock));
        }
        let stranger = Signer::new(Signing::Ed25519, &[seed(3)]).unwrap().public_keys().remove(0);
        assert_eq!(Verifier::new(&[secret(&stranger)]).unwrap().verify(&headers, b"{}", 1_000), Err(Error::Signature));
    }

    /// The expected signature comes from `WebhookAsymmetricSigner` in the Python library `standardwebhooks` 1.4.2.
    #[test]
    fn v2a_signature_matches_the_python_library() {
        let signer = Signer::new(Signing::Ed25519, &[seed(1)]).unwrap().for_endpoint("bank-jlbank");
        let signature = signer.sign("d1", 1_000, b"{}");
        assert_eq!(signature.split(' ').nth(1), Some(V2A), "{signature}");
    }

    #[test]
    fn rejects_modified_or_missing_headers() {
        let verifier = Verifier::new(&[secret(SECRET)]).unwrap();
        let headers = Signer::new(Signing::HmacSha256, &[secret(SECRET)]).unwrap().headers("d1", 1_000, b"{}");
        assert_eq!(verifier.verify(&headers, b"{}", 1_000), Ok(()));
        for (name, value) in [(ID, "d2"), (TIMESTAMP, "1001"), (SIGNATURE, "v1,AAAA"), (SIGNATURE, "v1"), (SIGNATURE, "v2,AAAA")]
        {
            let mut changed = headers.clone();
            changed.insert(name.clone(), HeaderValue::from_static(value));
            assert_eq!(verifier.verify(&changed, b"{}", 1_000), Err(Error::Signature), "{name} {value}");
        }
        assert_eq!(verifier.verify(&HeaderMap::new(), b"{}", 1_000), Err(Error::Header));
    }

    #[test]
    fn key_errors_do_not_reveal_the_key() {
        for (scheme, text) in
            [(Signing::HmacSha256, "whsec_c2hvcnQ="), (Signing::Ed25519, "whsk_c2hvcnQ="), (Signing::Ed25519, "whsk_not base64")]
        {
            let fault = Signer::new(scheme, &[secret(text)]).err().unwrap();
            assert_eq!(fault.code, BAD_KEY);
            assert!(!fault.to_string().contains("c2hv") && !fault.to_string().contains("not base64"));
        }
        let pair = [[1; 32], [9; 32]].concat();
        assert!(Signer::new(Signing::Ed25519, &[secret(&STANDARD.encode(pair))]).is_err());
        assert!(Signer::new(Signing::Ed25519, &[]).is_err());
    }
}
