//! Warns about latest versions that are dated in the future. All following records are dropped as stale, which only the log
//! reveals.

use rustc_hash::FxHashMap;

use super::BatchState;
use crate::{Item, RouteOutcome};
use errors::Code;
use model::clock;

/// A record is stale because its latest stored version is dated in the future.
const FUTURE_DATED: Code = Code::new(5311);

/// How far a source's clock may be ahead without a warning, in milliseconds.
const SKEW_MS: i64 = 300_000;

impl BatchState {
    /// Logs a warning for each source system whose records were dropped as stale because their latest version is dated in the
    /// future. In reconciliation they look like any other late record.
    pub(crate) fn warn_if_future_dated(&self, items: &[Item]) {
        for (system, (first, records)) in self.superseded_by_future(items, clock::millis()) {
            tracing::warn!(
                system,
                code = %FUTURE_DATED,
                event_id = first,
                records,
                "dropping records as stale because the latest version is dated in the future"
            );
        }
    }

    /// Finds the records that are stale because their latest version is dated after `now` (Unix milliseconds) plus the allowed
    /// skew. Returns, for each source system, the first event id and the number of such records.
    fn superseded_by_future<'i>(&self, items: &'i [Item], now: i64) -> FxHashMap<&'i str, (&'i str, usize)> {
        let mut found: FxHashMap<&str, (&str, usize)> = FxHashMap::default();
        for Item { event, object, .. } in items.iter().filter(|item| matches!(item.outcome, RouteOutcome::Superseded)) {
            let is_ahead = self.latest.get(object).is_some_and(|last| last.sequence > now + SKEW_MS);
            // Skip sequences that are counters, which may be of any size.
            if is_ahead && event.backfill.is_none() && event.day() == clock::day_of(event.sequence) {
                found.entry(event.system_name()).or_insert_with(|| (event.id.as_str(), 0)).1 += 1;
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dedup::{deduplicate, tests::item};

    #[test]
    fn reports_records_superseded_by_a_future_dated_version() {
        let (now, hour, counter) = (1_499_043_600_000, 3_600_000, 20_170_703_090_000);
        for (last, next, expected) in [(now + hour, now, 1), (now, now - 1, 0), (counter + 1, counter, 0)] {
            let (mut items, mut state) =
                (vec![item(0, (0, last, 1, false)), item(1, (0, next, 2, false))], BatchState::default());
            items[1].event.time = "2017-07-03T09:00:00+08:00".to_owned();
            deduplicate(&mut items, &mut state);
            assert_eq!(state.superseded_by_future(&items, now).len(), expected, "{last} {next}");
        }
    }
}
