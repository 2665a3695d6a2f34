//! Parses and formats keys.
//!
//! A public key is `ed25519:`, `ecdsa-p256-sha256:` or `sm2-sm3:` followed by base64: 32 bytes for Ed25519, or the
//! uncompressed point (65 bytes) for the others. A secret key has the same prefix with `-secret`, and 32 bytes. OpenSSL's PEM
//! files are accepted too.

use base64::{Engine, engine::general_purpose::STANDARD};
use rand::{TryRng, rngs::SysRng};
use secrecy::{ExposeSecret, SecretString};

use super::{Algorithm, BAD_KEY, Sign, Verify, invalid_key, pem, public_of, secret_of};
use errors::Fault;

/// Parses a public key from `<algorithm>:<base64>` or a PEM `PUBLIC KEY` block. Rejects secret keys and certificates with a
/// specific hint.
pub fn public(text: &str) -> Result<Box<dyn Verify>, Fault> {
    let text = text.trim();
    if pem::is_secret(text) {
        let fault = Fault::new(BAD_KEY, "this is the secret key, and it was not stored");
        return Err(fault
            .expected("the public key")
            .hint("it may have been exposed in transit: generate a new key pair and send its public key"));
    }
    if let Some(der) = pem::block(text, "PUBLIC KEY") {
        return from_der(&der).ok_or_else(invalid_key);
    }
    if pem::block(text, "CERTIFICATE").is_some() {
        return Err(invalid_key().hint("this is a certificate: extract its key with `openssl x509 -in FILE -pubkey -noout`"));
    }
    let (name, encoded) = text.split_once(':').ok_or_else(invalid_key)?;
    let algorithm = Algorithm::parse(name).ok_or_else(invalid_key)?;
    let bytes = STANDARD.decode(encoded).map_err(|_| invalid_key())?;
    public_of(algorithm, &bytes).ok_or_else(invalid_key)
}

/// The DER prefixes of SubjectPublicKeyInfo for each algorithm. The raw key follows them.
const SPKI_PREFIXES: [(Algorithm, &str); 6] = [
    (Algorithm::Ed25519, "302a300506032b6570032100"),
    (Algorithm::EcdsaP256, "3059301306072a8648ce3d020106082a8648ce3d030107034200"),
    (Algorithm::Sm2, "3059301306072a8648ce3d020106082a811ccf5501822d034200"),
    // With a compressed point.
    (Algorithm::EcdsaP256, "3039301306072a8648ce3d020106082a8648ce3d030107032200"),
    (Algorithm::Sm2, "3039301306072a8648ce3d020106082a811ccf5501822d032200"),
    // With explicit curve parameters instead of the curve name, as Bouncy Castle writes a key created from them.
    (
        Algorithm::Sm2,
        "308201333081ec06072a8648ce3d02013081e0020101302c06072a8648ce3d0101022100fffffffeffffffffffffffffffff\
         ffffffffffff00000000ffffffffffffffff30440420fffffffeffffffffffffffffffffffffffffffff00000000ffffffff\
         fffffffc042028e9fa9e9d9f5e344d5a9e4bcf6509a7f39789f515ab8f92ddbcbd414d940e9304410432c4ae2c1f1981195f\
         9904466a39c9948fe30bbff2660be1715a4589334c74c7bc3736a2f4f6779c59bdcee36b692153d0a9877cc62a474002df32\
         e52139f0a0022100fffffffeffffffffffffffffffffffff7203df6b21c6052b53bbf40939d54123020101034200",
    ),
];

fn from_der(der: &[u8]) -> Option<Box<dyn Verify>> {
    SPKI_PREFIXES.iter().find_map(|(algorithm, head)| {
        let key = der.strip_prefix(hex::decode(head).ok()?.as_slice())?;
        public_of(*algorithm, key)
    })
}

/// Parses a secret signing key from `<algorithm>-secret:<base64>` or an unencrypted PEM file.
pub fn secret(text: &SecretString) -> Result<Box<dyn Sign>, Fault> {
    let (algorithm, bytes) = parts(text)?;
    secret_of(algorithm, &bytes).ok_or_else(invalid_key)
}

fn parts(text: &SecretString) -> Result<(Algorithm, [u8; 32]), Fault> {
    let text = text.expose_secret().trim();
    if text.contains("-----BEGIN") {
        return pem::read(text);
    }
    let (name, encoded) = text.split_once("-secret:").ok_or_else(invalid_key)?;
    let algorithm = Algorithm::parse(name).ok_or_else(invalid_key)?;
    let bytes = STANDARD.decode(encoded).ok().and_then(|bytes| bytes.try_into().ok()).ok_or_else(invalid_key)?;
    Ok((algorithm, bytes))
}

/// Converts a secret key to PKCS#8 PEM.
///
/// # Errors
/// The key cannot be parsed.
pub fn as_pem(text: &SecretString) -> Result<SecretString, Fault> {
    let (algorithm, bytes) = parts(text)?;
    pem::write(algorithm, &bytes).ok_or_else(invalid_key)
}

/// Generates a key pair. Returns the secret key's text and the public key.
pub fn generate(algorithm: Algorithm) -> Result<(SecretString, Box<dyn Verify>), Fault> {
    // Random bytes exceed the curve order with a probability of at most 2^-32.
    for _ in 0..8 {
        let mut bytes = [0; 32];
        SysRng.try_fill_bytes(&mut bytes).map_err(|_| Fault::new(BAD_KEY, "the system's random number generator failed"))?;
        if let Some(key) = secret_of(algorithm, &bytes) {
            let text = format!("{}-secret:{}", algorithm.as_str(), STANDARD.encode(bytes));
            return Ok((SecretString::from(text), key.public()));
        }
    }
    Err(invalid_key())
}
