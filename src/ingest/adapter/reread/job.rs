//! Reread jobs: one row per object, with its position and counts. A duplicate request adds no row.

use serde_json::{Value, json};

pub use super::{
    request::{INVALID_REQUEST, RereadRequest, after_restore, request_reread},
    unread::FILES_SKIPPED,
};
pub(crate) use crate::repository::rereads::rewind;
use crate::repository::rereads::{self, StepCounts};
pub use crate::repository::rereads::{IncompleteReread, RereadJob, list};
use db::{Error, Store, Tx};
use ledger::actor::Actor;
use telemetry::log::redact_numbers;

/// Returns the source objects (file patterns) whose reread skipped files, unless a later reread covered at least the same scope
/// and completed.
///
/// # Errors
/// The database failed.
pub async fn incomplete(store: &Store) -> Result<Vec<IncompleteReread>, Error> {
    rereads::incomplete(store, &FILES_SKIPPED.to_string()).await
}

/// Stops a source system's open reread jobs, writes that decision to the audit log, and returns how many jobs it stopped.
/// Records that were already published are not recalled.
///
/// # Errors
/// The database failed.
pub async fn stop(store: &Store, system: &str, by: Actor<'_>) -> Result<u64, Error> {
    let mut tx = store.begin().await?;
    let stopped = rereads::stop_jobs(&mut tx, system).await?;
    if stopped > 0 {
        by.record_decision(&mut tx, system, json!({ "decision": "reread-stop" })).await?;
    }
    tx.commit().await.map(|()| stopped)
}

impl RereadJob {
    /// Advances the reread job's read position and adds to its counts. `done` also marks it as finished. Fails if another
    /// process has advanced or stopped the job.
    pub(super) async fn advance(&self, tx: &mut Tx, position: &Value, done: bool, counts: StepCounts) -> Result<(), Error> {
        if !rereads::advance(tx, self, position, done, counts).await? {
            return Err(Error::Conflict(format!("the reread of `{}` was stopped or is running in another process", self.object)));
        }
        Ok(())
    }

    /// Marks a reread job that reached the end but skipped some input as stopped, with `reason` as the explanation.
    pub(super) async fn mark_incomplete(&self, tx: &mut Tx, reason: &str) -> Result<(), Error> {
        rereads::mark_incomplete(tx, self, &redact_numbers(reason)).await
    }

    /// Stores the error that keeps the reread job from making progress. `is_fatal` also stops the job.
    pub(super) async fn fail(&self, store: &Store, reason: &str, is_fatal: bool) -> Result<(), Error> {
        rereads::save_failure(store, self, &redact_numbers(reason), is_fatal).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn stopping_a_reread_is_logged_once() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let insert_job = "INSERT INTO reread (id, system, object, turn, since, file, deliver, listing, state, position, seen, sent, mended, \
                     refused, reason, asked_at, at) VALUES ($1, $1, $2, 0, '', '', 0, 0, $3, 'null', 0, 0, 0, 0, '', 0, 0)";
        for (id, object, state) in [("a", "A", "open"), ("b", "A", "stopped"), ("b", "B", "open"), ("c", "A", "stopped")] {
            store.write(insert_job, &[id.into(), object.into(), state.into()]).await.unwrap();
        }
        let keys = settings::keys::Keys::dry_run();
        for stopped in [1, 0] {
            assert_eq!(stop(&store, "a", Actor::new("li", &keys)).await.unwrap(), stopped);
        }
        let entries = store.read("SELECT body ->> 'who' FROM ledger WHERE system = 'a'", &[]).await.unwrap();
        assert_eq!(entries.iter().map(|row| row.str(0)).collect::<Vec<_>>(), ["li"], "the ledger says who stopped it");
    }
}
