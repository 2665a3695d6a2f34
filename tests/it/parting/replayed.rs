//! Deliveries that are parked while merges and splits overtake them. The receiver applies each change once, in arrival order.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use bus::{Queue, embedded::EmbeddedBus};
use control::ControlView;
use dead_letters::replay;
use dispatcher::{
    NOT_A_DELIVERY,
    lane::{Lane, Settings},
    linger::Linger,
    worker::Worker,
};
use errors::Fault;
use identity::stewardship::notify;
use model::event::{ContentHash, Delivery, Outcome, Target};
use serde_json::Value;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    HOMES, NUMBERS, merge, namesakes, payment, person,
    town::{PATIENCE, RECEIVER, Town},
};
use crate::{
    store::{Db, on_both},
    support::eventually,
};

on_both! {
    a_payment_that_a_merge_has_passed_has_the_key_that_stays
    a_payment_that_a_split_has_passed_is_not_the_namesakes
    a_payment_is_not_ahead_of_changes_that_wait_behind_it
}

const PAYMENT: &str = "assistance-payment.upsert";

#[derive(Default)]
struct Books {
    /// The event types that the receiver rejects.
    refuses: &'static [&'static str],
    /// The payee key of each payment, by event ID.
    payees: BTreeMap<String, String>,
}

impl Books {
    fn take(&mut self, delivery: &Delivery) -> Outcome {
        if self.refuses.contains(&delivery.event.kind.as_str()) {
            return Outcome::Refused(Fault::new(NOT_A_DELIVERY, "not now"));
        }
        let event: Value = serde_json::from_slice(&delivery.event.to_bytes()).unwrap();
        let (id, record) = (delivery.event.id.as_str(), &event["data"]["record"]);
        let key = |name: &str| record[name].as_str().unwrap().to_owned();
        if delivery.event.kind == PAYMENT {
            assert_eq!(delivery.event.contenthash, ContentHash::of(record));
            self.payees.insert(id.to_owned(), key("payee_key"));
        }
        for (id, payee) in &mut self.payees {
            if record["retired_key"] == payee.as_str() {
                *payee = key("person_key");
            } else if record["events"].as_array().is_some_and(|events| events.iter().any(|event| event == id.as_str())) {
                *payee = key("split_key");
            }
        }
        Outcome::Delivered { receipt: "ok".to_owned() }
    }
}

#[derive(Clone)]
struct Partner(Arc<Mutex<Books>>);

#[async_trait]
impl Target for Partner {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        let mut state = self.0.lock().unwrap();
        batch.iter().map(|delivery| state.take(delivery)).collect()
    }
}

impl Partner {
    /// Starts the partner with its lane and the replay task.
    fn of(town: &Town, refuses: &'static [&'static str]) -> (Self, DropGuard) {
        let (partner, cancel) = (Self(Arc::new(Mutex::new(Books { refuses, ..Books::default() }))), CancellationToken::new());
        let worker = Worker {
            subscription: RECEIVER.into(),
            lane: Lane::new(RECEIVER.into(), Box::new(partner.clone()), Settings::default()),
            bus: Arc::<EmbeddedBus>::clone(&town.bus),
            store: town.desk.store.clone(),
            keys: town.desk.keys.clone(),
            agreements: Arc::clone(&town.agreements),
            child: None,
            prefetch: 64,
            linger: Linger::fixed(Duration::ZERO),
            orders: ControlView::default(),
        };
        tokio::spawn(replay::run(Arc::clone(&worker.bus), worker.store.clone(), worker.keys.clone(), cancel.clone()));
        tokio::spawn(worker.run(cancel.clone()));
        (partner, cancel.drop_guard())
    }

    /// Publishes all pending notifications and waits until the lane is idle.
    async fn hears(&self, town: &Town) {
        while notify::pending(&town.desk.store).await.unwrap() {
            town.tell_once().await.unwrap();
        }
        eventually(PATIENCE, "the lane is done", async || town.waiting(&Queue::Deliver(RECEIVER.into())).await == 0).await;
    }

    /// Replays the parked deliveries, and asserts that each payment is under the person of its record.
    async fn ends_with(&self, town: &Town, events: &[String], records: &[&str]) {
        self.hears(town).await;
        self.0.lock().unwrap().refuses = &[];
        let open = async || town.texts("SELECT id FROM dead WHERE state <> 'replayed'", &[]).await;
        let parked = open().await;
        assert!(replay::request(&town.desk.store, Arc::clone(&town.desk.keys.ledger), &parked, "again").await.unwrap() > 0);
        eventually(PATIENCE, "all are through", async || open().await.is_empty()).await;
        for (event, record) in events.iter().zip(records) {
            let owner = town.owner(record).await;
            assert_eq!(self.0.lock().unwrap().payees[event], owner.as_str(), "{record}");
        }
    }
}

async fn a_payment_that_a_merge_has_passed_has_the_key_that_stays(db: Db) {
    let town = namesakes(db).await;
    let events = town.say(vec![payment("a", "m:1"), payment("b", "m:1")]).await;
    let (partner, _running) = Partner::of(&town, &[PAYMENT]);
    partner.hears(&town).await;
    merge(&town).await;
    partner.ends_with(&town, &events, &["a/m:1", "b/m:1"]).await;
}

async fn a_payment_that_a_split_has_passed_is_not_the_namesakes(db: Db) {
    let town = namesakes(db).await;
    let merged = merge(&town).await;
    let events = town.say(vec![payment("a", "m:1"), payment("b", "m:1")]).await;
    let (partner, _running) = Partner::of(&town, &[PAYMENT]);
    partner.hears(&town).await;
    town.desk.undo(&merged, "namesakes").await.unwrap();
    partner.ends_with(&town, &events, &["a/m:1", "b/m:1"]).await;
}

/// With its current key, the replayed merge would move the payment to the namesake, and the split does not list it.
async fn a_payment_is_not_ahead_of_changes_that_wait_behind_it(db: Db) {
    let town = Town::new(db).await;
    // The older key stays.
    for (system, number, home) in
        [("a", NUMBERS[0], HOMES[0]), ("b", NUMBERS[1], HOMES[1]), ("c", "220171201001010140", HOMES[2])]
    {
        town.say(vec![person(system, "m:1", [number, home, ""])]).await;
    }
    let (events, original_key) = (town.say(vec![payment("c", "m:1")]).await, town.owner("b/m:1").await);
    let (partner, _running) = Partner::of(&town, &[PAYMENT, "person.merged", "person.split"]);
    let merged = merge(&town).await;
    assert_ne!(town.owner("b/m:1").await, original_key);
    town.desk.undo(&merged, "namesakes").await.unwrap();
    partner.hears(&town).await;
    town.desk.merge(&original_key, &town.owner("c/m:1").await, "one person", false).await.unwrap();
    assert_eq!(town.owner("c/m:1").await, original_key);
    partner.ends_with(&town, &events, &["c/m:1"]).await;
}
