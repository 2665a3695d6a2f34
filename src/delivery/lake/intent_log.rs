//! The lake's intent log in the database: which batch contains each delivery, and whether that batch is committed to its
//! Delta table.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use rand::RngExt as _;

use super::{
    error::Error,
    repository::{self, Batch, BatchSize, LastTransaction, NO_VERSION},
};
use db::Store;
use ledger::receipt;
use model::clock;

/// The number of random low bits in a batch id. The high bits are Unix milliseconds.
pub(super) const RANDOM_BITS: u32 = 20;
/// The maximum number of batches pruned per transaction. The last batch may exceed `DELIVERIES_AT_ONCE`.
const BATCHES_AT_ONCE: i64 = 1_024;
const DELIVERIES_AT_ONCE: i64 = 8_192;
/// The number of batches marked as missing or recovered per statement.
const MARKS_AT_ONCE: i64 = 10_000;
/// The time budget of one [`IntentLog::prune`] call.
const PRUNE_BUDGET: Duration = Duration::from_secs(5);

impl Batch {
    /// Returns the receipt text that the audit log stores for the deliveries written in this batch. It names the batch's Delta
    /// application id and transaction number.
    pub(super) fn receipt(&self) -> String {
        receipt::of_lake(&self.app_id, self.txn_version)
    }
}

/// The intent log that makes lake writes idempotent. It is stored in `lake_batch` and `lake_delivery`.
#[derive(Clone)]
pub(super) struct IntentLog(pub Store);

impl IntentLog {
    /// Maps each of these delivery ids that was already assigned to a lake write, pending or committed, to that write's batch.
    /// Uses one database query.
    pub(super) async fn batches_of(&self, deliveries: impl Iterator<Item = &str>) -> Result<HashMap<String, Batch>, Error> {
        Ok(repository::batches_of(&self.0, deliveries).await?)
    }

    /// Stores a new batch (one write to a Delta table) and its delivery ids as pending. `taken_by`, in Unix milliseconds, is an
    /// upper bound on its rows' write timestamps (`row_taken_at`).
    ///
    /// Returns `None` if another writer has claimed one of the deliveries, or if the writer `app_id` already has a pending
    /// batch or a transaction number of `txn_version` or higher. The caller must then reload its state.
    pub(super) async fn claim(
        &self,
        dataset: &str,
        app_id: &str,
        txn_version: i64,
        deliveries: &[String],
        taken_by: i64,
    ) -> Result<Option<Batch>, Error> {
        let now = clock::millis();
        let id = (now << RANDOM_BITS) | i64::from(rand::rng().random_range(0..1_u32 << RANDOM_BITS));
        let count = i64::try_from(deliveries.len()).unwrap_or(i64::MAX);
        let batch = Batch { id, dataset: dataset.to_owned(), app_id: app_id.to_owned(), txn_version, done: false };
        let mut tx = self.0.begin().await?;
        if !repository::insert_batch(&mut tx, &batch, count, taken_by).await? {
            return Ok(None);
        }
        match repository::insert_deliveries(&mut tx, id, deliveries).await {
            Err(db::Error::Conflict(_)) => return Ok(None),
            done => done?,
        }
        tx.commit().await?;
        Ok(Some(batch))
    }

    /// Marks a pending batch as committed in the Delta table's `version`. Idempotent. Pass -1 if the version is unknown,
    /// because recovery found only the batch's transaction number in the table.
    pub(super) async fn finish(&self, batch: &Batch, version: i64) -> Result<(), Error> {
        Ok(repository::mark_done(&self.0, batch.id, version).await?)
    }

    /// Deletes a pending batch that will never be committed, so that its deliveries can be written in another batch.
    pub(super) async fn forget(&self, batch: &Batch) -> Result<(), Error> {
        Ok(repository::delete_pending(&self.0, batch.id).await?)
    }

    /// Returns the batch that the writer with the Delta application id `app_id` has claimed but not marked as committed, if
    /// any. There is at most one.
    pub(super) async fn pending(&self, app_id: &str) -> Result<Option<Batch>, Error> {
        Ok(repository::pending_batch(&self.0, app_id).await?)
    }

    /// Returns the Delta transaction number of the newest batch, pending or committed, of the writer `app_id`. The result
    /// includes an upper bound on the write timestamps (`row_taken_at`) of that batch's rows. Returns zeros if the writer has
    /// no batch.
    pub(super) async fn last_transaction(&self, app_id: &str) -> Result<LastTransaction, Error> {
        Ok(repository::last_transaction(&self.0, app_id).await?)
    }

    /// Returns the Delta transaction number of the last batch that the writer `app_id` committed (0 if none), and whether that
    /// batch is marked as missing from the table.
    pub(super) async fn last_done(&self, app_id: &str) -> Result<(i64, bool), Error> {
        Ok(repository::last_done(&self.0, app_id).await?)
    }

    /// Returns the time range, in Unix milliseconds, in which the writer `app_id` committed batches that its Delta table no
    /// longer has, or `None` if it lacks none. `found` is the writer's last transaction number in the table, and `done` its
    /// last committed number in the database. Among the batches up to `done`, those after `found` or marked as missing are
    /// lost.
    ///
    /// The range starts at the last batch before the lost ones, or at 0 if that was pruned. Scans all batches of `app_id`.
    pub(super) async fn lost_range(&self, app_id: &str, found: i64, done: i64) -> Result<Option<(i64, i64)>, Error> {
        let Some(lost) = repository::lost_batches(&self.0, app_id, found, done).await? else { return Ok(None) };
        let before = repository::present_batch_before(&self.0, app_id, lost.first_txn_version).await?.unwrap_or(0);
        Ok(Some((before >> RANDOM_BITS, lost.last_batch_id >> RANDOM_BITS)))
    }

    /// Records which committed batches of writer `app_id` are missing from its Delta table, and returns the number newly
    /// marked. `found` is the writer's last transaction number in the table, and `done` its last committed number in the
    /// database. Batches in `(found, done]` are marked, and earlier ones are unmarked.
    ///
    /// The last batch is marked first and unmarked last. After an interruption, [`IntentLog::last_done`] therefore still shows
    /// the mark, and the work is repeated for whichever table is present then.
    pub(super) async fn mark_missing(&self, app_id: &str, found: i64, done: i64) -> Result<u64, Error> {
        let mut unmarked_to = repository::last_present_transaction(&self.0, app_id, found).await?;
        // Start each step at an existing batch, so that gaps in the numbering cost nothing.
        while let Some(first) = repository::first_transaction_in(&self.0, app_id, unmarked_to, found.min(done)).await? {
            unmarked_to = found.min(first.saturating_add(MARKS_AT_ONCE - 1));
            repository::set_versions(&self.0, app_id, first - 1, unmarked_to, -1).await?;
        }
        let (mut upper, mut new) = (done, 0);
        while let Some(last) = repository::last_transaction_in(&self.0, app_id, found, upper).await? {
            upper = found.max(last - MARKS_AT_ONCE);
            new += repository::set_versions(&self.0, app_id, upper, last, NO_VERSION).await?;
        }
        Ok(new)
    }

    /// Deletes committed batches created before `millis` (Unix milliseconds) from the intent log, stopping after
    /// `PRUNE_BUDGET`, and returns their number. A delivery that is repeated after its batch was deleted would be written to
    /// the lake again.
    pub(super) async fn prune(&self, millis: i64) -> Result<u64, Error> {
        let (began, mut pruned) = (Instant::now(), 0);
        while began.elapsed() < PRUNE_BUDGET {
            let old = self.oldest(millis).await?;
            if old.is_empty() {
                break;
            }
            pruned += repository::delete_batches(&self.0, &old).await?;
        }
        Ok(pruned)
    }

    /// Returns the ids of the oldest committed batches created before `millis` (Unix milliseconds), as many as one transaction
    /// should delete.
    async fn oldest(&self, millis: i64) -> Result<Vec<i64>, Error> {
        let old = repository::oldest_done(&self.0, millis << RANDOM_BITS, BATCHES_AT_ONCE).await?;
        let mut deliveries = 0;
        let fits = |batch: &&BatchSize| {
            deliveries += batch.records;
            deliveries - batch.records < DELIVERIES_AT_ONCE
        };
        Ok(old.iter().take_while(fits).map(|batch| batch.id).collect())
    }
}

/// Returns the dataset with the most lake commits since `millis` (Unix milliseconds) and its commit count, or `None` if there
/// were no commits.
///
/// # Errors
/// The database failed.
pub async fn busiest(store: &Store, millis: i64) -> Result<Option<(String, i64)>, db::Error> {
    repository::busiest_dataset(store, millis << RANDOM_BITS).await
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A single statement for 90 days of batches would exceed the database timeout.
    #[tokio::test]
    async fn missing_batches_are_marked_in_steps_that_survive_a_failure() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let (log, done) = (IntentLog(store.clone()), 2 * MARKS_AT_ONCE + 5);
        let sql = "WITH RECURSIVE n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < $1) \
                   INSERT INTO lake_batch SELECT n, 'person', 'a', n, 'done', n, 1, 0 FROM n";
        store.write(sql, &[done.into()]).await.unwrap();
        // Each case has the table's last transaction, the batch at which the database fails, and the resulting number of missing
        // batches.
        for (found, fails, missing) in
            [(0, MARKS_AT_ONCE, MARKS_AT_ONCE), (done, 0, 0), (2, 0, done - 2), (done, done, 3), (done - 1, 0, 1)]
        {
            let sql = format!(
                "CREATE TRIGGER held BEFORE UPDATE ON lake_batch WHEN OLD.txn_version = {fails} BEGIN SELECT RAISE(ABORT, 'held'); END"
            );
            store.write(&sql, &[]).await.unwrap();
            assert_eq!(log.mark_missing("a", found, done).await.is_err(), fails > 0);
            store.write("DROP TRIGGER held", &[]).await.unwrap();
            let marked = store.read("SELECT COUNT(*) FROM lake_batch WHERE version = $1", &[NO_VERSION.into()]).await.unwrap();
            assert_eq!((marked[0].int(0), log.last_done("a").await.unwrap()), (missing, (done, missing > 0)), "{found}");
        }
        // A table may have any transaction number, so a large gap must not cost a step per 10,000 numbers.
        let far: i64 = 1 << 50;
        store.write("INSERT INTO lake_batch VALUES ($1, 'person', 'a', $1, 'done', 1, 1, 0)", &[far.into()]).await.unwrap();
        for (found, new, is_missing) in [(done - 1, 1, true), (far, 0, false)] {
            let compared = tokio::time::timeout(Duration::from_secs(60), log.mark_missing("a", found, far)).await;
            assert_eq!((compared.unwrap().unwrap(), log.last_done("a").await.unwrap()), (new, (far, is_missing)));
        }
    }
}
