//! The state of each polled source: its positions (`position`, `ingest_position`), its last poll (`source_turn`) and its audits (`audit`).

use std::collections::BTreeMap;

use serde_json::{Value, json};

use db::{Arg, Error, Row, Store, Tx};
use model::{clock, event::version};
use sources::Position;

/// Loads the position from which normal polling continues to read a source object (one table or file pattern of an adapter).
/// Returns the default position if none is stored.
pub async fn load_position(store: &Store, system: &str, object: &str) -> Result<Position, Error> {
    let sql = "SELECT position FROM position WHERE system = $1 AND object = $2";
    let rows = store.read(sql, &[system.into(), object.into()]).await?;
    Ok(rows.first().and_then(|row| serde_json::from_str(row.str(0)).ok()).unwrap_or_default())
}

/// Stores the read position of a source object (one table or file pattern) with a compare-and-swap. Returns `false`, and
/// changes nothing, if the stored position is not `previous`.
pub(crate) async fn swap_position(
    tx: &mut Tx,
    system: &str,
    object: &str,
    previous: &Position,
    next: &Position,
) -> Result<bool, Error> {
    let sql = "INSERT INTO position (system, object, position, updated_at) VALUES ($1, $2, $3, $4) \
               ON CONFLICT (system, object) DO UPDATE SET position = excluded.position, updated_at = excluded.updated_at \
               WHERE position.position = $5";
    let args = [system.into(), object.into(), (&next.0).into(), clock::millis().into(), (&previous.0).into()];
    Ok(tx.execute(sql, &args).await? != 0)
}

/// Stores the greatest ingest position so far, so that the next process that reads this system continues after it.
pub(crate) async fn save_ingest_position(tx: &mut Tx, system: &str) -> Result<(), Error> {
    let sql = "INSERT INTO ingest_position (system, position) VALUES ($1, $2) \
               ON CONFLICT (system) DO UPDATE SET position = excluded.position WHERE excluded.position > ingest_position.position";
    tx.put(sql, [system.into(), version::last_position().into()]).await
}

/// Makes this process continue after the ingest positions that earlier processes used for a system, whatever their clocks were.
pub(crate) async fn resume_ingest_position(store: &Store, system: &str) -> Result<(), Error> {
    let rows = store.read("SELECT position FROM ingest_position WHERE system = $1", &[system.into()]).await?;
    version::resume_after(rows.first().map_or(0, |row| row.int(0)));
    Ok(())
}

/// Stores the time and result of a source system's latest poll. `reason` is the error message, or empty after a success.
pub(crate) async fn save_poll_status(store: &Store, system: &str, reason: &str) -> Result<(), Error> {
    let sql = "INSERT INTO source_turn (system, at, since, reason) VALUES ($1, $2, $2, $3) ON CONFLICT (system) DO UPDATE SET \
                   since = CASE WHEN (source_turn.reason = '') = (excluded.reason = '') THEN source_turn.since ELSE excluded.since END, \
                   at = excluded.at, reason = excluded.reason";
    store.write(sql, &[system.into(), clock::millis().into(), reason.into()]).await.map(drop)
}

/// Marks source systems as failing for `reason` without polling them, so the time of their last poll is unchanged. A previously
/// healthy source counts as failing since its last poll.
pub(crate) async fn mark_failing(store: &Store, systems: &[String], reason: &str) -> Result<(), Error> {
    let sql = "INSERT INTO source_turn (system, at, since, reason) SELECT value ->> 0, 0, CAST($3 AS BIGINT), $2 FROM {rows} \
                       WHERE true ON CONFLICT (system) DO UPDATE SET reason = excluded.reason, \
                       since = CASE WHEN source_turn.reason = '' THEN source_turn.at ELSE source_turn.since END";
    store.write(sql, &[Arg::rows(systems), reason.into(), clock::millis().into()]).await.map(drop)
}

/// Deletes the poll status of each of `systems` whose stored error message is exactly `reason`.
pub(crate) async fn clear_failure(store: &Store, systems: &[String], reason: &str) -> Result<(), Error> {
    let sql = "DELETE FROM source_turn WHERE reason = $2 AND system IN (SELECT value ->> 0 FROM {rows})";
    store.write(sql, &[Arg::rows(systems), reason.into()]).await.map(drop)
}

/// How the last poll of a system ended.
pub struct PollResult {
    pub system: String,
    /// Why it failed, or empty after a success.
    pub reason: String,
}

/// Returns the result of each system's last poll.
pub async fn poll_results(store: &Store) -> Result<Vec<PollResult>, Error> {
    let rows = store.read("SELECT system, reason FROM source_turn", &[]).await?;
    Ok(rows.iter().map(|row| PollResult { system: row.text(0), reason: row.text(1) }).collect())
}

/// Returns whether a source system was polled before the time `since`, and no scan for its deleted rows has been requested from
/// then on.
pub(crate) async fn lacks_deletion_scan(store: &Store, system: &str, since: i64) -> Result<bool, Error> {
    let sql = "SELECT 1 FROM source_turn WHERE system = $1 AND at > 0 AND since < $2 \
               AND NOT EXISTS (SELECT 1 FROM reread WHERE system = $1 AND listing = 1 AND asked_at >= $2)";
    Ok(!store.read(sql, &[system.into(), since.into()]).await?.is_empty())
}

/// The latest audit result of one object.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct AuditResult {
    pub system: String,
    pub object: String,
    pub at: i64,
    pub seen: i64,
    pub missing: i64,
    pub reason: String,
}

/// Returns the result of the latest audit of every source object (table or file pattern): how many rows were scanned, and how
/// many never reached the hub.
///
/// # Errors
/// The database failed.
pub async fn audit_results(store: &Store) -> Result<Vec<AuditResult>, Error> {
    let rows = store.read("SELECT system, object, at, seen, missing, reason FROM audit ORDER BY system, object", &[]).await?;
    let to_result = |row: &Row| AuditResult {
        system: row.text(0),
        object: row.text(1),
        at: row.int(2),
        seen: row.int(3),
        missing: row.int(4),
        reason: row.text(5),
    };
    Ok(rows.iter().map(to_result).collect())
}

/// What an audit found in one object. A failed audit has an empty object name.
pub(crate) struct AuditFinding<'a> {
    pub object: &'a str,
    pub seen: u64,
    pub missing: u64,
    pub reason: String,
}

/// Stores what an audit of a source system found, replacing the earlier result of each source object (table or file pattern) in
/// `findings`.
pub(crate) async fn save_audit(store: &Store, system: &str, findings: &[AuditFinding<'_>]) -> Result<(), Error> {
    let sql = "INSERT INTO audit (system, object, at, seen, missing, reason) \
               SELECT $2, value ->> 0, $3, CAST(value ->> 1 AS BIGINT), CAST(value ->> 2 AS BIGINT), value ->> 3 FROM {rows} WHERE true \
               ON CONFLICT (system, object) DO UPDATE SET at = excluded.at, seen = excluded.seen, missing = excluded.missing, reason = excluded.reason";
    let rows: Value = findings.iter().map(|found| json!([found.object, found.seen, found.missing, found.reason])).collect();
    store.write(sql, &[(&rows).into(), system.into(), clock::millis().into()]).await.map(drop)
}

/// Sets the problem (`reason`) in the audit result of a source object (table or file pattern), and keeps its row counts.
pub(crate) async fn set_audit_reason(store: &Store, system: &str, object: &str, reason: &str) -> Result<(), Error> {
    let sql = "INSERT INTO audit (system, object, at, seen, missing, reason) VALUES ($1, $2, $3, 0, 0, $4) \
               ON CONFLICT (system, object) DO UPDATE SET reason = excluded.reason";
    store.write(sql, &[system.into(), object.into(), clock::millis().into(), reason.into()]).await.map(drop)
}

/// Deletes a source system's audit results, except those of the source objects (tables or file patterns) in `objects`.
pub(crate) async fn retain_audits(store: &Store, system: &str, objects: &[&str]) -> Result<(), Error> {
    let sql = "DELETE FROM audit WHERE system = $2 AND object NOT IN (SELECT value ->> 0 FROM {rows})";
    let rows: Value = objects.iter().map(|object| json!([object])).collect();
    store.write(sql, &[(&rows).into(), system.into()]).await.map(drop)
}

/// The last poll of a source that has been read successfully at some time.
pub struct LastRead {
    pub system: String,
    pub polled_at: i64,
    /// When the failures began, if the last poll failed.
    pub failing_since: Option<i64>,
}

/// Returns the time of each source system's last poll, and since when it has been failing. Omits failing sources without a
/// stored read position, which may never have been read.
pub async fn last_reads(store: &Store) -> Result<Vec<LastRead>, Error> {
    let sql = "SELECT system, at, since, reason FROM source_turn WHERE reason = '' OR system IN (SELECT system FROM position)";
    let rows = store.read(sql, &[]).await?;
    Ok(rows
        .iter()
        .map(|row| LastRead {
            system: row.text(0),
            polled_at: row.int(1),
            failing_since: (!row.str(3).is_empty()).then(|| row.int(2)),
        })
        .collect())
}

/// Returns the systems that were polled after `time`.
pub async fn systems_polled_after(store: &Store, time: i64) -> Result<Vec<String>, Error> {
    let sql = "SELECT system FROM source_turn WHERE at > $1";
    let rows = store.read(sql, &[time.into()]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// Returns, by source system, the time in Unix milliseconds at which any of its read positions was last stored.
///
/// # Errors
/// The database failed.
pub async fn last_read_times(store: &Store) -> Result<BTreeMap<String, i64>, Error> {
    let sql = "SELECT system, CAST(MAX(updated_at) AS BIGINT) FROM position GROUP BY system";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// The time and result of a source's latest poll.
pub struct LatestPoll {
    pub system: String,
    pub at: i64,
    pub since: i64,
    /// The error message, or empty if the poll succeeded.
    pub reason: String,
}

/// Returns the latest poll of every source.
///
/// # Errors
/// The database failed.
pub async fn latest_polls(store: &Store) -> Result<Vec<LatestPoll>, Error> {
    let sql = "SELECT system, at, since, reason FROM source_turn";
    let rows = store.read(sql, &[]).await?;
    Ok(rows
        .iter()
        .map(|row| LatestPoll { system: row.text(0), at: row.int(1), since: row.int(2), reason: row.text(3) })
        .collect())
}

/// Returns whether the source's latest poll failed.
///
/// # Errors
/// The database failed.
pub async fn latest_poll_failed(store: &Store, system: &str) -> Result<bool, Error> {
    let sql = "SELECT system FROM source_turn WHERE system = $1 AND reason <> ''";
    Ok(!store.read(sql, &[system.into()]).await?.is_empty())
}
