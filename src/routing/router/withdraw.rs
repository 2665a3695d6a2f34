//! Withdrawals: if an agreement requires it, a partner that received a record but may not receive its next version gets a
//! delete. Other partners get none.
//!
//! A withdrawal is a separate record, built from the version that the partner has. It reveals only the sequence of the
//! version that caused it. Its ids are derived from that version, and both are published and committed together.
//!
//! No extra state is stored. The previous version shows whether a record may be leaving a partner's scope, and only then is
//! the ledger queried for its holders.
//!
//! While a partner moves to pseudonyms (`backfill::rekey`), a record that it holds under the source's key is withdrawn in the
//! same way.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;
use serde_json::json;
use time::Date;

use super::{Item, ReceiverCopy, RouteOutcome, Router, previous_versions::STEP};
use db::Error;
use errors::Fault;
use ledger::holders::{self, Holder, Holders};
use model::{
    agreements::{Agreements, Outgoing},
    event::{Event, PartitionKey},
};
use versions::latest;

/// A record's latest version and the partners that hold a copy of it.
#[derive(Default)]
struct Holding {
    /// The latest version as received, or `None` if the record is deleted.
    last: Option<Event>,
    /// Whether the stored latest version is damaged, so that only the ledger shows which partners may lose the record.
    is_damaged: bool,
    holders: Holders,
    /// The error that prevented loading the holders.
    fault: Option<Fault>,
}

/// The records in a batch that a partner may have to delete, updated while the batch is dispatched.
#[derive(Default)]
pub(crate) struct Holdings {
    objects: FxHashMap<String, Holding>,
    /// The withdrawals (deletions generated for partners) that were made, to be committed with the batch.
    pub made: Vec<Item>,
}

/// Loads the previous version of each record that a partner may have to delete, and the partners that hold it.
///
/// Queries the database in only three cases. An existing record no longer matches an agreement that requires such deletions. Or
/// its deletion matches an agreement's condition only because a field is null. Or a partner is switching from source keys to
/// pseudonyms.
pub(crate) async fn load_holdings(router: &Router, items: &[Item], today: Date) -> Result<Holdings, Error> {
    let (mut holdings, mut known) = (Holdings::default(), BTreeSet::new());
    for item in items {
        if may_move(item, &router.agreements) {
            holdings.objects.entry(item.object.clone()).or_default();
            known.insert(item.object.clone());
        } else if is_live_version(item)
            && (item.is_update || item.event.is_deletion())
            && !router.agreements.withdrawal_candidates(&item.event, today).is_empty()
        {
            holdings.objects.entry(item.object.clone()).or_default();
            known.extend(item.is_update.then(|| item.object.clone()));
        }
    }
    let mut leaving = Vec::new();
    for objects in Vec::from_iter(known).chunks(STEP) {
        holdings.read_versions(router, objects).await?;
        leaving.extend(holdings.keep_leaving(objects, items, &router.agreements, today));
    }
    if leaving.is_empty() {
        return Ok(holdings);
    }
    let mut found = Box::pin(holders::of(&router.store, &leaving)).await?;
    for object in leaving {
        match &mut found {
            Ok(found) => {
                let holders = found.remove(&object).unwrap_or_default();
                holdings.objects.entry(object).or_default().holders = holders;
            }
            Err(fault) => holdings.objects.entry(object).or_default().fault = Some(fault.clone()),
        }
    }
    Ok(holdings)
}

impl Holdings {
    /// Loads the latest stored versions of the records with these ids, and marks those that cannot be decrypted as damaged. A
    /// damaged version must not block the next one, because nothing else would replace it.
    async fn read_versions(&mut self, router: &Router, objects: &[String]) -> Result<(), Error> {
        let versions = latest::readable(&router.store, &router.keys, objects).await?;
        let mut unread: BTreeSet<String> = objects.iter().cloned().collect();
        for version in versions {
            let object = version.object_id();
            unread.remove(&object);
            self.objects.entry(object).or_default().last = Some(version);
        }
        if !unread.is_empty() {
            for object in latest::kept(&router.store, &unread).await? {
                self.objects.entry(object).or_default().is_damaged = true;
            }
        }
        Ok(())
    }

    /// Returns those of the sorted record ids `objects` that a partner may have to delete, and removes the others from `self`.
    /// A record with several versions in the batch is always returned, because a redelivered batch may be split differently and
    /// must produce the same deletions.
    fn keep_leaving(&mut self, objects: &[String], items: &[Item], agreements: &Agreements, today: Date) -> BTreeSet<String> {
        let moving = items.iter().filter(|item| may_move(item, agreements) && objects.binary_search(&item.object).is_ok());
        let (mut met, mut leaving): (_, BTreeSet<String>) = (BTreeSet::new(), moving.map(|item| item.object.clone()).collect());
        for item in items.iter().filter(|item| is_live_version(item) && objects.binary_search(&item.object).is_ok()) {
            let Some(holding) = self.objects.get(&item.object) else { continue };
            let is_leaving = |slug: &str| holding.may_leave(item, slug, agreements, today);
            if !met.insert(&item.object)
                || item.is_update && agreements.withdrawal_candidates(&item.event, today).into_iter().any(is_leaving)
            {
                leaving.insert(item.object.clone());
            }
        }
        for object in objects.iter().filter(|object| !leaving.contains(*object)) {
            self.objects.remove(object);
        }
        leaving
    }

    /// Returns delete messages for the partners that hold an earlier version of this record but may not receive this version.
    /// If the record is a deletion, removes from `copies` those for partners that never had it. Fails if the holding partners
    /// could not be loaded.
    pub fn withdraw(
        &mut self,
        item: &mut Item,
        copies: &mut Vec<Outgoing>,
        agreements: &Agreements,
        today: Date,
    ) -> Result<Vec<Outgoing>, Fault> {
        let mut withdrawals = self.delete_source_subjects(item, copies, agreements, today)?;
        let Some(holding) = self.objects.get_mut(&item.object) else { return Ok(withdrawals) };
        let is_covered = !copies.is_empty();
        let mut left = agreements.withdrawal_candidates(&item.event, today);
        left.retain(|slug| is_live_version(item) && holding.may_leave(item, slug, agreements, today));
        if let Some(fault) = holding.fault.as_ref().filter(|_| !left.is_empty()) {
            return Err(fault.clone());
        }
        for slug in left {
            let index = copies.iter().position(|copy| copy.subscription.as_str() == slug);
            match (holding.holders.get(slug), index) {
                (None, Some(index))
                    if agreements.withdraws_under(&copies[index]) || agreements.fits_by_null(slug, &item.event, today) =>
                {
                    copies.remove(index);
                }
                (_, Some(index)) => {
                    item.withdrawn.insert(slug.to_owned(), copies[index].delivery.clone());
                }
                (Some(holder), None) => {
                    let event = deletion(item, slug, holder, holding.last.as_ref());
                    let Some(copy) = agreements.withdrawal(slug, &holder.agreement, &holder.purpose, &event, today) else {
                        continue;
                    };
                    item.withdrawn.insert(slug.to_owned(), copy.delivery.clone());
                    self.made.push(Item { partition: item.partition, ..withdrawal_item(event, &copy, holder) });
                    withdrawals.push(copy);
                }
                (None, None) => {}
            }
        }
        if is_covered || !withdrawals.is_empty() {
            holding.apply_version(item, copies);
        }
        Ok(withdrawals)
    }

    /// Returns messages that make partners delete their copy of this record stored under the source system's key. Only partners
    /// that are switching to pseudonymous keys and still hold such a copy get one. Fails if the list of partners that hold the
    /// record could not be loaded.
    fn delete_source_subjects(
        &mut self,
        item: &mut Item,
        copies: &[Outgoing],
        agreements: &Agreements,
        today: Date,
    ) -> Result<Vec<Outgoing>, Fault> {
        let mut deletes = Vec::new();
        let Some(holding) = self.objects.get_mut(&item.object) else { return Ok(deletes) };
        for slug in agreements.moving_partners(&item.event) {
            if let Some(fault) = &holding.fault {
                return Err(fault.clone());
            }
            let Some(holder) = holding.holders.get(slug).filter(|holder| !holder.is_opaque) else { continue };
            let event = deletion(item, slug, holder, holding.last.as_ref());
            let Some(copy) = agreements.delete_source_subject(slug, &holder.purpose, &event, today) else { continue };
            if item.event.is_deletion() || copies.iter().all(|other| other.subscription != copy.subscription) {
                item.withdrawn.insert(slug.to_owned(), copy.delivery.clone());
            }
            self.made.push(Item { is_rekey: true, partition: item.partition, ..withdrawal_item(event, &copy, holder) });
            holding.holders.remove(slug);
            deletes.push(copy);
        }
        Ok(deletes)
    }
}

impl Holding {
    /// Returns whether the partner `slug` may hold a copy that `item` requires it to delete. That is the case if `item` is a
    /// deletion, if the previous version cannot be decrypted, or if the partner's agreements may cover the previous version.
    fn may_leave(&self, item: &Item, slug: &str, agreements: &Agreements, today: Date) -> bool {
        item.event.is_deletion()
            || self.is_damaged
            || self.last.as_ref().is_some_and(|last| agreements.may_cover(slug, last, today))
    }

    /// Updates the in-memory latest version of the record, and the partners that hold it, to the state that the database will
    /// have after `item` and its `copies` are committed.
    fn apply_version(&mut self, item: &Item, copies: &[Outgoing]) {
        let Event { id, division, .. } = &item.event;
        for copy in copies {
            let (agreement, purpose) = (copy.agreement.clone(), copy.purpose.clone());
            let holder =
                Holder { event: id.to_string(), division: division.clone(), agreement, purpose, is_opaque: copy.is_opaque };
            self.holders.insert(copy.subscription.to_string(), holder);
        }
        self.holders.retain(|slug, _| !item.withdrawn.contains_key(slug));
        if is_live_version(item) {
            self.last = serde_json::from_slice::<Event>(&item.body).ok().filter(latest::keeps);
            self.is_damaged = false;
        }
    }
}

/// Returns whether a partner that is moving to pseudonymous subjects may still hold an earlier version of this record under the
/// source system's key.
fn may_move(item: &Item, agreements: &Agreements) -> bool {
    matches!(item.outcome, RouteOutcome::Open)
        && (item.is_update || item.event.backfill.is_some())
        && !agreements.moving_partners(&item.event).is_empty()
}

/// Returns whether the item is a new version that is still to be routed and is not part of a backfill. A backfilled record
/// changes nothing for other partners.
fn is_live_version(item: &Item) -> bool {
    matches!(item.outcome, RouteOutcome::Open) && item.event.backfill.is_none()
}

/// Builds the event that tells the partner `slug` to delete its copy of a record. If the partner holds `last`, the latest
/// stored version, the event carries that version's data. Older versions are not stored, so otherwise the data is empty and
/// only the subject identifies the record.
fn deletion(Item { event: cause, object, .. }: &Item, slug: &str, holder: &Holder, last: Option<&Event>) -> Event {
    let id = cause.id.withdrawal(cause.occurrence.as_str(), slug);
    let held_version = last.filter(|last| last.id.as_str() == holder.event);
    let record = held_version.map_or_else(|| json!({}), |held_version| held_version.data.record.clone());
    Event {
        kind: format!("{}.delete", cause.dataset_name()),
        subject: cause.subject.clone(),
        // Do not reveal the causing event's time, which may be that of a move or death. Reuse the held version's time,
        // because receivers such as the lake use time to order versions with the same sequence.
        time: held_version.map_or_else(|| format!("{}T00:00:00+08:00", cause.bookdate), |held_version| held_version.time.clone()),
        dataschema: cause.dataschema.clone(),
        widens: cause.widens,
        division: holder.division.clone(),
        sequence: cause.sequence,
        partitionkey: held_version
            .map_or_else(|| PartitionKey::new(object.as_str()), |held_version| held_version.partitionkey.clone()),
        bookdate: cause.bookdate.clone(),
        ..Event::new(cause.system_name(), id, cause.dataset_name(), record)
    }
}

/// Wraps a withdrawal (a deletion that the hub generated for one partner) as a dispatched item, so that it appears in
/// reconciliation and the ledger.
fn withdrawal_item(event: Event, copy: &Outgoing, holder: &Holder) -> Item {
    let to = ReceiverCopy {
        subscription: copy.subscription.clone(),
        agreement: copy.agreement.clone(),
        purpose: copy.purpose.clone(),
        is_opaque: copy.is_opaque,
    };
    Item { withdraws: Some(holder.event.clone()), ..Item::new(event, &bytes::Bytes::new(), RouteOutcome::Dispatched(vec![to])) }
}
