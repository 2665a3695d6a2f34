//! Pseudonyms of keys: stable, different for each partner, and reversible by the hub alone.
//!
//! A pseudonym is the key under deterministic authenticated encryption (AES-256-GCM-SIV, RFC 8452, with a fixed nonce). So the hub
//! needs no lookup table to find the record that a partner names. The partner never gets this encryption key.

use std::sync::Arc;

use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};

const PREFIX: &str = "op_";
/// Keys are padded to a multiple of this size (ISO/IEC 7816-4), so that a pseudonym does not reveal the exact length.
const BLOCK: usize = 32;
const PADDING_START: u8 = 0x80;

/// What a pseudonym stands for. Equal keys have equal pseudonyms only within one scope.
#[derive(Debug, Clone, Copy)]
pub enum Scope<'a> {
    /// The `subject` of a record, by the `source` attribute and the dataset.
    Subject { source: &'a str, dataset: &'a str },
    /// The value of a key field, in any dataset.
    Field,
    /// The pagination cursor of a lookup.
    Cursor,
}

impl Scope<'_> {
    fn aad(self) -> Aad<String> {
        Aad::from(match self {
            Self::Subject { source, dataset } => format!("subject\n{dataset}\n{source}"),
            Self::Field => "field".to_owned(),
            Self::Cursor => "cursor".to_owned(),
        })
    }
}

/// The pseudonym key of one partner.
#[derive(Clone)]
pub(super) struct PseudonymKey(Option<Arc<LessSafeKey>>);

impl PseudonymKey {
    pub fn new(key: &[u8; 32]) -> Self {
        Self(UnboundKey::new(&AES_256_GCM_SIV, key).ok().map(|key| Arc::new(LessSafeKey::new(key))))
    }

    /// Encrypts a record key or cursor into its pseudonym. Returns `None` only if the library runs out of memory.
    pub fn conceal(&self, scope: Scope<'_>, key: &str) -> Option<String> {
        let mut bytes = [key.as_bytes(), &[PADDING_START]].concat();
        bytes.resize(bytes.len().next_multiple_of(BLOCK), 0);
        self.0.as_ref()?.seal_in_place_append_tag(nonce(), scope.aad(), &mut bytes).ok()?;
        Some(format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes)))
    }

    /// Decrypts a pseudonym. Returns `None` unless it belongs to this partner and this scope.
    pub fn reveal(&self, scope: Scope<'_>, pseudonym: &str) -> Option<String> {
        let mut bytes = URL_SAFE_NO_PAD.decode(pseudonym.strip_prefix(PREFIX)?).ok()?;
        let padded = self.0.as_ref()?.open_in_place(nonce(), scope.aad(), &mut bytes).ok()?;
        let end = padded.iter().rposition(|byte| *byte == PADDING_START)?;
        String::from_utf8(padded[..end].to_vec()).ok()
    }
}

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_key_and_scope_reveal_a_pseudonym() {
        let key = PseudonymKey::new(&[1; 32]);
        for text in ["", "17", "吉民救字〔2017〕1号一", &"a".repeat(32)] {
            let pseudonym = key.conceal(Scope::Field, text).unwrap();
            assert_eq!(key.reveal(Scope::Field, &pseudonym).as_deref(), Some(text));
            assert_eq!(key.reveal(Scope::Cursor, &pseudonym), None);
            assert_eq!(PseudonymKey::new(&[2; 32]).reveal(Scope::Field, &pseudonym), None);
        }
        assert_eq!(key.reveal(Scope::Field, "op_"), None);
    }

    /// Partners store pseudonyms for years. The value was computed with Python's `cryptography`.
    #[test]
    fn pseudonym_format_is_stable() {
        let scope = Scope::Subject { source: "/systems/tekun", dataset: "person" };
        assert_eq!(
            PseudonymKey::new(&[1; 32]).conceal(scope, "17").unwrap(),
            "op_h_QmOAlaiV593R1Z6ezNezUKS33xFp6IeEYO2VskyEH3ifxKUk1WONOjaKv0tYac"
        );
    }
}
