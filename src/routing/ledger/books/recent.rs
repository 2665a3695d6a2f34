//! A reconciliation cache for web pages ([`RecentBooks`]), whose cost must not grow with the years.
//!
//! A day cannot be balanced alone, because another day may offset it. Balanced days only matter as elapsed time, so a process
//! periodically reads everything and caches the few relevant old rows. A page then reads only the last days.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use super::{BalanceRow, BalanceRows, books, close::GRACE, closed, load_counts};
use db::{Error, Store};
use model::clock;

/// The number of most recent days with records that are read on every request.
pub const DAYS: usize = 7;

/// A shared cache of the relevant older reconciliation rows. Until [`Self::all`] has run, every request reads all days.
#[derive(Clone, Default)]
pub struct RecentBooks(Arc<Mutex<CachedDays>>);

#[derive(Clone, Default)]
struct CachedDays {
    /// The first day that is read each time.
    until: String,
    /// The cached rows, without computed gaps.
    lines: BalanceRows,
}

impl RecentBooks {
    /// Returns the reconciliation of every source system and day, as if no records were waiting for a router, and refreshes the
    /// cache of older days.
    pub async fn all(&self, store: &Store) -> Result<Vec<BalanceRow>, Error> {
        let lines = load_counts(store, "").await?;
        let relevant = relevant_rows(&lines);
        let all = closed(lines, 0);
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = CachedDays::of(relevant, &all);
        Ok(all)
    }

    /// Returns the reconciliation rows of the most recent days, read from the database, together with the older days in the
    /// cache. The cache has only some older days, including every day with unfinished records. `waiting` is the number of
    /// records on the bus that no router has counted.
    pub async fn last(&self, store: &Store, waiting: u64) -> Result<Vec<BalanceRow>, Error> {
        self.earlier().and_since(store, waiting).await
    }

    /// Returns the reconciliation of each source system on `date` (`yyyy-mm-dd`), using the cache only for a recent day.
    /// `waiting` is the number of records on the bus that no router has counted.
    pub async fn day(&self, store: &Store, date: &str, waiting: u64) -> Result<Vec<BalanceRow>, Error> {
        let earlier = self.earlier();
        if date < earlier.until.as_str() {
            return books(store, Some(date), waiting).await;
        }
        Ok(earlier.and_since(store, waiting).await?.into_iter().filter(|line| line.date == date).collect())
    }

    fn earlier(&self) -> CachedDays {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl CachedDays {
    /// Builds the cache of older reconciliation days from the raw counts in `lines`. It ends before the last seven days, or
    /// earlier at the first day with a gap (unaccounted records) in `all`, the full reconciliation. Such a day is never cached,
    /// because its records may still be on the bus and would later appear missing.
    fn of(mut lines: BalanceRows, all: &[BalanceRow]) -> Self {
        let days: BTreeSet<&str> = all.iter().map(|line| line.date.as_str()).collect();
        // A publisher without an adapter may name any day, including a future one.
        let today = clock::iso_date(clock::today());
        let last = days.into_iter().nth_back(DAYS - 1).unwrap_or_default().min(&today);
        let until = all.iter().find(|line| line.gap != 0).map_or(last, |line| last.min(&line.date)).to_owned();
        lines.retain(|(date, _), _| *date < until);
        Self { until, lines }
    }

    async fn and_since(mut self, store: &Store, waiting: u64) -> Result<Vec<BalanceRow>, Error> {
        self.lines.extend(load_counts(store, &self.until).await?);
        Ok(closed(self.lines, waiting))
    }
}

/// Selects the reconciliation rows worth caching. It keeps days with parked or in-flight records, and days on which the source
/// and the routers counted different totals. After such a difference it also keeps the next seven days on which the source
/// published records, because they can still cancel it out.
fn relevant_rows(lines: &BalanceRows) -> BalanceRows {
    let mut balanced_days: BTreeMap<&str, u8> = BTreeMap::new();
    let mut relevant = BalanceRows::new();
    for (key, line) in lines {
        let days = balanced_days.entry(&line.system).or_default();
        let is_uneven = line.handed_over != line.arrived;
        if is_uneven || *days < GRACE || line.parked != 0 || line.in_flight != 0 {
            relevant.insert(key.clone(), line.clone());
        }
        *days = if is_uneven { 0 } else { days.saturating_add(u8::from(line.handed_over > 0)) };
    }
    relevant
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    /// Builds rows for two alternating systems from (handed over, arrived, written off).
    fn lines(days: &[(i64, i64, i64)]) -> BalanceRows {
        let line = |(index, &(handed_over, arrived, lost)): (usize, &(i64, i64, i64))| {
            let (date, system) = (format!("{:04}", index / 2), (index % 2).to_string());
            let key = (date.clone(), system.clone());
            (key, BalanceRow { date, system, handed_over, arrived, delivered: arrived, lost, ..BalanceRow::default() })
        };
        days.iter().enumerate().map(line).collect()
    }

    fn earlier(lines: &BalanceRows) -> CachedDays {
        CachedDays::of(relevant_rows(lines), &closed(lines.clone(), 0))
    }

    proptest! {
        #[test]
        fn omitted_rows_change_no_other_row(
            before in vec(prop_oneof![12 => Just((1, 1, 0)), 2 => Just((0, 0, 0)), 2 => (0..4_i64, 0..4_i64, 2..4_i64)], 14..120),
            changed in vec((0..4_i64, 0..4_i64, 0..2_i64), 14..20),
            waiting in 0..4_u64,
        ) {
            let CachedDays { until, lines: mut kept } = earlier(&lines(&before));
            let now = lines(&[&before[..before.len() - 13], &changed].concat());
            kept.extend(now.clone().into_iter().filter(|((date, _), _)| *date >= until));
            let mut whole = closed(now, waiting);
            whole.retain(|line| line.gap != 0 || kept.contains_key(&(line.date.clone(), line.system.clone())));
            prop_assert_eq!(closed(kept, waiting), whole);
        }
    }

    #[test]
    fn five_balanced_years_cache_one_week_and_read_one_week() {
        let mut days = vec![(1, 1, 0); 2 * 1825];
        let cached = earlier(&lines(&days));
        assert_eq!((cached.lines.len(), cached.until.as_str()), (14, "1818"));
        days[2 * 1000] = (2, 1, 0);
        assert_eq!(earlier(&lines(&days)).until, "1000");
    }
}
