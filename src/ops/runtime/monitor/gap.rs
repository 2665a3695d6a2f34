//! Computes the reconciliation gap as a single total, because queue depths do not show which system's records are waiting.

use db::{Error, Store};
use ledger::{books, writeoff::LateArrivals};

/// A snapshot of the records that were ingested but not yet routed.
pub(super) struct Unrouted {
    /// Number of records that were ingested but not counted by any router.
    records: u64,
    /// Number of records in the queues just before the count.
    waiting: u64,
    pub(super) written_off: u64,
}

impl Unrouted {
    pub(super) async fn count(store: &Store, recent: &books::RecentBooks, late: &mut LateArrivals) -> Result<Self, Error> {
        let waiting = books::waiting(store).await?;
        let rows = recent.all(store).await?;
        let records = rows.iter().filter_map(|row| u64::try_from(row.gap).ok()).sum();
        let written_off = rows.iter().filter_map(|row| u64::try_from(row.written_off).ok()).sum();
        if let Err(error) = late.reverse_write_offs(store, rows).await {
            tracing::debug!(%error, "cannot reverse the write-offs of records that arrived late");
        }
        Ok(Self { records, waiting, written_off })
    }

    /// Returns how many records were ingested but are neither routed nor in a queue, and so may be lost.
    ///
    /// It subtracts the larger of two queue depths from this snapshot's unrouted records: the depth just before the snapshot,
    /// and `waiting` from the next sample. With a single sample, a growing or shrinking backlog would look like a loss.
    pub(super) fn gap(&self, waiting: u64) -> u64 {
        self.records.saturating_sub(self.waiting.max(waiting))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backlog_is_not_a_gap() {
        // The backlog is steady, grows, shrinks, is fully purged, and is partly purged.
        for (before, records, after, gap) in [(9, 9, 9, 0), (5, 7, 9, 0), (9, 7, 5, 0), (0, 9, 0, 9), (4, 9, 4, 5)] {
            assert_eq!(Unrouted { records, waiting: before, written_off: 0 }.gap(after), gap, "{before} {records} {after}");
        }
    }
}
