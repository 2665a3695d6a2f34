//! Ledger roots: the heads of all chains at one moment, under one signature. A root reveals that a whole chain, or its tail
//! with all later signatures, was removed.
//!
//! Roots are stored in the database, so they are shared by all machines and roll back with a restore. Detecting the removal
//! of roots too requires a copy kept elsewhere with a trusted timestamp.

use std::collections::{BTreeMap, BTreeSet};

use ed25519_dalek::{Signer, SigningKey, VerifyingKey};

use crate::{
    archive,
    codes::{BROKEN, FORGED, TRUNCATED},
    page,
    repository::chains,
    signature::{check_signature, stored_roots},
};
use db::{Error, Store};
use errors::Fault;
use model::clock;
use settings::keys::Keys;

pub use crate::{repository::chains::ChainHead, signature::Root};

/// A chain, and the number of a row in it.
type RowRef<'a> = (&'a str, i64);

impl Root {
    /// Creates a ledger root: a signed snapshot of the last sequence number and hash of every chain. A chain head that the hub
    /// did not sign is left out, and its error is returned beside the root.
    ///
    /// # Errors
    /// The database failed.
    pub async fn take(store: &Store, keys: &Keys) -> Result<(Self, Vec<Fault>), Error> {
        let heads = chains::heads(store).await?;
        let (signers, mut chains, mut faults) = (keys.signers(), Vec::new(), Vec::new());
        for stored in heads {
            match check_signature(&stored, &signers) {
                Some(fault) => faults.push(fault),
                None => chains.push(stored.head),
            }
        }
        let root = Self { at: clock::rfc3339(clock::now()), chains, signature: String::new(), key: String::new() };
        Ok((root.signed(&keys.ledger), faults))
    }

    fn signed(self, key: &SigningKey) -> Self {
        let signature = hex::encode(key.sign(self.text().as_bytes()).to_bytes());
        Self { signature, key: hex::encode(key.verifying_key().as_bytes()), ..self }
    }

    /// Returns whether this snapshot of the ledger's chain heads should be stored. That is the case if it has a chain that
    /// `last`, the last stored snapshot, lacks. It is also the case if the heads have changed and `last` was taken on another
    /// day.
    fn is_due(&self, last: &Self) -> bool {
        let is_new = |head: &ChainHead| last.chains.iter().all(|previous| previous.chain != head.chain);
        self.chains.iter().any(is_new) || (self.chains != last.chains && self.at.get(..10) != last.at.get(..10))
    }

    fn line(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// Checks the audit ledger against `roots`, earlier signed snapshots of its chain heads. Returns errors for roots that none of
/// `keys` signed, and for recorded rows that are now missing or changed.
///
/// # Errors
/// The database failed.
pub async fn compare(roots: &[Root], store: &Store, keys: &[VerifyingKey]) -> Result<Vec<Fault>, Error> {
    let (signed, forged): (Vec<&Root>, Vec<&Root>) = roots.iter().partition(|root| root.is_signed(keys));
    let forgery = |root: &Root| {
        let fault = Fault::new(FORGED, format!("the signature of the root of {} does not match", root.at));
        fault.hint("the root was modified, or `keys.toml` does not belong to this database")
    };
    let mut faults: Vec<Fault> = forged.into_iter().map(forgery).collect();
    let heads = || signed.iter().flat_map(|root| root.chains.iter().map(move |head| (&root.at, head)));
    let hashes = hashes(store, heads().map(|(_, head)| (head.chain.as_str(), head.seq)).collect()).await?;
    for (at, head) in heads() {
        let fault = match hashes.get(&(head.chain.as_str(), head.seq)) {
            Some(Some(hash)) if *hash != head.hash => {
                Fault::new(BROKEN, format!("the row differs from the one recorded at {at}"))
            }
            Some(None) => Fault::new(TRUNCATED, format!("the chain had this row at {at}, but it is now missing")),
            _ => continue,
        };
        let hint = "compare with a backup from that time, and keep the database as evidence";
        faults.push(fault.in_file(&head.chain).at_row(head.seq.unsigned_abs()).hint(hint));
    }
    Ok(faults)
}

/// Stores a ledger root (a signed snapshot of all chain heads) if there is a new chain, or the heads changed and the last root
/// is from another day. Always returns the errors for heads that the hub did not sign.
///
/// Of concurrent callers, one succeeds. Earlier roots are never replaced, because they may prove a removed chain.
///
/// # Errors
/// The database failed.
pub async fn store_if_due(store: &Store, keys: &Keys) -> Result<Vec<Fault>, Error> {
    let (seq, last) = newest(store).await?;
    let (root, faults) = Root::take(store, keys).await?;
    if !root.chains.is_empty() && last.is_none_or(|last| root.is_due(&last)) {
        chains::insert_root(store, seq.saturating_add(1), root.line()).await?;
    }
    Ok(faults)
}

/// Returns the number and content of the last stored ledger root (a signed snapshot of all chain heads). The number is 0 if
/// none is stored, and the root is `None` if it is absent or damaged.
async fn newest(store: &Store) -> Result<(i64, Option<Root>), Error> {
    Ok(chains::newest_root(store).await?.map_or((0, None), |stored| (stored.seq, Root::parse(&stored))))
}

/// Returns the write time, in Unix milliseconds, of the oldest ledger row that `now`, a current snapshot of all chain heads,
/// covers and the last stored snapshot does not. Returns `None` if there is no such row.
///
/// # Errors
/// The database failed.
pub async fn uncovered_since(store: &Store, now: &Root) -> Result<Option<i64>, Error> {
    let stored = newest(store).await?.1.map(|root| root.chains).unwrap_or_default();
    let mut times = Vec::new();
    for head in &now.chains {
        let covered = stored.iter().find(|previous| previous.chain == head.chain).map_or(0, |previous| previous.seq);
        if covered < head.seq {
            times.extend(chains::write_time_after(store, &head.chain, covered).await?);
        }
    }
    Ok(times.into_iter().min())
}

/// During a key rotation, signs with `key` each stored ledger root (a snapshot of all chain heads) that `old_key` signed.
/// Returns their number.
pub async fn resign_roots(store: &Store, old_key: &VerifyingKey, key: &SigningKey) -> Result<u64, Error> {
    let mut count = 0;
    for (seq, root) in stored_roots(store, std::slice::from_ref(old_key)).await? {
        let Some(root) = root else { continue };
        count += chains::replace_root(store, seq, root.signed(key).line()).await?;
    }
    Ok(count)
}

/// Looks up the hashes of ledger rows, given as (chain, sequence number), in the database and the archive, reading each file
/// once. A missing row maps to `None`. An unreadable row is omitted, because its chain's verification reports it and must not
/// be aborted.
async fn hashes<'a>(store: &Store, rows: BTreeSet<RowRef<'a>>) -> Result<BTreeMap<RowRef<'a>, Option<String>>, Error> {
    let mut hashes = BTreeMap::new();
    for (chain, seq) in rows {
        let Some(lines) = readable(page::entries_after(store, chain, seq - 1, 1).await)? else { continue };
        hashes.insert((chain, seq), lines.into_iter().find(|line| line.seq == seq).map(|line| line.hash));
    }
    // Read the archive last, because rows may have been archived meanwhile.
    for part in archive::parts_with_errors(store).await?.0 {
        let is_in_part = |(chain, seq): &RowRef<'_>| *chain == part.chain && (part.first..=part.last).contains(seq);
        let wanted: Vec<RowRef<'a>> =
            hashes.iter().filter(|(row_ref, hash)| hash.is_none() && is_in_part(row_ref)).map(|(row_ref, _)| *row_ref).collect();
        if wanted.is_empty() {
            continue;
        }
        let lines = readable(part.lines(store).await)?;
        for row_ref in wanted {
            match &lines {
                Some(lines) => {
                    hashes.insert(row_ref, lines.iter().find(|line| line.seq == row_ref.1).map(|line| line.hash.clone()))
                }
                None => hashes.remove(&row_ref),
            };
        }
    }
    Ok(hashes)
}

fn readable<T>(read: Result<T, Error>) -> Result<Option<T>, Error> {
    match read {
        Err(Error::Incompatible(_)) => Ok(None),
        read => read.map(Some),
    }
}
