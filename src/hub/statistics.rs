//! What PostgreSQL knows of the tables that it plans for.
//!
//! Its own process looks once a minute. A hub that is filled for the first time has a hundred thousand rows by then, and tables
//! that are planned for as if they were empty: looking up what belongs to a few persons read all of them, at every batch.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

use base::clock;
use store::{Backend, Error, Store};

/// Between two looks.
const EVERY: Duration = Duration::from_secs(5);
/// Tables in which more rows changed since the last count than were there, so many at least.
const OUTGROWN: &str = "SELECT CAST(relname AS TEXT) FROM pg_stat_user_tables WHERE schemaname = current_schema() \
     AND n_mod_since_analyze > 1000 AND n_mod_since_analyze > n_live_tup / 2 ORDER BY relname";
/// A quarter of the usual sample tells the size of a table as well, and a new hub has thirty of them counted again and again.
const SAMPLE: &str = "SET LOCAL default_statistics_target = 25";

/// Has tables counted that grow quickly, until cancelled. SQLite plans by fixed estimates.
pub async fn run(store: Store, cancel: CancellationToken) {
    while store.backend() == Backend::Postgres && !cancel.is_cancelled() {
        if let Err(error) = count(&store).await {
            tracing::debug!(%error, "the database counts its tables by itself, a minute later");
        }
        clock::pause(EVERY, &cancel).await;
    }
}

/// Has the tables counted that have outgrown what is known of them; how many.
///
/// # Errors
/// The store failed, or the hub may not do it.
pub async fn count(store: &Store) -> Result<usize, Error> {
    let tables = store.read(OUTGROWN, &[]).await?;
    for table in &tables {
        let mut tx = store.begin().await?;
        tx.execute(SAMPLE, &[]).await?;
        // The names are those of our own migrations. A table that is being tidied up is counted with that.
        tx.execute(&format!("ANALYZE (SKIP_LOCKED) \"{}\"", table.text(0)), &[]).await?;
        tx.commit().await?;
    }
    Ok(tables.len())
}
