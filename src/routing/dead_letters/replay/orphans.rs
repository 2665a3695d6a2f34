//! Prevents orphaned dead letters. A record is parked behind a dead letter that was looked up at the start of its batch. If
//! that dead letter was discarded in the meantime, nothing would ever release the record, and it would block its key.

use crate::{DeadLetter, hold::FOLLOWERS, repository};
use db::{Error, Tx};
use ledger::Entry;

fn followers(dead_letters: &[DeadLetter]) -> impl Iterator<Item = &DeadLetter> {
    dead_letters.iter().filter(|dead_letter| {
        dead_letter.faults.first().is_some_and(|fault| FOLLOWERS.contains(&fault.code.to_string().as_str()))
    })
}

/// Takes the transaction-level lock that serialises discarding dead letters with parking newer messages behind them, so that
/// each sees the other's result. Take it before any row lock.
pub(super) async fn lock_dead_letters(tx: &mut Tx) -> Result<(), Error> {
    tx.lock_named("letters").await
}

/// Takes the lock that excludes concurrent discards, if any of `dead_letters` is parked only to keep its order behind an older
/// dead letter. Call it at the start of the transaction that stores them.
pub async fn lock_if_followers(tx: &mut Tx, dead_letters: &[DeadLetter]) -> Result<(), Error> {
    if followers(dead_letters).next().is_none() { Ok(()) } else { lock_dead_letters(tx).await }
}

/// Marks for replay those newly stored `dead_letters` that were parked only for ordering, if no other dead letter still blocks
/// their partition key. Returns audit ledger entries for the caller to append. All `dead_letters` must have the same stage and
/// receiver.
pub async fn release_orphans(tx: &mut Tx, dead_letters: &[DeadLetter]) -> Result<Vec<Entry>, Error> {
    let Some(DeadLetter { stage, subscription, .. }) = followers(dead_letters).next() else { return Ok(Vec::new()) };
    let stored: Vec<&DeadLetter> = followers(dead_letters).collect();
    let held = repository::held_by_others(tx, stage, subscription, &stored).await?;
    let free: Vec<&str> = followers(dead_letters)
        .map(|dead_letter| dead_letter.partition_key.as_str())
        .filter(|key| !held.contains(*key))
        .collect();
    if free.is_empty() { Ok(Vec::new()) } else { super::release_followers(tx, stage, subscription, free.into_iter()).await }
}
