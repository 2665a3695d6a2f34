//! A part of a list of alerts, in the order that was asked for.

use std::{collections::BTreeMap, ops::Range};

use super::{Choice, Column};
use crate::supervise::task::{COLUMNS, Task};
use store::{Arg, Error, Store};

/// By what a list is sorted.
#[derive(Debug, Clone, Copy)]
pub enum Order<'a> {
    LastDay,
    Amount,
    /// By a column: its values in their order, each with the number of its alerts.
    Names(Column, &'a [(String, i64)]),
}

/// A column, the values that it may have, and how many alerts have them.
type Among<'a> = (Column, &'a [&'a str], usize);

impl Choice {
    /// Those at some places of the list.
    ///
    /// # Errors
    /// The store failed.
    pub async fn part(&self, store: &Store, order: Order<'_>, down: bool, places: Range<usize>) -> Result<Vec<Task>, Error> {
        match order {
            Order::LastDay => self.read(store, ["due_on", "at", "id"], down, places, None).await,
            Order::Amount => self.read(store, ["amount", "at", "id"], down, places, None).await,
            Order::Names(column, names) => self.by_names(store, (column, names), down, places).await,
        }
    }

    /// Rows in an order that an index has.
    async fn read(
        &self,
        store: &Store,
        by: [&str; 3],
        down: bool,
        places: Range<usize>,
        of: Option<Among<'_>>,
    ) -> Result<Vec<Task>, Error> {
        let (sql, args) = self.statement(by, down, places, of);
        Ok(store.read(&sql, &args).await?.iter().map(Task::of).collect())
    }

    /// What [`Self::read`] asks, and the values of its parameters.
    pub(super) fn statement(&self, by: [&str; 3], down: bool, places: Range<usize>, of: Option<Among<'_>>) -> (String, Vec<Arg>) {
        let (mut condition, mut args) = self.condition(false);
        let mut by = by.to_vec();
        if let Some((column, names, count)) = of {
            let marks = names.iter().map(|name| {
                args.push((*name).into());
                format!("${}", args.len())
            });
            let marks: Vec<String> = marks.collect();
            let is = if let [mark] = marks.as_slice() { format!("= {mark}") } else { format!("IN ({})", marks.join(", ")) };
            if column == Column::Division {
                // Its index has the alerts of each division in this order.
                condition.push_str(&format!(" AND alert.division {is}"));
                by.insert(0, column.name());
            } else if column == Column::Rule && count <= RARE && self.division.is_empty() {
                // The order leads the store to the index of rules; the limit leaves room for a count that is behind. Not for an
                // office: what is rare there may be frequent in the others, whose rows would all be opened.
                let rare = format!("{condition} AND alert.rule {is} ORDER BY alert.rule, alert.severity LIMIT {}", 10 * RARE);
                condition = format!("id IN (SELECT id FROM (SELECT alert.id AS id FROM alert WHERE {rare}) AS rare)");
            } else {
                // No plain column: the store would go by the name and sort all of its rows, where the order has an index of its own.
                condition.push_str(&format!(" AND alert.{} || '' {is}", column.name()));
            }
        }
        let order = by.iter().map(|name| format!("{name} {}", if down { "DESC" } else { "ASC" })).collect::<Vec<_>>().join(", ");
        let number = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
        let (many, from) = (number(places.len()), number(places.start));
        (format!("SELECT {COLUMNS} FROM alert WHERE {condition} ORDER BY {order} LIMIT {many} OFFSET {from}"), args)
    }

    /// Names that are whole on the page are read together, the first and the last by themselves.
    async fn by_names(
        &self,
        store: &Store,
        (column, names): (Column, &[(String, i64)]),
        down: bool,
        places: Range<usize>,
    ) -> Result<Vec<Task>, Error> {
        let by = ["due_on", "at", "id"];
        let (mut tasks, mut whole, mut begins) = (Vec::new(), Vec::new(), 0);
        let mut order: Vec<&(String, i64)> = names.iter().collect();
        if down {
            order.reverse();
        }
        for (name, count) in &order {
            let ends = begins + usize::try_from(*count).unwrap_or_default();
            let (from, to) = (places.start.max(begins), places.end.min(ends));
            if from == begins && to == ends {
                whole.push(name.as_str());
            } else if from < to {
                let of = Some((column, &[name.as_str()][..], ends - begins));
                tasks.extend(self.read(store, by, down, from - begins..to - begins, of).await?);
            }
            begins = ends;
        }
        for some in whole.chunks(MOST_NAMES) {
            tasks.extend(self.read(store, by, down, 0..places.len(), Some((column, some, places.len()))).await?);
        }
        let place: BTreeMap<&str, usize> = order.iter().enumerate().map(|(place, (name, _))| (name.as_str(), place)).collect();
        let place = |task: &Task| place.get(value(task, column)).copied().unwrap_or_default();
        tasks.sort_by(|one, other| {
            let by = (&one.due_on, one.at, &one.id).cmp(&(&other.due_on, other.at, &other.id));
            place(one).cmp(&place(other)).then(if down { by.reverse() } else { by })
        });
        Ok(tasks)
    }
}

/// Values of one condition: a statement has a limited number of parameters.
const MOST_NAMES: usize = 500;
/// So many alerts are sorted sooner than they are found among all others.
const RARE: usize = 2_000;

pub(super) fn value(task: &Task, column: Column) -> &str {
    match column {
        Column::Severity => &task.severity,
        Column::Rule => &task.rule,
        Column::Division => &task.division,
        Column::Officer => &task.officer,
    }
}
