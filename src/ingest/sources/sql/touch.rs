//! Implements the `touch` option: emits a parent row again when only its child rows have changed.
//!
//! The child table is polled by its own change time, with a separate cursor inside the position. On the first read of the
//! parents, that cursor starts at the newest child change, because older changes arrive with the parents. If `touch` is added
//! later, the first run only seeks the end and then requests a reread.

use std::collections::BTreeSet;

use super::{
    SqlSource,
    children::{ChildTable, fetch_matching_rows},
    connection::Connection,
    cursor::PollState,
    options,
    page_boundary::cursor_key,
    query,
    table::Table,
    text,
};
use crate::{Batch, Error, watermark::WatermarkFormat, window::fingerprint};
use errors::Fault;

/// The child table and column that are polled for child changes.
pub struct ChildWatermark {
    child: usize,
    pub column: String,
    /// The child table's definition. Its rows are read in full, because two changes may have the same timestamp.
    table: Option<Table>,
}

impl ChildWatermark {
    /// Parses the `touch` option, `<table>.<column>`: the child table and change time column to poll, so that a parent row is
    /// emitted again when only its child rows change. Fails unless the table is one of `children`.
    pub fn new(given: &str, children: &[ChildTable]) -> Result<Self, Fault> {
        let found = given.rsplit_once('.').and_then(|(table, column)| {
            Some((children.iter().position(|child| child.table_name.eq_ignore_ascii_case(table))?, column))
        });
        let invalid = || {
            options::invalid_option("touch", "does not name a column of a child table")
                .expected("`<table>.<column>`, where the table is one of `children`")
        };
        let (child, column) = found.ok_or_else(invalid)?;
        Ok(Self { child, column: column.to_owned(), table: None })
    }

    pub async fn look_up(&mut self, connection: &Connection, children: &[ChildTable]) -> Result<(), Error> {
        let mut table = children[self.child].table_with_column(connection, &self.column).await?;
        if self.table.as_ref().is_none_or(|known| known.columns != table.columns) {
            table.keep_order(self.table.take(), &self.column);
            self.table = Some(table);
        }
        Ok(())
    }

    pub async fn find_order(&mut self, connection: &Connection, kind: WatermarkFormat) {
        if let Some(table) = &mut self.table {
            table.probe_order(connection, &self.column, kind).await;
        }
    }
}

impl SqlSource {
    /// Creates in `state` the cursor that polls a child table for changes (the `touch` option), unless it exists or the option
    /// is unset. On a source's first read it starts at the newest child change. If the option was added later, the cursor first
    /// seeks the end of the child table.
    pub(super) async fn init_child_cursor(&self, state: &mut PollState) -> Result<(), Error> {
        let Some((touch, table)) = self.touch.as_ref().and_then(|touch| Some((touch, touch.table.as_ref()?))) else {
            return Ok(());
        };
        if state.touched.is_null() {
            let newest = self.connection.fetch(query::max_watermark(table, &touch.column), 1).await?;
            let is_added = !state.checked.is_empty();
            let mut child_state = PollState::starting_at(newest.value().filter(|_| !is_added).map(str::to_owned));
            child_state.is_seeking_end = is_added;
            state.touched = child_state.for_column(&self.children[touch.child].table_name, &touch.column).position().0;
        }
        Ok(())
    }

    /// Reads one page of changed rows from the `touch` child table, and adds their parent rows to the batch. Returns whether
    /// more pages follow.
    pub(super) async fn poll_changed_children(
        &self,
        table: &Table,
        state: &mut PollState,
        batch: &mut Batch,
        max: usize,
    ) -> Result<bool, Error> {
        let Some((touch, child_table)) = self.touch.as_ref().and_then(|touch| Some((touch, touch.table.as_ref()?))) else {
            return Ok(false);
        };
        let child = &self.children[touch.child];
        let mut child_state = PollState::from_json(&state.touched).for_column(&child.table_name, &touch.column);
        let from = child_state.page_start();
        let watermark = super::query::WatermarkColumn::plain(&touch.column);
        let on = std::slice::from_ref(&child.on);
        let (mut rows, full) = child_table.page(&self.connection, watermark, on, from, None, max).await?;
        if full {
            child_table.end_page(&self.connection, &[touch.column.clone(), child.on.clone()], &mut rows, None).await?;
        }
        let mut parents = BTreeSet::new();
        // The next page starts after all children with the last row's time and parent, so fetch the rest of them now.
        let last = rows.last().filter(|_| full).map(|row| (text(row, &touch.column), text(row, &child.on)));
        if let Some((mark, parent)) = last.filter(|(_, parent)| !parent.is_empty()) {
            let siblings = fetch_matching_rows(&self.connection, child_table, &child.on, &[parent]).await?;
            rows.extend(siblings.into_iter().filter(|row| text(row, &touch.column) == mark));
        }
        for row in rows {
            let key = text(&row, &child.on);
            let at = cursor_key(&row, std::slice::from_ref(&child.on));
            if child_state.advance(self.kind, &text(&row, &touch.column), &at, fingerprint(&key, &row)) && !key.is_empty() {
                parents.insert(key);
            }
        }
        let overlap = self.overlap_of(child_table, &touch.column);
        if child_state.is_seeking_end {
            // These parents may have been read before `touch` was set, and would be counted twice. A reread will publish only
            // the changed ones.
            parents.clear();
        }
        if full {
            child_state.trim(self.kind, overlap);
        } else if child_state.is_seeking_end {
            child_state.rewind(self.kind, overlap);
            // That reread also covers any range that this run's window could not hold.
            child_state.due_reread(self.kind, 0);
            (child_state.is_seeking_end, batch.reread_from) = (false, Some(String::new()));
        } else {
            child_state.rewind(self.kind, overlap);
            // Going back is safe, because a repeated parent is counted once.
            child_state.due_reread(self.kind, overlap).inspect(|since| child_state.go_back(self.kind, since));
        }
        state.touched = child_state.position().0;
        self.emit_parents(table, child, parents, state, batch).await?;
        Ok(full)
    }

    /// Adds to `batch` the changed parent rows that the foreign key values `parents`, from the table `child`, refer to. Each
    /// row is fetched from `table` with all its child rows nested. Parents whose watermark is empty or more than a day ahead
    /// are skipped, as in normal polling.
    async fn emit_parents(
        &self,
        table: &Table,
        child: &ChildTable,
        parents: BTreeSet<String>,
        state: &mut PollState,
        batch: &mut Batch,
    ) -> Result<(), Error> {
        let Some(column) = child.parent.as_ref().filter(|_| !parents.is_empty()) else { return Ok(()) };
        let parents: Vec<String> = parents.into_iter().collect();
        let mut rows = fetch_matching_rows(&self.connection, table, column, &child.parent_spellings(&parents)).await?;
        for child in &self.children {
            child.nest(&self.connection, &mut rows).await?;
        }
        let tomorrow = self.tomorrow().and_then(|tomorrow| self.kind.parse_units(&tomorrow));
        for data in rows {
            let (mark, key) =
                (text(&data, &self.watermark), self.key.iter().map(|column| text(&data, column)).collect::<Vec<_>>());
            // Polling skips such a parent too. With a far-future timestamp, its next real change would count as stale.
            if mark.is_empty() || (tomorrow.is_some() && self.kind.parse_units(&mark) > tomorrow) {
                continue;
            }
            let hash = fingerprint(&key.join("\u{1f}"), &data);
            if state.insert_if_new(self.kind, &mark, hash) {
                self.emit(batch, &mark, &key, hash, data);
            }
        }
        Ok(())
    }
}
