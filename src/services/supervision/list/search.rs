//! Searches a list of alerts for a search term.

use serde_json::{Value, json};

use super::AlertFilter;
use crate::task::{AlertTask, COLUMNS};
use db::{Arg, Backend, Error, Store};
use model::china::division;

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
    /// Returns the IDs of up to [`MAX_RESULTS`] matching alerts, ordered by due date. Each field is searched through its own
    /// index with the same limit.
    ///
    /// # Errors
    /// The database failed.
    pub async fn search_ids(&self, store: &Store, found: &SearchMatches) -> Result<Vec<String>, Error> {
        let Some((sql, args)) = self.search_sql(store.backend(), found) else { return Ok(Vec::new()) };
        Ok(store.read(&sql, &args).await?.iter().map(|row| row.text(0)).collect())
    }

    /// Builds the SQL and parameters for [`Self::search_ids`]. Returns `None` if the term matches no field.
    pub(super) fn search_sql(&self, backend: Backend, found: &SearchMatches) -> Option<(String, Vec<Arg>)> {
        let found = found.within(&self.division);
        let (condition, mut args) = self.condition(false);
        // `$2` is the state in both conditions.
        let (state, _) = Self { state: self.state.clone(), ..Self::default() }.condition(false);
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

/// Returns SQL for the distinct rules that have alerts in a state, using one index lookup per rule (a loose index scan).
fn rules(state: &str) -> String {
    format!(
        "WITH RECURSIVE had (rule) AS (SELECT MIN(alert.rule) FROM alert WHERE {state} UNION ALL \
         SELECT (SELECT MIN(alert.rule) FROM alert WHERE {state} AND alert.rule > had.rule) FROM had WHERE had.rule IS NOT NULL) \
         SELECT rule FROM had"
    )
}

/// Like `rules`, for the distinct divisions under the matched prefixes. With a range join, PostgreSQL would read all alerts
/// once per prefix.
fn divisions(state: &str) -> String {
    let first = format!("(SELECT MIN(alert.division) FROM alert WHERE {state} AND alert.division");
    format!(
        "WITH RECURSIVE had (division, last) AS (SELECT {first} >= value ->> 1), value ->> 2 FROM {{rows}} \
         WHERE value ->> 0 = 'division' UNION ALL SELECT {first} > had.division), had.last FROM had WHERE had.division <= had.last) \
         SELECT division FROM had WHERE division <= last"
    )
}

impl SearchMatches {
    /// Restricts the matched prefixes to a division, or for a township to its county, from which alerts are delegated. Each
    /// division with alerts costs an index lookup, whether or not the list may show it.
    fn within(&self, division: &str) -> Self {
        let scope = division.get(.."220101".len()).unwrap_or(division);
        let shared = self.divisions.iter().filter(|prefix| prefix.starts_with(scope) || scope.starts_with(prefix.as_str()));
        let divisions = shared.map(|prefix| if prefix.len() < scope.len() { scope.to_owned() } else { prefix.clone() }).collect();
        Self { divisions, ..self.clone() }
    }

    /// Returns all matched values as rows, each tagged with its field name.
    fn rows(&self) -> Vec<Value> {
        let texts = [("rule", &self.rules), ("severity", &self.severities), ("officer", &self.officers)];
        let texts = texts.into_iter().flat_map(|(name, values)| values.iter().map(move |value| json!([name, value])));
        let ranges = self.divisions.iter().map(|digits| {
            let [first, last] = division::range(digits);
            json!(["division", first, last])
        });
        texts.chain(ranges).collect()
    }

    /// Returns the first and last date that have the prefix `due`.
    fn days(&self) -> Option<[String; 2]> {
        let rest = |whole: &str| whole.get(self.due.len()..).map(|rest| format!("{}{rest}", self.due));
        (!self.due.is_empty()).then(|| Some([rest("0000-00-00")?, rest("9999-99-99")?])).flatten()
    }

    /// Returns one subquery per matched field. `state` is the state part of `condition`. `by_rule` steers the planner to the
    /// index on rule and severity.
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

    /// Returns the conditions on due date and amount.
    fn day_or_money(&self) -> Vec<String> {
        // The dates are inlined in the SQL, so accept only digits and hyphens.
        let plain = |day: &String| day.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
        let days = self.days().filter(|days| days.iter().all(plain));
        let days = days.map(|[first, last]| format!("alert.due_on >= '{first}' AND alert.due_on <= '{last}'"));
        let money = self.amount.map(|(from, to)| format!("alert.amount >= {from} AND alert.amount < {to}"));
        days.into_iter().chain(money).collect()
    }
}
