//! Creates and checks the signatures of chain heads and roots.

use ed25519_dalek::{Signature, Signer, SigningKey, Verifier, VerifyingKey};
use serde::{Deserialize, Serialize};

use crate::{
    codes::FORGED,
    repository::chains::{self, ChainHead, StoredHead, StoredRoot},
};
use db::{Error, Store};
use errors::Fault;

/// Returns the text that is signed for the head of an audit ledger chain: a fixed header, the chain name, and the last entry's
/// sequence number and hash.
pub fn head_text(chain: &str, seq: i64, hash: &str) -> String {
    format!("civilhub ledger head\n{chain}\n{seq}\n{hash}")
}

/// Returns the Ed25519 signature, in hex, over an audit ledger chain's name and the sequence number and hash of its last entry.
pub(super) fn sign(key: &SigningKey, chain: &str, seq: i64, hash: &str) -> String {
    hex::encode(key.sign(head_text(chain, seq, hash).as_bytes()).to_bytes())
}

/// Returns an error if a ledger chain's stored head or checkpoint is damaged or was signed by none of `keys`, and `None` if it
/// is valid.
pub(super) fn check_signature(stored: &StoredHead, keys: &[VerifyingKey]) -> Option<Fault> {
    let ChainHead { chain, seq, hash } = &stored.head;
    let (text, bytes) = (head_text(chain, *seq, hash), hex::decode(&stored.signature).unwrap_or_default());
    let is_ours = |signature: Signature| keys.iter().any(|key| key.verify(text.as_bytes(), &signature).is_ok());
    if stored.is_intact && Signature::from_slice(&bytes).is_ok_and(is_ours) {
        return None;
    }
    let message = if stored.is_intact { "the signature does not match" } else { "a signed head or checkpoint cannot be read" };
    let fault = Fault::new(FORGED, message).in_file(chain).at_row(seq.unsigned_abs());
    Some(fault.hint("compare with a backup of the database"))
}

/// A signed snapshot of the heads of all chains.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Root {
    /// RFC 3339.
    pub at: String,
    pub chains: Vec<ChainHead>,
    /// Ed25519 over [`Root::text`], in hex digits.
    pub signature: String,
    /// The signing public key in hex, for verifying this root or an archive file without the hub. The hub itself trusts only
    /// its key file.
    #[serde(default)]
    pub key: String,
}

impl Root {
    /// Parses the stored JSON of a ledger root (a snapshot of all chain heads), without checking its signature. Returns `None`
    /// if it is damaged.
    pub(super) fn parse(stored: &StoredRoot) -> Option<Self> {
        serde_json::from_str(&stored.json).ok().filter(|_| stored.is_intact)
    }

    pub(super) fn is_signed(&self, keys: &[VerifyingKey]) -> bool {
        let bytes = hex::decode(&self.signature).unwrap_or_default();
        Signature::from_slice(&bytes)
            .is_ok_and(|signature| keys.iter().any(|key| key.verify(self.text().as_bytes(), &signature).is_ok()))
    }

    /// Returns the text that this ledger root's signature covers: its time, then one line per chain with name, last sequence
    /// number and hash.
    pub fn text(&self) -> String {
        let line = |head: &ChainHead| format!("{} {} {}\n", head.chain, head.seq, head.hash);
        format!("civilhub ledger root\n{}\n{}", self.at, self.chains.iter().map(line).collect::<String>())
    }
}

/// Returns the stored ledger roots (signed snapshots of all chain heads) with their numbers, oldest first. A root that is
/// damaged, or that none of `keys` signed, is `None`.
pub(super) async fn stored_roots(store: &Store, keys: &[VerifyingKey]) -> Result<Vec<(i64, Option<Root>)>, Error> {
    let roots = chains::roots(store).await?;
    Ok(roots.iter().map(|stored| (stored.seq, Root::parse(stored).filter(|root| root.is_signed(keys)))).collect())
}
