//! The hub's own bookkeeping tables: `queue_depth`, `upgrade_step`, `restored` and `process`.

use std::{collections::BTreeMap, time::Duration};

use serde_json::{Value, json};

use crate::{Error, Row, Store, Tx, catalogue};

pub(crate) mod pages;
pub(crate) mod process;

/// The last sample of a queue. Times are in Unix milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueueDepth {
    pub queue: String,
    /// The number of messages that are waiting or unacknowledged.
    pub messages: i64,
    /// The number of messages that have ever left the queue.
    pub settled: i64,
    /// When the oldest message arrived, or 0 if that is unknown.
    pub oldest_at: i64,
    /// When the sample was taken, by the clock of the process that took it.
    pub at: i64,
}

/// One process's observation of a queue.
#[derive(Debug)]
pub struct QueueSample<'a> {
    pub queue: &'a str,
    pub messages: u64,
    /// The number of messages that this process has settled since its last sample.
    pub settled: u64,
    /// When the oldest message arrived. `None` keeps the stored time.
    pub oldest_at: Option<i64>,
}

/// Returns the last sample of every queue, ordered by name.
pub async fn queue_depths(store: &Store) -> Result<Vec<QueueDepth>, Error> {
    let rows = store.read("SELECT queue, messages, at, settled, oldest_at FROM queue_depth ORDER BY queue", &[]).await?;
    let depth = |row: &Row| QueueDepth {
        queue: row.text(0),
        messages: row.int(1),
        at: row.int(2),
        settled: row.int(3),
        oldest_at: row.int(4),
    };
    Ok(rows.iter().map(depth).collect())
}

/// Returns the last sampled depth of every queue, by queue name, from the `queue_depth` table.
pub async fn messages_by_queue(tx: &mut Tx) -> Result<BTreeMap<String, u64>, Error> {
    let rows = tx.read("SELECT queue, messages FROM queue_depth", &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), u64::try_from(row.int(1)).unwrap_or_default())).collect())
}

/// Stores the queue depth samples taken at `at` (Unix milliseconds). Each sample's `settled` (messages acknowledged or
/// dead-lettered) is added to the queue's running total for all processes. Returns the updated row of each sampled queue.
pub async fn record_queue_samples(tx: &mut Tx, samples: &[QueueSample<'_>], at: i64) -> Result<Vec<QueueDepth>, Error> {
    let rows: Value = samples.iter().map(|one| json!([one.queue, one.messages, one.settled, one.oldest_at])).collect();
    let sql = "INSERT INTO queue_depth (queue, messages, at, settled, oldest_at) \
               SELECT value ->> 0, CAST(value ->> 1 AS BIGINT), $2, CAST(value ->> 2 AS BIGINT), CAST(value ->> 3 AS BIGINT) FROM {rows} WHERE true \
               ON CONFLICT (queue) DO UPDATE SET messages = excluded.messages, at = excluded.at, settled = queue_depth.settled + excluded.settled, \
               oldest_at = COALESCE(excluded.oldest_at, queue_depth.oldest_at) RETURNING queue, settled, oldest_at, messages";
    let totals = tx.read(sql, &[rows.to_string().into(), at.into()]).await?;
    let depth =
        |row: &Row| QueueDepth { queue: row.text(0), settled: row.int(1), oldest_at: row.int(2), messages: row.int(3), at };
    Ok(totals.iter().map(depth).collect())
}

/// Returns the names of all `records.*` queues (the router's input partitions) whose depth has ever been sampled.
pub async fn record_queue_names(store: &Store) -> Result<Vec<String>, Error> {
    let rows = store.read("SELECT queue FROM queue_depth WHERE queue LIKE 'records.%'", &[]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// Returns the total number of messages in the `records.*` queues (the router's input), as last sampled.
pub async fn queued_records(store: &Store) -> Result<u64, Error> {
    let sql = "SELECT COALESCE(CAST(SUM(messages) AS BIGINT), 0) FROM queue_depth WHERE queue LIKE 'records.%'";
    Ok(store.read(sql, &[]).await?.first().map_or(0, |row| u64::try_from(row.int(0)).unwrap_or(0)))
}

/// Returns when the depth of the queue `records.0` was last sampled, in Unix milliseconds, or 0 if it never was.
pub async fn last_queue_sample_at(store: &Store) -> Result<i64, Error> {
    let rows = store.read("SELECT COALESCE(MAX(at), 0) FROM queue_depth WHERE queue = 'records.0'", &[]).await?;
    Ok(rows.first().map_or(0, |row| row.int(0)))
}

/// Returns whether the depth of any `records.*` queue was sampled after `time` (Unix milliseconds).
pub async fn record_queues_sampled_after(store: &Store, time: i64) -> Result<bool, Error> {
    let sql = "SELECT queue FROM queue_depth WHERE queue LIKE 'records.%' AND at > $1 LIMIT 1";
    Ok(!store.read(sql, &[time.into()]).await?.is_empty())
}

/// Returns the names of the upgrade steps that have succeeded.
pub async fn finished_upgrade_steps(store: &Store) -> Result<Vec<String>, Error> {
    let rows = store.read("SELECT name FROM upgrade_step WHERE done_at IS NOT NULL", &[]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// Takes or renews the lease on an upgrade step. Returns `false` if the step is finished or another owner holds the lease.
///
/// A lease that ends more than twice its length from now was written before the clock was set back, so it has expired.
pub async fn lease_upgrade_step(store: &Store, name: &str, owner: &str, length: Duration) -> Result<bool, Error> {
    let now = catalogue::now(store.backend());
    let sql = format!(
        "INSERT INTO upgrade_step (name, owner, leased_until) VALUES ($1, $2, {now} + $3) \
         ON CONFLICT (name) DO UPDATE SET owner = excluded.owner, leased_until = excluded.leased_until \
         WHERE upgrade_step.done_at IS NULL \
         AND (upgrade_step.owner = $2 OR upgrade_step.leased_until - {now} NOT BETWEEN 0 AND 2 * $3)"
    );
    let millis = i64::try_from(length.as_millis()).unwrap_or_else(|_| i32::MAX.into());
    Ok(store.write(&sql, &[name.into(), owner.into(), millis.into()]).await? == 1)
}

/// Marks the one-time data upgrade step `name` as finished at `at` (Unix milliseconds), so that it never runs again.
pub async fn finish_upgrade_step(store: &Store, name: &str, at: i64) -> Result<(), Error> {
    store.write("UPDATE upgrade_step SET done_at = $2 WHERE name = $1", &[name.into(), at.into()]).await.map(drop)
}

/// Gives up the lease on an unfinished upgrade step.
pub async fn release_upgrade_step(store: &Store, name: &str, owner: &str) -> Result<(), Error> {
    let sql = "DELETE FROM upgrade_step WHERE name = $1 AND owner = $2 AND done_at IS NULL";
    store.write(sql, &[name.into(), owner.into()]).await.map(drop)
}

/// Records that the database was restored from a backup at `at` (Unix milliseconds). The sequence numbers of files sent to
/// partners on `day` (`yyyymmdd`) then continue above `file_number`.
pub(crate) async fn insert_restore(tx: &mut Tx, at: i64, day: &str, file_number: i64) -> Result<(), Error> {
    tx.execute("INSERT INTO restored (at, day, seq) VALUES ($1, $2, $3)", &[at.into(), day.into(), file_number.into()])
        .await
        .map(drop)
}

/// Returns when the database was last restored from a backup, in Unix milliseconds, or `None` if no restore was recorded.
pub(crate) async fn last_restore(store: &Store) -> Result<Option<i64>, Error> {
    Ok(store.read("SELECT at FROM restored ORDER BY at DESC LIMIT 1", &[]).await?.first().map(|row| row.int(0)))
}

/// Returns the highest sequence number for partner files that a database restore skipped ahead to on `day` (`yyyymmdd`), or 0
/// if there was no restore that day.
pub(crate) async fn skipped_file_number(tx: &mut Tx, day: &str) -> Result<i64, Error> {
    let rows = tx.read("SELECT COALESCE(MAX(seq), 0) FROM restored WHERE day = $1", &[day.into()]).await?;
    Ok(rows.first().map_or(0, |row| row.int(0)))
}

/// Forces SQLite to write without changing any data, to test that it accepts writes. It sets `PRAGMA user_version` to its
/// current value, which rewrites the file's first page.
pub(crate) async fn rewrite_first_page(tx: &mut Tx) -> Result<(), Error> {
    let version = tx.read("PRAGMA user_version", &[]).await?.first().map_or(0, |row| row.int(0));
    tx.execute(&format!("PRAGMA user_version = {version}"), &[]).await.map(drop)
}
