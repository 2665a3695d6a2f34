//! Keeps PostgreSQL's planner statistics current for fast-growing tables.
//!
//! Autovacuum checks only once a minute. During an initial load, tables have a hundred thousand rows by then but are still
//! planned as empty, so each batch's lookup of a few persons would scan them completely.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

use db::{Backend, Error, Store};
use model::clock;

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(5);
/// SQL that finds the tables with more than 1,000 modified rows since their last `ANALYZE`, where that is more than half of
/// their live rows.
const OUTGROWN: &str = "SELECT CAST(relname AS TEXT) FROM pg_stat_user_tables WHERE schemaname = current_schema() \
     AND n_mod_since_analyze > 1000 AND n_mod_since_analyze > n_live_tup / 2 ORDER BY relname";
/// Reduces the `ANALYZE` sample to a quarter of the default. That still gives the table size, and a new hub analyzes thirty
/// tables repeatedly.
const SAMPLE: &str = "SET LOCAL default_statistics_target = 25";

/// Analyzes fast-growing tables until cancelled. It does nothing on SQLite, which plans with fixed estimates.
pub async fn run(store: Store, cancel: CancellationToken) {
    while store.backend() == Backend::Postgres && !cancel.is_cancelled() {
        if let Err(error) = analyze_outgrown(&store).await {
            tracing::debug!(%error, "cannot analyze tables, leaving it to autovacuum");
        }
        clock::pause(INTERVAL, &cancel).await;
    }
}

/// Runs `ANALYZE` on the tables whose statistics are outdated, and returns how many there were.
///
/// # Errors
/// The database failed, or the hub lacks the permission.
pub async fn analyze_outgrown(store: &Store) -> Result<usize, Error> {
    let tables = store.read(OUTGROWN, &[]).await?;
    for table in &tables {
        let mut tx = store.begin().await?;
        tx.execute(SAMPLE, &[]).await?;
        // The names come from the hub's own migrations, so they are safe to interpolate. A locked table is being vacuumed and
        // is analyzed by that.
        tx.execute(&format!("ANALYZE (SKIP_LOCKED) \"{}\"", table.text(0)), &[]).await?;
        tx.commit().await?;
    }
    Ok(tables.len())
}
