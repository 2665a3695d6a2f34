//! What a batch says last of each object: the fence knows it, the latest version of the record is kept, and the versions before it
//! are remembered by name.

use std::collections::{BTreeMap, BTreeSet};

use super::{Fate, Item};
use base::config::keys::Keys;
use store::{
    Arg, Error, Rows, Tx,
    latest::{self, Packer},
};

/// `county` holds all twelve digits of the division.
const ADD: &str = "INSERT INTO fence (object_id, sequence, said, event_id, state, pack, slot, county, turn) \
     SELECT value ->> 0, CAST(value ->> 1 AS BIGINT), value ->> 2, value ->> 3, COALESCE(value ->> 4, ''), \
     CAST(value ->> 5 AS BIGINT), CAST(value ->> 6 AS BIGINT), CAST(value ->> 7 AS BIGINT), CAST(value ->> 8 AS BIGINT) \
     FROM {rows} WHERE true";
/// Not for first words: PostgreSQL would look each one up a second time.
const OR_RAISE: &str = "ON CONFLICT (object_id) DO UPDATE SET sequence = excluded.sequence, said = excluded.said, \
     event_id = excluded.event_id, pack = excluded.pack, slot = excluded.slot, county = excluded.county, turn = excluded.turn, \
     state = CASE WHEN excluded.state = '' AND excluded.said NOT LIKE 'delete:%' THEN fence.state ELSE excluded.state END \
     WHERE excluded.sequence >= fence.sequence";
const REPEAT: &str = "UPDATE fence SET sequence = CAST(value ->> 1 AS BIGINT), event_id = value ->> 3, \
     turn = CAST(value ->> 4 AS BIGINT) FROM {rows} \
     WHERE fence.object_id = value ->> 0 AND fence.said = value ->> 2 AND fence.sequence <= CAST(value ->> 1 AS BIGINT)";

/// Part of the batch's own transaction.
pub(super) async fn remember(tx: &mut Tx, keys: &Keys, packer: &mut Packer, decided: &[&Item]) -> Result<(), Error> {
    let raising: Vec<&Item> = decided.iter().copied().filter(|item| raises(item)).collect();
    keep_past(tx, &raising).await?;
    let (news, repeats): (Vec<&Item>, Vec<&Item>) = raising.into_iter().partition(|item| is_kept_anew(item));
    raise_fence(tx, keys, packer, &news).await?;
    let last: BTreeMap<&str, &Item> = repeats.into_iter().map(|item| (item.object.as_str(), item)).collect();
    let rows: Rows = last
        .into_iter()
        .map(|(object, Item { event, turn, .. })| (object, event.sequence, event.said(), &event.id, turn.unwrap_or(0)))
        .collect();
    if rows.is_empty() { Ok(()) } else { tx.put(REPEAT, [rows.into()]).await }
}

/// Those of a batch that are still the last word, once it is [remembered](remember). An object whose partition key has changed has
/// its words in two partitions, and the other may have kept a later one since the look-up.
pub(super) async fn not_overtaken<'a>(tx: &mut Tx, mut decided: Vec<&'a Item>) -> Result<Vec<&'a Item>, Error> {
    if !decided.iter().any(|item| item.renews && matches!(item.fate, Fate::Dispatched(_))) {
        return Ok(decided);
    }
    let last: BTreeMap<&str, i64> = decided
        .iter()
        .filter(|item| item.renews && raises(item))
        .map(|item| (item.object.as_str(), item.event.sequence))
        .collect();
    let sql =
        "SELECT object_id FROM {rows} CROSS JOIN fence WHERE object_id = value ->> 0 AND sequence > CAST(value ->> 1 AS BIGINT)";
    let rows = tx.read(sql, &[Arg::rows(last)]).await?;
    let overtaken: BTreeSet<&str> = rows.iter().map(|row| row.str(0)).collect();
    decided.retain(|item| !overtaken.contains(item.object.as_str()));
    Ok(decided)
}

fn raises(item: &Item) -> bool {
    matches!(item.fate, Fate::Dispatched(_) | Fate::Duplicate { later: true })
}

/// A repeat leaves the record where it lies: in a new pack it would be beyond the end of a back-fill that is under way.
fn is_kept_anew(item: &Item) -> bool {
    matches!(item.fate, Fate::Dispatched(_)) || item.was_bare
}

/// Keeps the names that the fence is about to forget: who received an object's earlier versions is found by them. A first version,
/// and so the load of a whole system, costs nothing.
async fn keep_past(tx: &mut Tx, raising: &[&Item]) -> Result<(), Error> {
    let objects: BTreeSet<&str> = raising.iter().filter(|item| item.renews).map(|item| item.object.as_str()).collect();
    if objects.is_empty() {
        return Ok(());
    }
    let passing: BTreeSet<&str> =
        raising.iter().filter(|item| item.renews && is_kept_anew(item)).map(|item| item.object.as_str()).collect();
    if !passing.is_empty() {
        latest::passes(tx, Arg::rows(&passing)).await?;
    }
    let rows = Arg::rows(&objects);
    let sql = "INSERT INTO object_past (object_id, event_id, sequence) SELECT fence.object_id, fence.event_id, fence.sequence \
               FROM {rows} JOIN fence ON fence.object_id = value ->> 0 WHERE true ON CONFLICT DO NOTHING";
    tx.put(sql, [rows]).await?;
    // Of several versions in one batch the fence keeps the last; the others, and that one too, stand here.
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

async fn raise_fence(tx: &mut Tx, keys: &Keys, packer: &mut Packer, raising: &[&Item]) -> Result<(), Error> {
    // Of one object only the last version in the batch: a statement may not touch a row twice.
    let last: BTreeMap<&str, &Item> = raising.iter().map(|item| (item.object.as_str(), *item)).collect();
    if last.is_empty() {
        return Ok(());
    }
    let kept: Vec<&[u8]> = last
        .values()
        .filter(|item| latest::keeps(&item.event))
        .map(|item| item.remarked.as_deref().unwrap_or(&item.body))
        .collect();
    let mut places = packer.keep(tx, keys, &kept).await?.into_iter();
    let (mut first, mut later) = (Rows::default(), Rows::default());
    for (object, Item { event, state, renews, turn, .. }) in last {
        let place = if latest::keeps(event) { places.next().unwrap_or_default() } else { latest::NOWHERE };
        let rows = if *renews { &mut later } else { &mut first };
        rows.push((
            object,
            event.sequence,
            event.said(),
            &event.id,
            state,
            (place.pack, place.slot, event.area(), turn.unwrap_or(0)),
        ));
    }
    for (rows, or_else) in [(first, ""), (later, OR_RAISE)].into_iter().filter(|(rows, _)| !rows.is_empty()) {
        tx.put(format!("{ADD} {or_else}"), [rows.into()]).await?;
    }
    Ok(())
}
