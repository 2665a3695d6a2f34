//! Reads one page of an alert list in a requested order.

use std::{collections::BTreeMap, ops::Range};

use super::{AlertFilter, SortColumn};
use crate::task::{AlertTask, COLUMNS};
use db::{Arg, Error, Store};

/// The sort order of an alert list.
#[derive(Debug, Clone, Copy)]
pub enum AlertOrder<'a> {
    DueDate,
    Amount,
    /// Sort by a column, given its values in the desired order with their alert counts.
    Names(SortColumn, &'a [(String, i64)]),
}

/// A restriction of a column to some values, with the number of matching alerts.
type ColumnValues<'a> = (SortColumn, &'a [&'a str], usize);

impl AlertFilter {
    /// Returns the alerts at the positions `range` of the sorted list. `descending` sorts descending.
    ///
    /// # Errors
    /// The database failed.
    pub async fn page(
        &self,
        store: &Store,
        order: AlertOrder<'_>,
        descending: bool,
        range: Range<usize>,
    ) -> Result<Vec<AlertTask>, Error> {
        match order {
            AlertOrder::DueDate => self.read(store, ["due_on", "at", "id"], descending, range, None).await,
            AlertOrder::Amount => self.read(store, ["amount", "at", "id"], descending, range, None).await,
            AlertOrder::Names(column, names) => self.by_names(store, (column, names), descending, range).await,
        }
    }

    /// Reads a range of rows in an order that an index supports.
    async fn read(
        &self,
        store: &Store,
        by: [&str; 3],
        descending: bool,
        range: Range<usize>,
        of: Option<ColumnValues<'_>>,
    ) -> Result<Vec<AlertTask>, Error> {
        let (sql, args) = self.statement(by, descending, range, of);
        Ok(store.read(&sql, &args).await?.iter().map(AlertTask::of).collect())
    }

    /// Builds the SQL and parameters for [`Self::read`].
    pub(super) fn statement(
        &self,
        by: [&str; 3],
        descending: bool,
        range: Range<usize>,
        of: Option<ColumnValues<'_>>,
    ) -> (String, Vec<Arg>) {
        let (mut condition, mut args) = self.condition(false);
        let mut by = by.to_vec();
        if let Some((column, names, count)) = of {
            let params = names.iter().map(|name| {
                args.push((*name).into());
                format!("${}", args.len())
            });
            let params: Vec<String> = params.collect();
            let is = if let [param] = params.as_slice() { format!("= {param}") } else { format!("IN ({})", params.join(", ")) };
            if column == SortColumn::Division {
                // The division index already has each division's alerts in this order.
                condition.push_str(&format!(" AND alert.division {is}"));
                by.insert(0, column.name());
            } else if column == SortColumn::Rule && count <= RARE && self.division.is_empty() {
                // The `ORDER BY` steers the planner to the rule index, and the limit allows for a stale count. Not used with
                // a division filter, because a rule that is rare there may be frequent elsewhere, and all those rows would be
                // read.
                let rare = format!("{condition} AND alert.rule {is} ORDER BY alert.rule, alert.severity LIMIT {}", 10 * RARE);
                condition = format!("id IN (SELECT id FROM (SELECT alert.id AS id FROM alert WHERE {rare}) AS rare)");
            } else {
                // `|| ''` stops the planner from using the column's index and sorting all its rows, since the sort order has
                // its own index.
                condition.push_str(&format!(" AND alert.{} || '' {is}", column.name()));
            }
        }
        let order =
            by.iter().map(|name| format!("{name} {}", if descending { "DESC" } else { "ASC" })).collect::<Vec<_>>().join(", ");
        let number = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
        let (limit, offset) = (number(range.len()), number(range.start));
        (format!("SELECT {COLUMNS} FROM alert WHERE {condition} ORDER BY {order} LIMIT {limit} OFFSET {offset}"), args)
    }

    /// Reads a page sorted by a column's values. Values that lie entirely on the page are read together, and the partial
    /// first and last values separately.
    async fn by_names(
        &self,
        store: &Store,
        (column, names): (SortColumn, &[(String, i64)]),
        descending: bool,
        range: Range<usize>,
    ) -> Result<Vec<AlertTask>, Error> {
        let by = ["due_on", "at", "id"];
        let (mut tasks, mut whole, mut start) = (Vec::new(), Vec::new(), 0);
        let mut order: Vec<&(String, i64)> = names.iter().collect();
        if descending {
            order.reverse();
        }
        for (name, count) in &order {
            let end = start + usize::try_from(*count).unwrap_or_default();
            let (from, to) = (range.start.max(start), range.end.min(end));
            if from == start && to == end {
                whole.push(name.as_str());
            } else if from < to {
                let of = Some((column, &[name.as_str()][..], end - start));
                tasks.extend(self.read(store, by, descending, from - start..to - start, of).await?);
            }
            start = end;
        }
        for chunk in whole.chunks(MAX_NAMES) {
            tasks.extend(self.read(store, by, descending, 0..range.len(), Some((column, chunk, range.len()))).await?);
        }
        let rank: BTreeMap<&str, usize> = order.iter().enumerate().map(|(rank, (name, _))| (name.as_str(), rank)).collect();
        let rank = |task: &AlertTask| rank.get(value(task, column)).copied().unwrap_or_default();
        tasks.sort_by(|one, other| {
            let by = (&one.due_on, one.at, &one.id).cmp(&(&other.due_on, other.at, &other.id));
            rank(one).cmp(&rank(other)).then(if descending { by.reverse() } else { by })
        });
        Ok(tasks)
    }
}

/// Maximum values in one `IN` list, because statements have a parameter limit.
const MAX_NAMES: usize = 500;
/// Up to this many alerts, sorting them is faster than finding them among all others.
const RARE: usize = 2_000;

pub(super) fn value(task: &AlertTask, column: SortColumn) -> &str {
    match column {
        SortColumn::Severity => &task.severity,
        SortColumn::Rule => &task.rule,
        SortColumn::Division => &task.division,
        SortColumn::Officer => &task.officer,
    }
}
