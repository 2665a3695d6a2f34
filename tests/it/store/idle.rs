//! Idle loops wake up for their own work only.

use std::time::Duration;

use db::WorkQueries;
use futures_util::FutureExt;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{Db, on_both};

const TIMEOUT: Duration = Duration::from_secs(60);
const TASKS: WorkQueries = &["SELECT MAX(n) FROM task WHERE owner = $1", "SELECT MAX(n) FROM task WHERE owner = 'everyone'"];
const LARGE_TASKS: WorkQueries = &["SELECT n FROM task WHERE n > 100 ORDER BY n LIMIT 1"];

on_both! {
    a_loop_wakes_for_its_own_work_or_a_failure
}

async fn a_loop_wakes_for_its_own_work_or_a_failure(db: Db) {
    let (store, cancel) = (db.open().await, CancellationToken::new());
    store.write("CREATE TABLE task (owner TEXT, n BIGINT)", &[]).await.unwrap();
    let [mut first, mut second, mut large] = [(TASKS, "first"), (TASKS, "second's"), (LARGE_TASKS, "")]
        .map(|(queries, name)| store.wait_for_work(queries, name, &cancel));
    assert_eq!([&mut first, &mut second, &mut large].map(FutureExt::now_or_never), [None; 3]);

    store.write("INSERT INTO task VALUES ('second''s', 0)", &[]).await.unwrap();
    timeout(TIMEOUT, second).await.unwrap();
    assert_eq!([&mut first, &mut large].map(FutureExt::now_or_never), [None; 2]);

    store.write("INSERT INTO task VALUES ('everyone', 1)", &[]).await.unwrap();
    timeout(TIMEOUT, first).await.unwrap();
    assert_eq!((&mut large).now_or_never(), None);

    store.write("DROP TABLE task", &[]).await.unwrap();
    timeout(TIMEOUT, large).await.unwrap();
}
