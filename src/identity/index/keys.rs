//! The two secret keys of the person index: an HMAC key for looking up ID numbers, and an encryption key for storing them.

use std::time::Duration;

use crate::repository;
use crypto::{
    cipher::{Cipher, CipherKey},
    fast_hex::hexed,
    sha::{Mac, framed},
};
use errors::{Code, Fault};
use model::china::text;
use settings::keys::Keys;

/// Error code: the keys in use are not those that the index was created with, so a stored value cannot be decrypted.
pub const WRONG_KEY: Code = Code::new(5002);

/// Encryption purpose of the key check value.
pub(super) const CHECK: &str = "check";

/// How often a running process checks that its keys are still valid.
const KEY_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The keys of the person index: HMAC-SHA-256 for lookups and AES or SM4 for storage.
///
/// A plain hash of an ID number can be reversed by trying all numbers. With the HMAC key kept outside the database, a stolen
/// database reveals nothing.
#[derive(Clone)]
pub struct IdentityKeys {
    hmac: Mac,
    cipher: Cipher,
    /// The previous key during a key rotation, for decrypting older values.
    previous: Option<Cipher>,
    /// The digest under which processes with these keys register. Empty if the keys are not a hub's.
    pub(super) digest: String,
}

/// All encryption purposes of the index. The purpose is authenticated along with each value.
pub const PURPOSES: [&str; 5] = [
    super::match_context::NUMBER,
    super::match_context::STATEMENT_PURPOSE,
    super::golden::PROFILE,
    super::encoding::PURPOSE,
    CHECK,
];

impl IdentityKeys {
    /// Creates the person index's HMAC and AES keys from raw bytes. Both must be random and kept for the life of the index.
    pub fn new(hmac: [u8; 32], aes: [u8; 32]) -> Self {
        Self { hmac: Mac::new(&hmac), cipher: Cipher::new(&CipherKey::Aes(aes)), previous: None, digest: String::new() }
    }

    /// Derives the person index's HMAC and encryption keys from the hub's keys, including the previous encryption key during a
    /// rotation.
    pub fn of(keys: &Keys) -> Self {
        let previous = keys.previous.as_ref().map(|previous| Cipher::new(&previous.encryption));
        let (hmac, cipher) = (Mac::new(&keys.derive("identity")), Cipher::new(&keys.encryption));
        Self { hmac, cipher, previous, digest: db::process::digest_of(keys) }
    }

    /// Returns the keyed hash of a normalised ID number as 64 hex digits. It allows joins without revealing the number.
    pub fn number_hash(&self, number: &str) -> String {
        hexed(self.hash(b"number", &[number]))
    }

    /// Decrypts a stored ID number. Returns `None` if it was encrypted with another key.
    pub fn number(&self, sealed: &str) -> Option<String> {
        self.open(super::match_context::NUMBER, sealed).ok()
    }

    /// Decrypts `profile`, a person's golden record (the best known value of each field), and returns the name in it. Returns
    /// `None` if decryption fails or there is no name.
    pub fn name(&self, profile: &str) -> Option<String> {
        super::golden::open(self, profile).ok()?.0.remove("name").map(|surviving| surviving.value)
    }

    /// Returns the ID of a source record in the person index: the hex keyed hash of the source system and `reference`, that
    /// system's own ID for the person.
    pub(super) fn reference_id(&self, system: &str, reference: &str) -> String {
        hexed(self.hash(b"reference", &[system, reference]))
    }

    /// Returns the person index ID of a source record whose `reference` (the source system's own ID, such as an account) is
    /// shared by several persons: the hex keyed hash of system, reference and name.
    pub(super) fn named_id(&self, system: &str, reference: &str, name: &str) -> String {
        hexed(self.hash(b"reference", &[system, reference, &text::nfkc(name)]))
    }

    /// Returns the HMAC-SHA-256 of `purpose`, a domain separation label, and `parts`. Each part is preceded by its length, so
    /// that parts cannot run together.
    pub(super) fn hash(&self, purpose: &[u8], parts: &[&str]) -> [u8; 32] {
        self.hmac.of(&framed(purpose, parts))
    }

    /// Encrypts `plain` under a fresh random nonce. `purpose` is authenticated too, so that an encrypted ID
    /// number cannot pass for an encrypted profile.
    pub(super) fn seal(&self, purpose: &str, plain: &str) -> Result<String, db::Error> {
        self.seal_bytes(purpose, plain.as_bytes())
    }

    /// Like [`Self::seal`], for binary data.
    pub(super) fn seal_bytes(&self, purpose: &str, plain: &[u8]) -> Result<String, db::Error> {
        self.cipher.seal(purpose.as_bytes(), plain).ok_or_else(|| wrong_key("encrypted"))
    }

    /// Checks that these are the database's encryption keys, by decrypting the test values stored there for that purpose, if
    /// any. Writes nothing.
    ///
    /// # Errors
    /// The keys do not match, or the database failed.
    pub async fn verify_against(&self, store: &db::Store) -> Result<(), db::Error> {
        for check in repository::encryption_key_checks(store).await? {
            match self.open(CHECK, &check.sealed) {
                Err(_) if check.name == "aes-next" => {
                    let fault = Fault::new(WRONG_KEY, "a key rotation has begun, and this file lacks the new keys");
                    return Err(db::Error::Incompatible(Box::new(fault.hint("use the file that `civilhub keys rotate` wrote"))));
                }
                opened => drop(opened?),
            }
        }
        Ok(())
    }

    /// Waits until this process's encryption key is obsolete, then returns the error to report. It polls the database to detect
    /// a key rotation that finished while this process was stalled or disconnected. Nobody could decrypt what the process
    /// writes after that.
    pub async fn until_discarded(&self, store: &db::Store) -> Fault {
        loop {
            tokio::time::sleep(KEY_CHECK_INTERVAL).await;
            // Database failures are reported elsewhere.
            let check = repository::current_key_check(store).await.unwrap_or_default();
            if check.is_some_and(|sealed| self.open(CHECK, &sealed).is_err()) {
                let fault = Fault::new(WRONG_KEY, "the database's keys were rotated while this process still had the old ones");
                return fault.hint("restart it with the new key file, then run `civilhub ledger verify` (see docs/keys.md)");
            }
        }
    }

    /// Returns whether a key rotation is in progress.
    pub(super) fn is_rotating(&self) -> bool {
        self.previous.is_some()
    }

    /// Marks the start of an encryption key rotation in the database, by storing a test value encrypted with the new key. Call
    /// it before encrypting anything else with the new keys.
    ///
    /// The original test value is re-encrypted last. Until then the database, and any backup of it, accepts only a key file
    /// with both the old and the new keys.
    ///
    /// # Errors
    /// The keys do not match, or the database failed.
    pub async fn begin_rotation(&self, store: &db::Store) -> Result<(), db::Error> {
        self.verify_against(store).await?;
        repository::set_next_key_check(store, self.seal(CHECK, "next")?).await
    }

    /// Decrypts a value from [`Self::seal`], with the current or the previous key.
    pub(super) fn open(&self, purpose: &str, sealed: &str) -> Result<String, db::Error> {
        let plain = self.open_bytes(purpose, sealed).ok_or_else(|| wrong_key("decrypted"))?;
        String::from_utf8(plain).map_err(|_| wrong_key("decoded"))
    }

    /// Decrypts a value from [`Self::seal_bytes`]. Returns `None` if neither the current nor the previous key fits.
    pub(super) fn open_bytes(&self, purpose: &str, sealed: &str) -> Option<Vec<u8>> {
        let with = |key: &Cipher| key.open(purpose.as_bytes(), sealed);
        with(&self.cipher).or_else(|| with(self.previous.as_ref()?))
    }
}

fn wrong_key(operation: &str) -> db::Error {
    let fault = Fault::new(WRONG_KEY, format!("a value of the person index cannot be {operation}"));
    db::Error::Incompatible(Box::new(fault.hint("use the key file that the database was created with")))
}

#[cfg(test)]
mod tests {
    use hmac::{Hmac, KeyInit, Mac as _};
    use sha2::Sha256;

    use super::*;

    #[test]
    fn a_value_decrypts_only_with_its_key_and_purpose() {
        let keys = IdentityKeys::new([1; 32], [2; 32]);
        let sealed = keys.seal("number", "220171197001010053").unwrap();
        assert_eq!(keys.open("number", &sealed).unwrap(), "220171197001010053");
        assert_ne!(sealed, keys.seal("number", "220171197001010053").unwrap());
        assert!(keys.open("profile", &sealed).is_err());
        assert!(IdentityKeys::new([1; 32], [3; 32]).open("number", &sealed).is_err());
        assert!(keys.open("number", "AAAA").is_err());
    }

    /// A second `rotate` of the old file must not replace keys that are already in use. A process that was frozen during a
    /// rotation must not continue with the old keys.
    #[tokio::test]
    async fn old_keys_are_rejected_and_stop_their_process_after_a_rotation() {
        let dir = tempfile::tempdir().unwrap();
        let (store, old) = (db::Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let (both, frozen) = (old.next().unwrap(), IdentityKeys::of(&old));
        for keys in [&old, &both] {
            super::super::StoreIndex::new(store.clone(), IdentityKeys::of(keys)).unwrap().check_keys().await.unwrap();
        }
        for keys in [&frozen, &IdentityKeys::of(&old.next().unwrap())] {
            assert!(keys.verify_against(&store).await.unwrap_err().to_string().contains("a key rotation has begun"));
        }
        assert!(
            tokio::time::timeout(KEY_CHECK_INTERVAL * 3 / 2, frozen.until_discarded(&store)).await.is_err(),
            "it keeps running until the rotation finishes"
        );
        Box::pin(control::reseal::reseal(&store, &both, &PURPOSES, &|_, _| {})).await.unwrap();
        assert_eq!(frozen.until_discarded(&store).await.code, WRONG_KEY);
    }

    /// A backup from the middle of a rotation cannot be fully decrypted with the new keys alone.
    #[tokio::test]
    async fn a_half_reencrypted_database_needs_both_keys() {
        let dir = tempfile::tempdir().unwrap();
        let (store, mut old) = (db::Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let check = IdentityKeys::of(&old).seal(CHECK, "first").unwrap();
        store.write("INSERT INTO identity_key_check (name, sealed) VALUES ('aes', $1)", &[check.into()]).await.unwrap();
        let fits = async |keys: &Keys| IdentityKeys::of(keys).verify_against(&store).await.is_ok();
        for _ in 0..2 {
            let both = old.next().unwrap();
            let new = Keys { previous: None, ..both.clone() };
            IdentityKeys::of(&both).begin_rotation(&store).await.unwrap();
            assert_eq!([fits(&old).await, fits(&both).await, fits(&new).await], [false, true, false]);
            let last = std::sync::Mutex::new(String::new());
            let on_progress = |table: &str, _: u64| table.clone_into(&mut last.lock().unwrap());
            Box::pin(control::reseal::reseal(&store, &both, &PURPOSES, &on_progress)).await.unwrap();
            assert_eq!(*last.lock().unwrap(), "identity_key_check");
            assert_eq!([fits(&old).await, fits(&both).await, fits(&new).await], [false, true, true]);
            old = new;
        }
    }

    #[test]
    fn hash_is_hmac_sha256_of_the_key() {
        // Independent computation by the padded-key definition of RFC 2104.
        let mut reference = Hmac::<Sha256>::new_from_slice(&[1; 32]).unwrap();
        reference.update(b"number");
        reference.update(&18_u64.to_be_bytes());
        reference.update(b"220171197001010053");
        let keys = IdentityKeys::new([1; 32], [2; 32]);
        assert_eq!(keys.number_hash("220171197001010053"), hex::encode(reference.finalize().into_bytes()));
        assert_ne!(keys.reference_id("a", "bc"), keys.reference_id("ab", "c"));
    }
}
