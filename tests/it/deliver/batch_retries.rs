//! A retried webhook batch keeps its members and its `webhook-id`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use db::Store;
use dispatcher::{
    egress,
    lane::{self, Lane, circuit::CircuitBackoff},
    webhook::response,
};
use errors::{Code, Fault};
use model::event::{Delivery, Outcome, Target};

use super::{
    code, delivered, deliveries, delivery,
    scripted::{Reply, Request, ScriptedHub},
};
use crate::support::hub::Backends;

const BATCHES: &str = "batch = true\ntimeout = '120s'";

/// Asserts that a receiver that deduplicates by `webhook-id` applies each of `events` events exactly once.
fn assert_applied_once(requests: &[Request], events: usize) {
    let mut by_id = BTreeMap::new();
    for request in requests {
        assert_eq!(*by_id.entry(&request.webhook_id).or_insert(&request.deliveries), &request.deliveries, "one id, two bodies");
    }
    let applied: Vec<&String> = by_id.into_values().flatten().collect();
    assert_eq!((applied.len(), applied.iter().collect::<BTreeSet<_>>().len()), (events, events), "{requests:?}");
}

/// Starts a hub whose webhook gives `reply` to the first request with several events, and to all requests after it.
async fn start_until_a_batch_fails(backends: &Backends, reply: Reply) -> (ScriptedHub, crate::support::program::Running) {
    let hub = ScriptedHub::new(backends, BATCHES).await;
    hub.set_persons(20);
    let mut has_failed = false;
    hub.reply_with(move |request| {
        has_failed |= request.deliveries.len() > 1;
        if has_failed { reply } else { Some((204, "")) }
    });
    let mut running = hub.start();
    hub.until(&mut running, "a batch is sent", async || hub.requests().iter().any(|request| request.deliveries.len() > 1)).await;
    (hub, running)
}

/// The probe after a failure must carry the whole batch under the same ID.
#[tokio::test]
async fn a_failed_batch_is_retried_unchanged() {
    let (hub, mut running) = start_until_a_batch_fails(&Backends::Embedded, Some((504, ""))).await;
    hub.set_persons(30);
    hub.reply_with(|_| Some((204, "")));
    hub.until(&mut running, "all events are delivered", async || hub.count("delivered").await == 30).await;
    assert_applied_once(&hub.requests(), 30);
}

async fn a_batch_survives_a_kill(backends: Backends) {
    let (hub, mut running) = start_until_a_batch_fails(&backends, None).await;
    hub.set_persons(30);
    hub.until(&mut running, "more events are received", async || hub.count("received").await == 30).await;
    let url = match &backends {
        Backends::Embedded => hub.sqlite_url(),
        Backends::Servers { postgres, .. } => postgres.clone(),
    };
    let store = Store::open_with(&url, 2).await.unwrap();
    let rows = async |table: &str| store.read(&format!("SELECT COUNT(*) FROM {table}"), &[]).await.unwrap()[0].int(0);
    hub.until(&mut running, "they are routed", async || rows("arrival").await == 30).await;
    drop(running);
    hub.reply_with(|_| Some((204, "")));
    let mut running = hub.start();
    hub.until(&mut running, "all events are delivered", async || hub.count("delivered").await == 30).await;
    assert_applied_once(&hub.requests(), 30);
    assert_eq!(rows("webhook_batch").await, 0, "delivered batches are removed");
}

#[tokio::test]
async fn a_batch_in_flight_survives_a_kill_on_the_embedded_bus() {
    a_batch_survives_a_kill(Backends::Embedded).await;
}

#[tokio::test]
async fn a_batch_in_flight_survives_a_kill_on_rabbitmq() {
    a_batch_survives_a_kill(Backends::servers().await).await;
}

/// Fails each request that contains the key `bad`, and records the sequence numbers of all requests.
#[derive(Clone)]
struct SelectiveTarget {
    failure: Code,
    requests: Arc<Mutex<Vec<Vec<i64>>>>,
}

#[async_trait]
impl Target for SelectiveTarget {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        self.requests.lock().unwrap().push(batch.iter().map(|delivery| delivery.event.sequence).collect());
        let outcome = if batch.iter().any(|delivery| delivery.event.partitionkey.as_str() == "bad") {
            Outcome::Unavailable { fault: Fault::new(self.failure, "failed"), retry_after: None }
        } else {
            Outcome::Delivered { receipt: "HTTP 204".to_owned() }
        };
        vec![outcome; batch.len()]
    }
}

/// A lane without pauses.
fn lane_to(target: &SelectiveTarget, store: &Store) -> Lane {
    let settings =
        lane::Settings { backoff: CircuitBackoff { first: Duration::ZERO, max: Duration::ZERO }, ..lane::Settings::default() };
    Lane::new("bank-jlbank".into(), Box::new(target.clone()), settings).with_batches(store.clone(), "deliver")
}

#[tokio::test]
async fn a_batch_that_always_fails_blocks_no_other_keys() {
    for (failure, expected) in [
        (response::SERVER_ERROR, [None, Some(response::SERVER_ERROR), None]),
        // The partner may have applied it, so its events must not come under other ids.
        (egress::TIMED_OUT, [Some(egress::TIMED_OUT); 3]),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let target = SelectiveTarget { failure, requests: Arc::default() };
        let lane = lane_to(&target, &Store::scratch(folder.path()).await.unwrap());
        let (mut due, mut settled) = (vec![delivery(0, "a"), delivery(1, "bad"), delivery(2, "b")], BTreeMap::new());
        for number in 3..50 {
            let outcomes = lane.deliver(&due).await;
            for (delivery, outcome) in std::mem::take(&mut due).into_iter().zip(outcomes) {
                match outcome {
                    Outcome::Unavailable { .. } => due.push(delivery),
                    outcome => drop(settled.insert(delivery.event.sequence, code(&outcome))),
                }
            }
            due.push(delivery(number, &format!("k{number}")));
        }
        assert_eq!([0, 1, 2].map(|number| settled[&number]), expected);
        assert!((3..49).all(|number| settled[&number].is_none()));
        let requests = target.requests.lock().unwrap().clone();
        assert!(requests.iter().filter(|request| **request == [0, 1, 2]).count() >= 15);
        assert!(requests.iter().all(|request| *request == [0, 1, 2] || request.len() == 1 || request[0] > 2), "{requests:?}");
    }
}

#[tokio::test]
async fn a_failing_batch_is_not_overtaken_by_its_own_keys_or_by_a_merge() {
    let folder = tempfile::tempdir().unwrap();
    let target = SelectiveTarget { failure: response::SERVER_ERROR, requests: Arc::default() };
    let lane = lane_to(&target, &Store::scratch(folder.path()).await.unwrap());
    let mut due = vec![delivery(0, "a"), delivery(1, "bad")];
    for _ in 0..5 {
        lane.deliver(&due).await;
    }
    due.extend([delivery(2, "a"), delivery(3, "merge"), delivery(4, "b")]);
    Arc::get_mut(&mut due[3].event).unwrap().dataschema = "person-key/v1".to_owned();
    let outcomes = lane.deliver(&due).await;
    assert_eq!(outcomes.iter().map(|outcome| code(outcome).is_none()).collect::<Vec<_>>(), [false, false, false, false, true]);
}

#[tokio::test]
async fn a_new_lane_knows_which_members_are_missing() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    let target = SelectiveTarget { failure: response::SERVER_ERROR, requests: Arc::default() };
    let batch = [deliveries(2, 2), vec![delivery(2, "bad")]].concat();
    assert_eq!(delivered(&lane_to(&target, &store).deliver(&batch).await), 0);
    let restarted = lane_to(&target, &store);
    assert_eq!(restarted.missing_members(&[batch[0].id.as_str()]).await.unwrap(), 2);
    // If the third member never returns, the others are not held back.
    assert_eq!(delivered(&restarted.deliver(&batch[..2]).await), 2);
}
