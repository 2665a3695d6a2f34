//! The `process` table: one row for each hub process, renewed by its heartbeat.

use std::{collections::BTreeMap, time::Duration};

use serde_json::json;

use crate::{
    Backend, Error, Row, Store, Tx,
    catalogue::now,
    health::{self, ConnectError},
};
use model::clock;

/// The time without a heartbeat after which a process counts as dead, in milliseconds. Heartbeats are sent every second.
pub const SILENT_MS: i64 = 10_000;
/// How long the broker may keep messages assigned to a silent process before redelivering them, in milliseconds.
pub(crate) const REDELIVERY_AFTER_MS: i64 = 60_000;
/// The heartbeat age beyond which a process may hold more messages than it has reported, in milliseconds.
const LATE_MS: i64 = 3_000;
/// How far the clock may be set back without processes counting as dead, in milliseconds.
const AHEAD_MS: i64 = 900_000;
/// The time without a heartbeat after which a process is deleted: one day.
const RETENTION_MS: i64 = clock::DAY_MS;

const COLUMNS: &str = "id, role, host, pid, version, expects, plans, held, room, started_at, ended";

/// A hub process, as of its last heartbeat.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Process {
    pub id: String,
    /// The role from the command line. `all` means every role.
    pub role: String,
    pub host: String,
    pub pid: i64,
    pub version: String,
    /// The roles that its configuration requires some process to run.
    pub expects: Vec<String>,
    /// Digests of the configuration that it loaded, by part.
    pub plans: BTreeMap<String, String>,
    /// The number of unacknowledged messages that it holds, by queue.
    pub held: BTreeMap<String, u64>,
    /// Its prefetch limit: the most records that the bus gives it at a time.
    pub prefetch: u64,
    /// Milliseconds since 1970.
    pub started_at: i64,
    /// Whether it shut down cleanly.
    pub ended: bool,
    /// Milliseconds since its last heartbeat.
    pub silent_ms: i64,
}

impl Process {
    pub fn is_alive(&self) -> bool {
        !self.ended && self.silent_ms < SILENT_MS
    }

    /// Returns whether this process can do the work of `role`. Routers supervise while no process has that role.
    pub fn covers(&self, role: &str) -> bool {
        self.role == role || self.role == "all" || self.role == "router" && role == "supervision"
    }

    /// Returns whether the broker may still have unacknowledged messages assigned to this process. That is assumed if the
    /// process has not stopped and sent a heartbeat in the last 60 seconds.
    pub fn may_hold_messages(&self) -> bool {
        !self.ended && self.silent_ms < REDELIVERY_AFTER_MS
    }

    /// Returns whether this process may still be routing records with the configuration that it last reported. It must have the
    /// router role, must not have stopped, and must have sent a heartbeat in the last 60 seconds. A busy router sends
    /// heartbeats late but keeps working.
    pub(crate) fn may_route(&self) -> bool {
        self.covers("router") && self.may_hold_messages()
    }

    /// Estimates how many records a hung process may have received without reporting them: its prefetch limit minus the records
    /// in its last heartbeat. Returns 0 if the process has stopped, or unless the heartbeat is between 3 and 60 seconds old.
    pub fn unreported_records(&self) -> u64 {
        let records: u64 = self.held.iter().filter(|(queue, _)| queue.starts_with("records.")).map(|(_, held)| held).sum();
        if self.may_hold_messages() && self.silent_ms > LATE_MS { self.prefetch.saturating_sub(records) } else { 0 }
    }
}

/// Writes a process's heartbeat, or its clean shutdown.
pub async fn write_heartbeat(tx: &mut Tx, process: &Process) -> Result<(), Error> {
    let now = now(tx.backend());
    let sql = format!(
        "INSERT INTO process ({COLUMNS}, seen_at) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, {now}) ON CONFLICT (id) DO UPDATE SET \
         held = excluded.held, plans = excluded.plans, ended = excluded.ended, seen_at = excluded.seen_at"
    );
    let args = [
        process.id.as_str().into(),
        process.role.as_str().into(),
        process.host.as_str().into(),
        process.pid.into(),
        process.version.as_str().into(),
        json!(process.expects).to_string().into(),
        json!(process.plans).to_string().into(),
        json!(process.held).to_string().into(),
        i64::try_from(process.prefetch).unwrap_or(i64::MAX).into(),
        process.started_at.into(),
        i64::from(process.ended).into(),
    ];
    tx.execute(&sql, &args).await.map(drop)
}

/// Stores, for the process `id`, the names of the `queues` that reject its published messages, or an empty string if none do.
/// The broker reports this only to the publisher.
pub async fn report_rejecting_queues(tx: &mut Tx, id: &str, queues: &str) -> Result<(), Error> {
    tx.execute("UPDATE process SET refused_by = $2 WHERE id = $1 AND refused_by <> $2", &[id.into(), queues.into()])
        .await
        .map(drop)
}

/// Returns the names of the queues that reject published messages, as reported by live hub processes, with one string per
/// distinct report. Uses a separate connection to the database at `url`.
///
/// # Errors
/// The database cannot be used.
pub async fn rejecting_queues(url: &str, timeout: Duration) -> Result<Vec<String>, ConnectError> {
    let is_alive = format!("ended = 0 AND {} - seen_at BETWEEN -{AHEAD_MS} AND {SILENT_MS}", now(backend_of(url)));
    let sql = format!("SELECT DISTINCT refused_by FROM process WHERE refused_by <> '' AND {is_alive}");
    Ok(health::query_once(url, sql, timeout).await?.into_iter().map(|row| Row(row).text(0)).collect())
}

fn backend_of(url: &str) -> Backend {
    if url.starts_with("postgres") { Backend::Postgres } else { Backend::Sqlite }
}

/// Deletes the heartbeat rows of processes that have been silent for a day, or whose heartbeat is over 15 minutes in the
/// future. Returns the number deleted.
pub async fn delete_expired(store: &Store) -> Result<u64, Error> {
    let sql = format!("DELETE FROM process WHERE seen_at - {} NOT BETWEEN $1 AND $2", now(store.backend()));
    store.write(&sql, &[(-RETENTION_MS).into(), AHEAD_MS.into()]).await
}

fn query(backend: Backend) -> String {
    format!("SELECT {COLUMNS}, {} - seen_at FROM process ORDER BY role, started_at, id", now(backend))
}

/// Returns a heartbeat's age in milliseconds, never negative. A heartbeat over 15 minutes in the future predates a clock change
/// and counts as a day old, because a live process would have sent another.
fn silence(millis: i64) -> i64 {
    if millis < -AHEAD_MS { RETENTION_MS } else { millis.max(0) }
}

fn read(row: &Row) -> Process {
    Process {
        id: row.text(0),
        role: row.text(1),
        host: row.text(2),
        pid: row.int(3),
        version: row.text(4),
        expects: serde_json::from_str(&row.text(5)).unwrap_or_default(),
        plans: serde_json::from_str(&row.text(6)).unwrap_or_default(),
        held: serde_json::from_str(&row.text(7)).unwrap_or_default(),
        prefetch: u64::try_from(row.int(8)).unwrap_or_default(),
        started_at: row.int(9),
        ended: row.int(10) != 0,
        silent_ms: silence(row.int(11)),
    }
}

/// Lists all processes with a heartbeat in the last day.
pub async fn list(store: &Store) -> Result<Vec<Process>, Error> {
    Ok(store.read(&query(store.backend()), &[]).await?.iter().map(read).collect())
}

/// Lists all hub processes with a heartbeat in the last day, inside a transaction.
pub async fn list_in(tx: &mut Tx) -> Result<Vec<Process>, Error> {
    let sql = query(tx.backend());
    Ok(tx.read(&sql, &[]).await?.iter().map(read).collect())
}

/// Lists all hub processes with a heartbeat in the last day, over a separate connection to the database at `url`. Returns
/// nothing if the table does not exist.
///
/// # Errors
/// The database cannot be used.
pub async fn list_from_url(url: &str, timeout: Duration) -> Result<Vec<Process>, ConnectError> {
    let rows = health::query_once(url, query(backend_of(url)), timeout).await?;
    Ok(rows.into_iter().map(|row| read(&Row(row))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A process killed while the clock was eight hours ahead must not hide a gap or block merges and backfills for that long.
    #[tokio::test]
    async fn heartbeat_far_in_the_future_counts_as_dead() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        for id in ["ahead", "here"] {
            let mut tx = store.begin().await.unwrap();
            write_heartbeat(&mut tx, &Process { id: id.to_owned(), ..Process::default() }).await.unwrap();
            tx.commit().await.unwrap();
        }
        store.write("UPDATE process SET seen_at = seen_at + 8 * 3600000 WHERE id = 'ahead'", &[]).await.unwrap();
        let may_hold = async || list(&store).await.unwrap().iter().map(Process::may_hold_messages).collect::<Vec<_>>();
        assert_eq!(may_hold().await, [false, true]);
        assert_eq!((delete_expired(&store).await.unwrap(), may_hold().await), (1, vec![true]));
    }
}
