//! Keeps PostgreSQL's planner statistics current for fast-growing tables.
//!
//! Autovacuum checks only once a minute. During an initial load, tables have a hundred thousand rows by then but are still
//! planned as empty, so each batch's lookup of a few persons would scan them completely.

use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use crate::repository;
use db::{Backend, Error, Store};
use model::clock;

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(5);

/// Analyzes fast-growing tables until cancelled. It does nothing on SQLite, which plans with fixed estimates.
pub fn run(store: Store, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        while store.backend() == Backend::Postgres && !cancel.is_cancelled() {
            if let Err(error) = analyze_outgrown(&store).await {
                tracing::debug!(%error, "cannot analyze tables, leaving it to autovacuum");
            }
            clock::pause(INTERVAL, &cancel).await;
        }
    })
}

/// Runs `ANALYZE` on the tables whose statistics are outdated, and returns how many there were.
///
/// # Errors
/// The database failed, or the hub lacks the permission.
pub async fn analyze_outgrown(store: &Store) -> Result<usize, Error> {
    let tables = repository::outgrown_tables(store).await?;
    for table in &tables {
        repository::analyze(store, table).await?;
    }
    Ok(tables.len())
}
