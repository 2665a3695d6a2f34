//! Stores the latest version of each object in a batch. It updates the deduplication table `fence`, stores the record, and
//! keeps the event ids of earlier versions.

use std::collections::{BTreeMap, BTreeSet};

use super::{Item, RouteOutcome};
use db::{Error, Tx};
use settings::keys::Keys;
use versions::{
    latest::{self, Packer},
    repository::objects::{self, LaterDuplicate, NewVersion, NewVersions},
};

/// Stores the latest version of each dispatched record in the batch's transaction. A later duplicate only advances
/// the stored version.
pub(super) async fn store_latest(tx: &mut Tx, keys: &Keys, packer: &mut Packer, decided: &[&Item]) -> Result<(), Error> {
    let raising: Vec<&Item> = decided.iter().copied().filter(|item| advances_version(item)).collect();
    let new_events: Vec<&Item> = raising.iter().copied().filter(|item| needs_new_pack(item) || item.has_new_time).collect();
    save_version_history(tx, &new_events).await?;
    let (changed, repeats): (Vec<&Item>, Vec<&Item>) = raising.into_iter().partition(|item| needs_new_pack(item));
    upsert_latest(tx, keys, packer, &changed).await?;
    let last: BTreeMap<&str, &Item> = repeats.into_iter().map(|item| (item.object.as_str(), item)).collect();
    let duplicates: Vec<LaterDuplicate<'_>> = last
        .into_iter()
        .map(|(object, item)| LaterDuplicate {
            object,
            event: &item.event,
            version: item.version,
            ordinal: item.ordinal.unwrap_or(0),
        })
        .collect();
    objects::advance_to_duplicates(tx, &duplicates).await
}

/// Removes from `decided` the records for which another partition has stored a newer version, and returns the rest. Call it
/// after [storing the versions](store_latest). If a record's partition key changed, its versions are in two partitions, and the
/// other may have stored a newer one since deduplication ran.
pub(super) async fn retain_current<'a>(tx: &mut Tx, mut decided: Vec<&'a Item>) -> Result<Vec<&'a Item>, Error> {
    if !decided.iter().any(|item| item.is_update && matches!(item.outcome, RouteOutcome::Dispatched(_))) {
        return Ok(decided);
    }
    let last: BTreeMap<&str, i64> = decided
        .iter()
        .filter(|item| item.is_update && advances_version(item))
        .map(|item| (item.object.as_str(), item.event.sequence))
        .collect();
    let superseded = objects::with_higher_sequence(tx, &last).await?;
    decided.retain(|item| !superseded.contains(item.object.as_str()));
    Ok(decided)
}

fn advances_version(item: &Item) -> bool {
    matches!(item.outcome, RouteOutcome::Dispatched(_) | RouteOutcome::Duplicate { later: true })
}

/// Returns whether the record must be written to a new pack (a compressed block of stored records). That is the case for a
/// newly routed version, and if only its hash was stored so far. Other duplicates stay in their old pack, because a running
/// backfill does not read new packs.
fn needs_new_pack(item: &Item) -> bool {
    matches!(item.outcome, RouteOutcome::Dispatched(_)) || item.had_hash_only
}

/// Adds to the version history the records in `raising`, which are about to become the latest versions, and the versions that
/// they replace. The history shows which partners received earlier versions. Also marks replaced versions for compaction. First
/// versions are skipped, so initial loads cost nothing here.
async fn save_version_history(tx: &mut Tx, raising: &[&Item]) -> Result<(), Error> {
    let objects: BTreeSet<&str> = raising.iter().filter(|item| item.is_update).map(|item| item.object.as_str()).collect();
    if objects.is_empty() {
        return Ok(());
    }
    let passing: BTreeSet<&str> =
        raising.iter().filter(|item| item.is_update && needs_new_pack(item)).map(|item| item.object.as_str()).collect();
    if !passing.is_empty() {
        objects::mark_superseded(tx, &passing).await?;
    }
    objects::copy_current_to_history(tx, &objects).await?;
    // `fence` keeps only the last of several versions in a batch, so record all of them here.
    let mut rows = BTreeMap::new();
    for item in raising {
        let (event, object) = (&item.event, item.object.as_str());
        if objects.contains(object) {
            rows.insert((object, event.id.as_str()), event.sequence);
        }
    }
    objects::add_to_history(tx, &rows).await
}

async fn upsert_latest(tx: &mut Tx, keys: &Keys, packer: &mut Packer, raising: &[&Item]) -> Result<(), Error> {
    // Use only each object's last version in the batch, because a statement cannot update a row twice.
    let last: BTreeMap<&str, &Item> = raising.iter().map(|item| (item.object.as_str(), *item)).collect();
    if last.is_empty() {
        return Ok(());
    }
    let kept: Vec<&[u8]> = last
        .values()
        .filter(|item| latest::keeps(&item.event))
        .map(|item| item.annotated_body.as_deref().unwrap_or(&item.body))
        .collect();
    let mut locations = packer.write_packs(tx, keys, &kept).await?.into_iter();
    let mut versions = NewVersions::default();
    for (object, Item { event, version, state, is_update, ordinal, .. }) in last {
        let location = if latest::keeps(event) { locations.next().unwrap_or_default() } else { latest::NOWHERE };
        let (state, ordinal) = (state.as_deref(), ordinal.unwrap_or(0));
        versions.push(&NewVersion { object, event, version: *version, state, location, ordinal, is_update: *is_update });
    }
    versions.store(tx).await
}
