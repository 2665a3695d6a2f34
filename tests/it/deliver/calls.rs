//! Single and batched webhook calls are signed, ordered within a key, and applied once, however the receiver behaves.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use dispatcher::{
    egress,
    lane::{self, Lane},
    webhook::{self, Webhook, response},
};
use model::{
    agreements::partner::Webhook as Settings,
    event::{Outcome, Target},
};
use secrecy::SecretString;
use serde_json::Value;

use super::{
    code, delivered, deliveries, partner,
    receiver::{Mood, Receiver},
    settings, unavailable, verifier, verifier_of,
};

#[tokio::test]
async fn deliveries_are_signed_and_in_order_within_a_key() {
    let (receiver, target) = partner(Mood::Slow(Duration::from_millis(5))).await;
    let batch = deliveries(60, 10);
    let outcomes = target.deliver(&batch).await;
    assert_eq!(delivered(&outcomes), 60);
    assert_eq!(receiver.bad_signatures(), 0);
    let effects = receiver.effects();
    assert_eq!(effects.len(), 60);
    let mut last: BTreeMap<String, i64> = BTreeMap::new();
    for effect in &effects {
        assert_eq!(effect.content_type, "application/cloudevents+json; charset=utf-8");
        assert_eq!(effect.body["deliveryid"], Value::from(effect.id.as_str()));
        let (key, sequence) =
            (effect.body["partitionkey"].as_str().unwrap(), effect.body["sequence"].as_str().unwrap().parse::<i64>().unwrap());
        assert!(last.insert(key.to_owned(), sequence).is_none_or(|before| before < sequence), "{key} out of order");
    }
    assert!((2..=8).contains(&receiver.most_running()), "keys side by side, {} at once", receiver.most_running());
}

/// If a merge overtook earlier records, they would bring the retired key back at the partner.
#[tokio::test]
async fn person_key_changes_are_delivered_in_strict_order() {
    let (receiver, target) = partner(Mood::Slow(Duration::from_millis(50))).await;
    let mut batch = deliveries(4, 4);
    for change in &mut batch[1..3] {
        Arc::get_mut(&mut change.event).unwrap().dataschema = "person-key/v1".to_owned();
    }
    assert_eq!(delivered(&target.deliver(&batch).await), 4);
    let order: Vec<i64> =
        receiver.effects().iter().map(|effect| effect.body["sequence"].as_str().unwrap().parse::<i64>().unwrap()).collect();
    assert_eq!((order, receiver.most_running()), (vec![0, 1, 2, 3], 1));
}

#[tokio::test]
async fn wrong_signing_key_is_retried_and_parks_nothing() {
    let (receiver, _) = partner(Mood::Ok).await;
    let mut settings = settings(&receiver.url);
    settings.secrets = vec![SecretString::from("whsk_AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI=")];
    let outcomes = Webhook::new(&settings).unwrap().deliver(&deliveries(5, 1)).await;
    assert_eq!(unavailable(&outcomes, response::ENDPOINT), 5, "{outcomes:?}");
    assert_eq!((receiver.bad_signatures(), receiver.effects().len()), (1, 0));
}

#[tokio::test]
async fn old_and_new_receivers_both_verify_during_key_rotation() {
    let new = [SecretString::from("whsk_AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI=")];
    for receiver_verifier in [verifier(), verifier_of(&new)] {
        let receiver = Receiver::start(Mood::Ok, receiver_verifier).await;
        let mut settings = settings(&receiver.url);
        settings.secrets.insert(0, new[0].clone());
        assert_eq!(delivered(&Webhook::new(&settings).unwrap().deliver(&deliveries(3, 1)).await), 3);
    }
}

#[tokio::test]
async fn rejected_delivery_blocks_only_its_own_key() {
    let (receiver, target) = partner(Mood::Refuse(vec!["P0002".to_owned()])).await;
    let outcomes = target.deliver(&deliveries(12, 4)).await;
    for (number, outcome) in outcomes.iter().enumerate() {
        let expected = match number {
            2 => Some(response::REFUSED),
            6 | 10 => Some(webhook::KEY_HELD),
            _ => None,
        };
        assert_eq!(code(outcome), expected, "delivery {number}");
        assert!(!matches!(outcome, Outcome::Unavailable { .. }));
    }
    assert_eq!((receiver.effects().len(), receiver.calls()), (9, 10));
}

#[tokio::test]
async fn receiver_failure_stops_the_batch_immediately() {
    let elsewhere = Receiver::start(Mood::Ok, verifier()).await;
    for (behaviour, expected) in [
        (Mood::Busy(7), response::BUSY),
        (Mood::Status(503), response::BUSY),
        (Mood::Status(500), response::SERVER_ERROR),
        (Mood::Status(408), response::SERVER_ERROR),
        (Mood::Status(410), response::GONE),
        (Mood::Redirect(elsewhere.url.clone()), response::REDIRECTED),
        (Mood::Hang, egress::TIMED_OUT),
        (Mood::Trickle, egress::TIMED_OUT),
        (Mood::CloseMidAnswer, egress::BROKEN_RESPONSE),
        (Mood::HangUp, egress::BROKEN_RESPONSE),
    ] {
        let (receiver, target) = partner(behaviour.clone()).await;
        let start = Instant::now();
        let outcomes = target.deliver(&deliveries(100, 1)).await;
        assert!(start.elapsed() < Duration::from_secs(4), "{behaviour:?} took {:?}", start.elapsed());
        assert_eq!(unavailable(&outcomes, expected), 100, "{behaviour:?}: {:?}", outcomes[0]);
        assert_eq!(receiver.calls(), 1, "{behaviour:?}: nothing is sent after the first failure");
        let Outcome::Unavailable { retry_after, .. } = &outcomes[99] else { panic!("{behaviour:?}") };
        assert_eq!(*retry_after, matches!(behaviour, Mood::Busy(_)).then(|| Duration::from_secs(7)));
    }
}

#[tokio::test]
async fn connection_refused_is_retryable() {
    let reserved = crate::support::reserved_port();
    let url = format!("http://{}/", reserved.local_addr().unwrap());
    let outcomes = Webhook::new(&settings(&url)).unwrap().deliver(&deliveries(3, 3)).await;
    assert_eq!(unavailable(&outcomes, egress::NO_CONNECTION), 3, "{outcomes:?}");
}

#[tokio::test]
async fn huge_response_body_is_not_read() {
    let (receiver, target) = partner(Mood::Huge(4 << 30)).await;
    let start = Instant::now();
    assert_eq!(delivered(&target.deliver(&deliveries(2, 1)).await), 2);
    assert!(start.elapsed() < Duration::from_secs(5));
    assert_eq!(receiver.effects().len(), 2);
}

#[tokio::test]
async fn retry_after_a_lost_response_has_one_effect() {
    let (receiver, target) = partner(Mood::First(1, Box::new(Mood::CloseMidAnswer))).await;
    let batch = deliveries(1, 1);
    assert_eq!(code(&target.deliver(&batch).await[0]), Some(egress::BROKEN_RESPONSE));
    assert_eq!(delivered(&target.deliver(&batch).await), 1);
    assert_eq!(receiver.effects().len(), 1);
    assert_eq!(receiver.requests().values().copied().collect::<Vec<_>>(), [2], "the same id both times");
}

#[tokio::test]
async fn rejected_event_is_isolated_from_its_batch() {
    let receiver = Receiver::start(Mood::Refuse(vec!["P0003".to_owned()]), verifier()).await;
    let target = Webhook::new(&Settings { batch: 5, ..settings(&receiver.url) }).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let store = db::Store::scratch(folder.path()).await.unwrap();
    let lane = Lane::new("bank-jlbank".into(), Box::new(target), lane::Settings::default()).with_batches(store, "deliver");
    let outcomes = lane.deliver(&deliveries(12, 4)).await;
    for (number, outcome) in outcomes.iter().enumerate() {
        let expected = match number {
            3 => Some(response::REFUSED),
            7 | 11 => Some(webhook::KEY_HELD),
            _ => None,
        };
        assert_eq!(code(outcome), expected, "delivery {number}");
    }
    let effects = receiver.effects();
    assert!(effects.iter().all(|effect| effect.content_type == "application/cloudevents-batch+json; charset=utf-8"));
    let numbers: Vec<i64> = effects
        .iter()
        .flat_map(|effect| effect.body.as_array().unwrap())
        .map(|event| event["sequence"].as_str().unwrap().parse::<i64>().unwrap())
        .collect();
    assert_eq!(numbers, [0, 1, 2, 4, 5, 6, 8, 9, 10], "in order, each once");
}

#[test]
fn invalid_webhook_settings_report_all_errors() {
    let mut settings = settings("https://user@127.1/");
    settings.secrets = vec![SecretString::from("nonsense!")];
    settings.ca_file = Some("/nonexistent".into());
    let faults = Webhook::new(&settings).err().unwrap();
    assert_eq!(faults.len(), 3, "{faults:?}");
    assert!(faults.iter().all(|fault| !fault.to_string().contains("nonsense!")));
}
