//! Authenticated encryption ([`Cipher`]) with AES-256-GCM or SM4-GCM, for everything that the hub stores or delivers encrypted.

use std::{fmt, str::FromStr, sync::Arc};

use aes_gcm::{AeadInOut, AesGcm, KeyInit, aead::consts::U12};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use base64::{Engine, engine::general_purpose::STANDARD};
use serde::Deserialize;
use sm4::Sm4;

/// The nonce length in bytes: 96 bits, as NIST SP 800-38D recommends.
pub const NONCE: usize = NONCE_LEN;
/// The tag length in bytes.
const TAG: usize = 16;

/// An encryption algorithm.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Suite {
    /// AES-256-GCM.
    #[default]
    Aes,
    /// SM4 (GB/T 32907) in GCM mode, as in RFC 8998.
    Sm4,
}

impl FromStr for Suite {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        match name {
            "aes" => Ok(Self::Aes),
            "sm4" => Ok(Self::Sm4),
            _ => Err("`aes` or `sm4`"),
        }
    }
}

impl fmt::Display for Suite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Aes { "aes" } else { "sm4" })
    }
}

/// A secret key with its algorithm. Does not implement `Debug`, so that it is never printed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CipherKey {
    Aes([u8; 32]),
    Sm4([u8; 16]),
}

impl CipherKey {
    /// Creates a key from 32 random bytes. SM4 uses the first 16.
    pub fn new(suite: Suite, random: [u8; 32]) -> Self {
        match suite {
            Suite::Aes => Self::Aes(random),
            Suite::Sm4 => Self::Sm4(std::array::from_fn(|at| random[at])),
        }
    }

    /// Reads a key whose length determines the algorithm. Returns `None` unless it has 32 or 16 bytes.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().map(Self::Aes).or_else(|_| bytes.try_into().map(Self::Sm4)).ok()
    }

    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Aes(key) => key,
            Self::Sm4(key) => key,
        }
    }

    pub fn suite(&self) -> Suite {
        if matches!(self, Self::Aes(_)) { Suite::Aes } else { Suite::Sm4 }
    }
}

/// An initialised key. Its output is the base64 of nonce, ciphertext and tag.
#[derive(Clone)]
pub struct Cipher(Algorithm);

#[derive(Clone)]
enum Algorithm {
    /// The key is `None` only if memory ran out. Every encryption and decryption then returns `None`.
    Aes(Option<Arc<LessSafeKey>>),
    Sm4(Arc<AesGcm<Sm4, U12>>),
}

impl Cipher {
    pub fn new(key: &CipherKey) -> Self {
        Self(match key {
            CipherKey::Aes(key) => {
                Algorithm::Aes(UnboundKey::new(&AES_256_GCM, key).ok().map(|key| Arc::new(LessSafeKey::new(key))))
            }
            CipherKey::Sm4(key) => Algorithm::Sm4(Arc::new(AesGcm::new(key.into()))),
        })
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
        let mut sealed = Vec::with_capacity(NONCE + plain.len() + TAG);
        sealed.extend_from_slice(&nonce);
        sealed.extend_from_slice(plain);
        let text = &mut sealed[NONCE..];
        let tag: [u8; TAG] = match &self.0 {
            Algorithm::Aes(key) => {
                let tag = key.as_ref()?.seal_in_place_separate_tag(Nonce::assume_unique_for_key(nonce), Aad::from(purpose), text);
                tag.ok()?.as_ref().try_into().ok()?
            }
            Algorithm::Sm4(key) => key.encrypt_inout_detached(&nonce.into(), purpose, text.into()).ok()?.into(),
        };
        sealed.extend_from_slice(&tag);
        Some(STANDARD.encode(sealed))
    }

    /// Decrypts a value. Returns `None` if it was modified, or encrypted with another key or for another purpose.
    pub fn open(&self, purpose: &[u8], sealed: &str) -> Option<Vec<u8>> {
        let mut bytes = STANDARD.decode(sealed).ok()?;
        let nonce: [u8; NONCE] = *bytes.first_chunk()?;
        let length = match &self.0 {
            Algorithm::Aes(key) => key
                .as_ref()?
                .open_within(Nonce::assume_unique_for_key(nonce), Aad::from(purpose), &mut bytes, NONCE..)
                .ok()?
                .len(),
            Algorithm::Sm4(key) => {
                bytes.drain(..NONCE);
                let (text, tag) = bytes.split_last_chunk_mut::<TAG>()?;
                key.decrypt_inout_detached(&nonce.into(), purpose, (&mut *text).into(), &(*tag).into()).ok()?;
                text.len()
            }
        };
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
        let sealed = Cipher::new(&CipherKey::Aes([0; 32])).seal_with_nonce([0; NONCE], b"", &[0; 16]).unwrap();
        let expected = ["000000000000000000000000", "cea7403d4d606b6e074ec5d3baf39d18", "d0d1c8a799996bf0265b98b5d48ab919"];
        assert_eq!(hex::encode(STANDARD.decode(sealed).unwrap()), expected.concat());
    }

    fn sm4_example_key() -> [u8; 16] {
        hex::decode("0123456789abcdeffedcba9876543210").unwrap().try_into().unwrap()
    }

    /// Example 1 in annex A of GB/T 32907-2016, which encrypts the key itself.
    #[test]
    fn sm4_matches_the_example_of_the_standard() {
        use sm4::cipher::BlockCipherEncrypt;
        let mut block = sm4_example_key().into();
        Sm4::new(&sm4_example_key().into()).encrypt_block(&mut block);
        assert_eq!(hex::encode(block), "681edf34d206965e86b3e94f536e4246");
    }

    /// Appendix A.1 of RFC 8998.
    #[test]
    fn sm4_gcm_matches_the_test_vector_of_the_rfc() {
        let cipher = Cipher::new(&CipherKey::Sm4(sm4_example_key()));
        let nonce = hex::decode("00001234567800000000abcd").unwrap();
        let purpose = hex::decode("feedfacedeadbeeffeedfacedeadbeefabaddad2").unwrap();
        let plain = [0xaa, 0xbb, 0xcc, 0xdd, 0xee, 0xff, 0xee, 0xaa].map(|byte| [byte; 8]).concat();
        let sealed = cipher.seal_with_nonce(nonce.try_into().unwrap(), &purpose, &plain).unwrap();
        let expected = [
            "17f399f08c67d5ee19d0dc9969c4bb7d5fd46fd3756489069157b282bb200735",
            "d82710ca5c22f0ccfa7cbf93d496ac15a56834cbcf98c397b4024a2691233b8d",
            "83de3541e4c2b58177e065a9bf7b62ec",
        ];
        assert_eq!(hex::encode(&STANDARD.decode(&sealed).unwrap()[NONCE..]), expected.concat());
        assert_eq!(cipher.open(&purpose, &sealed), Some(plain));
    }

    #[test]
    fn decrypts_only_unmodified_text_with_the_same_key_and_purpose() {
        for (suite, plain) in [(Suite::Aes, ""), (Suite::Aes, "张伟"), (Suite::Sm4, ""), (Suite::Sm4, "张伟")] {
            let cipher = Cipher::new(&CipherKey::new(suite, [1; 32]));
            let sealed = cipher.seal(b"name", plain.as_bytes()).unwrap();
            assert_eq!(cipher.open(b"name", &sealed).unwrap(), plain.as_bytes());
            assert_ne!(cipher.seal(b"name", plain.as_bytes()).unwrap(), sealed);
            assert_eq!(cipher.open(b"number", &sealed), None);
            assert_eq!(Cipher::new(&CipherKey::new(suite, [2; 32])).open(b"name", &sealed), None);
            let bytes = STANDARD.decode(&sealed).unwrap();
            for length in 0..bytes.len() {
                assert_eq!(cipher.open(b"name", &STANDARD.encode(&bytes[..length])), None);
            }
            assert_eq!(cipher.open(b"", "no base64"), None);
        }
    }
}
