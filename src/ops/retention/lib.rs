//! Applies the `[retention]` settings: archives the ledger, and deletes old receipts, dead letters and source files.

pub mod expiry;
pub mod maintenance;
mod repository;
pub mod storage_usage;

use std::{io, path::PathBuf, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use db::{Error, Store};
use lake::LakeTarget;
use ledger::archive::{close, purge::forget};
use model::clock;
use runtime::Hub;
use sources::file;
use telemetry::record;

const INTERVAL: Duration = Duration::from_secs(3_600);
/// Delay before the first run, to stay out of the way while the process starts its other work.
const INITIAL_DELAY: Duration = Duration::from_secs(60);

/// Runs hourly until cancelled: archives old ledger rows, deletes expired receipts and settled dead letters, and records
/// storage usage.
pub fn run(hub: Arc<Hub>, lakes: Vec<Arc<LakeTarget>>, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        clock::pause(INITIAL_DELAY, &cancel).await;
        while !cancel.is_cancelled() {
            round(&hub, &lakes, &cancel).await;
            clock::pause(INTERVAL, &cancel).await;
        }
    })
}

/// Applies the database retention settings once, then records today's sizes of the database, the ledger archive and the data
/// lakes. Failures are logged.
pub async fn round(hub: &Hub, lakes: &[Arc<LakeTarget>], cancel: &CancellationToken) {
    match apply_retention(hub, cancel).await {
        Ok(0) => {}
        Ok(rows) => tracing::info!(records = rows, "archived old ledger rows"),
        Err(error) => {
            tracing::warn!(%error, "cannot apply retention, will retry in an hour");
            record::upkeep_failed("archive");
        }
    }
    let mut bytes = None;
    for lake in lakes {
        bytes = Some(bytes.unwrap_or_default() + lake.bytes().await);
    }
    if let Err(error) = storage_usage::record_sizes(&hub.store, bytes).await {
        tracing::debug!(%error, "cannot record storage usage, will retry in an hour");
    }
}

/// Deletes expired dead letters and delivery receipts and archives old rows of the audit ledger, as `[retention]` specifies.
///  Returns the number of ledger rows archived.
///
/// # Errors
/// The database or the archive failed.
pub async fn apply_retention(hub: &Hub, cancel: &CancellationToken) -> Result<i64, Error> {
    let (settings, downtime) = (&hub.config.retention, storage_usage::apparent_downtime(&hub.store).await?);
    let before = |age| before(age) - downtime;
    if let Some(age) = settings.dead_letters {
        purge_dead_letters(&hub.store, before(age)).await?;
    }
    let archived = match hub.config.archive_after() {
        Some(age) => close::close(&hub.store, &hub.keys, before(age), cancel).await?,
        None => 0,
    };
    if let Some(age) = settings.receipts {
        forget(&hub.store, before(age), cancel).await?;
    }
    Ok(archived)
}

pub fn before(age: Duration) -> i64 {
    clock::millis() - i64::try_from(age.as_millis()).unwrap_or(i64::MAX / 2)
}

/// Deletes dead letters that were settled before `before`, or created before it if no settle time was recorded.
///
/// Some rows are kept and only lose their body:
/// - Discarded source rows, which reconciliation must still count.
/// - Discarded deliveries, which would otherwise look lost from their queue.
/// - Both dead letters of a record that was replayed and failed again. Nothing else tells a reread that it arrived and may
///   have been discarded.
///
/// # Errors
/// The database failed.
pub async fn purge_dead_letters(store: &Store, before: i64) -> Result<(), Error> {
    while dead_letters::repository::delete_settled(store, before).await? > 0 {}
    while dead_letters::repository::clear_settled_bodies(store, before).await? > 0 {}
    Ok(())
}

/// Runs hourly until cancelled: removes files from the drop folders that were read or rejected long ago.
pub fn sweep(hub: Arc<Hub>, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        clock::pause(INITIAL_DELAY, &cancel).await;
        while !cancel.is_cancelled() {
            sweep_once(&hub).await;
            clock::pause(INTERVAL, &cancel).await;
        }
    })
}

/// Removes processed source files older than `retention.files` from the drop folders, if that setting is set. Failures are
/// logged.
pub async fn sweep_once(hub: &Hub) {
    let Some(age) = hub.config.retention.files else { return };
    let swept = async {
        let downtime = storage_usage::apparent_downtime(&hub.store).await.map_err(io::Error::other)?;
        purge_source_files(&hub.store, hub.config.inbox(), (clock::system_now() - age).unix_timestamp() - downtime / 1_000).await
    };
    match swept.await {
        Ok(0) => {}
        Ok(files) => tracing::info!(files, "removed expired source files"),
        Err(error) => tracing::warn!(%error, "cannot remove expired source files"),
    }
}

/// Removes processed source files older than `before` (Unix seconds). Returns the number removed.
///
/// # Errors
/// The database or a folder failed.
pub async fn purge_source_files(store: &Store, inbox: PathBuf, before: i64) -> io::Result<usize> {
    let oldest = dead_letters::repository::oldest_undecoded_by_system(store).await.map_err(io::Error::other)?;
    let open = oldest.into_iter().map(|(system, at)| (system, at / 1_000)).collect();
    tokio::task::spawn_blocking(move || file::purge_expired(&inbox, before, &open)).await?
}
