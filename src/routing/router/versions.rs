//! Stores the latest version of each object in a batch. It updates the deduplication table `fence`, stores the record, and
//! keeps the event ids of earlier versions.

use std::collections::{BTreeMap, BTreeSet};

use super::{Item, RouteOutcome};
use db::{Arg, Error, Rows, Tx};
use settings::keys::Keys;
use versions::latest::{self, Packer};

/// Inserts rows into `fence`. Despite its name, `county` holds the full twelve-digit division code.
const ADD: &str = "INSERT INTO fence (object_id, sequence, said, event_id, state, pack, slot, county, turn) \
     SELECT value ->> 0, CAST(value ->> 1 AS BIGINT), value ->> 2, value ->> 3, COALESCE(value ->> 4, ''), \
     CAST(value ->> 5 AS BIGINT), CAST(value ->> 6 AS BIGINT), CAST(value ->> 7 AS BIGINT), CAST(value ->> 8 AS BIGINT) \
     FROM {rows} WHERE true";
/// The upsert clause for existing objects. It is omitted for first versions, because PostgreSQL would look up each one again.
const ON_CONFLICT_UPDATE: &str = "ON CONFLICT (object_id) DO UPDATE SET sequence = excluded.sequence, said = excluded.said, \
     event_id = excluded.event_id, pack = excluded.pack, slot = excluded.slot, county = excluded.county, turn = excluded.turn, \
     state = CASE WHEN excluded.state = '' AND excluded.said NOT LIKE 'delete:%' THEN fence.state ELSE excluded.state END \
     WHERE excluded.sequence >= fence.sequence";
const REPEAT: &str = "UPDATE fence SET sequence = CAST(value ->> 1 AS BIGINT), event_id = value ->> 3, \
     turn = CAST(value ->> 4 AS BIGINT) FROM {rows} \
     WHERE fence.object_id = value ->> 0 AND fence.said = value ->> 2 AND fence.sequence <= CAST(value ->> 1 AS BIGINT)";

/// Stores the batch's latest versions, and raises the sequence for later duplicates, in the batch's transaction.
pub(super) async fn store_latest(tx: &mut Tx, keys: &Keys, packer: &mut Packer, decided: &[&Item]) -> Result<(), Error> {
    let raising: Vec<&Item> = decided.iter().copied().filter(|item| advances_version(item)).collect();
    save_version_history(tx, &raising).await?;
    let (changed, repeats): (Vec<&Item>, Vec<&Item>) = raising.into_iter().partition(|item| needs_new_pack(item));
    upsert_latest(tx, keys, packer, &changed).await?;
    let last: BTreeMap<&str, &Item> = repeats.into_iter().map(|item| (item.object.as_str(), item)).collect();
    let rows: Rows = last
        .into_iter()
        .map(|(object, Item { event, ordinal, .. })| {
            (object, event.sequence, event.content_key(), &event.id, ordinal.unwrap_or(0))
        })
        .collect();
    if rows.is_empty() { Ok(()) } else { tx.put(REPEAT, [rows.into()]).await }
}

/// Removes the records that another partition has superseded. Call it after [storing the versions](store_latest). If an object's
/// partition key changed, its versions are in two partitions, and the other may have stored a newer one since the lookup.
pub(super) async fn retain_current<'a>(tx: &mut Tx, mut decided: Vec<&'a Item>) -> Result<Vec<&'a Item>, Error> {
    if !decided.iter().any(|item| item.is_update && matches!(item.outcome, RouteOutcome::Dispatched(_))) {
        return Ok(decided);
    }
    let last: BTreeMap<&str, i64> = decided
        .iter()
        .filter(|item| item.is_update && advances_version(item))
        .map(|item| (item.object.as_str(), item.event.sequence))
        .collect();
    let sql =
        "SELECT object_id FROM {rows} CROSS JOIN fence WHERE object_id = value ->> 0 AND sequence > CAST(value ->> 1 AS BIGINT)";
    let rows = tx.read(sql, &[Arg::rows(last)]).await?;
    let superseded: BTreeSet<&str> = rows.iter().map(|row| row.str(0)).collect();
    decided.retain(|item| !superseded.contains(item.object.as_str()));
    Ok(decided)
}

fn advances_version(item: &Item) -> bool {
    matches!(item.outcome, RouteOutcome::Dispatched(_) | RouteOutcome::Duplicate { later: true })
}

/// Returns whether the record must be stored in a new pack. A duplicate stays in its old pack, because a new one would lie
/// beyond the end of a running backfill.
fn needs_new_pack(item: &Item) -> bool {
    matches!(item.outcome, RouteOutcome::Dispatched(_)) || item.had_hash_only
}

/// Saves the event ids that `fence` is about to overwrite. They are needed to find who received earlier versions. First
/// versions, and thus initial loads, cost nothing here.
async fn save_version_history(tx: &mut Tx, raising: &[&Item]) -> Result<(), Error> {
    let objects: BTreeSet<&str> = raising.iter().filter(|item| item.is_update).map(|item| item.object.as_str()).collect();
    if objects.is_empty() {
        return Ok(());
    }
    let passing: BTreeSet<&str> =
        raising.iter().filter(|item| item.is_update && needs_new_pack(item)).map(|item| item.object.as_str()).collect();
    if !passing.is_empty() {
        latest::mark_superseded(tx, Arg::rows(&passing)).await?;
    }
    let rows = Arg::rows(&objects);
    let sql = "INSERT INTO object_past (object_id, event_id, sequence) SELECT fence.object_id, fence.event_id, fence.sequence \
               FROM {rows} JOIN fence ON fence.object_id = value ->> 0 WHERE true ON CONFLICT DO NOTHING";
    tx.put(sql, [rows]).await?;
    // `fence` keeps only the last of several versions in a batch, so record all of them here.
    let mut rows = BTreeMap::new();
    for item in raising {
        let (event, object) = (&item.event, item.object.as_str());
        if objects.contains(object) {
            rows.insert((object, event.id.as_str()), event.sequence);
        }
    }
    let sql = "INSERT INTO object_past (object_id, event_id, sequence) SELECT value ->> 0, value ->> 1, CAST(value ->> 2 AS BIGINT) \
               FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    tx.put(sql, [Arg::rows(rows)]).await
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
    let (mut first, mut later) = (Rows::default(), Rows::default());
    for (object, Item { event, state, is_update, ordinal, .. }) in last {
        let location = if latest::keeps(event) { locations.next().unwrap_or_default() } else { latest::NOWHERE };
        let rows = if *is_update { &mut later } else { &mut first };
        rows.push((
            object,
            event.sequence,
            event.content_key(),
            &event.id,
            state,
            (location.pack, location.slot, event.area(), ordinal.unwrap_or(0)),
        ));
    }
    for (rows, or_else) in [(first, ""), (later, ON_CONFLICT_UPDATE)].into_iter().filter(|(rows, _)| !rows.is_empty()) {
        tx.put(format!("{ADD} {or_else}"), [rows.into()]).await?;
    }
    Ok(())
}
