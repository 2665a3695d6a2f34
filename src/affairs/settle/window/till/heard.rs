//! What a pharmacy had given one person without the hub knowing of it.

/// A sale that was judged. Times are milliseconds since 1970.
#[derive(Debug, Clone, Copy)]
pub(super) struct Heard {
    pub sold_at: i64,
    pub heard_at: i64,
    /// Fen that it costs the county.
    pub given: i64,
    /// Whether it is of the till that is judged now.
    pub is_own: bool,
}

/// The most that was open at one moment beside a sale that is heard `now`. Later sales of its till count too: batches may come in any
/// order. The clock of a till may be ahead, but nothing is sold after it is heard.
pub(super) fn open_beside(heard: &[Heard], sold_at: i64, now: i64) -> i64 {
    let sold_at = sold_at.min(now - 1);
    let mut steps = Vec::new();
    for other in heard {
        let from = other.sold_at.min(other.heard_at - 1);
        if other.heard_at > sold_at && (other.is_own || from <= sold_at) {
            steps.extend([(from, other.given), (other.heard_at, -other.given)]);
        }
    }
    steps.sort_unstable();
    let (mut open, mut most) = (0_i64, 0_i64);
    for (_, step) in steps {
        open += step;
        most = most.max(open);
    }
    most
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sent last first, or by a clock that was a minute ahead, any number of sales was paid.
    #[test]
    fn the_limit_holds_in_any_order_and_by_any_clock() {
        for (why, others, is_own, sold_at, open) in [
            ("in order", [(1, 50), (2, 60)], true, 3, 200),
            ("last first", [(3, 50), (2, 60)], true, 1, 200),
            ("ahead", [(101, 100), (102, 100)], true, 103, 200),
            ("heard before", [(1, 50), (2, 60)], true, 60, 0),
            ("heard between", [(10, 20), (20, 30)], true, 1, 100),
            ("another till, later", [(3, 50), (2, 60)], false, 1, 0),
        ] {
            let heard = others.map(|(sold_at, heard_at)| Heard { sold_at, heard_at, given: 100, is_own });
            assert_eq!(open_beside(&heard, sold_at, 100), open, "{why}");
        }
    }
}
