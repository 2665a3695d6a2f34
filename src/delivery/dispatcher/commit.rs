//! Commits the outcomes of deliveries to the database, and removes them from the outbox in the same transaction.

use serde::Serialize;

use super::{
    item::{Item, ItemState},
    repository, unconfirmed,
    worker::Worker,
};
use db::{Error, Tx};
use dead_letters::{
    DeadLetter, State,
    hold::KeyedDeadLetter,
    replay::{self, orphans},
};
use ledger::{Entry, Kind, arrival, chain::Chain};
use model::{
    agreements::partner::Transport,
    event::{Delivery, DeliveryId, Event, RawRecord, SubscriptionId},
};
use outbox::Acknowledger;
use versions::copies;

/// The body of the ledger entry for a delivered or parked delivery.
#[derive(Serialize)]
struct DeliveryEntryBody<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<String>,
    delivery: &'a DeliveryId,
    occurrence: &'a str,
    purpose: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    receipt: Option<&'a str>,
    subscription: &'a SubscriptionId,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unconfirmed: bool,
}

impl Worker {
    /// Writes the receipts, counters, dead letters and audit log entries of the finished deliveries in one transaction. After a
    /// failure it reloads `chain`, the head of the audit log's hash chain, from the database.
    pub(super) async fn commit(&self, chain: &mut Chain, acknowledger: &Acknowledger, items: &[Item]) -> Result<(), Error> {
        let result = self.try_commit(chain, acknowledger, items).await;
        match result {
            Ok(()) => chain.committed(),
            Err(_) => chain.reload(&self.store).await?,
        }
        result
    }

    async fn try_commit(&self, chain: &mut Chain, acknowledger: &Acknowledger, items: &[Item]) -> Result<(), Error> {
        let decided =
            |item: &Item| matches!(item.state, ItemState::Delivered(_) | ItemState::Parked(_)) || item.is_completed_replay();
        if !items.iter().any(decided) {
            return Ok(());
        }
        // Do the expensive preparation before the transaction blocks other writers.
        let (parked, dead_letters): (Vec<_>, Vec<_>) = items.iter().filter_map(|item| self.dead_letter(item)).unzip();
        let mut tx = self.store.draft();
        orphans::lock_if_followers(&mut tx, &dead_letters).await?;
        let entries: Vec<_> = items.iter().filter_map(|item| self.entry(item)).collect();
        if self.outbox.is_partial() {
            // The workers of the other shards write to the same chain.
            chain.lock(&mut tx).await?;
        }
        chain.append(&mut tx, &entries).await?;
        let mut changes = self.receipts(&mut tx, items, chain.written()).await?;
        let settled: Vec<&str> = items.iter().filter(|item| decided(item)).map(|item| item.delivery.id.as_str()).collect();
        self.lane.release(&mut tx, &settled).await?;
        // Count only new dead letters. Any that were stored before a crash are already counted.
        let stored = dead_letters::file(&mut tx, &self.keys, &dead_letters).await?;
        let new = parked.into_iter().zip(&dead_letters).filter(|(_, dead_letter)| stored.ids.contains(&dead_letter.id));
        changes.extend(new.map(|(event, _)| (event, (0, 1))));
        arrival::add(&mut tx, &changes).await?;
        let mut followers = self.close_dead_letters(&mut tx, items).await?;
        followers.extend(orphans::release_orphans(&mut tx, &dead_letters).await?);
        chain.append(&mut tx, &followers).await?;
        let finished = items.iter().filter(|item| !matches!(item.state, ItemState::Due));
        let acks = acknowledger.prepare(finished.map(|item| item.received.tag));
        acks.commit_with(tx).await
    }

    /// Closes the dead letters whose replay has now reached the partner, and starts replaying the dead letters that waited
    /// behind them with the same partition key. Returns the audit log entries for the caller to append.
    async fn close_dead_letters(&self, tx: &mut Tx, items: &[Item]) -> Result<Vec<Entry>, Error> {
        let ended: Vec<(&Item, &KeyedDeadLetter)> = items
            .iter()
            .filter(|item| item.is_completed_replay())
            .filter_map(|item| Some((item, item.dead_letter.as_ref()?)))
            .collect();
        if ended.is_empty() {
            return Ok(Vec::new());
        }
        replay::close_replayed(tx, ended.iter().map(|(_, dead_letter)| dead_letter.id.as_str())).await?;
        let keys = ended.iter().map(|(item, _)| item.delivery.event.partitionkey.as_str());
        replay::release_followers(tx, "deliver", self.subscription.as_str(), keys).await
    }

    /// Stores a receipt and a copy for resends for each delivered item. Returns one change per such item, which lowers its
    /// record's count of outstanding deliveries by one. `at` is the time of the items' audit log entries, so that billing from
    /// receipts or from the log gives the same result.
    ///
    /// No receipt can exist yet. If a concurrent writer has stored one, this transaction fails.
    async fn receipts<'a>(&self, tx: &mut Tx, items: &'a [Item], at: i64) -> Result<Vec<arrival::Change<'a, RawRecord>>, Error> {
        let delivered: Vec<&Item> = items.iter().filter(|item| item.receipt().is_some()).collect();
        if delivered.is_empty() {
            return Ok(Vec::new());
        }
        let receipts = delivered.iter().map(|item| (&item.delivery.id, item.receipt()));
        ledger::repository::receipts::insert(tx, self.subscription.as_str(), at, receipts).await?;
        self.store_copies(tx, &delivered).await?;
        Ok(delivered.iter().map(|item| (&*item.delivery.event, (-1, 0))).collect())
    }

    /// Stores encrypted copies of the delivered messages, so that the partner can request a resend. The lake needs none,
    /// because it keeps its own data.
    async fn store_copies(&self, tx: &mut Tx, delivered: &[&Item]) -> Result<(), Error> {
        let partner = self.agreements.partner(self.subscription.as_str());
        if partner.is_none_or(|partner| matches!(partner.transport, Transport::Lake)) {
            return Ok(());
        }
        let bodies: Vec<_> = delivered.iter().map(|item| (item.delivery.id.as_str(), item.received.body.as_ref())).collect();
        let encrypted = copies::encrypt_bodies(&self.keys, &bodies)?;
        let deliveries = delivered.iter().map(|item| &item.delivery);
        repository::deliveries::insert_copies(tx, self.subscription.as_str(), deliveries, encrypted).await
    }

    fn dead_letter<'a>(&self, item: &'a Item) -> Option<(&'a Event<RawRecord>, DeadLetter)> {
        let ItemState::Parked(fault) = &item.state else { return None };
        let (event, faults) =
            (&*item.delivery.event, [fault.clone()].into_iter().chain(item.is_unconfirmed.then(unconfirmed)).collect());
        Some((
            event,
            DeadLetter::of_event(event, "deliver", self.subscription.as_str(), State::Parked, faults, &item.received.body),
        ))
    }

    fn entry<'a>(&'a self, item: &'a Item) -> Option<Entry<DeliveryEntryBody<'a>>> {
        let (kind, code) = match &item.state {
            ItemState::Delivered(_) => (Kind::Delivered, None),
            ItemState::Parked(fault) => (Kind::Parked, Some(fault.code.to_string())),
            _ => return None,
        };
        let Delivery { id: delivery, event } = &item.delivery;
        let (occurrence, purpose, receipt) = (event.occurrence.as_str(), event.purpose.as_deref(), item.receipt());
        let subscription = &self.subscription;
        let body =
            DeliveryEntryBody { code, delivery, occurrence, purpose, receipt, subscription, unconfirmed: item.is_unconfirmed };
        Some(Entry::of(kind, event, body))
    }
}
