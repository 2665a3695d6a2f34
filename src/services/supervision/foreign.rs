//! Statements on the tables of other crates.

use db::{Arg, Backend, Error, Store, Tx};

// identity

const NEXT_RULES_REVISION: &str = "INSERT INTO identity_turn (name, turn) VALUES ('rules', 1) \
     ON CONFLICT (name) DO UPDATE SET turn = identity_turn.turn + 1";

/// Returns the counter of saved supervision results, which rule engines use for optimistic locking.
///
/// # Errors
/// The database failed.
pub async fn rules_revision(store: &Store) -> Result<i64, Error> {
    let sql = "SELECT turn FROM identity_turn WHERE name = 'rules'";
    Ok(store.read(sql, &[]).await?.first().map_or(0, |row| row.int(0)))
}

/// Increments the counter of saved supervision results, and so locks it until commit.
///
/// # Errors
/// The database failed.
pub async fn increment_rules_revision(tx: &mut Tx) -> Result<(), Error> {
    tx.put(NEXT_RULES_REVISION, Vec::new()).await
}

/// Increments the counter of saved supervision results if it is still `expected`, and returns whether it was.
///
/// # Errors
/// The database failed.
pub async fn increment_rules_revision_from(tx: &mut Tx, expected: i64) -> Result<bool, Error> {
    Ok(tx.execute(&format!("{NEXT_RULES_REVISION} WHERE identity_turn.turn = $1"), &[expected.into()]).await? > 0)
}

/// A merge that supervision has not processed yet.
pub struct UnsupervisedMerge {
    pub old_key: String,
    pub new_key: String,
}

/// Lists up to `limit` merges that supervision has not processed yet.
///
/// # Errors
/// The database failed.
pub async fn unsupervised_merges(store: &Store, limit: i64) -> Result<Vec<UnsupervisedMerge>, Error> {
    let sql = "SELECT old_key, new_key FROM person_redirect WHERE looked = 0 ORDER BY old_key LIMIT $1";
    Ok(store
        .read(sql, &[limit.into()])
        .await?
        .iter()
        .map(|row| UnsupervisedMerge { old_key: row.text(0), new_key: row.text(1) })
        .collect())
}

/// Marks merges as processed by supervision.
///
/// # Errors
/// The database failed.
pub async fn mark_merges_supervised(tx: &mut Tx, merges: &[UnsupervisedMerge]) -> Result<(), Error> {
    let sql = "UPDATE person_redirect SET looked = 1 WHERE old_key IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Arg::rows(merges.iter().map(|merge| &merge.old_key))]).await?;
    Ok(())
}

/// A split that supervision has not processed yet.
pub struct UnsupervisedSplit {
    pub id: String,
    pub person_key: String,
    pub other_key: String,
}

/// Lists up to `limit` splits that supervision has not processed yet.
///
/// # Errors
/// The database failed.
pub async fn unsupervised_splits(store: &Store, limit: i64) -> Result<Vec<UnsupervisedSplit>, Error> {
    let sql = "SELECT id, person_key, other_key FROM identity_event WHERE looked = 0 AND kind = 'person.split' LIMIT $1";
    let rows = store.read(sql, &[limit.into()]).await?;
    Ok(rows.iter().map(|row| UnsupervisedSplit { id: row.text(0), person_key: row.text(1), other_key: row.text(2) }).collect())
}

/// Marks splits as processed by supervision. On PostgreSQL, skips splits that are being published, because the publisher locks
/// the same rows in a different order. They are processed again later.
///
/// # Errors
/// The database failed.
pub async fn mark_splits_supervised(tx: &mut Tx, splits: &[UnsupervisedSplit]) -> Result<(), Error> {
    const SKIP_LOCKED: &str =
        " AND EXISTS (SELECT 1 FROM identity_event e WHERE e.id = value ->> 0 FOR NO KEY UPDATE SKIP LOCKED)";
    let sql = "UPDATE identity_event SET looked = 1 FROM {rows} WHERE identity_event.id = value ->> 0";
    let skip_locked = if tx.backend() == Backend::Postgres { SKIP_LOCKED } else { "" };
    tx.execute(&format!("{sql}{skip_locked}"), &[Arg::rows(splits.iter().map(|split| &split.id))]).await?;
    Ok(())
}
