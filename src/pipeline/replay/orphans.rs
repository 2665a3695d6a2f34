//! A record is set aside behind a letter that was looked up when its batch began. If that letter has been given up since, nothing
//! would ever let the record follow, and it would hold its key.

use store::{
    Arg, Error, Tx,
    dead::{
        Letter,
        hold::{self, FOLLOWERS},
    },
    ledger::Entry,
};

fn followers(letters: &[Letter]) -> impl Iterator<Item = &Letter> {
    letters
        .iter()
        .filter(|letter| letter.faults.first().is_some_and(|fault| FOLLOWERS.contains(&fault.code.to_string().as_str())))
}

/// Who gives letters up and who files followers must see what the other has done. Before any row is locked.
pub(super) async fn take_turn(tx: &mut Tx) -> Result<(), Error> {
    tx.take_turn("letters").await
}

/// At the beginning of the transaction that files these letters.
pub async fn before_filing(tx: &mut Tx, letters: &[Letter]) -> Result<(), Error> {
    if followers(letters).next().is_none() { Ok(()) } else { take_turn(tx).await }
}

/// When they are filed, all at one stage and for one receiver: those follow whose key has no other letter. Returns the ledger's rows about it.
pub async fn follow(tx: &mut Tx, letters: &[Letter]) -> Result<Vec<Entry>, Error> {
    let Some(Letter { stage, subscription, .. }) = followers(letters).next() else { return Ok(Vec::new()) };
    let filed = Arg::rows(followers(letters).map(|letter| (&letter.partition_key, &letter.id)));
    let held = hold::held_by_others(tx, stage, subscription, filed).await?;
    let free: Vec<&str> =
        followers(letters).map(|letter| letter.partition_key.as_str()).filter(|key| !held.contains(*key)).collect();
    if free.is_empty() { Ok(Vec::new()) } else { super::follow(tx, stage, subscription, free.into_iter()).await }
}
