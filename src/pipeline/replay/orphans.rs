//! A record is set aside behind a letter that was looked up when its batch began. If that letter has been given up since, nothing
//! would ever let the record follow, and it would hold its key.

use std::collections::BTreeSet;

use store::{
    Arg, Error, Tx,
    dead::{Letter, hold::FOLLOWERS},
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
    let sql = "SELECT DISTINCT partition_key FROM dead WHERE partition_key IN (SELECT value ->> 0 FROM {rows}) AND stage = $2 \
               AND subscription = $3 AND state IN ('parked', 'replaying', 'underway') AND id NOT IN (SELECT value ->> 1 FROM {rows})";
    let filed = Arg::rows(followers(letters).map(|letter| (&letter.partition_key, &letter.id)));
    let held = tx.read(sql, &[filed, stage.as_str().into(), subscription.as_str().into()]).await?;
    let held: BTreeSet<&str> = held.iter().map(|row| row.str(0)).collect();
    let free: Vec<&str> =
        followers(letters).map(|letter| letter.partition_key.as_str()).filter(|key| !held.contains(key)).collect();
    if free.is_empty() { Ok(Vec::new()) } else { super::follow(tx, stage, subscription, free.into_iter()).await }
}
