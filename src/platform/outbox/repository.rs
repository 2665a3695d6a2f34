//! The tables `outbox`, `outbox_depth`, `outbox_consumer` and `outbox_tap`.

use std::{collections::BTreeMap, sync::Arc};

use bus::SHARDS;
use db::{Arg, Error, Row, Store, Tx, WorkQueries};

/// Finds a row of the queue `$1`.
pub(crate) const HAS_ROWS: WorkQueries = &["SELECT MIN(id) FROM outbox WHERE queue = $1"];

/// The most rows in one read.
pub(crate) const MAX_ROWS: usize = 256;

/// The rows that one consumer reads.
#[derive(Clone)]
pub(crate) struct Selection {
    pub queue: String,
    /// `None` if the queue has no shards.
    pub shards: Option<Arc<[u16]>>,
}

impl Selection {
    /// Returns its keys in `outbox_consumer`.
    fn keys(&self) -> Vec<String> {
        match &self.shards {
            Some(shards) => shards.iter().map(|shard| format!("{}/{shard}", self.queue)).collect(),
            None => vec![self.queue.clone()],
        }
    }

    /// Returns the SQL condition for its shards of the queue `$2`. The search begins at their oldest row, so that it does not
    /// step over the backlog of other shards.
    fn shard_condition(&self) -> String {
        let Some(shards) = self.shards.as_ref().filter(|shards| shards.len() < SHARDS.into()) else { return String::new() };
        let oldest = |shard| format!("SELECT MIN(id) AS id FROM outbox WHERE queue = $2 AND shard = {shard}");
        let oldest = shards.iter().map(oldest).collect::<Vec<_>>().join(" UNION ALL ");
        let list = shards.iter().map(u16::to_string).collect::<Vec<_>>().join(", ");
        format!("AND shard IN ({list}) AND id >= (SELECT MIN(id) FROM ({oldest}) AS heads)")
    }
}

pub(crate) struct NewRow {
    pub queue: String,
    pub shard: u16,
    pub messages: usize,
    /// The size before compression.
    pub bytes: usize,
    pub body: String,
}

/// Inserts rows in order, with a copy for each tap on their queue, and raises the depths of their queues.
pub(crate) async fn insert(tx: &mut Tx, rows: &[NewRow], at: i64) -> Result<(), Error> {
    let sql = "INSERT INTO outbox (queue, messages, bytes, acknowledged, done, at, body, shard) \
               SELECT COALESCE(tap.name, value ->> 1), CAST(value ->> 2 AS BIGINT), CAST(value ->> 3 AS BIGINT), 0, '0', $2, value ->> 4, \
               CAST(value ->> 5 AS BIGINT) FROM {rows} CROSS JOIN (SELECT name, queue FROM outbox_tap UNION ALL SELECT NULL, NULL) AS tap \
               WHERE tap.name IS NULL OR tap.queue = value ->> 1 ORDER BY CAST(value ->> 0 AS BIGINT)";
    let cells =
        rows.iter().enumerate().map(|(index, row)| (index, &row.queue, row.messages, row.bytes, &row.body, i64::from(row.shard)));
    tx.put(sql, [Arg::rows(cells), at.into()]).await?;
    add_to_depths(tx, rows.iter().map(|row| (row.queue.as_str(), number(row.messages))).collect()).await
}

/// Stores changes of queue depths, as one row for each queue.
async fn add_to_depths(tx: &mut Tx, changes: Vec<(&str, i64)>) -> Result<(), Error> {
    let mut sums: BTreeMap<&str, i64> = BTreeMap::new();
    for (queue, change) in changes {
        *sums.entry(queue).or_default() += change;
    }
    sums.retain(|_, sum| *sum != 0);
    if sums.is_empty() {
        return Ok(());
    }
    let sql = "INSERT INTO outbox_depth (queue, messages) SELECT value ->> 0, CAST(value ->> 1 AS BIGINT) FROM {rows}";
    tx.put(sql, [Arg::rows(sums)]).await
}

/// Returns the number of unacknowledged messages by queue name. Empty queues are omitted.
///
/// # Errors
/// The database failed.
pub async fn depths(store: &Store) -> Result<BTreeMap<String, u64>, Error> {
    let sql = "SELECT queue, CAST(SUM(messages) AS BIGINT) FROM (SELECT queue, messages FROM outbox_depth \
               UNION ALL SELECT queue, -acknowledged FROM outbox WHERE acknowledged > 0) AS changes \
               GROUP BY queue HAVING SUM(messages) > 0";
    Ok(store.read(sql, &[]).await?.iter().map(|row| (row.text(0), row.int(1).unsigned_abs())).collect())
}

/// Replaces the changes of each queue's depth with their sum.
pub(crate) async fn merge_depths(store: &Store) -> Result<(), Error> {
    if store.read("SELECT queue FROM outbox_depth GROUP BY queue HAVING COUNT(*) > 1", &[]).await?.is_empty() {
        return Ok(());
    }
    let mut tx = store.begin().await?;
    tx.lock_named("outbox_depth").await?;
    let rows = tx.read("DELETE FROM outbox_depth RETURNING queue, messages", &[]).await?;
    add_to_depths(&mut tx, rows.iter().map(|row| (row.str(0), row.int(1))).collect()).await?;
    tx.commit().await
}

/// A row as it is stored.
pub(crate) struct StoredRow {
    pub id: i64,
    pub messages: usize,
    pub bytes: usize,
    /// One bit for each acknowledged message.
    pub done: u128,
    pub at: i64,
    pub body: String,
}

fn stored_row(row: &Row) -> StoredRow {
    let size = |column| usize::try_from(row.int(column)).unwrap_or_default();
    let done = u128::from_str_radix(row.str(3), 16).unwrap_or_default();
    StoredRow { id: row.int(0), messages: size(1), bytes: size(2), done, at: row.int(4), body: row.text(5) }
}

/// Reads the oldest selected rows, except those in `held`. It stops after [`MAX_ROWS`], and after the row that reaches
/// `messages` or `bytes`.
pub(crate) async fn oldest(
    store: &Store,
    selection: &Selection,
    held: &[i64],
    messages: usize,
    bytes: usize,
) -> Result<Vec<StoredRow>, Error> {
    let sql = format!(
        "SELECT id, messages, bytes, done, at, (SELECT body FROM outbox o WHERE o.queue = $2 AND o.id = sums.id) \
         FROM (SELECT id, messages, bytes, done, at, SUM(messages) OVER (ORDER BY id) - messages AS earlier_messages, \
         SUM(bytes) OVER (ORDER BY id) - bytes AS earlier_bytes \
         FROM (SELECT id, messages, bytes, done, at FROM outbox WHERE queue = $2 {} \
         AND id NOT IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {{rows}}) ORDER BY id LIMIT $3) AS oldest) AS sums \
         WHERE earlier_messages < $4 AND earlier_bytes < $5 ORDER BY id",
        selection.shard_condition()
    );
    let queue = selection.queue.as_str();
    let args = [Arg::rows(held), queue.into(), number(MAX_ROWS).into(), number(messages).into(), number(bytes).into()];
    Ok(store.read(&sql, &args).await?.iter().map(stored_row).collect())
}

/// Deletes rows of a queue, and lowers its depth by the messages of those that still existed.
pub(crate) async fn delete(tx: &mut Tx, queue: &str, ids: &[i64]) -> Result<(), Error> {
    let sql = "DELETE FROM outbox WHERE queue = $2 AND id IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows}) RETURNING messages";
    let deleted = tx.read(sql, &[Arg::rows(ids), queue.into()]).await?;
    add_to_depths(tx, deleted.iter().map(|row| (queue, -row.int(0))).collect()).await
}

/// Stores which messages of a row are acknowledged.
pub(crate) async fn set_done(tx: &mut Tx, queue: &str, id: i64, done: u128) -> Result<(), Error> {
    let sql = "UPDATE outbox SET acknowledged = $3, done = $4 WHERE queue = $1 AND id = $2";
    tx.put(sql, [queue.into(), id.into(), i64::from(done.count_ones()).into(), format!("{done:x}").into()]).await
}

/// What the earlier consumers of a queue left behind.
#[derive(Clone, Copy)]
pub(crate) struct History {
    /// The last consumer did not close, so it may have attempted any of the oldest messages.
    pub was_interrupted: bool,
    /// Rows up to this id were attempted.
    pub attempted_id: i64,
}

/// Records that a consumer is about to hand out the selected messages.
pub(crate) async fn open_consumer(store: &Store, selection: &Selection) -> Result<History, Error> {
    let sql = "INSERT INTO outbox_consumer (queue, unclosed, attempted_id) SELECT value ->> 0, 1, 0 FROM {rows} WHERE true \
               ON CONFLICT (queue) DO UPDATE SET unclosed = outbox_consumer.unclosed + 1 RETURNING unclosed, attempted_id";
    let mut tx = store.begin().await?;
    let stored = tx.read(sql, &[Arg::rows(selection.keys())]).await?;
    tx.commit().await?;
    Ok(History {
        was_interrupted: stored.iter().any(|row| row.int(0) > 1),
        attempted_id: stored.iter().map(|row| row.int(1)).max().unwrap_or_default(),
    })
}

/// Records that a consumer has ended, and what the next one must know.
pub(crate) async fn close_consumer(store: &Store, selection: &Selection, history: History) -> Result<(), Error> {
    let sql = "UPDATE outbox_consumer SET unclosed = $2, attempted_id = $3 WHERE queue IN (SELECT value ->> 0 FROM {rows})";
    let args = [Arg::rows(selection.keys()), i64::from(history.was_interrupted).into(), history.attempted_id.into()];
    store.write(sql, &args).await.map(drop)
}

/// Binds the tap `name` to a queue, or to none if `queue` is empty. Returns the rows that were copied for it since the last call.
pub(crate) async fn renew_tap(store: &Store, name: &str, queue: &str, at: i64) -> Result<Vec<StoredRow>, Error> {
    let mut tx = store.begin().await?;
    let sql = "INSERT INTO outbox_tap (name, queue, renewed_at) VALUES ($1, $2, $3) \
               ON CONFLICT (name) DO UPDATE SET queue = excluded.queue, renewed_at = excluded.renewed_at";
    tx.execute(sql, &[name.into(), queue.into(), at.into()]).await?;
    let sql = "DELETE FROM outbox WHERE queue = $1 RETURNING id, messages, bytes, done, at, body";
    let mut rows: Vec<StoredRow> = tx.read(sql, &[name.into()]).await?.iter().map(stored_row).collect();
    tx.commit().await?;
    rows.sort_by_key(|row| row.id);
    Ok(rows)
}

/// Unbinds the taps that were last renewed before `time`. Deletes those that an earlier call unbound, with their copies. By then
/// no open transaction can still add a copy.
pub(crate) async fn delete_taps_before(store: &Store, time: i64) -> Result<(), Error> {
    for row in store.read("SELECT name, queue FROM outbox_tap WHERE renewed_at < $1", &[time.into()]).await? {
        let (mut tx, name) = (store.begin().await?, [Arg::from(row.text(0))]);
        tx.execute("DELETE FROM outbox WHERE queue = $1", &name).await?;
        if row.str(1).is_empty() {
            tx.execute("DELETE FROM outbox_tap WHERE name = $1", &name).await?;
        } else {
            tx.execute("UPDATE outbox_tap SET queue = '' WHERE name = $1", &name).await?;
        }
        tx.commit().await?;
    }
    Ok(())
}

fn number(size: usize) -> i64 {
    i64::try_from(size).unwrap_or(i64::MAX)
}
