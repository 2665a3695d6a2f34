//! [`Recent`]: the books for pages, whose cost must not grow with the years.
//!
//! No day closes by itself, for another may make up for it. But to the others a balanced line is only a day that has passed. So a
//! process that reads all of the books now and then keeps the few earlier lines that matter, and a page reads the last days.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use super::{Line, Lines, books, close::GRACE, closed, counts};
use crate::{Error, Store};
use base::clock;

/// So many days with records, the last ones, are read each time.
pub const DAYS: usize = 7;

/// What a process knows of the earlier days; clones share it. Until [`Self::all`] has been called, everything is read.
#[derive(Clone, Default)]
pub struct Recent(Arc<Mutex<Earlier>>);

#[derive(Clone, Default)]
struct Earlier {
    /// The first day that is read each time.
    until: String,
    /// Not closed.
    lines: Lines,
}

impl Recent {
    /// The books of all days as if nothing waited for a router. Pages go by this reading until the next.
    pub async fn all(&self, store: &Store) -> Result<Vec<Line>, Error> {
        let lines = counts::since(store, "").await?;
        let telling = telling(&lines);
        let all = closed(lines, 0);
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Earlier::of(telling, &all);
        Ok(all)
    }

    /// The last days as they are now, and some earlier lines as they were last read: among them all that are not settled.
    pub async fn last(&self, store: &Store, waiting: u64) -> Result<Vec<Line>, Error> {
        self.earlier().and_since(store, waiting).await
    }

    /// The books of one day.
    pub async fn day(&self, store: &Store, date: &str, waiting: u64) -> Result<Vec<Line>, Error> {
        let earlier = self.earlier();
        if date < earlier.until.as_str() {
            return books(store, Some(date), waiting).await;
        }
        Ok(earlier.and_since(store, waiting).await?.into_iter().filter(|line| line.date == date).collect())
    }

    fn earlier(&self) -> Earlier {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Earlier {
    /// A day with a gap is read each time, however old: its records may be on the bus, and would be missed once they have left it.
    fn of(mut lines: Lines, all: &[Line]) -> Self {
        let days: BTreeSet<&str> = all.iter().map(|line| line.date.as_str()).collect();
        // Who publishes without an adapter may name any day.
        let today = clock::iso_date(clock::today());
        let last = days.into_iter().nth_back(DAYS - 1).unwrap_or_default().min(&today);
        let until = all.iter().find(|line| line.gap != 0).map_or(last, |line| last.min(&line.date)).to_owned();
        lines.retain(|(date, _), _| *date < until);
        Self { until, lines }
    }

    async fn and_since(mut self, store: &Store, waiting: u64) -> Result<Vec<Line>, Error> {
        self.lines.extend(counts::since(store, &self.until).await?);
        Ok(closed(self.lines, waiting))
    }
}

/// The lines that are uneven or have something open, and of those between two uneven ones as many as let a credit lapse.
fn telling(lines: &Lines) -> Lines {
    let mut passed: BTreeMap<&str, u8> = BTreeMap::new();
    let mut kept = Lines::new();
    for (key, line) in lines {
        let days = passed.entry(&line.system).or_default();
        let is_uneven = line.handed_over != line.arrived;
        if is_uneven || *days < GRACE || line.parked != 0 || line.in_flight != 0 {
            kept.insert(key.clone(), line.clone());
        }
        *days = if is_uneven { 0 } else { days.saturating_add(u8::from(line.handed_over > 0)) };
    }
    kept
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    /// Days of two systems in turns: handed over, arrived, written off.
    fn lines(days: &[(i64, i64, i64)]) -> Lines {
        let line = |(at, &(handed_over, arrived, lost)): (usize, &(i64, i64, i64))| {
            let (date, system) = (format!("{:04}", at / 2), (at % 2).to_string());
            let key = (date.clone(), system.clone());
            (key, Line { date, system, handed_over, arrived, delivered: arrived, lost, ..Line::default() })
        };
        days.iter().enumerate().map(line).collect()
    }

    fn earlier(lines: &Lines) -> Earlier {
        Earlier::of(telling(lines), &closed(lines.clone(), 0))
    }

    proptest! {
        #[test]
        fn what_is_left_out_changes_no_other_line(
            before in vec(prop_oneof![12 => Just((1, 1, 0)), 2 => Just((0, 0, 0)), 2 => (0..4_i64, 0..4_i64, 2..4_i64)], 14..120),
            changed in vec((0..4_i64, 0..4_i64, 0..2_i64), 14..20),
            waiting in 0..4_u64,
        ) {
            let Earlier { until, lines: mut kept } = earlier(&lines(&before));
            let now = lines(&[&before[..before.len() - 13], &changed].concat());
            kept.extend(now.clone().into_iter().filter(|((date, _), _)| *date >= until));
            let mut whole = closed(now, waiting);
            whole.retain(|line| line.gap != 0 || kept.contains_key(&(line.date.clone(), line.system.clone())));
            prop_assert_eq!(closed(kept, waiting), whole);
        }
    }

    #[test]
    fn of_five_balanced_years_a_week_is_kept_and_a_week_is_read() {
        let mut days = vec![(1, 1, 0); 2 * 1825];
        let kept = earlier(&lines(&days));
        assert_eq!((kept.lines.len(), kept.until.as_str()), (14, "1818"));
        days[2 * 1000] = (2, 1, 0);
        assert_eq!(earlier(&lines(&days)).until, "1000");
    }
}
