//! Computes how much aid a pharmacy had granted one person offline before reporting it to the hub.

/// A processed offline sale, with the times of sale and of receipt in Unix milliseconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct SyncedSale {
    pub sold_at: i64,
    pub received_at: i64,
    /// The cost to the county, in fen.
    pub given: i64,
    /// True if the sale is from the terminal whose batch is being processed.
    pub is_own: bool,
}

/// Returns the highest total aid, in fen, of a buyer's other offline sales (`synced`) that were made but not yet uploaded at
/// the same time. Counts the sales that were awaiting upload at `sold_at`, the time of the sale being checked, which the hub
/// received at `now`.
///
/// Later sales from the same terminal count too, because batches may arrive in any order. A terminal's clock may be ahead, so
/// sale times are capped at the time of receipt.
pub(super) fn peak_unsynced_aid(synced: &[SyncedSale], sold_at: i64, now: i64) -> i64 {
    let sold_at = sold_at.min(now - 1);
    let mut steps = Vec::new();
    for other in synced {
        let from = other.sold_at.min(other.received_at - 1);
        if other.received_at > sold_at && (other.is_own || from <= sold_at) {
            steps.extend([(from, other.given), (other.received_at, -other.given)]);
        }
    }
    steps.sort_unstable();
    let (mut open, mut peak) = (0_i64, 0_i64);
    for (_, step) in steps {
        open += step;
        peak = peak.max(open);
    }
    peak
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Neither sending the sales in reverse order nor a fast clock may bypass the limit.
    #[test]
    fn the_limit_applies_in_any_order_and_with_clock_skew() {
        for (case, others, is_own, sold_at, open) in [
            ("in order", [(1, 50), (2, 60)], true, 3, 200),
            ("last first", [(3, 50), (2, 60)], true, 1, 200),
            ("ahead", [(101, 100), (102, 100)], true, 103, 200),
            ("heard before", [(1, 50), (2, 60)], true, 60, 0),
            ("heard between", [(10, 20), (20, 30)], true, 1, 100),
            ("another till, later", [(3, 50), (2, 60)], false, 1, 0),
        ] {
            let synced = others.map(|(sold_at, received_at)| SyncedSale { sold_at, received_at, given: 100, is_own });
            assert_eq!(peak_unsynced_aid(&synced, sold_at, 100), open, "{case}");
        }
    }
}
