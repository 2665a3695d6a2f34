//! Deliveries that are parked while merges and splits overtake them. The receiver applies each change once, in arrival order.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use bus::Queue;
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
    town::{RECEIVER, TIMEOUT, Town},
};
use crate::{
    store::{Db, on_both},
    support::eventually,
};

on_both! {
    payment_replayed_after_a_merge_has_the_surviving_key
    payment_replayed_after_a_split_has_the_right_person
    replayed_payment_keeps_its_key_while_key_changes_are_parked
}

const PAYMENT: &str = "assistance-payment.upsert";

#[derive(Default)]
struct ReceiverState {
    /// The event types that the receiver rejects.
    refuses: &'static [&'static str],
    /// The payee key of each payment, by event ID.
    payees: BTreeMap<String, String>,
}

impl ReceiverState {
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
struct Partner(Arc<Mutex<ReceiverState>>);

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
        let (partner, cancel) =
            (Self(Arc::new(Mutex::new(ReceiverState { refuses, ..ReceiverState::default() }))), CancellationToken::new());
        let worker = Worker {
            subscription: RECEIVER.into(),
            lane: Lane::new(RECEIVER.into(), Box::new(partner.clone()), Settings::default()),
            outbox: town.router.outbox.clone(),
            store: town.stewardship.store.clone(),
            keys: town.stewardship.keys.clone(),
            agreements: Arc::clone(&town.agreements),
            probe: None,
            prefetch: 64,
            linger: Linger::fixed(Duration::ZERO),
            control: ControlView::default(),
        };
        tokio::spawn(replay::run(worker.outbox.clone(), worker.store.clone(), worker.keys.clone(), cancel.clone()));
        tokio::spawn(worker.run(cancel.clone()));
        (partner, cancel.drop_guard())
    }

    /// Publishes all pending notifications and waits until the lane is idle.
    async fn catch_up(&self, town: &Town) {
        while notify::pending(&town.stewardship.store).await.unwrap() {
            town.notify_once().await.unwrap();
        }
        eventually(TIMEOUT, "the lane is done", async || town.waiting(&Queue::Deliver(RECEIVER.into())).await == 0).await;
    }

    /// Replays the parked deliveries, and asserts that each payment is under the person of its record.
    async fn replay_and_verify(&self, town: &Town, events: &[String], records: &[&str]) {
        self.catch_up(town).await;
        self.0.lock().unwrap().refuses = &[];
        let open = async || town.texts("SELECT id FROM dead WHERE state <> 'replayed'", &[]).await;
        let parked = open().await;
        assert!(
            replay::request(&town.stewardship.store, Arc::clone(&town.stewardship.keys.ledger), &parked, "again").await.unwrap()
                > 0
        );
        eventually(TIMEOUT, "all are through", async || open().await.is_empty()).await;
        for (event, record) in events.iter().zip(records) {
            let owner = town.owner(record).await;
            assert_eq!(self.0.lock().unwrap().payees[event], owner.as_str(), "{record}");
        }
    }
}

async fn payment_replayed_after_a_merge_has_the_surviving_key(db: Db) {
    let town = namesakes(db).await;
    let events = town.route(vec![payment("a", "m:1"), payment("b", "m:1")]).await;
    let (partner, _running) = Partner::of(&town, &[PAYMENT]);
    partner.catch_up(&town).await;
    merge(&town).await;
    partner.replay_and_verify(&town, &events, &["a/m:1", "b/m:1"]).await;
}

async fn payment_replayed_after_a_split_has_the_right_person(db: Db) {
    let town = namesakes(db).await;
    let merged = merge(&town).await;
    let events = town.route(vec![payment("a", "m:1"), payment("b", "m:1")]).await;
    let (partner, _running) = Partner::of(&town, &[PAYMENT]);
    partner.catch_up(&town).await;
    town.stewardship.undo(&merged, "namesakes").await.unwrap();
    partner.replay_and_verify(&town, &events, &["a/m:1", "b/m:1"]).await;
}

/// With its current key, the replayed merge would move the payment to the namesake, and the split does not list it.
async fn replayed_payment_keeps_its_key_while_key_changes_are_parked(db: Db) {
    let town = Town::new(db).await;
    // The older key stays.
    for (system, number, home) in
        [("a", NUMBERS[0], HOMES[0]), ("b", NUMBERS[1], HOMES[1]), ("c", "220171201001010140", HOMES[2])]
    {
        town.route(vec![person(system, "m:1", [number, home, ""])]).await;
    }
    let (events, original_key) = (town.route(vec![payment("c", "m:1")]).await, town.owner("b/m:1").await);
    let (partner, _running) = Partner::of(&town, &[PAYMENT, "person.merged", "person.split"]);
    let merged = merge(&town).await;
    assert_ne!(town.owner("b/m:1").await, original_key);
    town.stewardship.undo(&merged, "namesakes").await.unwrap();
    partner.catch_up(&town).await;
    town.stewardship.merge(&original_key, &town.owner("c/m:1").await, "one person", false).await.unwrap();
    assert_eq!(town.owner("c/m:1").await, original_key);
    partner.replay_and_verify(&town, &events, &["c/m:1"]).await;
}
