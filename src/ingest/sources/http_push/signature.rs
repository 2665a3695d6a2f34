//! Verifies webhook signatures: HMAC-SHA256 (RFC 2104) over `<timestamp>.<body>`, as in the common webhook schemes.

use axum::http::HeaderMap;
use base64::{Engine, engine::general_purpose::STANDARD};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use subtle::ConstantTimeEq;

use super::{SIGNATURE, SKEW};
use errors::Fault;
use model::clock;

/// The settings for verifying the signatures of pushed requests.
pub struct Signature {
    /// The current secret and, during rotation, the next one.
    pub secrets: Vec<String>,
    pub header: String,
    pub timestamp_header: String,
    /// Maximum difference between the timestamp and the hub's clock, in milliseconds.
    pub skew: i64,
}

impl Signature {
    /// Verifies the signature and then the timestamp. A sender without the secret learns only that the signature is wrong.
    pub fn check(&self, headers: &HeaderMap, body: &[u8]) -> Result<(), Fault> {
        let timestamp = header(headers, &self.timestamp_header).ok_or_else(|| {
            let fault = Fault::new(SKEW, format!("the header `{}` is missing", self.timestamp_header));
            with_proxy_hint(fault.expected("seconds since 1970"), &self.timestamp_header)
        })?;
        let sent = header(headers, &self.header).and_then(decode).ok_or_else(|| {
            let expected = "HMAC-SHA256 over `<timestamp>.<body>`, hexadecimal or base64";
            let fault = Fault::new(SIGNATURE, format!("the header `{}` is missing or unreadable", self.header));
            with_proxy_hint(fault.expected(expected), &self.header)
        })?;
        let mut is_valid = subtle::Choice::from(0);
        for secret in &self.secrets {
            is_valid |= sign(secret, timestamp, body).ct_eq(&sent);
        }
        if !bool::from(is_valid) {
            return Err(
                Fault::new(SIGNATURE, "the signature is wrong").hint("sign the exact bytes of the body with the agreed secret")
            );
        }
        let distance = millis(timestamp).map(|sent| (clock::millis() - sent).abs());
        if distance.is_none_or(|distance| distance > self.skew) {
            let fault = Fault::new(SKEW, "the timestamp is unreadable or too far from the hub's clock");
            let expected = format!("seconds since 1970, within {} s of the hub's clock", self.skew / 1000);
            return Err(fault
                .expected(expected)
                .hint("synchronise the clock with NTP, and sign each retry with a new timestamp"));
        }
        Ok(())
    }
}

/// Adds a hint if the missing header's name contains `_`. Proxies may drop such headers without the sender noticing.
fn with_proxy_hint(fault: Fault, name: &str) -> Fault {
    let hint = "a proxy may drop headers with `_` in their names: nginx needs `underscores_in_headers on`";
    if name.contains('_') { fault.hint(hint) } else { fault }
}

/// Returns the trimmed value of a header, or `None` if it is missing or empty.
pub fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok().map(str::trim).filter(|text| !text.is_empty())
}

fn sign(secret: &str, timestamp: &str, body: &[u8]) -> Vec<u8> {
    // HMAC takes keys of any length.
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(secret.as_bytes()) else { return Vec::new() };
    mac.update(timestamp.as_bytes());
    mac.update(b".");
    mac.update(body);
    mac.finalize().into_bytes().to_vec()
}

/// Decodes a 32-byte signature from hex or base64, with an optional `sha256=` prefix.
fn decode(text: &str) -> Option<Vec<u8>> {
    let text = text.strip_prefix("sha256=").unwrap_or(text);
    let bytes = hex::decode(text).ok().or_else(|| STANDARD.decode(text).ok())?;
    (bytes.len() == 32).then_some(bytes)
}

/// Parses a Unix timestamp into milliseconds. The input is in seconds, or in milliseconds if it has 13 or more digits.
fn millis(timestamp: &str) -> Option<i64> {
    let number: i64 = timestamp.parse().ok().filter(|number| *number >= 0)?;
    if timestamp.len() >= 13 { Some(number) } else { number.checked_mul(1000) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signature() -> Signature {
        let secrets = vec!["old-secret-old-secret".to_owned(), "new-secret-new-secret".to_owned()];
        Signature { secrets, header: "x-signature".into(), timestamp_header: "x-timestamp".into(), skew: 300_000 }
    }

    fn headers(timestamp: &str, signature: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert("x-timestamp", timestamp.parse().unwrap());
        headers.insert("x-signature", signature.parse().unwrap());
        headers
    }

    #[test]
    fn accepts_both_secrets_and_both_encodings() {
        let now = clock::now().unix_timestamp().to_string();
        for secret in ["old-secret-old-secret", "new-secret-new-secret"] {
            let bytes = sign(secret, &now, b"{}");
            for text in [hex::encode(&bytes), format!("sha256={}", hex::encode(&bytes)), STANDARD.encode(&bytes)] {
                assert_eq!(signature().check(&headers(&now, &text), b"{}"), Ok(()));
            }
        }
    }

    #[test]
    fn header_name_with_an_underscore_gets_a_proxy_hint() {
        let hint = |signature: Signature| signature.check(&headers("1", "zz"), b"{}").unwrap_err().hint.unwrap_or_default();
        assert!(hint(Signature { header: "app_sign".into(), ..signature() }).contains("underscores_in_headers"));
        assert!(hint(Signature { timestamp_header: "app_time".into(), ..signature() }).contains("underscores_in_headers"));
        assert_eq!(hint(signature()), "");
    }

    #[test]
    fn the_signature_covers_time_and_body() {
        let now = clock::now().unix_timestamp();
        let check = |timestamp: &str, signed: &str, body: &[u8]| {
            let text = hex::encode(sign("old-secret-old-secret", signed, b"{}"));
            signature().check(&headers(timestamp, &text), body).map_err(|fault| fault.code)
        };
        let (at, other) = (now.to_string(), (now + 1).to_string());
        assert_eq!(check(&at, &at, b"{} "), Err(SIGNATURE));
        assert_eq!(check(&other, &at, b"{}"), Err(SIGNATURE));
        let old = (now - 400).to_string();
        assert_eq!(check(&old, &old, b"{}"), Err(SKEW));
        let future = (now + 400).to_string();
        assert_eq!(check(&future, &future, b"{}"), Err(SKEW));
        let millis = (now * 1000).to_string();
        assert_eq!(check(&millis, &millis, b"{}"), Ok(()));
        assert_eq!(signature().check(&headers(&at, "zz"), b"{}").unwrap_err().code, SIGNATURE);
        assert_eq!(signature().check(&HeaderMap::new(), b"{}").unwrap_err().code, SKEW);
    }
}
