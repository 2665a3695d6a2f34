//! Decisions about persons take turns, and merges and splits have times in their order.

use base::clock;
use store::{Backend, Error, Store, Tx};

/// Milliseconds by which the time of a merge or split may be off, by its long transaction or another server's clock.
pub(super) const SLACK: i64 = 60_000;
/// Milliseconds by which the clock may be set back while merges and splits wait to be told.
const SET_BACK: i64 = 2 * 86_400_000;

/// Whoever may make or change persons does so alone until the transaction ends.
const HOLD: &str = "SELECT turn FROM identity_turn WHERE name = 'index' FOR UPDATE";
/// SQLite has one writer, and this transaction is it.
const TURN: &str = "SELECT turn FROM identity_turn WHERE name = 'index'";
const NEXT_TURN: &str = "UPDATE identity_turn SET turn = turn + 1 WHERE name = 'index'";
const HOLD_HOUSEHOLDS: &str = "UPDATE identity_turn SET turn = turn + 1 WHERE name = 'households'";
const LAST_MERGE: &str = "SELECT id, at, turn FROM identity_event WHERE other_key = $1 AND COALESCE(kind = 'person.merged', FALSE) \
     ORDER BY at DESC LIMIT 1";

/// A merge, and when it was made.
#[derive(Default)]
pub(super) struct Merge {
    pub id: String,
    pub at: i64,
    /// 0 for one of an earlier version.
    pub turn: i64,
}

/// How many decisions there were so far.
pub(super) async fn last(store: &Store) -> Result<i64, Error> {
    Ok(store.read(TURN, &[]).await?.first().map_or(0, |row| row.int(0)))
}

/// Waits until no other router is in the middle of a decision. Answers how many decisions there were so far.
pub(super) async fn hold(tx: &mut Tx) -> Result<i64, Error> {
    let sql = if tx.backend() == Backend::Postgres { HOLD } else { TURN };
    Ok(tx.read(sql, &[]).await?.first().map_or(0, |row| row.int(0)))
}

/// The same for a decision that is certain to change something.
pub(super) async fn hold_to_change(tx: &mut Tx) -> Result<(), Error> {
    tx.execute(NEXT_TURN, &[]).await.map(|_| ())
}

/// Waits until nobody else files families.
pub(super) async fn hold_households(tx: &mut Tx) -> Result<(), Error> {
    tx.execute(HOLD_HOUSEHOLDS, &[]).await.map(|_| ())
}

/// The time of a merge or a split. They are told in its order, so it lies behind all before it, also where clocks differ by [`SLACK`],
/// and behind those that are not told yet after a step of [`SET_BACK`].
pub(super) async fn moment(tx: &mut Tx) -> Result<i64, Error> {
    // What a clock wrote that was wrong by more must not take all later times with it.
    let sql = "SELECT COALESCE(MAX(at), 0) FROM identity_event WHERE published = 0 AND at < $1 \
               UNION ALL SELECT COALESCE(MAX(at), 0) FROM identity_event WHERE published = 1 AND at < $2";
    let now = clock::millis();
    let last = tx.read(sql, &[(now + SET_BACK).into(), (now + SLACK).into()]).await?;
    Ok(last.iter().map(|row| row.int(0) + 1).fold(now, i64::max))
}

/// The last merge that retired a key; empty if none did.
pub(super) async fn last_merge(tx: &mut Tx, retired: &str) -> Result<Merge, Error> {
    let rows = tx.read(LAST_MERGE, &[retired.into()]).await?;
    Ok(rows.first().map(|row| Merge { id: row.text(0), at: row.int(1), turn: row.int(2) }).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After the clock was set back, the undoing of a merge was told before the merge.
    #[tokio::test]
    async fn a_change_lies_behind_those_that_wait_to_be_told() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", folder.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        let (mut tx, tomorrow) = (store.begin().await.unwrap(), clock::millis() + 86_400_000);
        let sql = "INSERT INTO identity_event (id, kind, person_key, other_key, event_id, at, published) \
                   VALUES ($1, 'person.merged', 'a', 'b', '', $2, $3)";
        for (id, at, told) in [("waits", tomorrow, 0_i64), ("told", tomorrow + 5, 1), ("wild", tomorrow * 2, 0)] {
            tx.execute(sql, &[id.into(), at.into(), told.into()]).await.unwrap();
        }
        assert_eq!(moment(&mut tx).await.unwrap(), tomorrow + 1);
    }
}
