//! Handles packs that can no longer be decrypted.
//!
//! A damaged pack gets a record count of 0. Its records are then treated as known by hash only, and are stored again when
//! their source sends them. No backfill is complete until all of them have arrived.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use crate::repository::objects;
use db::{Error, Store};

/// The number of `fence` rows read per statement, to stay within the statement timeout.
const PAGE: i64 = 10_000;
/// The time budget of one call.
const TIME_BUDGET: Duration = Duration::from_secs(3);

/// A resumable scan of `fence` for damaged packs that no longer hold any latest version. It needs no lock, because nothing is
/// ever added to an old pack.
#[derive(Debug, Default)]
pub struct DamagedPackSweep {
    /// The damaged packs to which no reference has been found so far.
    packs: BTreeSet<i64>,
    /// The last record id scanned. Empty at the start.
    after: String,
}

impl DamagedPackSweep {
    /// Deletes the damaged packs (blocks of stored records) that no longer hold any record's latest version. Returns `false` if
    /// the scan for them ran out of time, and the next call resumes it.
    ///
    /// Nothing is deleted during a backfill. It does not read records that were stored again after it began, so only the
    /// damaged pack shows that it is incomplete.
    ///
    /// # Errors
    /// The database failed. The next call resumes at the same position.
    pub async fn remove(&mut self, store: &Store) -> Result<bool, Error> {
        if self.after.is_empty() {
            self.packs = objects::damaged_packs(store).await?;
        }
        let began = Instant::now();
        while !self.packs.is_empty() && self.scan_page(store, PAGE).await? {
            if began.elapsed() > TIME_BUDGET {
                return Ok(false);
            }
        }
        if !self.packs.is_empty() {
            let mut tx = store.begin().await?;
            objects::lock_packs(&mut tx).await?;
            objects::delete_packs_unless_backfilling(&mut tx, &self.packs).await?;
            tx.commit().await?;
        }
        *self = Self::default();
        Ok(true)
    }

    /// Scans the next `limit` records, and removes the packs (blocks of stored records) that hold their latest versions from
    /// the set of packs to delete. Returns `false` if no records were left to scan.
    async fn scan_page(&mut self, store: &Store, limit: i64) -> Result<bool, Error> {
        let page = objects::packs_of_objects_after(store, &self.after, limit).await?;
        let Some((last, _)) = page.last() else { return Ok(false) };
        self.after.clone_from(last);
        for (_, pack) in &page {
            self.packs.remove(pack);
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
