//! `content-digest` (RFC 9530): SHA-256, SHA-512 and, as a private name, SM3.

use base64::{Engine, engine::general_purpose::STANDARD};
use sha2::{Digest as _, Sha256, Sha512};
use sm3::Sm3;
use subtle::ConstantTimeEq;

use super::{
    Error,
    structured::{BareItem, Item, Member, dictionary},
};

/// Name of the header field.
pub const FIELD: &str = "content-digest";

/// Returns the `content-digest` header value for `body`: its SHA-256 and, if `with_sm3`, its SM3, for partners that sign with
/// SM2.
pub fn of(body: &[u8], with_sm3: bool) -> String {
    let sha = format!("sha-256=:{}:", STANDARD.encode(Sha256::digest(body)));
    if with_sm3 { format!("{sha}, sm3=:{}:", STANDARD.encode(Sm3::digest(body))) } else { sha }
}

/// Verifies a `content-digest` header against the body. All digests with a known algorithm must match, and there must be at
/// least one.
pub fn check(field: &str, body: &[u8]) -> Result<(), Error> {
    let members = dictionary(field).ok_or(Error::Unreadable(FIELD))?;
    let mut verified = 0;
    for (name, member) in members {
        let expected = match name.as_str() {
            "sha-256" => Sha256::digest(body).to_vec(),
            "sha-512" => Sha512::digest(body).to_vec(),
            "sm3" => Sm3::digest(body).to_vec(),
            _ => continue,
        };
        let Member::Item(Item { bare_item: BareItem::ByteSequence(given), .. }) = member else {
            return Err(Error::Unreadable(FIELD));
        };
        if !bool::from(given.ct_eq(&expected)) {
            return Err(Error::Digest);
        }
        verified += 1;
    }
    if verified > 0 { Ok(()) } else { Err(Error::Digest) }
}

/// Returns the SM3 hash of `body` in hex.
pub fn sm3_hex(body: &[u8]) -> String {
    hex::encode(Sm3::digest(body))
}

/// Returns the SHA-256 hash of `body` in hex.
pub fn sha256_hex(body: &[u8]) -> String {
    hex::encode(Sha256::digest(body))
}

/// An incremental SHA-256 hasher, optionally with SM3.
#[derive(Default)]
pub struct StreamingDigest(Sha256, Option<Sm3>);

impl StreamingDigest {
    /// Creates a hasher that also computes SM3.
    pub fn with_sm3() -> Self {
        Self(Sha256::default(), Some(Sm3::default()))
    }

    /// Hashes the next chunk.
    pub fn add(&mut self, piece: &[u8]) {
        self.0.update(piece);
        if let Some(sm3) = &mut self.1 {
            sm3.update(piece);
        }
    }

    /// Returns the SHA-256 hash, in hex, of all chunks added so far.
    pub fn sha256_hex(&self) -> String {
        hex::encode(self.0.clone().finalize())
    }

    /// Returns the SM3 hash, in hex, of all chunks added so far, or `None` if this hasher was created without SM3.
    pub fn sm3_hex(&self) -> Option<String> {
        self.1.clone().map(|sm3| hex::encode(sm3.finalize()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_known_digest_must_match() {
        let both = of(b"{}", true);
        assert_eq!(check(&both, b"{}"), Ok(()));
        assert_eq!(check(&both, b"{ }"), Err(Error::Digest));
        let sha = of(b"{}", false);
        assert_eq!(check(&format!("{sha}, sm3=:AAAA:"), b"{}"), Err(Error::Digest));
        assert_eq!(check(&format!("{sha}, unixsum=:AAAA:"), b"{}"), Ok(()));
        assert_eq!(check("unixsum=:AAAA:", b"{}"), Err(Error::Digest));
        assert_eq!(check("", b"{}"), Err(Error::Digest));
        assert_eq!(check("sha-256=1", b"{}"), Err(Error::Unreadable(FIELD)));
        let rfc = "sha-512=:WZDPaVn/7XgHaAy8pmojAkGWoRx2UFChF41A2svX+TaPm+AbwAgBWnrIiYllu7BNNyealdVLvRwEmTHWXvJwew==:";
        assert_eq!(check(rfc, br#"{"hello": "world"}"#), Ok(()));
    }

    #[test]
    fn streaming_sm3_is_computed_only_on_request() {
        for (mut running, sm3) in [(StreamingDigest::default(), None), (StreamingDigest::with_sm3(), Some(sm3_hex(b"abc")))] {
            running.add(b"a");
            running.add(b"bc");
            assert_eq!((running.sha256_hex(), running.sm3_hex()), (sha256_hex(b"abc"), sm3));
        }
    }

    /// GB/T 32905, example 1.
    #[test]
    fn sm3_matches_the_standard_example() {
        assert_eq!(sm3_hex(b"abc"), "66c7f0f462eeedd9d1f2d46bdc10e4e24167c4875cf2f7a2297da02b8f4ba8e0");
    }
}
