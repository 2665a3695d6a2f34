//! The gap in the books, as one number: the queues do not say whose records wait in them.

use store::{
    Error, Store,
    ledger::{books, lost::Late},
};

/// What the books said at one moment.
pub(super) struct Unrouted {
    /// Handed over, and counted by no router.
    records: u64,
    /// On the queues just before.
    waiting: u64,
    pub(super) written_off: u64,
}

impl Unrouted {
    pub(super) async fn count(store: &Store, recent: &books::Recent, late: &mut Late) -> Result<Self, Error> {
        let waiting = books::waiting(store).await?;
        let lines = recent.all(store).await?;
        let records = lines.iter().filter_map(|line| u64::try_from(line.gap).ok()).sum();
        let written_off = lines.iter().filter_map(|line| u64::try_from(line.written_off).ok()).sum();
        if let Err(error) = late.take_back(store, lines).await {
            tracing::debug!(%error, "what was written off and has arrived could not be taken back");
        }
        Ok(Self { records, waiting, written_off })
    }

    /// Those that the queues had neither before nor at the next look, when so many were `waiting`. Against one look alone a backlog that
    /// grows or shrinks would be a gap for as long as it does so.
    pub(super) fn gap(&self, waiting: u64) -> u64 {
        self.records.saturating_sub(self.waiting.max(waiting))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backlog_is_no_gap() {
        // It stands, grows, shrinks; all was purged; some were, and others wait.
        for (before, records, after, gap) in [(9, 9, 9, 0), (5, 7, 9, 0), (9, 7, 5, 0), (0, 9, 0, 9), (4, 9, 4, 5)] {
            assert_eq!(Unrouted { records, waiting: before, written_off: 0 }.gap(after), gap, "{before} {records} {after}");
        }
    }
}
