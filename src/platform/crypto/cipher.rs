//! AES-256-GCM encryption ([`Cipher`]), used for everything that the hub stores or delivers encrypted.

use std::sync::Arc;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use base64::{Engine, engine::general_purpose::STANDARD};

/// The nonce length in bytes: 96 bits, as NIST SP 800-38D recommends.
pub const NONCE: usize = NONCE_LEN;

/// An initialised AES-256-GCM key. Its output is the base64 of nonce, ciphertext and tag.
#[derive(Clone)]
pub struct Cipher(Option<Arc<LessSafeKey>>);

impl Cipher {
    pub fn new(key: &[u8; 32]) -> Self {
        // This fails only when memory runs out. Every later encryption and decryption then returns `None`.
        Self(UnboundKey::new(&AES_256_GCM, key).ok().map(|key| Arc::new(LessSafeKey::new(key))))
    }

    /// Encrypts with a random nonce and returns the base64 of nonce, ciphertext and tag. `purpose` is authenticated as
    /// associated data, so one kind of value cannot be substituted for another. Returns `None` if the plaintext exceeds the
    /// cipher's 64 GiB limit.
    pub fn seal(&self, purpose: &[u8], plain: &[u8]) -> Option<String> {
        self.seal_with_nonce(rand::random(), purpose, plain)
    }

    /// Encrypts `plain` with `nonce`, authenticating `purpose` as associated data. Returns the base64 of nonce, ciphertext and
    /// tag, or `None` if encryption fails. The caller must never reuse the nonce for a different plaintext.
    pub fn seal_with_nonce(&self, nonce: [u8; NONCE], purpose: &[u8], plain: &[u8]) -> Option<String> {
        let mut sealed = Vec::with_capacity(NONCE + plain.len() + AES_256_GCM.tag_len());
        sealed.extend_from_slice(&nonce);
        sealed.extend_from_slice(plain);
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag = self.0.as_ref()?.seal_in_place_separate_tag(nonce, Aad::from(purpose), &mut sealed[NONCE..]).ok()?;
        sealed.extend_from_slice(tag.as_ref());
        Some(STANDARD.encode(sealed))
    }

    /// Decrypts a value. Returns `None` if it was modified, or encrypted with another key or for another purpose.
    pub fn open(&self, purpose: &[u8], sealed: &str) -> Option<Vec<u8>> {
        let mut bytes = STANDARD.decode(sealed).ok()?;
        let nonce = Nonce::assume_unique_for_key(*bytes.first_chunk()?);
        let length = self.0.as_ref()?.open_within(nonce, Aad::from(purpose), &mut bytes, NONCE..).ok()?.len();
        bytes.truncate(length);
        Some(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Test case 14 of the GCM specification (McGrew and Viega): key, nonce and plaintext are zeros.
    #[test]
    fn matches_the_gcm_test_vector() {
        let sealed = Cipher::new(&[0; 32]).seal_with_nonce([0; NONCE], b"", &[0; 16]).unwrap();
        let expected = ["000000000000000000000000", "cea7403d4d606b6e074ec5d3baf39d18", "d0d1c8a799996bf0265b98b5d48ab919"];
        assert_eq!(hex::encode(STANDARD.decode(sealed).unwrap()), expected.concat());
    }

    #[test]
    fn decrypts_only_unmodified_text_with_the_same_key_and_purpose() {
        let cipher = Cipher::new(&[1; 32]);
        for plain in ["", "张伟"] {
            let sealed = cipher.seal(b"name", plain.as_bytes()).unwrap();
            assert_eq!(cipher.open(b"name", &sealed).unwrap(), plain.as_bytes());
            assert_ne!(cipher.seal(b"name", plain.as_bytes()).unwrap(), sealed);
            assert_eq!(cipher.open(b"number", &sealed), None);
            assert_eq!(Cipher::new(&[2; 32]).open(b"name", &sealed), None);
            let bytes = STANDARD.decode(&sealed).unwrap();
            for length in 0..bytes.len() {
                assert_eq!(cipher.open(b"name", &STANDARD.encode(&bytes[..length])), None);
            }
        }
        assert_eq!(cipher.open(b"", "no base64"), None);
    }
}
