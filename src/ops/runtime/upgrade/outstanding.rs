//! Counts the deliveries that a database of format 1 has in flight. That format has no count for each receiver, and without it a
//! lost delivery would not be missed from its queue.

use std::collections::{BTreeMap, BTreeSet};

use db::{Error, Store};
use ledger::{
    Kind,
    line::LedgerRow,
    outstanding, page,
    repository::{books, chains, receipts},
};
use model::{
    clock,
    event::{DeliveryId, Occurrence, SubscriptionId},
};

use crate::repository::{self, RoutedDelivery};

/// The number of ledger rows read at a time.
const PAGE: i64 = 1_000;

/// The IDs of deliveries, by receiver.
type DeliveryIds = BTreeMap<String, BTreeSet<String>>;

/// Upgrade step: finds the deliveries in flight from the audit ledger, and raises each partner's stored count of outstanding
/// deliveries to that number. Database format 1 kept no such count.
pub(super) async fn count_deliveries(store: &Store) -> Result<(), Error> {
    if !outstanding::some_are_uncounted(store).await? {
        return Ok(());
    }
    let Some(day) = books::first_open_day(store).await? else { return Ok(()) };
    // The reconciliation day comes from the adapter's clock, which may be ahead.
    let since = clock::beginning_of(&day).unwrap_or_default().min(clock::millis()) - clock::DAY_MS;
    let mut in_flight = DeliveryIds::new();
    for (chain, last_seq) in chains::routing_chain_heads(store).await? {
        match scan_chain(store, &chain, last_seq, since, &mut in_flight).await {
            // A damaged ledger row must not keep the hub from starting.
            Err(error @ Error::Incompatible(_)) if !error.is_infrastructure_error() => {
                tracing::warn!(%error, "cannot count all deliveries in flight");
            }
            result => result?,
        }
    }
    let counted = receipts::outstanding_by_receiver(store).await?;
    let shortfall = |(receiver, ids): (String, BTreeSet<String>)| {
        let missing = i64::try_from(ids.len()).unwrap_or_default() - counted.get(&receiver).copied().unwrap_or_default();
        (receiver, missing.max(0))
    };
    let changes: Vec<(String, i64)> = in_flight.into_iter().map(shortfall).collect();
    let mut tx = store.begin().await?;
    outstanding::add(&mut tx, &changes).await?;
    tx.commit().await
}

/// Reads one chain of the audit ledger backwards, from entry `last_seq` until it passes the time `since` (Unix milliseconds).
/// Adds the IDs of deliveries that are still in flight to `found`, by receiver.
async fn scan_chain(store: &Store, chain: &str, last_seq: i64, since: i64, found: &mut DeliveryIds) -> Result<(), Error> {
    let mut below = last_seq + 1;
    loop {
        let entries = page::before(store, chain, below, PAGE).await?;
        let Some(oldest) = entries.last() else { return Ok(()) };
        let routed: Vec<RoutedDelivery> = entries.iter().filter(|entry| entry.is(Kind::Received)).flat_map(deliveries).collect();
        if !routed.is_empty() {
            let open = repository::in_flight(store, &routed).await?;
            for delivery in routed.into_iter().filter(|delivery| open.contains(&delivery.id)) {
                found.entry(delivery.receiver).or_default().insert(delivery.id);
            }
        }
        if oldest.at < since {
            return Ok(());
        }
        below = oldest.seq;
    }
}

/// Returns one delivery for each receiver to which this audit ledger entry says a record was routed.
fn deliveries(entry: &LedgerRow) -> Vec<RoutedDelivery> {
    let body = entry.body_json();
    let occurrence = body["occurrence"].as_str().unwrap_or_default();
    let delivery = |receiver: &str| RoutedDelivery {
        id: DeliveryId::derive(&Occurrence::from(occurrence), &SubscriptionId::from(receiver)).as_str().to_owned(),
        event: entry.event_id.clone(),
        occurrence: occurrence.to_owned(),
        receiver: receiver.to_owned(),
    };
    body["to"].as_array().into_iter().flatten().filter_map(|route| route[0].as_str()).map(delivery).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use ledger::{Entry, chain::append_shared};
    use model::event::Event;
    use settings::keys::Keys;

    #[tokio::test]
    async fn counts_each_delivery_of_an_open_record_once() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let event = Event::new("tekun", "e1".into(), "person", json!({}));
        for (occurrence, open) in [("open-1", 2_i64), ("open-2", 2), ("closed", 0)] {
            let body = json!({ "occurrence": occurrence, "to": [["bank", "a", "p"], ["lake", "a", "p"]] });
            let mut tx = store.begin().await.unwrap();
            append_shared(&keys.ledger, &mut tx, "router.0", &[Entry::of(Kind::Received, &event, body)]).await.unwrap();
            let sql = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) \
                       VALUES ($1, 'tekun', '2017-07-03', 'dispatched', $2, 0)";
            tx.execute(sql, &[occurrence.into(), open.into()]).await.unwrap();
            tx.commit().await.unwrap();
        }
        store.write("INSERT INTO owed (subscription, messages) VALUES ('bank', 1)", &[]).await.unwrap();
        for _ in 0..2 {
            count_deliveries(&store).await.unwrap();
            let counts = receipts::outstanding_by_receiver(&store).await.unwrap();
            assert_eq!(counts, BTreeMap::from([("bank".to_owned(), 2), ("lake".to_owned(), 2)]));
        }
    }
}
