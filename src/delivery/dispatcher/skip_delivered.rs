//! Skips deliveries that already have a receipt or a dead letter, and parks those that must wait behind a dead letter with
//! the same key.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    blocked_error,
    item::{Item, ItemState},
    repository::deliveries::{self, KnownDeliveries},
    worker::Worker,
};
use db::Error;
use dead_letters::{dead_letter_id, hold::BatchDeadLetters};
use model::event::DeliveryId;

/// The stored receipts and dead letters that are relevant to a batch.
#[derive(Default)]
struct PriorOutcomes {
    receipts: FxHashSet<DeliveryId>,
    dead_letters: BatchDeadLetters,
    /// The partition keys with a parked delivery in this batch, each with the earliest dead letter ordinal among them.
    parked: FxHashMap<String, i64>,
}

impl Worker {
    /// Marks the items that must not be sent: those that already have a receipt or a dead letter, and those that must wait
    /// behind a dead letter with the same partition key. It runs one query, and a second only if a key has dead letters.
    pub(super) async fn skip_known(&self, items: &mut [Item]) -> Result<(), Error> {
        let batch = items.iter().map(|item| &item.delivery);
        let KnownDeliveries { receipts, blocked_keys } =
            deliveries::known_deliveries(&self.store, self.subscription.as_str(), batch).await?;
        let mut prior = PriorOutcomes { receipts, ..PriorOutcomes::default() };
        if !blocked_keys.is_empty() {
            let batch = items.iter().map(|item| (item.delivery.event.partitionkey.as_str(), item.delivery.event.id.as_str()));
            let batch: Vec<(&str, &str)> = batch.filter(|(key, _)| blocked_keys.contains(*key)).collect();
            prior.dead_letters = BatchDeadLetters::look_up(&self.store, "deliver", self.subscription.as_str(), &batch).await?;
        }
        for item in items {
            self.classify_item(item, &mut prior);
        }
        Ok(())
    }

    /// Sets an item's state to `Known` if it was already delivered or dead-lettered, or to `Parked` if it must wait behind a
    /// dead letter with the same partition key. Otherwise the state is unchanged. Must be called in batch order, because it
    /// updates `prior`.
    fn classify_item(&self, item: &mut Item, prior: &mut PriorOutcomes) {
        let event = &item.delivery.event;
        let key = event.partitionkey.as_str();
        let mut dead_letters = prior.dead_letters.of_event(key, event.id.as_str()).iter();
        item.dead_letter =
            dead_letters.find(|held| held.id == dead_letter_id(event, "deliver", self.subscription.as_str())).cloned();
        // Inserting the id also deduplicates a delivery that occurs twice in the batch.
        let received = !prior.receipts.insert(item.delivery.id.clone());
        // Either the message was dead-lettered but its acknowledgement was lost, or its replay was stopped after publishing.
        let is_dead_lettered =
            item.dead_letter.as_ref().is_some_and(|dead_letter| matches!(dead_letter.state.as_str(), "parked" | "discarded"));
        // A dead letter must not wait for a newer one that precedes it in the queue. The newer one waits for it, so they
        // would deadlock.
        let ordinal = item.dead_letter.as_ref().map_or(i64::MAX, |dead_letter| dead_letter.ordinal);
        if received || is_dead_lettered {
            item.state = ItemState::Known;
        } else if matches!(item.state, ItemState::Due)
            && (prior.parked.get(key).is_some_and(|first| *first <= ordinal)
                || prior.dead_letters.is_held(key, item.dead_letter.as_ref()))
        {
            item.state = ItemState::Parked(blocked_error());
        }
        if let Some(dead_letter) = item.dead_letter.as_ref().filter(|_| !is_dead_lettered) {
            prior.dead_letters.mark_replayed(key, dead_letter);
        }
        if matches!(item.state, ItemState::Parked(_)) {
            let first = prior.parked.entry(key.to_owned()).or_insert(ordinal);
            *first = ordinal.min(*first);
        }
    }
}
