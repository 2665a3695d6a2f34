//! What a caller leaves behind who stops waiting.

use std::time::Duration;

use store::Store;
use tokio::time::{sleep, timeout};

use crate::support::{
    postgres::Postgres,
    proxy::{Fault, Proxy},
};

/// A probe gave up while the server stalled. Its connection stayed inside the transaction, and after one failed statement it failed
/// all others.
#[tokio::test(flavor = "multi_thread")]
async fn a_begin_that_nobody_waits_for_leaves_no_transaction_open() {
    let url = Postgres::database().await;
    let (before, host) = url.split_once('@').unwrap();
    let (host, after) = host.split_once('/').unwrap();
    let proxy = Proxy::start(host).await;
    // One connection for everybody.
    let store = Store::open_with(&format!("{before}@{}/{after}", proxy.address()), 2).await.unwrap();
    let one = "SELECT CAST(1 AS BIGINT)";
    store.read(one, &[]).await.unwrap();
    // It is back in the pool, and has not rested so long that it would be asked first.
    sleep(Duration::from_millis(200)).await;
    proxy.set(Fault::Blackhole);
    assert!(timeout(Duration::from_millis(200), store.begin()).await.is_err());
    proxy.set(Fault::None);
    assert!(store.read("SELECT name FROM no_such_table", &[]).await.is_err());
    store.read(one, &[]).await.unwrap();
}
