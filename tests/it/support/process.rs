//! Fake hub processes that exist only as heartbeats in the database.

use db::{
    Store,
    process::{self, Process},
};
use settings::keys::Keys;

/// Writes the heartbeat of a process with these keys, valid for ten minutes.
pub async fn runs_with(store: &Store, keys: &Keys) {
    let (id, mut tx) = (process::digest_of(keys), store.begin().await.unwrap());
    let plans = [(process::KEYS.to_owned(), id.clone())].into();
    process::write_heartbeat(&mut tx, &Process { id: id.clone(), plans, ..Process::default() }).await.unwrap();
    tx.execute("UPDATE process SET seen_at = seen_at + 600000 WHERE id = $1", &[id.into()]).await.unwrap();
    tx.commit().await.unwrap();
}
