//! Commits a routed batch in one short transaction: deliveries, counters, deduplication state, dead letters and ledger entries.

use std::collections::BTreeMap;

use super::{Item, RouteOutcome, Router, chains::Chains, ledger_entries, supervise, versions};
use ::versions::latest::Packer;
use bus::Message;
use db::{Error, Tx};
use dead_letters::{
    DeadLetter,
    replay::{self, orphans},
};
use identity::index::reassign::{self, late};
use ledger::{Entry, arrival, repository::arrival::Outcome, source_counts};
use model::event::Event;

/// Commits the outcomes of a routed batch in one transaction: deliveries, counters, latest versions, dead letters and ledger
/// entries. Retries once on a conflict. `lookup` marks when the batch's persons were looked up. No message is acknowledged
/// before this returns.
pub(crate) async fn commit(
    router: &Router,
    chains: &mut Chains,
    packer: &mut Packer,
    items: &mut [Item],
    deliveries: &[Message],
    lookup: late::LookupPoint,
) -> Result<(), Error> {
    let mut result = try_commit(router, chains, packer, items, deliveries, lookup).await;
    if matches!(result, Err(Error::Conflict(_))) {
        // Another partition may have stored a version of an object that looked new. Retry as an update with the same outcomes.
        items.iter_mut().for_each(Item::treat_as_update);
        chains.rolled_back();
        result = try_commit(router, chains, packer, items, deliveries, lookup).await;
    }
    match result {
        Ok(()) => chains.committed(),
        Err(_) => chains.close_all(),
    }
    result
}

async fn try_commit(
    router: &Router,
    chains: &mut Chains,
    packer: &mut Packer,
    items: &[Item],
    deliveries: &[Message],
    lookup: late::LookupPoint,
) -> Result<(), Error> {
    let decided: Vec<&Item> =
        items.iter().filter(|item| !matches!(item.outcome, RouteOutcome::Open | RouteOutcome::Seen)).collect();
    let Some(first) = decided.first() else { return Ok(()) };
    let Router { store, keys, projections: registers, .. } = router;
    let dead_letters: Vec<DeadLetter> = decided.iter().filter_map(|item| dead_letter(item)).collect();
    let mut entries: BTreeMap<u16, Vec<_>> = BTreeMap::new();
    for item in &decided {
        chains.of(router, item.partition).await?;
        entries.entry(item.partition).or_default().extend(ledger_entries::entries(item));
    }
    let mut tx = store.draft();
    orphans::lock_if_followers(&mut tx, &dead_letters).await?;
    // Hash and pack before a read of earlier versions starts the transaction. On SQLite, all other writers wait from then on.
    for (partition, entries) in &entries {
        chains.of(router, *partition).await?.append(&mut tx, entries).await?;
    }
    router.outbox.push(&mut tx, deliveries).await?;
    // Backfilled records are already stored, and withdrawals are not versions of their object.
    let live: Vec<&Item> =
        decided.iter().copied().filter(|item| item.event.backfill.is_none() && item.withdraws.is_none()).collect();
    versions::store_latest(&mut tx, keys, packer, &live).await?;
    let live = versions::retain_current(&mut tx, live).await?;
    supervise::store_findings(&mut tx, keys, &live).await?;
    // Write this after the facts, to use the same lock order as a person split.
    link_events_to_persons(&mut tx, &decided).await?;
    let dispatched = live.iter().filter(|item| matches!(item.outcome, RouteOutcome::Dispatched(_)));
    let dispatched: Vec<&Event> = dispatched.map(|item| &item.event).collect();
    for projection in registers.iter() {
        let followed: Vec<&Event> = dispatched.iter().copied().filter(|event| projection.follows(event.dataset_name())).collect();
        projection.note(&mut tx, keys, &followed).await?;
    }
    dead_letters::file(&mut tx, keys, &dead_letters).await?;
    count(&mut tx, &decided).await?;
    let mut followers = close_dead_letters(&mut tx, &decided).await?;
    followers.extend(orphans::release_orphans(&mut tx, &dead_letters).await?);
    chains.of(router, first.partition).await?.append(&mut tx, &followers).await?;
    late::note(&mut tx, decided.iter().flat_map(|item| &item.persons).map(String::as_str).collect(), lookup).await?;
    count_withdrawals(&mut tx, &decided).await?;
    tx.commit().await
}

/// Adds withdrawals (deletions that the hub generates for partners) to the reconciliation counts of their source system and
/// day, because no source counted them.
async fn count_withdrawals(tx: &mut Tx, decided: &[&Item]) -> Result<(), Error> {
    let mut days: BTreeMap<(&str, &str), i64> = BTreeMap::new();
    for item in decided.iter().filter(|item| item.withdraws.is_some()) {
        *days.entry((item.event.system_name(), item.event.bookdate.as_str())).or_default() += 1;
    }
    for ((system, day), records) in days {
        source_counts::add(tx, system, day, records, 0).await?;
    }
    Ok(())
}

/// Closes the dead letters that this batch replayed, unless they failed again, and releases the dead letters waiting behind them
/// with the same partition key. Returns the ledger entries to append. Call it after storing the batch's dead letters and counts.
async fn close_dead_letters(tx: &mut Tx, decided: &[&Item]) -> Result<Vec<Entry>, Error> {
    let replayed: Vec<_> = decided.iter().filter_map(|item| Some((item, item.dead_letter.as_ref()?))).collect();
    if replayed.is_empty() {
        return Ok(Vec::new());
    }
    let (mut closed, mut recounted, mut replaced) = (Vec::new(), Vec::new(), Vec::new());
    for (item, dead_letter) in &replayed {
        // A replay that an earlier release published has a new occurrence, which is counted instead of the first.
        let is_legacy = dead_letter.occurrence != item.event.occurrence.as_str();
        let occurrences = if is_legacy { &mut replaced } else { &mut recounted };
        occurrences.push(dead_letter.occurrence.as_str());
        if is_legacy || !matches!(item.outcome, RouteOutcome::Parked(_) | RouteOutcome::Rejected(_)) {
            closed.push(dead_letter.id.as_str());
        }
    }
    replay::close_replayed(tx, closed.into_iter()).await?;
    arrival::recount_parked(tx, &recounted).await?;
    arrival::delete(tx, &replaced).await?;
    replay::release_followers(tx, "route", "", replayed.iter().map(|(item, _)| item.event.partitionkey.as_str())).await
}

async fn count(tx: &mut Tx, decided: &[&Item]) -> Result<(), Error> {
    let outcome = |item: &Item| match &item.outcome {
        RouteOutcome::Dispatched(copies) => Outcome::Dispatched(copies.len()),
        RouteOutcome::Parked(_) => Outcome::Parked,
        RouteOutcome::Rejected(_) => Outcome::Rejected,
        RouteOutcome::Superseded => Outcome::Superseded,
        _ => Outcome::Duplicate,
    };
    let records: Vec<_> = decided.iter().map(|item| (&item.event, outcome(item))).collect();
    arrival::count_routed(tx, &records).await
}

/// Stores a link from each dispatched event to each person that it mentions, using the person keys that were sent to partners.
async fn link_events_to_persons(tx: &mut Tx, decided: &[&Item]) -> Result<(), Error> {
    let dispatched = decided.iter().filter(|item| matches!(item.outcome, RouteOutcome::Dispatched(_)));
    let named = dispatched.flat_map(|item| {
        item.persons.iter().zip(&item.marks).map(|(person, mark)| (person.as_str(), item.event.id.as_str(), *mark))
    });
    reassign::record_mentions(tx, named.collect()).await
}

fn dead_letter(item: &Item) -> Option<DeadLetter> {
    let (state, faults) = match &item.outcome {
        RouteOutcome::Rejected(faults) => (dead_letters::State::Rejected, faults.clone()),
        RouteOutcome::Parked(fault) => (dead_letters::State::Parked, vec![fault.clone()]),
        _ => return None,
    };
    // A record that is dead-lettered again keeps its position in its key's order.
    Some(DeadLetter { ordinal: item.ordinal, ..DeadLetter::of_event(&item.event, "route", "", state, faults, &item.body) })
}
