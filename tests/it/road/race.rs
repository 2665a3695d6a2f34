//! What others do while a batch is in hand: another partition has a word of the same object, whose partition key has changed, or an
//! operator gives a letter up or stops its replay.

use std::sync::Arc;

use async_trait::async_trait;
use bus::{Bus, Confirm, Message, embedded::EmbeddedBus};
use db::{RecordProjection, Store, Tx};
use dead_letters::{Filter, replay};
use futures_util::future::BoxFuture;
use ledger::{actor::Actor, verify::verify};
use model::event::Event;
use settings::keys::Keys;

use super::{
    Road,
    ends::{Said, said},
};
use crate::{
    store::{Db, on_both},
    support::meddled::meddled,
};

on_both! {
    an_object_that_another_partition_keeps_first_has_both_words
    a_record_follows_a_letter_that_is_given_up_while_it_is_routed
    a_delivery_follows_a_letter_that_is_given_up_during_its_batch
    a_replay_that_is_stopped_too_late_holds_nothing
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

/// Writes down the sequence of each event that it is shown.
struct Noted;

#[async_trait]
impl RecordProjection for Noted {
    fn follows(&self, _: &str) -> bool {
        true
    }

    async fn note(&self, tx: &mut Tx, _: &Keys, events: &[&Event]) -> Result<(), db::Error> {
        for event in events {
            tx.put("INSERT INTO noted (sequence) VALUES ($1)", [event.sequence.into()]).await?;
        }
        Ok(())
    }
}

async fn an_object_that_another_partition_keeps_first_has_both_words(db: Db) {
    let road = Road { registers: Arc::new([Box::new(Noted)]), ..Road::new(db, &["bank"]).await };
    road.store.write("CREATE TABLE noted (sequence BIGINT)", &[]).await.unwrap();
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
    road.run(&[said("P000001", 2, "2.00"), said("P000001", 6, "6.00")]).await;
    assert_eq!(sequences("noted").await, [6], "facts and registers hear of no word that is overtaken");
}

/// Gives up what is set aside now, whenever it is called.
async fn giving_up(road: &Road) -> impl Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static + use<> {
    let letters = replay::discardable(&road.store, &Filter::default()).await.unwrap();
    let all = (road.store.clone(), Arc::clone(&road.keys.ledger), letters);
    move || {
        let (store, key, letters) = all.clone();
        Box::pin(async move {
            replay::discard(&store, key, &letters, "given up").await.unwrap();
        })
    }
}

/// It was set aside behind a letter that had gone, and held its key for good.
async fn a_record_follows_a_letter_that_is_given_up_while_it_is_routed(db: Db) {
    let mut road = Road::new(db, &["bank"]).await;
    road.agree_on(&["bank"], "220105").await;
    let mut all = vec![Said { division: "220202000000", ..said("P000001", 1, "1.00") }];
    road.run(&all).await;
    all.extend(["P000001", "P000002", "P000003", "P000004", "P000005"].map(|payment| said(payment, 2, "2.00")));
    road.read(&all).await;
    let give_up = giving_up(&road).await;
    road.route_on(meddled(Arc::<EmbeddedBus>::clone(&road.bus), move |bus, messages| {
        let given_up = give_up();
        async move {
            given_up.await;
            bus.publish(messages).await
        }
    }))
    .await;
    road.settle().await;
    assert_eq!(road.books().await, "6 received, 5 delivered, 1 rejected");
}

async fn a_delivery_follows_a_letter_that_is_given_up_during_its_batch(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    let bank = road.receiver("bank");
    bank.refuse(&["P000001/1"]);
    let all = [said("P000001", 1, "1.00"), said("P000001", 2, "2.00"), said("P000002", 1, "1.00")];
    road.run(&all[..1]).await;
    road.read(&all).await;
    road.route().await;
    let give_up = giving_up(&road).await;
    *bank.meanwhile.lock().unwrap() = Some(give_up());
    road.settle().await;
    assert_eq!(
        (bank.log().as_str(), road.books().await.as_str()),
        ("P000002/1 P000001/2", "3 received, 2 delivered, 1 rejected")
    );
}

/// The letter stayed parked beside its receipt, and all later records of its key behind it.
async fn a_replay_that_is_stopped_too_late_holds_nothing(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    let bank = road.receiver("bank");
    bank.refuse(&["P000001/1"]);
    let all = [said("P000001", 1, "1.00"), said("P000001", 2, "2.00")];
    road.run(&all[..1]).await;
    bank.refuse(&[]);
    assert_eq!(road.replay(Filter::default()).await, 1);
    let (store, keys) = (road.store.clone(), road.keys.clone());
    *bank.meanwhile.lock().unwrap() = Some(Box::pin(async move {
        // As if the bus had not confirmed it yet.
        while store.write("UPDATE dead SET state = 'replaying' WHERE state = 'underway'", &[]).await.unwrap() == 0 {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        replay::stop(&store, Actor::new("li", &keys)).await.unwrap();
    }));
    road.settle().await;
    road.run(&all).await;
    assert_eq!((bank.log().as_str(), road.books().await.as_str()), ("P000001/1 P000001/2", "2 received, 2 delivered"));
}
