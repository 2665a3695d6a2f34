//! A batch is published but its commit fails. The retry uses the person keys that are current then.

use bus::Queue;

use super::{
    Town, Word, merge, namesakes, payment,
    town::{PATIENCE, RECEIVER},
};
use crate::{
    store::{Db, on_both},
    support::eventually,
};

on_both! {
    a_merge_between_two_tries_is_told_to_who_has_the_first_copy
    a_merge_that_moved_no_record_of_the_batch_is_not_told_again
}

/// Routes one record, and makes the commit fail until `between` has run.
async fn tried_again(town: &Town, record: Word, between: impl Future<Output = ()>) -> String {
    let (store, queue) = (&town.desk.store, Queue::Deliver(RECEIVER.into()));
    let tries = async |more| {
        let copies = town.waiting(&queue).await + more;
        eventually(PATIENCE, "it is tried", async || town.waiting(&queue).await >= copies).await;
    };
    town.tell().await;
    store.write("ALTER TABLE owed RENAME TO away", &[]).await.unwrap();
    let fails = async {
        tries(1).await;
        between.await;
        // The attempt in progress may have resolved its keys before that.
        tries(2).await;
        store.write("ALTER TABLE away RENAME TO owed", &[]).await.unwrap();
    };
    tokio::join!(Box::pin(town.say(vec![record])), Box::pin(fails)).0.remove(0)
}

/// The receiver has no other record with that key, but must still learn of the merge.
async fn a_merge_between_two_tries_is_told_to_who_has_the_first_copy(db: Db) {
    let town = namesakes(db).await;
    let merged = async {
        merge(&town).await;
        town.desk.store.write("UPDATE identity_event SET published = 1", &[]).await.unwrap();
    };
    let event = tried_again(&town, payment("b", "m:1"), merged).await;
    town.agrees(&[(&event, "a/m:1")]).await;
    let merged = town.texts("SELECT id FROM identity_event", &[]).await.remove(0);
    town.desk.undo(&merged, "namesakes").await.unwrap();
    town.agrees(&[(&event, "b/m:1")]).await;
}

async fn a_merge_that_moved_no_record_of_the_batch_is_not_told_again(db: Db) {
    let town = namesakes(db).await;
    merge(&town).await;
    tried_again(&town, payment("a", "m:1"), async {}).await;
    assert_eq!(town.tell_once().await.unwrap(), 0);
}
