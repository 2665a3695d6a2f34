//! Bearer token authentication for mailboxes.

use axum::http::{HeaderMap, header};
use rustc_hash::FxHashMap;
use secrecy::ExposeSecret;
use sha2::{Digest, Sha256};
use subtle::{Choice, ConstantTimeEq};

use model::agreements::partner::{Partner, Transport};

type Hash = [u8; 32];

/// The SHA-256 hashes of each mailbox partner's tokens. The tokens themselves are not stored.
#[derive(Clone, Default)]
pub struct Tokens {
    by_partner: FxHashMap<String, Vec<Hash>>,
}

impl Tokens {
    /// Collects the tokens of all partners that use a mailbox.
    pub fn new(partners: &[Partner]) -> Self {
        let mut tokens = Self::default();
        for partner in partners {
            if let Transport::Mailbox(mailbox) = &partner.transport {
                for token in &mailbox.tokens {
                    tokens.insert(&partner.slug, token.expose_secret());
                }
            }
        }
        tokens
    }

    /// Adds a token, given as plain text or as `sha256:` followed by its hex hash.
    pub fn insert(&mut self, partner: &str, token: &str) {
        let given = token.strip_prefix("sha256:").and_then(|hash| hex::decode(hash).ok());
        let hash = given.and_then(|hash| hash.try_into().ok()).unwrap_or_else(|| hash(token));
        self.by_partner.entry(partner.to_owned()).or_default().push(hash);
    }

    /// Returns whether the request has a valid bearer token for the partner. It compares in constant time, even for an
    /// unknown partner, so that timing reveals nothing.
    pub(super) fn admit(&self, partner: &str, headers: &HeaderMap) -> bool {
        let bearer = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let token = bearer.and_then(|text| text.split_once(' ')).filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
        let given = hash(token.map_or("", |(_, token)| token.trim()));
        let dummy = [[0; 32]];
        let hashes = self.by_partner.get(partner).map_or(&dummy[..], Vec::as_slice);
        let equal = hashes.iter().fold(Choice::from(0), |found, hash| found | hash.ct_eq(&given));
        bool::from(equal) && token.is_some()
    }
}

fn hash(token: &str) -> Hash {
    Sha256::digest(token.as_bytes()).into()
}
