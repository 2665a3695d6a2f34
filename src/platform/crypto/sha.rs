//! SHA-256 and HMAC for the hot path. Each record is hashed about twenty times, and AWS-LC's assembly beats portable code on
//! CPUs without SHA instructions. Input is concatenated first and hashed in one call.

use std::sync::Arc;

use aws_lc_rs::{digest, hmac};

/// Returns the SHA-256 hash of `bytes`.
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    to_array(digest::digest(&digest::SHA256, bytes).as_ref())
}

/// HMAC-SHA-256 under one key, ready for use.
#[derive(Clone)]
pub struct Mac(Arc<hmac::Key>);

impl Mac {
    /// Prepares an HMAC-SHA-256 key, which may have any length.
    pub fn new(key: &[u8]) -> Self {
        Self(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, key)))
    }

    pub fn of(&self, bytes: &[u8]) -> [u8; 32] {
        to_array(hmac::sign(&self.0, bytes).as_ref())
    }
}

/// Concatenates `beginning` and the parts, each part prefixed with its length so that boundaries are unambiguous.
pub fn framed<P: AsRef<[u8]>>(beginning: &[u8], parts: impl IntoIterator<Item = P>) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(512);
    bytes.extend_from_slice(beginning);
    for part in parts {
        bytes.extend_from_slice(&(part.as_ref().len() as u64).to_be_bytes());
        bytes.extend_from_slice(part.as_ref());
    }
    bytes
}

fn to_array(hash: &[u8]) -> [u8; 32] {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(hash);
    bytes
}

#[cfg(test)]
mod tests {
    use ::hmac::{Hmac, KeyInit, Mac as _};
    use sha2::{Digest, Sha256};

    use super::*;

    /// Stored ids and hashes were made with these two libraries.
    #[test]
    fn matches_another_implementation_at_block_boundaries() {
        let bytes: Vec<u8> = (0..=255).collect();
        for length in 0..200 {
            let text = &bytes[..length];
            assert_eq!(sha256(text)[..], Sha256::digest(text)[..], "{length}");
            for key in [&bytes[..32], text] {
                let other = Hmac::<Sha256>::new_from_slice(key).unwrap().chain_update(text).finalize().into_bytes();
                assert_eq!(Mac::new(key).of(text)[..], other[..], "{length}");
            }
        }
    }
}
