//! Delivery against a receiver that misbehaves, and the mailbox on both stores.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod batch_retries;
mod calls;
mod lanes;
mod mailboxes;
#[path = "support/receiver.rs"]
pub mod receiver;
mod response_bodies;
mod scripted;

use std::time::Duration;

use dispatcher::{
    signing::{Signer, Verifier},
    webhook::Webhook,
};
use errors::Code;
use model::{
    agreements::partner::{Signing, Webhook as Settings},
    event::{ContentHash, Delivery, DeliveryId, Event, EventId, Occurrence, Outcome, PartitionKey, SubscriptionId, System},
};
use receiver::{Mood, Receiver};
use secrecy::SecretString;
use serde_json::json;

const SEED: &str = "whsk_AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=";

fn delivery(number: usize, key: &str) -> Delivery {
    let record = json!({ "payment_no": format!("P{number:04}"), "amount": "480.00" });
    let content = ContentHash::of(&record);
    let event_id = EventId::derive(&System::from("urban-dibao"), "pay", &number.to_string(), &content, number as i64);
    let subscription = SubscriptionId::from("bank-jlbank");
    let occurrence = Occurrence::derive(&event_id, "file#1");
    let id = DeliveryId::derive(&occurrence, &subscription);
    let event = Event {
        occurrence,
        subject: format!("P{number:04}"),
        time: "2017-07-03T09:00:00+08:00".to_owned(),
        division: "220102003001".to_owned(),
        sequence: number as i64,
        partitionkey: PartitionKey::from(key),
        bookdate: "2017-07-03".to_owned(),
        purpose: Some("payroll".to_owned()),
        deliveryid: Some(id.clone()),
        subscription: Some(subscription),
        ..Event::new("urban-dibao", event_id, "assistance-payment", record)
    };
    Delivery::new(id, event)
}

/// `count` deliveries, spread round-robin over `keys` partition keys.
fn deliveries(count: usize, keys: usize) -> Vec<Delivery> {
    (0..count).map(|number| delivery(number, &format!("k{}", number % keys))).collect()
}

fn secrets() -> Vec<SecretString> {
    vec![SecretString::from(SEED)]
}

fn verifier() -> Verifier {
    verifier_of(&secrets())
}

fn verifier_of(secrets: &[SecretString]) -> Verifier {
    let signer = Signer::new(Signing::Ed25519, secrets).unwrap();
    Verifier::new(&signer.public_keys().into_iter().map(SecretString::from).collect::<Vec<_>>()).unwrap()
}

fn settings(url: &str) -> Settings {
    Settings {
        url: url.to_owned(),
        allow: vec!["127.0.0.0/8".parse().unwrap()],
        signing: Signing::Ed25519,
        secrets: secrets(),
        timeout: Duration::from_secs(1),
        in_flight: 8,
        batch: 1,
        code: None,
        good: Vec::new(),
        headers: Vec::new(),
        ca_file: None,
    }
}

async fn partner(behaviour: Mood) -> (Receiver, Webhook) {
    let receiver = Receiver::start(behaviour, verifier()).await;
    let target = Webhook::new(&settings(&receiver.url)).unwrap();
    (receiver, target)
}

fn code(outcome: &Outcome) -> Option<Code> {
    match outcome {
        Outcome::Delivered { .. } => None,
        Outcome::Refused(fault) | Outcome::Unavailable { fault, .. } => Some(fault.code),
    }
}

/// Counts the outcomes that will be retried with this code. A rejection with the same code is not counted.
fn unavailable(outcomes: &[Outcome], code: Code) -> usize {
    outcomes.iter().filter(|outcome| matches!(outcome, Outcome::Unavailable { fault, .. } if fault.code == code)).count()
}

fn delivered(outcomes: &[Outcome]) -> usize {
    outcomes.iter().filter(|outcome| matches!(outcome, Outcome::Delivered { .. })).count()
}
