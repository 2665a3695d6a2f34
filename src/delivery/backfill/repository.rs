//! The table `backfill`, which holds one row per job and one gap marker per job that skipped records.

use serde::Serialize;

use db::{Error, Row, Store, Tx};
use model::clock;

pub(crate) const COLUMNS: &str = "id, partner, agreement, since, state, seen, sent, asked_at, at, last, pack, slot";

/// Maximum number of jobs that [`list`] returns.
pub const MAX_LISTED: i64 = 100;

/// A backfill job with its progress, as stored in the `backfill` table.
#[derive(Debug, Clone, Serialize)]
pub struct BackfillJob {
    pub id: String,
    pub partner: String,
    pub agreement: String,
    pub since: String,
    /// The job's state: `open`, `done` or `stopped`.
    pub state: String,
    /// The number of latest versions scanned. `sent` counts those that the partner receives.
    pub seen: i64,
    pub sent: i64,
    pub asked_at: i64,
    pub at: i64,
    #[serde(skip)]
    pub(crate) last: i64,
    #[serde(skip)]
    pub(crate) pack: i64,
    #[serde(skip)]
    pub(crate) slot: i64,
}

fn job_from_row(row: &Row) -> BackfillJob {
    BackfillJob {
        id: row.text(0),
        partner: row.text(1),
        agreement: row.text(2),
        since: row.text(3),
        state: row.text(4),
        seen: row.int(5),
        sent: row.int(6),
        asked_at: row.int(7),
        at: row.int(8),
        last: row.int(9),
        pack: row.int(10),
        slot: row.int(11),
    }
}

/// The state of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JobState {
    Open,
    Done,
    Stopped,
}

impl JobState {
    /// Returns the state's name as stored in the `backfill` table.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Done => "done",
            Self::Stopped => "stopped",
        }
    }
}

/// A request to start a backfill.
#[derive(Debug, Clone, Default)]
pub struct BackfillRequest {
    pub partner: String,
    /// The agreement id, or empty for all of the partner's agreements.
    pub agreement: String,
    /// The earliest day (`yyyy-mm-dd`) on which included records were read, or empty for all records.
    pub since: String,
}

/// Inserts a job, unless an identical one is open. Returns whether it was inserted.
pub(crate) async fn insert(tx: &mut Tx, id: &str, request: &BackfillRequest, asked_at: i64) -> Result<bool, Error> {
    let BackfillRequest { partner, agreement, since } = request;
    let sql = "INSERT INTO backfill (id, partner, agreement, since, state, last, pack, slot, seen, sent, asked_at, at) \
               SELECT $1, $2, $3, $4, 'open', 0, 0, 0, 0, 0, $5, 0 \
               WHERE NOT EXISTS (SELECT 1 FROM backfill WHERE partner = $2 AND agreement = $3 AND since = $4 AND state = 'open')";
    let args = [id.into(), partner.as_str().into(), agreement.as_str().into(), since.as_str().into(), asked_at.into()];
    Ok(tx.execute(sql, &args).await? != 0)
}

/// Returns the backfill jobs of one partner or of all partners, newest first, up to [`MAX_LISTED`].
///
/// # Errors
/// The database failed.
pub async fn list(store: &Store, partner: Option<&str>) -> Result<Vec<BackfillJob>, Error> {
    let sql = format!(
        "SELECT {COLUMNS} FROM backfill WHERE partner <> '' AND ($1 = '' OR partner = $1) ORDER BY asked_at DESC, id LIMIT {MAX_LISTED}"
    );
    Ok(store.read(&sql, &[partner.unwrap_or_default().into()]).await?.iter().map(job_from_row).collect())
}

/// Finds an open backfill job.
pub(crate) const ANY_OPEN: db::WorkQueries = &["SELECT MAX(asked_at) FROM backfill WHERE state = 'open'"];

/// Returns all open jobs, oldest first.
pub(crate) async fn open_jobs(store: &Store) -> Result<Vec<BackfillJob>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM backfill WHERE state = 'open' ORDER BY asked_at, id");
    Ok(store.read(&sql, &[]).await?.iter().map(job_from_row).collect())
}

/// Returns the id of the partner's open backfill job for `agreement`, or `None` if there is no such job.
pub(crate) async fn open_job_id(tx: &mut Tx, partner: &str, agreement: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT id FROM backfill WHERE partner = $1 AND agreement = $2 AND state = 'open'";
    Ok(tx.read(sql, &[partner.into(), agreement.into()]).await?.first().map(|row| row.text(0)))
}

/// Returns whether there is an open backfill job for a partner that is not paused.
///
/// # Errors
/// The database failed.
pub async fn pending(store: &Store) -> Result<bool, Error> {
    // A paused partner's job makes no progress until the partner is resumed.
    let sql = "SELECT id FROM backfill WHERE state = 'open' \
               AND partner NOT IN (SELECT name FROM control WHERE kind = 'partner' AND paused = 1) LIMIT 1";
    Ok(!store.read(sql, &[]).await?.is_empty())
}

/// Stops a partner's open jobs and returns their number.
pub(crate) async fn stop_jobs_of(tx: &mut Tx, partner: &str) -> Result<u64, Error> {
    let sql = "UPDATE backfill SET state = 'stopped', at = $2 WHERE partner = $1 AND state = 'open'";
    tx.execute(sql, &[partner.into(), clock::millis().into()]).await
}

/// Marks the backfill job `id` as stopped.
pub(crate) async fn stop_job(tx: &mut Tx, id: &str) -> Result<(), Error> {
    tx.execute("UPDATE backfill SET state = 'stopped', at = $2 WHERE id = $1", &[id.into(), clock::millis().into()])
        .await
        .map(drop)
}

/// Fixes where a backfill job's scan ends: at the currently newest pack (a row of the `latest` table, holding the latest
/// versions of several records). Does nothing if the job has already started. The caller must hold the lock on packs.
pub(crate) async fn set_last_pack(tx: &mut Tx, id: &str) -> Result<(), Error> {
    let sql = "UPDATE backfill SET last = (SELECT COALESCE(MAX(pack), 1) FROM latest) WHERE id = $1 AND last = 0";
    tx.execute(sql, &[id.into()]).await.map(drop)
}

/// The progress of a job in one step.
pub(crate) struct JobStep {
    /// The position at which to resume: a pack (a stored group of latest record versions) and the slot within it.
    pub pack: i64,
    pub slot: i64,
    /// The number of latest versions scanned and published.
    pub seen: i64,
    pub sent: i64,
    /// The new state. A stopped job stays stopped.
    pub state: JobState,
}

/// Saves a backfill job's new position, counts and state from `step`. Returns `false` and changes nothing if the stored job is
/// done, or is no longer at the position in `job`.
pub(crate) async fn advance(tx: &mut Tx, job: &BackfillJob, step: &JobStep) -> Result<bool, Error> {
    let sql = "UPDATE backfill SET pack = $2, slot = $3, seen = seen + $4, sent = sent + $5, at = $6, \
                   state = CASE WHEN state = 'open' THEN $7 ELSE state END \
                   WHERE id = $1 AND pack = $8 AND slot = $9 AND state <> 'done'";
    let args = [
        job.id.as_str().into(),
        step.pack.into(),
        step.slot.into(),
        step.seen.into(),
        step.sent.into(),
        clock::millis().into(),
        step.state.as_str().into(),
        job.pack.into(),
        job.slot.into(),
    ];
    Ok(tx.execute(sql, &args).await? == 1)
}

/// Returns the id of the extra `backfill` row, with an empty partner, whose presence marks that the job `job_id` skipped
/// records.
fn gap_marker_id(job_id: &str) -> String {
    format!("{job_id}/gap")
}

/// Stores a marker that a backfill job skipped records, because they were damaged or lost. The marker is in the database
/// because another process may finish the job.
pub(crate) async fn record_gap(store: &Store, job_id: &str) -> Result<(), Error> {
    let sql = format!(
        "INSERT INTO backfill ({COLUMNS}) VALUES ($1, '', '', '', 'stopped', 0, 0, 0, 0, 0, 0, 0) ON CONFLICT DO NOTHING"
    );
    store.write(&sql, &[gap_marker_id(job_id).into()]).await.map(drop)
}

/// Returns whether the backfill job was marked as having skipped records.
pub(crate) async fn has_gap(store: &Store, job_id: &str) -> Result<bool, Error> {
    Ok(!store.read("SELECT id FROM backfill WHERE id = $1", &[gap_marker_id(job_id).into()]).await?.is_empty())
}

/// Returns whether a backfill has finished sending the partner all records under `agreement`, with no `since` date limiting
/// them. A backfill of all agreements counts too. It must have been requested at or after `requested_since`, and finished at or
/// after `done_since` (both Unix milliseconds).
pub async fn has_completed(
    store: &Store,
    partner: &str,
    agreement: &str,
    done_since: i64,
    requested_since: i64,
) -> Result<bool, Error> {
    let sql = "SELECT id FROM backfill WHERE partner = $1 AND agreement IN ('', $2) AND since = '' AND state = 'done' \
               AND at >= $3 AND asked_at >= $4";
    Ok(!store.read(sql, &[partner.into(), agreement.into(), done_since.into(), requested_since.into()]).await?.is_empty())
}
