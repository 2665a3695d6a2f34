//! Splits a fetched run of pages into batches, and computes the position after each.

use serde_json::Value;

use super::{FetchedRow, MAX_PASSES, PageFetcher, PageRef, PageRun, Sweep, SweepPosition};
use crate::{
    Batch, Position,
    load::Load,
    watermark::WatermarkFormat,
    window::{DedupWindow, fingerprint},
};
use mapping::Row;
use model::clock;

impl<P: PageFetcher> Sweep<P> {
    fn row(&self, item: FetchedRow) -> Row {
        let key = fingerprint(&item.key, &Value::Null);
        Row {
            object: self.plan.object.clone(),
            origin: format!("{}/{key:016x}/{:08x}", item.updated, item.fingerprint >> 32),
            file: self.plan.shown.clone(),
            number: 0,
            data: item.data.into(),
            meta: item.metadata,
        }
    }

    /// Returns the time from which to reread because the row `item` reverted to earlier content: its change time minus the
    /// overlap. Returns `None` for counter watermarks, because pages are reread only by time.
    fn reread_since(&self, item: &FetchedRow) -> Option<String> {
        let at = item.units.filter(|_| !self.plan.kind.is_some_and(WatermarkFormat::is_counter))?;
        WatermarkFormat::Timestamp.format_units(at.saturating_sub(self.plan.overlap), "")
    }

    /// Returns whether a change time (Unix milliseconds) is more than a day ahead, and so a mistake. As the high-water mark it
    /// would tie later polls to the hub's clock, and hide the rows of a server whose clock is behind.
    pub(super) fn is_far_ahead(&self, units: i64) -> bool {
        !self.plan.kind.is_some_and(WatermarkFormat::is_counter) && units > clock::millis() + clock::DAY_MS
    }

    /// Moves up to `max` new or changed rows from `run`, a group of fetched pages, into a batch, and advances the polling
    /// position past them.
    pub(super) fn emit(&mut self, run: &mut PageRun, max: usize) -> Batch {
        let has_gaps = run.at.unsettled || run.at.hides_rows;
        let load = self.plan.loads.as_ref().map(|loads| Load { has_gaps, ..loads.changes() });
        let is_below_total = std::mem::take(&mut run.is_below_total);
        let again = self.fingerprints.pending_reread.clone();
        let mut batch = Batch { load, reread_from: again, is_below_total, has_shifted: run.has_shifted, ..Batch::default() };
        let mut position = run.at.clone();
        let mut window = DedupWindow::from_json(&position.window);
        for (print, bad) in std::mem::take(&mut run.bad) {
            if window.insert(position.high.unwrap_or_default(), print) {
                batch.bad.push(bad);
            }
        }
        while batch.rows.len() < max {
            let Some(item) = run.rows.pop() else { break };
            let units = item.units.or(position.high).unwrap_or_default();
            if item.units.is_some() && !self.is_far_ahead(units) && position.high.is_none_or(|high| units >= high) {
                position.high = Some(units);
                position.newest = Some(item.updated.clone());
            }
            // Each pass may have seen another state of the row. Combine all of them, or a revert to the first would not count
            // as a change.
            let later =
                run.rows.iter().rev().take(MAX_PASSES).take_while(|next| next.key == item.key && next.updated == item.updated);
            let states = later.fold(item.fingerprint, |states, next| states ^ next.fingerprint);
            let has_changed = self.fingerprints.has_changed(&item.updated, std::slice::from_ref(&item.key), states);
            if window.insert(units, item.fingerprint) {
                batch.rows.push(self.row(item));
            } else if has_changed && batch.reread_from.is_none() {
                batch.reread_from = self.reread_since(&item);
                self.fingerprints.pending_reread.clone_from(&batch.reread_from);
            }
        }
        batch.more = !run.rows.is_empty() || run.next.is_some();
        if run.rows.is_empty() {
            self.advance_position(&mut position, &mut window, run.next.clone());
            position.edge = if position.page.is_some() { std::mem::take(&mut run.edge) } else { Vec::new() };
        }
        if position.is_sought {
            // Most of these rows were read before and would be counted twice. Drop them and request a reread, which publishes
            // only changes.
            position.is_sought = batch.more;
            let again = (!batch.more).then(String::new);
            batch = Batch { more: batch.more, load: batch.load.take(), reread_from: again, ..Batch::default() };
        }
        window.shrink();
        position.window = window.to_json();
        batch.next = Position(serde_json::to_value(&position).unwrap_or_default());
        run.at = position;
        batch
    }

    /// Advances the polling position once all rows of a group of pages are emitted: to the page `next`, or for `None` to the
    /// start of the next poll.
    fn advance_position(&self, position: &mut SweepPosition, window: &mut DedupWindow, next: Option<PageRef>) {
        let ended = next.is_none();
        (position.page, position.cursor) = match next {
            // Rows may have shifted to an earlier page, so the last page is read again.
            Some(PageRef::Number(page)) => (Some(page - 1), None),
            Some(PageRef::Cursor(cursor)) => (None, cursor),
            None => (None, None),
        };
        let elapsed = position.began.take_if(|_| ended).map_or(0, |began| clock::millis() - began);
        position.hides_rows &= !ended;
        let is_complete = ended && !std::mem::take(&mut position.unsettled);
        if let (true, Some(high), Some(newest)) = (is_complete, position.high, &position.newest) {
            // Cap at the current time, so that one row from a fast clock does not hide later changes.
            let mut from = high.min(clock::now().unix_timestamp() * 1000).saturating_sub(self.plan.overlap);
            // After a slow sweep, go back by its duration. A row on the first pages may have changed long before the newest
            // row on the last pages.
            if elapsed > (self.plan.overlap / 2).max(1_000) {
                let previous = position.since.as_deref().and_then(|since| self.plan.kind_of(since).parse_units(since));
                from = from.saturating_sub(elapsed / 1_000 * 1_000 + 1_000).max(previous.unwrap_or(i64::MIN).min(from));
            }
            window.forget_before(from);
            position.since = self.plan.kind_of(newest).format_units(from, newest).or_else(|| position.since.take());
        }
    }
}
