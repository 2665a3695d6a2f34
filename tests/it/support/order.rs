//! Two pieces of work that overlap on PostgreSQL, in a known order.

use std::time::Duration;

use db::Store;

use super::eventually;

/// Waits until so many sessions of this database wait for a lock.
pub async fn waiting(store: &Store, sessions: i64) {
    let sql = "SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
    eventually(Duration::from_secs(20), "they wait", async || store.read(sql, &[]).await.unwrap()[0].int(0) == sessions).await;
}

/// The first goes as far as the rows that `rows` selects, then the second as far as it can; then both go on.
pub async fn overlap<A, B>(store: &Store, rows: &str, first: impl Future<Output = A>, second: impl Future<Output = B>) -> (A, B) {
    let mut holder = store.begin().await.unwrap();
    holder.read(&format!("{rows} FOR UPDATE"), &[]).await.unwrap();
    let behind = async {
        waiting(store, 1).await;
        second.await
    };
    let lets_go = async {
        waiting(store, 2).await;
        holder.commit().await.unwrap();
    };
    let (one, other, ()) = tokio::join!(Box::pin(first), Box::pin(behind), Box::pin(lets_go));
    (one, other)
}
