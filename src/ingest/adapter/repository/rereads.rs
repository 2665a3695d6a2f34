//! Reread jobs (`reread`), and the queries that compare a batch with what the routers have stored.

use rustc_hash::FxHashSet;
use serde::Serialize;
use serde_json::{Value, json};

use db::{Error, Row, Rows, Store, Tx};
use model::clock;
use versions::{
    decide::StoredVersion,
    repository::objects::{NO_VERSION, VERSION_COLUMNS, WITHOUT_BODY, stored_version},
};

/// The reread of one object.
#[derive(Debug, Clone, Serialize)]
pub struct RereadJob {
    pub id: String,
    pub system: String,
    pub object: String,
    pub since: String,
    pub file: String,
    pub deliver: bool,
    pub deletions: bool,
    /// open, done, stopped
    pub state: String,
    /// Rows read, records published, dead letters resolved and rows rejected.
    pub seen: i64,
    pub sent: i64,
    pub mended: i64,
    pub refused: i64,
    /// Why the job is not making progress.
    pub reason: String,
    pub asked_at: i64,
    pub at: i64,
    #[serde(skip)]
    pub(crate) position: Value,
}

const COLUMNS: &str =
    "id, system, object, since, file, deliver, state, seen, sent, mended, refused, reason, asked_at, at, position, listing";

fn job_from_row(row: &Row) -> RereadJob {
    RereadJob {
        id: row.text(0),
        system: row.text(1),
        object: row.text(2),
        since: row.text(3),
        file: row.text(4),
        deliver: row.int(5) != 0,
        state: row.text(6),
        seen: row.int(7),
        sent: row.int(8),
        mended: row.int(9),
        refused: row.int(10),
        reason: row.text(11),
        asked_at: row.int(12),
        at: row.int(13),
        position: serde_json::from_str(&row.text(14)).unwrap_or_default(),
        deletions: row.int(15) != 0,
    }
}

/// Lists the reread jobs of one system, or of all systems, newest first.
///
/// # Errors
/// The database failed.
pub async fn list(store: &Store, system: Option<&str>, limit: i64) -> Result<Vec<RereadJob>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM reread WHERE $1 = '' OR system = $1 ORDER BY asked_at DESC, id, turn LIMIT $2");
    let rows = store.read(&sql, &[system.unwrap_or_default().into(), limit.into()]).await?;
    Ok(rows.iter().map(job_from_row).collect())
}

/// Returns the source system's oldest open reread job, which is the next to start or resume. `None` if there is none.
pub(crate) async fn next(store: &Store, system: &str) -> Result<Option<RereadJob>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM reread WHERE system = $1 AND state = 'open' ORDER BY asked_at, id, turn LIMIT 1");
    Ok(store.read(&sql, &[system.into()]).await?.first().map(job_from_row))
}

/// Resets an open reread job for a whole source object (table or file pattern) to its beginning. Jobs that redeliver records or
/// scan for deletions are left alone.
///
/// Requesting a new reread would not work: it would be dropped as a duplicate of the open job, which may already be past the
/// needed rows.
pub(crate) async fn rewind(store: &Store, system: &str, object: &str) -> Result<(), Error> {
    let sql = "UPDATE reread SET position = 'null' WHERE system = $1 AND object = $2 AND state = 'open' AND since = '' \
               AND deliver = 0 AND listing = 0";
    store.write(sql, &[system.into(), object.into()]).await.map(drop)
}

/// An object whose reread skipped some input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IncompleteReread {
    pub system: String,
    pub object: String,
}

/// Returns the source objects (tables or file patterns) whose reread stopped for a reason with this prefix, unless a later
/// reread covered at least the same scope and completed.
pub(crate) async fn incomplete(store: &Store, reason_prefix: &str) -> Result<Vec<IncompleteReread>, Error> {
    let sql = "SELECT DISTINCT system, object FROM reread earlier WHERE state = 'stopped' AND reason LIKE $1 AND NOT EXISTS \
               (SELECT 1 FROM reread later WHERE later.state = 'done' AND later.system = earlier.system AND later.object = earlier.object \
               AND later.at > earlier.at AND later.since IN ('', earlier.since) AND later.file IN ('', earlier.file))";
    let rows = store.read(sql, &[format!("{reason_prefix}%").into()]).await?;
    Ok(rows.iter().map(|row| IncompleteReread { system: row.text(0), object: row.text(1) }).collect())
}

/// Returns whether the reread request `id` still has an unfinished job. A request has one job per source object (table or file
/// pattern).
pub(crate) async fn is_open(store: &Store, id: &str) -> Result<bool, Error> {
    Ok(!store.read("SELECT 1 FROM reread WHERE id = $1 AND state = 'open' LIMIT 1", &[id.into()]).await?.is_empty())
}

/// Returns whether the reread request that `job` belongs to still has an open job for another source object (table or file
/// pattern).
pub(crate) async fn has_open_siblings(store: &Store, job: &RereadJob) -> Result<bool, Error> {
    let sql = "SELECT 1 FROM reread WHERE id = $1 AND object <> $2 AND state = 'open' LIMIT 1";
    Ok(!store.read(sql, &[job.id.as_str().into(), job.object.as_str().into()]).await?.is_empty())
}

/// A requested reread.
pub(crate) struct NewReread<'a> {
    pub id: &'a str,
    pub system: &'a str,
    /// In reading order.
    pub objects: &'a [String],
    pub since: &'a str,
    pub file: &'a str,
    pub deliver: bool,
    pub deletions: bool,
    /// Whether only a reread with the same id is a duplicate. Otherwise an open job with the same options is one too.
    pub is_deduplicated_by_id: bool,
    pub asked_at: i64,
}

/// Inserts one reread job per source object (table or file pattern) of the request, except for duplicates of existing jobs.
/// Returns whether it inserted any.
pub(crate) async fn insert_jobs(tx: &mut Tx, reread: &NewReread<'_>) -> Result<bool, Error> {
    let sql = "INSERT INTO reread (id, system, object, turn, since, file, deliver, listing, state, position, seen, sent, mended, refused, reason, asked_at, at) \
               SELECT $2, $3, value ->> 0, CAST(value ->> 1 AS BIGINT), $4, $5, $6, $8, 'open', 'null', 0, 0, 0, 0, '', $7, $7 FROM {rows} \
               WHERE NOT EXISTS (SELECT 1 FROM reread WHERE id = $2 OR ($9 = 0 AND system = $3 AND object = value ->> 0 AND since = $4 \
               AND file = $5 AND deliver = $6 AND listing = $8 AND state = 'open')) ON CONFLICT DO NOTHING";
    let rows: Value = reread.objects.iter().enumerate().map(|(ordinal, object)| json!([object, ordinal])).collect();
    let args = [
        (&rows).into(),
        reread.id.into(),
        reread.system.into(),
        reread.since.into(),
        reread.file.into(),
        i64::from(reread.deliver).into(),
        reread.asked_at.into(),
        i64::from(reread.deletions).into(),
        i64::from(reread.is_deduplicated_by_id).into(),
    ];
    Ok(tx.execute(sql, &args).await? != 0)
}

/// Stops a source system's open reread jobs, and returns how many it stopped.
pub(crate) async fn stop_jobs(tx: &mut Tx, system: &str) -> Result<u64, Error> {
    let sql = "UPDATE reread SET state = 'stopped', at = $2 WHERE system = $1 AND state = 'open'";
    tx.execute(sql, &[system.into(), clock::millis().into()]).await
}

/// The counts of a step: rows read, records published, dead letters resolved and rows rejected.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct StepCounts {
    pub seen: i64,
    pub sent: i64,
    pub resolved: i64,
    pub rejected: i64,
}

/// Advances a reread job's read position and adds to its counts. `is_done` also marks it as finished. Returns `false`, and
/// changes nothing, if the job is no longer open at the position in `job`.
pub(crate) async fn advance(
    tx: &mut Tx,
    job: &RereadJob,
    position: &Value,
    is_done: bool,
    counts: StepCounts,
) -> Result<bool, Error> {
    let sql = "UPDATE reread SET position = $3, state = $4, seen = seen + $5, sent = sent + $6, mended = mended + $7, refused = refused + $8, \
                   reason = '', at = $9 WHERE id = $1 AND object = $2 AND state = 'open' AND position = $10";
    let args = [
        job.id.as_str().into(),
        job.object.as_str().into(),
        position.into(),
        if is_done { "done" } else { "open" }.into(),
        counts.seen.into(),
        counts.sent.into(),
        counts.resolved.into(),
        counts.rejected.into(),
        clock::millis().into(),
        (&job.position).into(),
    ];
    Ok(tx.execute(sql, &args).await? != 0)
}

/// Marks a reread job as stopped for this reason, even if it has already finished.
pub(crate) async fn mark_incomplete(tx: &mut Tx, job: &RereadJob, reason: &str) -> Result<(), Error> {
    let sql = "UPDATE reread SET reason = $3, state = 'stopped' WHERE id = $1 AND object = $2";
    tx.execute(sql, &[job.id.as_str().into(), job.object.as_str().into(), reason.into()]).await.map(drop)
}

/// Stores the error that keeps an open reread job from making progress. `is_fatal` also stops the job.
pub(crate) async fn save_failure(store: &Store, job: &RereadJob, reason: &str, is_fatal: bool) -> Result<(), Error> {
    let sql = "UPDATE reread SET reason = $3, state = $4, at = $5 WHERE id = $1 AND object = $2 AND state = 'open'";
    let state = if is_fatal { "stopped" } else { "open" };
    let args = [job.id.as_str().into(), job.object.as_str().into(), reason.into(), state.into(), clock::millis().into()];
    store.write(sql, &args).await.map(drop)
}

/// One piece of stored state that concerns a record.
pub(crate) enum RecordTrace {
    /// A router has counted this occurrence.
    Arrived { occurrence: String },
    /// A delivery worker has counted this occurrence, but no router has.
    Early { occurrence: String, bookdate: String },
    /// The routers' latest version of an object.
    Routed { object: String, stored: StoredVersion, is_hash_only: bool },
    /// A partition with records that the router has rejected.
    Rejected { partition: String },
}

/// Returns what the hub already knows about some records, in one query. Each row of `records` has the record's occurrence at
/// its first read, its occurrence in this reread, its object id and its partition key.
pub(crate) async fn record_traces(store: &Store, records: Rows) -> Result<Vec<RecordTrace>, Error> {
    let sql = format!(
        "SELECT CASE WHEN state = 'early' THEN state ELSE 'arrived' END, occurrence, bookdate, {NO_VERSION} FROM arrival \
         WHERE occurrence IN (SELECT value ->> 0 FROM {{rows}} UNION SELECT value ->> 1 FROM {{rows}}) \
         UNION ALL SELECT CASE WHEN {WITHOUT_BODY} THEN 'hash' ELSE 'routed' END, object_id, '', {VERSION_COLUMNS} \
         FROM fence WHERE object_id IN (SELECT value ->> 2 FROM {{rows}}) \
         UNION ALL SELECT DISTINCT 'rejected', partition_key, '', {NO_VERSION} FROM dead \
         WHERE partition_key IN (SELECT value ->> 3 FROM {{rows}}) AND stage = 'route' AND state = 'rejected'"
    );
    let trace = |row: &Row| match row.str(0) {
        "arrived" => RecordTrace::Arrived { occurrence: row.text(1) },
        "early" => RecordTrace::Early { occurrence: row.text(1), bookdate: row.text(2) },
        "rejected" => RecordTrace::Rejected { partition: row.text(1) },
        kind => RecordTrace::Routed { object: row.text(1), stored: stored_version(row, 3), is_hash_only: kind == "hash" },
    };
    Ok(store.read(&sql, &[records.into()]).await?.iter().map(trace).collect())
}

/// A record or rejected row that has not arrived.
pub(crate) struct MissingIds<'a> {
    /// Its occurrence, or the id of its dead letter.
    pub id: &'a str,
    pub object: &'a str,
}

/// Returns the IDs in `missing` of which the hub still has no trace: no router has counted the record, no version of it is
/// stored, and it has no dead letter.
pub(crate) async fn still_missing(store: &Store, missing: &[MissingIds<'_>]) -> Result<FxHashSet<String>, Error> {
    let sql = "SELECT value ->> 0 FROM {rows} WHERE NOT EXISTS (SELECT 1 FROM arrival WHERE occurrence = value ->> 0 \
                   AND state <> 'early') AND NOT EXISTS (SELECT 1 FROM fence WHERE object_id = value ->> 1) \
                   AND NOT EXISTS (SELECT 1 FROM dead WHERE id = value ->> 0)";
    let rows: Value = missing.iter().map(|ids| json!([ids.id, ids.object])).collect();
    Ok(store.read(sql, &[(&rows).into()]).await?.iter().map(|row| row.text(0)).collect())
}
