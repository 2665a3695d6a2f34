//! Two partitions have words of one object in hand: its partition key has changed between them.

use std::sync::Arc;

use base::envelope::Event;
use bus::{Bus, Confirm, Message, embedded::EmbeddedBus};
use store::{Store, ledger::verify::verify};

use super::{Road, ends::said};
use crate::{
    store::{Db, on_both},
    support::meddled::meddled,
};

on_both! {
    an_object_that_another_partition_keeps_first_has_both_words
}

/// While the copies of a batch are published, somebody else keeps a later word of each object.
async fn overtaken(store: Store, bus: Arc<dyn Bus>, messages: Vec<Message>) -> Vec<Confirm> {
    for message in &messages {
        let object = serde_json::from_slice::<Event>(&message.body).unwrap().object_id();
        let sql = "INSERT INTO fence (object_id, sequence, said, event_id) VALUES ($1, 5, 'upsert:other', 'other')";
        store.write(sql, &[object.into()]).await.unwrap();
    }
    bus.publish(messages).await
}

async fn an_object_that_another_partition_keeps_first_has_both_words(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    road.read(&[said("P000001", 2, "2.00")]).await;
    let (real, store) = (Arc::<EmbeddedBus>::clone(&road.bus), road.store.clone());
    road.route_on(meddled(real, move |bus, messages| overtaken(store.clone(), bus, messages))).await;
    road.deliver().await;
    assert_eq!(road.books().await, "1 received, 1 delivered", "its copy was out: it is no old news");
    let sequences = async |table: &str| {
        let rows = road.store.read(&format!("SELECT sequence FROM {table} ORDER BY sequence"), &[]).await.unwrap();
        rows.iter().map(|row| row.int(0)).collect::<Vec<_>>()
    };
    assert_eq!((sequences("fence").await, sequences("object_past").await), (vec![5], vec![2, 5]));
    let report = verify(&road.store, &road.keys.ledger.verifying_key()).await.unwrap();
    assert_eq!((report.rows, report.faults), (2, Vec::new()));
}
