//! [`ReceiptBackoff`]: backoff for polling the receipts of answered disputes.
//!
//! Each check reads all versions of the record, including archived ones. Most receipts arrive within seconds, but a paused
//! partner can delay the receipts of all its disputes for weeks.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use super::list::Dispute;

/// The delay between checks is the time already waited divided by this number.
const BACKOFF_DIVISOR: u32 = 10;
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// For each dispute that awaits receipts, when this process first saw it and when to check it next.
#[derive(Default)]
pub(super) struct ReceiptBackoff(BTreeMap<String, (Instant, Instant)>);

impl ReceiptBackoff {
    /// Returns the disputes in `all` whose delivery receipts should be polled at `now`, and schedules their next poll with
    /// backoff. Forgets disputes that are no longer in `all`.
    pub(super) fn due(&mut self, mut all: Vec<Dispute>, now: Instant) -> Vec<Dispute> {
        let mut previous = std::mem::take(&mut self.0);
        all.retain(|dispute| {
            let (since, next) = previous.remove(&dispute.id).unwrap_or((now, now));
            let is_due = next <= now;
            let next = if is_due { now + ((now - since) / BACKOFF_DIVISOR).min(LONGEST_PAUSE) } else { next };
            self.0.insert(dispute.id.clone(), (since, next));
            is_due
        });
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A paused partner's disputes must not be checked every second.
    #[test]
    fn backs_off_to_one_check_a_minute_and_checks_new_disputes_at_once() {
        let (mut backoff, start) = (ReceiptBackoff::default(), Instant::now());
        let dispute = |id: &str| Dispute { id: id.to_owned(), ..Dispute::default() };
        let at = |second| start + Duration::from_secs(second);
        let checks: Vec<u64> = (0..3_600).filter(|second| !backoff.due(vec![dispute("old")], at(*second)).is_empty()).collect();
        assert_eq!(checks[..10], [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
        assert!(checks.len() < 110 && checks.windows(2).all(|pair| pair[1] - pair[0] <= 60), "{checks:?}");
        let due = backoff.due(vec![dispute("new")], at(3_600));
        assert_eq!((due.len(), backoff.0.len()), (1, 1));
    }
}
