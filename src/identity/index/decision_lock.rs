//! The decision lock and counter that serialise changes to persons, and ordered timestamps for merges and splits.

use db::{Backend, Error, Store, Tx};
use model::clock;

/// Tolerated error of a merge or split timestamp, in milliseconds, from a long transaction or another server's clock.
pub(super) const CLOCK_SKEW_MS: i64 = 60_000;
/// Tolerated backward step of the clock, in milliseconds, while merges and splits are unpublished.
const MAX_CLOCK_STEP_BACK_MS: i64 = 2 * 86_400_000;

/// Takes the decision lock on PostgreSQL until the transaction ends, and reads the counter.
const LOCK_REVISION: &str = "SELECT turn FROM identity_turn WHERE name = 'index' FOR UPDATE";
/// Reads the decision counter. On SQLite this needs no lock, because the transaction is the only writer.
const SELECT_REVISION: &str = "SELECT turn FROM identity_turn WHERE name = 'index'";
const INCREMENT_REVISION: &str = "UPDATE identity_turn SET turn = turn + 1 WHERE name = 'index'";
const LOCK_HOUSEHOLDS: &str = "UPDATE identity_turn SET turn = turn + 1 WHERE name = 'households'";
const LAST_MERGE: &str = "SELECT id, at, turn FROM identity_event WHERE other_key = $1 AND COALESCE(kind = 'person.merged', FALSE) \
     ORDER BY at DESC LIMIT 1";

/// The ID, time and decision counter of a merge.
#[derive(Default)]
pub(super) struct Merge {
    pub id: String,
    pub at: i64,
    /// The decision counter. 0 for a merge made by an earlier version.
    pub revision: i64,
}

/// Returns the decision counter: the number of decisions so far.
pub(super) async fn current_revision(store: &Store) -> Result<i64, Error> {
    Ok(store.read(SELECT_REVISION, &[]).await?.first().map_or(0, |row| row.int(0)))
}

/// Takes the decision lock, waiting for other routers, and returns the decision counter.
pub(super) async fn lock(tx: &mut Tx) -> Result<i64, Error> {
    let sql = if tx.backend() == Backend::Postgres { LOCK_REVISION } else { SELECT_REVISION };
    Ok(tx.read(sql, &[]).await?.first().map_or(0, |row| row.int(0)))
}

/// Takes the decision lock and increments the counter, for a decision that will certainly change something.
pub(super) async fn lock_and_increment(tx: &mut Tx) -> Result<(), Error> {
    tx.execute(INCREMENT_REVISION, &[]).await.map(|_| ())
}

/// Takes the lock that serialises changes to households.
pub(super) async fn lock_households(tx: &mut Tx) -> Result<(), Error> {
    tx.execute(LOCK_HOUSEHOLDS, &[]).await.map(|_| ())
}

/// Returns the timestamp for a new merge or split, in Unix milliseconds.
///
/// Changes are published in timestamp order, so it is later than all earlier ones. That holds if clocks differ by up to
/// [`CLOCK_SKEW_MS`], and for unpublished changes also after the clock steps back by up to [`MAX_CLOCK_STEP_BACK_MS`].
pub(super) async fn next_timestamp(tx: &mut Tx) -> Result<i64, Error> {
    // Ignore timestamps further in the future, so that one wrong clock does not shift all later times.
    let sql = "SELECT COALESCE(MAX(at), 0) FROM identity_event WHERE published = 0 AND at < $1 \
               UNION ALL SELECT COALESCE(MAX(at), 0) FROM identity_event WHERE published = 1 AND at < $2";
    let now = clock::millis();
    let last = tx.read(sql, &[(now + MAX_CLOCK_STEP_BACK_MS).into(), (now + CLOCK_SKEW_MS).into()]).await?;
    Ok(last.iter().map(|row| row.int(0) + 1).fold(now, i64::max))
}

/// Returns the last merge that retired a key, or an empty default if there is none.
pub(super) async fn last_merge(tx: &mut Tx, retired: &str) -> Result<Merge, Error> {
    let rows = tx.read(LAST_MERGE, &[retired.into()]).await?;
    Ok(rows.first().map(|row| Merge { id: row.text(0), at: row.int(1), revision: row.int(2) }).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If the clock is set back, the undo of a merge must still be published after the merge.
    #[tokio::test]
    async fn a_new_change_is_ordered_after_unpublished_ones() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", folder.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        let (mut tx, tomorrow) = (store.begin().await.unwrap(), clock::millis() + 86_400_000);
        let sql = "INSERT INTO identity_event (id, kind, person_key, other_key, event_id, at, published) \
                   VALUES ($1, 'person.merged', 'a', 'b', '', $2, $3)";
        for (id, at, published) in [("waits", tomorrow, 0_i64), ("told", tomorrow + 5, 1), ("wild", tomorrow * 2, 0)] {
            tx.execute(sql, &[id.into(), at.into(), published.into()]).await.unwrap();
        }
        assert_eq!(next_timestamp(&mut tx).await.unwrap(), tomorrow + 1);
    }
}
