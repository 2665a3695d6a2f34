//! Derives each partner's hash key and data key from one master key.
//!
//! The derivation is `HMAC-SHA256(master, "civilhub/" use "/" slug)`, a one-step KDF with a label and a context (NIST SP
//! 800-108). Different partners therefore cannot join their hashes.

use std::{env, fmt};

use base64::{Engine, engine::general_purpose::STANDARD};
use hmac::{Hmac, KeyInit, Mac, digest::Key};
use secrecy::{ExposeSecret, SecretBox, SecretString};
use sha2::Sha256;

use super::pseudonym::{PseudonymKey, Scope};
use crypto::{
    cipher::{Cipher, CipherKey, NONCE, Suite},
    fast_hex::hexed,
};

type Lookup = Box<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// The master key for partner keys, and the resolver of `${NAME}` variables in partner files.
pub struct AgreementKeys {
    master: SecretBox<[u8; 32]>,
    lookup: Lookup,
    /// The cipher of partners whose file names none.
    pub(super) suite: Suite,
}

impl fmt::Debug for AgreementKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("GovernKeys")
    }
}

impl AgreementKeys {
    /// Creates the key store from a master key of 32 random bytes. `${NAME}` variables in partner files are read from the
    /// environment.
    pub fn new(master: [u8; 32]) -> Self {
        Self { master: SecretBox::new(Box::new(master)), lookup: Box::new(|name| env::var(name).ok()), suite: Suite::Aes }
    }

    /// Sets the cipher of partners whose file names none, and of [`Self::data_key`].
    pub fn with_suite(self, suite: Suite) -> Self {
        Self { suite, ..self }
    }

    /// Resolves `${NAME}` with `lookup` instead of the environment.
    pub fn with_lookup(mut self, lookup: impl Fn(&str) -> Option<String> + Send + Sync + 'static) -> Self {
        self.lookup = Box::new(lookup);
        self
    }

    /// Returns, in base64, the key that the partner needs to decrypt its `encrypted` fields.
    pub fn data_key(&self, partner: &str) -> SecretString {
        SecretString::from(STANDARD.encode(self.cipher_key(self.suite, partner).as_bytes()))
    }

    fn cipher_key(&self, suite: Suite, partner: &str) -> CipherKey {
        CipherKey::new(suite, self.derive(if suite == Suite::Aes { "data" } else { "data-sm4" }, partner))
    }

    /// Returns the value of an environment variable named in a partner file, or `None` if it is unset or blank.
    pub(super) fn variable(&self, name: &str) -> Option<SecretString> {
        (self.lookup)(name).filter(|text| !text.trim().is_empty()).map(SecretString::from)
    }

    pub(super) fn partner(&self, slug: &str) -> PartnerKeys {
        self.partner_with(slug, self.suite)
    }

    pub(super) fn partner_with(&self, slug: &str, suite: Suite) -> PartnerKeys {
        let other_suite = if suite == Suite::Aes { Suite::Sm4 } else { Suite::Aes };
        PartnerKeys {
            hash: mac(&self.derive("hash", slug)),
            nonce: mac(&self.derive("nonce", slug)),
            cipher: Cipher::new(&self.cipher_key(suite, slug)),
            other_cipher: Cipher::new(&self.cipher_key(other_suite, slug)),
            pseudonym: PseudonymKey::new(&self.derive("pseudonym", slug)),
        }
    }

    fn derive(&self, purpose: &str, partner: &str) -> [u8; 32] {
        let mut mac = mac(self.master.expose_secret());
        mac.update(b"civilhub/");
        mac.update(purpose.as_bytes());
        mac.update(b"/");
        mac.update(partner.as_bytes());
        mac.finalize().into_bytes().into()
    }
}

/// Creates an HMAC. Pads the key to the SHA-256 block size as HMAC itself does (RFC 2104, section 2), so construction cannot
/// fail.
fn mac(key: &[u8; 32]) -> Hmac<Sha256> {
    let mut block = Key::<Hmac<Sha256>>::default();
    block[..32].copy_from_slice(key);
    Hmac::new(&block)
}

/// The initialised hash, encryption and pseudonym keys of one partner.
#[derive(Clone)]
pub(super) struct PartnerKeys {
    hash: Hmac<Sha256>,
    nonce: Hmac<Sha256>,
    cipher: Cipher,
    /// Decrypts values from before the partner changed its cipher.
    other_cipher: Cipher,
    pseudonym: PseudonymKey,
}

impl fmt::Debug for PartnerKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PartnerKeys")
    }
}

impl PartnerKeys {
    /// Returns the HMAC-SHA256 of `text` under this partner's hash key, as 64 hex digits. Equal values give equal hashes in
    /// every field, so the partner can join on them.
    pub fn hash(&self, text: &str) -> String {
        let mut mac = self.hash.clone();
        mac.update(text.as_bytes());
        hexed(mac.finalize().into_bytes())
    }

    /// Returns this partner's pseudonym for a record key or cursor. Falls back to a keyed hash if encryption fails, so that
    /// `key` is never revealed.
    pub fn pseudonym(&self, scope: Scope<'_>, key: &str) -> String {
        self.pseudonym.conceal(scope, key).unwrap_or_else(|| self.hash(key))
    }

    /// Decrypts one of this partner's pseudonyms back into the record key or cursor. Returns `None` if the text is not such a
    /// pseudonym in `scope`.
    pub fn reveal(&self, scope: Scope<'_>, pseudonym: &str) -> Option<String> {
        self.pseudonym.reveal(scope, pseudonym)
    }

    /// Encrypts a field and returns the base64 of nonce, ciphertext and tag. `aad` (`<delivery id>/<field>`) is
    /// the associated data.
    ///
    /// The nonce is a MAC of `aad` and `text`, so a retried delivery has identical bytes and no nonce is used for two plaintexts.
    /// Returns `None` if the text exceeds the cipher's 64 GiB limit.
    pub fn encrypt(&self, aad: &str, text: &str) -> Option<String> {
        let mut mac = self.nonce.clone();
        mac.update(&(aad.len() as u64).to_be_bytes());
        mac.update(aad.as_bytes());
        mac.update(text.as_bytes());
        let mut nonce = [0; NONCE];
        nonce.copy_from_slice(&mac.finalize().into_bytes()[..NONCE]);
        self.cipher.seal_with_nonce(nonce, aad.as_bytes(), text.as_bytes())
    }

    /// Re-encrypts a value from the associated data `from` to `to`. Returns `None` if it cannot be decrypted.
    pub fn reencrypt(&self, ciphertext: &str, from: &str, to: &str) -> Option<String> {
        let plain = [&self.cipher, &self.other_cipher].iter().find_map(|cipher| cipher.open(from.as_bytes(), ciphertext))?;
        self.encrypt(to, &String::from_utf8(plain).ok()?)
    }
}

/// Decrypts an `encrypted` field as a partner does. `key` is [`AgreementKeys::data_key`] and `aad` is `<delivery id>/<field>`.
/// Returns `None` on any mismatch.
pub fn decrypt(key: &SecretString, aad: &str, ciphertext: &str) -> Option<String> {
    let key = CipherKey::from_bytes(&STANDARD.decode(key.expose_secret()).ok()?)?;
    String::from_utf8(Cipher::new(&key).open(aad.as_bytes(), ciphertext)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_sm4_partner_decrypts_its_fields_and_those_queued_under_aes() {
        let keys = AgreementKeys::new([7; 32]).with_suite(Suite::Sm4);
        let (partner, data_key) = (keys.partner("bank"), keys.data_key("bank"));
        assert_eq!(STANDARD.decode(data_key.expose_secret()).unwrap().len(), 16);
        let field = partner.encrypt("1/name", "王丽").unwrap();
        assert_eq!(decrypt(&data_key, "1/name", &field).as_deref(), Some("王丽"));
        assert_eq!(decrypt(&data_key, "2/name", &field), None);

        let queued = keys.partner_with("bank", Suite::Aes).encrypt("1/name", "王丽").unwrap();
        assert_eq!(decrypt(&data_key, "1/name", &queued), None);
        assert_eq!(partner.reencrypt(&queued, "1/name", "1/name"), Some(field));
    }
}
