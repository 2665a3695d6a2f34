//! A partner's lane: circuit breaker, rate limit, and isolation from other lanes.

use std::{
    num::NonZeroU32,
    time::{Duration, Instant},
};

use dispatcher::{
    lane::{
        self, Lane,
        circuit::{CircuitBackoff, State},
    },
    webhook::{self, response},
};
use model::event::Outcome;

use super::{code, delivered, deliveries, partner, receiver::Mood, settings};

fn lane_settings() -> lane::Settings {
    let pauses = CircuitBackoff { first: Duration::from_millis(200), max: Duration::from_secs(2) };
    lane::Settings { backoff: pauses, ..lane::Settings::default() }
}

#[tokio::test]
async fn an_open_circuit_sends_nothing() {
    let (receiver, target) = partner(Mood::Status(500)).await;
    // Long enough that the circuit stays open on any machine.
    let pauses = CircuitBackoff { first: Duration::from_secs(3600), max: Duration::from_secs(3600) };
    let lane = Lane::new("bank-jlbank".into(), Box::new(target), lane::Settings { backoff: pauses, ..lane_settings() });
    let batch = deliveries(20, 20);
    lane.deliver(&batch).await;
    let calls = receiver.calls();
    assert_eq!(code(&lane.deliver(&batch).await[0]), Some(lane::CIRCUIT_OPEN));
    assert_eq!(receiver.calls(), calls);
}

#[tokio::test]
async fn circuit_opens_sends_one_probe_and_closes() {
    let (receiver, target) = partner(Mood::Status(500)).await;
    let lane = Lane::new("bank-jlbank".into(), Box::new(target), lane_settings());
    let batch = deliveries(20, 20);
    assert_eq!(lane.state(), State::Closed);
    let outcomes = lane.deliver(&batch).await;
    let Outcome::Unavailable { retry_after: Some(pause), .. } = &outcomes[19] else { panic!("{outcomes:?}") };
    assert!(*pause >= Duration::from_millis(100) && *pause <= Duration::from_millis(200));
    std::assert_matches!(lane.state(), State::Open { .. });
    let calls = receiver.calls();
    tokio::time::sleep(*pause).await;
    assert_eq!(code(&lane.deliver(&batch).await[0]), Some(response::SERVER_ERROR));
    assert_eq!(receiver.calls(), calls + 1, "half-open: one probe");
    receiver.set(Mood::Ok);
    tokio::time::sleep(Duration::from_millis(450)).await;
    assert_eq!(delivered(&lane.deliver(&batch).await), 20);
    assert_eq!(lane.state(), State::Closed);
}

#[tokio::test]
async fn lane_obeys_the_rate_limit_and_holds_keys_across_chunks() {
    let (receiver, target) = partner(Mood::Refuse(vec!["P0000".to_owned()])).await;
    let rate_per_second = NonZeroU32::new(10);
    let lane = Lane::new("bank-jlbank".into(), Box::new(target), lane::Settings { rate_per_second, ..lane_settings() });
    let start = Instant::now();
    let outcomes = lane.deliver(&deliveries(30, 5)).await;
    assert_eq!(delivered(&outcomes), 24);
    for number in [5, 10, 15, 20, 25] {
        assert_eq!(code(&outcomes[number]), Some(webhook::KEY_HELD), "delivery {number}");
    }
    assert_eq!(receiver.calls(), 25);
    assert!(start.elapsed() > Duration::from_millis(1_200), "25 requests at 10 per second: {:?}", start.elapsed());
    let waits = lane::Settings { rate_per_second: NonZeroU32::new(1), rate_wait: Duration::from_millis(10), ..lane_settings() };
    let (_, target) = partner(Mood::Ok).await;
    let outcomes = Lane::new("x".into(), Box::new(target), waits).deliver(&deliveries(3, 3)).await;
    assert_eq!(outcomes.iter().map(code).collect::<Vec<_>>(), [None, Some(lane::RATE_LIMITED), Some(lane::RATE_LIMITED)]);
}

#[tokio::test]
async fn a_slow_partner_does_not_slow_another() {
    let (silent, _) = partner(Mood::Hang).await;
    // Longer than a hundred calls take on a busy machine.
    let mut patient = settings(&silent.url);
    patient.timeout = Duration::from_secs(8);
    let slow = webhook::Webhook::new(&patient).unwrap();
    let (receiver, quick) = partner(Mood::Ok).await;
    let slow = Lane::new("slow".into(), Box::new(slow), lane_settings());
    let quick = Lane::new("quick".into(), Box::new(quick), lane_settings());
    let batch = deliveries(100, 100);
    let hanging = batch.clone();
    let hanging = tokio::spawn(async move { slow.deliver(&hanging).await });
    let start = Instant::now();
    assert_eq!(delivered(&quick.deliver(&batch).await), 100);
    let elapsed = start.elapsed();
    assert!(!hanging.is_finished(), "the slow one is still waiting after {elapsed:?}");
    assert_eq!(receiver.effects().len(), 100);
    assert!(hanging.await.unwrap().iter().all(|outcome| matches!(outcome, Outcome::Unavailable { .. })));
}
