//! Reread jobs: one row per object, with its position and counts. A duplicate request adds no row.

use serde::Serialize;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

pub use super::{
    request::{INVALID_REQUEST, RereadRequest, after_restore, request_reread},
    unread::FILES_SKIPPED,
};
use db::{Error, Row, Store, Tx};
use ledger::actor::Actor;
use model::clock;
use telemetry::log::redact_numbers;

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
    pub(super) position: Value,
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

/// Returns the system and object of rereads that skipped files, unless a later reread covered at least the same scope and
/// completed.
///
/// # Errors
/// The database failed.
pub async fn incomplete(store: &Store) -> Result<Vec<(String, String)>, Error> {
    let sql = "SELECT DISTINCT system, object FROM reread earlier WHERE state = 'stopped' AND reason LIKE $1 AND NOT EXISTS \
               (SELECT 1 FROM reread later WHERE later.state = 'done' AND later.system = earlier.system AND later.object = earlier.object \
               AND later.at > earlier.at AND later.since IN ('', earlier.since) AND later.file IN ('', earlier.file))";
    let rows = store.read(sql, &[format!("{FILES_SKIPPED}%").into()]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.text(1))).collect())
}

/// Stops a system's rereads and returns the number of unfinished objects. Records that were already published are not recalled.
///
/// # Errors
/// The database failed.
pub async fn stop(store: &Store, system: &str, by: Actor<'_>) -> Result<u64, Error> {
    let sql = "UPDATE reread SET state = 'stopped', at = $2 WHERE system = $1 AND state = 'open'";
    let mut tx = store.begin().await?;
    let stopped = tx.execute(sql, &[system.into(), clock::millis().into()]).await?;
    if stopped > 0 {
        by.record_decision(&mut tx, system, json!({ "decision": "reread-stop" })).await?;
    }
    tx.commit().await.map(|()| stopped)
}

/// Deletes one chunk of a reread's stored versions, unless one of its jobs is still open.
pub(super) const DELETE_VERSIONS_CHUNK: &str = "DELETE FROM reread_word WHERE id = $1 \
     AND NOT EXISTS (SELECT 1 FROM reread WHERE id = $1 AND state = 'open') \
     AND object_id IN (SELECT object_id FROM reread_word WHERE id = $1 ORDER BY object_id LIMIT 1000)";

/// Deletes the stored versions of finished, stopped and failed rereads. There is one row per published record, so this runs in
/// chunks, separately from completion and [`stop`].
///
/// # Errors
/// The database failed.
pub async fn purge_versions(store: &Store, cancel: &CancellationToken) -> Result<(), Error> {
    let next = "SELECT id FROM reread_word WHERE id > $1 ORDER BY id LIMIT 1";
    let mut id = String::new();
    loop {
        let rows = store.read(next, &[id.as_str().into()]).await?;
        let Some(row) = rows.first() else { return Ok(()) };
        id = row.text(0);
        while !cancel.is_cancelled() && store.write(DELETE_VERSIONS_CHUNK, &[id.as_str().into()]).await? > 0 {}
    }
}

/// Restarts a running plain reread of a whole object. A new request would be deduplicated against it, and it may already be past
/// the rows in question.
pub(crate) async fn rewind(store: &Store, system: &str, object: &str) -> Result<(), Error> {
    let sql = "UPDATE reread SET position = 'null' WHERE system = $1 AND object = $2 AND state = 'open' AND since = '' \
               AND deliver = 0 AND listing = 0";
    store.write(sql, &[system.into(), object.into()]).await.map(drop)
}

/// Returns the system's next job to start or resume.
pub(super) async fn next(store: &Store, system: &str) -> Result<Option<RereadJob>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM reread WHERE system = $1 AND state = 'open' ORDER BY asked_at, id, turn LIMIT 1");
    Ok(store.read(&sql, &[system.into()]).await?.first().map(job_from_row))
}

impl RereadJob {
    /// Whether other objects of the same reread are still open.
    pub(super) async fn has_open_siblings(&self, store: &Store) -> Result<bool, Error> {
        let sql = "SELECT 1 FROM reread WHERE id = $1 AND object <> $2 AND state = 'open' LIMIT 1";
        Ok(!store.read(sql, &[self.id.as_str().into(), self.object.as_str().into()]).await?.is_empty())
    }

    /// Advances the position and adds to the counts. Fails if another process has advanced or stopped the job.
    pub(super) async fn advance(
        &self,
        tx: &mut Tx,
        position: &Value,
        done: bool,
        [seen, sent, mended, refused]: [i64; 4],
    ) -> Result<(), Error> {
        let sql = "UPDATE reread SET position = $3, state = $4, seen = seen + $5, sent = sent + $6, mended = mended + $7, refused = refused + $8, \
                   reason = '', at = $9 WHERE id = $1 AND object = $2 AND state = 'open' AND position = $10";
        let args = [
            self.id.as_str().into(),
            self.object.as_str().into(),
            position.into(),
            if done { "done" } else { "open" }.into(),
            seen.into(),
            sent.into(),
            mended.into(),
            refused.into(),
            clock::millis().into(),
            (&self.position).into(),
        ];
        if tx.execute(sql, &args).await? == 0 {
            return Err(Error::Conflict(format!("the reread of `{}` was stopped or is running in another process", self.object)));
        }
        Ok(())
    }

    /// Marks a job that reached the end but skipped some input.
    pub(super) async fn mark_incomplete(&self, tx: &mut Tx, reason: &str) -> Result<(), Error> {
        let sql = "UPDATE reread SET reason = $3, state = 'stopped' WHERE id = $1 AND object = $2";
        let args = [self.id.as_str().into(), self.object.as_str().into(), redact_numbers(reason).into()];
        tx.execute(sql, &args).await.map(drop)
    }

    /// Records why the job is not making progress. `is_fatal` also stops it.
    pub(super) async fn fail(&self, store: &Store, reason: &str, is_fatal: bool) -> Result<(), Error> {
        let sql = "UPDATE reread SET reason = $3, state = $4, at = $5 WHERE id = $1 AND object = $2 AND state = 'open'";
        let state = if is_fatal { "stopped" } else { "open" };
        let args = [
            self.id.as_str().into(),
            self.object.as_str().into(),
            redact_numbers(reason).into(),
            state.into(),
            clock::millis().into(),
        ];
        store.write(sql, &args).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The stored versions include encrypted records, so they must not be kept forever.
    #[tokio::test]
    async fn versions_are_purged_once_no_job_of_the_reread_is_open() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let insert_job = "INSERT INTO reread (id, system, object, turn, since, file, deliver, listing, state, position, seen, sent, mended, \
                     refused, reason, asked_at, at) VALUES ($1, $1, $2, 0, '', '', 0, 0, $3, 'null', 0, 0, 0, 0, '', 0, 0)";
        for (id, object, state) in [("a", "A", "open"), ("b", "A", "stopped"), ("b", "B", "open"), ("c", "A", "stopped")] {
            store.write(insert_job, &[id.into(), object.into(), state.into()]).await.unwrap();
        }
        let insert_versions = "INSERT INTO reread_word (id, object_id, sequence, said, place, doubt) SELECT $2, value ->> 0, 0, '', 0, 'x' FROM {rows}";
        let objects: Value = (0..1001).map(|number| serde_json::json!([number.to_string()])).collect();
        for id in ["a", "b", "c"] {
            store.write(insert_versions, &[objects.to_string().into(), id.into()]).await.unwrap();
        }
        let keys = settings::keys::Keys::dry_run();
        for stopped in [1, 0] {
            assert_eq!(stop(&store, "a", Actor::new("li", &keys)).await.unwrap(), stopped);
        }
        let entries = store.read("SELECT body ->> 'who' FROM ledger WHERE system = 'a'", &[]).await.unwrap();
        assert_eq!(entries.iter().map(|row| row.str(0)).collect::<Vec<_>>(), ["li"], "the ledger says who stopped it");
        purge_versions(&store, &CancellationToken::new()).await.unwrap();
        let left = store.read("SELECT id FROM reread_word", &[]).await.unwrap();
        assert!(left.len() == 1001 && left.iter().all(|row| row.str(0) == "b"));
    }
}
