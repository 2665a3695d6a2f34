//! A ledger row, and the hash that links it to the previous row.

use serde_json::Value;

use crate::Kind;
use crypto::sha::{framed, sha256};
use model::event::unlike_numbers;

/// Hash before the first row.
pub const GENESIS: &str = "0000000000000000000000000000000000000000000000000000000000000000";

/// The `kind` of a pack row.
pub(super) const PACK_KIND: &str = "pack";

/// The `kind` of a placeholder for an undecodable row. No writer uses it, so it matches no hash and is not a pack.
const UNREADABLE: &str = "unreadable";

/// A stored row of a ledger chain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LedgerRow {
    pub chain: String,
    pub seq: i64,
    /// Milliseconds since 1970.
    pub at: i64,
    pub kind: String,
    pub event_id: String,
    pub system: String,
    pub bookdate: String,
    pub dataset: String,
    /// JSON, as it was hashed.
    pub body: String,
    pub hash: String,
}

impl LedgerRow {
    /// Creates a placeholder for a ledger row whose columns cannot be decoded. It keeps the stored `hash`, so that the next row
    /// can still be verified.
    pub(super) fn unreadable(chain: &str, seq: i64, hash: &str) -> Self {
        let [chain, kind, event_id, system, bookdate, dataset, body, hash] =
            [chain, UNREADABLE, "", "", "", "", "", hash].map(str::to_owned);
        Self { chain, seq, at: 0, kind, event_id, system, bookdate, dataset, body, hash }
    }

    /// Returns whether this is a placeholder for an undecodable ledger row, or a pack of compressed entries that could not be
    /// expanded. Its content and day are unknown.
    pub fn is_unreadable(&self) -> bool {
        self.kind == UNREADABLE || self.kind == PACK_KIND
    }

    pub fn is(&self, kind: Kind) -> bool {
        self.kind == kind.as_str()
    }

    /// Returns the row's reference, `<chain>#<seq>`.
    pub fn proof(&self) -> String {
        format!("{}#{}", self.chain, self.seq)
    }

    pub fn body_json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    /// Computes the hash that this ledger row should have at position `seq` of its chain, after a row with `previous_hash`.
    pub(super) fn hash_after(&self, previous_hash: &str, seq: i64) -> String {
        let columns = [&self.kind, &self.event_id, &self.system, &self.bookdate, &self.dataset, &self.body].map(String::as_str);
        row_hash(previous_hash, &self.chain, seq, self.at, columns)
    }
}

/// Computes an audit ledger row's chain hash: SHA-256 over the previous hash, sequence number, time, chain name and `columns`
/// (kind, event id, system, day, dataset and body). The result is encoded so that it never looks like a resident ID number.
pub fn row_hash(previous_hash: &str, chain: &str, seq: i64, at: i64, columns: [&str; 6]) -> String {
    let prefix = [previous_hash.as_bytes(), &seq.to_be_bytes(), &at.to_be_bytes()].concat();
    unlike_numbers(&sha256(&framed(&prefix, std::iter::once(chain).chain(columns))))
}
