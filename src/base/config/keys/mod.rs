//! The hub's own secrets: the key of keyed hashes, the key of encryption at rest, the seed that signs the ledger.

use std::sync::Arc;

use ed25519_dalek::{SigningKey, VerifyingKey};
use rand::{TryRng, rngs::SysRng};

use crate::{
    cipher::Cipher,
    domain::keyed_hash::KeyedHash,
    envelope::Ids,
    error::{Code, Fault},
};

mod file;

/// The key file cannot be read, written or understood.
pub const BAD_KEYS: Code = Code::new(1002);

/// Secrets of one hub. Never printed: there is no `Debug`.
#[derive(Clone)]
pub struct Keys {
    /// HMAC-SHA256 key of look-up hashes and of subjects that are identity numbers.
    pub hmac: [u8; 32],
    /// AES-256-GCM key of identity numbers and names at rest.
    pub aes: [u8; 32],
    /// Signs the ends of ledger chains.
    pub ledger: Arc<SigningKey>,
    /// Those that were in use before, until everything is sealed and signed anew.
    pub before: Option<Before>,
    /// Public keys that have signed the ledger once. Roots that were kept elsewhere bear their signatures; nothing in the store may.
    pub retired: Arc<[VerifyingKey]>,
    /// How ids are made: they hang on the keys, and last as long as these.
    pub ids: Ids,
}

/// Keys that are on their way out: what they sealed can be read, what they signed is known.
#[derive(Clone)]
pub struct Before {
    pub aes: [u8; 32],
    /// Only the public one: nobody signs with the other any more.
    pub ledger: VerifyingKey,
}

impl Keys {
    /// Fixed keys for dry runs that leave nothing behind, such as `civilhub adapter run`.
    pub fn dry_run() -> Self {
        Self {
            hmac: [7; 32],
            aes: [7; 32],
            ledger: Arc::new(SigningKey::from_bytes(&[7; 32])),
            before: None,
            retired: Arc::default(),
            ids: Ids::Placed,
        }
    }

    /// Whether the store gets large batches in packs. One that the released version began does not: processes of that version may go on
    /// beside this one during an upgrade, and could not read them.
    pub fn packs(&self) -> bool {
        self.ids == Ids::Placed
    }

    /// A key for another use, derived by HMAC-SHA256 from the hub's keyed-hash key and a label.
    pub fn derive(&self, label: &str) -> [u8; 32] {
        let mut key = [0; 32];
        // The hash has 64 hex digits, which always decode to 32 bytes.
        let _ = hex::decode_to_slice(KeyedHash::new(&self.hmac).hex(label), &mut key);
        key
    }

    /// AES-256-GCM with a random nonce in front, base64: personal data at rest.
    pub fn seal(&self, plain: &[u8]) -> String {
        Cipher::new(&self.aes).seal(b"", plain).unwrap_or_default()
    }

    /// The plain bytes of [`Self::seal`]; `None` if the text was changed or sealed with another key.
    pub fn open(&self, sealed: &str) -> Option<Vec<u8>> {
        let with = |key| Cipher::new(key).open(b"", sealed);
        with(&self.aes).or_else(|| with(&self.before.as_ref()?.aes))
    }

    /// Seals anew what the key before has sealed, for whatever purpose it was; none if it is no such text.
    pub fn reseal(&self, sealed: &str, purposes: &[&str]) -> Option<String> {
        // Nonce and tag alone are 28 bytes.
        let before = Cipher::new(&self.before.as_ref().filter(|_| sealed.len() >= 40)?.aes);
        let mut purposes = purposes.iter().chain([&""]).map(|purpose| purpose.as_bytes());
        purposes.find_map(|purpose| {
            let plain = before.open(purpose, sealed)?;
            Cipher::new(&self.aes).seal(purpose, &plain)
        })
    }

    /// Whose signatures in the ledger are ours.
    pub fn signers(&self) -> Vec<VerifyingKey> {
        [self.ledger.verifying_key()].into_iter().chain(self.before.as_ref().map(|before| before.ledger)).collect()
    }

    fn fresh() -> Result<Self, String> {
        let mut bytes = [[0_u8; 32]; 3];
        for key in &mut bytes {
            SysRng.try_fill_bytes(key).map_err(|error| error.to_string())?;
        }
        let [hmac, aes, ledger] = bytes;
        Ok(Self {
            hmac,
            aes,
            ledger: Arc::new(SigningKey::from_bytes(&ledger)),
            before: None,
            retired: Arc::default(),
            ids: Ids::Placed,
        })
    }

    /// Fresh keys for sealing and signing, with those of now as the ones before. The hash key stays: who is who rests on it.
    ///
    /// # Errors
    /// The machine gives no random numbers.
    pub fn next(&self) -> Result<Self, Fault> {
        let fresh = Self::fresh().map_err(|text| Fault::new(BAD_KEYS, text))?;
        let before = Some(Before { aes: self.aes, ledger: self.ledger.verifying_key() });
        let retired = self.retired.iter().copied().chain([self.ledger.verifying_key()]).collect();
        Ok(Self { hmac: self.hmac, ids: self.ids, before, retired, ..fresh })
    }
}

#[cfg(test)]
mod tests {
    use base64::{Engine, engine::general_purpose::STANDARD};

    use super::*;

    #[test]
    fn what_the_keys_before_sealed_is_read_and_sealed_anew_once() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.toml");
        let old = Keys::load_or_create(&path).unwrap();
        let sealed = old.seal("张伟".as_bytes());
        old.next().unwrap().replace(&path).unwrap();
        let new = Keys::load(&path).unwrap();
        assert!(new.hmac == old.hmac && new.aes != old.aes && new.signers().len() == 2);
        assert_eq!(new.open(&sealed).as_deref(), Some("张伟".as_bytes()));
        let anew = new.reseal(&sealed, &["said"]).unwrap();
        assert_eq!((new.reseal(&anew, &["said"]), old.open(&anew)), (None, None));
        for text in ["", "short", &"x".repeat(80), "220171197001010053220171197001010053220171197001"] {
            assert_eq!(new.reseal(text, &[]), None);
        }
        Keys { before: None, ..new.clone() }.replace(&path).unwrap();
        let alone = Keys::load(&path).unwrap();
        assert_eq!((alone.open(&anew).is_some(), alone.open(&sealed)), (true, None));
        assert_eq!((&alone.retired[..], alone.signers().len()), (&[old.ledger.verifying_key()][..], 1));
    }

    #[test]
    fn what_is_sealed_opens_with_the_same_key_and_unchanged_only() {
        let keys = Keys::dry_run();
        let sealed = keys.seal("张伟".as_bytes());
        assert_eq!(keys.open(&sealed).as_deref(), Some("张伟".as_bytes()));
        assert_ne!(sealed, keys.seal("张伟".as_bytes()), "a fresh nonce every time");
        let other = Keys { aes: [8; 32], ..keys.clone() };
        assert_eq!(other.open(&sealed), None);
        let mut bytes = STANDARD.decode(&sealed).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        for text in [STANDARD.encode(bytes), String::new(), "###".to_owned(), STANDARD.encode([0; 12])] {
            assert_eq!(keys.open(&text), None, "{text}");
        }
    }
}
