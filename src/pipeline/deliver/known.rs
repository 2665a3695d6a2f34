//! What is not offered to a receiver: what it has already, what is set aside, and what waits behind a dead letter.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    behind,
    item::{Item, Step},
    worker::Worker,
};
use base::envelope::DeliveryId;
use store::{
    Arg, Error,
    dead::{hold::Letters, letter_id},
};

/// What the store knows about a batch.
#[derive(Default)]
struct Known {
    receipts: FxHashSet<DeliveryId>,
    letters: Letters,
    /// Keys of which a delivery of this batch is set aside, each with the earliest turn of these.
    parked: FxHashMap<String, i64>,
}

impl Worker {
    /// Which deliveries the receiver has, and which keys are held for it: one look-up, and a second one for the letters if any
    /// key has some.
    pub(super) async fn skip_known(&self, items: &mut [Item]) -> Result<(), Error> {
        let keys = Arg::rows(items.iter().map(|item| (&item.delivery.id, &item.delivery.event.partitionkey)));
        let sql = "SELECT 'r', delivery_id FROM {rows} CROSS JOIN receipt WHERE delivery_id = value ->> 0 \
                   UNION ALL SELECT 'p', k.name FROM (SELECT DISTINCT value ->> 1 AS name FROM {rows}) AS k \
                   WHERE (SELECT place FROM dead WHERE partition_key = k.name AND stage = 'deliver' AND subscription = $2 \
                   ORDER BY state, place LIMIT 1) IS NOT NULL";
        let rows = self.store.read(sql, &[keys, self.subscription.as_str().into()]).await?;
        let mut known = Known {
            receipts: rows.iter().filter(|row| row.str(0) == "r").map(|row| row.str(1).into()).collect(),
            ..Known::default()
        };
        let with_letters: FxHashSet<&str> = rows.iter().filter(|row| row.str(0) == "p").map(|row| row.str(1)).collect();
        if !with_letters.is_empty() {
            let batch = items.iter().map(|item| (item.delivery.event.partitionkey.as_str(), item.delivery.event.id.as_str()));
            let batch: Vec<(&str, &str)> = batch.filter(|(key, _)| with_letters.contains(key)).collect();
            known.letters = Letters::look_up(&self.store, "deliver", self.subscription.as_str(), &batch).await?;
        }
        for item in items {
            self.judge(item, &mut known);
        }
        Ok(())
    }

    /// In the order of the batch: what is known, what is set aside already, what waits behind a letter, what is due.
    fn judge(&self, item: &mut Item, known: &mut Known) {
        let event = &item.delivery.event;
        let key = event.partitionkey.as_str();
        let mut letters = known.letters.of_event(key, event.id.as_str()).iter();
        item.letter = letters.find(|held| held.id == letter_id(event, "deliver", self.subscription.as_str())).cloned();
        // The same delivery twice in one batch: the second finds the first.
        let received = !known.receipts.insert(item.delivery.id.clone());
        // Set aside before, and the bus did not hear it; or its replay was taken back after the bus had it.
        let aside = item.letter.as_ref().is_some_and(|letter| matches!(letter.state.as_str(), "parked" | "discarded"));
        // A letter does not wait for a younger one that stood before it in the queue: that waits for it, and neither would follow.
        let turn = item.letter.as_ref().map_or(i64::MAX, |letter| letter.place);
        if received || aside {
            item.state = Step::Known;
        } else if matches!(item.state, Step::Due)
            && (known.parked.get(key).is_some_and(|first| *first <= turn) || known.letters.is_held(key, item.letter.as_ref()))
        {
            item.state = Step::Parked(behind());
        }
        if let Some(letter) = item.letter.as_ref().filter(|_| !aside) {
            known.letters.through(key, letter);
        }
        if matches!(item.state, Step::Parked(_)) {
            let first = known.parked.entry(key.to_owned()).or_insert(turn);
            *first = turn.min(*first);
        }
    }
}
