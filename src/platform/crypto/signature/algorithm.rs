//! The signature algorithms, behind the traits [`Sign`] and [`Verify`]. `algorithm/text.rs` has the key formats.

use base64::{Engine, engine::general_purpose::STANDARD};
use ed25519_dalek::Signer as _;
use p256::ecdsa::signature::Verifier as _;

use errors::{Code, Fault};

mod pem;
mod text;

pub use text::{as_pem, generate, public, secret};

/// A key of a partner cannot be read.
pub const BAD_KEY: Code = Code::new(6603);

/// The default SM2 signer identity, used when the two sides agree on no other (GB/T 35276).
pub const SM2_IDENTITY: &str = "1234567812345678";

/// A public key of one algorithm.
pub trait Verify: Send + Sync {
    /// Returns this key's algorithm, which a signature names in its `alg` parameter.
    fn algorithm(&self) -> Algorithm;
    /// Returns whether `signature` is this key's signature of `message`. Signatures are public, so verification involves no
    /// secrets.
    fn verify(&self, message: &[u8], signature: &[u8]) -> bool;
    /// Formats the public key as `<algorithm name>:<base64>`.
    fn write(&self) -> String;
}

/// A secret key of one algorithm.
pub trait Sign: Send + Sync {
    fn algorithm(&self) -> Algorithm;
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Fault>;
    fn public(&self) -> Box<dyn Verify>;
}

/// An algorithm that partners may sign with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Algorithm {
    Ed25519,
    EcdsaP256,
    Sm2,
}

impl Algorithm {
    pub const ALL: [Self; 3] = [Self::Ed25519, Self::EcdsaP256, Self::Sm2];

    /// Returns the name used in a signature's `alg` parameter and as the prefix of a key's text. The Ed25519 and ECDSA names
    /// are registered in RFC 9421. The SM2 name is specific to the hub.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ed25519 => "ed25519",
            Self::EcdsaP256 => "ecdsa-p256-sha256",
            Self::Sm2 => "sm2-sm3",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|algorithm| algorithm.as_str() == text)
    }
}

struct Ed25519Key(ed25519_dalek::VerifyingKey);
struct P256Key(p256::ecdsa::VerifyingKey);
struct Sm2Key(sm2::dsa::VerifyingKey);

impl Verify for Ed25519Key {
    fn algorithm(&self) -> Algorithm {
        Algorithm::Ed25519
    }

    /// Returns whether `signature` is this key's Ed25519 signature of `message`. The check is strict: it rejects small-order
    /// keys and non-canonical signatures.
    fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        ed25519_dalek::Signature::from_slice(signature).is_ok_and(|signature| self.0.verify_strict(message, &signature).is_ok())
    }

    fn write(&self) -> String {
        format_key(Algorithm::Ed25519, self.0.as_bytes())
    }
}

impl Verify for P256Key {
    fn algorithm(&self) -> Algorithm {
        Algorithm::EcdsaP256
    }

    fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        p256::ecdsa::Signature::from_slice(signature).is_ok_and(|signature| self.0.verify(message, &signature).is_ok())
    }

    fn write(&self) -> String {
        format_key(Algorithm::EcdsaP256, self.0.to_sec1_point(false).as_bytes())
    }
}

impl Verify for Sm2Key {
    fn algorithm(&self) -> Algorithm {
        Algorithm::Sm2
    }

    fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        sm2::dsa::Signature::from_slice(signature).is_ok_and(|signature| self.0.verify(message, &signature).is_ok())
    }

    fn write(&self) -> String {
        format_key(Algorithm::Sm2, &self.0.to_sec1_bytes())
    }
}

struct Ed25519Secret(ed25519_dalek::SigningKey);
struct P256Secret(p256::ecdsa::SigningKey);
struct Sm2Secret(sm2::dsa::SigningKey);

impl Sign for Ed25519Secret {
    fn algorithm(&self) -> Algorithm {
        Algorithm::Ed25519
    }

    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Fault> {
        Ok(self.0.sign(message).to_bytes().to_vec())
    }

    fn public(&self) -> Box<dyn Verify> {
        Box::new(Ed25519Key(self.0.verifying_key()))
    }
}

impl Sign for P256Secret {
    fn algorithm(&self) -> Algorithm {
        Algorithm::EcdsaP256
    }

    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Fault> {
        let signature: p256::ecdsa::Signature = self.0.try_sign(message).map_err(|_| invalid_key())?;
        Ok(signature.to_bytes().to_vec())
    }

    fn public(&self) -> Box<dyn Verify> {
        Box::new(P256Key(*self.0.verifying_key()))
    }
}

impl Sign for Sm2Secret {
    fn algorithm(&self) -> Algorithm {
        Algorithm::Sm2
    }

    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Fault> {
        let signature: sm2::dsa::Signature = self.0.try_sign(message).map_err(|_| invalid_key())?;
        Ok(signature.to_bytes().to_vec())
    }

    fn public(&self) -> Box<dyn Verify> {
        Box::new(Sm2Key(self.0.verifying_key().clone()))
    }
}

fn format_key(algorithm: Algorithm, bytes: &[u8]) -> String {
    format!("{}:{}", algorithm.as_str(), STANDARD.encode(bytes))
}

fn invalid_key() -> Fault {
    Fault::new(BAD_KEY, "the key cannot be read")
        .expected("`ed25519:`, `ecdsa-p256-sha256:` or `sm2-sm3:` and base64, or a PEM file")
        .hint("`civilhub partner keygen` generates a key pair")
}

fn public_of(algorithm: Algorithm, bytes: &[u8]) -> Option<Box<dyn Verify>> {
    Some(match algorithm {
        Algorithm::Ed25519 => {
            let key = ed25519_dalek::VerifyingKey::from_bytes(bytes.try_into().ok()?).ok()?;
            // A small-order key would accept forged signatures.
            if key.is_weak() {
                return None;
            }
            Box::new(Ed25519Key(key))
        }
        Algorithm::EcdsaP256 => Box::new(P256Key(p256::ecdsa::VerifyingKey::from_sec1_bytes(bytes).ok()?)),
        Algorithm::Sm2 => Box::new(Sm2Key(sm2::dsa::VerifyingKey::from_sec1_bytes(SM2_IDENTITY, bytes).ok()?)),
    })
}

fn secret_of(algorithm: Algorithm, bytes: &[u8; 32]) -> Option<Box<dyn Sign>> {
    Some(match algorithm {
        Algorithm::Ed25519 => Box::new(Ed25519Secret(ed25519_dalek::SigningKey::from_bytes(bytes))),
        Algorithm::EcdsaP256 => Box::new(P256Secret(p256::ecdsa::SigningKey::from_slice(bytes).ok()?)),
        Algorithm::Sm2 => Box::new(Sm2Secret(sm2::dsa::SigningKey::from_slice(SM2_IDENTITY, bytes).ok()?)),
    })
}
