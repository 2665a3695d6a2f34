//! Reads alerts as work items. The database does all filtering, sorting, counting and paging, so a page reads only its own rows.
//! This file writes no table.

use std::{collections::BTreeMap, ops::Range};

use serde_json::{Value, json};

use crate::alert_deadline::due_date;
use db::{Arg, Backend, Error, Row, Store};
use model::china::division;

#[cfg(test)]
mod tests;

const COLUMNS: &str = "id, rule, severity, state, division, system, person_key, amount, at, officer, handed, due_on, owner, subject, changed_at, reason";

/// An alert as shown in a work list.
#[derive(Debug, Clone)]
pub struct AlertTask {
    pub id: String,
    pub rule: String,
    pub severity: String,
    pub state: String,
    pub division: String,
    pub system: String,
    pub person_key: String,
    /// The amount at stake, in fen.
    pub amount: i64,
    pub at: i64,
    pub officer: String,
    /// The code prefix of the township to which the alert was delegated, or empty.
    pub delegated_to: String,
    /// The due date.
    pub due_on: String,
    /// The responsible division.
    pub owner: String,
    /// The source's key of the record that raised the alert, such as a case number.
    pub subject: String,
    pub changed_at: i64,
    /// Why the alert was closed or suppressed.
    pub reason: String,
    /// A digest of the alert's causes. `None` in lists.
    pub causes: Option<String>,
    /// The number of actions taken on the alert. Always 0 in lists.
    pub acts: i64,
}

impl AlertTask {
    fn of(row: &Row) -> Self {
        let (severity, at, due_on) = (row.text(2), row.int(8), row.text(11));
        Self {
            id: row.text(0),
            rule: row.text(1),
            state: row.text(3),
            division: row.text(4),
            system: row.text(5),
            person_key: row.text(6),
            amount: row.int(7),
            officer: row.text(9),
            delegated_to: row.text(10),
            owner: row.text(12),
            subject: row.text(13),
            changed_at: row.int(14),
            reason: row.text(15),
            causes: None,
            acts: 0,
            due_on: if due_on.is_empty() { due_date(&severity, at) } else { due_on },
            severity,
            at,
        }
    }
}

/// An alert with its evidence.
pub struct AlertDetail {
    /// The alert with its number of actions.
    pub task: AlertTask,
    /// The evidence as JSON.
    pub evidence: String,
}

/// Loads a supervision alert with its evidence and the number of actions taken on it, or `None` if the id is unknown.
///
/// # Errors
/// The database failed.
pub async fn detail(store: &Store, id: &str) -> Result<Option<AlertDetail>, Error> {
    let sql =
        format!("SELECT {COLUMNS}, evidence, (SELECT COUNT(*) FROM alert_act WHERE alert_id = $1) FROM alert WHERE id = $1");
    let rows = store.read(&sql, &[id.into()]).await?;
    Ok(rows
        .first()
        .map(|row| AlertDetail { task: AlertTask { acts: row.int(17), ..AlertTask::of(row) }, evidence: row.text(16) }))
}

/// Filters alerts by state, rule and division. A division also matches alerts delegated to it. An empty field matches
/// everything.
#[derive(Debug, Clone, Default)]
pub struct AlertFilter {
    pub state: String,
    pub rule: String,
    pub division: String,
    /// Excludes alerts owned by the prefecture or province above the division, unless they were delegated to it.
    pub is_own_work: bool,
    /// Selects leads instead of violations.
    pub leads: bool,
    /// Only alerts raised in this period, in Unix milliseconds.
    pub raised: Option<Range<i64>>,
    /// Search terms that every alert must match. [`Self::search_ids`] takes one more, for which it uses indexes.
    pub terms: Vec<SearchMatches>,
}

/// A column by which alerts can be sorted. The caller supplies the order of its values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SortColumn {
    Severity,
    Rule,
    Division,
    Officer,
}

impl SortColumn {
    fn name(self) -> &'static str {
        match self {
            Self::Severity => "severity",
            Self::Rule => "rule",
            Self::Division => "division",
            Self::Officer => "officer",
        }
    }
}

/// The number of alerts and their total amount in fen, for one state, rule and severity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertTotals {
    pub state: String,
    pub rule: String,
    pub severity: String,
    pub alerts: i64,
    pub amount: i64,
}

impl AlertFilter {
    /// Creates a filter for the open alerts of an administrative division, given as a code prefix.
    pub fn open(division: &str) -> Self {
        Self { state: "open".to_owned(), division: division.to_owned(), ..Self::default() }
    }

    /// Returns this filter as an SQL condition with its parameters. `$1` is reserved for `{rows}`. Set `counts` for an
    /// aggregate query.
    ///
    /// Counts and queries within one county use a range on the division, which has an index. Larger listings follow the index
    /// of their sort order and test the division row by row.
    fn condition(&self, counts: bool) -> (String, Vec<Arg>) {
        let mut args = vec![Arg::from("[]")];
        let mut add = |text: &str| {
            args.push(text.into());
            format!("${}", args.len())
        };
        let mut all = vec!["$1 <> ''".to_owned()];
        if !self.state.is_empty() {
            all.push(format!("alert.state = {}", add(&self.state)));
        }
        if !self.rule.is_empty() {
            all.push(format!("alert.rule = {}", add(&self.rule)));
        }
        // `|| ''` keeps the planner on the index that it would choose without this test.
        all.push(format!("alert.severity || '' {} 'lead'", if self.leads { "=" } else { "<>" }));
        all.extend(self.raised.iter().map(|raised| format!("alert.at >= {} AND alert.at < {}", raised.start, raised.end)));
        for term in &self.terms {
            all.push(term.within(&self.division).condition(&mut add));
        }
        let digits = &self.division;
        // An alert delegated to a township is always from that township's county.
        let county = digits.get(.."220101".len());
        if county.is_some() || (counts && !digits.is_empty()) {
            let [first, last] = division::range(county.unwrap_or(digits.as_str())).map(|code| add(&code));
            all.push(format!("alert.division >= {first} AND alert.division <= {last}"));
        } else if !digits.is_empty() {
            let param = add(digits);
            all.push(format!("substr(alert.division, 1, length({param})) = {param}"));
        }
        if digits.len() > "220101".len() {
            let param = add(digits);
            let is = |column: &str| format!("substr(alert.{column}, 1, length({param})) = {param}");
            all.push(format!("({} OR alert.handed <> '' AND {})", is("division"), is("handed")));
        }
        for length in [2, 4].into_iter().filter(|length| self.is_own_work && *length < digits.len()) {
            let (above, param) = (add(&format!("{digits:0<12.length$}")), add(digits));
            all.push(format!("(alert.owner <> {above} OR substr(alert.handed, 1, length({param})) = {param})"));
        }
        (all.join(" AND "), args)
    }

    /// Returns alert counts and amounts by state, rule and severity.
    ///
    /// # Errors
    /// The database failed.
    pub async fn sums(&self, store: &Store) -> Result<Vec<AlertTotals>, Error> {
        let (condition, args) = self.condition(true);
        let sql = format!(
            "SELECT state, rule, severity, COUNT(*), CAST(SUM(amount) AS BIGINT) FROM alert WHERE {condition} \
             GROUP BY state, rule, severity ORDER BY state, rule, severity"
        );
        let sum = |row: &Row| {
            let [state, rule, severity] = [0, 1, 2].map(|column| row.text(column));
            AlertTotals { state, rule, severity, alerts: row.int(3), amount: row.int(4) }
        };
        Ok(store.read(&sql, &args).await?.iter().map(sum).collect())
    }

    /// Returns the non-empty values of a column, such as divisions or officers, with their alert counts.
    ///
    /// # Errors
    /// The database failed.
    pub async fn value_counts(&self, store: &Store, column: SortColumn) -> Result<Vec<(String, i64)>, Error> {
        let ((condition, args), name) = (self.condition(true), column.name());
        let sql = format!("SELECT {name}, COUNT(*) FROM alert WHERE {condition} AND {name} <> '' GROUP BY {name}");
        Ok(store.read(&sql, &args).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
    }

    /// Counts the matching alerts whose handling deadline is on or before `day` (an ISO date).
    ///
    /// # Errors
    /// The database failed.
    pub async fn count_due(&self, store: &Store, day: &str) -> Result<i64, Error> {
        let (condition, mut args) = self.condition(false);
        args.push(day.into());
        let sql = format!("SELECT COUNT(*) FROM alert WHERE {condition} AND due_on <= ${}", args.len());
        Ok(store.read(&sql, &args).await?.first().map_or(0, |row| row.int(0)))
    }
}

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
    /// Returns the matching alerts at the zero-based positions `range` of the list sorted by `order`, which is reversed if
    /// `descending`.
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
            AlertOrder::Names(column, names) => self.by_names(store, column, names, descending, range).await,
        }
    }

    /// Reads the matching alerts at the zero-based positions `range`, sorted by the indexed columns `by`. With `of`, reads only
    /// alerts that have one of the given values in the given column.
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
    fn statement(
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

    /// Reads the alerts at the positions `range` of the list sorted by `column`. `names` gives that column's values in sort
    /// order, with their alert counts. Values that lie entirely on the page are read together, and the partial first and last
    /// values separately.
    async fn by_names(
        &self,
        store: &Store,
        column: SortColumn,
        names: &[(String, i64)],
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

fn value(task: &AlertTask, column: SortColumn) -> &str {
    match column {
        SortColumn::Severity => &task.severity,
        SortColumn::Rule => &task.rule,
        SortColumn::Division => &task.division,
        SortColumn::Officer => &task.officer,
    }
}

/// The most values of one field that a further search term matches. SQLite limits the depth of an expression.
const MAX_TERM_VALUES: usize = 200;

/// Maximum number of alerts that a search returns.
pub const MAX_RESULTS: usize = 1_000;

/// The field values that a search term matches. An alert matches if it has any of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SearchMatches {
    pub rules: Vec<String>,
    pub severities: Vec<String>,
    /// Division code prefixes.
    pub divisions: Vec<String>,
    pub officers: Vec<String>,
    /// A prefix of the due date.
    pub due: String,
    /// A half-open range of amounts in fen.
    pub amount: Option<(i64, i64)>,
}

impl AlertFilter {
    /// Returns the IDs of up to [`MAX_RESULTS`] alerts that match both this filter and a search term, ordered by due date.
    /// `found` holds the rules, officers and other field values that the term matched. Each field is searched through its own
    /// index with the same limit.
    ///
    /// # Errors
    /// The database failed.
    pub async fn search_ids(&self, store: &Store, found: &SearchMatches) -> Result<Vec<String>, Error> {
        let Some((sql, args)) = self.search_sql(store.backend(), found) else { return Ok(Vec::new()) };
        Ok(store.read(&sql, &args).await?.iter().map(|row| row.text(0)).collect())
    }

    /// Builds the SQL and parameters for [`Self::search_ids`]. Returns `None` if the term matches no field.
    fn search_sql(&self, backend: Backend, found: &SearchMatches) -> Option<(String, Vec<Arg>)> {
        let found = found.within(&self.division);
        let (condition, mut args) = self.condition(false);
        // `$2` is the state in both conditions.
        let (state, _) = Self { state: self.state.clone(), leads: self.leads, ..Self::default() }.condition(false);
        // Only SQLite needs the hint, because it prefers scanning an index that covers the ID. With the hint, PostgreSQL
        // would sort all matches, and with a division filter both would read other divisions' rows.
        let by_rule = backend == Backend::Sqlite && self.division.is_empty();
        let subqueries = found.subqueries(&condition, &state, by_rule);
        if subqueries.is_empty() {
            return None;
        }
        args[0] = Value::Array(found.rows()).to_string().into();
        let subqueries = subqueries.join(" UNION ");
        Some((format!("SELECT id FROM alert WHERE id IN ({subqueries}) ORDER BY due_on, at, id LIMIT {MAX_RESULTS}"), args))
    }
}

/// Loads alerts by ID, ordered by due date.
///
/// # Errors
/// The database failed.
pub async fn tasks(store: &Store, ids: &[String]) -> Result<Vec<AlertTask>, Error> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let sql = format!("SELECT {COLUMNS} FROM alert WHERE id IN (SELECT value ->> 0 FROM {{rows}}) ORDER BY due_on, at, id");
    let ids = Arg::rows(ids.iter().map(String::as_str));
    Ok(store.read(&sql, &[ids]).await?.iter().map(AlertTask::of).collect())
}

/// Loads the newest `limit` alerts about a person.
///
/// # Errors
/// The database failed.
pub async fn of_person(store: &Store, person_key: &str, limit: i64) -> Result<Vec<AlertTask>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM alert WHERE person_key = $1 AND person_key <> '' ORDER BY at + 0 DESC, id LIMIT $2");
    Ok(store.read(&sql, &[person_key.into(), limit.into()]).await?.iter().map(AlertTask::of).collect())
}

/// Returns SQL for the distinct rules of the alerts that meet the SQL condition `state`, using one index lookup per rule (a
/// loose index scan).
fn rules(state: &str) -> String {
    format!(
        "WITH RECURSIVE had (rule) AS (SELECT MIN(alert.rule) FROM alert WHERE {state} UNION ALL \
         SELECT (SELECT MIN(alert.rule) FROM alert WHERE {state} AND alert.rule > had.rule) FROM had WHERE had.rule IS NOT NULL) \
         SELECT rule FROM had"
    )
}

/// Returns SQL for the distinct divisions, within the code ranges in `{rows}`, of the alerts that meet the SQL condition
/// `state`. Uses a loose index scan, because with a range join PostgreSQL would read all alerts once per range.
fn divisions(state: &str) -> String {
    let first = format!("(SELECT MIN(alert.division) FROM alert WHERE {state} AND alert.division");
    format!(
        "WITH RECURSIVE had (division, last) AS (SELECT {first} >= value ->> 1), value ->> 2 FROM {{rows}} \
         WHERE value ->> 0 = 'division' UNION ALL SELECT {first} > had.division), had.last FROM had WHERE had.division <= had.last) \
         SELECT division FROM had WHERE division <= last"
    )
}

impl SearchMatches {
    /// Returns a copy of these search matches whose division code prefixes are narrowed to `division`. For a township they are
    /// narrowed to its county, which delegates alerts to it. This saves work, because each division with alerts costs an index
    /// lookup even if the list may not show it.
    fn within(&self, division: &str) -> Self {
        let scope = division.get(.."220101".len()).unwrap_or(division);
        let shared = self.divisions.iter().filter(|prefix| prefix.starts_with(scope) || scope.starts_with(prefix.as_str()));
        let divisions = shared.map(|prefix| if prefix.len() < scope.len() { scope.to_owned() } else { prefix.clone() }).collect();
        Self { divisions, ..self.clone() }
    }

    /// Returns the matched rules, severities and officers as JSON rows `[field, value]`, and the division prefixes as
    /// `["division", first code, last code]`.
    fn rows(&self) -> Vec<Value> {
        let texts = [("rule", &self.rules), ("severity", &self.severities), ("officer", &self.officers)];
        let texts = texts.into_iter().flat_map(|(name, values)| values.iter().map(move |value| json!([name, value])));
        let ranges = self.divisions.iter().map(|digits| {
            let [first, last] = division::range(digits);
            json!(["division", first, last])
        });
        texts.chain(ranges).collect()
    }

    /// Returns the lower and upper bound of the ISO dates that start with the prefix `due`, or `None` if the prefix is empty or
    /// too long.
    fn days(&self) -> Option<[String; 2]> {
        let rest = |whole: &str| whole.get(self.due.len()..).map(|rest| format!("{}{rest}", self.due));
        (!self.due.is_empty()).then(|| Some([rest("0000-00-00")?, rest("9999-99-99")?])).flatten()
    }

    /// Returns one SQL subquery for alert ids per field that the search term matched. `condition` is the filter's SQL, and
    /// `state` is its part on the alert state. `by_rule` steers the planner to the index on rule and severity.
    fn subqueries(&self, condition: &str, state: &str, by_rule: bool) -> Vec<String> {
        let select = |is: &str| {
            format!("SELECT id FROM (SELECT alert.id AS id FROM alert WHERE {condition} AND {is} LIMIT {MAX_RESULTS}) AS found")
        };
        let of = |name: &str| format!("alert.{name} IN (SELECT value ->> 1 FROM {{rows}} WHERE value ->> 0 = '{name}')");
        let (mut rule, mut severity) = (of("rule"), of("severity"));
        if by_rule {
            rule.push_str(" ORDER BY alert.rule");
            severity = format!("alert.rule IN ({}) AND {severity} ORDER BY alert.rule", rules(state));
        }
        let named = [
            (&self.rules, rule),
            (&self.severities, severity),
            (&self.officers, format!("alert.officer <> '' AND {}", of("officer"))),
            (&self.divisions, format!("alert.division IN ({})", divisions(state))),
        ];
        let named = named.into_iter().filter(|(values, _)| !values.is_empty()).map(|(_, is)| is);
        named.chain(self.day_or_money()).map(|is| select(&is)).collect()
    }

    /// Returns an SQL condition for the alerts that match the term. `add` turns a value into a parameter.
    fn condition(&self, add: &mut impl FnMut(&str) -> String) -> String {
        let mut any = self.day_or_money();
        for (column, values) in [("rule", &self.rules), ("severity", &self.severities), ("officer", &self.officers)] {
            any.extend(values.iter().take(MAX_TERM_VALUES).map(|value| format!("alert.{column} = {}", add(value))));
        }
        let prefixes = self.divisions.iter().take(MAX_TERM_VALUES);
        any.extend(prefixes.map(|digits| format!("substr(alert.division, 1, {}) = {}", digits.len(), add(digits))));
        if any.is_empty() { "FALSE".to_owned() } else { format!("({})", any.join(" OR ")) }
    }

    /// Returns the SQL conditions for the due date prefix and the amount range that the search term matched, if any.
    fn day_or_money(&self) -> Vec<String> {
        // The dates are inlined in the SQL, so accept only digits and hyphens.
        let plain = |day: &String| day.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
        let days = self.days().filter(|days| days.iter().all(plain));
        let days = days.map(|[first, last]| format!("alert.due_on >= '{first}' AND alert.due_on <= '{last}'"));
        let money = self.amount.map(|(from, to)| format!("alert.amount >= {from} AND alert.amount < {to}"));
        days.into_iter().chain(money).collect()
    }
}
