//! Handles packs that can no longer be decrypted.
//!
//! A damaged pack gets a record count of 0. Its records are then treated as known by hash only, and are stored again when
//! their source sends them. No backfill is complete until all of them have arrived.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use serde_json::{Value, json};

use super::lock_packs;
use db::{Error, Store};

/// The number of `fence` rows read per statement, to stay within the statement timeout.
const PAGE: i64 = 10_000;
/// The time budget of one call.
const TIME_BUDGET: Duration = Duration::from_secs(3);
/// The SQL condition for a `fence` row whose latest version is known only by its hash or is in a damaged pack.
pub const WITHOUT_BODY: &str = "(pack = 0 OR pack IN (SELECT pack FROM latest WHERE records = 0))";

/// Marks a pack as damaged, keeping its body.
///
/// # Errors
/// The database failed.
pub async fn mark_damaged(store: &Store, pack: i64) -> Result<(), Error> {
    store.write("UPDATE latest SET records = 0 WHERE pack = $1", &[pack.into()]).await.map(drop)
}

/// A resumable scan of `fence` for damaged packs that no longer hold any latest version. It needs no lock, because nothing is
/// ever added to an old pack.
#[derive(Debug, Default)]
pub struct DamagedPackSweep {
    /// The damaged packs to which no reference has been found so far.
    packs: BTreeSet<i64>,
    /// The last object id scanned. Empty at the start.
    after: String,
}

impl DamagedPackSweep {
    /// Continues the scan and returns whether it has finished. At the end, deletes the unreferenced packs.
    ///
    /// Nothing is deleted during a backfill. Records that were stored again lie beyond its end, so only the damaged pack
    /// shows that it is incomplete.
    ///
    /// # Errors
    /// The database failed. The next call resumes at the same position.
    pub async fn remove(&mut self, store: &Store) -> Result<bool, Error> {
        if self.after.is_empty() {
            self.packs =
                store.read("SELECT pack FROM latest WHERE records = 0", &[]).await?.iter().map(|row| row.int(0)).collect();
        }
        let began = Instant::now();
        while !self.packs.is_empty() && self.scan_page(store, PAGE).await? {
            if began.elapsed() > TIME_BUDGET {
                return Ok(false);
            }
        }
        if !self.packs.is_empty() {
            let rows: Value = self.packs.iter().map(|pack| json!([pack])).collect();
            let mut tx = store.begin().await?;
            lock_packs(&mut tx).await?;
            let sql = "DELETE FROM latest WHERE pack IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows}) \
                       AND NOT EXISTS (SELECT 1 FROM backfill WHERE state = 'open' AND last > 0)";
            tx.execute(sql, &[(&rows).into()]).await?;
            tx.commit().await?;
        }
        *self = Self::default();
        Ok(true)
    }

    /// Scans the next page of objects. Returns false at the end.
    async fn scan_page(&mut self, store: &Store, limit: i64) -> Result<bool, Error> {
        let sql = "SELECT object_id, pack FROM fence WHERE object_id > $1 ORDER BY object_id LIMIT $2";
        let page = store.read(sql, &[self.after.as_str().into(), limit.into()]).await?;
        let Some(last) = page.last() else { return Ok(false) };
        self.after = last.text(0);
        for row in &page {
            self.packs.remove(&row.int(1));
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sweep must be resumable, because one statement over a large `fence` table would time out.
    #[tokio::test]
    async fn sweep_resumes_where_it_paused() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        store.write("INSERT INTO latest (pack, records, body) VALUES (5, 0, ''), (6, 0, ''), (7, 0, '')", &[]).await.unwrap();
        let sql = "INSERT INTO fence (object_id, sequence, said, event_id, pack) VALUES ('b', 1, '', '', 7), ('a', 1, '', '', 5)";
        store.write(sql, &[]).await.unwrap();
        let mut sweep = DamagedPackSweep { packs: [5, 6, 7].into(), after: String::new() };
        assert!(sweep.scan_page(&store, 1).await.unwrap());
        assert_eq!(sweep.packs, BTreeSet::from([6, 7]));
        assert!(sweep.remove(&store).await.unwrap());
        let remaining = store.read("SELECT pack FROM latest ORDER BY pack", &[]).await.unwrap();
        assert_eq!((remaining.len(), remaining[0].int(0), remaining[1].int(0)), (2, 5, 7));
    }
}
