//! The hub's secret keys: the HMAC key, the key for encryption at rest, and the ledger signing key.

use std::sync::Arc;

use ed25519_dalek::{SigningKey, VerifyingKey};
use rand::{TryRng, rngs::SysRng};

use crypto::{
    cipher::{Cipher, CipherKey, Suite},
    pkcs11::DeviceKey,
};
use errors::{Code, Fault};
use model::{china::keyed_hash::KeyedHash, event::IdScheme};

mod file;
mod format;

/// The key file cannot be read, written or understood.
pub const BAD_KEYS: Code = Code::new(1002);

/// The secret keys of a hub. Does not implement `Debug`, so that it is never printed.
#[derive(Clone)]
pub struct Keys {
    /// The HMAC-SHA256 key for lookup hashes and for event subjects that are ID numbers.
    pub hmac: [u8; 32],
    /// The AES or SM4 key that encrypts ID numbers and names at rest.
    pub encryption: CipherKey,
    /// The key that signs the heads of ledger chains.
    pub ledger: Arc<SigningKey>,
    /// The previous keys during a key rotation, kept until everything is re-encrypted and re-signed.
    pub previous: Option<PreviousKeys>,
    /// Public keys that signed the ledger in the past. Valid for ledger roots kept outside the hub, but not for signatures in
    /// the database.
    pub retired: Arc<[VerifyingKey]>,
    /// The record id scheme. Ids depend on the keys, so the scheme is fixed for the lifetime of the keys.
    pub ids: IdScheme,
    /// The key in a PKCS#11 device that wraps the key file, if any.
    pub wrapping: Option<Arc<DeviceKey>>,
}

/// The keys being replaced by a rotation. They can still decrypt data and verify signatures.
#[derive(Clone)]
pub struct PreviousKeys {
    pub encryption: CipherKey,
    /// The previous ledger key. Only the public half is kept, because it no longer signs.
    pub ledger: VerifyingKey,
}

impl Keys {
    /// Returns hard-coded keys that are not secret. They are for dry runs that store nothing, such as `civilhub adapter run`.
    pub fn dry_run() -> Self {
        Self {
            hmac: [7; 32],
            encryption: CipherKey::Aes([7; 32]),
            ledger: Arc::new(SigningKey::from_bytes(&[7; 32])),
            previous: None,
            retired: Arc::default(),
            ids: IdScheme::Prefixed,
            wrapping: None,
        }
    }

    /// Derives a key for another purpose, as the HMAC-SHA256 of `label` under the hub's HMAC key.
    pub fn derive(&self, label: &str) -> [u8; 32] {
        let mut key = [0; 32];
        // The hash has 64 hex digits, which always decode to 32 bytes.
        let _ = hex::decode_to_slice(KeyedHash::new(&self.hmac).hex(label), &mut key);
        key
    }

    /// Encrypts personal data for storage. Returns base64 with a random nonce in front.
    pub fn seal(&self, plain: &[u8]) -> String {
        Cipher::new(&self.encryption).seal(b"", plain).unwrap_or_default()
    }

    /// Decrypts the output of [`Self::seal`] with the current or the previous key. Returns `None` if it was modified or
    /// encrypted with another key.
    pub fn open(&self, sealed: &str) -> Option<Vec<u8>> {
        let with = |key| Cipher::new(key).open(b"", sealed);
        with(&self.encryption).or_else(|| with(&self.previous.as_ref()?.encryption))
    }

    /// Re-encrypts a value from the previous encryption key to the current one during a key rotation. Tries each of `purposes`,
    /// then an empty string, as the associated data. Returns `None` if there is no previous key or it cannot decrypt
    /// the value.
    pub fn reseal(&self, sealed: &str, purposes: &[&str]) -> Option<String> {
        // Nonce and tag alone are 28 bytes.
        let previous = Cipher::new(&self.previous.as_ref().filter(|_| sealed.len() >= 40)?.encryption);
        let mut purposes = purposes.iter().chain([&""]).map(|purpose| purpose.as_bytes());
        purposes.find_map(|purpose| {
            let plain = previous.open(purpose, sealed)?;
            Cipher::new(&self.encryption).seal(purpose, &plain)
        })
    }

    /// Returns the public keys whose ledger signatures are accepted: the current key and, during a rotation, the previous
    /// key.
    pub fn signers(&self) -> Vec<VerifyingKey> {
        [self.ledger.verifying_key()].into_iter().chain(self.previous.as_ref().map(|previous| previous.ledger)).collect()
    }

    fn generate(suite: Suite) -> Result<Self, String> {
        let mut bytes = [[0_u8; 32]; 3];
        for key in &mut bytes {
            SysRng.try_fill_bytes(key).map_err(|error| error.to_string())?;
        }
        let [hmac, encryption, ledger] = bytes;
        Ok(Self {
            hmac,
            encryption: CipherKey::new(suite, encryption),
            ledger: Arc::new(SigningKey::from_bytes(&ledger)),
            previous: None,
            retired: Arc::default(),
            ids: IdScheme::Prefixed,
            wrapping: None,
        })
    }

    /// Starts a key rotation: generates new encryption and signing keys, and keeps the current keys as the previous ones. The
    /// HMAC key is unchanged, because person matching depends on it.
    ///
    /// # Errors
    /// The system's random number generator failed.
    pub fn next(&self) -> Result<Self, Fault> {
        self.next_with(self.encryption.suite())
    }

    /// Like [`Self::next`], but also changes the cipher to `suite`.
    pub fn next_with(&self, suite: Suite) -> Result<Self, Fault> {
        let generated = Self::generate(suite).map_err(|text| Fault::new(BAD_KEYS, text))?;
        let previous = Some(PreviousKeys { encryption: self.encryption, ledger: self.ledger.verifying_key() });
        let retired = self.retired.iter().copied().chain([self.ledger.verifying_key()]).collect();
        Ok(Self { hmac: self.hmac, ids: self.ids, wrapping: self.wrapping.clone(), previous, retired, ..generated })
    }
}

#[cfg(test)]
mod tests {
    use base64::{Engine, engine::general_purpose::STANDARD};

    use super::*;

    #[test]
    fn decrypts_and_reencrypts_values_of_the_previous_key() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.toml");
        let old = Keys::load_or_create(&path, Suite::Aes).unwrap();
        let sealed = old.seal("张伟".as_bytes());
        old.next_with(Suite::Sm4).unwrap().replace(&path).unwrap();
        let new = Keys::load(&path).unwrap();
        assert!(new.hmac == old.hmac && new.encryption != old.encryption && new.signers().len() == 2);
        assert_eq!(new.open(&sealed).as_deref(), Some("张伟".as_bytes()));
        let reencrypted = new.reseal(&sealed, &["said"]).unwrap();
        assert_eq!((new.reseal(&reencrypted, &["said"]), old.open(&reencrypted)), (None, None));
        for text in ["", "short", &"x".repeat(80), "220171197001010053220171197001010053220171197001"] {
            assert_eq!(new.reseal(text, &[]), None);
        }
        Keys { previous: None, ..new.clone() }.replace(&path).unwrap();
        let finished = Keys::load(&path).unwrap();
        assert_eq!((finished.open(&reencrypted).is_some(), finished.open(&sealed)), (true, None));
        assert_eq!((&finished.retired[..], finished.signers().len()), (&[old.ledger.verifying_key()][..], 1));
    }

    #[test]
    fn decrypts_only_unmodified_values_with_the_same_key() {
        let keys = Keys::dry_run();
        let sealed = keys.seal("张伟".as_bytes());
        assert_eq!(keys.open(&sealed).as_deref(), Some("张伟".as_bytes()));
        assert_ne!(sealed, keys.seal("张伟".as_bytes()), "every encryption uses a new nonce");
        let other = Keys { encryption: CipherKey::Aes([8; 32]), ..keys.clone() };
        assert_eq!(other.open(&sealed), None);
        let mut bytes = STANDARD.decode(&sealed).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        for text in [STANDARD.encode(bytes), String::new(), "###".to_owned(), STANDARD.encode([0; 12])] {
            assert_eq!(keys.open(&text), None, "{text}");
        }
    }
}
