//! Parks queued deliveries whose agreement has expired, unless an earlier attempt already reached the receiver.
//!
//! An attempt can succeed without a receipt if the process dies, the commit fails or the response is late. Normally a retry
//! repairs this, but there is no retry after the agreement expires. The mailbox, lake and file targets record in the database
//! what they accepted, so this module checks there. For a webhook, only the fact of an unanswered attempt is known.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    UNCONFIRMED, blocked_error,
    item::{Item, ItemState},
    mailbox,
    worker::Worker,
};
use db::{Arg, Error, Store};
use dead_letters::json_ids;
use ledger::receipt;
use model::{agreements::partner::Transport, clock};

impl Worker {
    /// Parks due deliveries whose agreement has expired, and removes fields that the agreement no longer allows from the
    /// others.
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
        let ids = Arg::rows(items.iter().map(|item| &item.delivery.id));
        let attempts = Box::pin(earlier_attempts(&self.store, ids)).await?;
        let dead_letter_ids = json_ids(items.iter().filter_map(|item| Some(item.dead_letter.as_ref()?.id.as_str())));
        let unconfirmed_ids = Box::pin(unconfirmed_dead_letters(&self.store, dead_letter_ids)).await?;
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

    /// Returns whether [`earlier_attempts`] finds every delivery that the receiver may have. That is not true of file transports,
    /// because abandoning a file deletes its records.
    fn records_every_attempt(&self) -> bool {
        self.agreements.partner(self.subscription.as_str()).is_some_and(|partner| match &partner.transport {
            Transport::Lake => true,
            Transport::Mailbox(_) => partner.endpoint_networks.is_empty(),
            Transport::Webhook(_) | Transport::Files(_) => false,
        })
    }
}

/// Returns which of these dead letters are marked as possibly delivered. The bus treats their replay as a first attempt, so
/// its redelivery flag does not show this.
async fn unconfirmed_dead_letters(store: &Store, ids: String) -> Result<FxHashSet<String>, Error> {
    let rows = store.read("SELECT id, faults FROM dead WHERE id IN (SELECT value ->> 0 FROM {rows})", &[ids.into()]).await?;
    let code = UNCONFIRMED.to_string();
    Ok(rows.iter().filter(|row| row.str(1).contains(&code)).map(|row| row.text(0)).collect())
}

/// Looks up earlier attempts in the lake, file and mailbox tables. Maps each delivery id to the receipt that a retry would
/// return, or to `None` if the attempt began but is not known to have arrived.
async fn earlier_attempts(store: &Store, deliveries: Arg) -> Result<FxHashMap<String, Option<String>>, Error> {
    let (args, mut attempts) = ([deliveries], FxHashMap::default());
    let sql = "SELECT d.delivery_id, b.state, b.app_id, b.txn_version FROM lake_delivery d JOIN lake_batch b ON b.batch_id = d.batch_id \
               WHERE d.delivery_id IN (SELECT value ->> 0 FROM {rows})";
    for row in store.read(sql, &args).await? {
        attempts.insert(row.text(0), (row.str(1) == "done").then(|| receipt::of_lake(row.str(2), row.int(3))));
    }
    let sql = "SELECT i.delivery_id, f.state, f.tries, f.name FROM partner_file_item i JOIN partner_file f ON f.name = i.name \
               WHERE i.delivery_id IN (SELECT value ->> 0 FROM {rows})";
    for row in store.read(sql, &args).await? {
        attempts.insert(row.text(0), (row.str(1) == "ACKED" || row.int(2) > 0).then(|| row.text(3)));
    }
    let sql = "SELECT delivery_id, cursor FROM mailbox WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})";
    for row in store.read(sql, &args).await? {
        attempts.insert(row.text(0), Some(mailbox::receipt(row.int(1))));
    }
    Ok(attempts)
}
