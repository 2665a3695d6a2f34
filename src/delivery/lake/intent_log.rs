//! The lake's intent log in the database: which batch contains each delivery, and whether that batch is committed to its
//! Delta table.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use rand::RngExt as _;

use super::error::Error;
use db::{Arg, Row, Store};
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
/// The `version` of a committed batch that its table has since lost.
pub(super) const NO_VERSION: i64 = -2;

/// A batch in the intent log, identified in its Delta table by `app_id` and `txn_version`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Batch {
    pub id: i64,
    pub dataset: String,
    pub app_id: String,
    pub txn_version: i64,
    pub done: bool,
}

impl Batch {
    fn of(row: &Row, first: usize) -> Self {
        Self {
            id: row.int(first),
            dataset: row.text(first + 1),
            app_id: row.text(first + 2),
            txn_version: row.int(first + 3),
            done: row.text(first + 4) == "done",
        }
    }

    /// Returns the receipt that the ledger stores for this batch's deliveries.
    pub(super) fn receipt(&self) -> String {
        receipt::of_lake(&self.app_id, self.txn_version)
    }
}

/// The intent log that makes lake writes idempotent. It is stored in `lake_batch` and `lake_delivery`.
#[derive(Clone)]
pub(super) struct IntentLog(pub Store);

impl IntentLog {
    /// Returns the batch of each delivery that already has one, in one round trip.
    pub(super) async fn batches_of(&self, deliveries: impl Iterator<Item = &str>) -> Result<HashMap<String, Batch>, Error> {
        let sql = "SELECT d.delivery_id, b.batch_id, b.dataset, b.app_id, b.txn_version, b.state \
                   FROM lake_delivery d JOIN lake_batch b ON b.batch_id = d.batch_id \
                   WHERE d.delivery_id IN (SELECT value ->> 0 FROM {rows})";
        let rows = self.0.read(sql, &[Arg::rows(deliveries)]).await?;
        Ok(rows.iter().map(|row| (row.text(0), Batch::of(row, 1))).collect())
    }

    /// Records a batch and its deliveries as pending. `taken_by` is an upper bound on its rows' `row_taken_at`.
    ///
    /// Returns `None` if another writer has one of the deliveries, this or a higher transaction number, or a pending batch
    /// with this application id. The caller must then reload its state.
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
        let mut tx = self.0.begin().await?;
        // Reject unused numbers below the last one. Such a batch would appear committed before its rows are written, and then
        // hide later batches.
        let sql = "INSERT INTO lake_batch (batch_id, dataset, app_id, txn_version, state, version, records, at) \
                   SELECT $1, $2, $3, $4, 'pending', -1, $5, $6 \
                   WHERE $4 > COALESCE((SELECT MAX(txn_version) FROM lake_batch WHERE app_id = $3), 0) ON CONFLICT DO NOTHING";
        let args = [id.into(), dataset.into(), app_id.into(), txn_version.into(), count.into(), taken_by.into()];
        if tx.execute(sql, &args).await? != 1 {
            return Ok(None);
        }
        // `ON CONFLICT` would look up each delivery a second time.
        let sql = "INSERT INTO lake_delivery (delivery_id, batch_id) SELECT value ->> 0, CAST($2 AS BIGINT) FROM {rows}";
        match tx.execute(sql, &[Arg::rows(deliveries), id.into()]).await {
            Err(db::Error::Conflict(_)) => return Ok(None),
            done => done?,
        };
        tx.commit().await?;
        Ok(Some(Batch { id, dataset: dataset.to_owned(), app_id: app_id.to_owned(), txn_version, done: false }))
    }

    /// Marks a batch as committed. Idempotent. `version` is -1 if only its transaction was found in the table.
    pub(super) async fn finish(&self, batch: &Batch, version: i64) -> Result<(), Error> {
        let sql = "UPDATE lake_batch SET state = 'done', version = $2 WHERE batch_id = $1 AND state = 'pending'";
        self.0.write(sql, &[batch.id.into(), version.into()]).await?;
        Ok(())
    }

    /// Deletes a pending batch that will never be committed, which releases its deliveries.
    pub(super) async fn forget(&self, batch: &Batch) -> Result<(), Error> {
        let mut tx = self.0.begin().await?;
        if tx.execute("DELETE FROM lake_batch WHERE batch_id = $1 AND state = 'pending'", &[batch.id.into()]).await? == 1 {
            tx.execute("DELETE FROM lake_delivery WHERE batch_id = $1", &[batch.id.into()]).await?;
        }
        Ok(tx.commit().await?)
    }

    /// Returns the pending batch of an application id. There is at most one.
    pub(super) async fn pending(&self, app_id: &str) -> Result<Option<Batch>, Error> {
        let sql = "SELECT batch_id, dataset, app_id, txn_version, state FROM lake_batch WHERE state = 'pending' AND app_id = $1";
        Ok(self.0.read(sql, &[app_id.into()]).await?.first().map(|row| Batch::of(row, 0)))
    }

    /// Returns an application id's highest transaction number and the time by which its rows were taken, or zeros if there is
    /// none.
    pub(super) async fn last_transaction(&self, app_id: &str) -> Result<(i64, i64), Error> {
        let sql = "SELECT txn_version, at FROM lake_batch WHERE app_id = $1 ORDER BY txn_version DESC LIMIT 1";
        let rows = self.0.read(sql, &[app_id.into()]).await?;
        Ok(rows.first().map_or((0, 0), |row| (row.int(0), row.int(1))))
    }

    /// Returns the transaction number of the last committed batch (0 if none), and whether it is marked as missing.
    pub(super) async fn last_done(&self, app_id: &str) -> Result<(i64, bool), Error> {
        let sql =
            "SELECT txn_version, version FROM lake_batch WHERE app_id = $1 AND state = 'done' ORDER BY txn_version DESC LIMIT 1";
        let rows = self.0.read(sql, &[app_id.into()]).await?;
        Ok(rows.first().map_or((0, false), |row| (row.int(0), row.int(1) == NO_VERSION)))
    }

    /// Returns the time range, in Unix milliseconds, of the batches up to `done` that are marked as missing or come after
    /// `found`.
    ///
    /// The range starts at the last batch before them, or at 0 if that was pruned. Scans all batches of the application id.
    pub(super) async fn lost_range(&self, app_id: &str, found: i64, done: i64) -> Result<Option<(i64, i64)>, Error> {
        let sql = "SELECT COUNT(*), COALESCE(MIN(txn_version), 0), COALESCE(MAX(batch_id), 0) FROM lake_batch \
                   WHERE app_id = $1 AND txn_version <= $2 AND (txn_version > $3 OR version = $4)";
        let rows = self.0.read(sql, &[app_id.into(), done.into(), found.into(), NO_VERSION.into()]).await?;
        let Some((first, last)) = rows.first().filter(|row| row.int(0) > 0).map(|row| (row.int(1), row.int(2))) else {
            return Ok(None);
        };
        let sql = "SELECT batch_id FROM lake_batch WHERE app_id = $1 AND txn_version < $2 AND version <> $3 \
                   ORDER BY txn_version DESC LIMIT 1";
        let before = self.number(sql, app_id, first, NO_VERSION).await?.unwrap_or(0);
        Ok(Some((before >> RANDOM_BITS, last >> RANDOM_BITS)))
    }

    /// Marks the batches in `(found, done]` as missing, unmarks those up to `found`, and returns the number newly marked.
    ///
    /// The last batch is marked first and unmarked last, so after an interruption [`IntentLog::last_done`] triggers the rest for
    /// whichever table is present then.
    pub(super) async fn mark_missing(&self, app_id: &str, found: i64, done: i64) -> Result<u64, Error> {
        let sql =
            "SELECT COALESCE(MAX(txn_version), 0) FROM lake_batch WHERE app_id = $1 AND txn_version <= $2 AND version <> $3";
        let mut unmarked_to = self.number(sql, app_id, found, NO_VERSION).await?.unwrap_or(0);
        // Start each step at an existing batch, so that gaps in the numbering cost nothing.
        let sql = "SELECT txn_version FROM lake_batch WHERE app_id = $1 AND txn_version > $2 AND txn_version <= $3 \
                   ORDER BY txn_version LIMIT 1";
        while let Some(first) = self.number(sql, app_id, unmarked_to, found.min(done)).await? {
            unmarked_to = found.min(first.saturating_add(MARKS_AT_ONCE - 1));
            self.mark(app_id, first - 1, unmarked_to, -1).await?;
        }
        let sql = "SELECT txn_version FROM lake_batch WHERE app_id = $1 AND txn_version > $2 AND txn_version <= $3 \
                   ORDER BY txn_version DESC LIMIT 1";
        let (mut upper, mut new) = (done, 0);
        while let Some(last) = self.number(sql, app_id, found, upper).await? {
            upper = found.max(last - MARKS_AT_ONCE);
            new += self.mark(app_id, upper, last, NO_VERSION).await?;
        }
        Ok(new)
    }

    /// Runs a query about an application id's batches and returns its first value, if any.
    async fn number(&self, sql: &str, app_id: &str, second: i64, third: i64) -> Result<Option<i64>, Error> {
        Ok(self.0.read(sql, &[app_id.into(), second.into(), third.into()]).await?.first().map(|row| row.int(0)))
    }

    /// Sets the version of the committed batches in `(after, last]`. Returns how many changed.
    async fn mark(&self, app_id: &str, after: i64, last: i64, version: i64) -> Result<u64, Error> {
        let sql = "UPDATE lake_batch SET version = $4 \
                   WHERE app_id = $1 AND txn_version > $2 AND txn_version <= $3 AND state = 'done' AND version <> $4";
        Ok(self.0.write(sql, &[app_id.into(), after.into(), last.into(), version.into()]).await?)
    }

    /// Deletes committed batches older than `millis`. A delivery that is repeated after that would be written again.
    pub(super) async fn prune(&self, millis: i64) -> Result<u64, Error> {
        let (began, mut pruned) = (Instant::now(), 0);
        while began.elapsed() < PRUNE_BUDGET {
            let old = self.oldest(millis).await?;
            if old.is_empty() {
                break;
            }
            let (old, mut tx) = ([Arg::rows(old)], self.0.begin().await?);
            tx.execute("DELETE FROM lake_delivery WHERE batch_id IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows})", &old)
                .await?;
            pruned += tx
                .execute("DELETE FROM lake_batch WHERE batch_id IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows})", &old)
                .await?;
            tx.commit().await?;
        }
        Ok(pruned)
    }

    /// Returns the ids of the next batches to prune.
    async fn oldest(&self, millis: i64) -> Result<Vec<i64>, Error> {
        let sql = "SELECT batch_id, records FROM lake_batch WHERE state = 'done' AND batch_id < $1 ORDER BY batch_id LIMIT $2";
        let old = self.0.read(sql, &[(millis << RANDOM_BITS).into(), BATCHES_AT_ONCE.into()]).await?;
        let mut deliveries = 0;
        let fits = |row: &&Row| {
            deliveries += row.int(1);
            deliveries - row.int(1) < DELIVERIES_AT_ONCE
        };
        Ok(old.iter().take_while(fits).map(|row| row.int(0)).collect())
    }
}

/// Returns the dataset with the most commits since `millis`, and their number.
///
/// # Errors
/// The database failed.
pub async fn busiest(store: &Store, millis: i64) -> Result<Option<(String, i64)>, db::Error> {
    let sql = "SELECT dataset, COUNT(*) FROM lake_batch WHERE batch_id >= $1 GROUP BY dataset ORDER BY 2 DESC LIMIT 1";
    Ok(store.read(sql, &[(millis << RANDOM_BITS).into()]).await?.first().map(|row| (row.text(0), row.int(1))))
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
