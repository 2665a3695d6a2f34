//! Tracks suspect partition keys, to isolate a delivery on which a partner always fails so that it does not block the others.

use std::{
    collections::{HashMap, HashSet},
    sync::{MutexGuard, PoisonError},
};

use super::Lane;
use crate::{egress, webhook::response};
use errors::{Code, Fault};
use model::event::{Delivery, Outcome, PartitionKey};

/// Failures that a single delivery may cause: the partner's service crashes or hangs on its content, reports "not found", or
/// redirects to an error page.
const POSSIBLY_CONTENT_RELATED: [Code; 9] = [
    response::SERVER_ERROR,
    response::FAILURE_IN_BODY,
    response::ENDPOINT,
    response::REDIRECTED,
    response::GONE,
    response::UNEXPECTED,
    egress::TIMED_OUT,
    egress::BROKEN_RESPONSE,
    egress::NO_CONNECTION,
];
/// Number of failures, each directly after the partner accepted another delivery, at which a delivery is dead-lettered.
const MAX_ISOLATED_FAILURES: u32 = 15;
/// Maximum number of suspect keys to track. A limit is needed, because some keys never get another delivery.
const MAX_SUSPECT_KEYS: usize = 10_000;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct KeyFailures {
    pub(super) failures: u32,
    /// The number of failures that occurred while the partner was accepting other deliveries.
    isolated_failures: u32,
}

impl Lane {
    /// Returns whether this partition key is marked as suspect. A key is marked when the partner fails on its pending delivery
    /// with an error that the delivery's content may have caused.
    pub fn is_suspect(&self, key: &PartitionKey) -> bool {
        self.lock_suspects().contains_key(key)
    }

    pub(super) fn lock_suspects(&self) -> MutexGuard<'_, HashMap<PartitionKey, KeyFailures>> {
        self.suspects.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the failure count of each partition key in `chunk` from the `outcomes` of sending it. Returns the error with
    /// which to dead-letter `chunk` once all its keys have failed `MAX_ISOLATED_FAILURES` times, and otherwise `None`. A
    /// failure counts towards that limit only if the previous request succeeded (`was_healthy`) and the partner did not answer
    /// "busy".
    pub(super) fn track_failures(&self, chunk: &[Delivery], outcomes: &[Outcome], was_healthy: bool) -> Option<Fault> {
        let mut suspects = self.lock_suspects();
        for (delivery, _) in chunk.iter().zip(outcomes).filter(|(_, outcome)| !matches!(outcome, Outcome::Unavailable { .. })) {
            suspects.remove(&delivery.event.partitionkey);
        }
        let is_one_request = chunk.len() == 1 || self.outbox.is_some();
        let Some(Outcome::Unavailable { fault, retry_after }) = outcomes.first().filter(|_| is_one_request) else { return None };
        // "Busy" can come from a gateway whose backend crashed, or from a rate limiter. Such a delivery is moved to the back
        // but never dead-lettered.
        let is_busy = fault.code == response::BUSY && retry_after.is_none();
        if !is_busy && !POSSIBLY_CONTENT_RELATED.contains(&fault.code) {
            return None;
        }
        if suspects.len() >= MAX_SUSPECT_KEYS {
            suspects.clear();
        }
        let keys: HashSet<&PartitionKey> = chunk.iter().map(|delivery| &delivery.event.partitionkey).collect();
        let mut gives_up = true;
        for key in &keys {
            let suspect = suspects.entry((*key).clone()).or_default();
            suspect.failures += 1;
            suspect.isolated_failures += u32::from(was_healthy && !is_busy);
            gives_up &= suspect.isolated_failures >= MAX_ISOLATED_FAILURES;
        }
        if !gives_up {
            return None;
        }
        suspects.retain(|key, _| !keys.contains(key));
        Some(fault.clone().hint("the partner accepts other deliveries but fails on this one: ask why, quoting the delivery id"))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use async_trait::async_trait;

    use super::*;
    use crate::{
        lane::{Settings, circuit::CircuitBackoff},
        webhook::key_held,
    };
    use model::event::{DeliveryId, Target, cloud_event::placeholder_event};

    /// A target that fails on every delivery with the key `bad`, and accepts nothing after it in that call.
    struct FailsOnBadKey(Code);

    #[async_trait]
    impl Target for FailsOnBadKey {
        async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
            let good = batch.iter().take_while(|delivery| delivery.event.partitionkey.as_str() != "bad").count();
            let delivered = Outcome::Delivered { receipt: "HTTP 204".to_owned() };
            let failed = Outcome::Unavailable { fault: Fault::new(self.0, "failed"), retry_after: None };
            (0..batch.len()).map(|index| if index < good { delivered.clone() } else { failed.clone() }).collect()
        }
    }

    fn delivery(key: &str) -> Delivery {
        let mut event = placeholder_event(key.as_bytes());
        event.partitionkey = key.into();
        Delivery::new(DeliveryId::new(key), event)
    }

    /// Returns the round in which the bad delivery is rejected. The others must be delivered from the third round on.
    async fn round_of_rejection(code: Code) -> Option<u32> {
        let backoff = CircuitBackoff { first: Duration::from_millis(2), max: Duration::from_millis(4) };
        let lane = Lane::new("bank".into(), Box::new(FailsOnBadKey(code)), Settings { backoff, ..Settings::default() });
        for round in 0..2 * MAX_ISOLATED_FAILURES {
            let outcomes = lane.deliver(&[delivery("bad"), delivery("bad"), delivery(&format!("good{round}"))]).await;
            assert!(round < 2 || matches!(outcomes[2], Outcome::Delivered { .. }), "{code} {round}: {outcomes:?}");
            if let Outcome::Refused(fault) = &outcomes[0] {
                assert_eq!((fault.code, &outcomes[1]), (code, &Outcome::Refused(key_held())));
                return Some(round);
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        None
    }

    /// A delivery that always gets a redirect, 410 or 503 must not take every probe and block the rest.
    #[tokio::test]
    async fn always_failing_delivery_does_not_block_the_others() {
        for code in [response::SERVER_ERROR, response::REDIRECTED, response::GONE, response::UNEXPECTED] {
            assert!(round_of_rejection(code).await >= Some(MAX_ISOLATED_FAILURES), "{code}");
        }
        assert_eq!(round_of_rejection(response::BUSY).await, None);
    }

    #[tokio::test]
    async fn batch_size_grows_by_the_suspect_deliveries() {
        let backoff = CircuitBackoff { first: Duration::from_millis(2), max: Duration::from_millis(4) };
        let lane = Lane::new(
            "bank".into(),
            Box::new(FailsOnBadKey(response::SERVER_ERROR)),
            Settings { backoff, ..Settings::default() },
        );
        let usual = lane.batch_size();
        // Both fail together, then one fails alone. From then on their key is suspect.
        for more in [0, 0, 2] {
            lane.deliver(&[delivery("bad"), delivery("bad")]).await;
            assert_eq!(lane.batch_size(), usual + more);
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        lane.deliver(&[delivery("good")]).await;
        assert_eq!(lane.batch_size(), usual);
    }

    #[tokio::test]
    async fn unavailable_partner_rejects_nothing() {
        let backoff = CircuitBackoff { first: Duration::from_millis(2), max: Duration::from_millis(4) };
        let lane = Lane::new(
            "bank".into(),
            Box::new(FailsOnBadKey(response::SERVER_ERROR)),
            Settings { backoff, ..Settings::default() },
        );
        for _ in 0..20 {
            let outcomes = lane.deliver(&[delivery("bad")]).await;
            std::assert_matches!(outcomes[0], Outcome::Unavailable { .. }, "{outcomes:?}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}
