//! Polls one table: reads pages from the stored position until one contains new or changed rows.

use async_trait::async_trait;
use time::Duration;

use super::{
    MAX_PAGE_ROWS, SqlSource, TOO_MANY_CHILDREN, UpperBound,
    cursor::{self, PollState},
    page_boundary::{cursor_key, stuck_page_error},
    query, settled_unsupported_error,
    table::Table,
    text,
};
use crate::{Batch, Error, Position, Source, load::LoadConfig, watermark::WatermarkFormat, window::fingerprint};
use mapping::Row;
use model::clock;

/// Maximum number of pages that one read skips because all their rows are duplicates.
const MAX_PAGES_PER_READ: usize = 32;
/// The minimum overlap in milliseconds for timestamps stored as text. With mixed formats a later time may sort earlier, but
/// not by days.
const TEXT_OVERLAP: i64 = 2 * clock::DAY_MS;

impl SqlSource {
    async fn table(&mut self) -> Result<Table, Error> {
        let mut table = match self.table.take() {
            Some(table) if self.is_mid_poll => table,
            // Reload the definition at each poll. A changed column type causes no query error, and would be read and sorted
            // as the old type.
            cached => {
                self.previous_table = cached.clone().or_else(|| self.previous_table.take());
                let found = self.look_up().await?;
                cached.filter(|cached| cached.columns == found.columns).unwrap_or(found)
            }
        };
        table.probe_order(&self.connection, &self.watermark, self.kind).await;
        if let Some(touch) = &mut self.touch {
            touch.find_order(&self.connection, self.kind).await;
        }
        self.table = Some(table.clone());
        Ok(table)
    }

    async fn look_up(&mut self) -> Result<Table, Error> {
        let mut needed: Vec<String> = self.key.iter().cloned().chain([self.watermark.clone()]).collect();
        let table = self.connection.table(&self.name).await?.fold_column_case(&needed);
        for child in &mut self.children {
            needed.push(child.look_up(&self.connection, &table, &self.key).await?);
        }
        if let Some(touch) = &mut self.touch {
            touch.look_up(&self.connection, &self.children).await?;
        }
        table.require(&self.required)?;
        needed.extend_from_slice(&self.required);
        let mut table = table.retain_columns(&self.columns, &needed)?.with_gbk(&self.gbk)?;
        table.keep_order(self.previous_table.take(), &self.watermark);
        if self.kind == WatermarkFormat::Integer && table.has_row_versions(&self.watermark) {
            // Row versions arrive as hexadecimal bytes, even if the adapter was developed against a database with integers.
            self.kind = WatermarkFormat::RowVersion;
        }
        Ok(table)
    }

    /// Returns the watermark for this time tomorrow, or `None` for counters. Polling ignores later values, because they are
    /// mistakes and one such row would hide all valid rows after it.
    pub(super) fn tomorrow(&self) -> Option<String> {
        let tomorrow = (clock::now() + Duration::DAY).unix_timestamp() * 1000;
        if self.kind.is_counter() { None } else { self.kind.format_units(tomorrow, "") }
    }

    /// Returns the name of the watermark column by which `table` is polled, and whether it holds timestamps that the database
    /// compares as text.
    pub(super) fn watermark_column(&self, table: &Table) -> super::query::WatermarkColumn<'_> {
        super::query::WatermarkColumn { name: &self.watermark, has_text_times: self.has_text_times(table) }
    }

    /// Returns whether the watermark is a timestamp that the database compares as text.
    pub(super) fn has_text_times(&self, table: &Table) -> bool {
        self.kind == WatermarkFormat::Timestamp && table.is_text(&self.watermark)
    }

    fn overlap(&self, table: &Table) -> i64 {
        self.overlap_of(table, &self.watermark)
    }

    /// Returns how far each poll by `column` goes back to catch late commits, in milliseconds or counter units.
    pub(super) fn overlap_of(&self, table: &Table, column: &str) -> i64 {
        let has_text_times = self.kind == WatermarkFormat::Timestamp && table.is_text(column);
        if has_text_times { self.overlap.max(TEXT_OVERLAP) } else { table.overlap(column, self.overlap) }
    }

    /// Returns the highest watermark that the next page may include: this time tomorrow, or the current poll's upper bound if
    /// that is earlier. `None` means no limit.
    fn upper(&self, state: &PollState) -> Option<String> {
        let tomorrow = self.tomorrow();
        let Some(bound) = &state.bound else { return tomorrow };
        let units = |text: &str| self.kind.parse_units(text);
        match tomorrow {
            Some(tomorrow) if units(&tomorrow) < units(bound) => Some(tomorrow),
            _ => Some(bound.clone()),
        }
    }

    /// Queries the highest watermark that this poll may read and stores it in `state`, if the `upper` option is set and no
    /// bound is stored yet. Returns `false` if the query finds none, as in an empty table.
    pub(super) async fn set_upper_bound(&self, table: &Table, state: &mut PollState) -> Result<bool, Error> {
        let (Some(upper), None) = (self.upper, &state.bound) else { return Ok(true) };
        let query = match upper {
            UpperBound::Max => query::max_watermark(table, &self.watermark),
            UpperBound::Settled => {
                // Behind ODBC the dialect is known only now.
                let sql = table.dialect.committed_counter_sql().ok_or_else(|| Error::Refused(settled_unsupported_error()))?;
                query::Query { sql: sql.to_owned(), args: Vec::new() }
            }
        };
        let result = self.connection.fetch(query, 1).await?;
        state.bound = match (upper, result.value().and_then(|text| text.parse().ok())) {
            (UpperBound::Settled, Some(number)) => self.kind.format_units(number, "0x"),
            _ => result.value().map(str::to_owned),
        };
        Ok(state.bound.is_some())
    }

    /// Reads pages of up to `max` rows from `position` until a page has new or changed rows, the table ends or the page limit
    /// is reached. Returns those rows and the next position as a batch.
    async fn read_until_change(&mut self, position: &Position, max: usize) -> Result<Batch, Error> {
        let table = self.table().await?;
        let mut state =
            PollState::from_position(position).for_column(&self.name, &self.watermark).for_format(self.kind, &self.key);
        state.migrate_fractional_times(self.kind);
        if self.has_text_times(&table) {
            state.migrate_overlap(self.kind, self.overlap, self.overlap(&table));
        }
        let mut batch = Batch { reread_from: self.fingerprints.pending_reread.clone(), ..Batch::default() };
        let begins = !matches!(state.cursor, query::Cursor::After(..));
        let read = async {
            if self.is_list {
                batch.more = self.list_page(&table, &mut state, &mut batch, max).await?;
                return Ok(());
            }
            self.init_child_cursor(&mut state).await?;
            for _ in 0..MAX_PAGES_PER_READ {
                // A new run begins after a page of changed children.
                if !self.set_upper_bound(&table, &mut state).await? {
                    break;
                }
                batch.more = self.read_page(&table, &mut state, &mut batch, max).await?;
                if !batch.more {
                    batch.more = self.poll_changed_children(&table, &mut state, &mut batch, max).await?;
                }
                if !batch.more || !batch.rows.is_empty() || !batch.bad.is_empty() {
                    break;
                }
            }
            Ok(())
        };
        let result: Result<(), Error> = read.await;
        if let Err(error) = result {
            // The table may have been changed: look it up again next time.
            self.previous_table = self.table.take();
            return Err(error);
        }
        self.is_mid_poll = batch.more;
        if state.is_seeking_end {
            // Most of these rows were read before and would be counted twice. Drop them and request a reread, which publishes
            // only changes.
            state.is_seeking_end = batch.more;
            batch = Batch { more: batch.more, reread_from: (!batch.more).then(String::new), ..Batch::default() };
        }
        if !self.is_list {
            // Do this after the pages. A failed read discards its position, and each retry would scan the whole table again.
            self.report_unreadable(&table, begins, &mut state, &mut batch).await;
        }
        batch.next = state.position();
        batch.load = self.loads.as_ref().map(LoadConfig::changes);
        Ok(batch)
    }

    /// Reads one page and adds its new or changed rows to the batch. Returns whether more rows follow.
    pub(super) async fn read_page(
        &mut self,
        table: &Table,
        state: &mut PollState,
        batch: &mut Batch,
        max: usize,
    ) -> Result<bool, Error> {
        let (watermark, upper) = (self.watermark_column(table), self.upper(state));
        let from = state.page_start();
        let (mut rows, full) = table.page(&self.connection, watermark, &self.key, from, upper.as_deref(), max + 1).await?;
        if full {
            let next = self.trim_trailing_ties(&mut rows, state, batch);
            let columns = [std::slice::from_ref(&self.watermark), self.key.as_slice()].concat();
            table.end_page(&self.connection, &columns, &mut rows, next).await?;
        }
        for child in &self.children {
            child.nest(&self.connection, &mut rows).await?;
        }
        let previous_cursor = state.cursor.clone();
        self.fingerprints.start_page();
        for data in rows {
            let mark = text(&data, &self.watermark);
            let key: Vec<String> = self.key.iter().map(|column| text(&data, column)).collect();
            let hash = fingerprint(&key.join("\u{1f}"), &data);
            let has_changed = self.fingerprints.has_changed(&mark, &key, hash);
            if state.advance(self.kind, &mark, &cursor_key(&data, &self.key), hash) {
                // Rows come in the order of their watermarks, so the first one decides.
                batch.may_repeat |= batch.rows.is_empty() && state.may_have_forgotten(self.kind, &mark);
                self.emit(batch, &mark, &key, hash, data);
            } else if has_changed && batch.reread_from.is_none() {
                batch.reread_from = self
                    .kind
                    .parse_units(&mark)
                    .and_then(|at| cursor::format_since(self.kind, at.saturating_sub(self.overlap(table))));
                self.fingerprints.pending_reread.clone_from(&batch.reread_from);
            }
        }
        if full && state.cursor == previous_cursor {
            return Err(stuck_page_error(&self.name));
        }
        if full || self.is_list {
            state.trim(self.kind, self.overlap(table));
        } else {
            state.rewind(self.kind, self.overlap(table));
            batch.reread_from = batch.reread_from.take().or_else(|| state.due_reread(self.kind, self.overlap(table)));
        }
        Ok(full)
    }
}

#[async_trait]
impl Source for SqlSource {
    fn begin_list(&mut self) {
        self.is_list = true;
    }

    fn reread_requested(&mut self) {
        self.fingerprints.pending_reread = None;
    }

    fn since(&self, since: &str, poll_position: &Position) -> Option<Position> {
        PollState::since(self.kind, since, poll_position)
    }

    fn watermark_of(&self, row: &Row) -> Option<i64> {
        self.kind.parse_units(row.data.text(&self.watermark)?)
    }

    fn reached(&self, poll_position: &Position) -> Option<i64> {
        PollState::from_position(poll_position).reached(self.kind, self.overlap(self.table.as_ref()?))
    }

    async fn read(&mut self, position: &Position, max: usize) -> Result<Batch, Error> {
        loop {
            let max = max.min(self.page_rows).max(2);
            match self.read_until_change(position, max).await {
                Err(Error::Refused(fault)) if fault.code == TOO_MANY_CHILDREN && max > 2 => self.page_rows = max / 2,
                Ok(batch) => {
                    self.page_rows = MAX_PAGE_ROWS.min(self.page_rows + self.page_rows.div_ceil(8));
                    return Ok(batch);
                }
                read => return read,
            }
        }
    }
}
