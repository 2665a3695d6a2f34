//! The doctor's reads that combine the tables of several crates.

use db::{Error, Store};

/// Returns the source systems that an adapter has ever read. Partners and internal services also count as systems elsewhere,
/// but are not included.
pub(crate) async fn systems_ever_read(store: &Store) -> Result<Vec<String>, Error> {
    let sql = "SELECT system FROM source_columns UNION SELECT system FROM position UNION SELECT system FROM full_load";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// The deliveries that wait for a receiver.
pub(crate) struct Backlog {
    pub messages: i64,
    /// The age of the oldest message.
    pub oldest_ms: i64,
}

/// Returns a partner's queue backlog if its oldest message has waited `period_ms` and the partner has accepted no delivery in
/// that time. Ages are relative to the last queue sample, so a stopped hub does not make partners look stalled. A long queue
/// that is moving gives `None`.
pub(crate) async fn stalled_backlog(store: &Store, partner: &str, period_ms: i64) -> Result<Option<Backlog>, Error> {
    let sql = "SELECT messages, at - oldest_at FROM queue_depth q WHERE queue = $1 AND messages > 0 AND oldest_at > 0 \
               AND at - oldest_at >= $3 AND NOT EXISTS (SELECT 1 FROM receipt r WHERE r.subscription = $2 AND r.at > q.at - $3)";
    let rows = store.read(sql, &[format!("deliver.{partner}").into(), partner.into(), period_ms.into()]).await?;
    Ok(rows.first().map(|row| Backlog { messages: row.int(0), oldest_ms: row.int(1) }))
}

/// Returns whether a hub has ever run on this database.
pub(crate) async fn has_run(store: &Store) -> Result<bool, Error> {
    let sql = "SELECT 1 AS one WHERE EXISTS (SELECT 1 FROM handed_over) OR EXISTS (SELECT 1 FROM queue_depth)";
    Ok(!store.read_if_exists("queue_depth", sql, &[]).await?.is_empty())
}
