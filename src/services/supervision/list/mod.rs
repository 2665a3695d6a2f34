//! Lists alerts. The database does all filtering, sorting, counting and paging, so a page reads only its own rows.

use db::{Arg, Error, Row, Store};
use model::china::division;

mod order;
mod search;
#[cfg(test)]
mod tests;

pub use order::AlertOrder;
pub use search::{MAX_RESULTS, SearchMatches, tasks};

/// Filters alerts by state, rule and division. A division also matches alerts delegated to it. An empty field matches
/// everything.
#[derive(Debug, Clone, Default)]
pub struct AlertFilter {
    pub state: String,
    pub rule: String,
    pub division: String,
    /// Excludes alerts owned by the prefecture or province above the division, unless they were delegated to it.
    pub is_own_work: bool,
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
    /// Creates a filter for the open alerts of a division.
    pub fn open(division: &str) -> Self {
        Self { state: "open".to_owned(), division: division.to_owned(), ..Self::default() }
    }

    /// Returns the SQL condition and its parameters. `$1` is reserved for `{rows}`.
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

    /// Counts the alerts due on or before `day`.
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
