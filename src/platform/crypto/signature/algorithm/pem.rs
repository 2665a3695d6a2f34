//! Secret keys as OpenSSL, Python and Java write them: PKCS#8 in PEM, of elliptic curves also the older form of SEC 1.

use base64::{Engine, engine::general_purpose::STANDARD};
use ed25519_dalek::pkcs8::{DecodePrivateKey, EncodePrivateKey, KeypairBytes, spki::der::pem::LineEnding};
use secrecy::SecretString;

use super::{Algorithm, BAD_KEY};
use errors::Fault;

/// Returns whether `text` contains a secret key, either as PEM or in the form `<algorithm>-secret:<base64>`.
pub(super) fn is_secret(text: &str) -> bool {
    text.contains("PRIVATE KEY-----")
        || Algorithm::ALL.iter().any(|algorithm| text.contains(&format!("{}-secret:", algorithm.as_str())))
}

/// Decodes the first PEM block with this label, whatever its line breaks. Ignores the curve parameters, certificates and
/// comments that OpenSSL writes around it.
pub(super) fn block(text: &str, label: &str) -> Option<Vec<u8>> {
    let (body, _) = text.split_once(&format!("-----BEGIN {label}-----"))?.1.split_once("-----END")?;
    STANDARD.decode(body.split_whitespace().collect::<String>()).ok()
}

/// Parses a PEM secret key into its algorithm and 32 bytes.
///
/// # Errors
/// The key is password-protected or of an unsupported type.
pub(super) fn read(text: &str) -> Result<(Algorithm, [u8; 32]), Fault> {
    let invalid = |message: &str, hint: &str| Fault::new(BAD_KEY, message).hint(hint);
    if text.contains("ENCRYPTED") {
        return Err(invalid(
            "the secret key is password-protected",
            "remove the password with `openssl pkey -in FILE -out PLAIN`",
        ));
    }
    let der =
        ["PRIVATE KEY", "EC PRIVATE KEY", "SM2 PRIVATE KEY"].iter().find_map(|label| block(text, label)).unwrap_or_default();
    let found = ed25519(&der).or_else(|| p256(&der)).or_else(|| sm2(&der));
    found.ok_or_else(|| {
        invalid("the secret key has an unsupported type", "generate one with `openssl genpkey -algorithm ed25519 -out FILE`")
            .expected("Ed25519, or an elliptic curve key on P-256 or SM2")
    })
}

fn ed25519(der: &[u8]) -> Option<(Algorithm, [u8; 32])> {
    let key = ed25519_dalek::SigningKey::from_pkcs8_der(der).ok()?;
    Some((Algorithm::Ed25519, key.to_bytes()))
}

fn p256(der: &[u8]) -> Option<(Algorithm, [u8; 32])> {
    let key = p256::SecretKey::from_pkcs8_der(der).or_else(|_| p256::SecretKey::from_sec1_der(der)).ok()?;
    Some((Algorithm::EcdsaP256, key.to_bytes().into()))
}

fn sm2(der: &[u8]) -> Option<(Algorithm, [u8; 32])> {
    let key = sm2::SecretKey::from_pkcs8_der(der).or_else(|_| sm2::SecretKey::from_sec1_der(der)).ok()?;
    Some((Algorithm::Sm2, key.to_bytes().into()))
}

/// Encodes a secret key as PKCS#8 PEM.
pub(super) fn write(algorithm: Algorithm, bytes: &[u8; 32]) -> Option<SecretString> {
    let text = match algorithm {
        // Omit the public key: OpenSSL and Python cannot read the newer format that includes it.
        Algorithm::Ed25519 => KeypairBytes { secret_key: *bytes, public_key: None }.to_pkcs8_pem(LineEnding::LF).ok()?,
        Algorithm::EcdsaP256 => p256::SecretKey::from_slice(bytes).ok()?.to_pkcs8_pem(LineEnding::LF).ok()?,
        Algorithm::Sm2 => sm2::SecretKey::from_slice(bytes).ok()?.to_pkcs8_pem(LineEnding::LF).ok()?,
    };
    Some(SecretString::from(text.to_string()))
}
