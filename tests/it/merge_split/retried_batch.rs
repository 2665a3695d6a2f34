//! A batch is published but its commit fails. The retry uses the person keys that are current then.

use bus::Queue;

use super::{
    SourceRecord, Town, merge, namesakes, payment,
    town::{RECEIVER, TIMEOUT},
};
use crate::{
    store::{Db, on_both},
    support::eventually,
};

on_both! {
    merge_between_two_attempts_reaches_receivers_of_the_first_copy
    merge_that_moved_no_record_of_the_batch_is_not_resent
}

/// Routes one record, and makes the commit fail until `between` has run.
async fn route_with_retry(town: &Town, record: SourceRecord, between: impl Future<Output = ()>) -> String {
    let (store, queue) = (&town.stewardship.store, Queue::Deliver(RECEIVER.into()));
    let tries = async |more| {
        let copies = town.waiting(&queue).await + more;
        eventually(TIMEOUT, "it is tried", async || town.waiting(&queue).await >= copies).await;
    };
    town.notify_all().await;
    store.write("ALTER TABLE owed RENAME TO away", &[]).await.unwrap();
    let fails = async {
        tries(1).await;
        between.await;
        // The attempt in progress may have resolved its keys before that.
        tries(2).await;
        store.write("ALTER TABLE away RENAME TO owed", &[]).await.unwrap();
    };
    tokio::join!(Box::pin(town.route(vec![record])), Box::pin(fails)).0.remove(0)
}

/// The receiver has no other record with that key, but must still learn of the merge.
async fn merge_between_two_attempts_reaches_receivers_of_the_first_copy(db: Db) {
    let town = namesakes(db).await;
    let merged = async {
        merge(&town).await;
        town.stewardship.store.write("UPDATE identity_event SET published = 1", &[]).await.unwrap();
    };
    let event = route_with_retry(&town, payment("b", "m:1"), merged).await;
    town.assert_assigned(&[(&event, "a/m:1")]).await;
    let merged = town.texts("SELECT id FROM identity_event", &[]).await.remove(0);
    town.stewardship.undo(&merged, "namesakes").await.unwrap();
    town.assert_assigned(&[(&event, "b/m:1")]).await;
}

async fn merge_that_moved_no_record_of_the_batch_is_not_resent(db: Db) {
    let town = namesakes(db).await;
    merge(&town).await;
    route_with_retry(&town, payment("a", "m:1"), async {}).await;
    assert_eq!(town.notify_once().await.unwrap(), 0);
}
