//! The result of evaluating rules on one batch of facts, and how it is saved.

use db::{Arg, Backend, Error, Rows, Store, Tx};
use versions::facts::alert::{self, Alert};

/// Reads the counter of saved results, used for optimistic locking. Every router runs an engine, and a CLI command may run
/// too.
const REVISION: &str = "SELECT turn FROM identity_turn WHERE name = 'rules'";
const NEXT_REVISION: &str = "INSERT INTO identity_turn (name, turn) VALUES ('rules', 1) \
     ON CONFLICT (name) DO UPDATE SET turn = identity_turn.turn + 1";
/// Marks facts as evaluated. A fact that changed in the meantime has a different due time and stays due.
const MARK_EVALUATED: &str = "UPDATE fact SET due = CAST(value ->> 2 AS BIGINT) FROM {rows} \
     WHERE fact.object_id = value ->> 0 AND fact.due = CAST(value ->> 1 AS BIGINT)";
/// On PostgreSQL, also skips facts that a router is changing. The router locks facts in a different order and alerts after
/// them, so waiting would deadlock.
const SKIP_LOCKED_FACTS: &str =
    " AND EXISTS (SELECT 1 FROM fact f WHERE f.object_id = value ->> 0 FOR NO KEY UPDATE SKIP LOCKED)";

/// Returns the counter of saved results. Read it before loading a batch's facts.
pub(super) async fn current_revision(store: &Store) -> Result<i64, Error> {
    Ok(store.read(REVISION, &[]).await?.first().map_or(0, |row| row.int(0)))
}

/// Increments the counter, which discards the results of running batches and blocks new saves until commit. Call it before
/// locking any alert.
pub(super) async fn invalidate_running_batches(tx: &mut Tx) -> Result<(), Error> {
    tx.put(NEXT_REVISION, Vec::new()).await
}

pub(super) struct BatchResult {
    pub revision: i64,
    pub reopened: Vec<String>,
    pub alerts: Vec<Alert>,
    pub gone: Vec<String>,
    /// Objects with an open `NUMBER_NOT_USED` alert.
    pub unmatched: Rows,
    /// Rows of each fact's object ID, old due time and new due time.
    pub evaluated: Arg,
    /// True if every fact could be decrypted.
    pub all_decrypted: bool,
    /// True if the batch was expensive: it read a crowd, and fewer than a tenth of its facts had changed.
    pub is_expensive: bool,
}

impl BatchResult {
    /// Saves the result, and returns whether any fact was marked as evaluated.
    ///
    /// Saves nothing if another result was saved since this batch began. That result may be based on newer facts, and this
    /// result would undo it without leaving anything due.
    pub async fn save(self, store: &Store) -> Result<bool, Error> {
        let mut tx = store.begin().await?;
        if tx.execute(&format!("{NEXT_REVISION} WHERE identity_turn.turn = $1"), &[self.revision.into()]).await? == 0 {
            return Ok(false);
        }
        alert::prepare_reopening(&mut tx, self.reopened.iter().collect()).await?;
        alert::file(&mut tx, &self.alerts).await?;
        alert::mark_gone(&mut tx, &self.gone).await?;
        alert::resolve_unmatched_id_alerts(&mut tx, self.unmatched).await?;
        let skip_locked = if tx.backend() == Backend::Postgres { SKIP_LOCKED_FACTS } else { "" };
        let marked = tx.execute(&format!("{MARK_EVALUATED}{skip_locked}"), &[self.evaluated]).await?;
        tx.commit().await?;
        Ok(marked > 0)
    }
}
