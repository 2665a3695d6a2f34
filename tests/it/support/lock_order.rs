//! Interleaves two operations on PostgreSQL in a known order.

use std::time::Duration;

use db::Store;

use super::eventually;

/// Waits until this many sessions of the database are waiting for a lock.
pub async fn waiting(store: &Store, sessions: i64) {
    let sql = "SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
    eventually(Duration::from_secs(20), "the sessions wait for a lock", async || {
        store.read(sql, &[]).await.unwrap()[0].int(0) == sessions
    })
    .await;
}

/// Locks the rows that `rows` selects. Runs `first` until it blocks, then `second` until it blocks, and then releases both.
pub async fn overlap<A, B>(store: &Store, rows: &str, first: impl Future<Output = A>, second: impl Future<Output = B>) -> (A, B) {
    let mut holder = store.begin().await.unwrap();
    holder.read(&format!("{rows} FOR UPDATE"), &[]).await.unwrap();
    let delayed_second = async {
        waiting(store, 1).await;
        second.await
    };
    let release = async {
        waiting(store, 2).await;
        holder.commit().await.unwrap();
    };
    let (one, other, ()) = tokio::join!(Box::pin(first), Box::pin(delayed_second), Box::pin(release));
    (one, other)
}
