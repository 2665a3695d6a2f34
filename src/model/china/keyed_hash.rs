//! Keyed hashes (HMAC) of personal values, which allow joins without the plain value. They cannot be brute-forced without the
//! key.

use std::fmt;

use crypto::{fast_hex::hexed, sha::Mac};

/// An HMAC-SHA-256 hasher with a secret key. Clones start from the same key state and are otherwise independent.
#[derive(Clone)]
pub struct KeyedHash {
    mac: Mac,
    key: Box<[u8]>,
}

impl KeyedHash {
    /// Creates a hasher. Any key length works, but 32 random bytes are recommended.
    pub fn new(key: &[u8]) -> Self {
        Self { mac: Mac::new(key), key: key.into() }
    }

    /// Returns the hash of `text` as 64 hex digits.
    pub fn hex(&self, text: &str) -> String {
        hexed(self.mac.of(text.as_bytes()))
    }

    /// Returns the secret HMAC key as hex, for the opaque container that passes it to mapping scripts.
    pub fn key_hex(&self) -> String {
        hex::encode(&self.key)
    }
}

impl fmt::Debug for KeyedHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyedHash(secret)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_the_rfc_4231_test_vector() {
        let hash = KeyedHash::new(&[0x0b; 20]).hex("Hi There");
        assert_eq!(hash, "b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7");
    }

    #[test]
    fn hash_depends_on_the_key_and_debug_hides_it() {
        assert_ne!(KeyedHash::new(b"a").hex("x"), KeyedHash::new(b"b").hex("x"));
        assert!(!format!("{:?}", KeyedHash::new(b"abc")).contains("97"));
    }
}
