//! Handles a chain head that the next writer's key did not sign: a forgery, or the work of another process during a key
//! rotation.
//!
//! The writer cannot tell which and must not stop, but its own signature would vouch for all earlier rows. So it saves that
//! head as a checkpoint, which verification checks and a key rotation re-signs. Its first row then refers to this checkpoint.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use ed25519_dalek::SigningKey;
use serde_json::json;

use crate::{
    Entry, Kind,
    repository::chains::{self, WriterHead},
    signature::sign,
};
use db::{Error, Tx};
use model::clock;

/// A signed head: public key, sequence number and hash.
type SignedHead = ([u8; 32], i64, String);

/// The last head that this process signed for each chain, with its signature.
static LAST: Mutex<BTreeMap<String, (SignedHead, String)>> = Mutex::new(BTreeMap::new());

/// Returns the hex signature of a ledger chain's head (last sequence number and hash). Reuses the last signature that this
/// process made for the chain, if head and key are unchanged.
pub(super) fn signature(key: &SigningKey, chain: &str, seq: i64, hash: &str) -> String {
    let head = (key.verifying_key().to_bytes(), seq, hash.to_owned());
    let last = LAST.lock().unwrap_or_else(PoisonError::into_inner).get(chain).cloned();
    if let Some((_, signature)) = last.filter(|(cached, _)| *cached == head) {
        return signature;
    }
    let signature = sign(key, chain, seq, hash);
    LAST.lock().unwrap_or_else(PoisonError::into_inner).insert(chain.to_owned(), (head, signature.clone()));
    signature
}

/// Returns whether the stored head of a ledger chain was not signed by `key`. False for an empty chain. Ed25519 is
/// deterministic, so signing again and comparing is enough.
pub(super) fn is_foreign(key: &SigningKey, chain: &str, head: &WriterHead) -> bool {
    head.seq != 0 && signature(key, chain, head.seq, &head.hash) != head.signature
}

/// Builds the `continued` ledger entry, which a writer appends first when it continues a chain whose head its own key did not
/// sign.
pub(super) fn entry() -> Entry {
    let (event_id, system, dataset) = (String::new(), String::new(), String::new());
    Entry { kind: Kind::Continued, event_id, system, bookdate: clock::iso_date(clock::today()), dataset, body: json!({}) }
}

/// Logs a warning that another key signed a ledger chain's head at `seq`, and keeps that head as a checkpoint dated `at`, so
/// that it can still be verified after the chain advances.
pub(super) async fn save_checkpoint(tx: &mut Tx, chain: &str, seq: i64, at: i64) -> Result<(), Error> {
    tracing::warn!(
        place = chain,
        "a ledger chain continues from a head that these keys did not sign: unless a key rotation is in progress, run \
         `civilhub ledger verify`"
    );
    chains::copy_head_to_checkpoint(tx, chain, seq, at).await
}
