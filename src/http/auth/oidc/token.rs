//! JWT verification: the signature, issuer, audience, nonce and validity period of the provider's tokens.
//!
//! Only RS256 and ES256 are accepted, each with a key of the matching type, so a token cannot downgrade the algorithm.
//!
//! `jsonwebtoken` reads the keys and verifies the signatures. The claims are checked here, because its `Validation` uses the system
//! clock, accepts a list of issuers, and knows neither `azp`, `nonce` nor `iat`.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{
    Algorithm, DecodingKey,
    jwk::{AlgorithmParameters, EllipticCurve, Jwk, PublicKeyUse},
};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use subtle::ConstantTimeEq;

/// The members of a JWK that verification reads. A provider's other members are ignored, whatever their form.
const KEY_MEMBERS: [&str; 9] = ["kty", "kid", "alg", "use", "n", "e", "crv", "x", "y"];
/// Tolerated clock skew, in seconds.
const SKEW_SECS: i64 = 60;
/// The event name that marks a back-channel logout token.
const LOGOUT: &str = "http://schemas.openid.net/event/backchannel-logout";

/// The reason why a token was rejected. The messages never contain token data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum TokenError {
    #[error("the token is malformed")]
    Malformed,
    #[error("the token is not signed with RS256 or ES256: choose one of them at the provider")]
    Algorithm,
    #[error("the provider has no key that matches the token's key ID")]
    UnknownKey,
    #[error("the token's signature is invalid")]
    Signature,
    #[error("the token is from another provider")]
    Issuer,
    #[error("the token is for another application")]
    Audience,
    #[error("the token belongs to another login")]
    Nonce,
    #[error("the token has expired or is not valid yet")]
    Time,
    #[error("the token is not a logout token")]
    NoLogout,
}

/// A provider's public key as a JSON Web Key (RFC 7517).
#[derive(Debug, Clone)]
pub(super) struct Key(Jwk);

#[derive(Debug, Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    /// The critical extensions. None is supported, so a token with this header is rejected.
    crit: Option<Value>,
}

/// The expected issuer and client, and the current time, for validating claims.
pub(super) struct ClaimExpectations<'a> {
    pub issuer: &'a str,
    pub client: &'a str,
    /// The current time in Unix seconds.
    pub now: i64,
}

impl Key {
    /// Parses a JWK, ignoring null members. Returns `None` for a key that is not understood, so that the rest of the set
    /// stays usable (RFC 7517, section 5).
    pub fn read(mut published: Value) -> Option<Self> {
        let members = published.as_object_mut()?;
        members.retain(|name, value| KEY_MEMBERS.contains(&name.as_str()) && !value.is_null());
        if !members.values().all(Value::is_string) {
            return None;
        }
        serde_json::from_value(published).ok().map(Self)
    }

    /// Returns whether this key may verify a token signed with `algorithm`: an RSA key for RS256, or a P-256 key for ES256. Any
    /// use or algorithm that the key declares must agree, and the key must have the ID `key_id` if the token names one.
    fn fits(&self, algorithm: Algorithm, key_id: Option<&str>) -> bool {
        let has_matching_type = match &self.0.algorithm {
            AlgorithmParameters::RSA(_) => algorithm == Algorithm::RS256,
            AlgorithmParameters::EllipticCurve(key) => algorithm == Algorithm::ES256 && key.curve == EllipticCurve::P256,
            _ => false,
        };
        let common = &self.0.common;
        has_matching_type
            && common.public_key_use.as_ref().is_none_or(|purpose| *purpose == PublicKeyUse::Signature)
            && common.key_algorithm.is_none_or(|declared| declared == algorithm.into())
            && key_id.is_none_or(|id| common.key_id.as_deref() == Some(id))
    }

    /// Returns whether the base64url `signature` of `message` is valid under this key. An RSA key must have 2,048 to 8,192
    /// bits.
    fn verify(&self, algorithm: Algorithm, message: &str, signature: &str) -> bool {
        let key = match &self.0.algorithm {
            AlgorithmParameters::RSA(key) => Ok(DecodingKey::from_rsa_raw_components(&unsigned(&key.n), &unsigned(&key.e))),
            _ => DecodingKey::from_jwk(&self.0),
        };
        key.and_then(|key| jsonwebtoken::crypto::verify(signature, message.as_bytes(), &key, algorithm)).unwrap_or(false)
    }
}

/// Decodes an RSA parameter without the leading zero bytes that some providers add, which the verifier would reject.
fn unsigned(text: &str) -> Vec<u8> {
    URL_SAFE_NO_PAD.decode(text).unwrap_or_default().into_iter().skip_while(|byte| *byte == 0).collect()
}

/// Verifies a JWT's RS256 or ES256 signature against `keys` and returns its claims. The claims themselves are not validated.
pub(super) fn verify_token(token: &str, keys: &[Key]) -> Result<Value, TokenError> {
    let (message, signature) = token.rsplit_once('.').ok_or(TokenError::Malformed)?;
    let (head, body) = message.split_once('.').ok_or(TokenError::Malformed)?;
    let header: Header = part(head)?;
    if header.crit.is_some() {
        return Err(TokenError::Malformed);
    }
    let algorithm = match header.alg.as_str() {
        "RS256" => Algorithm::RS256,
        "ES256" => Algorithm::ES256,
        _ => return Err(TokenError::Algorithm),
    };
    URL_SAFE_NO_PAD.decode(signature).map_err(|_| TokenError::Malformed)?;
    let mut fitting = keys.iter().filter(|key| key.fits(algorithm, header.kid.as_deref())).peekable();
    if fitting.peek().is_none() {
        return Err(TokenError::UnknownKey);
    }
    if !fitting.any(|key| key.verify(algorithm, message, signature)) {
        return Err(TokenError::Signature);
    }
    part(body)
}

fn part<T: DeserializeOwned>(text: &str) -> Result<T, TokenError> {
    let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| TokenError::Malformed)?;
    serde_json::from_slice(&bytes).map_err(|_| TokenError::Malformed)
}

/// Reads a JWT time claim as whole Unix seconds, dropping any fractional part (RFC 7519, section 2). Returns `None` if it is
/// not a number.
#[expect(clippy::disallowed_methods, reason = "a time, no money")]
fn seconds(claim: &Value) -> Option<i64> {
    claim.as_f64().map(|seconds| seconds as i64)
}

impl ClaimExpectations<'_> {
    /// Checks that the claims are those of a valid ID token for the login with this `nonce`: issuer, audience, subject, nonce
    /// and validity period.
    pub fn login(&self, claims: &Value, nonce: &str) -> Result<(), TokenError> {
        self.common(claims)?;
        if claims["sub"].as_str().is_none_or(str::is_empty) {
            return Err(TokenError::Malformed);
        }
        let given = claims["nonce"].as_str().unwrap_or_default();
        if nonce.is_empty() || !bool::from(given.as_bytes().ct_eq(nonce.as_bytes())) {
            return Err(TokenError::Nonce);
        }
        if seconds(&claims["exp"]).is_some_and(|until| until > self.now - SKEW_SECS) { Ok(()) } else { Err(TokenError::Time) }
    }

    /// Validates the claims as a logout token (OpenID Connect Back-Channel Logout). An ID token is never accepted.
    pub fn logout(&self, claims: &Value) -> Result<(), TokenError> {
        self.common(claims)?;
        if !claims["events"][LOGOUT].is_object() || !claims["nonce"].is_null() {
            return Err(TokenError::NoLogout);
        }
        let issued_at = seconds(&claims["iat"]).unwrap_or_default();
        if (self.now - 2 * SKEW_SECS..=self.now + 2 * SKEW_SECS).contains(&issued_at) { Ok(()) } else { Err(TokenError::Time) }
    }

    fn common(&self, claims: &Value) -> Result<(), TokenError> {
        if claims["iss"].as_str() != Some(self.issuer) {
            return Err(TokenError::Issuer);
        }
        let audience: Vec<&str> = match &claims["aud"] {
            Value::Array(all) => all.iter().filter_map(Value::as_str).collect(),
            one => one.as_str().into_iter().collect(),
        };
        // With several audiences, `azp` must name this client.
        let party = claims["azp"].as_str().or(if audience.len() > 1 { None } else { Some(self.client) });
        if !audience.contains(&self.client) || party != Some(self.client) {
            return Err(TokenError::Audience);
        }
        let later = |claim: &str| seconds(&claims[claim]).is_some_and(|from| from > self.now + SKEW_SECS);
        if later("nbf") || later("iat") { Err(TokenError::Time) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests;
