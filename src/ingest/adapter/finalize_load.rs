//! Finalizes a full load: applies its differences from the known keys, or holds it for an operator.
//!
//! Every step is idempotent. The load's state is stored in `full_load`. Deletions are published in batches, with ids derived from
//! the load and the key, before their keys are removed. They stay in an outbox (`tombstone_outbox`) until a router has counted
//! them.

use crate::ingest::Ingestor;
use db::Error;
use errors::Fault;
use sources::{
    BadRow, Batch,
    load::{LOAD_HELD, Load, held_loads, tombstone_outbox},
    repository::loads::{self, EndedLoad, KeyCounts, LoadId, LoadKind, LoadState},
};
use telemetry::record;

mod apply;
mod differences;
mod multi_file;
mod release;
mod shared_keys;

use apply::apply;
use differences::Differences;
use release::recheck_released;

/// This many keys may vanish from a small source regardless of their share, but never more than half. One death in a township of
/// sixteen is not a broken export.
const ALWAYS_ALLOWED_DROPS: i64 = 3;

/// Returns whether a full load (a source's complete snapshot) lacks too many of the `known` record keys to delete them without
/// an operator's approval. `vanished` is the number of missing keys.
fn is_too_many(load: &EndedLoad, vanished: i64, known: i64) -> bool {
    let few = load.max_drop > 0 && vanished <= ALWAYS_ALLOWED_DROPS && vanished * 2 <= known;
    !few && i128::from(vanished) * 1_000_000 > i128::from(load.max_drop) * i128::from(known)
}

/// Finalizes the full loads (complete snapshots) of a source object that have been read to the end or approved by an operator.
/// It publishes deletions for the known records that a load lacks, or holds the load for approval.
///
/// Skips a load if the `next` file may be a further part of it. Returns `false` if cancelled first.
pub async fn finish(ingestor: &mut Ingestor, object: &str, next: Option<&Load>) -> Result<bool, Error> {
    let mut loads = ended(ingestor, object).await?;
    loads.retain(|load| !next.is_some_and(|next| multi_file::continues_in(load, next)));
    for load in loads {
        let deleting = if load.state == LoadState::Ended {
            decide(ingestor, object, &load).await?
        } else {
            recheck_released(ingestor, object, load).await?
        };
        if let Some(load) = deleting
            && !apply(ingestor, object, &load).await?
        {
            return Ok(false);
        }
    }
    let system = ingestor.spec.slug.clone();
    tombstone_outbox::sweep(&ingestor.shared.store, system.as_str()).await?;
    record::loads_held(&system, held_loads::count(&ingestor.shared.store, system.as_str()).await?);
    Ok(true)
}

/// Returns whether a source object has an unfinished full load (complete snapshot), after trying to publish the deletions that
/// are already approved. This does not need the source, which may be slow to respond.
///
/// If a load is fully read but not yet compared with the known keys, it publishes nothing and returns `true`. That load must
/// wait for the next batch.
pub async fn has_unfinished(ingestor: &mut Ingestor, object: &str) -> Result<bool, Error> {
    let waits = ended(ingestor, object).await?.iter().any(|load| load.state == LoadState::Ended);
    Ok(waits || !finish(ingestor, object, None).await?)
}

async fn ended(ingestor: &Ingestor, object: &str) -> Result<Vec<EndedLoad>, Error> {
    loads::ended(&ingestor.shared.store, ingestor.spec.slug.as_str(), object).await
}

/// Compares a completely read full load (snapshot) with the known record keys, and stores the outcome. Returns the load if the
/// records that it lacks may be deleted now, otherwise `None`.
///
/// The load is done if it lacks none. It is held for an operator if it lacks too many, has unreadable rows or cannot be dated.
async fn decide(ingestor: &mut Ingestor, object: &str, load: &EndedLoad) -> Result<Option<EndedLoad>, Error> {
    let Some(mut load) = shared_keys::combined_load(ingestor, object, load).await? else { return Ok(None) };
    load.unread = load.unread.max(multi_file::unread(ingestor, &load).await?);
    let totals = Differences::new(ingestor, &load).count(ingestor).await?;
    let (counts, vanished) = (totals.keys, totals.keys.vanished);

    let state = if vanished > 0 && (is_too_many(&load, vanished, counts.known) || is_unusable(&load) || load.unread > 0) {
        LoadState::Held
    } else if vanished > 0 || totals.reverted > 0 {
        LoadState::Deleting
    } else {
        LoadState::Done
    };
    if state == LoadState::Held {
        let alert_batch = Batch { bad: vec![held_alert(object, &load, counts)], ..Batch::default() };
        if !ingestor.ingest_batch(&alert_batch, None).await? {
            return Ok(None);
        }
        tracing::warn!(system = %ingestor.spec.slug, object, code = %LOAD_HELD, rows = vanished, "a full load is held");
    }
    save_decision(ingestor, object, &load, state, counts).await?;
    Ok((state == LoadState::Deleting).then_some(load))
}

/// Returns whether a load has rows but no time, so that it is unknown which keys are newer than it.
fn is_unusable(load: &EndedLoad) -> bool {
    load.newest.is_none() && load.has_rows
}

/// Stores the outcome (`state`) and key counts of a full load (complete snapshot). Unless its file arrived late, it supersedes
/// earlier loads of the same record keys that are unfinished or await an operator. In a scan for deleted rows, it also
/// supersedes that scan's loads of other source objects with those keys.
async fn save_decision(
    ingestor: &Ingestor,
    object: &str,
    load: &EndedLoad,
    state: LoadState,
    counts: KeyCounts,
) -> Result<(), Error> {
    let system = ingestor.spec.slug.as_str();
    let keys = load.compared(system).keys;
    let mut tx = ingestor.shared.store.begin().await?;
    loads::save_decision(&mut tx, LoadId { system, object, id: &load.id }, state, counts).await?;
    if load.kind != LoadKind::Late {
        loads::supersede_held_or_unfinished(&mut tx, keys, &load.id).await?;
    }
    if load.kind == LoadKind::Scan {
        loads::supersede_rest_of_scan(&mut tx, keys, &load.id).await?;
    }
    tx.commit().await
}

fn held_alert(object: &str, load: &EndedLoad, counts: KeyCounts) -> BadRow {
    let KeyCounts { known, vanished } = counts;
    let cause = match load.unread {
        0 if is_unusable(load) => ", and no row could be mapped, or all are dated more than a year ahead".to_owned(),
        0 => String::new(),
        unread => format!(", and {unread} rows could not be read, or have a missing or damaged key"),
    };
    let outcome =
        if load.kind == LoadKind::Late { "came with this late file and are not in a later full file" } else { "vanished" };
    let fault = Fault::new(LOAD_HELD, format!("the full load is held: {vanished} of {known} keys {outcome}{cause}"))
        .in_file(load.file.as_str())
        .expected(format!("at most {} % of the keys vanished, and every row readable", load.max_drop as f64 / 10_000.0))
        .hint(format!("nothing was deleted. Run `civilhub adapter load list`, then `release` or `drop` {}", load.id));
    let origin = format!("{}#load", load.id);
    BadRow { object: object.to_owned(), origin, faults: vec![fault], raw: String::new() }
}
