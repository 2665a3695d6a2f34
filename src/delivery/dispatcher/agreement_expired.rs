//! Parks queued deliveries whose agreement has expired, unless an earlier attempt already reached the receiver.
//!
//! An attempt can succeed without a receipt if the process dies, the commit fails or the response is late. Normally a retry
//! repairs this, but there is no retry after the agreement expires. The mailbox, lake and file targets record in the database
//! what they accepted, so this module checks there. For a webhook, only the fact of an unanswered attempt is known.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    UNCONFIRMED, blocked_error,
    item::{Item, ItemState},
    mailbox, repository,
    worker::Worker,
};
use db::{Error, Store};
use ledger::receipt;
use model::{agreements::partner::Transport, clock};

impl Worker {
    /// Checks the unsent deliveries against today's sharing agreements, and removes fields that are no longer allowed. A
    /// delivery that no agreement allows is marked for dead-lettering, as are later ones with its partition key. If an earlier
    /// attempt is known to have reached the partner, it is marked as delivered instead.
    pub(super) async fn park_expired(&self, items: &mut [Item]) -> Result<(), Error> {
        let (today, mut stopped) = (clock::today(), FxHashMap::default());
        for (index, item) in items.iter_mut().enumerate() {
            if !matches!(item.state, ItemState::Due) {
                continue;
            }
            match self.agreements.permit(&self.subscription, &*item.delivery.event, today) {
                Err(fault) => {
                    stopped.insert(index, fault);
                }
                Ok(Some(reduced)) => item.replace(reduced),
                Ok(None) => {}
            }
        }
        if stopped.is_empty() {
            return Ok(());
        }
        let ids: Vec<&str> = items.iter().map(|item| item.delivery.id.as_str()).collect();
        let attempts = Box::pin(earlier_attempts(&self.store, &ids)).await?;
        let dead_letter_ids: Vec<&str> = items.iter().filter_map(|item| Some(item.dead_letter.as_ref()?.id.as_str())).collect();
        let unconfirmed_ids = Box::pin(unconfirmed_dead_letters(&self.store, &dead_letter_ids)).await?;
        let mut held = FxHashSet::default();
        for (index, item) in items.iter_mut().enumerate().filter(|(_, item)| matches!(item.state, ItemState::Due)) {
            let (attempt, key) = (attempts.get(item.delivery.id.as_str()), &item.delivery.event.partitionkey);
            if let Some(Some(receipt)) = attempt {
                item.state = ItemState::Delivered(receipt.clone());
            } else if let Some(fault) = stopped.remove(&index).or_else(|| held.contains(key).then(blocked_error)) {
                held.insert(key.clone());
                let was_tried = item.was_tried
                    || item.dead_letter.as_ref().is_some_and(|dead_letter| unconfirmed_ids.contains(&dead_letter.id));
                item.is_unconfirmed = attempt.is_some() || was_tried && !self.records_every_attempt();
                item.state = ItemState::Parked(fault);
            }
        }
        Ok(())
    }

    /// Returns whether the database keeps every delivery attempt to this partner, so that [`earlier_attempts`] finds every
    /// delivery that the partner may have. That is true of the data lake, and of a mailbox whose partner cannot register a
    /// webhook. Webhooks do not store attempts, and abandoning a delivery file deletes its rows.
    fn records_every_attempt(&self) -> bool {
        self.agreements.partner(self.subscription.as_str()).is_some_and(|partner| match &partner.transport {
            Transport::Lake => true,
            Transport::Mailbox(_) => partner.endpoint_networks.is_empty(),
            Transport::Webhook(_) | Transport::Files(_) | Transport::Connector(_) => false,
        })
    }
}

/// Returns the dead letter ids among `ids` that are marked as possibly delivered. The bus treats the replay of a dead letter as
/// a first attempt, so its redelivery flag does not show this.
async fn unconfirmed_dead_letters(store: &Store, ids: &[&str]) -> Result<FxHashSet<String>, Error> {
    dead_letters::repository::with_error_code(store, ids, UNCONFIRMED).await
}

/// Looks up earlier attempts of these deliveries in the lake, file and mailbox tables. Maps each delivery id to the receipt
/// that a retry would return, or to `None` if the attempt began but is not known to have arrived. Ids without an attempt are
/// absent.
async fn earlier_attempts(store: &Store, ids: &[&str]) -> Result<FxHashMap<String, Option<String>>, Error> {
    let mut attempts = FxHashMap::default();
    for lake in repository::deliveries::lake_attempts(store, ids).await? {
        attempts.insert(lake.delivery_id, lake.is_committed.then(|| receipt::of_lake(&lake.app_id, lake.txn_version)));
    }
    for attempt in repository::deliveries::file_attempts(store, ids).await? {
        attempts.insert(attempt.delivery_id, (attempt.is_acknowledged || attempt.uploads > 0).then_some(attempt.file));
    }
    for (delivery_id, cursor) in repository::mailbox::cursors(store, ids).await? {
        attempts.insert(delivery_id, Some(mailbox::receipt(cursor)));
    }
    Ok(attempts)
}
