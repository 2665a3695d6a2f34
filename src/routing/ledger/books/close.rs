//! Balances the two sides of each day, and offsets records that were counted on different days.

use std::collections::BTreeMap;

use super::{BalanceRow, BalanceRows};

/// The number of active days within which a source may still count records that have already arrived.
pub(super) const GRACE: u8 = 7;

/// Records that a router counted on a day on which their source had not. They can offset the source's counts on other days.
#[derive(Default)]
struct Credit {
    records: i64,
    /// Records that the source will never count. Keeping them as credit would hide as many lost records.
    lapsed: i64,
    days: u8,
}

impl Credit {
    fn advance(&mut self, day: &BalanceRow) {
        self.days = if day.arrived > day.handed_over { 0 } else { self.days.saturating_add(u8::from(day.handed_over > 0)) };
        if self.days >= GRACE {
            self.lapsed += std::mem::take(&mut self.records);
        }
    }
}

/// Fills in the received, in-flight and gap (unaccounted records) columns of all reconciliation rows. Records that the source
/// and the router counted on different days offset each other, and up to `waiting` records on the bus count as in flight.
pub(super) fn close_all(lines: &mut BalanceRows, mut waiting: i64) {
    let (mut early, mut later) = (BTreeMap::<String, Credit>::new(), BTreeMap::<String, Credit>::new());
    for line in lines.values_mut() {
        let early = early.entry(line.system.clone()).or_default();
        close(line, &mut early.records, &mut waiting);
        early.advance(line);
    }
    let mut uncounted: BTreeMap<String, i64> =
        early.into_iter().map(|(system, early)| (system, early.records + early.lapsed)).collect();
    for line in lines.values_mut().rev() {
        let later = later.entry(line.system.clone()).or_default();
        offset_later_arrivals(line, &mut later.records, uncounted.entry(line.system.clone()).or_default());
        later.advance(line);
    }
}

/// Computes the received, in-flight and gap (unaccounted records) columns of one system's reconciliation row for one day.
///
/// Records that the source counted but no router did are explained from two running totals, which are updated. `early` counts
/// records that routers counted on earlier days, ahead of the source. `waiting` counts records on the bus not yet attributed to
/// a day.
fn close(line: &mut BalanceRow, early: &mut i64, waiting: &mut i64) {
    // A source that crashed between confirm and commit counts those records when it reads them again, perhaps on another day,
    // or never if it reads newer versions. Whatever arrived counts as received.
    let counted_late = (line.handed_over - line.arrived).clamp(0, *early);
    *early += (line.arrived - line.handed_over).max(0) - counted_late;
    let handed_over = line.handed_over.max(line.arrived) - counted_late;
    // Records that arrived after all are not lost.
    line.lost = line.lost.min(handed_over - line.arrived);
    let on_the_bus = (handed_over - line.arrived - line.lost).min(*waiting);
    *waiting -= on_the_bus;
    line.in_flight += on_the_bus;
    line.received = handed_over + line.refused;
    let accounted = line.delivered + line.rejected + line.parked + line.superseded + line.duplicate + line.in_flight + line.lost;
    line.gap = line.received - accounted;
}

/// Reduces a reconciliation row's gap and losses by records that the source counted on this day but a router counted on a later
/// one. This happens after a crash between confirm and commit if the clock was then set back over midnight.
///
/// `later` is the number of routed records on later days that the source has not counted, and `uncounted` the number on all
/// days. Both are updated.
fn offset_later_arrivals(line: &mut BalanceRow, later: &mut i64, uncounted: &mut i64) {
    let counted = (line.gap.max(0) + line.lost).min(*later).min(*uncounted);
    let of_gap = line.gap.clamp(0, counted);
    line.received -= counted;
    line.gap -= of_gap;
    line.lost -= counted - of_gap;
    *uncounted -= counted;
    *later += (line.arrived - line.handed_over).max(0) - counted;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(handed_over: i64, delivered: i64) -> BalanceRow {
        BalanceRow { handed_over, arrived: delivered, delivered, ..BalanceRow::default() }
    }

    #[test]
    fn balances_one_day() {
        // (handed over, arrived and delivered, early, waiting) -> (received, in flight, gap, early, waiting)
        for (given, expected) in [
            ((5, 5, 0, 0), (5, 0, 0, 0, 0)),
            // In flight, up to the depth that the bus reports.
            ((5, 3, 0, 2), (5, 2, 0, 0, 0)),
            ((5, 3, 0, 9), (5, 2, 0, 0, 7)),
            // One record is lost.
            ((5, 3, 0, 1), (5, 1, 1, 0, 0)),
            // The source crashed before counting, and the waiting record belongs to another system.
            ((0, 4, 0, 1), (4, 0, 0, 4, 1)),
            // The source counts yesterday's arrivals today. A real loss on the same day still shows.
            ((4, 0, 4, 0), (0, 0, 0, 0, 0)),
            ((6, 1, 4, 0), (2, 0, 1, 0, 0)),
            ((2, 2, 3, 0), (2, 0, 0, 3, 0)),
        ] {
            let (handed_over, delivered, mut early, mut waiting) = given;
            let mut line = line(handed_over, delivered);
            close(&mut line, &mut early, &mut waiting);
            assert_eq!((line.received, line.in_flight, line.gap, early, waiting), expected, "{given:?}");
        }
    }

    #[test]
    fn clock_set_back_causes_no_gap() {
        // (handed over, arrived) on two days -> (received, gap) of each
        for (given, expected) in [
            ([(4, 0), (0, 4)], [(0, 0), (4, 0)]),
            // One of five is still lost.
            ([(5, 0), (0, 4)], [(1, 1), (4, 0)]),
            ([(5, 3), (7, 7)], [(5, 2), (7, 0)]),
        ] {
            let mut days = given.map(|(handed_over, arrived)| line(handed_over, arrived));
            let (mut early, mut later) = (0, 0);
            days.iter_mut().for_each(|day| close(day, &mut early, &mut 0));
            days.iter_mut().rev().for_each(|day| offset_later_arrivals(day, &mut later, &mut early));
            assert_eq!(days.map(|day| (day.received, day.gap)), expected, "{given:?}");
        }
    }

    #[test]
    fn write_off_hides_no_other_gap() {
        // Two are written off: (handed over, arrived, waiting, arrived on a later day) -> (lost, in flight, gap)
        for (given, expected) in [
            ((5, 3, 9, 0), (2, 0, 0)),
            ((6, 3, 0, 0), (2, 0, 1)),
            ((6, 3, 1, 0), (2, 1, 0)),
            ((5, 4, 0, 0), (1, 0, 0)),
            ((5, 3, 0, 1), (1, 0, 0)),
        ] {
            let (handed_over, arrived, mut waiting, mut later) = given;
            let mut line = BalanceRow { lost: 2, ..line(handed_over, arrived) };
            close(&mut line, &mut 0, &mut waiting);
            offset_later_arrivals(&mut line, &mut later, &mut 9);
            assert_eq!((line.lost, line.in_flight, line.gap), expected, "{given:?}");
        }
    }

    #[test]
    fn rejected_rows_count_as_received_and_rejected() {
        let mut line = BalanceRow { refused: 2, rejected: 2, ..line(1, 1) };
        close(&mut line, &mut 0, &mut 0);
        assert_eq!((line.received, line.gap), (3, 0));
    }

    /// Records that a crash left uncounted must not offset records that are lost much later or earlier.
    #[test]
    fn uncounted_arrivals_hide_no_loss_a_week_away() {
        // Days between, and whether the system has records on them -> gap
        for (between, records, expected) in [(6, 1, 0), (7, 1, 3), (20, 0, 0)] {
            let mut days = [vec![(0, 3)], vec![(records, records); between], vec![(5, 2)]].concat();
            for _ in 0..2 {
                let day = |(day, &(handed_over, arrived)): (usize, &(i64, i64))| {
                    ((format!("{day:02}"), String::new()), line(handed_over, arrived))
                };
                let mut lines: BalanceRows = days.iter().enumerate().map(day).collect();
                close_all(&mut lines, 0);
                assert_eq!(lines.values().map(|line| line.gap).sum::<i64>(), expected, "{days:?}");
                days.reverse();
            }
        }
    }
}
