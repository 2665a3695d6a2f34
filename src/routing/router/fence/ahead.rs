//! Last words whose time has not come yet: all that follows them is dropped, and only the log can tell.

use rustc_hash::FxHashMap;

use super::Known;
use crate::{Item, RouteOutcome};
use errors::Code;
use model::clock;

/// A record is old news beside a word whose time has not come yet.
const AHEAD: Code = Code::new(5311);

/// By so much the clock of a source may be ahead without a word.
const SKEW_MS: i64 = 300_000;

impl Known {
    /// Warns of records that a wrong clock may have made old news: in the books they are like any that came late.
    pub(crate) fn warn_of_clocks(&self, items: &[Item]) {
        for (system, (first, records)) in self.behind_the_future(items, clock::millis()) {
            tracing::warn!(
                system,
                code = %AHEAD,
                event_id = first,
                records,
                "records are dropped as older than a version whose time has not come yet"
            );
        }
    }

    /// The first of them and their number, by system.
    fn behind_the_future<'i>(&self, items: &'i [Item], now: i64) -> FxHashMap<&'i str, (&'i str, usize)> {
        let mut found: FxHashMap<&str, (&str, usize)> = FxHashMap::default();
        for Item { event, object, .. } in items.iter().filter(|item| matches!(item.fate, RouteOutcome::Superseded)) {
            let is_ahead = self.said.get(object).is_some_and(|last| last.sequence > now + SKEW_MS);
            // A counter may be of any size.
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
    use crate::fence::{fence, tests::item};

    #[test]
    fn what_a_word_of_the_future_supersedes_is_told() {
        let (now, hour, counter) = (1_499_043_600_000, 3_600_000, 20_170_703_090_000);
        for (last, next, told) in [(now + hour, now, 1), (now, now - 1, 0), (counter + 1, counter, 0)] {
            let (mut items, mut known) = (vec![item(0, (0, last, 1, false)), item(1, (0, next, 2, false))], Known::default());
            items[1].event.time = "2017-07-03T09:00:00+08:00".to_owned();
            fence(&mut items, &mut known);
            assert_eq!(known.behind_the_future(&items, now).len(), told, "{last} {next}");
        }
    }
}
