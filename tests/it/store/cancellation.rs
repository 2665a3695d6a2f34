//! The state of pooled connections after a caller cancels a query.

use std::time::Duration;

use db::Store;
use tokio::time::{sleep, timeout};

use crate::support::{
    lock_order::waiting,
    postgres::Postgres,
    proxy::{Fault, Proxy},
};

const ONE: &str = "SELECT CAST(1 AS BIGINT)";
const MOMENT: Duration = Duration::from_millis(200);

/// A database handle with one shared connection. The connection is back in the pool, but not idle long enough to be
/// health-checked.
async fn behind_a_proxy(url: &str) -> (Store, Proxy) {
    let (before, host) = url.split_once('@').unwrap();
    let (host, after) = host.split_once('/').unwrap();
    let proxy = Proxy::start(host).await;
    let store = Store::open_with(&format!("{before}@{}/{after}", proxy.address()), 2).await.unwrap();
    store.read(ONE, &[]).await.unwrap();
    sleep(MOMENT).await;
    (store, proxy)
}

/// Otherwise the connection would stay in the transaction, and one failed statement would fail all later ones.
#[tokio::test(flavor = "multi_thread")]
async fn cancelled_begin_leaves_no_open_transaction() {
    let (store, proxy) = behind_a_proxy(&Postgres::database().await).await;
    proxy.set(Fault::Blackhole);
    assert!(timeout(MOMENT, store.begin()).await.is_err());
    proxy.set(Fault::None);
    assert!(store.read("SELECT name FROM no_such_table", &[]).await.is_err());
    store.read(ONE, &[]).await.unwrap();
}

/// Otherwise silent connections would fill the pool until the kernel times them out.
#[tokio::test(flavor = "multi_thread")]
async fn silent_connection_is_replaced() {
    let url = Postgres::database().await;
    let in_a_read = async {
        let (store, proxy) = behind_a_proxy(&url).await;
        proxy.silence();
        assert!(timeout(MOMENT, store.read(ONE, &[])).await.is_err());
        store.read(ONE, &[]).await.unwrap();
    };
    // Send more than the socket buffers hold, so that not even a close message can be sent.
    let in_a_transaction = async {
        let (store, proxy) = behind_a_proxy(&url).await;
        let (mut tx, sql) = (store.begin().await.unwrap(), "SELECT CAST(length($1) AS BIGINT)");
        tx.read(sql, &["x".into()]).await.unwrap();
        proxy.silence();
        assert!(timeout(MOMENT, tx.read(sql, &["x".repeat(16 << 20).into()])).await.is_err());
        drop(tx);
        store.read(ONE, &[]).await.unwrap();
    };
    let while_idle = async {
        let (store, proxy) = behind_a_proxy(&url).await;
        proxy.silence();
        sleep(Duration::from_secs(1)).await;
        store.read(ONE, &[]).await.unwrap();
    };
    tokio::join!(Box::pin(in_a_read), Box::pin(in_a_transaction), Box::pin(while_idle));
}

/// Its session would keep waiting, and so would the session of every replacement.
#[tokio::test(flavor = "multi_thread")]
async fn connection_waiting_for_a_lock_is_not_replaced() {
    tokio::join!(Box::pin(assert_connection_is_kept("on")), Box::pin(assert_connection_is_kept("off")));
}

async fn assert_connection_is_kept(tracked: &str) {
    let url = Postgres::database().await;
    let (other, name) = (Store::open(&url).await.unwrap(), url.rsplit_once('/').unwrap().1);
    other.write(&format!("ALTER DATABASE {name} SET track_activities = {tracked}"), &[]).await.unwrap();
    let store = Store::open_with(&url, 2).await.unwrap();
    let mut holder = other.begin().await.unwrap();
    holder.lock_named("one").await.unwrap();
    let (mut tx, session) = (store.begin().await.unwrap(), "SELECT CAST(pg_backend_pid() AS BIGINT)");
    let before = tx.read(session, &[]).await.unwrap()[0].int(0);
    tokio::select! {
        _ = Box::pin(tx.lock_named("one")) => panic!("the lock should be held by the other session"),
        () = Box::pin(waiting(&other, 1)) => {}
    }
    drop(tx);
    sleep(Duration::from_secs(6)).await;
    holder.commit().await.unwrap();
    assert_eq!(store.read(session, &[]).await.unwrap()[0].int(0), before, "track_activities = {tracked}");
}

/// Without keepalives, a disconnected client keeps its locks for two hours.
#[tokio::test]
async fn sessions_enable_tcp_keepalives() {
    let store = Store::open(&Postgres::database().await).await.unwrap();
    assert_eq!(store.read("SELECT current_setting('tcp_keepalives_idle')", &[]).await.unwrap()[0].text(0), "30");
}
