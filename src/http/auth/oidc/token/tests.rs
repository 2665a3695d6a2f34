use aws_lc_rs::{
    rand::SystemRandom,
    rsa::{KeyPair, KeySize},
    signature::{KeyPair as _, RSA_PKCS1_SHA256},
};
use hmac::{Hmac, KeyInit, Mac};
use p256::ecdsa::{SigningKey, signature::Signer};
use serde_json::json;
use sha2::Sha256;

use super::*;

const NOW: i64 = 1_500_000_000;

/// A provider with a key of each kind.
struct Provider {
    rsa: KeyPair,
    ec: SigningKey,
}

fn text(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

impl Provider {
    fn new() -> Self {
        Self { rsa: KeyPair::generate(KeySize::Rsa2048).unwrap(), ec: SigningKey::from_slice(&[7; 32]).unwrap() }
    }

    /// The modulus: a DER sequence of two numbers, the first of 257 bytes.
    fn modulus(&self) -> Vec<u8> {
        self.rsa.public_key().as_ref()[9..265].to_vec()
    }

    fn keys(&self) -> Vec<Key> {
        let point = self.ec.verifying_key().to_sec1_point(false);
        let (x, y) = (text(&point.as_bytes()[1..33]), text(&point.as_bytes()[33..]));
        let keys = json!([
            { "kty": "RSA", "kid": "r", "use": "sig", "alg": "RS256", "n": text(&self.modulus()), "e": "AQAB" },
            { "kty": "EC", "kid": "e", "crv": "P-256", "x": x, "y": y },
            { "kty": "OKP", "kid": "o", "crv": "Ed25519", "x": x },
        ]);
        keys.as_array().unwrap().iter().map(|key| Key::read(key.clone()).unwrap()).collect()
    }

    fn sign(&self, header: &Value, claims: &Value) -> String {
        let message = format!("{}.{}", text(header.to_string().as_bytes()), text(claims.to_string().as_bytes()));
        let signature = match header["alg"].as_str().unwrap() {
            "RS256" => {
                let mut signature = vec![0; self.rsa.public_modulus_len()];
                self.rsa.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), message.as_bytes(), &mut signature).unwrap();
                signature
            }
            "ES256" => {
                let signature: p256::ecdsa::Signature = self.ec.sign(message.as_bytes());
                signature.to_bytes().to_vec()
            }
            // Algorithm confusion: the public key is used as an HMAC secret.
            "HS256" => {
                let mut mac = Hmac::<Sha256>::new_from_slice(&self.modulus()).unwrap();
                mac.update(message.as_bytes());
                mac.finalize().into_bytes().to_vec()
            }
            _ => Vec::new(),
        };
        format!("{message}.{}", text(&signature))
    }
}

fn claims() -> Value {
    json!({ "iss": "https://id.example", "aud": "hub", "sub": "u1", "nonce": "n1", "iat": NOW, "exp": NOW + 300 })
}

fn expected() -> ClaimExpectations<'static> {
    ClaimExpectations { issuer: "https://id.example", client: "hub", now: NOW }
}

fn verify_login(provider: &Provider, header: &Value, claims: &Value) -> Result<(), TokenError> {
    let claims = verify_token(&provider.sign(header, claims), &provider.keys())?;
    expected().login(&claims, "n1")
}

#[test]
fn accepts_rs256_and_es256_and_rejects_forged_tokens() {
    let provider = Provider::new();
    for (header, expected) in [
        (json!({ "alg": "RS256", "kid": "r" }), Ok(())),
        (json!({ "alg": "ES256", "kid": "e" }), Ok(())),
        (json!({ "alg": "RS256" }), Ok(())),
        (json!({ "alg": "none" }), Err(TokenError::Algorithm)),
        (json!({ "alg": "HS256", "kid": "r" }), Err(TokenError::Algorithm)),
        (json!({ "alg": "RS256", "kid": "foreign" }), Err(TokenError::UnknownKey)),
        (json!({ "alg": "RS256", "kid": "e" }), Err(TokenError::UnknownKey)),
        (json!({ "alg": "RS256", "kid": "r", "crit": ["b64"] }), Err(TokenError::Malformed)),
    ] {
        assert_eq!(verify_login(&provider, &header, &claims()), expected, "{header}");
    }
    let another = Provider::new().sign(&json!({ "alg": "RS256", "kid": "r" }), &claims());
    assert_eq!(verify_token(&another, &provider.keys()), Err(TokenError::Signature));
    let good = provider.sign(&json!({ "alg": "RS256", "kid": "r" }), &claims());
    let (message, signature) = good.rsplit_once('.').unwrap();
    let (head, _) = message.split_once('.').unwrap();
    let other = text(json!({ "sub": "somebody else" }).to_string().as_bytes());
    assert_eq!(verify_token(&format!("{head}.{other}.{signature}"), &provider.keys()), Err(TokenError::Signature));
    for broken in ["", ".", "..", "a.b.c", "a.b.c.d", &good[..good.len() - 8]] {
        assert!(verify_token(broken, &provider.keys()).is_err(), "{broken}");
    }
}

#[test]
fn a_key_must_be_meant_for_the_signature_and_may_have_odd_members() {
    let provider = Provider::new();
    let token = provider.sign(&json!({ "alg": "RS256" }), &claims());
    for (name, value, expected) in [
        ("n", json!(text(&[vec![0], provider.modulus()].concat())), Ok(claims())),
        ("x5c", json!("not a list"), Ok(claims())),
        ("use", json!("enc"), Err(TokenError::UnknownKey)),
        ("alg", json!("PS256"), Err(TokenError::UnknownKey)),
        ("alg", json!("new"), Err(TokenError::UnknownKey)),
        ("kty", json!("oct"), Err(TokenError::UnknownKey)),
    ] {
        let mut key = json!({ "kty": "RSA", "n": text(&provider.modulus()), "e": "AQAB" });
        key[name] = value;
        assert_eq!(verify_token(&token, &[Key::read(key).unwrap()]), expected, "{name}");
    }
}

#[test]
fn validates_issuer_audience_nonce_subject_and_times() {
    let validate = |name: &str, value: Value| {
        let mut claims = claims();
        claims[name] = value;
        expected().login(&claims, "n1")
    };
    for (name, value, expected) in [
        ("iss", json!("https://id.example/"), Err(TokenError::Issuer)),
        ("aud", json!("another"), Err(TokenError::Audience)),
        ("aud", json!(["hub"]), Ok(())),
        ("aud", json!(["hub", "another"]), Err(TokenError::Audience)),
        ("azp", json!("another"), Err(TokenError::Audience)),
        ("azp", json!("hub"), Ok(())),
        ("nonce", json!("of yesterday"), Err(TokenError::Nonce)),
        ("nonce", Value::Null, Err(TokenError::Nonce)),
        ("sub", Value::Null, Err(TokenError::Malformed)),
        ("exp", json!(NOW - 30), Ok(())),
        ("exp", json!(NOW - 61), Err(TokenError::Time)),
        ("exp", json!(1_500_000_300.5), Ok(())),
        ("exp", json!(1_499_999_000.5), Err(TokenError::Time)),
        ("nbf", json!(1_500_000_300.5), Err(TokenError::Time)),
        ("exp", Value::Null, Err(TokenError::Time)),
        ("nbf", json!(NOW + 120), Err(TokenError::Time)),
        ("iat", json!(NOW + 120), Err(TokenError::Time)),
    ] {
        assert_eq!(validate(name, value.clone()), expected, "{name} {value}");
    }
}

#[test]
fn an_id_token_is_not_a_logout_token() {
    let mut logout = claims();
    assert_eq!(expected().logout(&logout), Err(TokenError::NoLogout));
    logout["events"] = json!({ LOGOUT: {} });
    assert_eq!(expected().logout(&logout), Err(TokenError::NoLogout), "a logout token must not have a nonce");
    logout.as_object_mut().unwrap().remove("nonce");
    assert_eq!(expected().logout(&logout), Ok(()));
    logout["iat"] = json!(NOW - 3600);
    assert_eq!(expected().logout(&logout), Err(TokenError::Time));
}
