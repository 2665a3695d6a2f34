//! Appends to a hash chain of the ledger, in the transaction of the work that it records.

use std::sync::Arc;

use ed25519_dalek::SigningKey;
use serde::Serialize;

use crate::{
    Entry,
    pack_index::PackIndex,
    packed,
    repository::chains::{self, NewRows, WriterHead},
    row::PACK_KIND,
    unverified_head,
};
use db::{Store, Tx, pack::Pack};
use model::clock;

pub use crate::{
    row::{GENESIS, row_hash},
    signature::head_text,
};

/// Rows between two checkpoints of a chain.
const CHECKPOINT_EVERY: i64 = 1000;

/// The writer of one ledger chain. A concurrent second writer makes this one's commit fail instead of forking the chain.
pub struct Chain {
    name: String,
    key: Arc<SigningKey>,
    /// The sequence number of the committed head.
    seq: i64,
    hash: String,
    /// Whether the head was not signed by this writer's key.
    is_foreign: bool,
    /// The head after the appends of the current, uncommitted transaction.
    pending: Option<(i64, String)>,
    checkpointed: i64,
    written: i64,
    packs: bool,
}

impl Chain {
    pub async fn open(store: &Store, name: &str, key: Arc<SigningKey>) -> Result<Self, db::Error> {
        let mut chain = Self::empty(name, key);
        chain.reload(store).await?;
        Ok(chain)
    }

    fn empty(name: &str, key: Arc<SigningKey>) -> Self {
        Self {
            name: name.to_owned(),
            key,
            seq: 0,
            hash: GENESIS.to_owned(),
            is_foreign: false,
            pending: None,
            checkpointed: 0,
            written: 0,
            packs: false,
        }
    }

    /// Sets whether large appends are stored as packs, each a single table row with up to 128 compressed ledger entries. Used
    /// for the routing and delivery chains, whose entries SQL queries never inspect.
    #[must_use]
    pub fn packing(self, packs: bool) -> Self {
        Self { packs, ..self }
    }

    /// Discards uncommitted appends and reloads the head (last sequence number and hash) of this ledger chain from the
    /// database. Call it after a failed transaction.
    pub async fn reload(&mut self, store: &Store) -> Result<(), db::Error> {
        // Reset first. The read may fail too, and without a head row nothing would reject an uncommitted head.
        self.rolled_back();
        self.continue_from(chains::head(store, &self.name).await?);
        Ok(())
    }

    /// Locks the chain until `tx` ends, and continues from its stored head. Writers that share a chain call it before they append.
    ///
    /// # Errors
    /// The database failed.
    pub async fn lock(&mut self, tx: &mut Tx) -> Result<(), db::Error> {
        self.continue_from(chains::lock_or_create_head(tx, &self.name).await?);
        Ok(())
    }

    /// Makes this writer append after `head`, the ledger chain's stored last sequence number and hash, and discards uncommitted
    /// appends. It also notes whether another key signed `head`. With `None`, the writer keeps its current head.
    fn continue_from(&mut self, head: Option<WriterHead>) {
        if let Some(head) = head {
            self.is_foreign = unverified_head::is_foreign(&self.key, &self.name, &head);
            (self.seq, self.hash) = (head.seq, head.hash);
        }
        self.rolled_back();
    }

    /// Discards the ledger entries appended in a transaction that was rolled back, so that the work can be retried. Does not
    /// reload the chain's head, because another writer may have done the same work.
    pub fn rolled_back(&mut self) {
        self.checkpointed = self.seq - self.seq % CHECKPOINT_EVERY;
        self.pending = None;
    }

    /// Appends `entries` to this hash chain of the audit ledger and signs its new head, within `tx`. Call [`Self::committed`]
    /// after the transaction has committed, or [`Self::reload`] if it failed.
    pub async fn append<B: Serialize + Sync>(&mut self, tx: &mut Tx, entries: &[Entry<B>]) -> Result<(), db::Error> {
        if entries.is_empty() {
            return Ok(());
        }
        let at = clock::millis();
        let (old, hash) = self.pending.clone().unwrap_or_else(|| (self.seq, self.hash.clone()));
        let mut appended =
            PendingRows { chain: &self.name, at, seq: old, hash, rows: NewRows::default(), pack_index: PackIndex::default() };
        let is_foreign = self.is_foreign && self.pending.is_none();
        if is_foreign {
            appended.add_rows(&[unverified_head::entry()]);
        }
        for entries in entries.chunks(packed::MAX_ENTRIES) {
            if self.packs && entries.len() >= packed::MIN_ENTRIES {
                appended.add_pack(entries)?;
            } else {
                appended.add_rows(entries);
            }
        }
        let PendingRows { seq, hash, rows, pack_index, .. } = appended;
        chains::insert_rows(tx, &self.name, at, rows).await?;
        pack_index.write(tx, &self.name).await?;
        if is_foreign {
            Box::pin(unverified_head::save_checkpoint(tx, &self.name, old, at)).await?;
        }
        self.move_head(tx, old, seq, &hash, at).await?;
        (self.pending, self.written) = (Some((seq, hash)), at);
        Ok(())
    }

    /// Returns the timestamp of the last appended rows, in Unix milliseconds.
    pub fn written(&self) -> i64 {
        self.written
    }

    async fn move_head(&mut self, tx: &mut Tx, old: i64, seq: i64, hash: &str, at: i64) -> Result<(), db::Error> {
        let signature = unverified_head::signature(&self.key, &self.name, seq, hash);
        let head = WriterHead { seq, hash: hash.to_owned(), signature };
        chains::move_head(tx, &self.name, old, &head).await?;
        if seq - self.checkpointed >= CHECKPOINT_EVERY {
            self.checkpointed = seq;
            chains::insert_checkpoint(tx, &self.name, head, at).await?;
        }
        Ok(())
    }

    /// Makes the pending appends the new head. Call it after the transaction has committed.
    pub fn committed(&mut self) {
        if let Some((seq, hash)) = self.pending.take() {
            (self.seq, self.hash, self.is_foreign) = (seq, hash, false);
        }
    }
}

/// The table rows being built for one append.
struct PendingRows<'c> {
    chain: &'c str,
    at: i64,
    seq: i64,
    hash: String,
    rows: NewRows,
    pack_index: PackIndex,
}

impl PendingRows<'_> {
    /// Advances the chain's sequence number and hash by one ledger entry. Returns its columns: kind, event id, system, day,
    /// dataset and body. `text` is the buffer that the body is serialized into.
    fn next<'e, B: Serialize>(&mut self, entry: &'e Entry<B>, text: &'e mut Vec<u8>) -> [&'e str; 6] {
        text.clear();
        let body =
            serde_json::to_writer(&mut *text, &entry.body).ok().and_then(|()| str::from_utf8(text).ok()).unwrap_or_default();
        let columns = [entry.kind.as_str(), &entry.event_id, &entry.system, &entry.bookdate, &entry.dataset, body];
        self.seq += 1;
        self.hash = row_hash(&self.hash, self.chain, self.seq, self.at, columns);
        columns
    }

    fn row(&mut self, columns: [&str; 6]) {
        self.rows.push(self.seq, columns, &self.hash);
    }

    fn add_rows<B: Serialize>(&mut self, entries: &[Entry<B>]) {
        let mut text = Vec::new();
        for entry in entries {
            let columns = self.next(entry, &mut text);
            self.row(columns);
        }
    }

    fn add_pack<B: Serialize>(&mut self, entries: &[Entry<B>]) -> Result<(), db::Error> {
        let (previous_hash, mut lines, mut text) = (self.hash.clone(), Pack::default(), Vec::new());
        for entry in entries {
            self.next(entry, &mut text).iter().try_for_each(|column| lines.push(column.as_bytes()))?;
        }
        self.row([PACK_KIND, "", "", "", "", &packed::body(&previous_hash, &lines)?]);
        self.pack_index.add(self.seq, entries.iter().map(|entry| entry.event_id.as_str()));
        Ok(())
    }
}

/// Appends `entries` to the audit ledger chain `name`, which several processes share, in the caller's transaction. Writers wait
/// for a lock instead of failing at commit. Uses no second connection, because waiting writers may hold all others.
///
/// # Errors
/// The database failed.
pub async fn append_shared(key: &Arc<SigningKey>, tx: &mut Tx, name: &str, entries: &[Entry]) -> Result<(), db::Error> {
    if entries.is_empty() {
        return Ok(());
    }
    let mut chain = Chain::empty(name, Arc::clone(key));
    chain.lock(tx).await?;
    chain.append(tx, entries).await
}
