//! Moves a partner from the source's keys to pseudonyms.
//!
//! [`start`] sets the datasets to [`Scheme::Moving`] and creates a backfill. Once every router has loaded that scheme, the backfill
//! publishes each record that the partner holds under the source's key. For such a record, backfilled or live, the router sends a
//! delete under the old subject and the current version under the new one. The ledger records which kind of subject each delivery
//! had, so a repeated run skips what has been moved.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::json;
use time::Date;

use super::{
    BackfillRequest, copies, insert, list,
    repository::{self, JobState},
};
use crypto::{fast_hex::hexed, sha::sha256};
use db::{Error, Store, process::Process};
use ledger::holders;
use model::{
    agreements::{
        Agreements,
        partner::Partner,
        subjects::{Scheme, Schemes},
    },
    clock,
    event::Event,
};
use settings::keys::Keys;
use versions::{latest, subjects};

/// The value of the `agreement` column that marks a backfill job as a rekey.
pub(super) const MARKER: &str = "(rekey)";
/// The entry of [`Process::plans`] that identifies the rekeys in progress which a process has loaded.
pub(super) const PLAN: &str = "rekey";

/// The number of messages that a rekey would send for one dataset.
#[derive(Debug, Default, Serialize)]
pub struct Counts {
    /// Records that the partner holds under the source's key.
    pub deletes: u64,
    /// How many of the deleted records an agreement still covers, so that they are sent again under the opaque key.
    pub upserts: u64,
}

/// The result of [`start`].
#[derive(Debug)]
pub struct Started {
    /// The id of the backfill job that performs the rekey. `None` if there is nothing to rekey.
    pub backfill: Option<String>,
    /// The datasets that are switched to opaque keys.
    pub datasets: Vec<String>,
}

/// Stores in `process` a digest of the rekeys (switches of a partner to opaque record keys) that are in progress in `schemes`.
/// The process's heartbeat then shows others that it has loaded them.
pub fn announce(process: &mut Process, schemes: &Schemes) {
    match digest(schemes) {
        Some(digest) => process.plans.insert(PLAN.to_owned(), digest),
        None => process.plans.remove(PLAN),
    };
}

/// Returns a short hash of the partner and dataset pairs that are being switched to opaque record keys, or `None` if there are
/// none.
pub(super) fn digest(schemes: &Schemes) -> Option<String> {
    let moving = schemes.iter().filter(|(_, scheme)| **scheme == Scheme::Moving);
    let text: String = moving.map(|((partner, dataset), _)| [partner.as_str(), "/", dataset.as_str(), "\n"].concat()).collect();
    (!text.is_empty()).then(|| hexed(&sha256(text.as_bytes())[..6]))
}

/// Returns the datasets that a backfill must send to switch the partner `slug` from source system keys to opaque record keys.
/// These have an unfinished switch, and the hub stores their records' latest versions. Records of other datasets switch with
/// their next change.
pub(super) fn moving(schemes: &Schemes, slug: &str) -> Vec<String> {
    let moving = schemes.iter().filter(|((partner, _), scheme)| partner == slug && **scheme == Scheme::Moving);
    moving.map(|((_, dataset), _)| dataset.clone()).filter(|dataset| latest::keeps_dataset(dataset)).collect()
}

/// Returns whether the partner has an agreement for `dataset` that is in force on `today`. Without such an agreement, the hub
/// cannot send it deletes under the old record keys.
fn is_in_force(partner: &Partner, dataset: &str, today: Date) -> bool {
    partner.agreements.iter().any(|agreement| agreement.dataset == dataset && agreement.is_valid(today))
}

/// Returns, sorted, the datasets that [`start`] would switch from source system keys to opaque record keys for this partner. A
/// dataset is included if its keys reveal a value that the partner must not see, or if its switch is unfinished and an
/// agreement on it is in force.
fn pending(partner: &Partner, schemes: &Schemes) -> Vec<String> {
    let mut datasets = moving(schemes, &partner.slug);
    datasets.retain(|dataset| is_in_force(partner, dataset, clock::today()));
    datasets.extend(partner.leaking_datasets(schemes, clock::today()).into_iter().map(str::to_owned));
    datasets.sort();
    datasets
}

/// Keeps only the events whose record the partner `slug` still holds under the source system's key rather than an opaque key,
/// according to the audit log.
pub(super) async fn unmoved(store: &Store, slug: &str, mut events: Vec<Event>) -> Result<Vec<Event>, Error> {
    let objects = unmoved_objects(store, slug, &events.iter().map(Event::object_id).collect::<Vec<_>>()).await?;
    events.retain(|event| objects.binary_search(&event.object_id()).is_ok());
    Ok(events)
}

/// Returns, sorted, the record ids among `objects` that the partner `slug` still holds under the source system's key rather
/// than an opaque key.
pub(super) async fn unmoved_objects(store: &Store, slug: &str, objects: &[String]) -> Result<Vec<String>, Error> {
    if objects.is_empty() {
        return Ok(Vec::new());
    }
    let holders = Box::pin(holders::of(store, objects)).await?.map_err(|fault| Error::Incompatible(Box::new(fault)))?;
    let unmoved = holders.into_iter().filter(|(_, holders)| holders.get(slug).is_some_and(|holder| !holder.is_opaque));
    Ok(unmoved.map(|(object, _)| object).collect())
}

/// Counts, by dataset, the messages that switching a partner to opaque record keys would send: deletes under the old keys and
/// upserts under the new keys. Changes nothing.
///
/// # Errors
/// The database failed, or the ledger's archive cannot be read.
pub async fn preview(
    store: &Store,
    keys: &Keys,
    agreements: &Agreements,
    partner: &Partner,
) -> Result<BTreeMap<String, Counts>, Error> {
    let datasets = pending(partner, &subjects::all(store).await?);
    let mut counts: BTreeMap<String, Counts> = datasets.into_iter().map(|dataset| (dataset, Counts::default())).collect();
    let (mut after, last) = (0, if counts.is_empty() { 0 } else { latest::last(store).await? });
    while let Some((pack, events)) = latest::next(store, keys, after, last).await? {
        let events = events.into_iter().flatten().map(|(_, event)| event);
        let events: Vec<Event> = events.filter(|event| counts.contains_key(event.dataset_name())).collect();
        for event in unmoved(store, &partner.slug, events).await? {
            let counts = counts.entry(event.dataset_name().to_owned()).or_default();
            counts.deletes += 1;
            counts.upserts += u64::from(copies(agreements, &event).iter().any(|copy| copy.subscription.as_str() == partner.slug));
        }
        after = pack;
    }
    Ok(counts)
}

/// Starts or resumes the backfill job that switches a partner to opaque record keys. A job that is already running for the same
/// datasets is left alone.
///
/// Set `is_complete` to false if the hub lacks the latest version of some records. The datasets then stay [`Scheme::Moving`],
/// so that those records switch with their next change.
///
/// # Errors
/// The database failed.
pub async fn start(store: &Store, keys: &Keys, partner: &Partner, is_complete: bool, who: &str) -> Result<Started, Error> {
    let (slug, schemes) = (partner.slug.as_str(), subjects::all(store).await?);
    let datasets = pending(partner, &schemes);
    if datasets.is_empty() {
        return Ok(Started { backfill: None, datasets });
    }
    let mut tx = store.begin().await?;
    tx.lock_named(&format!("back-fills of {slug}")).await?;
    if let Some(id) = repository::open_job_id(&mut tx, slug, MARKER).await? {
        if partner.leaking_datasets(&schemes, clock::today()).is_empty() {
            return Ok(Started { backfill: Some(id), datasets });
        }
        // The running backfill has skipped the records of the added datasets.
        repository::stop_job(&mut tx, &id).await?;
    }
    let request = BackfillRequest { partner: slug.to_owned(), agreement: MARKER.to_owned(), since: String::new() };
    let backfill = insert(&mut tx, keys, &request, json!({ "who": who, "rekey": datasets })).await?;
    for dataset in &datasets {
        let finishes = backfill.as_deref().filter(|_| is_complete && latest::keeps_dataset(dataset));
        subjects::start_move(&mut tx, slug, dataset, finishes.unwrap_or_default()).await?;
    }
    tx.commit().await?;
    Ok(Started { backfill, datasets })
}

/// Returns whether the partner `slug` is still being switched to opaque record keys although its latest rekey job has stopped.
///
/// # Errors
/// The database failed.
pub async fn has_stopped(store: &Store, schemes: &Schemes, slug: &str) -> Result<bool, Error> {
    if moving(schemes, slug).is_empty() {
        return Ok(false);
    }
    Ok(list(store, Some(slug))
        .await?
        .iter()
        .find(|job| job.is_rekey())
        .is_some_and(|job| job.state == JobState::Stopped.as_str()))
}
