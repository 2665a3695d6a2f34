//! What waited longer than its agreement held is set aside, unless an earlier try has brought it to its receiver.
//!
//! A try may arrive and leave no receipt: the process dies, the commit fails, the answer is late. The next try makes up for that, but
//! after the end of an agreement there is none. Mailbox, lake and files note in the store what they were given, so it is looked up there.
//! Of a partner that is called it is only known that a try had no answer.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    UNCONFIRMED, behind,
    item::{Item, Step},
    mailbox,
    worker::Worker,
};
use base::{clock, govern::partner::Transport};
use store::{Arg, Error, Store, dead::json_ids, ledger::receipt};

impl Worker {
    /// Sets aside what is due under an agreement that has run out, and takes out what its agreement shows no more.
    pub(super) async fn stop_ended(&self, items: &mut [Item]) -> Result<(), Error> {
        let (today, mut stopped) = (clock::today(), FxHashMap::default());
        for (index, item) in items.iter_mut().enumerate() {
            if !matches!(item.state, Step::Due) {
                continue;
            }
            match self.agreements.permit(&self.subscription, &*item.delivery.event, today) {
                Err(fault) => {
                    stopped.insert(index, fault);
                }
                Ok(Some(less)) => item.replace(less),
                Ok(None) => {}
            }
        }
        if stopped.is_empty() {
            return Ok(());
        }
        let ids = Arg::rows(items.iter().map(|item| &item.delivery.id));
        let noted = Box::pin(noted(&self.store, ids)).await?;
        let letters = json_ids(items.iter().filter_map(|item| Some(item.letter.as_ref()?.id.as_str())));
        let warned = Box::pin(warned(&self.store, letters)).await?;
        let mut held = FxHashSet::default();
        for (index, item) in items.iter_mut().enumerate().filter(|(_, item)| matches!(item.state, Step::Due)) {
            let (note, key) = (noted.get(item.delivery.id.as_str()), &item.delivery.event.partitionkey);
            if let Some(Some(receipt)) = note {
                item.state = Step::Delivered(receipt.clone());
            } else if let Some(fault) = stopped.remove(&index).or_else(|| held.contains(key).then(behind)) {
                held.insert(key.clone());
                let was_tried = item.was_tried || item.letter.as_ref().is_some_and(|letter| warned.contains(&letter.id));
                item.is_unconfirmed = note.is_some() || was_tried && !self.notes_all();
                item.state = Step::Parked(fault);
            }
        }
        Ok(())
    }

    /// Whether the receiver cannot have what is not [`noted`]. A file that is given up takes its notes along.
    fn notes_all(&self) -> bool {
        self.agreements.partner(self.subscription.as_str()).is_some_and(|partner| match &partner.transport {
            Transport::Lake => true,
            Transport::Mailbox(_) => partner.endpoint_networks.is_empty(),
            Transport::Webhook(_) | Transport::Files(_) => false,
        })
    }
}

/// Those of some dead letters that say that the receiver may have them: the bus takes their replay for a first try.
async fn warned(store: &Store, letters: String) -> Result<FxHashSet<String>, Error> {
    let rows = store.read("SELECT id, faults FROM dead WHERE id IN (SELECT value ->> 0 FROM {rows})", &[letters.into()]).await?;
    let code = UNCONFIRMED.to_string();
    Ok(rows.iter().filter(|row| row.str(1).contains(&code)).map(|row| row.text(0)).collect())
}

/// The receipts that another try would bring, by delivery; none for one that was begun and is not known to have arrived.
async fn noted(store: &Store, deliveries: Arg) -> Result<FxHashMap<String, Option<String>>, Error> {
    let (args, mut noted) = ([deliveries], FxHashMap::default());
    let sql = "SELECT d.delivery_id, b.state, b.app_id, b.txn_version FROM lake_delivery d JOIN lake_batch b ON b.batch_id = d.batch_id \
               WHERE d.delivery_id IN (SELECT value ->> 0 FROM {rows})";
    for row in store.read(sql, &args).await? {
        noted.insert(row.text(0), (row.str(1) == "done").then(|| receipt::of_lake(row.str(2), row.int(3))));
    }
    let sql = "SELECT i.delivery_id, f.state, f.tries, f.name FROM partner_file_item i JOIN partner_file f ON f.name = i.name \
               WHERE i.delivery_id IN (SELECT value ->> 0 FROM {rows})";
    for row in store.read(sql, &args).await? {
        noted.insert(row.text(0), (row.str(1) == "ACKED" || row.int(2) > 0).then(|| row.text(3)));
    }
    let sql = "SELECT delivery_id, cursor FROM mailbox WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})";
    for row in store.read(sql, &args).await? {
        noted.insert(row.text(0), Some(mailbox::receipt(row.int(1))));
    }
    Ok(noted)
}
